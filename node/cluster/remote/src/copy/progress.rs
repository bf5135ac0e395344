//! The progress of a copy. It is saved with the data, so that an interrupted copy resumes.

use super::intervals::Intervals;
use beam_wire::database::DatabaseId;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The state of an unfinished copy. Stores keep it in postcard, backups in JSON: the names of its
/// fields are part of that format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfinished {
    /// The version that is copied.
    pub at: Version,
    /// In any database, versions that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
    /// The ranges to copy of the first database, each from one view at a time.
    pub units: Vec<Unit>,
    /// The databases to copy. Postcard cannot read the state without this field: see
    /// [`WithoutScope`].
    #[serde(default, skip_serializing_if = "Scope::is_unlisted")]
    pub scope: Scope,
}

/// The fields of a copy that is [`Scope::Unlisted`]. Released versions saved no others.
pub type WithoutScope = (Version, LogIndex, Vec<Unit>);

/// A range, and what is missing of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unit {
    /// The range.
    pub served: Served,
    /// The keys that were not copied yet.
    pub missing: Intervals,
}

/// Which databases a copy has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// All, of which only `default` is known. The copy asks for the catalog whenever it begins or
    /// resumes.
    #[default]
    Unlisted,
    /// Only the database that the caller's views are asked about.
    One,
    /// `default`, and these.
    Several(Others),
}

/// What is missing of the databases other than `default`. A complete database appears nowhere in
/// it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Others {
    /// The databases of which no rows were requested yet.
    pub waiting: Vec<DatabaseId>,
    /// The ranges that they lack: those that no cut has covered. None until the first rows are
    /// requested.
    pub ranges: Option<Vec<Served>>,
    /// The units of the databases that are being copied.
    pub begun: BTreeMap<DatabaseId, Vec<Unit>>,
}

impl Unfinished {
    /// A copy of all databases that has nothing of these ranges yet.
    pub fn new(at: Version, ranges: impl IntoIterator<Item = Served>) -> Unfinished {
        Unfinished::from((at, LogIndex(0), Unit::whole(ranges)))
    }

    /// The same copy with [`Scope::One`].
    pub fn of_one_database(self) -> Unfinished {
        Unfinished { scope: Scope::One, ..self }
    }

    /// The databases other than `default`, if there are any.
    pub(super) fn others(&mut self) -> Option<&mut Others> {
        match &mut self.scope {
            Scope::Several(others) => Some(others),
            Scope::Unlisted | Scope::One => None,
        }
    }

    /// The units of a database that is being copied.
    pub(super) fn units_of(&mut self, database: DatabaseId) -> &mut Vec<Unit> {
        match &mut self.scope {
            Scope::Several(others) if !database.is_default() => {
                others.begun.get_mut(&database).expect("it has begun")
            }
            _ => &mut self.units,
        }
    }
}

impl From<WithoutScope> for Unfinished {
    fn from((at, oldest, units): WithoutScope) -> Unfinished {
        Unfinished { at, oldest, units, scope: Scope::Unlisted }
    }
}

impl Unit {
    /// Units that lack all keys of these ranges.
    pub(super) fn whole(ranges: impl IntoIterator<Item = Served>) -> Vec<Unit> {
        ranges.into_iter().map(|served| Unit { served, missing: Intervals::all() }).collect()
    }
}

impl Scope {
    fn is_unlisted(&self) -> bool {
        *self == Scope::Unlisted
    }
}
