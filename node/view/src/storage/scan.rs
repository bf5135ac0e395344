//! Reading facts and terms in order, from all layers at once.

use super::error::StorageError;
use super::generation::{FreshRows, Table};
use super::row::Row;
use super::snapshot::Snapshot;
use super::term::StoredTerm;
use beam_segments::Rows;
use beam_segments::keys;
use beam_segments::keys::{Key, Order};
use beam_wire::message::view::KeyInterval;
use beam_wire::{Fact, LogIndex, TermId};
use bytes::Bytes;
use std::ops::Range;

type Result<T> = std::result::Result<T, StorageError>;

impl Snapshot {
    /// The live facts whose keys begin with `prefix`.
    pub fn live_prefix(&self, order: Order, prefix: &Key) -> Result<LiveScan> {
        LiveScan::new(self, order, self.prefix_layers(order, prefix, usize::MAX)?, None)
    }

    /// The newest rows with a prefix, deleted ones too, in all layers but the oldest segment. With `next`, only those in which one
    /// of these terms follows the prefix.
    pub fn above_base(
        &self,
        order: Order,
        prefix: &Key,
        next: Option<Range<TermId>>,
    ) -> Result<impl Iterator<Item = Result<([TermId; 4], Row)>> + Send + use<>> {
        let segments = self.layers().segments.len().saturating_sub(1);
        let (layers, end) = match next {
            None => (self.prefix_layers(order, prefix, segments)?, None),
            Some(next) => {
                let (mut from, mut end) = (keys::padded(prefix.as_ref()), keys::padded(prefix.as_ref()));
                (from[prefix.terms()], end[prefix.terms()]) = (next.start, next.end);
                let mut layers = self.fresh_layers(order, prefix, &Key::prefix(&from[..=prefix.terms()]));
                for segment in self.layers().folded().take(segments) {
                    layers.push(Layer::Folded(Box::new(segment.rows_from(order, &from)?)));
                }
                (layers, Some(end))
            }
        };
        Ok(Newest::of(layers)?.take_while(move |row| !matches!((row, &end), (Ok((row, _)), Some(end)) if row >= end)))
    }

    /// Whether [`Snapshot::above_base`] can find anything.
    pub fn has_rows_above_base(&self) -> bool {
        self.layers().segments.len() > 1 || self.layers().fresh().next().is_some()
    }

    /// The number of rows with a prefix in the generations, up to a limit.
    pub fn fresh_rows(&self, order: Order, prefix: &Key, limit: usize) -> usize {
        self.fresh_layers(order, prefix, prefix).into_iter().flatten().take(limit).count()
    }

    /// The generations, and the newest segments.
    fn prefix_layers(&self, order: Order, prefix: &Key, segments: usize) -> Result<Vec<Layer>> {
        let (terms, mut layers) = (keys::padded(prefix.as_ref()), self.fresh_layers(order, prefix, prefix));
        for segment in self.layers().folded().take(segments) {
            layers.extend(segment.rows_with(order, &terms[..prefix.terms()])?.map(Box::new).map(Layer::Folded));
        }
        Ok(layers)
    }

    /// The live facts whose keys are in an interval.
    pub fn live_range(&self, order: Order, keys: &KeyInterval) -> Result<LiveScan> {
        let from = keys::padded(&keys.from);
        let mut layers = self.fresh_layers(order, &Key::prefix(&[]), &Key::live(order, &order.restore(from)));
        for segment in self.layers().folded() {
            layers.push(Layer::Folded(Box::new(segment.rows_from(order, &from)?)));
        }
        LiveScan::new(self, order, layers, Some(keys.clone()).filter(|keys| !keys.from.is_empty() || keys.to.is_some()))
    }

    /// The terms whose ids are in an interval.
    pub fn terms_range(&self, ids: &KeyInterval) -> Result<TermScan> {
        let [first, ..] = keys::padded(&ids.from);
        let mut layers: Vec<TermLayer> = Vec::new();
        for generation in self.layers().fresh() {
            let rows = generation.range(self.engine(), Table::Terms, &Key::prefix(&[]), &Key::prefix(&[first]));
            layers.push(Box::new(rows.map(|row| {
                let (id, bytes) = row?;
                Ok((keys::read_id(id.as_ref())?, StoredTerm::from_bytes(bytes)?))
            })));
        }
        for segment in self.layers().folded() {
            layers.push(Box::new(segment.terms_from(&first)?.map(|row| {
                let (id, text, value) = row?;
                Ok((id, StoredTerm { inserted: LogIndex(value), text: text[..].into() }))
            })));
        }
        let KeyInterval { from, to } = ids.clone();
        let is_before = |row: &Result<(TermId, _)>, key: &Bytes| row.as_ref().is_ok_and(|(id, _)| id.0[..] < key[..]);
        let terms = Newest::of(layers)?.skip_while(move |row| is_before(row, &from));
        let terms = terms.take_while(move |row| row.is_err() || to.as_ref().is_none_or(|to| is_before(row, to)));
        Ok(TermScan { terms: Box::new(terms.fuse()), _snapshot: self.clone() })
    }

    fn fresh_layers(&self, order: Order, prefix: &Key, from: &Key) -> Vec<Layer> {
        let rows = self.layers().fresh().map(|fresh| fresh.range(self.engine(), Table::Facts(order), prefix, from));
        rows.map(Layer::Fresh).collect()
    }
}

type TermLayer = Box<dyn Iterator<Item = Result<(TermId, StoredTerm)>> + Send>;

/// Terms by ascending id.
pub struct TermScan {
    terms: TermLayer,
    /// Keeps what it reads on the disk.
    _snapshot: Snapshot,
}

impl Iterator for TermScan {
    type Item = Result<(TermId, StoredTerm)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.terms.next()
    }
}

/// Live facts in the order of their keys, each with the index of its insertion.
pub struct LiveScan {
    rows: Newest<Layer, [TermId; 4], Row>,
    order: Order,
    interval: Option<KeyInterval>,
    hot_marks: u64,
    snapshot: Snapshot,
}

impl LiveScan {
    fn new(snapshot: &Snapshot, order: Order, layers: Vec<Layer>, interval: Option<KeyInterval>) -> Result<LiveScan> {
        Ok(LiveScan { rows: Newest::of(layers)?, order, interval, hot_marks: 0, snapshot: snapshot.clone() })
    }

    /// The number of hot facts read so far, including those that are not live.
    pub fn hot_marks(&self) -> u64 {
        self.hot_marks
    }

    #[inline]
    fn read(&mut self) -> Result<Option<(Fact, LogIndex)>> {
        while let Some((terms, row)) = self.rows.next().transpose()? {
            let fact = self.order.restore(terms);
            if let Some(KeyInterval { from, to }) = &self.interval {
                let key = Key::live(self.order, &fact);
                if to.as_ref().is_some_and(|to| key.as_ref() >= &to[..]) {
                    break;
                } else if key.as_ref() < &from[..] {
                    continue;
                }
            }
            self.hot_marks += u64::from(row == Row::Hot);
            if let Some(inserted) = self.snapshot.inserted(&fact, row)? {
                return Ok(Some((fact, inserted)));
            }
        }
        Ok(None)
    }
}

impl Iterator for LiveScan {
    type Item = Result<(Fact, LogIndex)>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// The rows of one order in one layer.
enum Layer {
    Fresh(FreshRows),
    Folded(Box<Rows>),
}

impl Iterator for Layer {
    type Item = Result<([TermId; 4], Row)>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        Some(match self {
            Layer::Fresh(rows) => {
                rows.next()?.and_then(|(key, value)| Ok((keys::read_terms(key.as_ref())?, Row::from_bytes(&value)?)))
            }
            Layer::Folded(rows) => {
                rows.next()?.map(|(terms, value)| (terms, Row::from_value(value))).map_err(Into::into)
            }
        })
    }
}

/// Merges sorted layers. Of rows with the same key, it returns that of the first layer.
pub(super) struct Newest<L, K, V> {
    layers: Vec<L>,
    /// The next row of each layer that has one, and the number of the layer; descending. The largest layer has most rows, and
    /// each of these takes one comparison.
    heads: Vec<(K, usize, V)>,
}

impl<L: Iterator<Item = Result<(K, V)>>, K: Ord, V> Newest<L, K, V> {
    pub fn of(layers: Vec<L>) -> Result<Self> {
        let mut newest = Newest { layers, heads: Vec::new() };
        if newest.layers.len() > 1 {
            (0..newest.layers.len()).try_for_each(|layer| newest.advance(layer))?;
        }
        Ok(newest)
    }

    fn advance(&mut self, layer: usize) -> Result<()> {
        if let Some((key, value)) = self.layers[layer].next().transpose()? {
            let later = self.heads.iter().rposition(|(other, of, _)| (other, *of) > (&key, layer));
            self.heads.insert(later.map_or(0, |later| later + 1), (key, layer, value));
        }
        Ok(())
    }

    fn read(&mut self) -> Result<Option<(K, V)>> {
        let Some((key, layer, value)) = self.heads.pop() else { return Ok(None) };
        while let Some((_, older, _)) = self.heads.pop_if(|(other, ..)| *other == key) {
            self.advance(older)?;
        }
        self.advance(layer)?;
        Ok(Some((key, value)))
    }
}

impl<L: Iterator<Item = Result<(K, V)>>, K: Ord, V> Iterator for Newest<L, K, V> {
    type Item = Result<(K, V)>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.layers[..] {
            [only] => only.next(),
            _ => self.read().transpose(),
        }
    }
}
