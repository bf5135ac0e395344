//! Cuts fragments out of a join, and fetches their rows.

use super::ALL_ID_PREFIXES;
use super::sparql::PIECE_WEIGHT_MAX;
use crate::Result;
use crate::batch::{Batch, Rows, Var, WEIGHT, later};
use crate::bits::Bits;
use crate::context::Cx;
use crate::cost::key_work;
use crate::operators::{Key, Of, join_with};
use crate::plan::{Action, Join, Mode, Slot, Step, Triple};
use crate::source::Subjects;
use crate::table::Table;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use beam_wire::message::query::{Piece, PieceRows};
use std::sync::atomic::Ordering::Relaxed;

/// The rows that the first share should have, and later ones at most, in full batches.
const FIRST_BATCHES: f64 = 1.0 / 8.0;
const SHARE_BATCHES: f64 = 16.0;
/// The first share of a fragment that needs several full ones. To such a fragment, one more round trip matters little.
const FIRST_BATCHES_OF_MANY: f64 = FIRST_BATCHES / 8.0;
/// The most full replies for one share.
const CHUNKS_MAX: usize = 96;

/// A share of this width is unlikely to have two subjects.
const ONE_SUBJECT: f64 = 1e10;

/// Keys for which a look-up is faster than a fragment, which must be parsed: 128, with the usual size of batches.
fn lookup_keys(cx: Cx<'_>) -> usize {
    cx.full_rows().div_ceil(128)
}

/// The ids of keys and the text of a request, which has 1 MiB at most, and the steps of a star.
const IDS_MAX: usize = 32_768;
const TEXT_BYTES_MAX: usize = 64 << 10;
const STEPS_MAX: usize = 16;

/// Patterns with the same subject.
#[derive(Clone)]
pub struct Star {
    /// The steps of its join that it replaces.
    pub steps: Bits,
    subject: Slot,
    /// Its predicates are constants. Otherwise it must not run without keys: `?s ?p <o>` would read the object space.
    has_predicate: bool,
    text: String,
    /// ORDER BY and LIMIT, if the fragment is a whole join of which only the first rows are needed.
    top: String,
    /// Of the filters in its text.
    weight: usize,
    vars: Bits,
    /// The rows that are expected for a key.
    fanout: f64,
    /// The facts that are read without keys.
    facts: f64,
}

impl Star {
    /// One pattern as a fragment; none if a look-up is better.
    pub fn of(cx: Cx<'_>, triple: &Triple, keys: &Batch) -> Result<Option<Star>> {
        let is_small = match triple.slots[0].is_given(&keys.vars()) {
            true => keys.len <= lookup_keys(cx),
            false => triple.slots[2].var().is_none() && triple.facts(cx) <= lookup_keys(cx) as f64,
        };
        if is_small { Ok(None) } else { Star::begin(cx, triple, &keys.vars()) }
    }

    fn begin(cx: Cx<'_>, triple: &Triple, bound: &Bits) -> Result<Option<Star>> {
        // An object without a predicate is found in the object space.
        if cx.data.fragments().is_none() || triple.slots.map(|slot| slot.is_given(bound)) == [false, false, true] {
            return Ok(None);
        }
        let (text, fanout) = (cx.pattern_text(triple, &name)?, triple.fanout(cx, bound));
        let star = Star {
            steps: Bits::default(),
            subject: triple.slots[0],
            has_predicate: triple.slots[1].var().is_none(),
            text,
            top: String::new(),
            weight: 0,
            vars: triple.vars(),
            fanout,
            facts: triple.facts(cx),
        };
        Ok(Some(star).filter(|star| star.text.len() <= TEXT_BYTES_MAX))
    }

    /// A step with the pending ones that can run in the same fragment; none if there are none.
    pub fn around(cx: Cx<'_>, join: &Join, first: usize, pending: &Bits, bound: &Bits) -> Result<Option<Star>> {
        // A read set needs the keys of each pattern.
        let (Action::Triple(triple), None) = (&join.steps[first].action, &cx.reads) else { return Ok(None) };
        let Some(mut star) = Star::begin(cx, triple, bound)? else { return Ok(None) };
        star.steps.insert(first);
        let alone = star.text.len();
        for i in pending.without(first).iter() {
            if star.steps.iter().count() == STEPS_MAX {
                break;
            }
            if let Action::Triple(other) = &join.steps[i].action
                && star.takes(other)
                && triple.slots[1].var().is_none()
                && star.add(&cx.pattern_text(other, &name)?)
            {
                star.fanout *= other.fanout(cx, &(bound | &star.vars)).max(0.5);
                star.facts *= other.fanout(cx, &star.vars).max(1.0);
                star.vars |= &other.vars();
                star.steps.insert(i);
            }
        }
        for i in (pending - &star.steps).iter().take(4 * STEPS_MAX) {
            if join.steps[i].is_ready(&(bound | &star.vars), &(pending - &star.steps)) {
                star.add_condition(cx, i, &join.steps[i], bound)?;
            }
        }
        if let Some(sort) = join.top.as_ref().filter(|sort| sort.keys.len() <= STEPS_MAX)
            && bound.is_empty()
            && star.steps == join.all()
        {
            let key =
                |(var, descends): &(Var, bool)| format!("{}(?{}) ", if *descends { "DESC" } else { "ASC" }, name(*var));
            star.top = format!(" ORDER BY {}LIMIT {}", sort.keys.iter().map(key).collect::<String>(), sort.limit);
            star.fanout = star.fanout.min(FIRST_BATCHES * cx.full_rows() as f64);
        }
        Ok(Some(star).filter(|star| star.text.len() + star.top.len() > alone))
    }

    fn takes(&self, triple: &Triple) -> bool {
        triple.slots[0] == self.subject && triple.slots[1].var().is_none()
    }

    fn add(&mut self, text: &str) -> bool {
        let fits = self.text.lines().count() < STEPS_MAX && self.text.len() + text.len() <= TEXT_BYTES_MAX;
        if fits {
            self.text += " .\n";
            self.text += text;
        }
        fits
    }

    fn add_condition(&mut self, cx: Cx<'_>, position: usize, step: &Step, bound: &Bits) -> Result<()> {
        let others = &step.mentions - &self.vars;
        match &step.action {
            // The step stays pending, for the rows whose terms the view lacks.
            Action::Filter(condition) if others.is_empty() => {
                if let Some(filter) = &condition.for_views
                    && self.weight + filter.weight <= PIECE_WEIGHT_MAX
                    && self.add(&filter.text)
                {
                    self.weight += filter.weight;
                }
            }
            Action::Correlated { pattern, mode: Mode::Exists(exists), .. } if !others.meets(bound) => {
                let keyword = if *exists { "EXISTS" } else { "NOT EXISTS" };
                if let [Step { action: Action::Triple(triple), .. }] = &pattern.steps[..]
                    && self.takes(triple)
                    && self.add(&format!("FILTER {keyword} {{ {} }}", cx.pattern_text(triple, &name)?))
                {
                    self.steps.insert(position);
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub fn join(self, cx: Cx<'_>, batch: Batch, needed: Bits) -> Rows<'_> {
        later(async move {
            let on = &batch.vars() & &self.vars;
            let vars = &(&needed - &batch.vars()) | &on;
            if batch.len > lookup_keys(cx) && !on.is_empty() && self.top.is_empty() && self.has_predicate {
                let key = Key { of: Of::Star(self.text.clone()), on: on.clone(), vars: &vars & &self.vars };
                // Keys without the subject go to all partitions.
                let by_keys = batch.len as f64 * key_work(cx) * if self.subject.is_given(&on) { 1.5 } else { 4.0 };
                let all = || self.whole(cx, &vars & &self.vars);
                if let Some(cached) = cx.caches.get(cx, key, Some([by_keys, self.facts]), all).await? {
                    return Ok(cached.join(cx, batch, needed));
                }
            }
            let table = Table::new(batch, &on);
            Ok(join_with(cx, self.matches(cx, table.keys(), vars), table, needed))
        })
    }

    /// Its rows without any keys.
    fn whole<'a>(&self, cx: Cx<'a>, vars: Bits) -> Rows<'a> {
        Star { fanout: self.facts, ..self.clone() }.matches(cx, Batch::of(1), vars)
    }

    /// Distinct keys, each with the values of `vars` in its matches.
    pub fn matches(self, cx: Cx<'_>, keys: Batch, vars: Bits) -> Rows<'_> {
        Box::pin(try_fn_stream(move |out| async move {
            let views = cx.data.fragments().expect("a star is made only if there are");
            let returned: Vec<Var> = (&(&vars & &self.vars) - &keys.vars()).iter().collect();
            let counted = vars.contains(WEIGHT) && !self.vars.is_subset(&vars);
            if keys.is_unit() {
                cx.expected.fetch_max(self.fanout as usize, Relaxed);
            }
            let together = IDS_MAX / keys.columns.len().max(1);
            for first in (0..keys.len).step_by(together) {
                let keys = keys.slice(first..keys.len.min(first + together));
                let (mut fragment, subjects) = self.fragment(cx, &keys, &returned, counted)?;
                let expected = if counted && returned.is_empty() { 1.0 } else { self.fanout * keys.len as f64 };
                let full_rows = cx.full_rows() as f64;
                let share_rows = SHARE_BATCHES * full_rows;
                let few = full_rows * if expected > share_rows { FIRST_BATCHES_OF_MANY } else { FIRST_BATCHES };
                let mut wanted = if counted || cx.reads_all || keys.len > 1 { share_rows } else { few };
                let (mut from, mut width) =
                    (ALL_ID_PREFIXES.start, (ALL_ID_PREFIXES.end - ALL_ID_PREFIXES.start) as f64 * wanted / expected);
                while from < ALL_ID_PREFIXES.end {
                    fragment.share = [from, from.saturating_add((width as u64).max(1)).min(ALL_ID_PREFIXES.end)];
                    width = (fragment.share[1] - from) as f64;
                    // The rows of one subject cannot be split.
                    let (is_one, row_bytes) =
                        (width <= ONE_SUBJECT || matches!(subjects, Subjects::One(_)), 4 + 21 * returned.len());
                    let chunks_max =
                        CHUNKS_MAX.max(if is_one { cx.memory.max / row_bytes / cx.full_rows() } else { 0 });
                    let Some(chunks) = views.run(&fragment, subjects, chunks_max).await? else {
                        if is_one {
                            return Err(cx.memory.exceeded("the rows of a single subject"));
                        }
                        width /= 8.0;
                        continue;
                    };
                    let rows: usize = chunks.iter().map(|chunk| chunk.keys.len()).sum();
                    let mut held = cx.memory.hold("the rows of a piece");
                    held.resize(rows * row_bytes)?;
                    cx.facts.fetch_add(rows as u64, Relaxed);
                    if keys.is_unit() {
                        cx.expected.fetch_max(rows, Relaxed);
                    }
                    cx.ids.reserve(chunks.iter().map(|chunk| chunk.ids.len() / size_of::<TermId>()).sum());
                    for chunk in chunks {
                        out.emit(decode(cx, chunk, &keys, &returned)?).await;
                    }
                    wanted = share_rows.min(16.0 * wanted);
                    (from, width) = (fragment.share[1], width * (wanted / rows.max(1) as f64).min(256.0));
                }
            }
            Ok(())
        }))
    }

    fn fragment(&self, cx: Cx<'_>, keys: &Batch, returned: &[Var], counted: bool) -> Result<(Piece, Subjects)> {
        let terms: Vec<_> = keys.columns.iter().map(|(_, ids)| cx.ids.term_ids(ids)).collect::<Result<_>>()?;
        let ids: Vec<_> = (0..keys.len).flat_map(|row| terms.iter().map(move |terms| terms[row].0)).collect();
        let fragment = Piece {
            sparql: format!("SELECT * {{ {} }}{}", self.text, self.top),
            default_graphs: cx.default_graphs.listed().unwrap_or_default().to_vec(),
            named_graphs: cx.named_graphs.listed().map(<[_]>::to_vec),
            share: [ALL_ID_PREFIXES.start, ALL_ID_PREFIXES.end],
            given: keys.columns.iter().map(|(var, _)| name(*var)).collect(),
            numbers: (0..keys.len as u32).collect(),
            keys: ids.into_flattened().into(),
            returned: returned.iter().copied().map(name).collect(),
            counted,
        };
        let subjects = match self.subject {
            Slot::Constant(id) => Subjects::One(cx.ids.term_id(id)?),
            Slot::Var(var) => {
                keys.columns.iter().position(|(own, _)| *own == var).map_or(Subjects::All, Subjects::Given)
            }
        };
        Ok((fragment, subjects))
    }
}

pub(super) fn name(var: Var) -> String {
    format!("v{var}")
}

fn decode(cx: Cx<'_>, chunk: PieceRows, keys: &Batch, returned: &[Var]) -> Result<Batch> {
    let ids = cx.ids.number(chunk.ids.as_chunks().0.iter().copied().map(TermId))?;
    let mut batch = keys.gather(&chunk.keys);
    for (var, positions) in returned.iter().zip(chunk.columns) {
        batch = batch.with(*var, positions.into_iter().map(|i| ids[i as usize]).collect());
    }
    Ok(if chunk.counts.is_empty() { batch } else { batch.with(WEIGHT, chunk.counts) })
}
