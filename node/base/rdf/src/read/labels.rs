//! New labels for blank nodes, so that `_:b` of two files stays distinct.
//!
//! They begin with 16 hexadecimal digits that distinguish the file. These are a hash of its
//! content, so that loading it again describes the same nodes and not new ones, or a number that
//! the caller chooses.

use super::hashed::Hashed;
use crate::label::{LabelEncoding, from_foreign};
use beam_wire::Term;
use beam_wire::term::is_label;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The number that distinguishes the blank nodes of a file from all others.
#[derive(Clone, Debug, Default)]
pub struct FileNumber(Arc<OnceLock<u64>>);

impl FileNumber {
    /// The number, if it was chosen or needed.
    pub fn get(&self) -> Option<u64> {
        self.0.get().copied()
    }
}

impl From<u64> for FileNumber {
    fn from(number: u64) -> FileNumber {
        FileNumber(Arc::new(number.into()))
    }
}

/// Where the number of a file or a stream comes from.
#[derive(Clone, Debug)]
pub enum Numbering {
    /// The caller has chosen it.
    Given(u64),
    /// The number is a hash of the content.
    OfContent(Copies),
}

impl From<u64> for Numbering {
    fn from(number: u64) -> Numbering {
        Numbering::Given(number)
    }
}

/// Without a number, the content counts.
impl From<Option<u64>> for Numbering {
    fn from(number: Option<u64>) -> Numbering {
        number.map_or_else(|| Numbering::OfContent(Copies::default()), Numbering::Given)
    }
}

/// Keeps the blank nodes of equal streams in one load apart. Clones share their counts.
#[derive(Clone, Debug, Default)]
pub struct Copies(Arc<Mutex<HashMap<blake3::Hash, u64>>>);

impl Copies {
    /// The hash of the next stream with some content.
    fn next(&self, content: blake3::Hash) -> blake3::Hash {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match *counts.entry(content).and_modify(|earlier| *earlier += 1).or_default() {
            0 => content,
            earlier => blake3::keyed_hash(content.as_bytes(), &earlier.to_le_bytes()),
        }
    }
}

/// What determines a number.
enum Content {
    File(PathBuf, Box<blake3::Hasher>),
    Stream(Hashed, Copies),
}

/// The same content has other nodes in another graph.
fn hasher_for(graph: Option<&Term>) -> blake3::Hasher {
    let mut hasher = blake3::Hasher::new();
    hasher.update(format!("{graph:?}").as_bytes()).update(&[0]);
    hasher
}

pub(super) struct Labels {
    number: FileNumber,
    /// The thread that hashes it holds the lock.
    content: Option<Mutex<Content>>,
    /// Set if only nodes without a label are renamed.
    kept: Option<LabelEncoding>,
}

impl Labels {
    pub(super) fn new(number: FileNumber) -> Labels {
        Labels { number, content: None, kept: None }
    }

    /// Hashes the content when the first blank node is met: many large files have none.
    pub(super) fn of_file(path: PathBuf, graph: Option<&Term>) -> Labels {
        Labels::of_content(Content::File(path, Box::new(hasher_for(graph))))
    }

    /// The same for a stream. Returns what is to be read in its place.
    pub(super) fn of_stream(
        input: impl Read + Send + 'static,
        numbering: Numbering,
        graph: Option<&Term>,
    ) -> (Labels, Box<dyn Read + Send>) {
        match numbering {
            Numbering::Given(number) => (Labels::new(number.into()), Box::new(input)),
            Numbering::OfContent(copies) => {
                let input = Hashed::new(input, hasher_for(graph));
                (Labels::of_content(Content::Stream(input.clone(), copies)), Box::new(input))
            }
        }
    }

    fn of_content(content: Content) -> Labels {
        Labels { number: FileNumber::default(), content: Some(Mutex::new(content)), kept: None }
    }

    pub(super) fn keeping(self, encoding: LabelEncoding) -> Labels {
        Labels { kept: Some(encoding), ..self }
    }

    pub(super) fn number(&self) -> FileNumber {
        self.number.clone()
    }

    /// After the digits follows the label, if it is ASCII; for a node without one its number, as
    /// `-1`; otherwise a dot, with which no label begins, and the bytes of the label in hexadecimal
    /// digits. `member` counts the files of an archive from 1, and is 0 for any other file.
    pub(super) fn rename(&self, term: &mut Term, member: u64) -> io::Result<()> {
        match term {
            Term::Blank(label) if self.kept.is_some() && !label.starts_with('-') => {
                *label = from_foreign(&self.kept.unwrap_or_default().decode(label));
            }
            Term::Blank(label) => {
                let number = self.load()?.wrapping_add(member);
                match label.strip_prefix('-').unwrap_or(label) {
                    ascii if is_label(ascii) => label.insert_str(0, &format!("{number:016x}")),
                    other => {
                        let digits: String =
                            other.bytes().map(|byte| format!("{byte:02x}")).collect();
                        *label = format!("{number:016x}.{digits}");
                    }
                }
            }
            Term::Triple(parts) => {
                parts.iter_mut().try_for_each(|part| self.rename(part, member))?
            }
            Term::Iri(_) | Term::Literal { .. } | Term::LangLiteral { .. } => {}
        }
        Ok(())
    }

    pub(super) fn load(&self) -> io::Result<u64> {
        if let Some(number) = self.number.get() {
            return Ok(number);
        }
        let content = self.content.as_ref().expect("a number or a file is given");
        let content = content.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(number) = self.number.get() {
            return Ok(number);
        }

        let hash = match &*content {
            Content::File(path, hasher) => {
                hasher.clone().update_reader(File::open(path)?)?.finalize()
            }
            Content::Stream(input, copies) => copies.next(input.finish()?),
        };
        let bytes = *hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
        Ok(*self.number.0.get_or_init(|| u64::from_be_bytes(bytes)))
    }
}

/// The blank node for a label of a format that allows any text. A label that is empty, or looks
/// like the number of an unnamed node, gets a dot in front.
pub(super) fn written_blank(label: &str) -> Term {
    let is_odd = label.is_empty() || label.starts_with(['-', '.']);
    Term::Blank(if is_odd { format!(".{label}") } else { label.to_owned() })
}
