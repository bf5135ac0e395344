//! The parameters `distinct`, `offset` and `limit`, which cut the result of a query after its own
//! modifiers.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key::fingerprint;
use beam_client::{Answer, Row};
use beam_wire::{Code, TermId};
use std::collections::BTreeSet;

/// The different rows that `distinct` remembers. Their hashes take about 8 MiB.
const DISTINCT_ROWS_MAX: usize = 250_000;

/// The part of a result that a request asks for. The default is all of it.
#[derive(Default)]
pub struct Window {
    /// The hashes of the rows so far, if repeated rows are dropped.
    seen: Option<BTreeSet<u128>>,
    to_skip: u64,
    /// The number of rows to return; none if there is no limit.
    to_return: Option<u64>,
}

impl Window {
    /// Other protocols have no such parameters. As in RDF4J, the limit 0 is no limit.
    pub fn of(exchange: &Exchange<'_>) -> Result<Window, Problem> {
        if !super::serves(exchange) {
            return Ok(Window::default());
        }
        let count = |name| {
            let invalid = |_| Problem::invalid(format!("`{name}` must be a number of rows"));
            exchange
                .parameters
                .one(name)?
                .map_or(Ok(0), |text| text.parse::<u64>().map_err(invalid))
        };
        Ok(Window {
            seen: (exchange.parameters.switch("distinct")? == Some(true)).then(BTreeSet::new),
            to_skip: count("offset")?,
            to_return: Some(count("limit")?).filter(|limit| *limit > 0),
        })
    }

    /// Overwrites a row with the next one of the answer that is in the window. Returns false after
    /// the last.
    pub async fn next_into(&mut self, answer: &mut Answer, row: &mut Row) -> Result<bool, Problem> {
        while self.to_return != Some(0) && answer.next_into(row).await? {
            if self.takes(row)? {
                return Ok(true);
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(false)
    }

    fn takes(&mut self, row: &Row) -> Result<bool, Problem> {
        if let Some(seen) = &mut self.seen {
            let ids =
                row.iter().map(|term| term.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of).0);
            if !seen.insert(fingerprint(ids)) {
                return Ok(false);
            }
            if seen.len() > DISTINCT_ROWS_MAX {
                let detail = format!(
                    "`distinct=true` compares at most {DISTINCT_ROWS_MAX} rows: use SELECT \
                     DISTINCT"
                );
                return Err(Problem::of_code(Code::TooLarge, detail));
            }
        }
        if self.to_skip > 0 {
            self.to_skip -= 1;
            return Ok(false);
        }
        self.to_return = self.to_return.map(|count| count - 1);
        Ok(true)
    }
}
