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

use crate::Result;
use crate::engine::{Engine, failed};
use crate::meta::{Meta, damaged};
use beam_segments::first_format::{self, Value};
use beam_segments::keys::{self, Key};
use beam_segments::{Lifetimes, Memory, NEVER, Order, Segment};
use beam_store::{Clear, FactVersion, Sorted, Store, TermScan};
use beam_wire::{Fact, LogIndex, TermId, codec};
use bytes::Bytes;
use fjall::{Keyspace, Slice};
use std::sync::Arc;

/// The keyspaces of layout 1, by the numbers of their tables.
const LAYOUT_1: [&str; 4] = ["live-spog", "live-posg", "live-opsg", "terms"];
/// The keyspaces of past versions, by the numbers of their orders.
const PAST: [&str; 3] = ["past-spog", "past-posg", "past-opsg"];
const TERMS: usize = 3;
const DELETED: &[u8] = &[0x80];
const LOWEST: TermId = TermId::DEFAULT_GRAPH;

pub struct OldData {
    /// Newest first, each with its four tables.
    generations: Vec<Vec<Table>>,
    /// Newest first.
    segments: Vec<Arc<Segment>>,
    hot: Keyspace,
    past: Vec<Table>,
    /// The clears whose facts still have live rows, oldest first.
    clears: Vec<Clear>,
}

/// The rows of a keyspace whose keys begin with a tag.
struct Table {
    keyspace: Keyspace,
    tag: Option<u8>,
}

impl Table {
    /// Returns the keys, without the tag, and their values.
    fn rows(&self) -> impl Iterator<Item = Result<(Vec<u8>, Slice)>> + Send + use<> {
        let tag = self.tag.as_slice();
        let tag_bytes = tag.len();
        self.keyspace.prefix(tag).map(move |row| {
            let (key, value) = row.into_inner().map_err(failed)?;
            Ok((key[tag_bytes..].to_vec(), value))
        })
    }
}

type Values = Box<dyn Iterator<Item = Result<([TermId; 4], Value)>>>;

impl OldData {
    pub fn open(engine: &Engine, meta: &Meta, store: &Store) -> Result<OldData> {
        let table = |name: &str, tag| engine.keyspace(name).map(|keyspace| Table { keyspace, tag });
        let mut generations = Vec::new();
        for &generation in meta.manifest.generations.iter().rev() {
            let tables = (0..4).map(|number| match generation {
                0 => table(LAYOUT_1[usize::from(number)], None),
                _ => table(&format!("fresh-{generation}"), Some(number)),
            });
            generations.push(tables.collect::<Result<Vec<_>>>()?);
        }

        let memory = Memory::new(store.cache_bytes());
        let mut segments = Vec::new();
        for record in meta.manifest.segments.iter().rev() {
            segments.push(first_format::open(record.open(store.directory())?, &memory)?);
        }
        Ok(OldData {
            generations,
            segments,
            hot: engine.keyspace("hot")?,
            past: PAST.iter().map(|name| table(name, None)).collect::<Result<_>>()?,
            clears: meta.clears.clone(),
        })
    }

    /// Returns the versions of an order that have the `needed` lifetimes: first those with live
    /// rows, and then the past ones.
    pub fn versions(
        &self,
        order: Order,
        needed: Lifetimes,
    ) -> Result<impl Iterator<Item = Result<FactVersion>>> {
        let is_needed = move |version: &Result<FactVersion>| match version {
            Ok((_, inserted, deleted)) => {
                needed.contain(inserted.0, deleted.map_or(NEVER, |deleted| deleted.0))
            }
            Err(_) => true,
        };
        Ok(self.live(order)?.chain(self.past(order)).filter(is_needed))
    }

    fn live(&self, order: Order) -> Result<impl Iterator<Item = Result<FactVersion>>> {
        let mut stack = Vec::<Values>::new();
        for generation in &self.generations {
            stack.push(Box::new(generation[order as usize].rows().map(|row| {
                let (key, value) = row?;
                Ok((keys::read_terms(&key)?, read_value(&value)?))
            })));
        }
        for segment in &self.segments {
            let rows = first_format::rows(segment, order, &[], &[LOWEST; 4])?;
            stack.push(Box::new(rows.into_iter().flatten().map(|row| Ok(row?))));
        }

        let version_of = move |(terms, value)| -> Result<Option<FactVersion>> {
            let fact = order.restore(terms);
            let Some(inserted) = self.inserted(&fact, value)? else { return Ok(None) };
            let clear = self.clears.iter().find(|clear| clear.deletes(&fact.graph, inserted));
            Ok(Some((fact, inserted, clear.map(|clear| clear.at))))
        };
        let newest_rows = Sorted::of(stack)?.distinct();
        Ok(newest_rows.filter_map(move |row| row.and_then(version_of).transpose()))
    }

    fn past(&self, order: Order) -> impl Iterator<Item = Result<FactVersion>> {
        self.past[order as usize].rows().map(move |row| {
            let (key, _) = row?;
            let (terms, indexes) =
                key.split_last_chunk::<16>().ok_or_else(|| damaged("a past version"))?;
            let index = |i: usize| LogIndex(u64::from_be_bytes(indexes.as_chunks().0[i]));
            Ok((order.restore(keys::read_terms(terms)?), index(1), Some(index(0))))
        })
    }

    /// Returns each encoded term once, by ascending id.
    pub fn terms(&self) -> Result<impl Iterator<Item = Result<(TermId, Bytes)>>> {
        let mut scans = Vec::<TermScan>::new();
        for segment in &self.segments {
            scans.push(Box::new(segment.terms_from(&LOWEST)?.map(|term| {
                let (id, text) = term?;
                Ok((id, Bytes::copy_from_slice(&text)))
            })));
        }
        for generation in &self.generations {
            scans.push(Box::new(generation[TERMS].rows().map(|row| {
                let (id, text) = row?;
                Ok((keys::read_id(&id)?, Bytes::copy_from_slice(&text)))
            })));
        }
        Ok(Sorted::of(scans)?.distinct())
    }

    /// Returns the index at which a fact was inserted, or none if its row says that it is deleted.
    fn inserted(&self, fact: &Fact, value: Value) -> Result<Option<LogIndex>> {
        match value {
            Value::Deleted => Ok(None),
            Value::Live(inserted) => Ok(Some(inserted)),
            Value::Hot => {
                let key = Key::live(Order::Spog, fact);
                match self.hot.get(key.as_ref()).map_err(failed)?.as_deref() {
                    Some([0, ..]) => Ok(None),
                    Some([1, since @ ..]) => read_index(since).map(Some),
                    _ => Err(damaged("the row of a hot fact")),
                }
            }
        }
    }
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
