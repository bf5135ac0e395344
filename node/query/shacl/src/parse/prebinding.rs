//! Prepares a query for its pre-bound variables, and refuses what appendix A of SHACL forbids.
//!
//! A pre-bound variable is compiled as one from outside of an EXISTS, so one run serves many focus
//! nodes. Patterns in `GRAPH $shapesGraph` become tables of their matches.

use super::sparql::{GRAPH_VARIABLE, invalid};
use super::{Parser, Usage};
use crate::model::THIS;
use beam_engine::Result;
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Name, Pattern};
use oxrdf::Variable;

pub struct PreBinding<'p, 'g> {
    pub(super) parser: &'p Parser<'g>,
    pub given: &'p [&'p str],
    /// The next projection is that of a sub-select.
    pub is_nested: bool,
}

impl PreBinding<'_, '_> {
    pub fn visit(
        &mut self,
        node: Child<&mut Pattern, &mut Expression, &mut Variable>,
        in_shapes: bool,
    ) -> Result<()> {
        let mut children = Vec::new();
        match node {
            Child::Pattern(pattern) => {
                match pattern {
                    Pattern::Graph(Name::Variable(name), inner)
                        if name.as_str() == GRAPH_VARIABLE =>
                    {
                        *pattern = std::mem::take(&mut **inner);
                        return self.visit(Child::Pattern(pattern), true);
                    }
                    Pattern::Triples(triples) if in_shapes => {
                        *pattern = Pattern::sequence(
                            triples
                                .iter()
                                .map(|triple| self.parser.matches(triple).map(Element::Join))
                                .collect::<Result<_>>()?,
                        );
                        return Ok(());
                    }
                    Pattern::Path(way) if in_shapes => {
                        *pattern = self
                            .parser
                            .path_matches([way.subject.clone(), way.object.clone()], &way.path)?;
                        return Ok(());
                    }
                    Pattern::Group(_, keys, _) if keys.is_empty() && !self.given.is_empty() => {
                        self.add_given(keys);
                        self.visit(Child::Pattern(pattern), in_shapes)?;
                        return self.add_empty_group(pattern);
                    }
                    _ => self.pattern(pattern)?,
                }
                pattern.children_mut(&mut |child| children.push(child));
            }
            Child::Expression(expression) => {
                if let Some((name @ ("NOW" | "RAND" | "UUID" | "STRUUID"), _)) =
                    expression.as_call()
                    && self.parser.usage == Usage::Stored
                {
                    return Err(invalid(&format!(
                        "a shape of the database cannot call {name}, because data could break it \
                         without a write: check it with `beam validate`"
                    )));
                }
                expression.children_mut(&mut |child| children.push(child));
            }
            Child::Variable(_) => {}
        }
        children.into_iter().try_for_each(|child| self.visit(child, in_shapes))
    }

    fn pattern(&mut self, pattern: &mut Pattern) -> Result<()> {
        // The query of a target has no focus node yet.
        let has_focus = self.given.contains(&THIS);
        match pattern {
            Pattern::Service(..) => return Err(invalid("SHACL allows no SERVICE")),
            Pattern::Values(_) if has_focus => {
                return Err(invalid("SHACL allows no VALUES: use FILTER with IN"));
            }
            Pattern::Sequence(elements) => {
                elements.iter().try_for_each(|element| match element {
                    Element::Minus(_) if has_focus => {
                        Err(invalid("SHACL allows no MINUS: use FILTER NOT EXISTS"))
                    }
                    Element::Bind(variable, _) if self.given.contains(&variable.as_str()) => {
                        Err(invalid(&format!("{variable} is bound already")))
                    }
                    _ => Ok(()),
                })?
            }
            Pattern::Project(_, variables) => {
                if std::mem::replace(&mut self.is_nested, true)
                    && has_focus
                    && variables.iter().all(|variable| variable.as_str() != THIS)
                {
                    return Err(invalid("a sub-select must return $this"));
                }
                self.add_given(variables);
            }
            Pattern::Group(_, keys, _) => self.add_given(keys),
            _ => {}
        }
        Ok(())
    }

    /// Without GROUP BY there is one group even if no row matches. The pre-bound keys have taken
    /// that away.
    fn add_empty_group(&self, group: &mut Pattern) -> Result<()> {
        let mut parts = 1;
        group.variables(&mut |_| parts += 1);
        self.parser.pay(parts)?;

        let Pattern::Group(inner, _, aggregates) = group.clone() else {
            unreachable!("a visit leaves a group in place")
        };
        let no_rows = Pattern::default().filtered(vec![Expression::Literal(false.into())]);
        let empty = Pattern::Group(no_rows.into(), Vec::new(), aggregates);
        let if_unmatched = empty.filtered(vec![Expression::Exists(inner).negated()]);
        *group = Pattern::Union(vec![std::mem::take(group), if_unmatched]);
        Ok(())
    }

    fn add_given(&self, variables: &mut Vec<Variable>) {
        variables.retain(|variable| !self.given.contains(&variable.as_str()));
        variables.extend(self.given.iter().copied().map(Variable::new_unchecked));
    }
}
