//! Compiles a relation of GeoSPARQL that is the predicate of a pattern (GeoSPARQL 1.1, "Query
//! Rewrite Extension").
//!
//! With the setting `spatial-relations`, `?a geo:sfWithin ?b` has each pair once that one of these
//! groups finds:
//!
//! ```sparql
//! { ?a geo:sfWithin ?b }
//! { SHAPES(?a, ?x) SHAPES(?b, ?y) FILTER(geof:sfWithin(?x, ?y)) }
//! ```
//!
//! `SHAPES` is a union of plain patterns that lead from a feature or a geometry to its literals. So
//! the join may begin at either end, and a spatial index serves the filter as it serves any other.
//! An end that may be a literal itself adds a group without `SHAPES`.

use super::Compiler;
use super::block::Block;
use super::patterns::vars_of;
use crate::algebra::rewrite::relations::{GEO, each_pattern, is_relation, relation_function};
use crate::operators::inference::AnyOf;
use crate::plan::{Action, Join};
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use beam_sparql::Child;
use beam_sparql::algebra::{
    Element, Expression, Function, Name, Pattern, TermPattern, TriplePattern,
};
use oxrdf::{NamedNode, Variable};

/// The properties that name the default geometry of a feature.
const DEFAULT_GEOMETRY: [&str; 2] = ["hasDefaultGeometry", "defaultGeometry"];
/// The usual serializations.
const USUAL: [&str; 2] = ["asWKT", "asGeoJSON"];
/// These count only where a geometry has no other. KML and DGGS cannot be used, but so they are
/// not missed in silence.
const OTHERS: [&str; 3] = ["asGML", "asKML", "asDGGS"];

/// The work of looking at a pattern or a triple, in nanoseconds.
const VISIT_STEPS: usize = 20;

/// One way in which an end of a relation has a geometry literal.
#[derive(Clone)]
struct Side {
    /// The pattern that finds the literal; none if the literal is a constant, or comes with the
    /// input rows.
    pattern: Option<Pattern>,
    shape: Expression,
}

/// What the other parts of a query may bind a variable to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Binding {
    Node,
    AnyTerm,
    /// A literal that is written in the query, or that a function of GeoSPARQL computes.
    Literal,
}

impl Compiler<'_> {
    /// Adds the triples of a group. Relations come last, so they can use the literals that the
    /// others bind.
    pub(super) fn add_triples_and_relations(
        &mut self,
        block: &mut Block,
        triples: &[&TriplePattern],
    ) -> Result<()> {
        let (relations, others): (Vec<_>, Vec<_>) =
            triples.iter().copied().partition(|triple| self.compares(triple));
        self.add_triples(block, &others)?;
        relations.into_iter().try_for_each(|relation| self.add_relation(block, relation, &others))
    }

    /// Whether a pattern compares geometries. A triple term has none.
    pub(super) fn compares(&self, triple: &TriplePattern) -> bool {
        let has_triple_term = [&triple.subject, &triple.object]
            .iter()
            .any(|end| matches!(end, TermPattern::Triple(_)));
        self.cx.options.limits.settings.compares_geometries()
            && is_relation(&triple.predicate)
            && !has_triple_term
    }

    fn add_relation(
        &mut self,
        block: &mut Block,
        relation: &TriplePattern,
        others: &[&TriplePattern],
    ) -> Result<()> {
        let function =
            relation_function(relation.predicate.as_str()).expect("the predicate is a relation");
        let earlier = &self.preceding().maybe | &block.maybe;
        let subjects = self.sides(&relation.subject, others, &earlier)?;
        let objects = self.sides(&relation.object, others, &earlier)?;

        let mut stored = Block::default();
        self.add_triples(&mut stored, &[relation])?;
        let mut branches = vec![self.join(stored)];
        for subject in &subjects {
            for object in &objects {
                branches.push(self.comparison(function, [subject, object])?);
            }
        }

        let mut vars = &vars_of(self.graph.as_slice()) - &self.each_graph;
        relation.variables(&mut |variable| vars.insert(self.var(variable)));
        let label = self.label(&format_args!("spatial relation {}", text_of(relation)));
        self.add(
            block,
            Action::Provider(Box::new(AnyOf {
                label,
                vars: vars.clone(),
                subject: None,
                branches,
                may_fail: true,
            })),
            vars,
        );

        // No pattern could find a literal that only the input has, so the step must wait for that
        // input.
        let given = Bits::from_iter(
            subjects.iter().chain(&objects).filter_map(Side::given).map(|end| self.var(end)),
        );
        if !given.is_empty()
            && let Some(step) = block.steps.last()
        {
            self.observers.insert(step.number, given);
        }
        self.settle()
    }

    /// The ways in which an end has a literal. `others` are the triples beside the relation, and
    /// `earlier` is what may be bound before it.
    fn sides(
        &mut self,
        end: &TermPattern,
        others: &[&TriplePattern],
        earlier: &Bits,
    ) -> Result<Vec<Side>> {
        let variable = match end {
            TermPattern::Literal(literal) => {
                self.meter.take(end.heap_bytes())?;
                return Ok(vec![Side {
                    pattern: None,
                    shape: Expression::Literal(literal.clone()),
                }]);
            }
            TermPattern::Variable(variable) => variable,
            _ => return Ok(vec![self.side_of_node(end)]),
        };
        let mut sides = vec![self.side_of_node(end)];
        self.meter.spend(VISIT_STEPS * others.len())?;
        if others.iter().any(|other| other.subject == *end) {
            return Ok(sides);
        }

        let shape = Expression::Variable(variable.clone());
        let has_it_as_object = |other: &&&TriplePattern| {
            other.object == *end && matches!(other.predicate, Name::Iri(_))
        };
        if let Some(&other) = others.iter().find(has_it_as_object) {
            // Only the objects of that triple can be in a row. With a copy of it, the relation may
            // still run first.
            let subject = if other.subject.ground().is_some() {
                other.subject.clone()
            } else {
                self.hidden_term()
            };
            let source = Pattern::Triples(vec![TriplePattern { subject, ..other.clone() }]);
            sides.push(Side { pattern: Some(source.filtered(vec![is_literal(&shape)])), shape });
            return Ok(sides);
        }

        match (self.binding_of(variable)?, earlier.contains(self.var(variable))) {
            (Binding::AnyTerm | Binding::Literal, true) => {
                sides.push(Side { pattern: None, shape })
            }
            (Binding::Literal, false) => {
                return Err(QueryError::Invalid(format!(
                    "a spatial relation cannot see the literal that VALUES or BIND gives to \
                     {:.200}: bind the variable before the relation, and keep the relation out of \
                     MINUS and of sub-selects with LIMIT",
                    variable.to_string()
                )));
            }
            (Binding::Node, _) | (Binding::AnyTerm, false) => {}
        }
        Ok(sides)
    }

    /// The literals of a geometry, and those of the geometries of a feature.
    fn side_of_node(&mut self, node: &TermPattern) -> Side {
        let variable = self.hidden_variable();
        let shape = TermPattern::Variable(variable.clone());
        let geometry = self.hidden_term();
        let of_feature = Pattern::Sequence(vec![
            Element::Join(self.preferring(node, &DEFAULT_GEOMETRY, &["hasGeometry"], &geometry)),
            Element::Join(self.preferring(&geometry, &USUAL, &OTHERS, &shape)),
        ]);
        let pattern =
            Pattern::Union(vec![self.preferring(node, &USUAL, &OTHERS, &shape), of_feature]);
        Side { pattern: Some(pattern), shape: Expression::Variable(variable) }
    }

    /// The objects of the `first` properties, or those of the `second` for a subject that has none
    /// of the first.
    fn preferring(
        &mut self,
        subject: &TermPattern,
        first: &[&str],
        second: &[&str],
        object: &TermPattern,
    ) -> Pattern {
        let lacks = |name: &&str| {
            Expression::Exists(property(subject, name, &self.hidden_term()).into()).negated()
        };
        let lacks_first = first.iter().map(lacks).collect();
        let all = |names: &[&str]| {
            Vec::from_iter(names.iter().map(|name| property(subject, name, object)))
        };
        let mut branches = all(first);
        branches.push(Pattern::Union(all(second)).filtered(lacks_first));
        Pattern::Union(branches)
    }

    /// The pairs for whose literals a function holds.
    fn comparison(&mut self, function: &'static Function, sides: [&Side; 2]) -> Result<Join> {
        let mut block = Block::default();
        for side in sides.into_iter().filter(|side| side.given().is_some()) {
            self.filter(&mut block, &is_literal(&side.shape))?;
        }
        for pattern in sides.into_iter().filter_map(|side| side.pattern.as_ref()) {
            let found = self.pattern(pattern)?;
            block.append(found);
        }
        self.bind_graph(&mut block)?;
        self.filter(
            &mut block,
            &Expression::Call(function, sides.map(|side| side.shape.clone()).into()),
        )?;
        Ok(self.join(block))
    }

    /// Looks at all variables with this name, whatever their scope.
    fn binding_of(&self, variable: &Variable) -> Result<Binding> {
        let mut binding = Binding::Node;
        let mut parts = 0;
        each_pattern(Child::Pattern(&self.query.pattern), &mut |pattern| {
            binding = binding.max(binding_by(pattern, variable));
            pattern.children(&mut |_| parts += 1);
        });
        self.meter.spend(VISIT_STEPS * parts)?;
        Ok(binding)
    }

    fn hidden_variable(&mut self) -> Variable {
        Variable::new_unchecked(format!("_:r{}", self.number()))
    }

    fn hidden_term(&mut self) -> TermPattern {
        TermPattern::Variable(self.hidden_variable())
    }
}

impl Side {
    /// The variable in which the input rows bring the literal.
    fn given(&self) -> Option<&Variable> {
        if let (None, Expression::Variable(variable)) = (&self.pattern, &self.shape) {
            Some(variable)
        } else {
            None
        }
    }
}

/// What a pattern itself may bind a variable to, without the patterns below it.
fn binding_by(pattern: &Pattern, variable: &Variable) -> Binding {
    let is_in = |term: &TermPattern| {
        let mut is_found = false;
        term.variables(&mut |own| is_found |= own == variable);
        is_found
    };
    let any_term_if = |may_bind: bool| if may_bind { Binding::AnyTerm } else { Binding::Node };
    match pattern {
        Pattern::Triples(triples) => any_term_if(
            triples.iter().any(|triple| is_in(&triple.object) && !is_relation(&triple.predicate)),
        ),
        Pattern::Path(way) => any_term_if(is_in(&way.subject) || is_in(&way.object)),
        Pattern::Group(_, _, aggregates) => {
            any_term_if(aggregates.iter().any(|(result, _)| result == variable))
        }
        Pattern::Service(..) => Binding::AnyTerm,
        Pattern::Values(values) => {
            let position = values.variables.iter().position(|own| own == variable);
            let has_literal = position
                .is_some_and(|own| values.column(own).flatten().any(|term| term.is_literal()));
            if has_literal { Binding::Literal } else { Binding::Node }
        }
        Pattern::Sequence(elements) => {
            let by_element = |element: &Element| match element {
                Element::Bind(own, expression) if own == variable => match expression {
                    Expression::Iri(_) => Binding::Node,
                    Expression::Literal(_) => Binding::Literal,
                    Expression::Call(function, _) if function.is_spatial() => Binding::Literal,
                    _ => Binding::AnyTerm,
                },
                _ => Binding::Node,
            };
            elements.iter().map(by_element).max().unwrap_or(Binding::Node)
        }
        _ => Binding::Node,
    }
}

fn property(subject: &TermPattern, name: &str, object: &TermPattern) -> Pattern {
    let predicate = Name::Iri(NamedNode::new_unchecked(format!("{GEO}{name}")));
    Pattern::Triples(vec![TriplePattern {
        subject: subject.clone(),
        predicate,
        object: object.clone(),
    }])
}

fn is_literal(term: &Expression) -> Expression {
    Expression::call("isLITERAL", vec![term.clone()])
}

/// A relation in a plan. The filter below it shows a literal.
fn text_of(relation: &TriplePattern) -> String {
    let end = |term: &TermPattern| match term {
        TermPattern::Variable(variable) => variable.to_string(),
        TermPattern::Iri(iri) => iri.to_string(),
        _ => "\"…\"".into(),
    };
    format!(
        "{} <{}> {}",
        end(&relation.subject),
        relation.predicate.as_str(),
        end(&relation.object)
    )
}
