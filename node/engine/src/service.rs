//! SERVICE, as a bound join (Schwarte and others, "FedX", ISWC 2011).
//!
//! The keys of a batch go to the endpoint as `SELECT * { VALUES … { group } }`. That is a join there, so a BIND or a LIMIT in the group
//! keeps its meaning. Only variables that every remote row binds are sent; the others are compared here. A clause without such keys is
//! asked once, and its rows are kept. Otherwise it holds the rows for one batch, because SILENT returns none of them after a failure.

use crate::batch::{Batch, Rows, Var};
use crate::bits::Bits;
use crate::context::{Cx, lock};
use crate::cost::Cost;
use crate::fragment::Printer;
use crate::ids::UNBOUND;
use crate::memory::Held;
use crate::plan::Slot;
use crate::provider::{RowProvider, terms_of};
use crate::table::{KeySet, Table};
use crate::terms::Slices;
use crate::{QueryError, Result, Solutions};
use async_fn_stream::try_fn_stream;
use beam_sparql::algebra;
use foldhash::HashMap;
use futures::TryStreamExt;
use oxrdf::Term;
use std::sync::{Arc, Mutex};

/// The bindings of one request, and their size. Servers refuse forms of a few hundred kilobytes.
const BINDINGS_MAX: usize = 1000;
const BINDINGS_BYTES_MAX: usize = 100_000;
/// A call takes as long as a scan of so many facts. Without keys, it is taken to return the rows of one request.
const CALL_WORK: f64 = 1e6;

pub struct Service {
    pub endpoint: Slot,
    pub clause: algebra::Service,
    /// For each variable of the clause.
    pub vars: Vec<Var>,
    /// By endpoint: all its rows, or none if it has failed silently.
    pub known: Mutex<HashMap<String, Option<Arc<Fetched>>>>,
}

pub struct Fetched {
    rows: Solutions,
    _held: Held,
}

impl RowProvider for Service {
    fn needs(&self) -> Bits {
        self.endpoint.var().into_iter().collect()
    }

    fn cost(&self, _: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let batch = BINDINGS_MAX as f64;
        match self.certain().meets(bound) {
            true => Cost { rows, work: CALL_WORK * (rows / batch).ceil() },
            false => Cost { rows: rows * batch, work: 2.0 * CALL_WORK + rows * batch },
        }
    }

    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        Ok(format!("service {}{}", printer.slot(self.endpoint)?, printer.vars(self.vars.iter().copied())))
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let by_endpoint = Table::new(input.keys(), &self.needs());
        Box::pin(try_fn_stream(move |out| async move {
            let endpoints = by_endpoint.keys();
            for number in 0..endpoints.len {
                let endpoint = endpoints.slice(number..number + 1);
                let url = match terms_of(cx, &[self.endpoint], &endpoint).await?.remove(0) {
                    Term::NamedNode(iri) => iri.into_string(),
                    other => other.to_string(),
                };
                let keys = by_endpoint.rows.gather(by_endpoint.rows_of(number));
                let Some(fetched) = self.rows_at(cx, &url, keys).await? else {
                    out.emit(endpoint).await;
                    continue;
                };
                for rows in fetched.rows.chunks(cx.batch_rows.min(BINDINGS_MAX)) {
                    let mut batch = Batch::of(rows.len());
                    for (i, var) in self.vars.iter().enumerate() {
                        let ids = rows.iter().map(|row| row[i].clone().map_or(Ok(UNBOUND), |term| cx.ids.add(term)));
                        batch = batch.with(*var, ids.collect::<Result<_>>()?);
                        cx.work(16 * rows.len()).await;
                    }
                    if let Some(var) = self.endpoint.var() {
                        batch = batch.bind(var, vec![endpoint.cell(var, 0); rows.len()]);
                    }
                    out.emit(batch).await;
                }
            }
            Ok(())
        }))
    }
}

impl Service {
    /// The variables that every remote row binds.
    pub fn certain(&self) -> Bits {
        self.vars
            .iter()
            .zip(&self.clause.variables)
            .filter(|(_, (_, is_certain))| *is_certain)
            .map(|(var, _)| *var)
            .collect()
    }

    /// At least the rows for some keys; none after a silent failure.
    async fn rows_at(&self, cx: Cx<'_>, url: &str, keys: Batch) -> Result<Option<Arc<Fetched>>> {
        if let Some(known) = lock(&self.known).get(url) {
            return Ok(known.clone());
        }
        let sent = &self.certain() & &keys.vars();
        let mut held = cx.memory.hold("the bindings for SERVICE");
        let requests = if sent.is_empty() {
            vec![Bindings::default()]
        } else {
            self.bindings(cx, &keys, &sent, &mut held).await?
        };
        let fetched = match self.fetch(cx, url, requests).await {
            Err(_) if self.clause.is_silent => {
                cx.note("failed");
                None
            }
            outcome => Some(Arc::new(outcome.map_err(|error| error.of_clause("SERVICE", url))?)),
        };
        if sent.is_empty() || fetched.is_none() {
            lock(&self.known).insert(url.into(), fetched.clone());
        }
        Ok(fetched)
    }

    /// Divides distinct keys among requests. A blank node of this database is in no remote row.
    async fn bindings(&self, cx: Cx<'_>, keys: &Batch, sent: &Bits, held: &mut Held) -> Result<Vec<Bindings>> {
        let columns = Vec::from_iter((0..self.vars.len()).filter(|i| sent.contains(self.vars[*i])));
        let keys = KeySet::new(sent).unseen(keys);
        let mut slices = Slices::new(&keys, sent.clone());
        let mut requests: Vec<Bindings> = Vec::new();
        let mut bytes = 0;
        while let Some((rows, terms)) = slices.next(cx).await? {
            for row in rows {
                let key =
                    columns.iter().map(|i| terms.term(keys.cell(self.vars[*i], row))).collect::<Result<Vec<_>>>()?;
                if key.iter().any(has_blank_node) {
                    continue;
                }
                if requests
                    .last()
                    .is_none_or(|last| last.count == BINDINGS_MAX || last.rows.len() >= BINDINGS_BYTES_MAX)
                {
                    requests.push(Bindings { columns: columns.clone(), ..Bindings::default() });
                }
                let line = format!("({})\n", Vec::from_iter(key.iter().map(Term::to_string)).join(" "));
                bytes += line.len();
                held.resize(bytes)?;
                let last = requests.last_mut().expect("one has room");
                last.rows += &line;
                last.count += 1;
            }
        }
        // The rows of those keys remain if the endpoint fails.
        requests.extend(
            (requests.is_empty() && self.clause.is_silent).then(|| Bindings { columns, ..Bindings::default() }),
        );
        Ok(requests)
    }

    async fn fetch(&self, cx: Cx<'_>, url: &str, requests: Vec<Bindings>) -> Result<Fetched> {
        let web = cx.options.limits.web_for(url)?;
        let variables = Vec::from_iter(self.clause.variables.iter().map(|(variable, _)| variable.clone()));
        let mut held = cx.memory.hold("its rows");
        let mut rows = Solutions::new();
        let mut bytes = 0;
        for bindings in requests {
            let mut parts = web.select(url, self.query(&bindings), variables.clone());
            while let Some(part) = parts.try_next().await? {
                if part.iter().any(|row| bindings.columns.iter().any(|i| row[*i].is_none())) {
                    return Err(QueryError::Invalid(
                        "the endpoint has left out a variable that every row must bind".into(),
                    ));
                }
                bytes += part.iter().map(|row| size_of_val(row) + size_of_val(&**row)).sum::<usize>();
                bytes += part
                    .iter()
                    .flatten()
                    .flatten()
                    .map(|term| beam_functions::term_bytes(term.as_ref()))
                    .sum::<usize>();
                held.resize(bytes)?;
                rows.extend(part);
            }
        }
        Ok(Fetched { rows, _held: held })
    }

    fn query(&self, Bindings { columns, rows, count }: &Bindings) -> String {
        let algebra::Service { prologue, group, variables, .. } = &self.clause;
        let names = Vec::from_iter(columns.iter().map(|i| variables[*i].0.to_string())).join(" ");
        match count {
            _ if columns.is_empty() => format!("{prologue}SELECT * WHERE {group}"),
            0 => format!("{prologue}SELECT * WHERE {group} LIMIT 0"),
            _ => format!("{prologue}SELECT * WHERE {{ VALUES ({names}) {{\n{rows}}} {group} }}"),
        }
    }
}

/// The VALUES of one request.
#[derive(Default)]
struct Bindings {
    /// Positions among the variables of the clause.
    columns: Vec<usize>,
    rows: String,
    count: usize,
}

fn has_blank_node(term: &Term) -> bool {
    match term {
        Term::Triple(triple) => triple.subject.is_blank_node() || has_blank_node(&triple.object),
        _ => term.is_blank_node(),
    }
}
