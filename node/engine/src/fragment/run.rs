//! Runs a fragment on the data of a view.

use super::bloom;
use super::reduce::reduce;
use crate::Result;
use crate::batch::{Batch, KEY, Rows, UNDECIDED, Var, WEIGHT, coalesce};
use crate::bits::Bits;
use crate::compile::compile;
use crate::context::{Context, Cx, Options};
use crate::data::Data;
use crate::dataset::Dataset;
use crate::ids::{Id, UNBOUND};
use crate::plan::{Aggregation, Modifier, Node};
use crate::site::Site;
use crate::table::KeySet;
use crate::{QueryError, Text};
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use beam_wire::message::fragment::{FragmentOptions, FragmentRows};
use beam_wire::message::query::{Piece, PieceRows};
use beam_wire::{CallError, Code, TermId};
use futures::stream::{BoxStream, StreamExt, TryStreamExt};

/// If only one in so many of the first cells is a repetition, most terms of a full batch are different.
const REPEATED_ONE_IN: usize = 64;

/// Runs a fragment. `data` has only the subjects of its id range and partition.
pub fn execute_fragment<'a>(
    fragment: &'a Piece,
    wanted: &'a FragmentOptions,
    data: &'a dyn Data,
    options: Options,
) -> BoxStream<'a, Result<FragmentRows>> {
    Box::pin(try_fn_stream(move |out| async move {
        let query = Text::new(&fragment.sparql).fragment(&options.limits, &options.env).await?;
        let mut cx = Context::new(data, options, Dataset::of_fragment(fragment));
        cx.site = Site::Fragment;
        cx.is_confined_fragment = fragment.sparql.ends_with(crate::statistics::CONFINED);
        let compiled = compile(&mut cx, &query.algebra).await?;
        cx.reads_all = wanted.limit.is_none();
        let var = |name: &String| compiled.names.iter().position(|own| own == name).ok_or_else(invalid);
        let returned: Vec<Var> = fragment.returned.iter().map(var).collect::<Result<_>>()?;
        let mut bindings = Batch::of(fragment.numbers.len());
        let width = fragment.given.len();
        if fragment.keys.len() != bindings.len * width * size_of::<TermId>() {
            return Err(invalid());
        }
        for (i, name) in fragment.given.iter().enumerate() {
            let terms = fragment.keys.as_chunks().0.iter().skip(i).step_by(width).copied().map(TermId);
            let var = var(name).and_then(|var| if bindings.get(var).is_none() { Ok(var) } else { Err(invalid()) })?;
            bindings = bindings.with(var, cx.ids.number(terms)?);
        }
        if width > 0 {
            bindings = bindings.with(KEY, fragment.numbers.clone());
        }
        let rechecked: Vec<Var> = wanted.rechecked.iter().map(var).collect::<Result<_>>()?;
        let filters =
            wanted.filters.iter().map(|(name, filter)| Ok((var(name)?, &filter[..]))).collect::<Result<_>>()?;
        let aggregates = match &compiled.root {
            Node::Modified { modifier: Modifier::Group(group), .. } => {
                group.aggregates.iter().filter(|aggregation| aggregation.argument.is_some()).collect()
            }
            _ => Vec::new(),
        };
        let output = Output { returned, rechecked, filters, aggregates, is_counted: fragment.counted };
        let mut rows = output.rows(&cx, &compiled.root, bindings);
        let mut missing = wanted.limit.map_or(usize::MAX, |limit| limit as usize);
        while missing > 0
            && let Some(batch) = rows.try_next().await?
        {
            let [mut decided, undecided] = batch.by_decision();
            if decided.len > missing {
                decided = decided.slice(0..missing);
            }
            missing -= decided.len;
            for (batch, are_undecided) in [(decided, false), (undecided, true)] {
                if batch.len > 0 {
                    out.emit(FragmentRows {
                        rows: encode(&cx, &batch, &output.columns(are_undecided))?,
                        are_undecided,
                    })
                    .await;
                }
            }
        }
        Ok(())
    }))
}

/// What is sent of the rows of a fragment.
struct Output<'a> {
    returned: Vec<Var>,
    rechecked: Vec<Var>,
    filters: Vec<(Var, &'a [u8])>,
    aggregates: Vec<&'a Aggregation>,
    is_counted: bool,
}

impl<'a> Output<'a> {
    fn rows(&'a self, cx: Cx<'a>, root: &'a Node, bindings: Batch) -> Rows<'a> {
        let decided: Bits = self.returned.iter().copied().chain([KEY]).collect();
        let undecided: Bits = self.columns(true).into_iter().chain([KEY, UNDECIDED]).collect();
        let mut needed = if self.is_counted { undecided.with(WEIGHT) } else { undecided.clone() };
        self.aggregates.iter().for_each(|aggregation| needed |= &aggregation.reads());
        let consume = |rows: Rows<'a>| {
            let rows = rows.map(move |batch| without_filtered(cx, batch?, &self.filters)).boxed();
            let rows = match self.is_counted {
                true if !cx.reads_all => distinct(rows, &decided),
                true => reduce(cx, rows, [decided, undecided], &self.aggregates),
                false => rows,
            };
            coalesce(cx, rows, if cx.reads_all { cx.full_rows() } else { 1 })
        };
        match root {
            Node::Modified { input, modifier: modifier @ Modifier::Group(_), .. } if self.returned.is_empty() => {
                input.run_for(cx, modifier, bindings, &needed, consume)
            }
            Node::Modified { input, modifier: Modifier::Group(_), .. } => {
                input.run_into(cx, bindings, &needed, consume)
            }
            _ => root.run_into(cx, bindings, &needed, consume),
        }
    }

    fn columns(&self, are_undecided: bool) -> Vec<Var> {
        let parts = Vec::from_iter(self.aggregates.iter().map(|aggregation| aggregation.result));
        [&self.returned[..], if are_undecided { &self.rechecked } else { &parts }].concat()
    }
}

/// Passes on each decided row when it first comes, so that a limit ends the fragment early.
fn distinct<'a>(rows: Rows<'a>, vars: &Bits) -> Rows<'a> {
    let mut seen = KeySet::new(vars);
    let unseen = move |batch: Batch| {
        let [decided, mut rows] = batch.by_decision();
        rows.append(seen.unseen(&decided));
        let once = vec![1; rows.len];
        let vars = rows.vars().without(WEIGHT);
        rows.keep(&vars).with(WEIGHT, once)
    };
    rows.map_ok(unseen).boxed()
}

fn invalid() -> QueryError {
    CallError::never(Code::Invalid, "the variables of a fragment are not those of its patterns").into()
}

fn without_filtered(cx: Cx<'_>, mut batch: Batch, filters: &[(Var, &[u8])]) -> Result<Batch> {
    for (var, filter) in filters {
        let terms = cx.ids.term_ids(&batch.column(*var))?;
        batch = batch.filter(|row| bloom::may_contain(filter, &terms[row]));
    }
    Ok(batch)
}

fn encode(cx: Cx<'_>, batch: &Batch, returned: &[Var]) -> Result<PieceRows> {
    let (mut ids, mut columns) = (Vec::new(), Vec::new());
    for var in returned {
        let column = batch.column(*var);
        let (positions, listed) = dictionary(cx, &column);
        let first = ids.len() as u32;
        ids.extend(cx.ids.term_ids(&listed)?.into_iter().map(|term| term.0));
        columns.push(
            positions
                .into_iter()
                .zip(column.iter())
                .map(|(position, id)| if *id == UNBOUND { u32::MAX } else { first + position })
                .collect(),
        );
    }
    let keys = batch.get(KEY).map_or_else(|| vec![0; batch.len], <[_]>::to_vec);
    Ok(PieceRows {
        ids: ids.into_flattened().into(),
        keys,
        columns,
        counts: batch.get(WEIGHT).unwrap_or_default().to_vec(),
    })
}

/// The position of each cell of a column in a list of its terms, and that list. If its first terms rarely come again, only equal
/// neighbours share a position.
fn dictionary(cx: Cx<'_>, column: &[Id]) -> (Vec<u32>, Vec<Id>) {
    let mut listed = column.to_vec();
    listed.dedup();
    let numbered =
        |ids: &[Id]| KeySet::new(&Bits::from_iter([KEY])).insert(&Batch::of(ids.len()).with(KEY, ids.to_vec()));
    let probed = cx.sizes().limit(Size::ProbedCells, listed.len());
    if listed.len() > probed && numbered(&listed[..probed]).1.len() + probed / REPEATED_ONE_IN >= probed {
        let steps = std::iter::once(0).chain(column.windows(2).map(|pair| u32::from(pair[0] != pair[1])));
        let positions = steps.scan(0, |position, step| {
            *position += step;
            Some(*position)
        });
        return (positions.collect(), listed);
    }
    let (positions, firsts) = numbered(column);
    (positions, firsts.iter().map(|row| column[*row as usize]).collect())
}
