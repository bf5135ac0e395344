//! Reserves what is scarce for a request, in the accounts of its caller and its database. Each
//! reservation is a guard.

use crate::access::{Amount, Caller, Charge, Holder, RUNNING_MAX};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::quota::{Permit, Work};
use beam_rdf::read::patch::EXPANSION_MAX;
use beam_wire::Code;
use std::sync::Arc;
use std::time::Duration;

/// The temporary files of a database may be as large as those of so many tokens.
const TOKENS_OF_DATABASE: u64 = 4;

/// Counts a request among those that its caller runs at once, or refuses it.
pub fn request(caller: &Arc<Caller>) -> Result<Charge, Problem> {
    let (own, max) = (caller.clone(), caller.limits.queries);
    let refusal = move || {
        Problem::too_many(format!("{own} runs at most {max} at once. Retry when one has ended"))
    };
    let mut charge = Charge::new(&caller.account, Amount::Requests, max.into(), refusal);
    charge.grow_to(1).map(|()| charge)
}

/// Counts a temporary file.
pub struct TemporaryFile {
    charges: Vec<Charge>,
    /// The most that it may hold alone, and the refusal of more.
    own_limit: Option<(u64, Problem)>,
}

impl TemporaryFile {
    /// Call this before the file gets that size.
    pub fn grow_to(&mut self, bytes: u64) -> Result<(), Problem> {
        match &self.own_limit {
            Some((bytes_max, refusal)) if bytes > *bytes_max => Err(refusal.clone()),
            _ => self.charges.iter_mut().try_for_each(|charge| charge.grow_to(bytes)),
        }
    }
}

impl Exchange<'_> {
    /// Waits for a slot until the time limit.
    pub async fn permit(&self, work: Work) -> Result<Permit, Problem> {
        self.permit_within(work, self.timeout()?).await
    }

    /// As [`Exchange::permit`], with another time limit. A request first waits within its smallest
    /// share, where it holds up no other.
    pub async fn permit_within(&self, work: Work, patience: Duration) -> Result<Permit, Problem> {
        let (caller, database) = (&self.caller, self.gateway.account_of(self.database));
        let of_gateway = &self.gateway.budgets.quotas;
        let of_database = database.quotas.get_or_init(|| of_gateway.for_database());
        // Without tokens, there are no other callers.
        let of_token = caller
            .token
            .is_some()
            .then(|| caller.account.quotas.get_or_init(|| of_database.for_token()));
        let of_address = match &caller.holder {
            Holder::Anonymous(visit) => Some(visit.quotas()),
            Holder::Bearer | Holder::User(_) => None,
        };

        let (deadline, what) = (self.env().now() + patience, work.plural());
        let mut _slots = Vec::new();
        for quotas in of_address.into_iter().chain(of_token) {
            let too_many = |_| {
                Problem::too_many(format!(
                    "{caller} runs at most {} {what} at once",
                    quotas.slots(work)
                ))
            };
            _slots
                .push(self.env().timeout_at(deadline, quotas.enter(work)).await.map_err(too_many)?);
        }
        for (quotas, scope) in [(of_database, " for this database"), (of_gateway, "")] {
            _slots.push(self.env().timeout_at(deadline, quotas.enter(work)).await.map_err(
                |_| {
                    let detail = format!(
                        "too many requests: {} {what} run on this gateway{scope}",
                        quotas.slots(work)
                    );
                    Problem::of_code(Code::Overloaded, detail)
                },
            )?);
        }
        Ok(Permit { _slots, _accounts: [caller.account.clone(), database] })
    }

    /// A temporary file. All those of a caller may be as large as the rows of its largest patch.
    pub fn temporary_file(&self) -> TemporaryFile {
        let (caller, limits) = (self.caller.clone(), self.caller.limits);
        let bytes_max = limits.body_bytes.saturating_mul(EXPANSION_MAX);
        let of_caller = Charge::new(&self.caller.account, Amount::Files, bytes_max, move || {
            Problem::too_many(format!(
                "the requests of {caller} may have {bytes_max} bytes in temporary files at once. \
                 Retry when one has ended"
            ))
        });

        let usual_bytes = self.gateway.limits.body_bytes.saturating_mul(EXPANSION_MAX);
        let bytes_max = usual_bytes.max(bytes_max).saturating_mul(TOKENS_OF_DATABASE);
        let of_database = Charge::new(
            &self.gateway.account_of(self.database),
            Amount::Files,
            bytes_max,
            move || {
                let detail = format!(
                    "too many requests: those of this database may have {bytes_max} bytes in \
                     temporary files"
                );
                Problem::of_code(Code::Overloaded, detail)
            },
        );
        TemporaryFile { charges: vec![of_caller, of_database], own_limit: None }
    }

    /// A temporary file for a result. All those of a caller may be as large as a body, and those of
    /// an address a quarter of that.
    pub fn spooled_result(&self) -> TemporaryFile {
        let all_bytes_max = self.caller.limits.body_bytes;
        let bytes_max =
            all_bytes_max / u64::from(if self.caller.is_anonymous() { 4 * RUNNING_MAX } else { 1 });
        let detail = format!(
            "results for HTTP/1.0 may have {bytes_max} bytes at once (--body-mib). HTTP/1.1 has \
             no such limit: in nginx, set `proxy_http_version 1.1`"
        );
        let own_limit = Some((bytes_max, Problem::of_code(Code::TooLarge, detail.clone())));

        let mut charges = self.temporary_file().charges;
        let refusal = move || Problem::too_many(detail.clone());
        charges.push(Charge::new(
            &self.caller.account,
            Amount::SpooledResults,
            all_bytes_max,
            refusal,
        ));
        TemporaryFile { charges, own_limit }
    }
}
