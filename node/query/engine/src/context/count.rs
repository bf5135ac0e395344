//! Counts the facts of a pattern in some graphs by reading them. The statistics of views are those
//! of all graphs.

use super::Context;
use crate::Result;
use crate::data::Read;
use beam_wire::TermId;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::Estimate;
use foldhash::HashSet;
use futures::TryStreamExt;

/// An item of a read may be empty after much work, so it counts as at least so many rows.
const ITEM_ROWS_MIN: usize = 256;

/// The exact statistics of the facts with these terms; none if there are more than `facts_max`.
pub async fn count_up_to(
    cx: &Context<'_>,
    terms: [Option<TermId>; 3],
    graphs: &Graphs,
    facts_max: usize,
) -> Result<Option<Estimate>> {
    if graphs.listed().is_some_and(|listed| listed.is_empty()) {
        return Ok(Some(Estimate::default()));
    }
    let mut key = [0; 3];
    for (id, term) in key.iter_mut().zip(terms) {
        if let Some(term) = term {
            *id = cx.ids.number([term])?[0];
        }
    }
    let given = terms.map(|term| term.is_some());
    let graphs = graphs.clone();
    let read = Read {
        given,
        keys: vec![key],
        by_object: false,
        objects: None,
        graphs,
        is_merged: false,
        extent: None,
    };

    let mut facts = 0;
    let mut subjects = HashSet::default();
    let mut objects = HashSet::default();
    let mut items = cx.ids.read(cx.data, read);
    while let Some([item_subjects, _, item_objects, _]) = items.try_next().await? {
        cx.work(item_subjects.len().max(ITEM_ROWS_MIN)).await;
        facts += item_subjects.len();
        if facts > facts_max {
            return Ok(None);
        }
        subjects.extend(item_subjects);
        objects.extend(item_objects);
    }
    Ok(Some(Estimate {
        facts: facts as u64,
        subjects: subjects.len() as u64,
        objects: objects.len() as u64,
    }))
}
