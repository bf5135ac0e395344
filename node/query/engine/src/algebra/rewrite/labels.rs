//! The label service of Wikibase, as plain SPARQL over the database's own facts.
//!
//! `SERVICE wikibase:label { bd:serviceParam wikibase:language "fr,en" }` binds `?xLabel`,
//! `?xAltLabel` and `?xDescription` for each `?x`, if its SELECT or a template mentions them and no
//! pattern binds them, or only an OPTIONAL beside the service. With triples such as
//! `?x rdfs:label ?name`, it binds just their objects.
//!
//! The service runs after all other parts of its group. It takes the texts of the first language
//! that has any, and joins several by commas. A missing label is the id of the entity, or else the
//! text of the term.

use super::extensions::is_hint;
use super::variables::in_scope;
use crate::algebra::parse::refusal;
use crate::limits::meter::Meter;
use crate::{QueryError, Result};
use beam_sparql::algebra::{
    Element, Expression, Form, Modify, Name, Pattern, Query, TermPattern, TriplePattern,
};
use beam_sparql::{Child, LABEL_SERVICE};
use oxrdf::vocab::rdfs;
use oxrdf::{Literal, NamedNodeRef, Variable};
use std::collections::BTreeSet;
use std::mem::take;

const LANGUAGE: &str = "http://wikiba.se/ontology#language";
const ENTITIES: &str = "http://www.wikidata.org/entity/";
/// The query page of Wikidata replaces this by its user's language.
const AUTO_LANGUAGE: &str = "[auto_language]";
/// The rank of a language has three digits.
const LANGUAGES_MAX: usize = 1000;

/// The endings of the variables that are bound by their names, each with its predicate.
const ENDINGS: [(&str, NamedNodeRef<'_>); 3] = [
    ("AltLabel", NamedNodeRef::new_unchecked("http://www.w3.org/2004/02/skos/core#altLabel")),
    ("Label", rdfs::LABEL),
    ("Description", NamedNodeRef::new_unchecked("http://schema.org/description")),
];

/// Replaces each label service in a query.
pub fn expand_labels(query: &mut Query, meter: &Meter<'_>) -> Result<()> {
    match &query.form {
        Form::Construct(triples) => expand(&mut query.pattern, triples.iter(), meter),
        Form::ConstructQuads(quads) => {
            expand(&mut query.pattern, quads.iter().flat_map(|quads| &quads.triples), meter)
        }
        _ => expand(&mut query.pattern, [].iter(), meter),
    }
}

/// Replaces each label service in the WHERE of an update.
pub fn expand_labels_of_update(modify: &mut Modify, meter: &Meter<'_>) -> Result<()> {
    let templates = modify.delete.iter().chain(&modify.insert).flat_map(|quads| &quads.triples);
    expand(&mut modify.pattern, templates, meter)
}

fn expand<'t>(
    pattern: &mut Pattern,
    templates: impl Iterator<Item = &'t TriplePattern>,
    meter: &Meter<'_>,
) -> Result<()> {
    if !has_service(Child::Pattern(pattern)) {
        return Ok(());
    }
    let mut mentioned = BTreeSet::new();
    templates
        .for_each(|triple| triple.variables(&mut |variable| mentioned.extend([variable.clone()])));
    Labels { meter, made: 0 }.select(pattern, mentioned)
}

fn has_service(node: Child<&Pattern, &Expression, &Variable>) -> bool {
    let mut is_found = false;
    match node {
        Child::Pattern(pattern @ Pattern::Service(..)) => return is_service(pattern),
        Child::Pattern(Pattern::Triples(_) | Pattern::Values(_)) | Child::Variable(_) => {}
        Child::Pattern(pattern) => {
            pattern.children(&mut |child| is_found = is_found || has_service(child))
        }
        Child::Expression(expression) => {
            expression.children(&mut |child| is_found = is_found || has_service(child))
        }
    }
    is_found
}

fn is_service(pattern: &Pattern) -> bool {
    matches!(pattern, Pattern::Service(Name::Iri(iri), ..) if iri.as_str() == LABEL_SERVICE)
}

fn is_asked(element: &Element) -> bool {
    match element {
        Element::Join(pattern) => is_service(pattern),
        Element::Optional(pattern, conditions) => is_service(pattern) && conditions.is_empty(),
        _ => false,
    }
}

struct Labels<'a> {
    meter: &'a Meter<'a>,
    /// How many texts it has looked up.
    made: usize,
}

/// The variables with the names of texts that a SELECT mentions, and that nothing binds for it.
type Unbound = BTreeSet<Variable>;

impl Labels<'_> {
    /// Expands the services of a SELECT, or of a whole pattern without one. `unbound` has the
    /// variables of its templates.
    fn select(&mut self, pattern: &mut Pattern, mut unbound: Unbound) -> Result<()> {
        let mut visited = 0;
        pattern.variables(&mut |variable| {
            visited += 1;
            unbound.insert(variable.clone());
        });
        unbound.retain(|variable| Wanted::by_name(variable).is_some());
        self.meter.spend(200 * visited * (1 + unbound.len()))?;

        let pattern = match pattern {
            Pattern::Project(inner, _) => &mut **inner,
            other => other,
        };
        unbound.retain(|variable| !binds(pattern, variable) || !is_settled(pattern, variable));
        for variable in &unbound {
            if !binds(pattern, variable) {
                hide_in_inner_scopes(Child::Pattern(pattern), variable);
            }
        }
        self.visit(Child::Pattern(pattern), &unbound)
    }

    fn visit(
        &mut self,
        node: Child<&mut Pattern, &mut Expression, &mut Variable>,
        names: &Unbound,
    ) -> Result<()> {
        let mut children = Vec::new();
        match node {
            Child::Pattern(pattern @ Pattern::Project(..)) => {
                return self.select(pattern, Unbound::new());
            }
            Child::Pattern(pattern) if is_service(pattern) => {
                *pattern = Pattern::Sequence(vec![Element::Join(take(pattern))]);
                return self.visit(Child::Pattern(pattern), names);
            }
            Child::Pattern(Pattern::Sequence(elements)) => return self.group(elements, names),
            Child::Pattern(Pattern::Service(..)) | Child::Variable(_) => {}
            Child::Pattern(pattern) => pattern.children_mut(&mut |child| children.push(child)),
            Child::Expression(expression) => {
                expression.children_mut(&mut |child| children.push(child))
            }
        }
        children.into_iter().try_for_each(|child| self.visit(child, names))
    }

    /// A service runs after the other patterns of its group, but before the first BIND that may
    /// read what it binds.
    fn group(&mut self, elements: &mut Vec<Element>, names: &Unbound) -> Result<()> {
        let first = elements.iter().position(is_asked).unwrap_or_default();
        let services = Vec::from_iter(elements.extract_if(.., |element| is_asked(element)));
        let mut children = Vec::new();
        elements
            .iter_mut()
            .for_each(|element| element.children_mut(&mut |child| children.push(child)));
        children.into_iter().try_for_each(|child| self.visit(child, names))?;

        for service in services {
            let (Element::Join(Pattern::Service(_, group, _))
            | Element::Optional(Pattern::Service(_, group, _), _)) = service
            else {
                unreachable!("only services were taken");
            };
            let Request { languages, wanted } = Request::of(*group, names)?;
            let rest = Pattern::Sequence(take(elements));
            let bound = in_scope(&rest, self.meter)?;
            let Pattern::Sequence(rest) = rest else { unreachable!("it was made above") };
            *elements = rest;

            for text in &wanted {
                let binder = |element: &Element| element_binds(element, &text.target);
                let is_joined =
                    |element: &Element| matches!(element, Element::Join(_)) && binder(element);
                let is_explicit = !names.contains(&text.target);
                let needs_text = |(at, element): (usize, &Element)| match element {
                    Element::Minus(inner) => {
                        is_explicit && at >= first && binds(inner, &text.target)
                    }
                    _ => reads(element, &text.target),
                };
                let position = match elements.iter().position(binder) {
                    Some(_) if !is_explicit => {
                        self.fill_gaps(elements, text, &languages)?;
                        continue;
                    }
                    Some(later)
                        if later >= first
                            && is_joined(&elements[later])
                            && text.has_subject_in(&elements[..later]) =>
                    {
                        later
                    }
                    _ if elements.iter().any(is_joined) => {
                        self.compare(elements, text, &languages)?;
                        continue;
                    }
                    _ if bound.contains(&text.target) => continue,
                    _ => elements.iter().enumerate().position(needs_text).unwrap_or(elements.len()),
                };
                elements.splice(position..position, self.look_up(text, &languages)?);
            }
        }
        Ok(())
    }

    /// Gives a variable its text in the rows in which the elements leave it unbound.
    fn fill_gaps(
        &mut self,
        elements: &mut Vec<Element>,
        text: &Wanted,
        languages: &[String],
    ) -> Result<()> {
        let hidden = |name| Variable::new_unchecked(format!("_:label {} {name}", self.made));
        let [own, found] = ["own", "found"].map(hidden);
        let mut group = Pattern::Sequence(take(elements));
        group.variables_mut(&mut |variable| {
            if *variable == text.target {
                *variable = own.clone();
            }
        });
        elements.push(Element::Join(group));
        elements
            .extend(self.look_up(&Wanted { target: found.clone(), ..text.clone() }, languages)?);
        let either = Expression::call("COALESCE", [own, found].map(Expression::Variable).into());
        elements.push(Element::Bind(text.target.clone(), either));
        Ok(())
    }

    /// Keeps the rows in which the elements give a variable the text that the service has for it.
    fn compare(
        &mut self,
        elements: &mut Vec<Element>,
        text: &Wanted,
        languages: &[String],
    ) -> Result<()> {
        let found = Variable::new_unchecked(format!("_:label {} found", self.made));
        elements
            .extend(self.look_up(&Wanted { target: found.clone(), ..text.clone() }, languages)?);
        let both = [text.target.clone(), found].map(Expression::Variable);
        let is_same = Expression::call("sameTerm", both.into());
        let is_compatible =
            Expression::call("COALESCE", vec![is_same, Expression::Literal(true.into())]);
        *elements =
            vec![Element::Join(Pattern::Sequence(take(elements)).filtered(vec![is_compatible]))];
        Ok(())
    }

    /// The steps that bind one variable.
    fn look_up(
        &mut self,
        Wanted { subject, predicate, target }: &Wanted,
        languages: &[String],
    ) -> Result<Vec<Element>> {
        let ranked = |(rank, language): (usize, &String)| {
            format!(
                "({} {})",
                Literal::from(language.as_str()),
                Literal::from(format!("{rank:03}{language} "))
            )
        };
        let ranks = String::from_iter(languages.iter().enumerate().map(ranked));
        let fallback = match predicate.as_str() == rdfs::LABEL.as_str() {
            true => format!(
                ", IF(STRSTARTS(STR(?subject), '{ENTITIES}'), STRAFTER(STR(?subject), \
                 '{ENTITIES}'), STR(?subject))"
            ),
            false => String::new(),
        };
        // An unbound subject would match every resource, and a literal matches none. The least text
        // is that of the best language.
        let text = format!(
            "ASK {{
                BIND(COALESCE(?subject, false) AS ?key)
                OPTIONAL {{
                    SELECT ?key (MIN(?ranked) AS ?best) {{
                        SELECT ?key (CONCAT(?rank, GROUP_CONCAT(?text; SEPARATOR=', ')) AS ?ranked) {{
                            ?key <{}> ?text BIND(LANG(?text) AS ?language)
                            VALUES (?language ?rank) {{ {ranks} }}
                        }} GROUP BY ?key ?rank
                    }} GROUP BY ?key
                }}
                BIND(COALESCE(STRLANG(STRAFTER(?best, ' '), STRBEFORE(SUBSTR(?best, 4), ' ')){fallback}) AS ?target)
            }}",
            predicate.as_str()
        );
        let options = beam_sparql::Options { budget: self.meter, ..Default::default() };
        let mut pattern = beam_sparql::parse_query(&text, &options)
            .map_err(|error| refusal(error, self.meter))?
            .pattern;

        self.made += 1;
        let hidden = |name: &str| Variable::new_unchecked(format!("_:label {} {name}", self.made));
        pattern.variables_mut(&mut |variable| {
            *variable = if variable.as_str() == "target" {
                target.clone()
            } else {
                hidden(variable.as_str())
            }
        });
        let Pattern::Sequence(steps) = pattern else { unreachable!("the text is a group") };
        Ok([Element::Bind(hidden("subject"), subject.clone())].into_iter().chain(steps).collect())
    }
}

/// What a service is asked for.
struct Request {
    /// In lower case, the best first.
    languages: Vec<String>,
    wanted: Vec<Wanted>,
}

/// A variable for the texts that a term has for a predicate.
#[derive(Clone)]
struct Wanted {
    subject: Expression,
    predicate: Name,
    target: Variable,
}

impl Request {
    fn of(group: Pattern, names: &Unbound) -> Result<Request> {
        let invalid = |rule: &str| {
            let example = "bd:serviceParam wikibase:language \"en\" . ?item rdfs:label ?name";
            QueryError::Invalid(format!("{rule}, as in SERVICE wikibase:label {{ {example} }}"))
        };
        let Pattern::Triples(triples) = group else {
            return Err(invalid("the label service takes only triples"));
        };

        let mut languages = Vec::new();
        let mut wanted = Vec::new();
        for TriplePattern { subject, predicate, object } in triples {
            let subject = match subject {
                TermPattern::Variable(variable) => Some(Expression::Variable(variable)),
                TermPattern::Iri(iri) => Some(Expression::Iri(iri)),
                _ => None,
            };
            match (subject, &predicate, object) {
                (_, Name::Iri(iri), _) if is_hint(iri.as_str()) => {}
                (_, Name::Iri(iri), TermPattern::Literal(list)) if iri.as_str() == LANGUAGE => {
                    languages.extend(
                        list.value().split(',').map(|language| language.trim().to_lowercase()),
                    );
                }
                (_, Name::Iri(iri), _) if iri.as_str() == LANGUAGE => {
                    return Err(invalid("the languages of the label service are a string"));
                }
                (Some(subject), Name::Iri(_), TermPattern::Variable(target)) => {
                    wanted.push(Wanted { subject, predicate, target });
                }
                _ => {
                    return Err(invalid(
                        "a triple of the label service has a property, and a variable for its text",
                    ));
                }
            }
        }

        if languages.is_empty() || languages.len() > LANGUAGES_MAX {
            return Err(invalid(&format!(
                "the label service needs 1 to {LANGUAGES_MAX} languages"
            )));
        }
        languages.retain(|language| !language.is_empty() && language != AUTO_LANGUAGE);
        if languages.is_empty() {
            languages.push("en".into());
        }
        if wanted.is_empty() {
            wanted.extend(names.iter().filter_map(Wanted::by_name));
        }
        Ok(Request { languages, wanted })
    }
}

impl Wanted {
    fn has_subject_in(&self, elements: &[Element]) -> bool {
        let Expression::Variable(subject) = &self.subject else { return true };
        elements.iter().any(|element| element_binds(element, subject))
    }

    fn by_name(target: &Variable) -> Option<Wanted> {
        let stem = |(ending, predicate): &(&str, _)| {
            Some((target.as_str().strip_suffix(ending)?, *predicate))
        };
        let (subject, predicate) =
            ENDINGS.iter().find_map(stem).filter(|(subject, _)| !subject.is_empty())?;
        let subject = Expression::Variable(Variable::new_unchecked(subject));
        Some(Wanted {
            subject,
            predicate: Name::Iri(predicate.into_owned()),
            target: target.clone(),
        })
    }
}

/// Whether an element is a BIND that reads a variable.
fn reads(element: &Element, variable: &Variable) -> bool {
    let mut is_read = false;
    if let Element::Bind(_, expression) = element {
        expression.variables(&mut |own| is_read |= own == variable);
    }
    is_read
}

/// Whether a row of a pattern may have a value for a variable, without the services of its SELECT.
fn binds(pattern: &Pattern, variable: &Variable) -> bool {
    let mut is_bound = false;
    match pattern {
        Pattern::Triples(_) | Pattern::Path(_) | Pattern::Values(_) | Pattern::Service(..) => {
            pattern.variables(&mut |own| is_bound |= own == variable)
        }
        Pattern::Sequence(elements) => {
            return elements.iter().any(|element| element_binds(element, variable));
        }
        Pattern::Project(inner, selected) => {
            let may_bind = || has_service(Child::Pattern(inner)) || binds(inner, variable);
            return selected.contains(variable) && may_bind();
        }
        _ => pattern.children(&mut |child| {
            is_bound |= matches!(child, Child::Pattern(inner) if binds(inner, variable))
        }),
    }
    is_bound
}

/// Whether a variable must keep the values that patterns give it, because more than an OPTIONAL
/// beside a service binds it, or because a FILTER tests it.
fn is_settled(pattern: &Pattern, variable: &Variable) -> bool {
    let mut is_found = false;
    match pattern {
        Pattern::Sequence(elements) => {
            let has_service = elements.iter().any(is_asked);
            return elements.iter().any(|element| match element {
                Element::Optional(..) if has_service && !is_asked(element) => false,
                Element::Join(inner) => is_settled(inner, variable),
                other => element_binds(other, variable),
            });
        }
        Pattern::Filter(inner, conditions) => {
            conditions.iter().for_each(|own| own.variables(&mut |own| is_found |= own == variable));
            is_found |= is_settled(inner, variable);
        }
        Pattern::Group(inner, ..) | Pattern::OrderBy(inner, _) | Pattern::Graph(_, inner) => {
            return is_settled(inner, variable);
        }
        other => return binds(other, variable),
    }
    is_found
}

fn element_binds(element: &Element, variable: &Variable) -> bool {
    match element {
        Element::Join(pattern) | Element::Optional(pattern, _) | Element::Lateral(pattern) => {
            binds(pattern, variable)
        }
        Element::Bind(own, _) => own == variable,
        Element::Minus(_) => false,
    }
}

/// Renames a variable where EXISTS or a sub-select has one of that name, which must not get the
/// text that the service binds.
fn hide_in_inner_scopes(
    node: Child<&mut Pattern, &mut Expression, &mut Variable>,
    variable: &Variable,
) {
    let hide = |pattern: &mut Pattern| {
        let hidden = Variable::new_unchecked(format!("_:inner {}", variable.as_str()));
        pattern.variables_mut(&mut |own| {
            if own == variable {
                *own = hidden.clone();
            }
        })
    };
    match node {
        Child::Pattern(pattern @ Pattern::Project(..)) => {
            if !has_service(Child::Pattern(pattern)) {
                hide(pattern)
            }
        }
        Child::Pattern(pattern) => {
            pattern.children_mut(&mut |child| hide_in_inner_scopes(child, variable))
        }
        Child::Expression(Expression::Exists(pattern)) => {
            if binds(pattern, variable) {
                hide(pattern)
            }
        }
        Child::Expression(expression) => {
            expression.children_mut(&mut |child| hide_in_inner_scopes(child, variable))
        }
        Child::Variable(_) => {}
    }
}
