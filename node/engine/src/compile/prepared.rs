//! Compiles patterns that their caller runs again and again, with bindings of its own. More can be added at any time.

use super::Compiler;
use super::exists::Outer;
use crate::batch::{UNDECIDED, Var};
use crate::bits::Bits;
use crate::context::Cx;
use crate::meter::Meter;
use crate::plan::Join;
use crate::statistics::{Estimated, Statistics};
use crate::task::empty_query;
use crate::{Held, Result};
use beam_sparql::algebra::Pattern;
use foldhash::HashMap;
use oxrdf::Variable;

/// A pattern, and the variables that count as constants in it, as those around an EXISTS do.
#[derive(Debug)]
pub struct Parameterized {
    pub pattern: Pattern,
    pub given: Vec<Variable>,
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
        let numbering = Numbering { names, scope: HashMap::default(), triples: Vec::new(), operators: 0 };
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
    pub async fn add(&mut self, cx: Cx<'_>, patterns: &[&Parameterized]) -> Result<Vec<Result<Join>>> {
        let mut meter = cx.meter("the steps of its plan");
        let (joins, numbering) = meter.run(|meter| self.numbering.clone().compile(cx, patterns, meter)).await?;
        self.held.push(meter.into_held());

        let new = &numbering.triples[self.numbering.triples.len()..];
        if !new.is_empty() {
            cx.statistics.append(Statistics::of(cx, new).await?);
        }
        self.numbering = numbering;
        Ok(joins)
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
        let mut compiler = Compiler { names, scope, triples, operators, ..Compiler::new(cx, query, meter) };

        let mut joins = Vec::new();
        for Parameterized { pattern, given } in patterns {
            let certain = Bits::from_iter(given.iter().map(|variable| compiler.var(variable)));
            match compiler.within(Outer { maybe: certain.clone(), certain }, |this| this.pattern(pattern)) {
                Ok(block) => joins.push(Ok(compiler.join(block))),
                Err(error) if error.is_mistake() => joins.push(Err(error)),
                Err(error) => return Err(error),
            }
        }

        let Compiler { names, scope, triples, operators, .. } = compiler;
        Ok((joins, Numbering { names, scope, triples, operators }))
    }
}
