//! Compiles property paths with a closure or a negation. The others have been
//! [rewritten](crate::algebra::rewrite) as triples.

use super::Compiler;
use super::block::Block;
use super::patterns::vars_of;
use crate::Result;
use crate::plan::{Action, Edge, Path, Triple};
use crate::rows::bits::Bits;
use crate::schema::rules::Tier;
use crate::schema::unfold::Unfolder;
use beam_sparql::algebra::{Expression, Name, Path as P, TermPattern, TriplePattern};
use oxrdf::{NamedNode, Variable};

/// How a part of a path reads facts.
#[derive(Clone, Copy)]
struct Reading {
    inverse: bool,
    inferred: Option<Tier>,
}

impl Reading {
    fn at(self, tier: Tier) -> Reading {
        Reading { inferred: self.inferred.and(Some(tier)), ..self }
    }
}

impl Compiler<'_> {
    /// Without a tier of inferred facts, the path follows only stated ones.
    pub(super) fn path(
        &mut self,
        ends: [&TermPattern; 2],
        expression: &P,
        inferred: Option<Tier>,
    ) -> Result<Block> {
        if let P::Except(iris) = expression {
            return self.other_predicates(ends, iris);
        }
        let mut block = Block::default();
        self.bind_graph(&mut block)?;
        let first = block.steps.len();
        let mut path = Path {
            text: self.label(expression),
            ends: [self.slot(&mut block, ends[0])?, self.slot(&mut block, ends[1])?],
            may_be_empty: expression.may_be_empty(),
            witnesses: Bits::default(),
            edges: Vec::new(),
            any: self.any_triple()?,
            any_derived: None,
            origin: self.fresh(),
            node: self.fresh(),
        };
        path.any_derived = self.with_vocabulary(&path.any)?;
        self.edges(&mut path, expression, [0, 1], Reading { inverse: false, inferred }, &mut 2)?;
        let vars = vars_of(&path.ends);
        if path.may_be_empty && path.ends.iter().all(|end| end.var().is_some()) {
            // Only a constant is connected with itself in a graph that lacks it.
            path.witnesses = vars.iter().filter_map(|var| self.witness(var)).collect();
            block.sensitive |= &(&path.witnesses | &(&vars & &self.outer.maybe));
            block.reads_graph = path.witnesses.is_empty();
        } else {
            block.reads_graph = !path.may_be_empty;
        }
        let has_inferred_inverse = inferred.is_some()
            && path.edges.iter().any(|edge| edge.inverse)
            && is_forward(expression);
        let witnesses = path.witnesses.clone();
        let graph = vars_of(self.graph.as_slice());
        self.add(&mut block, Action::Path(path), vars);
        block.steps[first..].reverse();
        block.steps[first].mentions |= &(&graph | &witnesses);
        block.steps[first].needs = graph;

        if has_inferred_inverse && let [Some(subject), Some(object)] = ends.map(as_expression) {
            // An inverse property would lead on from a literal, which is the subject of no fact.
            let mut is_valid = Expression::call("isLITERAL", vec![subject.clone()]).negated();
            if expression.may_be_empty() {
                is_valid = Expression::Or(vec![
                    is_valid,
                    Expression::call("sameTerm", vec![subject, object]),
                ]);
            }
            self.filter(&mut block, &is_valid)?;
        }
        Ok(block)
    }

    /// A row for each fact with none of these predicates.
    fn other_predicates(&mut self, ends: [&TermPattern; 2], iris: &[NamedNode]) -> Result<Block> {
        let predicate = Variable::new_unchecked(format!("_{} ", self.number()));
        let [subject, object] = ends.map(Clone::clone);
        let mut block = self.triples(&[TriplePattern {
            subject,
            predicate: Name::Variable(predicate.clone()),
            object,
        }])?;
        let hidden = self.var(&predicate);
        let list = iris.iter().cloned().map(Expression::Iri).collect();
        self.filter(
            &mut block,
            &Expression::In(Box::new(Expression::Variable(predicate)), list).negated(),
        )?;
        Ok(Block {
            certain: block.certain.without(hidden),
            maybe: block.maybe.without(hidden),
            ..block
        })
    }

    /// Thompson's construction: connects two states by a path. `count` is the number of states.
    fn edges(
        &mut self,
        path: &mut Path,
        expression: &P,
        states @ [from, to]: [usize; 2],
        reading: Reading,
        count: &mut usize,
    ) -> Result<()> {
        self.meter.take(2 * size_of::<Edge>())?;
        let inverse = reading.inverse;
        let stay =
            |states| Edge { states, triple: None, derived: None, inverse, except: Vec::new() };
        match expression {
            P::Iri(iri) => {
                if let Some(schema) = reading.inferred.and(self.schema()?)
                    && let Some(stated) =
                        Unfolder::new(schema, self.meter, 0).property_as_path(iri)?
                {
                    return self.edges(
                        path,
                        &stated,
                        states,
                        Reading { inferred: None, ..reading },
                        count,
                    );
                }
                let triple = self.triple([
                    path.any.slots[0],
                    self.constant(iri.clone())?,
                    path.any.slots[2],
                ])?;
                path.edges.push(self.edge(triple, states, reading)?);
            }
            P::Except(iris) => {
                let mut except =
                    iris.iter().map(|iri| self.id(iri.clone())).collect::<Result<Vec<_>>>()?;
                except.sort_unstable();
                self.pay_for_graphs(&path.any.graphs)?;
                path.edges.push(Edge { except, ..self.edge(path.any.clone(), states, reading)? });
            }
            P::Reverse(inner) => {
                self.edges(path, inner, states, Reading { inverse: !inverse, ..reading }, count)?
            }
            P::Alternative(parts) => {
                parts.iter().try_for_each(|part| self.edges(path, part, states, reading, count))?
            }
            P::Sequence(parts) if parts.is_empty() => path.edges.push(stay(states)),
            P::Sequence(parts) => {
                let mut here = from;
                for position in 0..parts.len() {
                    let part = &parts[if inverse { parts.len() - 1 - position } else { position }];
                    let next = if position + 1 == parts.len() { to } else { new_state(count) };
                    self.edges(path, part, [here, next], reading.at(Tier::Link), count)?;
                    here = next;
                }
            }
            P::ZeroOrOne(inner) => self.edges(path, inner, states, reading, count)?,
            P::OneOrMore(inner) | P::ZeroOrMore(inner) => {
                let [first, last] = [new_state(count), new_state(count)];
                path.edges.extend([[from, first], [last, first], [last, to]].map(stay));
                self.edges(path, inner, [first, last], reading.at(Tier::Step), count)?;
            }
        }
        if matches!(expression, P::ZeroOrOne(_) | P::ZeroOrMore(_)) {
            path.edges.push(stay(states));
        }
        Ok(())
    }

    fn edge(
        &mut self,
        triple: Triple,
        states: [usize; 2],
        Reading { inverse, inferred }: Reading,
    ) -> Result<Edge> {
        let derived = match inferred {
            Some(tier) => Some(self.derived(triple.clone(), tier)?),
            None => self.with_vocabulary(&triple)?,
        };
        Ok(Edge { states, triple: Some(triple), derived, inverse, except: Vec::new() })
    }
}

/// Whether a path is written without `^`.
fn is_forward(path: &P) -> bool {
    match path {
        P::Iri(_) | P::Except(_) => true,
        P::Reverse(_) => false,
        P::Sequence(parts) | P::Alternative(parts) => parts.iter().all(is_forward),
        P::ZeroOrMore(inner) | P::OneOrMore(inner) | P::ZeroOrOne(inner) => is_forward(inner),
    }
}

fn as_expression(term: &TermPattern) -> Option<Expression> {
    match term {
        TermPattern::Variable(variable) => Some(Expression::Variable(variable.clone())),
        TermPattern::Iri(iri) => Some(Expression::Iri(iri.clone())),
        TermPattern::Literal(literal) => Some(Expression::Literal(literal.clone())),
        TermPattern::Blank(_) | TermPattern::Triple(_) => None,
    }
}

fn new_state(count: &mut usize) -> usize {
    *count += 1;
    *count - 1
}
