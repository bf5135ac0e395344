//! A file of *tombstones*: which live rows of segments were deleted, and when.
//!
//! A tombstone names its row by position, so it takes about three bytes and needs no dictionary.
//!
//! ```text
//! page   up to 256 tombstones of one table: a column of positions, a column of indexes of deletion
//! ```

use crate::Order;
use crate::column::{self, VALUES_MAX as PAGE_ROWS};
use crate::error::Result;
use crate::lifetimes::span;
use crate::memory::{Account, Key, Memory};
use crate::page::{PageReader, PageWriter, ReadAt, Section, damaged, read_index};
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::sync::Arc;

const MAGIC: &[u8; 8] = b"BEAMDEL1";

/// A live table: the number that its owner has given the segment, and the order.
pub type LiveTable = (u64, Order);

/// The deletion of one row. They sort as they are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tombstone {
    /// The table of the row.
    pub target: LiveTable,
    /// The position of the row in its table.
    pub position: u64,
    /// The index of its deletion.
    pub deleted: u64,
}

/// The tombstones that a file has for one table.
#[derive(Serialize, Deserialize)]
pub struct TombstoneGroup {
    /// The table.
    pub target: LiveTable,
    /// How many they are.
    pub count: u64,
    /// The first and the last index of deletion.
    pub deleted: [u64; 2],
    first_page: usize,
    /// The last position in each of its pages.
    last: Vec<u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct Index {
    section: Section,
    /// By ascending target.
    groups: Vec<TombstoneGroup>,
}

/// Positions, and the indexes of deletion.
type Page = [Vec<u64>; 2];

/// An open file of tombstones.
pub struct Tombstones {
    file: Box<dyn ReadAt>,
    index: Index,
    account: Account,
}

impl Tombstones {
    /// Writes ascending tombstones. Equal ones are written once.
    pub fn write(
        tombstones: &mut dyn Iterator<Item = Result<Tombstone>>,
        out: &mut dyn Write,
    ) -> Result<()> {
        let (mut pages, mut index) = (PageWriter::new(out), Index::default());
        let (mut page, mut previous) = (Page::default(), None::<Tombstone>);
        for tombstone in tombstones {
            let tombstone = tombstone?;
            if let Some(previous) = previous.replace(tombstone) {
                debug_assert!(previous <= tombstone, "tombstones ascend");
                if previous == tombstone {
                    continue;
                }
                if previous.target != tombstone.target || page[0].len() == PAGE_ROWS {
                    index.write_page(&mut pages, previous.target, std::mem::take(&mut page))?;
                }
            }
            page[0].push(tombstone.position);
            page[1].push(tombstone.deleted);
        }
        if let Some(last) = previous {
            index.write_page(&mut pages, last.target, page)?;
        }
        pages.finish(&index, MAGIC)
    }

    /// Reads the index of a file.
    pub fn open(file: impl ReadAt, memory: &Memory) -> Result<Arc<Tombstones>> {
        let index: Index = read_index(&file, MAGIC)?;
        if index
            .groups
            .iter()
            .any(|group| group.last.len() != (group.count as usize).div_ceil(PAGE_ROWS))
        {
            return Err(damaged(&file, "its index is invalid"));
        }
        let account = Account::open(
            memory,
            (16 * index.section.pages() + size_of_val(&*index.groups)) as u64,
        );
        Ok(Arc::new(Tombstones { file: Box::new(file), index, account }))
    }

    /// The tables that it has tombstones for, ascending.
    pub fn groups(&self) -> &[TombstoneGroup] {
        &self.index.groups
    }

    /// What it has for one table.
    pub fn group(&self, target: LiveTable) -> Option<&TombstoneGroup> {
        let position =
            self.index.groups.binary_search_by_key(&target, |group| group.target).ok()?;
        Some(&self.index.groups[position])
    }

    /// The tombstones of a table from a position on, ascending.
    pub fn read_from(
        &self,
        target: LiveTable,
        position: u64,
    ) -> impl Iterator<Item = Result<Tombstone>> {
        let group = self.group(target);
        let mut pages = group.map_or(0..0, |group| {
            group.last.partition_point(|last| *last < position)..group.last.len()
        });
        let (mut page, mut next) = (None::<Arc<Page>>, 0);
        std::iter::from_fn(move || {
            if page.as_ref().is_none_or(|page| next == page[0].len()) {
                let read = match self.page(group?, pages.next()?) {
                    Ok(read) => read,
                    Err(error) => return Some(Err(error)),
                };
                next = read[0].partition_point(|other| *other < position);
                page = Some(read);
            }
            let [positions, deleted] = &**page.as_ref()?;
            next += 1;
            Some(Ok(Tombstone {
                target,
                position: *positions.get(next - 1)?,
                deleted: deleted[next - 1],
            }))
        })
    }

    fn page(&self, group: &TombstoneGroup, of_group: usize) -> Result<Arc<Page>> {
        let (number, rows) = (
            group.first_page + of_group,
            (group.count as usize - of_group * PAGE_ROWS).min(PAGE_ROWS),
        );
        self.account.get_or_keep(Key::Tombstones(number), 16 * rows, || {
            PageReader::default().read(&*self.file, &self.index.section, number, |mut content| {
                let mut page = Page::default();
                page.iter_mut()
                    .try_for_each(|values| column::decode(&mut content, rows, 0..rows, values))?;
                Some(page)
            })
        })
    }
}

impl Index {
    fn write_page(
        &mut self,
        pages: &mut PageWriter<'_>,
        target: LiveTable,
        page: Page,
    ) -> Result<()> {
        let deleted = span(&page[1]).expect("a page has a tombstone");
        if self.groups.last().is_none_or(|group| group.target != target) {
            let first_page = self.section.pages();
            self.groups.push(TombstoneGroup {
                target,
                count: 0,
                deleted,
                first_page,
                last: Vec::new(),
            });
        }
        let group = self.groups.last_mut().expect("it was just added");
        group.count += page[0].len() as u64;
        group.deleted = [group.deleted[0].min(deleted[0]), group.deleted[1].max(deleted[1])];
        group.last.extend(page[0].last());
        let mut content = Vec::new();
        page.iter().for_each(|values| column::encode(values, &mut content));
        pages.write(&mut self.section, &content)
    }
}
