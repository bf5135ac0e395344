//! The list of a node's views. It is kept on disk, so that a restart restores what an operator last
//! requested.
//!
//! Until an operator adds or drops a view, a node holds the ranges of its topology. They are in
//! view 0, in the node's view directory itself. Each view that was added later has a subdirectory,
//! named by its number. `holdings.json` lists the views. It is written before a new view starts,
//! and before a view drains.
//!
//! The data of a view is deleted only if the list says that the view is dropped, and either its
//! checksum or the view's own directory confirms that. A view that the list lacks is added to it.

use beam_store::Identity;
use beam_store::OpenError;
use beam_wire::env::files::{self, Writers};
use beam_wire::message::view::{RANGES_MAX, Served};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, codec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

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

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct Stored {
    version: u16,
    #[serde(flatten)]
    holdings: Holdings,
    /// Releases up to 0.3.0 neither write nor read it.
    checksum: Option<String>,
}

/// How far the file can be trusted.
enum List {
    Checked(Holdings),
    Unchecked(Holdings),
    Damaged,
    Missing,
}

impl Holdings {
    /// What a node holds until an operator changes it. A spare has no ranges, and so no view.
    pub fn of_topology(mut serves: Vec<Served>) -> Holdings {
        serves.sort_unstable();
        let first = (!serves.is_empty()).then_some(Holding { number: 0, serves, dropped: false });
        Holdings { next: 1, views: first.into_iter().collect() }
    }

    /// What a spare holds that has no list: the view that it had before the topology made it a
    /// spare, if any.
    pub fn of_spare(directory: &Path) -> Result<Holdings, OpenError> {
        let found = Identity::find(directory).map_err(|why| unreadable(directory, why))?;
        let serves = found.map(|identity| ranges_of(directory, &identity)).transpose()?;
        Ok(Holdings::of_topology(serves.unwrap_or_default()))
    }

    /// Reads the list of a node's view directory, and completes it by the views that are there.
    /// Returns none if the node's views were never changed. Writes nothing.
    pub fn load(directory: &Path) -> Result<Option<Holdings>, OpenError> {
        let list = read(directory)?;
        let numbers = numbers_in(directory).map_err(|why| unreadable(directory, why))?;
        let mut found = BTreeMap::new();
        for &number in &numbers {
            let path = Holdings::directory_of(directory, number);
            if let Some(identity) = Identity::find(&path).map_err(|why| unreadable(&path, why))? {
                found.insert(number, identity);
            }
        }

        let mut holdings = match list {
            List::Checked(holdings) => holdings,
            List::Unchecked(holdings) => holdings.without_refuted(directory, &found)?,
            List::Missing if found.keys().all(|number| *number == 0) => return Ok(None),
            List::Missing | List::Damaged => Holdings::of_topology(Vec::new()),
        };
        let used = numbers.into_iter().chain(holdings.views.iter().map(|view| view.number));
        holdings.next = holdings.next.max(used.max().unwrap_or(0).saturating_add(1));
        holdings.add_unlisted(directory, &found)?;
        Ok(Some(holdings))
    }

    /// Keeps the entries of a list without a checksum that the directories bear out.
    fn without_refuted(
        self,
        directory: &Path,
        found: &BTreeMap<u64, Identity>,
    ) -> Result<Holdings, OpenError> {
        let mut views = Vec::new();
        for view in self.views {
            let path = Holdings::directory_of(directory, view.number);
            let own = Identity::read(&path).map_err(|why| unreadable(&path, why))?.ranges();
            let is_elsewhere = found.values().any(|other| other.ranges().contains(&view.serves));
            // A view that stays may have lost its files, and then copies them again.
            let is_unrefuted = own.is_empty() && !is_elsewhere && !view.dropped;
            if own.contains(&view.serves) || is_unrefuted {
                views.push(view);
            }
        }
        Ok(Holdings { next: self.next, views })
    }

    /// Adds the views that are on the disk, and not in the list.
    fn add_unlisted(
        &mut self,
        directory: &Path,
        found: &BTreeMap<u64, Identity>,
    ) -> Result<(), OpenError> {
        let has_list = self.views.iter().any(|view| !view.dropped);
        for (&number, identity) in found {
            if self.views.iter().any(|view| view.number == number) {
                continue;
            }
            let path = Holdings::directory_of(directory, number);
            match ranges_of(&path, identity) {
                Ok(serves) if self.views.iter().any(|view| view.serves == serves) => {
                    tracing::warn!(
                        "the view in {} is unused: another has its ranges",
                        path.display()
                    )
                }
                Ok(serves) if is_planted(Bug::UnlistedViewRemoved) => {
                    self.views.push(Holding { number, serves, dropped: true })
                }
                Ok(serves) => {
                    tracing::warn!("{FILE} lacks the view in {}, which is kept", path.display());
                    self.views.push(Holding { number, serves, dropped: false });
                }
                Err(error) if has_list => tracing::warn!("{error}"),
                Err(error) => return Err(error),
            }
        }
        self.views.sort_by_key(|view| view.number);
        Ok(())
    }

    /// Writes the list to disk, durably and atomically. A damaged one is kept beside it.
    pub fn save(&self, directory: &Path) -> Result<(), OpenError> {
        let stored =
            Stored { version: VERSION, holdings: self.clone(), checksum: Some(self.checksum()) };
        let text = serde_json::to_string_pretty(&stored).expect("it is plain data");
        let path = directory.join(FILE);
        let io = |why| unreadable(&path, why);
        std::fs::create_dir_all(directory).map_err(io)?;
        if let List::Damaged = read(directory)? {
            tracing::warn!("{FILE} is damaged, and is written again from the views that are there");
            std::fs::copy(&path, directory.join(DAMAGED_FILE)).map_err(io)?;
        }
        files::replace(&path, text.as_bytes(), files::ORDINARY, Writers::One).map_err(io)
    }

    /// Returns the XXH3-64 of the version and the list in postcard, as 16 digits.
    fn checksum(&self) -> String {
        format!("{:016x}", xxh3_64(&codec::encode(&(VERSION, self))))
    }

    /// The directory of a view.
    pub fn directory_of(directory: &Path, number: u64) -> PathBuf {
        if number == 0 { directory.to_owned() } else { directory.join(number.to_string()) }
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

fn read(directory: &Path) -> Result<List, OpenError> {
    let path = directory.join(FILE);
    let text = match std::fs::read(&path) {
        Ok(text) => text,
        Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(List::Missing),
        Err(why) => return Err(unreadable(&path, why)),
    };
    let Ok(Stored { version, holdings, checksum }) = serde_json::from_slice(&text) else {
        return Ok(List::Damaged);
    };
    match checksum {
        Some(checksum) if checksum == holdings.checksum() => Ok(List::Checked(holdings)),
        _ if version > VERSION => {
            let why = format!(
                "the file has version {version}, and this program reads version {VERSION}. Start \
                 the program that wrote it, or remove this file if it is damaged"
            );
            Err(unreadable(&path, io::Error::new(io::ErrorKind::InvalidData, why)))
        }
        Some(_) => Ok(List::Damaged),
        None => Ok(List::Unchecked(holdings)),
    }
}

/// Returns 0, and the numbers of the subdirectories.
fn numbers_in(directory: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = vec![0];
    if directory.try_exists()? {
        for entry in std::fs::read_dir(directory)? {
            let path = entry?.path();
            let number = path.file_name().and_then(|name| name.to_str()?.parse::<u64>().ok());
            if path.is_dir() {
                numbers.extend(number);
            }
        }
    }
    Ok(numbers)
}

/// Returns the ranges of a view that no list names.
fn ranges_of(directory: &Path, identity: &Identity) -> Result<Vec<Served>, OpenError> {
    let Ok([serves]) = <[_; 1]>::try_from(identity.ranges()) else {
        let why = format!(
            "it has the files of a view whose ranges are unknown, because {FILE} lacks it and \
             view.txt is damaged. Put one of those back, or move the view's files away"
        );
        return Err(unreadable(directory, io::Error::new(io::ErrorKind::InvalidData, why)));
    };
    Ok(serves)
}

fn unreadable(path: &Path, why: io::Error) -> OpenError {
    OpenError::Io { directory: path.to_owned(), why }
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
    use beam_store::{Store, StoreOptions};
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

    /// A node whose view 0 is dropped and still there, and whose view 1 has replaced it.
    fn repartitioned() -> (tempfile::TempDir, Holdings) {
        let directory = tempfile::tempdir().unwrap();
        let mut holdings = Holdings::of_topology(part(0, 4));
        holdings.hold(part(0, 5)).unwrap();
        holdings.drop(part(0, 4), |_| true).unwrap();
        for view in &holdings.views {
            let path = Holdings::directory_of(directory.path(), view.number);
            Store::open(&path, &"beam".parse().unwrap(), &view.serves, &StoreOptions::tiny())
                .unwrap();
        }
        holdings.save(directory.path()).unwrap();
        (directory, holdings)
    }

    /// The list as 0.3.0 has written it.
    fn without_checksum(holdings: &Holdings) -> Vec<u8> {
        let stored = serde_json::json!({
            "version": 1, "next": holdings.next, "views": holdings.views,
        });
        serde_json::to_vec(&stored).unwrap()
    }

    #[test]
    fn the_list_survives_a_restart_with_and_without_a_checksum() {
        let (directory, holdings) = repartitioned();
        let path = directory.path();
        assert_eq!(Holdings::load(path).unwrap().as_ref(), Some(&holdings));
        std::fs::write(path.join(FILE), without_checksum(&holdings)).unwrap();
        assert_eq!(Holdings::load(path).unwrap().as_ref(), Some(&holdings));

        // An earlier release has begun to remove the dropped view.
        std::fs::remove_file(path.join("view.txt")).unwrap();
        assert_eq!(Holdings::load(path).unwrap(), Some(holdings));
        assert_eq!(Holdings::load(&path.join("new")).unwrap(), None);
    }

    #[test]
    fn no_flipped_bit_drops_or_loses_the_view_that_stays() {
        let (directory, holdings) = repartitioned();
        let file = directory.path().join(FILE);
        for intact in [std::fs::read(&file).unwrap(), without_checksum(&holdings)] {
            for bit in 0..intact.len() * 8 {
                let mut flipped = intact.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                std::fs::write(&file, flipped).unwrap();
                match Holdings::load(directory.path()) {
                    Ok(loaded) => {
                        let mut views = loaded.unwrap().views;
                        views.retain(|view| view.number == 1);
                        assert_eq!(views, holdings.views[1..], "bit {bit}");
                    }
                    Err(error) => assert!(error.to_string().contains("has version"), "{error}"),
                }
            }
        }
    }

    #[test]
    fn a_lost_or_damaged_list_is_made_from_the_directories() {
        let (directory, mut holdings) = repartitioned();
        let path = directory.path();
        holdings.views[0].dropped = false;
        std::fs::write(path.join(FILE), "{").unwrap();
        assert_eq!(Holdings::load(path).unwrap().as_ref(), Some(&holdings));
        holdings.save(path).unwrap();
        assert_eq!(std::fs::read_to_string(path.join(DAMAGED_FILE)).unwrap(), "{");

        for lost in [FILE, "1/view.txt"] {
            std::fs::remove_file(path.join(lost)).unwrap();
            assert_eq!(Holdings::load(path).unwrap().as_ref(), Some(&holdings), "{lost}");
        }
        std::fs::remove_file(path.join("1/view.copy")).unwrap();
        assert!(Holdings::load(path).unwrap_err().to_string().contains("ranges are unknown"));
    }

    #[test]
    fn a_view_that_an_intact_list_lacks_is_added() {
        let (directory, mut holdings) = repartitioned();
        Holdings::of_topology(part(0, 4)).save(directory.path()).unwrap();
        holdings.views[0].dropped = false;
        assert_eq!(Holdings::load(directory.path()).unwrap(), Some(holdings));
    }

    #[test]
    fn a_later_version_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(FILE), r#"{"version":2,"next":1,"views":[]}"#)
            .unwrap();
        assert!(Holdings::load(directory.path()).unwrap_err().to_string().contains("version 2"));
    }
}
