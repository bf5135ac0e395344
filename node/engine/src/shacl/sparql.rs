//! SHACL-SPARQL: `sh:sparql`, and the constraint components that a shapes graph defines.
//!
//! A pre-bound variable is compiled as one from outside of an EXISTS, so one run serves many focus nodes. Patterns in
//! `GRAPH $shapesGraph` become tables of their matches.

use super::graph::{lexical, sh, to_oxrdf};
use super::model::{Constraint, PATH, Shape, Sparql, THIS, Test, VALUE};
use super::parse::Parser;
use crate::rewrite::Rewriter;
use crate::{QueryError, Result, TEXT_QUERY};
use beam_rdf::prefixes::COMMON;
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Form, Name, Path, Pattern};
use beam_wire::settings::SHAPES_GRAPH;
use beam_wire::shacl::shown;
use beam_wire::{Term, TermId};
use oxrdf::Variable;
use std::collections::{BTreeMap, BTreeSet};

const IMPORTS: &str = "http://www.w3.org/2002/07/owl#imports";
const GRAPH_VARIABLE: &str = "shapesGraph";

/// The values of parameters, by their names.
type Arguments<'g> = Vec<(&'g str, &'g Term)>;

impl<'g> Parser<'g> {
    pub fn add_sparql_constraints(&mut self, shape: &mut Shape) -> Result<()> {
        let graph = self.graph;
        for node in graph.all(&shape.node, "sparql").filter(|node| !graph.is_on(node, "deactivated")) {
            let test =
                Test::Sparql(Sparql { source: Some(node.clone()), ..self.query(shape, [node, node], Vec::new())? });
            let expects = "must not be found by the query of sh:sparql".into();
            shape.constraints.push(Constraint { component: sh("SPARQLConstraintComponent"), expects, test });
        }
        for component in self.components.clone() {
            let own = if shape.path.is_some() { "propertyValidator" } else { "nodeValidator" };
            let has_query = |node: &&Term| graph.all(node, "select").chain(graph.all(node, "ask")).next().is_some();
            let Some(validator) = graph.all(component, own).chain(graph.all(component, "validator")).find(has_query)
            else {
                continue;
            };
            for arguments in self.arguments(&shape.node, component)? {
                let test = Test::Sparql(self.query(shape, [validator, component], arguments)?);
                shape.constraints.push(Constraint {
                    component: component.clone(),
                    expects: format!("must pass {}", shown(component)),
                    test,
                });
            }
        }
        Ok(())
    }

    /// Each combination of the values that a shape has for the parameters of a component.
    fn arguments(&self, shape: &Term, component: &Term) -> Result<Vec<Arguments<'g>>> {
        let mut combinations = vec![Vec::new()];
        for parameter in self.graph.all(component, "parameter") {
            let Some(Term::Iri(property)) = self.graph.one(parameter, "path")? else {
                return Err(self.graph.wrong(component, "the sh:path of each of its parameters must be an IRI"));
            };
            let name = property.rsplit(['#', '/', ':']).next().unwrap_or_default();
            let values = Vec::from_iter(self.graph.objects(shape, property));
            if !values.is_empty() || !self.graph.is_on(parameter, "optional") {
                self.pay(combinations.len() * values.len())?;
                let extended =
                    |value: &'g Term| combinations.iter().map(move |before| [&before[..], &[(name, value)]].concat());
                combinations = values.into_iter().flat_map(extended).collect();
            }
        }
        combinations.retain(|arguments| !arguments.is_empty());
        Ok(combinations)
    }

    fn query(&mut self, shape: &Shape, [node, component]: [&'g Term; 2], arguments: Arguments<'g>) -> Result<Sparql> {
        let graph = self.graph;
        let in_query = |error| match error {
            QueryError::Syntax { .. } | QueryError::Invalid(_) => {
                graph.wrong(&shape.node, format!("in its query, {error}"))
            }
            other => other,
        };
        let (is_ask, mut pattern) = self.parse_query(shape, node).map_err(in_query)?;
        let mut messages = Vec::from_iter(graph.all(node, "message").cloned());
        if messages.is_empty() {
            messages.extend(graph.all(component, "message").cloned());
        }
        let is_in_message = |name: &str| {
            messages.iter().chain(&shape.messages).filter_map(lexical).any(|text| text.contains(&format!("{name}}}")))
        };
        let mut used = BTreeSet::new();
        pattern.variables(&mut |variable| used.extend([variable.as_str().to_owned()]));
        let name_of_graph = Term::Iri(SHAPES_GRAPH.into());
        let mut arguments =
            [&arguments[..], &[(GRAPH_VARIABLE, &name_of_graph), ("currentShape", &shape.node)]].concat();
        arguments.retain(|(name, _)| ![THIS, VALUE].contains(name) && (used.remove(*name) || is_in_message(name)));
        let arguments = BTreeMap::from_iter(arguments);
        let given = Vec::from_iter([THIS].into_iter().chain(is_ask.then_some(VALUE)).chain(arguments.keys().copied()));
        let names = BTreeSet::from_iter(pattern.projected().iter().map(Variable::as_str).chain(given.iter().copied()));
        let needed = names
            .into_iter()
            .filter(|name| [THIS, VALUE, PATH, "message", "failure"].contains(name) || is_in_message(name));
        let outputs = needed.map(Variable::new_unchecked).collect();

        let mut binding =
            PreBinding { parser: self, given: &given, is_nested: is_ask, predicates: Some(BTreeSet::new()) };
        binding.visit(Child::Pattern(&mut pattern), false).map_err(in_query)?;
        let predicates = binding.predicates;
        Rewriter::new(self.meter).pattern(&mut pattern)?;
        let parameters = arguments
            .iter()
            .map(|(name, value)| Ok((Variable::new_unchecked(*name), to_oxrdf(value)?)))
            .collect::<Result<_>>()?;
        Ok(Sparql {
            pattern: self.add_pattern(pattern, &given),
            is_ask,
            parameters,
            outputs,
            messages,
            source: None,
            predicates,
        })
    }

    /// Whether it is an ASK, and its pattern.
    fn parse_query(&self, shape: &Shape, node: &Term) -> Result<(bool, Pattern)> {
        let graph = self.graph;
        let text = graph.one(node, "select")?.or(graph.one(node, "ask")?).and_then(lexical);
        let mut text = text.ok_or_else(|| invalid("the text of sh:select is missing"))?.to_owned();
        if let Some(path) = shape.path.as_ref().map(|path| format!("({path})")) {
            self.meter.take(path.len() * text.matches("PATH").count())?;
            text = text.replace("?PATH", "$PATH").replace("$PATH", &path);
        }
        let mut declared = BTreeMap::new();
        for declaration in
            graph.reach(graph.all(node, "prefixes"), IMPORTS).into_iter().flat_map(|owner| graph.all(owner, "declare"))
        {
            let namespace = graph
                .one(declaration, "namespace")?
                .and_then(|own| if let Term::Iri(iri) = own { Some(&**iri) } else { lexical(own) });
            let prefix = graph.one(declaration, "prefix")?.and_then(lexical);
            let (prefix, namespace) =
                prefix.zip(namespace).ok_or_else(|| invalid("an sh:declare lacks sh:prefix or sh:namespace"))?;
            beam_rdf::convert::check_iri(namespace).map_err(QueryError::Invalid)?;
            if declared.insert(prefix, namespace).is_some_and(|other| other != namespace) {
                return Err(invalid(&format!("the prefix {prefix:?} has two namespaces")));
            }
        }
        let prefixes = Vec::from_iter(BTreeMap::from_iter(COMMON.iter().copied().chain(declared)));
        let options = beam_sparql::Options { base: None, prefixes: &prefixes, suggestions: &[], budget: self.meter };
        let query =
            beam_sparql::parse_query(&text, &options).map_err(|error| crate::parse::refusal(error, self.meter))?;
        match (&query.form, query.dataset) {
            (Form::Select | Form::Ask, None) => Ok((query.form == Form::Ask, query.pattern)),
            _ => Err(invalid("only SELECT and ASK without FROM are allowed")),
        }
    }
}

/// Prepares a query for its pre-bound variables, refuses what appendix A of SHACL forbids, and notes what it reads.
struct PreBinding<'p, 'g> {
    parser: &'p mut Parser<'g>,
    given: &'p [&'p str],
    /// The next projection is that of a sub-select.
    is_nested: bool,
    predicates: Option<BTreeSet<TermId>>,
}

impl PreBinding<'_, '_> {
    fn visit(&mut self, node: Child<&mut Pattern, &mut Expression, &mut Variable>, in_shapes: bool) -> Result<()> {
        let mut children = Vec::new();
        match node {
            Child::Pattern(pattern) => {
                match pattern {
                    Pattern::Graph(Name::Variable(name), inner) if name.as_str() == GRAPH_VARIABLE => {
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
                        *pattern = self.parser.path_matches([way.subject.clone(), way.object.clone()], &way.path)?;
                        return Ok(());
                    }
                    _ => self.pattern(pattern)?,
                }
                pattern.children_mut(&mut |child| children.push(child));
            }
            Child::Expression(expression) => {
                if let Some((name @ ("NOW" | "RAND" | "UUID" | "STRUUID"), _)) = expression.as_call() {
                    self.parser.shapes.volatile = Some(name);
                }
                expression.children_mut(&mut |child| children.push(child));
            }
            Child::Variable(_) => {}
        }
        children.into_iter().try_for_each(|child| self.visit(child, in_shapes))
    }

    fn pattern(&mut self, pattern: &mut Pattern) -> Result<()> {
        match pattern {
            Pattern::Values(_) | Pattern::Service(..) => {
                return Err(invalid("SHACL allows neither VALUES nor SERVICE"));
            }
            Pattern::Sequence(elements) => elements.iter().try_for_each(|element| match element {
                Element::Minus(_) => Err(invalid("SHACL allows no MINUS: use FILTER NOT EXISTS")),
                Element::Bind(variable, _) if self.given.contains(&variable.as_str()) => {
                    Err(invalid(&format!("{variable} is bound already")))
                }
                _ => Ok(()),
            })?,
            Pattern::Project(_, variables) => {
                if std::mem::replace(&mut self.is_nested, true)
                    && variables.iter().all(|variable| variable.as_str() != THIS)
                {
                    return Err(invalid("a sub-select must return $this"));
                }
                self.add_given(variables);
            }
            Pattern::Group(_, keys, _) => self.add_given(keys),
            Pattern::Triples(triples) => triples.iter().for_each(|triple| match &triple.predicate {
                Name::Iri(iri) if *iri != TEXT_QUERY => self.reads(&Path::Iri(iri.clone())),
                _ => self.predicates = None,
            }),
            // Between two variables, an empty path matches each node of any fact.
            Pattern::Path(way) if way.path.may_be_empty() && way.subject.ground().or(way.object.ground()).is_none() => {
                self.predicates = None
            }
            Pattern::Path(way) => self.reads(&way.path),
            Pattern::Graph(..) => self.predicates = None,
            _ => {}
        }
        Ok(())
    }

    fn add_given(&self, variables: &mut Vec<Variable>) {
        variables.retain(|variable| !self.given.contains(&variable.as_str()));
        variables.extend(self.given.iter().copied().map(Variable::new_unchecked));
    }

    fn reads(&mut self, path: &Path) {
        match path {
            Path::Iri(iri) => {
                self.predicates.iter_mut().for_each(|all| all.extend([TermId::of(&Term::Iri(iri.as_str().into()))]))
            }
            Path::Except(_) => self.predicates = None,
            Path::Sequence(parts) | Path::Alternative(parts) => parts.iter().for_each(|part| self.reads(part)),
            Path::Reverse(inner) | Path::ZeroOrMore(inner) | Path::OneOrMore(inner) | Path::ZeroOrOne(inner) => {
                self.reads(inner)
            }
        }
    }
}

fn invalid(why: &str) -> QueryError {
    QueryError::Invalid(why.into())
}
