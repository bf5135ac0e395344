//! The prefixes of callers who may not store any.
//!
//! rdflib stores its prefixes before its first query, and reads them back when it writes Turtle. So
//! such a caller gets its own ones, which nobody else sees. They are in the memory of one gateway,
//! and only the newest are kept.

use crate::pipeline::exchange::Exchange;
use beam_wire::DatabaseName;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// With names and namespaces of the greatest length, they take 19 MB.
const HOLDERS_MAX: usize = 256;
const PREFIXES_MAX: usize = 128;

/// The newest last.
#[derive(Default)]
pub struct OwnPrefixes(Mutex<VecDeque<Holder>>);

struct Holder {
    caller: String,
    database: DatabaseName,
    /// The newest last.
    prefixes: VecDeque<(String, String)>,
}

impl Holder {
    fn is_of(&self, exchange: &Exchange<'_>) -> bool {
        self.database == *exchange.database && self.caller == exchange.caller.identity()
    }
}

impl OwnPrefixes {
    pub(super) fn of(&self, exchange: &Exchange<'_>) -> VecDeque<(String, String)> {
        self.holders()
            .iter()
            .find(|holder| holder.is_of(exchange))
            .map(|holder| holder.prefixes.clone())
            .unwrap_or_default()
    }

    pub(super) fn set(&self, exchange: &Exchange<'_>, name: &str, namespace: &str) {
        let mut holders = self.holders();
        let known = holders
            .iter()
            .position(|holder| holder.is_of(exchange))
            .and_then(|at| holders.remove(at));
        let mut prefixes = known.map(|holder| holder.prefixes).unwrap_or_default();
        prefixes.retain(|(own, _)| own != name);
        push(&mut prefixes, (name.to_owned(), namespace.to_owned()), PREFIXES_MAX);
        push(
            &mut holders,
            Holder {
                caller: exchange.caller.identity(),
                database: exchange.database.clone(),
                prefixes,
            },
            HOLDERS_MAX,
        );
    }

    fn holders(&self) -> MutexGuard<'_, VecDeque<Holder>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn push<T>(list: &mut VecDeque<T>, newest: T, length_max: usize) {
    if list.len() == length_max {
        list.pop_front();
    }
    list.push_back(newest);
}
