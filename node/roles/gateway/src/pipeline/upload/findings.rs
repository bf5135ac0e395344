//! What reading a body has skipped and repaired, for its response.

use beam_rdf::read::{ReadError, Repairs};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The messages that a response has of each kind.
const LISTED_MAX: usize = 100;
/// A message may quote a long name.
const MESSAGE_CHARACTERS_MAX: usize = 1000;

/// Clones share their lists.
#[derive(Clone, Default)]
pub struct Findings(Arc<Mutex<Lists>>);

#[derive(Default)]
struct Lists {
    skipped: List,
    repaired: List,
    warnings: List,
    /// The warnings that are about the stored shapes, and not about the body.
    shape_warnings: List,
}

#[derive(Default)]
struct List {
    count: u64,
    first: Vec<String>,
}

impl List {
    fn add(&mut self, message: impl ToString) {
        self.count += 1;
        if self.first.len() < LISTED_MAX {
            self.first.push(message.to_string().chars().take(MESSAGE_CHARACTERS_MAX).collect());
        }
    }
}

impl Findings {
    pub fn skip(&self, error: &ReadError) {
        self.lists().skipped.add(error);
    }

    pub fn warn(&self, warning: String) {
        self.lists().warnings.add(warning);
    }

    pub fn warn_of_shapes(&self, warning: String) {
        self.lists().shape_warnings.add(&warning);
        self.warn(warning);
    }

    pub fn repairs(&self) -> Repairs {
        let findings = self.clone();
        Repairs::new(move |repair| {
            findings.lists().repaired.add(repair);
            Ok(())
        })
    }

    /// The message about the first part that was skipped.
    pub fn first_skipped(&self) -> Option<String> {
        self.lists().skipped.first.first().cloned()
    }

    /// Whether the facts differ from those of the body, or from what it may mean. The response must
    /// say so then, also to a client that has not asked for a report.
    pub fn has_changes(&self) -> bool {
        let lists = self.lists();
        lists.skipped.count + lists.repaired.count > 0
            || lists.warnings.count > lists.shape_warnings.count
    }

    /// The JSON object of a response, with the keys of the findings.
    pub fn add_to(&self, mut report: Value) -> Value {
        let Lists { skipped, repaired, warnings, shape_warnings, .. } = &*self.lists();
        report["skipped"] = json!(skipped.count);
        report["skipped_parts"] = json!(skipped.first);
        report["repaired"] = json!(repaired.count);
        report["repairs"] = json!(repaired.first);
        report["warnings"] = json!(warnings.first);
        report["shape_warnings"] = json!(shape_warnings.first);
        report
    }

    fn lists(&self) -> MutexGuard<'_, Lists> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
