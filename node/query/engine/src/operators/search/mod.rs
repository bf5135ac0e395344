//! Full-text search: the property function `text:query` of Apache Jena.
//!
//! One fact with a literal is one document. For each predicate, a first round adds up the
//! statistics of all partitions, and a second one fetches their best hits with those weights.
//! Without an index, or while it is built, a [scan] gives the same hits.
//!
//! A search finds its hits for all bindings at once, and keeps them for later batches. Results that
//! are given before it only decide what its [limit] counts.
//! The literals of the hits may get a [highlight]. [`filters`] uses the same indexes for CONTAINS
//! and REGEX.

mod arguments;
pub mod filters;
mod highlight;
mod limit;
mod scan;

use crate::context::Cx;
use crate::context::slices::terms_of;
use crate::context::table::Table;
use crate::limits::lock;
use crate::limits::memory::Held;
use crate::plan::cost::Cost;
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::keys::KeySet;
use crate::rows::slot::Slot;
use crate::{QueryError, Result};
use arguments::Arguments;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::graphs::Graphs;
use beam_wire::message::search::{Hit, Search, SearchReply, TextQuery, TextStatistics};
use beam_wire::settings::{DEFAULT_GRAPH, IndexDefinition, RESERVED, TextIndex};
use beam_wire::term::InlineValue;
use foldhash::HashMap;
use highlight::Highlighter;
use limit::Limit;
use oxrdf::NamedNode;
use std::sync::{Arc, Mutex};

/// A search is taken to have so many hits. It costs the same whenever it runs, so it had best begin
/// its join.
const EXPECTED_HITS: f64 = 10.0;
/// The memory of a hit, with its copies in replies and while it is sorted.
const HIT_BYTES: usize = 3 * size_of::<Hit>();
/// Parsing a word of a search counts as the work of so many rows.
const ROWS_PER_WORD: usize = 256;

/// The term that a hit has for each result.
const PARTS: [fn(&Hit) -> TermId; TextSearch::RESULTS] = [
    |hit| hit.fact.subject,
    |hit| {
        TermId::of_value(InlineValue::Float(f32::from_bits(hit.score)))
            .expect("a float fits into an id")
    },
    |hit| hit.fact.object,
    |hit| if hit.fact.graph == TermId::DEFAULT_GRAPH { RESERVED.default } else { hit.fact.graph },
    |hit| hit.fact.predicate,
];

pub struct TextSearch {
    /// The first of subject, score, literal, graph and property.
    pub results: Vec<Slot>,
    pub arguments: Vec<Slot>,
    /// As in a triple pattern. The slot is a variable.
    pub graph: Option<Slot>,
    pub graphs: Graphs,
    /// The variables among its results that earlier patterns bind in every row, and those that they
    /// bind in some.
    pub given: Bits,
    pub observed: Bits,
    pub known: Mutex<HashMap<(Arguments, Limit), Arc<Hits>>>,
}

pub struct Hits {
    best: Vec<Hit>,
    /// How the predicates were searched.
    indexes: Vec<TextIndex>,
    _held: Held,
}

impl RowProvider for TextSearch {
    fn needs(&self) -> Bits {
        self.arguments.iter().filter_map(|slot| slot.var()).collect()
    }

    fn cost(&self, _: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let found = if self.results[0].is_given(bound) {
            rows.min(EXPECTED_HITS)
        } else {
            rows * EXPECTED_HITS
        };
        Cost { rows: found, work: rows + found }
    }

    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        let list = |slots: &[Slot]| {
            Ok::<_, QueryError>(
                slots.iter().map(|slot| printer.slot(*slot)).collect::<Result<Vec<_>>>()?.join(" "),
            )
        };
        Ok(format!("({}) text:query ({})", list(&self.results)?, list(&self.arguments)?))
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let keys = KeySet::new(&self.needs()).unseen(&input.rows);
        let given = self.given_results(input.on());
        Box::pin(try_fn_stream(move |out| async move {
            for key in keys.chunks(1) {
                let arguments = Arguments::of(terms_of(cx, &self.arguments, &key).await?)?;
                let limit = Limit::new(arguments.limit, given);
                let asked = (arguments, limit);
                let known = lock(&self.known).get(&asked).cloned();
                let hits = match known {
                    Some(hits) => hits,
                    None => Arc::new(self.search(cx, &asked.0, limit).await?),
                };
                if cx.resources.memory.can_spare(0) {
                    lock(&self.known).insert(asked.clone(), hits.clone());
                }
                let shows_literals = self.results.len() > Self::LITERAL && !hits.best.is_empty();
                let highlighter = if shows_literals {
                    Highlighter::new(cx, &asked.0, &hits.indexes).await?
                } else {
                    None
                };
                for hits in hits.best.chunks(cx.setup.batch_rows) {
                    cx.work(hits.len()).await;
                    let literals = match &highlighter {
                        Some(highlighter) => Some(Box::pin(highlighter.literals(cx, hits)).await?),
                        None => None,
                    };
                    out.emit(self.bind(cx, key.gather(&vec![0; hits.len()]), hits, literals)?)
                        .await;
                }
            }
            Ok(())
        }))
    }
}

impl TextSearch {
    /// The results that it can have.
    pub const RESULTS: usize = 5;
    const SUBJECT: usize = 0;
    const LITERAL: usize = 2;
    const GRAPH: usize = 3;
    const PROPERTY: usize = 4;

    /// Refuses wrong arguments before the query runs, if all are constants.
    pub fn check(arguments: Vec<oxrdf::Term>) -> Result<()> {
        Arguments::of(arguments).map(drop)
    }

    /// Which results are chosen before the search, in rows that bind these variables.
    fn given_results(&self, bound: &Bits) -> [bool; Self::RESULTS] {
        let vars = &self.given | &(&self.observed & bound);
        let mut given =
            std::array::from_fn(|i| self.results.get(i).is_some_and(|slot| slot.is_given(&vars)));
        given[Self::GRAPH] |= self.graph.is_some();
        given
    }

    async fn search(&self, cx: Cx<'_>, arguments: &Arguments, limit: Limit) -> Result<Hits> {
        let defined = cx.data.indexes(true).await?.into_iter().filter_map(IndexDefinition::text);
        let indexes = arguments.indexes(&Vec::from_iter(defined));
        if let Some(reads) = &cx.state.reads {
            let all_of = |index: &TextIndex| Pattern {
                subject: None,
                predicate: Some(index.predicate),
                object: None,
                graph: GraphPattern::Any,
            };
            let patterns =
                indexes.iter().map(|(index, _)| all_of(index)).chain(TextIndex::patterns());
            patterns.for_each(|pattern| lock(reads).record(&pattern));
        }
        let graphs = match arguments
            .graph
            .map(|only| if only == RESERVED.default { TermId::DEFAULT_GRAPH } else { only })
        {
            Some(only) => Vec::from_iter(self.graphs.contains(&only).then_some(only)),
            None => self.graphs.ids(),
        };
        // One hit more than fits ends the query below.
        let fetched_max = limit.of_one_property().min(cx.resources.memory.max / HIT_BYTES + 1);
        let is_merged = self.graph.is_none() && self.results.len() <= Self::GRAPH;
        let mut held = cx.resources.memory.hold("the hits of text:query");
        let bytes_of = |hits: &[Hit]| {
            size_of::<(Arguments, Hits)>() + arguments.text.len() + hits.len() * HIT_BYTES
        };
        let mut best = Vec::new();
        for &(index, is_defined) in &indexes {
            let query = arguments.query(index.analyzer)?;
            let search = Search {
                index,
                graphs: graphs.clone(),
                query: TextQuery::Lucene(arguments.text.clone()),
                language: arguments.language.clone(),
                is_merged,
                limit: fetched_max as u64,
                statistics: (!query.is_weighted()).then(TextStatistics::default),
            };
            let may_use = is_defined && query.suits_an_index();
            let indexed = if may_use { in_index(cx, search.clone()).await? } else { None };
            cx.note(if indexed.is_some() { "text index" } else { "text scan" });
            let mut hits = match indexed {
                Some(hits) => hits,
                None => Box::pin(scan::scan(cx, &search, &query)).await?,
            };
            cx.work(best.len() + hits.len() + ROWS_PER_WORD * query.len()).await;
            Hit::keep_best(&mut hits, fetched_max, is_merged);
            best.append(&mut hits);
            held.resize(bytes_of(&best))?;
            limit.apply(&mut best);
        }
        best.shrink_to_fit();
        held.resize(bytes_of(&best))?;
        Ok(Hits {
            best,
            indexes: indexes.into_iter().map(|(index, _)| index).collect(),
            _held: held,
        })
    }

    /// `highlighted` takes the place of the stored literals.
    fn bind(
        &self,
        cx: Cx<'_>,
        rows: Batch,
        hits: &[Hit],
        highlighted: Option<Vec<Id>>,
    ) -> Result<Batch> {
        if self.results.len() > Self::GRAPH {
            // No view has the text of this name.
            cx.ids.add(NamedNode::new_unchecked(DEFAULT_GRAPH))?;
        }
        let slots = self
            .results
            .iter()
            .copied()
            .zip(PARTS)
            .chain(self.graph.map(|graph| (graph, PARTS[Self::GRAPH])));
        let columns = slots.map(|(slot, part)| Ok((slot, cx.ids.number(hits.iter().map(part))?)));
        let mut columns = columns.collect::<Result<Vec<_>>>()?;
        if let Some(literals) = highlighted {
            columns[Self::LITERAL].1 = literals;
        }
        Ok(Slot::bind_all(rows, columns))
    }
}

/// The best hits of each partition; none if one of them is not ready.
async fn in_index(cx: Cx<'_>, mut search: Search) -> Result<Option<Vec<Hit>>> {
    loop {
        let mut statistics = TextStatistics::default();
        let mut hits = Vec::new();
        for reply in cx.data.search_texts(&search).await? {
            match reply {
                SearchReply::Hits(more) => hits.extend(more),
                SearchReply::Statistics(more) => statistics.add(&more),
                SearchReply::Unready => return Ok(None),
            }
        }
        if search.statistics.replace(statistics).is_some() {
            cx.count_facts(hits.len());
            return Ok(Some(hits));
        }
    }
}
