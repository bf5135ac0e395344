//! `view.txt`, which says what view a directory has, and `view.copy`, which tells damage to that
//! file from the directory of another view.

use super::discard::{ORDER, order_text};
use super::error::{OpenError, StorageError};
use super::open::{IDENTITY, LAYOUT, SEGMENTS, UNCONVERTED};
use beam_wire::env::files::{self, Writers};
use beam_wire::message::view::Served;
use beam_wire::{Name, Point, Range, Space};
use std::path::Path;
use std::{fs, io};

pub(super) const COPY: &str = "view.copy";

/// What the small files of a directory say about it.
pub struct Identity {
    text: Option<String>,
    copy: Option<String>,
    /// Whether there is an intact [order to delete](super::discard) the data.
    pub(super) has_order: bool,
}

/// Whether the data of a directory counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The directory has a `view.txt`, which may be damaged.
    Identified,
    /// The data is to be deleted.
    Discarded,
    /// The directory is new, or has lost its `view.txt`.
    Unidentified,
}

impl Identity {
    /// Reads the files, each of which may be missing.
    pub fn read(directory: &Path) -> io::Result<Identity> {
        let read = |name| match fs::read(directory.join(name)) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        };
        let has_order = read(ORDER)? == Some(order_text());
        Ok(Identity { text: read(IDENTITY)?, copy: read(COPY)?, has_order })
    }

    /// Reads the files if the directory has a view that was not discarded, or a part of one.
    pub fn find(directory: &Path) -> io::Result<Option<Identity>> {
        let identity = Identity::read(directory)?;
        let has_view = match identity.standing() {
            Standing::Identified => true,
            Standing::Discarded => false,
            Standing::Unidentified => {
                directory.join(SEGMENTS).try_exists()?
                    || directory.join(UNCONVERTED).try_exists()?
            }
        };
        Ok(has_view.then_some(identity))
    }

    pub(super) fn standing(&self) -> Standing {
        match self.text {
            Some(_) => Standing::Identified,
            None if self.has_order => Standing::Discarded,
            None => Standing::Unidentified,
        }
    }

    /// The ranges that the readable files name, without duplicates. Two mean that one file is
    /// damaged.
    pub fn ranges(&self) -> Vec<Vec<Served>> {
        let texts = [&self.text, &self.copy].into_iter().flatten();
        let mut ranges = Vec::from_iter(texts.filter_map(|text| parse(text)));
        ranges.retain(|serves| !serves.is_empty());
        ranges.dedup();
        ranges
    }

    /// Refuses the directory of another view, and one whose `view.txt` is damaged.
    pub(super) fn check(
        &self,
        directory: &Path,
        cluster: &Name,
        serves: &[Served],
    ) -> Result<(), OpenError> {
        let is_wanted =
            |text: &String| (1..=LAYOUT).any(|layout| *text == text_of(layout, cluster, serves));
        let Some(found) = self.text.clone().filter(|text| !is_wanted(text)) else { return Ok(()) };
        let directory = directory.into();
        if parse(&found).is_none() || self.copy.as_ref().is_some_and(is_wanted) {
            let why = StorageError::Damaged(format!("{IDENTITY} is not what was written"));
            return Err(OpenError::Storage { directory, why });
        }
        Err(OpenError::OtherView { directory, found, wanted: text_of(LAYOUT, cluster, serves) })
    }

    /// Writes the files that are not those of this view in the current layout.
    pub(super) fn update(
        &self,
        directory: &Path,
        cluster: &Name,
        serves: &[Served],
    ) -> io::Result<()> {
        let wanted = text_of(LAYOUT, cluster, serves);
        for (name, found) in [(COPY, &self.copy), (IDENTITY, &self.text)] {
            if found.as_ref() != Some(&wanted) {
                files::replace(
                    &directory.join(name),
                    wanted.as_bytes(),
                    files::ORDINARY,
                    Writers::One,
                )?;
            }
        }
        Ok(())
    }
}

/// The content of both files: readable by people, and compared byte by byte.
fn text_of(layout: u16, cluster: &Name, serves: &[Served]) -> String {
    let mut text = format!("a view of Beam, layout {layout}\ncluster {cluster}\n");
    for Served { space, range } in serves {
        text += &format!("{space} {range}\n");
    }
    text
}

/// The ranges in such a text. A later layout may have other lines, so any ranges will do for it.
fn parse(text: &str) -> Option<Vec<Served>> {
    let mut lines = text.lines();
    let layout: u16 = lines.next()?.strip_prefix("a view of Beam, layout ")?.parse().ok()?;
    if layout > LAYOUT {
        return Some(Vec::new());
    }
    let cluster = Name::new(lines.next()?.strip_prefix("cluster ")?).ok()?;
    let served = |line: &str| {
        let (space, range) = line.split_once(' ')?;
        let space = Space::ALL.into_iter().find(|known| known.as_str() == space)?;
        let (first, last) = range.split_once("..=")?;
        let point = |digits| u64::from_str_radix(digits, 16).ok().map(Point);
        Some(Served { space, range: Range { first: point(first)?, last: point(last)? } })
    };
    let serves = lines.map(served).collect::<Option<Vec<_>>>()?;
    (!serves.is_empty() && text_of(layout, &cluster, &serves) == text).then_some(serves)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_flipped_bit_and_no_cut_makes_a_directory_that_of_another_view() {
        let cluster = Name::new("beam").unwrap();
        let half = |number| {
            Vec::from(Space::ALL.map(|space| Served { space, range: Range::partition(number, 2) }))
        };
        let right = text_of(LAYOUT, &cluster, &half(0));
        let check = |text: &[u8], serves: &[Served]| {
            let identity = Identity {
                text: Some(String::from_utf8_lossy(text).into_owned()),
                copy: Some(right.clone()),
                has_order: false,
            };
            identity.check(Path::new("view"), &cluster, serves)
        };
        assert!(matches!(check(right.as_bytes(), &half(1)), Err(OpenError::OtherView { .. })));
        for (at, bit) in (0..right.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
            let mut flipped = right.clone().into_bytes();
            flipped[at] ^= 1 << bit;
            for damaged in [&flipped[..], &flipped[..at]] {
                assert!(
                    matches!(check(damaged, &half(0)), Err(OpenError::Storage { .. })),
                    "{at} {bit}"
                );
            }
        }
    }
}
