//! The list of a node's views. It is kept on disk, so that a restart restores what an operator last
//! requested.
//!
//! Until an operator adds or drops a view, a node holds the ranges of its topology. They are in
//! view 0, in the node's view directory itself. Each view that was added later has a subdirectory,
//! named by its number. `holdings.json` lists the views. It is written before a view drains, and
//! after a new one has started. A directory that it does not list is left over from an interrupted
//! change, and is removed at the next start.

use beam_store::Identity;
use beam_store::OpenError;
use beam_wire::env::files::{self, Writers};
use beam_wire::message::view::{RANGES_MAX, Served};
use beam_wire::{CallError, Code};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

const FILE: &str = "holdings.json";
const DAMAGED_FILE: &str = "holdings.damaged";
/// The version of the file.
const VERSION: u16 = 1;
/// The maximum number of views per node. A repartition takes two, and three if another repartition
/// replaces it half-way. Each view has the state of all verdicts in memory.
const VIEWS_MAX: usize = 4;

/// Why a node does not start another view.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HoldError {
    /// There is nothing to hold.
    #[error("a view needs at least one range of one space")]
    NoRanges,
    /// Too much for one view.
    #[error("{0} ranges are too many: one view may hold {max}", max = RANGES_MAX)]
    TooManyRanges(usize),
    /// A range ends before it begins.
    #[error("the range {} of the {} space ends before it begins", .0.range, .0.space)]
    EmptyRange(Served),
    /// A point would be held twice.
    #[error("{} and {} of the {} space overlap", .0.range, .1.range, .0.space)]
    Overlap(Served, Served),
    /// The view that holds these ranges is still being removed.
    #[error("the view that holds these ranges is being removed: retry in a moment")]
    BeingDropped,
    /// The node has as many views as it may.
    #[error("this node already has {max} views: drop one first", max = VIEWS_MAX)]
    TooManyViews,
}

impl From<HoldError> for CallError {
    fn from(error: HoldError) -> CallError {
        let message = error.to_string();
        match error {
            HoldError::BeingDropped => CallError::later(Code::Unavailable, 1000, message),
            HoldError::TooManyViews => CallError::never(Code::Overloaded, message),
            _ => CallError::never(Code::Invalid, message),
        }
    }
}

/// A node cannot drop its last view that serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no other view of this node serves yet: retry when one does")]
pub struct LastServing;

impl From<LastServing> for CallError {
    fn from(error: LastServing) -> CallError {
        CallError::later(Code::Unavailable, 1000, error.to_string())
    }
}

/// What a node holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holdings {
    version: u16,
    /// The number of the next view.
    next: u64,
    /// By number.
    pub views: Vec<Holding>,
}

/// One view of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The number of the view, which is not used again.
    pub number: u64,
    /// What it holds, ascending.
    pub serves: Vec<Served>,
    /// Whether the view is draining, and about to be removed.
    pub dropped: bool,
}

impl Holdings {
    /// What a node holds until an operator changes it. A spare has no ranges, and so no view.
    pub fn of_topology(mut serves: Vec<Served>) -> Holdings {
        serves.sort_unstable();
        let first = (!serves.is_empty()).then_some(Holding { number: 0, serves, dropped: false });
        Holdings { version: VERSION, next: 1, views: first.into_iter().collect() }
    }

    /// Refuses the directory of a spare if it has the files of a view 0, which the spare would
    /// delete after it has taken over.
    pub fn check_unused(directory: &Path) -> Result<(), OpenError> {
        let io = |why| OpenError::Io { directory: directory.to_owned(), why };
        if Identity::read(directory).map_err(io)?.is_new() {
            return Ok(());
        }
        let why = "it has the data of a view, but topology.toml makes this node a spare. Delete \
                   the directory, or remove `spare = true`";
        Err(io(io::Error::new(io::ErrorKind::AlreadyExists, why)))
    }

    /// Reads the list from a node's view directory; none if there is none.
    pub fn load(directory: &Path) -> Result<Option<Holdings>, OpenError> {
        let path = directory.join(FILE);
        let io = |why| OpenError::Io { directory: path.clone(), why };
        let text = match std::fs::read(&path) {
            Ok(text) => text,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(io(e)),
        };
        let wrong = |why: String| {
            let why = format!(
                "{why}. Remove the whole directory: the node then rebuilds what its topology says"
            );
            io(io::Error::new(io::ErrorKind::InvalidData, why))
        };
        let holdings: Holdings = match serde_json::from_slice(&text) {
            Ok(holdings) => holdings,
            Err(why) => return Holdings::rebuild(directory, &why.to_string()).map(Some),
        };
        if holdings.version != VERSION {
            return Err(wrong(format!(
                "the file has version {}, and this program reads version {VERSION}",
                holdings.version
            )));
        }
        let on_disk = |view: &Holding| {
            Identity::read(&Holdings::directory_of(directory, view.number)).ok()?.serves()
        };
        match holdings.views.iter().find(|view| {
            on_disk(view).is_some_and(|serves| !serves.is_empty() && serves != view.serves)
        }) {
            Some(view) => {
                Holdings::rebuild(directory, &format!("view {} holds other ranges", view.number))
                    .map(Some)
            }
            None => Ok(Some(holdings)),
        }
    }

    /// Replaces a damaged list by that of the views that are in the directory.
    fn rebuild(directory: &Path, damage: &str) -> Result<Holdings, OpenError> {
        let io = |why| OpenError::Io { directory: directory.to_owned(), why };
        let mut holdings = Holdings::of_topology(Vec::new());
        for number in holdings.unlisted(directory).map_err(io)? {
            let serves =
                Identity::read(&Holdings::directory_of(directory, number)).map_err(io)?.serves();
            holdings.views.extend(serves.map(|serves| Holding { number, serves, dropped: false }));
            holdings.next = number + 1;
        }
        tracing::warn!(
            "{FILE} is damaged ({damage}), and is written again from the views that are there"
        );
        std::fs::copy(directory.join(FILE), directory.join(DAMAGED_FILE)).map_err(io)?;
        holdings.save(directory).map(|()| holdings)
    }

    /// Writes the list to disk, durably and atomically.
    pub fn save(&self, directory: &Path) -> Result<(), OpenError> {
        let text = serde_json::to_string_pretty(self).expect("it is plain data");
        let io = |why| OpenError::Io { directory: directory.join(FILE), why };
        std::fs::create_dir_all(directory).map_err(io)?;
        files::replace(&directory.join(FILE), text.as_bytes(), files::ORDINARY, Writers::One)
            .map_err(io)
    }

    /// The directory of a view.
    pub fn directory_of(directory: &Path, number: u64) -> PathBuf {
        if number == 0 { directory.to_owned() } else { directory.join(number.to_string()) }
    }

    /// The numbers of directories that hold data of no listed view.
    pub fn unlisted(&self, directory: &Path) -> io::Result<Vec<u64>> {
        let mut found = vec![0];
        for entry in std::fs::read_dir(directory)? {
            found.extend(entry?.file_name().to_str().and_then(|name| name.parse::<u64>().ok()));
        }
        found.retain(|number| {
            !self.views.iter().any(|view| view.number == *number && !view.dropped)
        });
        found.sort_unstable();
        found.dedup();
        Ok(found)
    }

    /// Adds a view. Returns its number; none if a view already holds exactly these ranges.
    pub fn hold(&mut self, mut serves: Vec<Served>) -> Result<Option<u64>, HoldError> {
        serves.sort_unstable();
        check(&serves)?;
        match self.views.iter().find(|view| view.serves == serves) {
            Some(view) if view.dropped => return Err(HoldError::BeingDropped),
            Some(_) => return Ok(None),
            None => {}
        }
        if self.views.len() >= VIEWS_MAX {
            return Err(HoldError::TooManyViews);
        }
        let number = self.next;
        self.next += 1;
        self.views.push(Holding { number, serves, dropped: false });
        Ok(Some(number))
    }

    /// Marks the view that holds exactly these ranges for removal. Returns its number; none if
    /// there is no such view, or it is marked already. Refused unless another view serves.
    pub fn drop(
        &mut self,
        mut serves: Vec<Served>,
        is_serving: impl Fn(u64) -> bool,
    ) -> Result<Option<u64>, LastServing> {
        serves.sort_unstable();
        let Some(at) = self.views.iter().position(|view| view.serves == serves && !view.dropped)
        else {
            return Ok(None);
        };
        let number = self.views[at].number;
        if !self
            .views
            .iter()
            .any(|view| view.number != number && !view.dropped && is_serving(view.number))
        {
            return Err(LastServing);
        }
        self.views[at].dropped = true;
        Ok(Some(number))
    }

    /// Marks the view of these ranges as dropped, even if it is the last one. Returns its number,
    /// if there is one.
    pub fn give_up(&mut self, serves: &[Served]) -> Option<u64> {
        let view = self.views.iter_mut().find(|view| view.serves == serves && !view.dropped)?;
        view.dropped = true;
        Some(view.number)
    }

    /// Removes a view from the list, after its data was removed.
    pub fn forget(&mut self, number: u64) {
        self.views.retain(|view| view.number != number);
    }
}

/// Checks the ranges of a new view. `serves` must be ascending.
fn check(serves: &[Served]) -> Result<(), HoldError> {
    if serves.is_empty() {
        return Err(HoldError::NoRanges);
    }
    if serves.len() > RANGES_MAX {
        return Err(HoldError::TooManyRanges(serves.len()));
    }
    if let Some(served) = serves.iter().find(|served| served.range.first > served.range.last) {
        return Err(HoldError::EmptyRange(*served));
    }
    let overlap = |pair: &&[Served]| {
        pair[0].space == pair[1].space && pair[1].range.first <= pair[0].range.last
    };
    match serves.windows(2).find(overlap) {
        Some(pair) => Err(HoldError::Overlap(pair[0], pair[1])),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{Point, Range, Space};

    fn part(i: u32, n: u32) -> Vec<Served> {
        Space::ALL.map(|space| Served { space, range: Range::partition(i, n) }).into()
    }

    #[test]
    fn an_operator_adds_and_drops_views() {
        let mut holdings = Holdings::of_topology(part(0, 4));
        assert_eq!(holdings.hold(part(0, 4)), Ok(None), "the node has it already");
        assert_eq!(holdings.hold(part(0, 5)), Ok(Some(1)));
        assert_eq!(holdings.hold(part(0, 5)), Ok(None), "a repeated request");
        assert_eq!(holdings.drop(part(0, 4), |_| false), Err(LastServing));
        assert_eq!(holdings.drop(part(3, 4), |_| true), Ok(None), "the node never had it");
        assert_eq!(holdings.drop(part(0, 4), |number| number == 1), Ok(Some(0)));
        assert_eq!(holdings.drop(part(0, 4), |_| true), Ok(None), "a repeated request");
        assert_eq!(
            holdings.drop(part(0, 5), |_| true),
            Err(LastServing),
            "the dropped view does not count"
        );
        assert_eq!(holdings.hold(part(0, 4)), Err(HoldError::BeingDropped));
        holdings.forget(0);
        assert_eq!(holdings.hold(part(0, 4)), Ok(Some(2)), "numbers are not used again");
        holdings.hold(part(1, 4)).unwrap();
        holdings.hold(part(2, 4)).unwrap();
        assert_eq!(holdings.hold(part(3, 4)), Err(HoldError::TooManyViews));
    }

    #[test]
    fn invalid_ranges_are_refused() {
        let refused = |serves| Holdings::of_topology(part(0, 4)).hold(serves).unwrap_err();
        assert_eq!(refused(vec![]), HoldError::NoRanges);
        assert_eq!(CallError::from(HoldError::NoRanges).code, Code::Invalid);
        assert!(matches!(refused([part(0, 4), part(0, 5)].concat()), HoldError::Overlap(..)));
        let range = Range { first: Point(2), last: Point(1) };
        let served = Served { space: Space::Term, range };
        assert_eq!(refused(vec![served]), HoldError::EmptyRange(served));
        assert_eq!(
            Holdings::of_topology(part(0, 4)).hold([part(0, 5), part(4, 5)].concat()),
            Ok(Some(1))
        );
    }

    #[test]
    fn the_list_survives_a_restart_and_unlisted_directories_are_found() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        assert_eq!(Holdings::load(path).unwrap(), None);
        let mut holdings = Holdings::of_topology(part(0, 4));
        holdings.hold(part(0, 5)).unwrap();
        holdings.save(path).unwrap();
        assert_eq!(Holdings::load(path).unwrap(), Some(holdings.clone()));
        for name in ["1", "7", "facts", "7x"] {
            std::fs::create_dir(path.join(name)).unwrap();
        }
        assert_eq!(holdings.unlisted(path).unwrap(), [7]);
        holdings.drop(part(0, 4), |_| true).unwrap();
        assert_eq!(
            holdings.unlisted(path).unwrap(),
            [0, 7],
            "a dropped view is removed at the next start"
        );
        std::fs::write(path.join(FILE), "{").unwrap();
        assert_eq!(
            Holdings::load(path).unwrap().map(|rebuilt| (rebuilt.next, rebuilt.views)),
            Some((8, Vec::new()))
        );
        assert_eq!(std::fs::read_to_string(path.join(DAMAGED_FILE)).unwrap(), "{");
        std::fs::write(path.join(FILE), r#"{"version":2,"next":1,"views":[]}"#).unwrap();
        assert!(Holdings::load(path).unwrap_err().to_string().contains("version 2"));
    }
}
