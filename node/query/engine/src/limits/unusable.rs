//! The values that the spatial functions of a request cannot use. They fail the request, or are
//! counted for the notice at the end of its answer.
//!
//! Values are counted, and not rows: how many rows reach a function depends on the plan, and a
//! function runs once for equal values.

use super::lock;
use crate::QueryError;
use beam_functions::Unusable;
use beam_wire::message::notice::{UNUSABLE_COUNT_MAX, UnusableGeometries};
use foldhash::HashSet;
use std::sync::{Arc, Mutex};

/// Which of them only make an error of SPARQL in their row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Skipped {
    /// In an update or a validation, which acts on the rows that are missing.
    Nothing,
    /// In a query: what is no geometry by the standards.
    #[default]
    IllFormed,
    /// With `skip-unusable-geometries`.
    All,
}

impl Skipped {
    pub(crate) fn check(self, value: &Unusable) -> Result<(), QueryError> {
        match self {
            Skipped::All => Ok(()),
            Skipped::IllFormed if !value.is_valid => Ok(()),
            _ => Err(QueryError::Unusable(value.message.clone())),
        }
    }
}

/// What one request has met so far. Clones share that.
#[derive(Clone, Debug, Default)]
pub struct UnusableValues(Arc<Mutex<Met>>);

#[derive(Debug, Default)]
struct Met {
    keys: HashSet<u64>,
    /// The value with the least key, so that the example does not depend on the order of the rows.
    example: Option<Unusable>,
    /// What views have met, of which only the count is known.
    in_views: Option<UnusableGeometries>,
}

impl UnusableValues {
    pub(crate) fn note(&self, value: Unusable) {
        let met = &mut *lock(&self.0);
        if (met.keys.len() as u64) < UNUSABLE_COUNT_MAX {
            met.keys.insert(value.key);
        }
        if met.example.as_ref().is_none_or(|example| value.key < example.key) {
            met.example = Some(value);
        }
    }

    /// Adds the notice of a view. Values that the request has met elsewhere then count twice.
    pub fn add(&self, notice: &UnusableGeometries) {
        let met = &mut *lock(&self.0);
        let known =
            met.in_views.get_or_insert_with(|| UnusableGeometries { count: 0, ..notice.clone() });
        known.count += notice.count;
    }

    /// Returns the notice of unusable geometries, or none if all values could be used.
    pub fn notice(&self) -> Option<UnusableGeometries> {
        let met = lock(&self.0);
        let own = met.example.as_ref().map(|example| &example.message);
        let example = own.or(met.in_views.as_ref().map(|notice| &notice.example))?.clone();
        let count = met.keys.len() as u64 + met.in_views.as_ref().map_or(0, |notice| notice.count);
        Some(UnusableGeometries { count: count.min(UNUSABLE_COUNT_MAX), example })
    }
}
