//! What clients have written, and which of their writes must come back from the backup.
//!
//! Each write inserts its own number, so a database is a set of numbers. A client reads the whole
//! database before each write, and is the only client of its cluster. So the ledger knows every
//! database that any cluster may have had.

use beam_wire::Epoch;
use std::collections::{BTreeMap, BTreeSet};

/// The numbers of some writes.
pub type Writes = BTreeSet<usize>;

/// Identifies one run of a client. It ends before its cluster loses any data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientId(usize);

#[derive(Default)]
pub struct Ledger {
    clients: usize,
    writes: Vec<Write>,
    archived: Writes,
    /// For each epoch, the writes that `--to` or `--take-over` has given up on the way to it.
    skipped: BTreeMap<Epoch, Writes>,
}

struct Write {
    client: ClientId,
    /// The database that the client had read, together with this write.
    database: Writes,
    is_acknowledged: bool,
}

impl Ledger {
    pub fn new_client(&mut self) -> ClientId {
        self.clients += 1;
        ClientId(self.clients)
    }

    /// Returns the number of a write that follows the reading of this database.
    pub fn begin(&mut self, client: ClientId, mut database: Writes) -> usize {
        let number = self.writes.len();
        database.insert(number);
        self.writes.push(Write { client, database, is_acknowledged: false });
        number
    }

    pub fn acknowledge(&mut self, number: usize) {
        self.writes[number].is_acknowledged = true;
    }

    /// Notes that a write is archived, and with it all earlier writes of its database. Returns all
    /// of those.
    pub fn archive(&mut self, number: usize) -> Writes {
        let database = self.writes[number].database.clone();
        self.archived.extend(&database);
        database
    }

    pub fn skip(&mut self, epoch: Epoch, writes: Writes) {
        self.skipped.entry(epoch).or_default().extend(writes);
    }

    pub fn skipped(&self, epoch: Epoch) -> Writes {
        self.skipped.get(&epoch).cloned().unwrap_or_default()
    }

    pub fn archived(&self) -> Writes {
        self.archived.clone()
    }

    /// Returns the writes that all other clients have begun.
    pub fn of_others(&self, client: ClientId) -> Writes {
        (0..self.writes.len()).filter(|number| self.writes[*number].client != client).collect()
    }

    /// Whether some cluster may have had exactly this database. A write without an answer may
    /// commit late.
    pub fn has_existed(&self, database: &Writes) -> bool {
        let Some(newest) = database.last() else { return true };
        let Some(newest) = self.writes.get(*newest) else { return false };
        let may_be_late = |write: &Write| write.client == newest.client && !write.is_acknowledged;
        let mut unseen = database.difference(&newest.database);
        newest.database.is_subset(database)
            && unseen.all(|number| may_be_late(&self.writes[*number]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mixture_of_two_clusters_has_never_existed() {
        let mut ledger = Ledger::default();
        let original = ledger.new_client();
        let clone = ledger.new_client();
        for (client, read) in
            [(original, &[][..]), (clone, &[0]), (original, &[0]), (original, &[0])]
        {
            ledger.begin(client, read.iter().copied().collect());
        }
        ledger.acknowledge(0);
        ledger.acknowledge(3);

        let has_existed =
            |database: &[usize]| ledger.has_existed(&database.iter().copied().collect());
        assert!(has_existed(&[]) && has_existed(&[0, 1]) && has_existed(&[0, 3]));
        assert!(has_existed(&[0, 2, 3]), "write 2 had no answer, and may have committed late");
        assert!(!has_existed(&[0, 1, 3]), "write 1 is that of the clone");
        assert!(!has_existed(&[3]), "write 0 came before write 3");
        assert!(!has_existed(&[0, 4]), "no client has made write 4");
    }
}
