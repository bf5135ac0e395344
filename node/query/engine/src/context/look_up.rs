//! Reads facts by their term ids, without a plan: the axioms of an ontology, and stored shapes.

use super::{Cx, Shared};
use crate::Result;
use crate::data::Read;
use crate::limits::fact_key::Key;
use beam_wire::Fact;
use beam_wire::graphs::Graphs;
use futures::TryStreamExt;
use std::collections::{BTreeMap, BTreeSet};

/// The facts of some keys, whatever the rights of the query are. It may stop once it has `enough`.
pub async fn look_up(
    cx: Cx<'_>,
    keys: &[Key],
    graphs: &Graphs,
    enough: usize,
) -> Result<Vec<Fact>> {
    let Shared { ids, data, .. } = &**cx;
    let mut numbers = ids.number(keys.iter().flatten().flatten().copied())?.into_iter();
    let mut by_places: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for key in keys {
        let numbered = key.map(|term| term.and_then(|_| numbers.next()).unwrap_or_default());
        by_places.entry(key.map(|term| term.is_some())).or_default().insert(numbered);
    }

    let mut found = Vec::new();
    let mut held = cx.resources.memory.hold("its facts");
    for (given, keys) in by_places {
        let keys = keys.into_iter().collect();
        let read = Read {
            given,
            keys,
            by_object: false,
            objects: None,
            graphs: graphs.clone(),
            is_merged: false,
            extent: None,
        };
        let mut pages = ids.read(*data, read);
        while found.len() < enough
            && let Some([s, p, o, g]) = pages.try_next().await?
        {
            let [s, p, o, g] =
                [ids.term_ids(&s)?, ids.term_ids(&p)?, ids.term_ids(&o)?, ids.term_ids(&g)?];
            found.extend((0..s.len()).map(|i| Fact {
                subject: s[i],
                predicate: p[i],
                object: o[i],
                graph: g[i],
            }));
            held.resize(size_of_val(&*found))?;
            cx.work(s.len()).await;
        }
    }
    Ok(found)
}
