//! Hash join on the values of two expressions.
//!
//! In `?a :code ?x . ?b :ref ?y FILTER(LCASE(?x) = LCASE(?y))`, the second pattern would pair each
//! row with each of its facts. Instead, the steps that the filter's other side depends on run once
//! by themselves, into a [table](super::hash_join) by the hash of that side. The filter still runs
//! on the pairs with equal hashes. If the table does not fit, those steps run for each batch, and
//! probe that.
//!
//! `=` is not transitive: a float is equal to all decimals that round to it. So a number has a
//! *coarse* hash, as a float, and a *fine* one, as a double. A float leaves the fine one unbound,
//! and so matches any.

use super::join::Routing;
use super::join_with;
use crate::Result;
use crate::context::Cx;
use crate::context::join_cache::{HashTable, Origin, TableKey, TableState};
use crate::context::slices::Slices;
use crate::context::table::Table;
use crate::plan::expression::Expression;
use crate::plan::{Action, Join, JoinCursor, JoinStep, Mode};
use crate::rows::batch::{Batch, KEY, Rows, Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::values::Scalar;
use async_fn_stream::try_fn_stream;
use beam_functions::{Cell, Number, Value};
use beam_wire::term::{InlineValue, Timestamp};
use foldhash::fast::FixedState;
use futures::{StreamExt, TryStreamExt};
use oxrdf::Term;
use std::hash::{BuildHasher, Hash};

/// The table pays if the next step would return this many times its own rows.
const PAIRS_PER_ROW_MIN: f64 = 2.0;
/// The units of a second in `beam-functions`.
const ATTOSECONDS: i128 = 10i128.pow(18);

pub struct EquiJoin<'a> {
    join: &'a Join,
    /// The steps of the side that is built.
    pub steps: Bits,
    probe: &'a Expression,
    build: &'a Expression,
    keys: [Var; 2],
}

impl<'a> EquiJoin<'a> {
    /// Returns the equi-join at a place in a join, or none unless the chosen step leads to the
    /// unbound side of an equality, and would multiply the rows on its way.
    pub fn at(cx: Cx<'_>, place: JoinCursor<'_, 'a>) -> Option<EquiJoin<'a>> {
        let JoinCursor { join, chosen, pending, bound, rows, .. } = place;
        let equalities = pending.iter().filter_map(|i| {
            if let Action::Filter(filter) = &join.steps[i].action {
                filter.equality.as_deref()
            } else {
                None
            }
        });
        equalities.flat_map(|equality| [(equality, 0), (equality, 1)]).find_map(
            |(equality, side)| {
                let (probe, build) = (&equality.sides[side], &equality.sides[1 - side]);
                let step = &join.steps[chosen];
                let multiplies = || {
                    step.cost(cx, bound, rows).rows
                        > PAIRS_PER_ROW_MIN * step.cost(cx, &Bits::default(), 1.0).rows
                };
                let is_due = probe.uses.vars.is_subset(bound)
                    && !build.uses.vars.meets(bound)
                    && multiplies();
                let steps = is_due.then(|| steps_of(cx, place, &build.uses.vars))??;
                steps.contains(chosen).then_some(EquiJoin {
                    join,
                    steps,
                    probe,
                    build,
                    keys: equality.keys,
                })
            },
        )
    }

    /// Returns the number of the equi-join in an analysis.
    pub fn number(&self) -> usize {
        self.build.number
    }

    pub fn run(self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let EquiJoin { join, steps, probe, build, keys } = self;
            let own = &join.mentioned_by(&steps) | &Bits::from_iter(keys);
            for part in with_hashes(cx, probe, keys, batch).await?.split(&own) {
                let on = &part.vars() & &own;
                let vars = &(&needed.without(WEIGHT) & &own) | &on;
                let side = || {
                    join.run_steps(cx, Batch::of(1), steps.clone(), &vars, Routing::Side)
                        .and_then(move |rows| with_hashes(cx, build, keys, rows))
                        .boxed()
                };
                let key = TableKey {
                    origin: Origin::Equality(build.number, steps.clone()),
                    on,
                    vars: vars.clone(),
                };
                let table = match cx.table_state(&key) {
                    TableState::Unavailable => None,
                    _ => HashTable::get(cx, &key, true, || Ok(side())).await?,
                };
                let mut pairs = match table {
                    Some(table) => table.join(cx, part, needed.clone()),
                    None => join_with(cx, side(), Table::new(cx, part, &key.on), needed.clone()),
                };
                while let Some(batch) = pairs.try_next().await? {
                    out.emit(batch).await;
                }
            }
            Ok(())
        }))
    }
}

/// The pending steps that are connected with some unbound variables, with their filters. None if
/// they cannot run without the batch.
fn steps_of(
    cx: Cx<'_>,
    JoinCursor { join, pending, bound, .. }: JoinCursor<'_, '_>,
    vars: &Bits,
) -> Option<Bits> {
    let mut vars = vars.clone();
    let mut steps = Bits::default();
    let belongs = |step: &JoinStep, vars: &Bits| {
        // A step that only drops rows may as well run for the pairs. Any other one may bind what it
        // mentions.
        let only_drops = step.is_hint
            || matches!(
                step.action,
                Action::Filter(_) | Action::Correlated { mode: Mode::Exists(_), .. }
            );
        let is_ready =
            || !step.mentions.meets(bound) && (&step.needs | &step.binds).is_subset(vars);
        step.mentions.meets(vars)
            && !matches!(step.action, Action::Copy { .. })
            && (!only_drops || is_ready())
    };
    while let Some(i) =
        pending.iter().find(|i| !steps.contains(*i) && belongs(&join.steps[*i], &vars))
    {
        steps.insert(i);
        vars |= &(&join.steps[i].mentions - bound);
    }
    let stands_alone = |step: &JoinStep| {
        // The bound variables of a pattern become further keys. A transaction would then conflict
        // with more writes.
        let is_joined = step.triple().is_some() && !cx.has_read_set();
        (is_joined || !step.mentions.meets(bound))
            && (&step.after & pending).is_subset(&steps)
            && !step.is_volatile()
    };
    let is_possible = steps.iter().all(|i| stands_alone(&join.steps[i]));
    is_possible.then_some(steps)
}

/// Adds the two hashes of an expression, and drops the rows in which it fails.
async fn with_hashes(
    cx: Cx<'_>,
    expression: &Expression,
    keys: [Var; 2],
    batch: Batch,
) -> Result<Batch> {
    let ids = expression.ids(cx, &batch).await?;
    let mut hashes = Vec::from_iter(cx.values(&ids).await?.into_iter().map(of_scalar));
    let unknown = batch.rows_where(|row| hashes[row].is_none() && ids[row] != UNBOUND);
    let wanted =
        Batch::of(unknown.len()).with(KEY, unknown.iter().map(|row| ids[*row as usize]).collect());
    let mut slices = Slices::new(&wanted, Bits::from_iter([KEY]));
    while let Some((positions, terms)) = slices.next(cx).await? {
        for row in positions.map(|position| unknown[position] as usize) {
            let term = terms.term(ids[row])?;
            hashes[row] = Some(of_term(&term));
            cx.work_steps(Cell::Borrowed(term.as_ref()).steps()).await;
        }
    }
    let [coarse, fine] = [0, 1].map(|i| hashes.iter().flatten().map(|both| both[i]).collect());
    Ok(batch.filter(|row| hashes[row].is_some()).with(keys[0], coarse).with(keys[1], fine))
}

fn of_scalar(value: Scalar) -> Option<[Id; 2]> {
    Some(match value {
        Scalar::Term(id) => [hash(id), 0],
        Scalar::Value(InlineValue::Boolean(truth)) => [truth.into(), 0],
        Scalar::Value(InlineValue::Time(_, time)) => {
            [hash(i128::from(time.seconds - Timestamp::of_year(1).seconds)), 0]
        }
        _ => of_number(
            value.to_float()?,
            value.to_double()?,
            matches!(value, Scalar::Value(InlineValue::Float(_))),
        ),
    })
}

/// The same hashes for a term of any size.
fn of_term(term: &Term) -> [Id; 2] {
    match (Value::of(term), term) {
        (Some(Value::Number(number)), _) => {
            of_number(number.to_float(), number.to_double(), matches!(number, Number::Float(_)))
        }
        (Some(Value::Moment(moment)), _) => [hash(moment.place().div_euclid(ATTOSECONDS)), 0],
        (Some(Value::Duration(duration)), _) => [hash(duration.parts()), 0],
        (Some(Value::Boolean(truth)), _) => [truth.into(), 0],
        (None, Term::Triple(triple)) => [hash((&triple.subject, &triple.predicate)), 0],
        (None, _) => [hash(term), 0],
    }
}

fn of_number(float: f32, double: f64, is_float: bool) -> [Id; 2] {
    // Adding zero turns -0 into 0. A decimal that rounds to another float than its double does must
    // match both.
    let coarse = if float == double as f32 {
        hash((float + 0.0).to_bits())
    } else if float.is_nan() {
        0
    } else {
        UNBOUND
    };
    [coarse, if is_float { UNBOUND } else { hash((double + 0.0).to_bits()) }]
}

fn hash(value: impl Hash) -> Id {
    FixedState::default().hash_one(value) as Id >> 1
}
