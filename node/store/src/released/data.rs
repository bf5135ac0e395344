//! The facts and terms of layouts 1 and 2.
//!
//! Live rows are in a stack, in which the newest row of a fact counts: *generations* in fjall,
//! above segments of the [first format](first_format). `key` is [that of a fact](keys), and indexes
//! in keys are big-endian.
//!
//! ```text
//! fresh-N      order(1) key                    inserted(LEB128); 0x80: deleted; empty: hot
//!              3 id(17)                        the term in postcard
//! live-ORDER, terms                            the same without the first byte: generation 0, which is all of layout 1
//! hot          key in SPOG                     live(1)  since(LEB128)
//! past-ORDER   key deleted(8) inserted(8)      empty
//! ```

use super::engine::Engine;
use super::meta::{Manifest, damaged};
use crate::Result;
use crate::error::StorageError;
use crate::files::StoredFile;
use crate::snapshot::{TermScan, terms_of};
use crate::sorted::Sorted;
use crate::store::Store;
use crate::versions::{Row, Selection};
use beam_segments::first_format::{self, Value};
use beam_segments::keys::{self, Key};
use beam_segments::{Order, Segment};
use beam_wire::{Fact, LogIndex, TermId, codec};
use bytes::Bytes;
use fjall::{Keyspace, Slice};
use std::sync::Arc;

/// The keyspaces of layout 1, by the numbers of their tables.
const LAYOUT_1: [&str; 4] = ["live-spog", "live-posg", "live-opsg", "terms"];
const TERMS: usize = 3;
const DELETED: &[u8] = &[0x80];

pub(crate) struct Released {
    /// Newest first, each with its four tables.
    generations: Vec<[Table; 4]>,
    /// Newest first.
    segments: Vec<Arc<Segment>>,
    hot: Table,
    past: [Table; 3],
    pub files: Vec<Arc<StoredFile>>,
    /// The newest entry that has changed rows.
    pub written: LogIndex,
    /// The engine, which is closed last.
    engine: Engine,
}

/// The rows of a keyspace whose keys begin with a tag. It is empty without a keyspace.
struct Table {
    keyspace: Option<Keyspace>,
    tag: Option<u8>,
}

impl Table {
    fn key(&self, rest: &[u8]) -> Vec<u8> {
        [self.tag.as_slice(), rest].concat()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Slice>> {
        Ok(self.keyspace.as_ref().map_or(Ok(None), |keyspace| keyspace.get(self.key(key)))?)
    }

    /// The keys with a prefix from one on, without their tags, and their values.
    fn rows(
        &self,
        prefix: &[u8],
        from: &[u8],
    ) -> impl Iterator<Item = Result<(Vec<u8>, Slice)>> + Send + use<> {
        // It is longer than any key, and of the highest bytes.
        let end = [&self.key(prefix)[..], &[0xff; 100]].concat();
        let (rows, tagged) =
            (self.keyspace.as_ref().map(|k| k.range(self.key(from)..end)), self.tag.iter().len());
        rows.into_iter().flatten().map(move |row| {
            let (key, value) = row.into_inner()?;
            Ok((key[tagged..].to_vec(), value))
        })
    }
}

type Values = Box<dyn Iterator<Item = Result<([TermId; 4], Value)>> + Send>;

impl Released {
    pub(super) fn open(
        store: &Store,
        engine: Engine,
        manifest: Manifest,
        history: Option<Arc<StoredFile>>,
        written: LogIndex,
    ) -> Result<Released> {
        let table = |name: &str, tag| {
            Ok::<_, StorageError>(Table { keyspace: engine.keyspace(name)?, tag })
        };
        let mut generations = Vec::new();
        for number in manifest.generations.into_iter().rev() {
            let [a, b, c, d] = [0, 1, 2, 3].map(|i| match number {
                0 => table(LAYOUT_1[usize::from(i)], None),
                _ => table(&format!("fresh-{number}"), Some(i)),
            });
            let tables = [a?, b?, c?, d?];
            if tables[TERMS].keyspace.is_none() {
                return Err(damaged("a generation"));
            }
            generations.push(tables);
        }
        let mut files = manifest
            .segments
            .into_iter()
            .map(|record| store.files.read(record))
            .collect::<Result<Vec<_>>>()?;
        let segment =
            |file: &Arc<StoredFile>| Ok(first_format::open(file.clone(), &store.files.memory)?);
        let segments = files.iter().rev().map(segment).collect::<Result<_>>()?;
        files.extend(history);
        let past =
            [table("past-spog", None)?, table("past-posg", None)?, table("past-opsg", None)?];
        Ok(Released {
            generations,
            segments,
            hot: table("hot", None)?,
            past,
            files,
            written,
            engine,
        })
    }

    pub fn engine_bytes(&self) -> Result<u64> {
        self.engine.bytes()
    }

    /// The index at which a fact with a live row was inserted.
    pub(super) fn find(&self, order: Order, fact: &Fact) -> Result<Option<LogIndex>> {
        for generation in &self.generations {
            if let Some(value) = generation[order as usize].get(Key::live(order, fact).as_ref())? {
                return self.inserted(fact, read_value(&value)?);
            }
        }
        let terms = order.arrange(fact);
        for segment in &self.segments {
            if let Some(row) =
                first_format::rows(segment, order, &terms, &terms)?.and_then(|mut rows| rows.next())
            {
                return self.inserted(fact, row?.1);
            }
        }
        Ok(None)
    }

    /// The live rows with the terms of a selection, each with the index of its insertion.
    pub(super) fn live(
        self: &Arc<Self>,
        selection: &Selection,
    ) -> Result<impl Iterator<Item = Result<([TermId; 4], LogIndex)>> + Send + use<>> {
        let (order, mut stack) = (selection.order, Vec::<Values>::new());
        for generation in &self.generations {
            stack.push(Box::new(selected(&generation[order as usize], selection).map(|row| {
                let (key, value) = row?;
                Ok((keys::read_terms(&key)?, read_value(&value)?))
            })));
        }
        for segment in &self.segments {
            let rows = first_format::rows(segment, order, selection.prefix(), &selection.from)?;
            stack.push(Box::new(rows.into_iter().flatten().map(|row| Ok(row?))));
        }
        let (data, Selection { from, prefix, .. }) = (self.clone(), *selection);
        let rows = Sorted::of(stack)?.distinct();
        let rows = rows.take_while(move |row| {
            row.as_ref().map_or(true, |(terms, _)| terms.starts_with(&from[..prefix]))
        });
        let live = move |(terms, value)| {
            Ok(data.inserted(&order.restore(terms), value)?.map(|at| (terms, at)))
        };
        Ok(rows.filter_map(move |row| row.and_then(&live).transpose()))
    }

    /// The past versions with the terms of a selection.
    pub(super) fn past(
        self: &Arc<Self>,
        selection: &Selection,
    ) -> impl Iterator<Item = Result<Row>> + Send + use<> {
        let (data, Selection { from, prefix, .. }) = (self.clone(), *selection);
        let rows = selected(&self.past[selection.order as usize], selection).map(move |row| {
            let (_keeps_the_engine_open, (key, _)) = (&data, row?);
            let (live, indexes) =
                key.split_last_chunk::<16>().ok_or_else(|| damaged("a past version"))?;
            let index = |i: usize| LogIndex(u64::from_be_bytes(indexes.as_chunks().0[i]));
            Ok(((keys::read_terms(live)?, index(1)), Some(index(0))))
        });
        rows.take_while(move |row: &Result<Row>| {
            row.as_ref().map_or(true, |((terms, _), _)| terms.starts_with(&from[..prefix]))
        })
    }

    pub fn term(&self, id: &TermId) -> Result<Option<Bytes>> {
        for generation in &self.generations {
            if let Some(text) = generation[TERMS].get(&id.0)? {
                return Ok(Some(Bytes::copy_from_slice(&text)));
            }
        }
        let text =
            self.segments.iter().find_map(|segment| segment.term(id).transpose()).transpose()?;
        Ok(text.map(Bytes::from_owner))
    }

    /// The terms of each generation and segment, from an id on.
    pub fn terms_from(self: &Arc<Self>, first: &TermId) -> Result<Vec<TermScan>> {
        let mut scans = self
            .segments
            .iter()
            .map(|segment| terms_of(segment, first))
            .collect::<Result<Vec<_>>>()?;
        for generation in &self.generations {
            let data = self.clone();
            scans.push(Box::new(generation[TERMS].rows(&[], &first.0).map(move |row| {
                let (_keeps_the_engine_open, (id, text)) = (&data, row?);
                Ok((keys::read_id(&id)?, Bytes::copy_from_slice(&text)))
            })));
        }
        Ok(scans)
    }

    fn inserted(&self, fact: &Fact, value: Value) -> Result<Option<LogIndex>> {
        match value {
            Value::Deleted => Ok(None),
            Value::Live(inserted) => Ok(Some(inserted)),
            Value::Hot => match self.hot.get(Key::live(Order::Spog, fact).as_ref())?.as_deref() {
                Some([0, ..]) => Ok(None),
                Some([1, since @ ..]) => read_index(since).map(Some),
                _ => Err(damaged("the row of a hot fact")),
            },
        }
    }
}

/// The rows of a table from where a selection begins, until its first three terms differ at the
/// latest. Keys omit the default graph.
fn selected(
    table: &Table,
    selection: &Selection,
) -> impl Iterator<Item = Result<(Vec<u8>, Slice)>> + Send + use<> {
    let from = Key::live(selection.order, &selection.order.restore(selection.from));
    table.rows(Key::prefix(&selection.from[..selection.prefix.min(3)]).as_ref(), from.as_ref())
}

fn read_value(value: &[u8]) -> Result<Value> {
    match value {
        [] => Ok(Value::Hot),
        DELETED => Ok(Value::Deleted),
        index => read_index(index).map(Value::Live),
    }
}

/// postcard writes numbers as LEB128.
fn read_index(bytes: &[u8]) -> Result<LogIndex> {
    codec::decode(bytes).map_err(|_| damaged("an index"))
}
