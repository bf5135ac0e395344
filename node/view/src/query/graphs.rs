//! Decides whether facts are read by their graphs instead of by their keys, and then picks those of the keys.

use super::{Result, ViewData};
use beam_engine::{Facts, Id, Ids, Read};
use beam_segments::Order;
use beam_wire::TermId;
use foldhash::HashSet;

/// Finding a key or a graph takes as long as reading this many rows.
const SEEK_ROWS: u64 = 128;
/// Graphs whose triples must be told apart in memory have at most this many facts together.
const MERGED_FACTS_MAX: u64 = 1 << 18;

/// The graphs of a read, if reading them whole takes less time than reading its keys in all graphs.
pub fn cheaper_graphs<'a>(data: &ViewData, ids: &Ids<'_>, read: &'a Read) -> Result<Option<&'a [TermId]>> {
    let (snapshot, is_merged) = (&data.snapshot, read.is_merged && read.graphs.are_several());
    let graphs = read.graphs.listed().filter(|graphs| !graphs.contains(&TermId::DEFAULT_GRAPH));
    let Some(graphs) = graphs.filter(|_| snapshot.has_graph_order() && !read.by_object) else { return Ok(None) };
    let by_keys = match read.given {
        [false, false, false] if !is_merged => return Ok(Some(graphs)),
        [false, false, false] => snapshot.progress().facts,
        [false, true, has_object] => {
            let [_, predicate, object] = read.keys[0];
            let prefix = [predicate, object][..1 + usize::from(has_object)]
                .iter()
                .map(|id| ids.term_id(*id))
                .collect::<Result<Vec<_>>>()?;
            (SEEK_ROWS + data.checked(snapshot.rows_with(Order::Posg, &prefix))?) * read.keys.len() as u64
        }
        _ => return Ok(None),
    };
    let (rows_max, mut rows) =
        (if is_merged { by_keys.min(MERGED_FACTS_MAX) } else { by_keys }, SEEK_ROWS * graphs.len() as u64);
    for graph in graphs {
        if rows > rows_max {
            break;
        }
        rows += data.checked(snapshot.rows_with(Order::Gspo, &[*graph]))?;
    }
    Ok((rows <= rows_max).then_some(graphs))
}

/// Picks the facts of a read from more facts, such as all of its graphs.
pub struct Picker {
    given: [bool; 3],
    /// With 0 for what is not given.
    keys: HashSet<[Id; 3]>,
    /// For merged graphs: the triples that were picked.
    picked: Option<HashSet<[Id; 3]>>,
}

impl Picker {
    /// None if it would pick all. With `is_merged`, it picks each triple once.
    pub fn new(read: &Read, is_merged: bool) -> Option<Picker> {
        let given = read.given;
        let keys = || read.keys.iter().map(|key| only_given(given, *key)).collect();
        (is_merged || given != [false; 3]).then(|| Picker {
            given,
            keys: keys(),
            picked: is_merged.then(HashSet::default),
        })
    }

    pub fn pick(&mut self, facts: Facts) -> Facts {
        let only_key = self.keys.iter().next().copied().filter(|_| self.keys.len() == 1);
        let is_picked = |row: &usize| {
            let triple = [0, 1, 2].map(|place| facts[place][*row]);
            let key = only_given(self.given, triple);
            only_key.map_or_else(|| self.keys.contains(&key), |only| only == key)
                && self.picked.as_mut().is_none_or(|picked| picked.insert(triple))
        };
        let rows: Vec<usize> = (0..facts[0].len()).filter(is_picked).collect();
        facts.map(|column| rows.iter().map(|row| column[*row]).collect())
    }
}

fn only_given(given: [bool; 3], triple: [Id; 3]) -> [Id; 3] {
    std::array::from_fn(|place| if given[place] { triple[place] } else { 0 })
}
