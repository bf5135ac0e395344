//! Opens the files of a log. The files that the metadata lists must be complete. A segment that is
//! not listed is removed if the metadata has given it up, or if it is empty.
//!
//! A node acknowledges what it finds here without writing it again. So each file that the last
//! process was writing to is [reloaded](Disk::reload) before it is read.

use super::journal::{FoundJournal, JOURNAL, Journal, NEW_JOURNAL};
use super::leaders::Leaders;
use super::log_files::LogFiles;
use super::metadata::{
    METADATA, Metadata, MetadataFile, NEW_METADATA, SealedSegment, SegmentRecord,
};
use super::segment::{Segment, is_segment_name, segment_number};
use super::write_queue::WriteQueue;
use crate::storage::error::StoreError;
use crate::storage::options::StoreOptions;
use crate::storage::read_budget::ReadBudget;
use crate::storage::rejoin_marker;
use crate::storage::rejoin_marker::{FormerIdentity, RejoinMarker};
use crate::storage::reserve_file::drawing_on_reserve;
use crate::types::{Entry, LogId};
use beam_disk::Disk;
use beam_wire::probe::{Bug, is_planted};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An opened log.
pub struct OpenedLog {
    pub queue: WriteQueue,
    pub metadata: Metadata,
    /// The last entry.
    pub last: Option<LogId>,
    pub leaders: Leaders,
    /// The last entries, which are in no segment.
    pub journaled: Vec<Entry>,
    /// The first entry of a damaged segment that this node can do without, and its fault.
    pub damage: Option<(u64, StoreError)>,
}

/// Whether a directory holds a log.
pub fn has_log(disk: &dyn Disk) -> Result<bool, StoreError> {
    Ok(disk.list()?.iter().any(|name| name == METADATA))
}

/// Opens the log of a directory. If there is none, creates it with the metadata `new`.
pub fn open(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
    new: Metadata,
) -> Result<OpenedLog, StoreError> {
    drawing_on_reserve(&*disk, || open_files(disk.clone(), options, new.clone()))
}

fn open_files(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
    new: Metadata,
) -> Result<OpenedLog, StoreError> {
    let other_cluster =
        |found| Err(StoreError::OtherCluster { found, wanted: options.cluster.clone() });
    match rejoin_marker::read(&*disk)? {
        Some(RejoinMarker::RemovingOldLog(_)) => return Err(StoreError::RebuildInterrupted),
        Some(RejoinMarker::Rejoin(FormerIdentity { cluster: Some(found), .. }))
            if found != options.cluster =>
        {
            return other_cluster(found);
        }
        Some(RejoinMarker::Rejoin(_)) | None => {}
    }
    let (metadata_file, mut metadata) = if has_log(&*disk)? {
        disk.reload(METADATA)?;
        MetadataFile::open(&*disk)?
    } else if let Some(file) =
        disk.list()?.into_iter().find(|name| is_segment_name(name) || name == JOURNAL)
    {
        return Err(StoreError::NoMetadata { file });
    } else {
        (MetadataFile::create(&*disk, &new)?, new)
    };
    if metadata.cluster != options.cluster {
        return other_cluster(metadata.cluster);
    }
    let segments: Vec<_> =
        metadata.segments.iter().map(|r| Arc::new(Segment::listed(disk.clone(), *r))).collect();
    let names: BTreeSet<String> = disk.list()?.into_iter().collect();
    let listed: BTreeSet<String> = segments.iter().map(|s| s.file_name()).collect();
    check_unlisted(&disk, &metadata)?;
    let is_new = |name: &str| name == NEW_METADATA || name == NEW_JOURNAL;
    for name in
        names.iter().filter(|name| is_new(name) || is_segment_name(name) && !listed.contains(*name))
    {
        disk.remove(name)?;
    }
    // A process that was killed may have renamed a file without syncing the directory.
    disk.sync_dir()?;
    let damage = check_files(&segments, &names, &metadata)?;
    for segment in segments.iter().filter(|s| !metadata.sealed.contains_key(&s.record.number)) {
        disk.reload(&segment.file_name())?;
    }
    let last = check_segments(&segments, &mut metadata)?;
    let last_index = last.map(|id| id.index);
    let mut leaders = find_leaders(&segments, &mut metadata, last_index)?;
    let in_segments = (leaders.clone(), last_index);
    let known = last_index.max(metadata.purged.map(|id| id.index));
    let journal = FoundJournal::read(&*disk, metadata.journal_blocks, known)?;
    let journaled = journal.entries().to_vec();
    journaled.iter().for_each(|entry| leaders.push(entry.log_id));
    let last = journaled.last().map(|entry| entry.log_id).or(last);
    check_committed(last, &metadata)?;
    check_vote(last, &metadata)?;
    let journal = Journal::open(disk.clone(), options.journal_bytes, journal)?;
    let files = LogFiles::new(
        disk.clone(),
        metadata_file,
        metadata.clone(),
        options.segment_bytes,
        segments,
        journal,
        in_segments,
    );
    let queue = WriteQueue::new(disk, files, options.reserve_bytes)?;
    Ok(OpenedLog { queue, metadata, last, leaders, journaled, damage })
}

/// Checks that no segment is newer than the metadata. Only the next one may exist before it is
/// listed, and it gets its first entry afterwards.
pub fn check_unlisted(disk: &Arc<dyn Disk>, metadata: &Metadata) -> Result<(), StoreError> {
    let numbers = Vec::from_iter(disk.list()?.iter().filter_map(|name| segment_number(name)));
    for number in numbers.into_iter().filter(|number| *number >= metadata.next_segment) {
        let segment = Segment::listed(disk.clone(), SegmentRecord { number, first: 0 });
        if number == metadata.next_segment && is_empty(&segment)? {
            continue;
        }
        let why = format!("it is older than {}, which it does not list", segment.file_name());
        return Err(StoreError::Corrupt { file: METADATA.into(), why });
    }
    Ok(())
}

/// Whether a segment has no entries. Opening a segment for writing changes its length, so that is
/// done only to repair a segment that was never sealed.
fn is_empty(segment: &Segment) -> Result<bool, StoreError> {
    let range = match segment.index_range() {
        Err(StoreError::Corrupt { .. }) => {
            segment.open_for_writing()?;
            segment.index_range()?
        }
        range => range?,
    };
    segment.close()?;
    Ok(range.is_none())
}

/// Checks that each segment has a file, and each sealed one its size. Returns the first fault among
/// the entries that this node has applied. The node can vote without those entries, so only other
/// faults are errors.
fn check_files(
    segments: &[Arc<Segment>],
    names: &BTreeSet<String>,
    metadata: &Metadata,
) -> Result<Option<(u64, StoreError)>, StoreError> {
    let mut damage = None;
    for segment in segments {
        let sealed = metadata.sealed.get(&segment.record.number);
        let checked = match sealed {
            _ if !names.contains(&segment.file_name()) => Err(missing_file(segment)),
            Some(sealed) => check_size(segment, *sealed),
            None => Ok(()),
        };
        let Err(fault) = checked else { continue };
        let is_dispensable = sealed.is_some_and(|sealed| is_applied(sealed.last, metadata));
        if !fault.is_damage() || !is_dispensable {
            return Err(fault);
        }
        damage = damage.or(Some((segment.record.first, fault)));
    }
    Ok(damage)
}

fn is_applied(index: u64, metadata: &Metadata) -> bool {
    let has_reached = |id: Option<LogId>| id.is_some_and(|id| index <= id.index);
    has_reached(metadata.machine.applied) && has_reached(metadata.committed)
}

/// Checks that the segments leave no gap, and returns the last entry. Opens only the last segment
/// and, once, each segment that an earlier version has sealed.
fn check_segments(
    segments: &[Arc<Segment>],
    metadata: &mut Metadata,
) -> Result<Option<LogId>, StoreError> {
    let readable = metadata.purged.map(|id| id.index + 1);
    if let (Some(segment), Some(readable)) = (segments.first(), readable)
        && segment.record.first > readable
    {
        let why = format!(
            "it begins at entry {}: entries from {readable} on are missing",
            segment.record.first
        );
        return Err(corrupt(segment, why));
    }
    let mut last = None;
    for (i, segment) in segments.iter().enumerate() {
        let first = segment.record.first;
        let Some(next) = segments.get(i + 1).map(|next| next.record.first) else {
            segment.open_for_writing()?;
            last = index_range(segment)?.map(|(_, end)| (segment, end)).or(last);
            break;
        };
        let sealed = match metadata.sealed.get(&segment.record.number) {
            Some(sealed) => *sealed,
            None => {
                // A crash may have interrupted the sealing.
                segment.open_for_writing()?;
                segment.seal()?;
                let Some((_, end)) = index_range(segment)? else {
                    let why = format!("it is empty: entries {first} to {} are missing", next - 1);
                    return Err(corrupt(segment, why));
                };
                segment.close_sealed()?;
                let sealed = SealedSegment { last: end, bytes: segment.file_bytes()? };
                metadata.sealed.insert(segment.record.number, sealed);
                sealed
            }
        };
        if sealed.last + 1 != next {
            let why =
                format!("it ends at entry {}, but the next segment begins at {next}", sealed.last);
            return Err(corrupt(segment, why));
        }
        last = Some((segment, sealed.last));
    }
    let Some((segment, end)) = last else { return Ok(None) };
    // The last segment may be empty, and the one before it damaged.
    let is_sealed = metadata.sealed.contains_key(&segment.record.number);
    if is_sealed && let Some(id) = metadata.leaders.log_id(end) {
        return Ok(Some(id));
    }
    Ok(segment.entries(end, end, &mut ReadBudget::new(0))?.first().map(|e| e.log_id))
}

/// The leaders of all entries up to the last one. Those of the sealed segments are searched only if
/// an earlier version has written to the log.
fn find_leaders(
    segments: &[Arc<Segment>],
    metadata: &mut Metadata,
    last: Option<u64>,
) -> Result<Leaders, StoreError> {
    let (Some((open, sealed)), Some(last)) = (segments.split_last(), last) else {
        return Ok(Leaders::default());
    };
    if let Some(end) = open.record.first.checked_sub(1) {
        metadata.leaders.search(sealed, end)?;
    }
    let mut leaders = metadata.leaders.clone();
    leaders.search(std::slice::from_ref(open), last)?;
    Ok(leaders)
}

/// Checks the file size of a sealed segment.
pub fn check_size(segment: &Segment, sealed: SealedSegment) -> Result<(), StoreError> {
    let found = segment.file_bytes()?;
    if found == sealed.bytes {
        return Ok(());
    }
    Err(corrupt(
        segment,
        format!("it is {found} bytes long, but was {} bytes when it was sealed", sealed.bytes),
    ))
}

/// Checks that a log which ends with `last` has all committed and applied entries. Only a snapshot
/// may lie beyond its end, and a start then removes all entries.
pub fn check_committed(last: Option<LogId>, metadata: &Metadata) -> Result<(), StoreError> {
    let index = |id: Option<LogId>| id.map(|id| id.index);
    let machine = &metadata.machine;
    let mut reached = index(last).max(index(metadata.purged));
    if machine.is_of_snapshot() || is_planted(Bug::LostJournalTakenForEmpty) {
        reached = reached.max(index(machine.applied));
    }
    match index(metadata.committed).max(index(machine.applied)) {
        Some(committed) if reached < Some(committed) => {
            let end = reached.map_or("is empty".into(), |index| format!("ends at {index}"));
            let why = format!(
                "entry {committed} is committed, but the log {end}: the disk has lost synced data"
            );
            Err(StoreError::Corrupt { file: METADATA.into(), why })
        }
        _ => Ok(()),
    }
}

/// Checks that a node which leads by its vote has no entry of a later leader. It would have saved
/// the vote for that leader first.
pub fn check_vote(last: Option<LogId>, metadata: &Metadata) -> Result<(), StoreError> {
    let Some((vote, last)) = metadata.vote.zip(last) else { return Ok(()) };
    let leads = vote.committed && vote.leader_id.node_id == metadata.raft_id;
    if leads && vote.leader_id < last.leader_id {
        let why = format!("it is older than entry {}, whose leader it does not know", last.index);
        return Err(StoreError::Corrupt { file: METADATA.into(), why });
    }
    Ok(())
}

/// The error of a listed segment without a file.
pub fn missing_file(segment: &Segment) -> StoreError {
    corrupt(
        segment,
        format!("the file is missing, with the entries from {} on", segment.record.first),
    )
}

fn corrupt(segment: &Segment, why: String) -> StoreError {
    StoreError::Corrupt { file: segment.file_name(), why }
}

/// The indexes of the first and last entries of a segment, if it has any.
fn index_range(segment: &Segment) -> Result<Option<(u64, u64)>, StoreError> {
    let wanted = segment.record.first;
    match segment.index_range()? {
        Some((first, _)) if first != wanted => Err(corrupt(
            segment,
            format!("it begins at entry {first}, but should begin at {wanted}"),
        )),
        range => Ok(range),
    }
}
