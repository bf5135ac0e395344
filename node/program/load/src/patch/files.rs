//! A file that grows, or a directory of files, as Jena's `patch:LoggedDataset` writes them.
//! Only the last file may grow.

use super::MEMORY_BYTES;
use super::follow::{AtEnd, Batch, Next};
use super::invalid::broken;
use super::listing::{Earlier, Entry, Listing, Order, shifts_of};
use anyhow::{Context, Result, anyhow, bail, ensure};
use beam_rdf::read::patch::{
    Block, Changes, Checks, PatchReader, RowBoundary, is_cut_off, is_plain,
};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The bytes at the beginning of a file, and those before a position, that must be unchanged for
/// the position to hold.
const CHECKED_BYTES: u64 = 4096;

const HOW_TO_RESTART: &str = "To apply all patches again, add --from-start";

#[derive(Clone)]
pub struct Files {
    /// The file or the directory.
    pub path: PathBuf,
    /// Whether more may be written.
    pub at_end: AtEnd,
}

/// The end of a patch in a file.
#[derive(Clone, Serialize, Deserialize)]
pub struct Position {
    file: String,
    /// Counted from 1.
    line: u64,
    bytes: u64,
    /// See [`check`].
    check: String,
    earlier: Earlier,
    order: Order,
    /// Tells shifted files apart if they begin alike.
    inode: u64,
}

impl Files {
    /// Adds the patches after a position to a batch.
    pub fn read(&self, at: Option<Position>, mut batch: Batch) -> Result<Batch> {
        let list = || Listing::of(&self.path, at.as_ref().map(|at| (at.file.as_str(), at.order)));
        let listing = list()?;
        let next = self.read_listed(&listing, at.as_ref(), &mut batch);

        // After a shift, a name in the listing may have stood for another file.
        if (listing.order == Order::Shifted || next.is_err()) && !listing.has_files_of(&list()?) {
            return Ok(Batch::new(1, batch.checks));
        }
        Ok(Batch { next: next?, ..batch })
    }

    fn read_listed(
        &self,
        listing: &Listing,
        at: Option<&Position>,
        batch: &mut Batch,
    ) -> Result<Next> {
        let path = self.path.display();
        if let Some([plain, compressed]) = listing.copies() {
            return Ok(Next::Awaited(anyhow!(
                "{path} has both {plain} and {compressed}: keep only one of them"
            )));
        }
        if let Some([base, other]) = listing.unordered() {
            bail!(
                "the order of {base} and {other} in {path} is unknown. Give each newer file a \
                 later name, or keep only {base} and older files such as {base}.1 there"
            );
        }

        let (first, mut mark) = match at {
            Some(at) => (
                self.find(listing, at)?,
                RowBoundary { bytes: at.bytes, lines: at.line.saturating_sub(1) },
            ),
            None if listing.entries.is_empty() && self.at_end == AtEnd::Wait => {
                return Ok(Next::Awaited(anyhow!("{path} has no files yet")));
            }
            None => (0, RowBoundary::default()),
        };
        if let Some(late) = at.and_then(|at| listing.late(first, &at.earlier)) {
            bail!(
                "{} is new or has grown, but comes before {}, which is being applied. Give new \
                 patches later names, and each log its own directory. {HOW_TO_RESTART}",
                late.path.display(),
                listing.entries[first].name
            );
        }

        for (index, entry) in listing.entries.iter().enumerate().skip(first) {
            let file = OpenFile {
                file: File::open(&entry.path)
                    .with_context(|| format!("cannot read {}", entry.path.display()))?,
                entry,
                listing,
                index,
                may_grow: self.at_end == AtEnd::Wait && index + 1 == listing.entries.len(),
            };
            match file.read(std::mem::take(&mut mark), batch)? {
                Next::Nothing => {}
                other => return Ok(other),
            }
        }
        Ok(Next::Nothing)
    }

    /// The index of the file in which a position is. Without that file, nothing shows whether it
    /// had further patches.
    fn find(&self, listing: &Listing, at: &Position) -> Result<usize> {
        let (entries, path) = (&listing.entries, self.path.display());
        let has_position = |index: &usize| {
            let found = File::open(&entries[*index].path).and_then(|file| check(&file, at.bytes));
            found.is_ok_and(|found| found == at.check)
        };
        let is_gone = || {
            anyhow!(
                "{path} no longer has the file {}, which is applied up to line {} and may have \
                 had more patches. Put it back as it was. Or remove all files that are applied, \
                 and add --from-start to go on with the others",
                at.file,
                at.line
            )
        };

        if listing.order == Order::Shifted {
            ensure!(
                at.order == Order::Shifted || shifts_of(&at.file).is_none(),
                "the files of {path} were applied in the order of their names, but now turn out \
                 to be shifted. {HOW_TO_RESTART}"
            );
            let candidates = Vec::from_iter((0..entries.len()).filter(has_position));
            let same = candidates.iter().find(|index| entries[**index].inode == at.inode);
            return same
                .or(candidates.first().filter(|_| candidates.len() == 1))
                .copied()
                .ok_or_else(is_gone);
        }

        let is_single = !self.path.is_dir();
        let index = entries
            .iter()
            .position(|entry| is_single || entry.name == at.file)
            .ok_or_else(is_gone)?;
        ensure!(
            has_position(&index),
            "{} was replaced, or changed before line {}, up to which it is applied. If it is \
             rotated, follow its directory. {HOW_TO_RESTART}",
            entries[index].path.display(),
            at.line
        );
        Ok(index)
    }
}

/// A hash of the beginning of a file, and of the bytes before an offset.
fn check(file: &File, offset: u64) -> io::Result<String> {
    let mut bytes = vec![0; offset.min(CHECKED_BYTES) as usize];
    let mut hasher = blake3::Hasher::new();
    for from in [0, offset - bytes.len() as u64] {
        file.read_exact_at(&mut bytes, from)?;
        hasher.update(&bytes);
    }
    Ok(hasher.finalize().to_hex()[..16].to_owned())
}

struct OpenFile<'a> {
    file: File,
    entry: &'a Entry,
    listing: &'a Listing,
    /// The index of the entry in the listing.
    index: usize,
    may_grow: bool,
}

impl OpenFile<'_> {
    /// Adds the patches after a place to a batch. Returns [`Next::Nothing`] at the end of the file.
    fn read(&self, mark: RowBoundary, batch: &mut Batch) -> Result<Next> {
        if mark.bytes == self.entry.bytes {
            return Ok(Next::Nothing);
        }
        if batch.is_full() {
            return Ok(Next::More);
        }
        let mut first = Vec::new();
        self.from(0)?.take(8).read_to_end(&mut first)?;
        if !is_plain(&first) {
            return self.read_whole(mark, batch);
        }

        // No row is skipped for a prefix that may have been declared before the position.
        let mut knows_prefixes = mark.bytes == 0;
        let skip = batch.checks.skip.clone().filter(|_| knows_prefixes);
        let mut reader = self.resume(mark)?.with_checks(Checks { skip, ..batch.checks.clone() });
        let mut blocks = 0;
        let next = loop {
            if batch.is_full() {
                break Next::More;
            }
            match reader.read_block(&mut batch.changes) {
                Ok(Block::Complete) => {
                    batch.patches += 1;
                    blocks += 1;
                }
                Ok(Block::End) => break Next::Nothing,
                Ok(Block::Unfinished(error)) if self.may_grow => break Next::Awaited(error.into()),
                // The row may have a prefix that was declared before the position.
                Err(_) if !std::mem::replace(&mut knows_prefixes, true) => {
                    reader =
                        self.resume_with_prefixes(reader.mark())?.with_checks(batch.checks.clone())
                }
                Ok(Block::Unfinished(error)) | Err(error) => break Next::Failure(broken(error)),
            }
        };
        if blocks > 0 {
            let end = self.position(reader.mark())?;
            batch.end_at(&end, format!("the patch that ends at {}:{}", self.name(), end.line));
        }
        Ok(next)
    }

    /// A compressed or UTF-16 file cannot be read from the middle, so it is one patch.
    fn read_whole(&self, mark: RowBoundary, batch: &mut Batch) -> Result<Next> {
        let name = self.name();
        ensure!(
            mark.bytes == 0,
            "{name} has grown, which only a plain file in UTF-8 may. {HOW_TO_RESTART}"
        );
        let input = self.from(0)?.take(self.entry.bytes);
        let end = self.position(RowBoundary { bytes: self.entry.bytes, lines: 0 })?;
        let before = batch.changes.savepoint();
        let reader =
            PatchReader::new(input, &name).map(|reader| reader.with_checks(batch.checks.clone()));
        if let Err(error) = reader.and_then(|mut reader| reader.read_all(&mut batch.changes)) {
            batch.changes.restore(before)?;
            let may_be_mended =
                self.may_grow && is_cut_off(self.from(0)?.take(self.entry.bytes), &error);
            return Ok(if may_be_mended {
                Next::Awaited(error.into())
            } else {
                Next::Failure(broken(error))
            });
        }
        batch.patches += 1;
        batch.end_at(&end, format!("the patch {name}"));
        Ok(Next::Nothing)
    }

    fn resume(&self, mark: RowBoundary) -> io::Result<PatchReader> {
        let reader = PatchReader::resume(self.from(mark.bytes)?, &self.name(), mark);
        Ok(if self.may_grow { reader.growing() } else { reader })
    }

    /// As [`OpenFile::resume`], after reading all that comes before the place.
    fn resume_with_prefixes(&self, mark: RowBoundary) -> Result<PatchReader> {
        let earlier = PatchReader::resume(
            self.from(0)?.take(mark.bytes),
            &self.name(),
            RowBoundary::default(),
        );
        // An invalid row before the place was skipped, and reported then.
        let mut earlier =
            earlier.with_checks(Checks { skip: Some(Arc::new(|_| Ok(()))), ..Checks::default() });
        let mut ignored = Changes::new(MEMORY_BYTES);
        while earlier.read_block(&mut ignored)? == Block::Complete {
            ignored.restore(Default::default())?;
        }
        Ok(self.resume(mark)?.with_prefixes_of(earlier))
    }

    /// The file from an offset on. All results share one offset, so only the newest may be read.
    fn from(&self, offset: u64) -> io::Result<File> {
        let mut file = self.file.try_clone()?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(file)
    }

    fn position(&self, mark: RowBoundary) -> io::Result<Position> {
        Ok(Position {
            file: self.entry.name.clone(),
            line: mark.lines + 1,
            bytes: mark.bytes,
            check: check(&self.file, mark.bytes)?,
            earlier: self.listing.earlier(self.index),
            order: self.listing.order,
            inode: self.entry.inode,
        })
    }

    fn name(&self) -> String {
        self.entry.path.display().to_string()
    }
}

/// The name of a file or directory as a source.
pub fn name_of(path: &Path) -> Result<String> {
    let absolute =
        path.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
    Ok(absolute.display().to_string())
}
