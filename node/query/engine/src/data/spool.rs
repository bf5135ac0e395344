//! The replies of views, while an api node waits for the rest.
//!
//! A reply counts only once its view has answered completely, because a replica may take over until
//! then. So all replies to a request must be kept. They are in memory as far as that can be spared,
//! and otherwise in a file.

use crate::Result;
use crate::limits::lock;
use crate::limits::memory::{Held, Memory};
use crate::limits::spill::{Extent, Scratch, ScratchFile};
use beam_wire::codec;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::request::FragmentReply;
use std::sync::{Arc, Mutex};

/// Keeps the replies to one request.
pub struct Spool {
    memory: Arc<Memory>,
    scratch: Option<Scratch>,
    sizes: Sizes,
    file: Mutex<Option<ScratchFile>>,
}

/// A reply in a [`Spool`].
pub struct Spooled {
    /// The numbers of its rows and of its term ids.
    pub(crate) rows: usize,
    pub(crate) terms: usize,
    content: Content,
}

enum Content {
    InMemory { reply: FragmentReply, _held: Held },
    InFile(Extent),
}

impl Spooled {
    pub(crate) fn lacks_term(&self) -> bool {
        matches!(self.content, Content::InMemory { reply: FragmentReply::LacksTerm, .. })
    }
}

impl Spool {
    pub(crate) fn new(memory: Arc<Memory>, scratch: Option<Scratch>, sizes: Sizes) -> Spool {
        Spool { memory, scratch, sizes, file: Mutex::default() }
    }

    /// Adds a reply. Fails if the query has no more room.
    pub fn keep(&self, reply: FragmentReply) -> Result<Spooled> {
        let (rows, terms) = match &reply {
            FragmentReply::Rows(chunk) => {
                (chunk.rows.keys.len(), chunk.rows.ids.len() / size_of::<beam_wire::TermId>())
            }
            _ => (0, 0),
        };
        let bytes = bytes_of(&reply);
        let is_full = || {
            !self.memory.can_spare(bytes)
                || self.sizes.is_reached(Size::SpilledBytes, self.memory.used())
        };
        let Some(scratch) = self.scratch.as_ref().filter(|_| bytes > 0 && is_full()) else {
            let mut held = self.memory.hold("the rows of a fragment");
            held.resize(bytes)?;
            return Ok(Spooled { rows, terms, content: Content::InMemory { reply, _held: held } });
        };

        let mut file = lock(&self.file);
        let file = match &mut *file {
            Some(file) => file,
            none => none.insert(scratch.create()?),
        };
        Ok(Spooled { rows, terms, content: Content::InFile(file.append(&codec::encode(&reply))?) })
    }

    pub(crate) fn take(&self, spooled: Spooled) -> Result<FragmentReply> {
        match spooled.content {
            Content::InMemory { reply, .. } => Ok(reply),
            Content::InFile(extent) => {
                lock(&self.file).as_ref().expect("the reply is in it").decode(extent)
            }
        }
    }
}

/// The memory that a reply allocates.
fn bytes_of(reply: &FragmentReply) -> usize {
    match reply {
        FragmentReply::Rows(chunk) => {
            chunk.rows.ids.len() + (chunk.rows.columns.len() + 2) * size_of_val(&*chunk.rows.keys)
        }
        FragmentReply::Terms(terms) => {
            size_of_val(&**terms) + terms.iter().map(|(_, text)| text.len()).sum::<usize>()
        }
        FragmentReply::LeftOut(centres) => size_of_val(&**centres),
        FragmentReply::LacksTerm => 0,
    }
}
