//! Which queries are quarantined, from what nodes have recorded. No I/O and no clock.
//!
//! Two lists are merged by uniting the incidents of each query and taking the later of its times,
//! so the order of merges does not matter. Allowing a query voids its incidents up to that time,
//! also those that a node which is down now will report later.
//!
//! A text may quote data, so it is kept only while the query has an incident that is newer than the
//! last `beam erase`. The time of that erasure is a record of the list. So nodes of any release
//! store it, and pass it on.

use super::fingerprint::is_own;
use super::running::beginning_bytes;
use beam_wire::message::contain::{Incident, QueryText, Suspect};
use beam_wire::{CallError, Code};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// One incident may be chance.
const INCIDENTS_FOR_QUARANTINE: usize = 2;

/// A single incident is forgotten after a week, so that chance does not add up.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(7 * 24 * 3600);

/// With these limits, the list takes less than a third of a frame.
const SUSPECTS_MAX: usize = 128;
const INCIDENTS_MAX: usize = 4;

/// The fingerprint of the record whose `allowed_at` is the time of the last erasure. No suspect can
/// have it.
pub(super) const ERASURE: u64 = u64::MAX;

/// Whether nodes refuse the query.
pub fn is_quarantined(suspect: &Suspect) -> bool {
    suspect.incidents.len() >= INCIDENTS_FOR_QUARANTINE
}

/// The nodes of the incidents of a query, as in "view-1 and view-2" or "view-1 twice".
pub fn nodes_of(suspect: &Suspect) -> String {
    let nodes: Vec<&str> =
        suspect.incidents.iter().map(|incident| incident.node.as_str()).collect();
    match &nodes[..] {
        [first, second] if first == second => format!("{first} twice"),
        [before @ .., last] if !before.is_empty() => format!("{} and {last}", before.join(", ")),
        _ => nodes.concat(),
    }
}

/// Queries by their fingerprints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Suspects {
    queries: BTreeMap<u64, Suspect>,
    erased_at: Duration,
}

impl Suspects {
    /// The record of a query.
    pub fn get(&self, fingerprint: u64) -> Option<&Suspect> {
        self.queries.get(&fingerprint)
    }

    /// All records, ascending by fingerprint.
    pub fn to_vec(&self) -> Vec<Suspect> {
        let erasure = (!self.erased_at.is_zero()).then(|| erasure_at(self.erased_at));
        self.queries.values().cloned().chain(erasure).collect()
    }

    /// The Unix time of the last erasure, or zero. Each erasure has a later one.
    pub fn erased_at(&self) -> Duration {
        self.erased_at
    }

    /// The record that erases all these texts wherever it is merged, even those that a clock dates
    /// after `now`.
    pub fn erasure(&self, now: Duration) -> Suspect {
        let earliest = now.max(self.erased_at + Duration::from_nanos(1));
        erasure_at(self.queries.values().map(last_event).fold(earliest, Duration::max))
    }

    /// Refuses a quarantined query.
    pub fn check(&self, fingerprint: u64) -> Result<(), CallError> {
        let Some(suspect) = self.get(fingerprint).filter(|suspect| is_quarantined(suspect)) else {
            return Ok(());
        };
        let message = format!(
            "this query is quarantined, because it was running when nodes ended or hung: {}. An \
             administrator can allow it again: beam allow {fingerprint:016x}",
            nodes_of(suspect)
        );
        Err(CallError::never(Code::Rejected, message))
    }

    /// Adds an incident that has just become known.
    pub fn record(&mut self, query: QueryText, incident: Incident, now: Duration) {
        let (allowed_at, completed_at) = (Duration::ZERO, Duration::ZERO);
        self.merge(
            vec![Suspect { query, incidents: vec![incident], allowed_at, completed_at }],
            now,
        );
    }

    /// Voids the incidents of a query so far, even those that a clock dates after `now`.
    pub fn allow(&mut self, fingerprint: u64, now: Duration) {
        if let Some(suspect) = self.queries.get_mut(&fingerprint) {
            let times = suspect.incidents.drain(..).map(|incident| incident.at);
            suspect.allowed_at = times.fold(now.max(suspect.allowed_at), Duration::max);
            drop_void_text(suspect, self.erased_at);
        }
    }

    /// Voids the crashes before a time at which the query has run to its end. Returns whether there
    /// were any.
    pub fn completed(&mut self, fingerprint: u64, at: Duration) -> bool {
        let Some(suspect) = self.queries.get_mut(&fingerprint) else { return false };
        let voids_any =
            suspect.incidents.iter().any(|incident| !incident.is_hang && incident.at <= at);
        if voids_any {
            suspect.completed_at = at;
            drop_void_incidents(suspect);
            drop_void_text(suspect, self.erased_at);
        }
        voids_any
    }

    /// Adds what another node knows. `now` is in Unix time.
    pub fn merge(&mut self, others: Vec<Suspect>, now: Duration) {
        self.queries.values_mut().for_each(|suspect| forget_single_incident(suspect, now));
        let erasures = others.iter().filter(|other| other.query.fingerprint == ERASURE);
        self.erased_at =
            erasures.map(|erasure| erasure.allowed_at).fold(self.erased_at, Duration::max);
        for mut other in others.into_iter().filter(|other| !is_own(other.query.fingerprint)) {
            forget_single_incident(&mut other, now);
            let Suspect { mut query, incidents, allowed_at, completed_at } = other;
            query.beginning.truncate(beginning_bytes(&query.beginning));
            let new =
                Suspect { query: query.clone(), incidents: Vec::new(), allowed_at, completed_at };
            let own = self.queries.entry(new.query.fingerprint).or_insert(new);
            if own.query.beginning.is_empty() {
                own.query = query;
            }
            own.allowed_at = own.allowed_at.max(allowed_at);
            own.completed_at = own.completed_at.max(completed_at);
            own.incidents.extend(incidents);
            own.incidents.sort_by(|a, b| (a.id, a.at, &a.node).cmp(&(b.id, b.at, &b.node)));
            own.incidents.dedup_by_key(|incident| incident.id);
            own.incidents.sort_by_key(|incident| incident.at);
            drop_void_incidents(own);
            own.incidents.drain(..own.incidents.len().saturating_sub(INCIDENTS_MAX));
        }
        self.queries.values_mut().for_each(|suspect| drop_void_text(suspect, self.erased_at));
        self.queries.retain(|_, suspect| !last_event(suspect).is_zero());
        if self.queries.len() > SUSPECTS_MAX {
            let mut all: Vec<(u64, Suspect)> =
                std::mem::take(&mut self.queries).into_iter().collect();
            all.sort_by_key(|(_, suspect)| Reverse((is_quarantined(suspect), last_event(suspect))));
            self.queries.extend(all.into_iter().take(SUSPECTS_MAX));
        }
    }
}

fn erasure_at(at: Duration) -> Suspect {
    let query = QueryText { fingerprint: ERASURE, beginning: String::new() };
    Suspect { query, incidents: Vec::new(), allowed_at: at, completed_at: Duration::ZERO }
}

/// Whether a record still has a text that an erasure at this time removes.
pub fn has_void_text(suspect: &Suspect, erased_at: Duration) -> bool {
    !suspect.query.beginning.is_empty()
        && suspect.incidents.iter().all(|incident| incident.at <= erased_at)
}

fn drop_void_text(suspect: &mut Suspect, erased_at: Duration) {
    if has_void_text(suspect, erased_at) {
        suspect.query.beginning = String::new();
    }
}

fn drop_void_incidents(suspect: &mut Suspect) {
    let Suspect { incidents, allowed_at, completed_at, .. } = suspect;
    // A hang is observed, while a crash is only near the query. So only a crash is outweighed by a
    // success.
    incidents.retain(|incident| {
        incident.at > *allowed_at && (incident.is_hang || incident.at > *completed_at)
    });
}

fn forget_single_incident(suspect: &mut Suspect, now: Duration) {
    if !is_quarantined(suspect) {
        suspect.incidents.retain(|incident| now.saturating_sub(incident.at) < FORGOTTEN_AFTER);
    }
}

fn last_event(suspect: &Suspect) -> Duration {
    let times = suspect.incidents.iter().map(|incident| incident.at);
    times.fold(suspect.allowed_at.max(suspect.completed_at), Duration::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Name;

    const QUERY: u64 = 0xbad;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn incident(list: &mut Suspects, query: u64, node: &str, seconds: u64, is_hang: bool) {
        let incident =
            Incident { id: seconds, node: Name::new(node).unwrap(), at: at(seconds), is_hang };
        list.record(
            QueryText { fingerprint: query, beginning: "ASK {}".into() },
            incident,
            at(seconds),
        );
    }

    /// The list of a node that has crashed at these times.
    fn crashed(node: &str, times: &[u64]) -> Suspects {
        let mut list = Suspects::default();
        times.iter().for_each(|seconds| incident(&mut list, QUERY, node, *seconds, false));
        list
    }

    fn merged(lists: &[&Suspects]) -> Suspects {
        let mut all = Suspects::default();
        lists.iter().for_each(|list| all.merge(list.to_vec(), at(100)));
        all
    }

    #[test]
    fn two_incidents_quarantine_a_query() {
        let (a, b) = (crashed("a", &[1]), crashed("b", &[2]));
        assert_eq!(merged(&[&a, &a]).check(QUERY), Ok(()));
        assert_eq!(merged(&[&a, &crashed("same-process", &[1])]).check(QUERY), Ok(()));
        assert_eq!(merged(&[&a, &b]), merged(&[&b, &a, &b]));
        let refusal = merged(&[&a, &b]).check(QUERY).unwrap_err();
        assert!(
            refusal.message.contains(
                "a and b. An administrator can allow it again: beam allow 0000000000000bad"
            )
        );
        assert!(!refusal.is_retryable());
        assert!(crashed("a", &[1, 2]).check(QUERY).unwrap_err().message.contains("a twice"));
    }

    #[test]
    fn an_own_statement_is_never_quarantined() {
        let own = crate::query_text(&beam_wire::own::own_statement("ASK { ?s ?p ?o }")).fingerprint;
        let mut list = Suspects::default();
        (1..5).for_each(|seconds| incident(&mut list, own, "a", seconds, true));
        assert_eq!(list.check(own), Ok(()));
    }

    #[test]
    fn an_erased_or_allowed_text_comes_back_only_with_a_new_incident() {
        let text = |list: Suspects| list.get(QUERY).unwrap().query.beginning.clone();
        let down = crashed("a", &[1, 20]);
        let mut erased = down.clone();
        erased.merge(vec![down.erasure(at(10))], at(10));
        assert!(erased.check(QUERY).is_err());
        let mut allowed = down.clone();
        allowed.allow(QUERY, at(10));

        for list in [&erased, &allowed] {
            assert_eq!(text(merged(&[&down, list, &down])), "");
            assert_eq!(text(merged(&[list, &crashed("b", &[30])])), "ASK {}");
        }
    }

    #[test]
    fn allowing_holds_against_nodes_that_were_down() {
        let mut allowed = crashed("a", &[1, 2]);
        allowed.allow(QUERY, at(10));
        assert_eq!(merged(&[&crashed("down", &[3, 4]), &allowed]).check(QUERY), Ok(()));
        assert!(merged(&[&allowed, &crashed("later", &[11, 12])]).check(QUERY).is_err());
    }

    #[test]
    fn a_later_success_outweighs_crashes_but_not_hangs() {
        let mut list = crashed("a", &[1, 2]);
        assert!(!list.completed(QUERY, Duration::from_millis(500)));
        assert!(list.completed(QUERY, at(3)));
        assert_eq!(merged(&[&crashed("a", &[1, 2]), &list]).check(QUERY), Ok(()));
        [4, 5].into_iter().for_each(|seconds| incident(&mut list, QUERY, "a", seconds, true));
        assert!(!list.completed(QUERY, at(6)) && list.check(QUERY).is_err());
    }

    #[test]
    fn a_single_incident_is_forgotten_and_a_quarantine_is_not() {
        let later = 1 + FORGOTTEN_AFTER.as_secs();
        assert_eq!(crashed("a", &[1, later]).check(QUERY), Ok(()));
        let mut list = crashed("a", &[1, 2]);
        (0..2 * SUSPECTS_MAX as u64)
            .for_each(|other| incident(&mut list, other, "a", later + 9 + other, false));
        assert!(list.check(QUERY).is_err());
        assert_eq!(list.to_vec().len(), SUSPECTS_MAX);
    }
}
