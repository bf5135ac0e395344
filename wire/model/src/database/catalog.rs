//! Which databases exist, and which have existed.

use super::{DatabaseId, DatabaseName};
use crate::ids::LogIndex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum number of databases in a cluster, beside `default`.
pub const DATABASES_MAX: usize = 1000;

/// A catalog remembers this many of the last drops. The history of an earlier one cannot be read.
pub const DROPS_KEPT: usize = 1000;

/// A database, from its creation to its drop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    /// The id of the database.
    pub id: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// The entry that has created it; 0 for `default`.
    pub created: LogIndex,
    /// The entry that has dropped it.
    pub dropped: Option<LogIndex>,
}

impl Database {
    /// Whether the version at an index has it.
    pub fn exists_at(&self, index: LogIndex) -> bool {
        self.created <= index && self.dropped.is_none_or(|dropped| index < dropped)
    }
}

/// The databases of a cluster, with the last [`DROPS_KEPT`] dropped ones. It always has `default`.
///
/// A catalog is encoded as a sequence of [`Database`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Database>", into = "Vec<Database>")]
pub struct Catalog(BTreeMap<DatabaseId, Database>);

impl Catalog {
    /// The database with an id, also if it was dropped.
    pub fn get(&self, id: DatabaseId) -> Option<&Database> {
        self.0.get(&id)
    }

    /// All databases, with the dropped ones, by ascending id. So `default` is first.
    pub fn all(&self) -> impl Iterator<Item = &Database> {
        self.0.values()
    }

    /// The databases that are not dropped.
    pub fn live(&self) -> impl Iterator<Item = &Database> {
        self.all().filter(|database| database.dropped.is_none())
    }

    /// The database that has a name in the version at an index.
    pub fn find(&self, name: &DatabaseName, index: LogIndex) -> Option<&Database> {
        self.all().find(|database| database.name == *name && database.exists_at(index))
    }

    /// Whether the version at an index has a database.
    pub fn has(&self, id: DatabaseId, index: LogIndex) -> bool {
        self.get(id).is_some_and(|database| database.exists_at(index))
    }

    /// Whether no database but `default` has ever existed.
    pub fn has_only_default(&self) -> bool {
        self.0.len() == 1
    }

    /// The catalog without the changes after an index.
    pub fn as_of(&self, index: LogIndex) -> Catalog {
        let created = self.all().filter(|database| database.created <= index);
        let dropped = |database: &Database| database.dropped.filter(|dropped| *dropped <= index);
        created
            .map(|database| Database { dropped: dropped(database), ..database.clone() })
            .collect()
    }

    /// Whether an id and a name are free, and there is room for another database.
    pub fn can_create(&self, id: DatabaseId, name: &DatabaseName) -> bool {
        let is_free = self.get(id).is_none() && self.live().all(|database| database.name != *name);
        is_free && self.live().count() <= DATABASES_MAX
    }

    /// Adds a database that [can be created](Catalog::can_create).
    pub fn create(&mut self, id: DatabaseId, name: DatabaseName, created: LogIndex) {
        self.0.insert(id, Database { id, name, created, dropped: None });
    }

    /// Marks a database as dropped. Returns the earlier drop that is forgotten in its place, if
    /// any.
    pub fn drop(&mut self, id: DatabaseId, index: LogIndex) -> Option<DatabaseId> {
        self.0.get_mut(&id)?.dropped = Some(index);

        let drops = || self.all().filter_map(|database| Some((database.dropped?, database.id)));
        let (_, oldest) = drops().min().filter(|_| drops().count() > DROPS_KEPT)?;
        self.0.remove(&oldest);
        Some(oldest)
    }
}

impl Default for Catalog {
    fn default() -> Catalog {
        Catalog::from_iter([])
    }
}

impl FromIterator<Database> for Catalog {
    fn from_iter<I: IntoIterator<Item = Database>>(databases: I) -> Catalog {
        let all = databases.into_iter().chain([Database::default()]);
        Catalog(all.map(|database| (database.id, database)).collect())
    }
}

impl From<Vec<Database>> for Catalog {
    fn from(databases: Vec<Database>) -> Catalog {
        Catalog::from_iter(databases)
    }
}

impl From<Catalog> for Vec<Database> {
    fn from(catalog: Catalog) -> Vec<Database> {
        catalog.0.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> DatabaseName {
        text.parse().unwrap()
    }

    #[test]
    fn a_name_stands_for_the_database_that_had_it_at_a_version() {
        let mut catalog = Catalog::default();
        catalog.create(DatabaseId(7), name("shop"), LogIndex(10));
        assert!(
            !catalog.can_create(DatabaseId(8), &name("shop"))
                && !catalog.can_create(DatabaseId(8), &name("default"))
        );
        let before_drop = catalog.clone();
        catalog.drop(DatabaseId(7), LogIndex(20));
        assert!(
            catalog.can_create(DatabaseId(8), &name("shop"))
                && !catalog.can_create(DatabaseId(7), &name("other"))
        );
        catalog.create(DatabaseId(8), name("shop"), LogIndex(30));

        let found = [9, 10, 19, 20, 30]
            .map(|index| catalog.find(&name("shop"), LogIndex(index)).map(|it| it.id.0));
        assert_eq!(found, [None, Some(7), Some(7), None, Some(8)]);
        assert_eq!(catalog.as_of(LogIndex(19)), before_drop);
    }

    #[test]
    fn databases_and_remembered_drops_are_limited() {
        let mut catalog = Catalog::default();
        for number in 1..=DATABASES_MAX as u64 {
            assert!(catalog.can_create(DatabaseId(number), &name(&number.to_string())));
            catalog.create(DatabaseId(number), name(&number.to_string()), LogIndex(number));
        }
        assert!(!catalog.can_create(DatabaseId(5000), &name("more")));

        for number in (1..=DROPS_KEPT as u64).rev() {
            assert_eq!(catalog.drop(DatabaseId(number), LogIndex(3000 - number)), None);
        }
        catalog.create(DatabaseId(5000), name("more"), LogIndex(4000));
        assert_eq!(
            catalog.drop(DatabaseId(5000), LogIndex(4001)),
            Some(DatabaseId(DROPS_KEPT as u64))
        );
    }
}
