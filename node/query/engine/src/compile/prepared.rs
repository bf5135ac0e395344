//! Compiles patterns that their caller runs again and again, with bindings of its own. More can be
//! added at any time.

use super::Compiler;
use super::exists::Outer;
use crate::algebra::parse::empty_query;
use crate::context::statistics::{Estimated, PatternStatistics};
use crate::context::vocabulary::Sight;
use crate::context::{Context, Cx, Options};
use crate::data::dataset::Dataset;
use crate::data::remote::Remote;
use crate::data::source::{Found, Source};
use crate::limits::memory::Held;
use crate::limits::meter::Meter;
use crate::plan::Join;
use crate::rows::batch::{UNDECIDED, Var};
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use beam_sparql::algebra::Pattern;
use beam_wire::{CallError, Term, TermId, fact};
use foldhash::HashMap;
use futures::future::BoxFuture;
use oxrdf::Variable;
use std::collections::BTreeMap;
use std::result;

/// A pattern, and the variables that count as constants in it, as those around an EXISTS do.
#[derive(Debug)]
pub struct Parameterized {
    pub pattern: Pattern,
    pub given: Vec<Variable>,
    pub sight: Sight,
}

/// The patterns of one context so far. A name has the same variable in all of them.
pub struct Prepared {
    numbering: Numbering,
    held: Vec<Held>,
}

/// What a compiler has numbered.
#[derive(Clone)]
struct Numbering {
    names: Vec<String>,
    scope: HashMap<Variable, Var>,
    triples: Vec<Estimated>,
    operators: usize,
}

impl Prepared {
    pub fn new() -> Prepared {
        let names = vec![String::new(); UNDECIDED + 1];
        let numbering =
            Numbering { names, scope: HashMap::default(), triples: Vec::new(), operators: 0 };
        Prepared { numbering, held: Vec::new() }
    }

    pub fn var(&mut self, variable: &Variable) -> Var {
        let Numbering { names, scope, .. } = &mut self.numbering;
        *scope.entry(variable.clone()).or_insert_with(|| {
            names.push(variable.as_str().into());
            names.len() - 1
        })
    }

    /// Returns the join of each pattern, or its mistake. The context gets their statistics.
    pub async fn add(
        &mut self,
        cx: Cx<'_>,
        patterns: &[&Parameterized],
    ) -> Result<Vec<Result<Join>>> {
        let mut meter = cx.meter("the steps of its plan");
        let (joins, numbering) =
            meter.run(|meter| self.numbering.clone().compile(cx, patterns, meter)).await?;
        self.held.push(meter.into_held());

        let new = &numbering.triples[self.numbering.triples.len()..];
        if !new.is_empty() {
            cx.setup.statistics.append(PatternStatistics::of(cx, new).await?);
        }
        self.numbering = numbering;
        Ok(joins)
    }
}

/// The mistakes that [`Prepared::add`] would find with any data, by the positions of their
/// patterns.
pub fn mistakes(
    patterns: &[&Parameterized],
    meter: &Meter<'_>,
) -> Result<BTreeMap<usize, QueryError>> {
    let (limits, env) = meter.limits();
    let options = Options::new(env, limits.clone());
    let data = Remote {
        source: &NoFacts,
        facts_max: options.limits.facts_max,
        sizes: options.env.sizes().clone(),
    };
    let dataset = Dataset::of(&empty_query(None), &options.limits);
    let cx = Box::new(Context::new(&data, options, dataset));

    let reserved = meter.reserved();
    let (joins, _) = Prepared::new().numbering.compile(&cx, patterns, meter)?;
    meter.set_reserved(reserved);
    Ok(joins
        .into_iter()
        .enumerate()
        .filter_map(|(position, join)| Some((position, join.err()?)))
        .collect())
}

/// An empty database.
struct NoFacts;

impl Source for NoFacts {
    fn lookup(
        &self,
        _: Vec<fact::Pattern>,
        _: usize,
    ) -> BoxFuture<'_, result::Result<Found, CallError>> {
        Box::pin(async { Ok(Found { facts: Vec::new(), complete: true }) })
    }

    fn terms(
        &self,
        _: Vec<TermId>,
    ) -> BoxFuture<'_, result::Result<Vec<(TermId, Term)>, CallError>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

impl Numbering {
    fn compile(
        self,
        cx: Cx<'_>,
        patterns: &[&Parameterized],
        meter: &Meter<'_>,
    ) -> Result<(Vec<Result<Join>>, Numbering)> {
        let query = &empty_query(None);
        let Numbering { names, scope, triples, operators } = self;
        let mut compiler =
            Compiler { names, scope, triples, operators, ..Compiler::new(cx, query, meter) };

        let mut joins = Vec::new();
        for Parameterized { pattern, given, sight } in patterns {
            compiler.sight = *sight;
            let certain = Bits::from_iter(given.iter().map(|variable| compiler.var(variable)));
            match compiler
                .within(Outer { maybe: certain.clone(), certain }, |this| this.pattern(pattern))
            {
                Ok(block) => joins.push(Ok(compiler.join(block))),
                Err(error) if error.is_mistake() => joins.push(Err(error)),
                Err(error) => return Err(error),
            }
        }

        let Compiler { names, scope, triples, operators, .. } = compiler;
        Ok((joins, Numbering { names, scope, triples, operators }))
    }
}
