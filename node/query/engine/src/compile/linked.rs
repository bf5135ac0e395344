//! Finds the schema of a query in a database with more facts of `owl:sameAs` than a schema holds.
//!
//! The shared schema has the links of all terms that the ontology shows to be classes or
//! properties. If a query names others that have links, it gets a schema with these, too. A
//! variable in such a position stands for the terms that the data has there.

use super::compile_with;
use crate::Result;
use crate::algebra::rewrite::relations::each_pattern;
use crate::context::look_up::look_up;
use crate::context::{Context, Cx, Options};
use crate::limits::fact_key::{Key, pattern};
use crate::limits::lock;
use crate::operators::inference::schema_of;
use crate::rows::batch::Batch;
use crate::schema::ontology::OntologyGraphs;
use crate::schema::vocabulary::{IDS, id_of};
use crate::schema::{Concept, Direction, Schema};
use beam_sparql::Child;
use beam_sparql::algebra::{Form, Name, Path, Pattern, Query, TermPattern, TriplePattern};
use beam_wire::TermId;
use futures::TryStreamExt;
use oxrdf::{NamedNode, Term, Variable};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A term in a set, with the two keys by which its links are found.
const TERM_BYTES: usize = 2 * size_of::<TermId>() + 2 * size_of::<Key>();

pub async fn schema_for(cx: Cx<'_>, query: &Query) -> Result<Arc<Schema>> {
    let shared = schema_of(cx, &BTreeSet::new()).await?;
    if !shared.lacks_links {
        return Ok(shared);
    }
    let mut positions = Positions::new(&shared);
    each_pattern(Child::Pattern(&query.pattern), &mut |part| match part {
        Pattern::Triples(triples) => triples.iter().for_each(|triple| positions.add_triple(triple)),
        Pattern::Path(way) => positions.add_path(&way.path),
        _ => {}
    });
    let Positions { mut named, open, .. } = positions;
    let mut held = cx.resources.memory.hold("its classes and properties");
    for position in &open {
        named.extend(Box::pin(terms_at(cx, position)).await?);
        held.resize(named.len() * TERM_BYTES)?;
    }

    let known = BTreeSet::from_iter(shared.same.iter().flatten());
    named.retain(|term| !known.contains(term) && !term.is_literal());
    let keys_of = |term: &TermId| {
        [[Some(*term), Some(IDS.same_as), None], [None, Some(IDS.same_as), Some(*term)]]
    };
    let keys = Vec::from_iter(named.iter().flat_map(keys_of));
    let links = look_up(cx, &keys, &OntologyGraphs::read(cx).await?.graphs, usize::MAX).await?;
    let ends = BTreeSet::from_iter(links.iter().flat_map(|link| [link.subject, link.object]));
    let linked = &named & &ends;
    if linked.is_empty() { Ok(shared) } else { schema_of(cx, &linked).await }
}

/// Where a query has classes and properties.
struct Positions {
    /// The properties that state types, and those that follow from types.
    below_type: Vec<NamedNode>,
    above_type: BTreeSet<TermId>,
    named: BTreeSet<TermId>,
    /// Patterns in which [`wanted`] stands for such terms.
    open: Vec<TriplePattern>,
}

impl Positions {
    fn new(schema: &Schema) -> Positions {
        let roles = |direction| {
            let reached = schema.reach(Concept::role(IDS.rdf_type), direction).into_iter();
            reached.filter(|own| *own == Concept::role(own.term)).map(|role| role.term)
        };
        let iri = |role| match schema.terms.get(&role)? {
            Term::NamedNode(iri) => Some(iri.clone()),
            _ => None,
        };
        Positions {
            below_type: roles(Direction::Down).filter_map(iri).collect(),
            above_type: roles(Direction::Up).collect(),
            named: BTreeSet::new(),
            open: Vec::new(),
        }
    }

    fn add_triple(&mut self, TriplePattern { subject, predicate, object }: &TriplePattern) {
        let has_class = match predicate {
            Name::Iri(iri) => {
                self.named.insert(id_of(iri.as_str()));
                self.above_type.contains(&id_of(iri.as_str()))
            }
            Name::Variable(_) => {
                self.add_properties(subject, object);
                true
            }
        };
        match (predicate, object) {
            _ if !has_class => {}
            (Name::Iri(_), TermPattern::Iri(class)) => self.named.extend([id_of(class.as_str())]),
            (_, TermPattern::Literal(_) | TermPattern::Triple(_)) => {}
            _ => self.add_classes(subject),
        }
    }

    fn add_path(&mut self, path: &Path) {
        let any = variable("any");
        match path {
            Path::Iri(iri) => self.add_triple(&TriplePattern {
                subject: any.clone(),
                predicate: Name::Iri(iri.clone()),
                object: any,
            }),
            Path::Except(_) => {
                self.add_properties(&any, &any);
                self.add_classes(&any);
            }
            Path::Sequence(parts) | Path::Alternative(parts) => {
                parts.iter().for_each(|part| self.add_path(part))
            }
            Path::Reverse(inner)
            | Path::ZeroOrMore(inner)
            | Path::OneOrMore(inner)
            | Path::ZeroOrOne(inner) => self.add_path(inner),
        }
    }

    fn add_properties(&mut self, subject: &TermPattern, object: &TermPattern) {
        let (subject, object) = (iri_or(subject, "subject"), iri_or(object, "object"));
        self.add_open(TriplePattern { subject, predicate: Name::Variable(wanted()), object });
    }

    fn add_classes(&mut self, subject: &TermPattern) {
        for property in self.below_type.clone() {
            self.add_open(TriplePattern {
                subject: iri_or(subject, "subject"),
                predicate: Name::Iri(property),
                object: TermPattern::Variable(wanted()),
            });
        }
    }

    fn add_open(&mut self, position: TriplePattern) {
        if !self.open.contains(&position) {
            self.open.push(position);
        }
    }
}

/// The terms that the stated facts of the query's graphs have in a position. They are the rows of a
/// DISTINCT, so the limit of memory bounds their number.
async fn terms_at(cx: Cx<'_>, position: &TriplePattern) -> Result<BTreeSet<TermId>> {
    if let Some(reads) = &cx.state.reads {
        let id = |end: &TermPattern| match end {
            TermPattern::Iri(iri) => Some(id_of(iri.as_str())),
            _ => None,
        };
        let key =
            [id(&position.subject), id(&position.predicate.clone().into()), id(&position.object)];
        lock(reads).record(&pattern(key));
    }
    let stated = Pattern::Triples(vec![position.clone()]);
    let named =
        Pattern::Graph(Name::Variable(Variable::new_unchecked("graph")), stated.clone().into());
    let selected = Pattern::Project(Pattern::Union(vec![stated, named]).into(), vec![wanted()]);
    let pattern = Pattern::Distinct(selected.into());
    let query = Query { form: Form::Select, dataset: None, pattern, base: None };

    let mut limits = cx.options.limits.clone();
    limits.settings.inference = None;
    let options = Options::new(&cx.options.env, limits);
    let mut own = Context::new(cx.data, options, cx.setup.dataset.clone());
    let compiled = compile_with(&mut own, &query, &[]).await?;
    let mut rows =
        compiled.root.run(&own, Batch::of(1), &compiled.columns.iter().copied().collect());
    let mut terms = BTreeSet::new();
    while let Some(batch) = rows.try_next().await? {
        terms.extend(own.ids.term_ids(&batch.column(compiled.columns[0]))?);
    }
    Ok(terms)
}

fn iri_or(term: &TermPattern, name: &str) -> TermPattern {
    if let TermPattern::Iri(_) = term { term.clone() } else { variable(name) }
}

fn variable(name: &str) -> TermPattern {
    TermPattern::Variable(Variable::new_unchecked(name))
}

fn wanted() -> Variable {
    Variable::new_unchecked("wanted")
}
