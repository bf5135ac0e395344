//! Decides whether facts are read by their graphs instead of by their keys, and then picks those of
//! the keys.

use super::{Result, ViewData};
use beam_engine::{FactPage, Facts, Id, KeyTerms, Read};
use beam_segments::Order;
use beam_wire::env::Size;
use beam_wire::{Fact, TermId};
use foldhash::HashSet;

/// Graphs whose triples must be told apart in memory have at most this many facts together.
const MERGED_FACTS_MAX: u64 = 1 << 18;

/// The graphs of a read, if reading them whole takes less time than reading its keys in all graphs.
pub fn cheaper_graphs<'a>(
    data: &ViewData,
    ids: KeyTerms<'_>,
    read: &'a Read,
) -> Result<Option<&'a [TermId]>> {
    let (snapshot, is_merged) = (&data.snapshot, read.is_merged && read.graphs.are_several());
    let graphs = read.graphs.listed().filter(|graphs| !graphs.contains(&TermId::DEFAULT_GRAPH));
    let Some(graphs) = graphs else { return Ok(None) };
    if read.by_object {
        return Ok(None);
    }
    let seek_rows = snapshot.sizes().get(Size::SeekRows) as u64;
    let by_keys = match read.given {
        [false, false, false] if !is_merged => return Ok(Some(graphs)),
        [false, false, false] => snapshot.progress().facts,
        [false, true, has_object] => {
            let [_, predicate, object] = read.keys[0];
            let prefix = [predicate, object][..1 + usize::from(has_object)]
                .iter()
                .map(|id| ids.term_id(*id))
                .collect::<Result<Vec<_>>>()?;
            (seek_rows + data.checked(snapshot.rows_with(Order::Posg, &prefix))?)
                * read.keys.len() as u64
        }
        _ => return Ok(None),
    };
    let (rows_max, mut rows) = (
        if is_merged { by_keys.min(MERGED_FACTS_MAX) } else { by_keys },
        seek_rows * graphs.len() as u64,
    );
    for graph in graphs {
        if rows > rows_max {
            break;
        }
        rows += data.checked(snapshot.rows_with(Order::Gspo, &[*graph]))?;
    }
    if rows > rows_max {
        return Ok(None);
    }
    snapshot.sizes().note_reached(Size::SeekRows);
    Ok(Some(graphs))
}

/// Picks the facts of a read from more facts, such as all of its graphs.
pub struct Picker {
    given: [bool; 3],
    /// With 0 for what is not given.
    keys: HashSet<[Id; 3]>,
    /// The terms of the keys, once a fact without ids has come.
    key_terms: HashSet<[TermId; 3]>,
    /// The triples that were picked so far; none unless graphs are merged.
    picked: Option<Triples>,
}

/// A set of triples. Each is in the first field if all of its terms have ids.
#[derive(Default)]
struct Triples {
    by_ids: HashSet<[Id; 3]>,
    by_terms: HashSet<[TermId; 3]>,
}

impl Picker {
    /// Returns a picker, or none if it would pick all facts. With `is_merged`, it picks each triple
    /// once.
    pub fn new(read: &Read, is_merged: bool) -> Option<Picker> {
        let given = read.given;
        (is_merged || given != [false; 3]).then(|| Picker {
            given,
            keys: read.keys.iter().map(|key| only_given(given, *key, 0)).collect(),
            key_terms: HashSet::default(),
            picked: is_merged.then(Triples::default),
        })
    }

    pub fn pick(&mut self, data: &ViewData, ids: KeyTerms<'_>, page: FactPage) -> Result<FactPage> {
        let numbered = self.pick_numbered(page.numbered);
        if self.key_terms.is_empty() && !page.others.is_empty() {
            let given = self.keys.iter().flat_map(|key| only_given(self.given, *key, Id::MAX));
            let terms = ids.term_ids(&Vec::from_iter(given))?;
            let keys = terms.as_chunks().0.iter();
            self.key_terms =
                keys.map(|key| only_given(self.given, *key, TermId::DEFAULT_GRAPH)).collect();
        }

        let mut others = Vec::new();
        for fact in page.others {
            if self.picks_other(data, &fact)? {
                others.push(fact);
            }
        }
        Ok(FactPage { numbered, others })
    }

    fn pick_numbered(&mut self, facts: Facts) -> Facts {
        let only_key = if self.keys.len() == 1 { self.keys.iter().next().copied() } else { None };
        let is_picked = |row: &usize| {
            let triple = [0, 1, 2].map(|place| facts[place][*row]);
            let key = only_given(self.given, triple, 0);
            only_key.map_or_else(|| self.keys.contains(&key), |only| only == key)
                && self.picked.as_mut().is_none_or(|picked| picked.by_ids.insert(triple))
        };
        let rows: Vec<usize> = (0..facts[0].len()).filter(is_picked).collect();
        facts.map(|column| rows.iter().map(|row| column[*row]).collect())
    }

    fn picks_other(&mut self, data: &ViewData, fact: &Fact) -> Result<bool> {
        let triple = [fact.subject, fact.predicate, fact.object];
        if !self.key_terms.contains(&only_given(self.given, triple, TermId::DEFAULT_GRAPH)) {
            return Ok(false);
        }
        let Some(picked) = &mut self.picked else { return Ok(true) };
        Ok(match data.checked(data.numbering.search(&triple))?[..] {
            [Some(subject), Some(predicate), Some(object)] => {
                picked.by_ids.insert([subject, predicate, object])
            }
            _ => picked.by_terms.insert(triple),
        })
    }
}

fn only_given<T: Copy>(given: [bool; 3], triple: [T; 3], absent: T) -> [T; 3] {
    std::array::from_fn(|place| if given[place] { triple[place] } else { absent })
}
