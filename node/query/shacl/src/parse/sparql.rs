//! Queries in shapes: `sh:sparql`, the constraint components that a shapes graph defines, and
//! `sh:target`.

use super::parameter::Parameter;
use super::prebinding::PreBinding;
use super::reach::{Analysis, QueryBindings};
use super::{Parser, validator_of};
use crate::graph::{lexical, obstacle, sh, to_oxrdf};
use crate::model::{
    self, Constraint, PATH, Reach, Shape, ShapeTarget, Sparql, THIS, TargetQuery, Test, VALUE,
    properties_of,
};
use beam_engine::parts::{Rewriter, Sight};
use beam_engine::{QueryError, Result};
use beam_rdf::prefixes::COMMON;
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Form, Pattern};
use beam_wire::Term;
use beam_wire::settings::SHAPES_GRAPH;
use beam_wire::shacl::{SH, shown};
use oxrdf::Variable;
use oxrdf::vocab::rdf;
use std::collections::{BTreeMap, BTreeSet};

const IMPORTS: &str = "http://www.w3.org/2002/07/owl#imports";
pub const GRAPH_VARIABLE: &str = "shapesGraph";

/// The values of parameters, by their properties.
type Arguments<'g> = Vec<(&'g str, &'g Term)>;

impl<'g> Parser<'g> {
    pub(super) fn add_sparql_constraints(
        &mut self,
        shape: &mut Shape,
        severity: &Term,
    ) -> Result<()> {
        let graph = self.graph;
        for node in
            graph.all(&shape.node, "sparql").filter(|node| !graph.is_on(node, "deactivated"))
        {
            self.attempt(|this| this.add_query(shape, node, severity))?;
        }
        for component in self.components.clone() {
            self.attempt(|this| this.add_component(shape, component, severity))?;
        }
        Ok(())
    }

    fn add_query(&mut self, shape: &mut Shape, node: &'g Term, of_shape: &Term) -> Result<()> {
        let annotation = self.annotations.on(&shape.node, &[(&[SH, "sparql"].concat(), node)])?;
        if annotation.is_deactivated {
            return Ok(());
        }
        let query = self.constraint_query(shape, [node, node], Vec::new(), annotation.messages)?;
        let severity =
            annotation.severity.or_else(|| self.graph.all(node, "severity").next().cloned());
        shape.constraints.push(Constraint {
            component: sh("SPARQLConstraintComponent"),
            expects: "must not be found by the query of sh:sparql".into(),
            severity: severity.unwrap_or_else(|| of_shape.clone()),
            messages: Vec::new(),
            test: Test::Sparql(Sparql { source: Some(node.clone()), ..query }.into()),
        });
        Ok(())
    }

    fn add_component(
        &mut self,
        shape: &mut Shape,
        component: &'g Term,
        of_shape: &Term,
    ) -> Result<()> {
        let Some(validator) = validator_of(self.graph, component, shape.path.is_some()) else {
            return Ok(());
        };
        for arguments in
            self.arguments(&shape.node, component)?.into_iter().filter(|own| !own.is_empty())
        {
            let annotation = self.annotations.on(&shape.node, &arguments)?;
            if annotation.is_deactivated {
                continue;
            }
            let query = self.constraint_query(
                shape,
                [validator, component],
                arguments,
                annotation.messages,
            )?;
            shape.constraints.push(Constraint {
                component: component.clone(),
                expects: format!("must pass {}", shown(component)),
                severity: annotation.severity.unwrap_or_else(|| of_shape.clone()),
                messages: Vec::new(),
                test: Test::Sparql(query.into()),
            });
        }
        Ok(())
    }

    /// A target has its own query, or gives arguments to that of its type (SHACL Advanced Features,
    /// section 3).
    pub(super) fn query_targets(
        &mut self,
        shape: &Shape,
        parameter: Parameter<'g>,
    ) -> Result<Vec<ShapeTarget>> {
        let Parameter { graph, value: target, .. } = parameter;
        let mut owners = [target].into_iter().chain(graph.objects(target, rdf::TYPE.as_str()));
        let owner = owners.find(|node| graph.has_query(node));
        let owner = owner.ok_or_else(|| {
            parameter.must_be("a node that has an sh:select, or whose type has one")
        })?;

        let mut targets = Vec::new();
        for arguments in self.arguments(target, owner)? {
            let arguments = BTreeMap::from_iter(by_names(arguments));
            let parsed = self.parse_query(shape, owner, &Vec::from_iter(arguments.keys().copied()));
            let query = parsed.and_then(|(_, pattern)| self.target_query(pattern, &arguments));
            targets.push(ShapeTarget::Query(query.map_err(|error| in_query(shape, error))?));
        }
        Ok(targets)
    }

    /// In SHACL 1.2, a value of `sh:targetNode` may select the targets by a query with any one
    /// variable.
    pub(super) fn select_expression(&mut self, shape: &Shape, node: &Term) -> Result<ShapeTarget> {
        let pattern =
            self.parse_query(shape, node, &[]).and_then(|(_, pattern)| returning_this(pattern));
        let query = pattern.and_then(|pattern| self.target_query(pattern, &BTreeMap::new()));
        query.map(ShapeTarget::Query).map_err(|error| in_query(shape, error))
    }

    fn target_query(
        &mut self,
        mut pattern: Pattern,
        arguments: &BTreeMap<&str, &Term>,
    ) -> Result<TargetQuery> {
        let mut given = Vec::from_iter(arguments.keys().copied());
        let this = Variable::new_unchecked(THIS);
        if !pattern.projected().contains(&this) || arguments.contains_key(THIS) {
            return Err(invalid("a target must be a SELECT that returns ?this"));
        }
        let is_bound = Expression::call("BOUND", vec![Expression::Variable(this.clone())]);
        pattern = Pattern::Project(pattern.filtered(vec![is_bound]).into(), vec![this.clone()]);

        PreBinding { parser: self, given: &given, is_nested: false }
            .visit(Child::Pattern(&mut pattern), false)?;
        let reach = self.reach(&pattern, arguments, QueryBindings::default())?;
        Rewriter::new(self.meter).pattern(&mut pattern)?;

        let all = self.add_pattern(pattern.clone(), &given, Sight::Both);
        let candidate =
            Element::Bind(this, Expression::Variable(Variable::new_unchecked(model::CANDIDATE)));
        given.push(model::CANDIDATE);
        let pattern = Pattern::Sequence(vec![candidate, Element::Join(pattern)]);
        let [among, in_vocabulary, in_data] = [Sight::Both, Sight::Vocabulary, Sight::Data]
            .map(|sight| self.add_pattern(pattern.clone(), &given, sight));
        Ok(TargetQuery {
            all,
            among,
            in_vocabulary,
            in_data,
            arguments: as_terms(arguments)?,
            reach,
        })
    }

    /// Each combination of the values that a shape has for the parameters of a component.
    fn arguments(&self, shape: &Term, component: &Term) -> Result<Vec<Arguments<'g>>> {
        let mut combinations = vec![Vec::new()];
        for parameter in self.graph.all(component, "parameter") {
            let Some(Term::Iri(property)) = self.graph.one(parameter, "path")? else {
                return Err(self
                    .graph
                    .wrong(component, "the sh:path of each of its parameters must be an IRI"));
            };
            let values = Vec::from_iter(self.graph.objects(shape, property));
            if !values.is_empty() || !self.graph.is_on(parameter, "optional") {
                self.pay(combinations.len() * values.len())?;
                let extended = |value: &'g Term| {
                    combinations
                        .iter()
                        .map(move |before| [&before[..], &[(&**property, value)]].concat())
                };
                combinations = values.into_iter().flat_map(extended).collect();
            }
        }
        Ok(combinations)
    }

    /// `nodes` are the one with the query, and its component. The messages of an annotation replace
    /// theirs.
    fn constraint_query(
        &mut self,
        shape: &Shape,
        nodes: [&Term; 2],
        arguments: Arguments<'_>,
        annotated: Vec<Term>,
    ) -> Result<Sparql> {
        let of_node = |node| Vec::from_iter(self.graph.all(node, "message").cloned());
        let mut messages = [annotated].into_iter().chain(nodes.map(of_node));
        let messages = messages.find(|messages| !messages.is_empty()).unwrap_or_default();

        let name_of_graph = Term::Iri(SHAPES_GRAPH.into());
        let mut arguments = BTreeMap::from_iter(
            [(GRAPH_VARIABLE, &name_of_graph), ("currentShape", &shape.node)]
                .into_iter()
                .chain(by_names(arguments)),
        );
        arguments.retain(|name, _| ![THIS, VALUE].contains(name));
        self.query(shape, nodes[0], arguments, messages).map_err(|error| in_query(shape, error))
    }

    fn query(
        &mut self,
        shape: &Shape,
        node: &Term,
        mut arguments: BTreeMap<&str, &Term>,
        messages: Vec<Term>,
    ) -> Result<Sparql> {
        let has_value = self.graph.all(node, "select").next().is_none();
        let constants = Vec::from_iter(
            arguments.keys().copied().chain([THIS]).chain(has_value.then_some(VALUE)),
        );
        let (is_ask, mut pattern) = self.parse_query(shape, node, &constants)?;

        let is_in_message = |name: &str| {
            messages
                .iter()
                .chain(&shape.messages)
                .filter_map(lexical)
                .any(|text| text.contains(&format!("{name}}}")))
        };
        let mut used = BTreeSet::new();
        pattern.variables(&mut |variable| used.extend([variable.as_str().to_owned()]));
        arguments.retain(|name, _| used.contains(*name) || is_in_message(name));
        let given = Vec::from_iter(
            [THIS].into_iter().chain(is_ask.then_some(VALUE)).chain(arguments.keys().copied()),
        );

        let mut names = BTreeSet::from_iter(
            pattern.projected().iter().map(Variable::as_str).chain(given.iter().copied()),
        );
        names.retain(|name| {
            [THIS, VALUE, PATH, "message", "failure"].contains(name) || is_in_message(name)
        });
        let outputs = names.into_iter().map(Variable::new_unchecked).collect();

        PreBinding { parser: self, given: &given, is_nested: is_ask }
            .visit(Child::Pattern(&mut pattern), false)?;
        let mut pre_bound = QueryBindings::default().with(THIS, Vec::new());
        if is_ask {
            pre_bound = pre_bound.with(VALUE, shape.path.iter().cloned().collect());
        }
        let reach = self.reach(&pattern, &arguments, pre_bound)?;
        Rewriter::new(self.meter).pattern(&mut pattern)?;

        let pattern = self.add_pattern(pattern, &given, Sight::Both);
        Ok(Sparql {
            pattern,
            is_ask,
            arguments: as_terms(&arguments)?,
            outputs,
            messages,
            source: None,
            reach,
        })
    }

    fn reach(
        &mut self,
        pattern: &Pattern,
        arguments: &BTreeMap<&str, &Term>,
        everywhere: QueryBindings,
    ) -> Result<Reach> {
        let mut analysis =
            Analysis { everywhere, arguments, meter: self.meter, reach: Reach::default() };
        analysis.joined(pattern, &QueryBindings::default().with(THIS, Vec::new()))?;

        let reach = analysis.reach;
        let unconnected = reach.unconnected.iter().map(|own| &own.path);
        for property in reach.paths.iter().chain(unconnected).flat_map(properties_of).flatten() {
            self.step(property.clone());
        }
        Ok(reach)
    }

    /// Whether it is an ASK, and its pattern.
    fn parse_query(
        &self,
        shape: &Shape,
        node: &Term,
        pre_bound: &[&str],
    ) -> Result<(bool, Pattern)> {
        let graph = self.graph;
        let text = graph.one(node, "select")?.or(graph.one(node, "ask")?).and_then(lexical);
        let mut text = text.ok_or_else(|| invalid("the text of sh:select is missing"))?.to_owned();
        if let Some(path) = shape.path.as_ref().map(|path| format!("({path})")) {
            self.meter.take(path.len() * text.matches("PATH").count())?;
            text = text.replace("?PATH", "$PATH").replace("$PATH", &path);
        }
        let mut declared = BTreeMap::new();
        for declaration in graph
            .reach(graph.all(node, "prefixes"), IMPORTS)
            .into_iter()
            .flat_map(|owner| graph.all(owner, "declare"))
        {
            let namespace = graph
                .one(declaration, "namespace")?
                .and_then(|own| if let Term::Iri(iri) = own { Some(&**iri) } else { lexical(own) });
            let prefix = graph.one(declaration, "prefix")?.and_then(lexical);
            let (prefix, namespace) = prefix
                .zip(namespace)
                .ok_or_else(|| invalid("an sh:declare lacks sh:prefix or sh:namespace"))?;
            beam_rdf::convert::check_iri(namespace).map_err(QueryError::Invalid)?;
            if declared.insert(prefix, namespace).is_some_and(|other| other != namespace) {
                return Err(invalid(&format!("the prefix {prefix:?} has two namespaces")));
            }
        }
        let prefixes = Vec::from_iter(BTreeMap::from_iter(COMMON.iter().copied().chain(declared)));
        let options = beam_sparql::Options {
            base: None,
            prefixes: &prefixes,
            suggestions: &[],
            pre_bound,
            budget: self.meter,
        };
        let query = beam_sparql::parse_query(&text, &options)
            .map_err(|error| beam_engine::parts::refusal(error, self.meter))?;
        match (&query.form, query.dataset) {
            (Form::Select | Form::Ask, None) => Ok((query.form == Form::Ask, query.pattern)),
            _ => Err(invalid("only SELECT and ASK without FROM are allowed")),
        }
    }
}

/// A query knows a parameter by the local name of its property.
fn by_names<'g>(arguments: Arguments<'g>) -> impl Iterator<Item = (&'g str, &'g Term)> {
    arguments.into_iter().map(|(property, value)| {
        (property.rsplit(['#', '/', ':']).next().unwrap_or_default(), value)
    })
}

/// Lets the only variable of a SELECT trade names with `?this`.
fn returning_this(mut pattern: Pattern) -> Result<Pattern> {
    let [returned] = pattern.projected() else {
        return Err(invalid("the sh:select of an sh:targetNode must return exactly one variable"));
    };
    let returned = returned.clone();
    pattern.variables_mut(&mut |variable| {
        if *variable == returned {
            *variable = Variable::new_unchecked(THIS);
        } else if variable.as_str() == THIS {
            *variable = returned.clone();
        }
    });
    Ok(pattern)
}

fn as_terms(arguments: &BTreeMap<&str, &Term>) -> Result<model::Arguments> {
    arguments
        .iter()
        .map(|(name, value)| Ok((Variable::new_unchecked(*name), to_oxrdf(value)?)))
        .collect()
}

fn in_query(shape: &Shape, error: QueryError) -> QueryError {
    if error.is_mistake() {
        invalid(&obstacle(&shape.name, format!("in its query, {error}")))
    } else {
        error
    }
}

pub fn invalid(why: &str) -> QueryError {
    QueryError::Invalid(why.into())
}
