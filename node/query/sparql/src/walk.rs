//! The parts of patterns and expressions, for code that treats most kinds alike.

use crate::algebra::{Element, Expression, Name, Pattern, TermPattern, TriplePattern};
use beam_functions::{Function, Volatility};
use oxrdf::Variable;

/// What a pattern or an expression has directly below it. The three are all shared references, or
/// all mutable ones.
pub enum Child<P, E, V> {
    /// A smaller pattern, or that of EXISTS.
    Pattern(P),
    /// An operand, a condition, or the argument of an aggregate.
    Expression(E),
    /// A variable that it names itself.
    Variable(V),
}

/// Defines the walks once for shared and once for mutable references.
macro_rules! walks {
    ($children:ident, $variables:ident, $iter:ident $(, $mutable:tt)?) => {
        impl Pattern {
            /// Visits what is directly below it.
            pub fn $children<'a>(
                &'a $($mutable)? self,
                visit: &mut dyn FnMut(
                    Child<
                        &'a $($mutable)? Pattern,
                        &'a $($mutable)? Expression,
                        &'a $($mutable)? Variable,
                    >,
                ),
            ) {
                match self {
                    Pattern::Triples(triples) => {
                        triples.$iter().for_each(|triple| {
                            triple.$variables(&mut |v| visit(Child::Variable(v)))
                        });
                    }
                    Pattern::Path(path) => {
                        path.subject.$variables(&mut |v| visit(Child::Variable(v)));
                        path.object.$variables(&mut |v| visit(Child::Variable(v)));
                    }
                    Pattern::Values(values) => {
                        values.variables.$iter().map(Child::Variable).for_each(visit)
                    }
                    Pattern::Sequence(elements) => {
                        elements.$iter().for_each(|element| element.$children(visit))
                    }
                    Pattern::Union(branches) => {
                        branches.$iter().map(Child::Pattern).for_each(visit)
                    }
                    Pattern::Filter(inner, conditions) => {
                        visit(Child::Pattern(inner));
                        conditions.$iter().map(Child::Expression).for_each(visit);
                    }
                    Pattern::Graph(name, inner) | Pattern::Service(name, inner, _) => {
                        if let Name::Variable(variable) = name {
                            visit(Child::Variable(variable));
                        }
                        visit(Child::Pattern(inner));
                    }
                    Pattern::Group(inner, keys, aggregates) => {
                        visit(Child::Pattern(inner));
                        keys.$iter().map(Child::Variable).for_each(&mut *visit);
                        for (result, aggregate) in aggregates {
                            visit(Child::Variable(result));
                            aggregate.argument.$iter().map(Child::Expression).for_each(&mut *visit);
                        }
                    }
                    Pattern::OrderBy(inner, keys) => {
                        visit(Child::Pattern(inner));
                        keys.$iter().for_each(|key| {
                            visit(Child::Expression(&$($mutable)? key.expression))
                        });
                    }
                    Pattern::Project(inner, variables) => {
                        visit(Child::Pattern(inner));
                        variables.$iter().map(Child::Variable).for_each(visit);
                    }
                    Pattern::Distinct(inner)
                    | Pattern::Reduced(inner)
                    | Pattern::Slice(inner, ..) => {
                        visit(Child::Pattern(inner));
                    }
                }
            }

            /// Visits each place in it that names a variable, also inside of EXISTS and
            /// sub-selects.
            pub fn $variables<'a>(
                &'a $($mutable)? self,
                visit: &mut dyn FnMut(&'a $($mutable)? Variable),
            ) {
                self.$children(&mut |child| match child {
                    Child::Pattern(pattern) => pattern.$variables(visit),
                    Child::Expression(expression) => expression.$variables(visit),
                    Child::Variable(variable) => visit(variable),
                });
            }
        }

        impl Element {
            /// Visits what is directly below it.
            pub fn $children<'a>(
                &'a $($mutable)? self,
                visit: &mut dyn FnMut(
                    Child<
                        &'a $($mutable)? Pattern,
                        &'a $($mutable)? Expression,
                        &'a $($mutable)? Variable,
                    >,
                ),
            ) {
                match self {
                    Element::Join(pattern)
                    | Element::Lateral(pattern)
                    | Element::Minus(pattern) => {
                        visit(Child::Pattern(pattern));
                    }
                    Element::Optional(pattern, conditions) => {
                        visit(Child::Pattern(pattern));
                        conditions.$iter().map(Child::Expression).for_each(visit);
                    }
                    Element::Bind(variable, expression) => {
                        visit(Child::Expression(expression));
                        visit(Child::Variable(variable));
                    }
                }
            }
        }

        impl Expression {
            /// Visits what is directly below it, from left to right.
            pub fn $children<'a>(
                &'a $($mutable)? self,
                visit: &mut dyn FnMut(
                    Child<
                        &'a $($mutable)? Pattern,
                        &'a $($mutable)? Expression,
                        &'a $($mutable)? Variable,
                    >,
                ),
            ) {
                match self {
                    Expression::Variable(variable) => visit(Child::Variable(variable)),
                    Expression::Iri(_) | Expression::Literal(_) => {}
                    Expression::Or(operands)
                    | Expression::And(operands)
                    | Expression::Call(_, operands)
                    | Expression::Unknown(_, operands) => {
                        operands.$iter().map(Child::Expression).for_each(visit)
                    }
                    Expression::Not(operand)
                    | Expression::Plus(operand)
                    | Expression::Minus(operand) => {
                        visit(Child::Expression(operand));
                    }
                    Expression::Compare(_, operands) => {
                        operands.$iter().map(Child::Expression).for_each(visit)
                    }
                    Expression::Arithmetic(first, rest) => {
                        visit(Child::Expression(first));
                        rest.$iter().for_each(|(_, operand)| visit(Child::Expression(operand)));
                    }
                    Expression::In(operand, list) => {
                        visit(Child::Expression(operand));
                        list.$iter().map(Child::Expression).for_each(visit);
                    }
                    Expression::Exists(pattern) => visit(Child::Pattern(pattern)),
                }
            }

            /// Visits each place in it that names a variable, also inside of EXISTS.
            pub fn $variables<'a>(
                &'a $($mutable)? self,
                visit: &mut dyn FnMut(&'a $($mutable)? Variable),
            ) {
                self.$children(&mut |child| match child {
                    Child::Pattern(pattern) => pattern.$variables(visit),
                    Child::Expression(expression) => expression.$variables(visit),
                    Child::Variable(variable) => visit(variable),
                });
            }
        }

        impl TriplePattern {
            /// Visits each place in it that names a variable.
            pub fn $variables<'a>(
                &'a $($mutable)? self,
                visit: &mut dyn FnMut(&'a $($mutable)? Variable),
            ) {
                self.subject.$variables(visit);
                if let Name::Variable(variable) = &$($mutable)? self.predicate {
                    visit(variable);
                }
                self.object.$variables(visit);
            }
        }

        impl TermPattern {
            /// Visits each place in it that names a variable.
            pub fn $variables<'a>(
                &'a $($mutable)? self,
                visit: &mut dyn FnMut(&'a $($mutable)? Variable),
            ) {
                match self {
                    TermPattern::Variable(variable) => visit(variable),
                    TermPattern::Triple(triple) => triple.$variables(visit),
                    TermPattern::Iri(_) | TermPattern::Blank(_) | TermPattern::Literal(_) => {}
                }
            }
        }
    };
}

walks!(children, variables, iter);
walks!(children_mut, variables_mut, iter_mut, mut);

impl Child<&Pattern, &Expression, &Variable> {
    /// Whether it calls a function that has another result each time, such as RAND.
    pub fn is_volatile(&self) -> bool {
        self.calls(|function| function.volatility == Volatility::Volatile)
    }

    /// Whether the part calls a function of some kind.
    pub fn calls(&self, is_wanted: fn(&Function) -> bool) -> bool {
        let mut is_found = false;
        match self {
            Child::Expression(Expression::Call(function, _)) if is_wanted(function) => return true,
            Child::Expression(expression) => {
                expression.children(&mut |child| is_found |= child.calls(is_wanted))
            }
            Child::Pattern(pattern) => {
                pattern.children(&mut |child| is_found |= child.calls(is_wanted))
            }
            Child::Variable(_) => {}
        }
        is_found
    }
}
