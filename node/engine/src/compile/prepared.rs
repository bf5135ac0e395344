//! Compiles patterns that their caller runs again and again, with bindings of its own.

use super::Compiler;
use super::exists::Outer;
use crate::batch::{Var, rows_for};
use crate::bits::Bits;
use crate::context::Context;
use crate::plan::Join;
use crate::statistics::Statistics;
use crate::{Held, Result};
use beam_sparql::algebra::{Pattern, Query};
use foldhash::HashMap;
use oxrdf::Variable;

/// A pattern, and the variables that count as constants in it, as those around an EXISTS do.
#[derive(Debug)]
pub struct Parameterized {
    pub pattern: Pattern,
    pub given: Vec<Variable>,
}

pub struct Prepared {
    /// One for each pattern.
    pub joins: Vec<Join>,
    /// A name has the same number in all of them.
    pub vars: HashMap<Variable, Var>,
    _held: Held,
}

/// Only the dataset of the query counts. The context gets the statistics of all patterns.
pub async fn prepare(cx: &mut Context<'_>, query: &Query, patterns: &[Parameterized]) -> Result<Prepared> {
    let mut meter = cx.meter("the steps of its plan");
    let compiling = meter.run(|meter| {
        let mut compiler = Compiler::new(cx, query, meter);
        let mut joins = Vec::new();
        for Parameterized { pattern, given } in patterns {
            let certain = Bits::from_iter(given.iter().map(|variable| compiler.var(variable)));
            let block = compiler.within(Outer { maybe: certain.clone(), certain }, |this| this.pattern(pattern))?;
            joins.push(compiler.join(block));
        }
        Ok((joins, compiler.scope, compiler.triples))
    });
    let (joins, vars, triples) = compiling.await?;
    let _held = meter.into_held();
    cx.batch_rows = rows_for(cx, joins.iter().map(|join| join.mentions.iter().count()).max().unwrap_or_default());
    cx.reads_all = true;
    cx.statistics = Statistics::of(cx, &triples).await?;
    Ok(Prepared { joins, vars, _held })
}
