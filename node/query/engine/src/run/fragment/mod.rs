//! Runs a fragment on the data of a view.

pub mod reduce;
pub mod select;

use crate::algebra::parse::Text;
use crate::algebra::rewrite::Optimization;
use crate::compile::{Compiled, compile};
use crate::context::centre::Centre;
use crate::context::streams::coalesce;
use crate::context::{Context, Cx, Options, Shared};
use crate::data::Data;
use crate::data::dataset::Dataset;
use crate::data::site::Site;
use crate::limits::bloom;
use crate::operators::fragment::encode::encode;
use crate::operators::parallel::Stage;
use crate::plan::{Aggregation, Modifier, Node};
use crate::rows::batch::{Batch, KEY, Rows, UNDECIDED, Var, WEIGHT, later};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use crate::{QueryError, Result};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_wire::message::fragment::FragmentRows;
use beam_wire::message::query::Piece;
use beam_wire::message::request::{FragmentReply, FragmentRequest};
use beam_wire::{CallError, Code, TermId};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use reduce::Partials;
use select::send_select;

/// Runs a fragment. `data` has only the centres of its id range and partition.
pub fn execute_fragment<'a>(
    request: &'a FragmentRequest,
    data: &'a dyn Data,
    mut options: Options,
) -> BoxStream<'a, Result<FragmentReply>> {
    Box::pin(try_fn_stream(move |out| async move {
        let piece = &request.fragment;
        let query = Text::new(&piece.sparql).fragment(&options.limits, &options.env).await?;
        // A text index is partitioned by its literals.
        options.disabled.push(Optimization::TextFilters);
        let mut cx = Context::new(data, options, Dataset::of_fragment(piece));
        cx.setup.site = if request.options.is_select { Site::View } else { Site::Fragment };
        cx.setup.is_confined_fragment =
            piece.sparql.ends_with(crate::context::statistics::CONFINED);
        cx.setup.centre =
            request.options.centre.clone().map(|name| Centre { name, left_out: Vec::new() });
        let mut compiled = compile(&mut cx, &query.algebra).await?;
        if request.options.is_set {
            compiled.root.read_as_set();
        }
        cx.setup.reads_all = request.wanted.limit.is_none();

        let Shared { setup, ids, .. } = &mut *cx;
        if let Some(centre) = &mut setup.centre {
            let left_out = left_out(data, &compiled, piece, &centre.name);
            centre.left_out = ids.number(left_out.iter().copied())?;
            centre.left_out.sort_unstable();
            if !left_out.is_empty() {
                out.emit(FragmentReply::LeftOut(left_out)).await;
            }
        }
        if request.options.is_select {
            return send_select(&cx, &compiled, &out).await;
        }
        send_star(&cx, &compiled, request, &out).await
    }))
}

pub type Out = TryStreamEmitter<FragmentReply, QueryError>;

/// The frequent objects that the incoming patterns could meet.
fn left_out(data: &dyn Data, compiled: &Compiled, piece: &Piece, centre: &str) -> Vec<TermId> {
    let is_read =
        |predicate| compiled.incoming.iter().any(|read| read.is_none_or(|read| read == predicate));
    let pairs = data.frequent_objects().into_iter().filter(|[_, predicate]| is_read(*predicate));
    let mut objects = Vec::from_iter(pairs.map(|[object, _]| object));
    objects.dedup();
    // The keys of other objects may have gone to a replica.
    if let Some(column) = piece.given.iter().position(|name| name == centre) {
        objects.retain(|object| key_column(piece, column).any(|key| key == *object));
    }
    objects
}

fn key_column(piece: &Piece, column: usize) -> impl Iterator<Item = TermId> {
    piece.keys.as_chunks().0.iter().skip(column).step_by(piece.given.len()).copied().map(TermId)
}

async fn send_star(
    cx: Cx<'_>,
    compiled: &Compiled,
    request: &FragmentRequest,
    out: &Out,
) -> Result<()> {
    let output = Output::of(compiled, request)?;
    let partials = (output.is_counted && cx.setup.reads_all)
        .then(|| Partials::new(output.vars(), &output.aggregates));
    let mut rows = output.rows(
        cx,
        &compiled.root,
        partials.as_ref(),
        bindings(cx, compiled, &request.fragment)?,
    );
    let mut missing = request.wanted.limit.map_or(usize::MAX, |limit| limit as usize);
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
                let rows = encode(cx, &batch, &output.columns(are_undecided))?;
                out.emit(FragmentReply::Rows(FragmentRows { rows, are_undecided })).await;
            }
        }
    }
    Ok(())
}

/// The keys of a request, with their numbers.
fn bindings(cx: Cx<'_>, compiled: &Compiled, piece: &Piece) -> Result<Batch> {
    let mut bindings = Batch::of(piece.numbers.len());
    if piece.keys.len() != bindings.len * piece.given.len() * size_of::<TermId>() {
        return Err(invalid());
    }
    for (column, name) in piece.given.iter().enumerate() {
        let var = var_of(compiled, name)?;
        if bindings.get(var).is_some() {
            return Err(invalid());
        }
        bindings = bindings.with(var, cx.ids.number(key_column(piece, column))?);
    }
    Ok(if piece.given.is_empty() { bindings } else { bindings.with(KEY, piece.numbers.clone()) })
}

fn var_of(compiled: &Compiled, name: &str) -> Result<Var> {
    compiled.names.iter().position(|own| own == name).ok_or_else(invalid)
}

/// What is sent of the rows of a fragment.
struct Output<'a> {
    returned: Vec<Var>,
    rechecked: Vec<Var>,
    filters: Vec<(Var, &'a [u8])>,
    aggregates: Vec<&'a Aggregation>,
    is_counted: bool,
}

/// What the thread that has found a batch does with it.
#[derive(Clone, Copy)]
struct Preparation<'a> {
    filters: &'a [(Var, &'a [u8])],
    /// The groups of the fragment; none unless all rows are counted.
    partials: Option<&'a Partials<'a>>,
}

impl Stage for Preparation<'_> {
    type Output = Batch;

    fn row_weight(self) -> usize {
        self.filters.len() + self.partials.map_or(0, Partials::row_weight)
    }

    fn run<'m>(self, cx: Cx<'m>, batch: Batch) -> Rows<'m>
    where
        Self: 'm,
    {
        later(async move {
            let batch = without_filtered(cx, batch, self.filters)?;
            let batches = match self.partials {
                Some(partials) => partials.of_batch(cx, batch).await?,
                None => vec![batch],
            };
            Ok(stream::iter(batches).map(Ok).boxed())
        })
    }
}

impl<'a> Output<'a> {
    fn of(compiled: &'a Compiled, request: &'a FragmentRequest) -> Result<Output<'a>> {
        let vars = |names: &[String]| {
            names.iter().map(|name| var_of(compiled, name)).collect::<Result<Vec<Var>>>()
        };
        let filters = request
            .wanted
            .filters
            .iter()
            .map(|(name, filter)| Ok((var_of(compiled, name)?, &filter[..])));
        let aggregates = match &compiled.root {
            Node::Modified { modifier: Modifier::Group(group), .. } => &group.aggregates[..],
            _ => &[],
        };
        Ok(Output {
            returned: vars(&request.fragment.returned)?,
            rechecked: vars(&request.wanted.rechecked)?,
            filters: filters.collect::<Result<_>>()?,
            aggregates: aggregates
                .iter()
                .filter(|aggregation| aggregation.argument.is_some())
                .collect(),
            is_counted: request.fragment.counted,
        })
    }

    /// The variables of the decided rows, and those of the undecided ones.
    fn vars(&self) -> [Bits; 2] {
        let decided = self.returned.iter().copied().chain([KEY]).collect();
        [decided, self.columns(true).into_iter().chain([KEY, UNDECIDED]).collect()]
    }

    fn rows(
        &'a self,
        cx: Cx<'a>,
        root: &'a Node,
        partials: Option<&'a Partials<'a>>,
        bindings: Batch,
    ) -> Rows<'a> {
        let [decided, undecided] = self.vars();
        let mut needed = if self.is_counted { undecided.with(WEIGHT) } else { undecided };
        self.aggregates.iter().for_each(|aggregation| needed |= &aggregation.reads());
        let stage = Preparation { filters: &self.filters, partials };
        let consume = |rows: Rows<'a>| {
            let rows = match partials {
                Some(partials) => partials.merge(cx, rows),
                None if self.is_counted => distinct(rows, &decided),
                None => rows,
            };
            coalesce(cx, rows, if cx.setup.reads_all { cx.full_rows() } else { 1 })
        };
        match root {
            Node::Modified { input, modifier: modifier @ Modifier::Group(_), .. }
                if self.returned.is_empty() =>
            {
                input.run_for(cx, modifier, bindings, &needed, stage, consume)
            }
            Node::Modified { input, modifier: Modifier::Group(_), .. } => {
                input.run_into(cx, bindings, &needed, stage, consume)
            }
            _ => root.run_into(cx, bindings, &needed, stage, consume),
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
    CallError::never(Code::Invalid, "the variables of a fragment are not those of its patterns")
        .into()
}

fn without_filtered(cx: Cx<'_>, mut batch: Batch, filters: &[(Var, &[u8])]) -> Result<Batch> {
    for (var, filter) in filters {
        let terms = cx.ids.term_ids(&batch.column(*var))?;
        batch = batch.filter(|row| bloom::may_contain(filter, bloom::hash(&terms[row])));
    }
    Ok(batch)
}
