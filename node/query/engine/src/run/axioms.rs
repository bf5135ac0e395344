//! Lists the axioms that inference ignores.

use super::output::{Event, Summary};
use crate::Result;
use crate::algebra::parse::empty_query;
use crate::context::slices::terms_with;
use crate::context::{Context, Cx, Options};
use crate::data::Data;
use crate::data::dataset::Dataset;
use crate::operators::inference::axioms::Axioms;
use crate::operators::inference::schema_of;
use crate::schema::ontology::OntologyGraphs;
use crate::schema::vocabulary::{IDS, OWL, id_of};
use crate::schema::{Concept, Direction, Kind, Schema};
use async_fn_stream::try_fn_stream;
use beam_rdf::convert::from_oxrdf;
use beam_sparql::algebra;
use beam_wire::message::api::{QueryReply, Shape};
use beam_wire::settings::Ruleset;
use beam_wire::shacl::SH;
use beam_wire::{Term, TermId, codec};
use futures::stream::BoxStream;
use std::collections::BTreeSet;

/// So many axioms are listed for each term of OWL.
const LISTED_MAX: usize = 100;

/// The reasons for the predicates and the classes of OWL that have no effect.
const UNSUPPORTED: [(&str, &str); 3] = [
    (
        "equality is not inferred",
        "hasKey FunctionalProperty InverseFunctionalProperty maxCardinality \
         maxQualifiedCardinality",
    ),
    (
        "contradictions are not looked for: use SHACL",
        "disjointWith propertyDisjointWith complementOf differentFrom AllDifferent \
         AllDisjointClasses AllDisjointProperties AsymmetricProperty IrreflexiveProperty \
         NegativePropertyAssertion",
    ),
    (
        "it is not supported",
        "allValuesFrom oneOf disjointUnionOf ReflexiveProperty cardinality qualifiedCardinality \
         minCardinality minQualifiedCardinality withRestrictions imports",
    ),
];

/// The subject of an axiom, its predicate or class, and the reason.
type Finding = (TermId, TermId, &'static str);

/// The default graph of the query must be the union.
pub fn check_axioms(
    graphs: Option<algebra::Dataset>,
    data: &dyn Data,
    options: Options,
) -> BoxStream<'_, Result<Event>> {
    Box::pin(try_fn_stream(move |out| async move {
        let dataset = Dataset::of(&empty_query(graphs), &options.limits);
        let cx = &Context::new(data, options, dataset);
        let schema = schema_of(cx, &BTreeSet::new()).await?;
        let mut findings = unsupported(cx).await?;
        findings.extend(equalities(cx, &schema).await?);
        findings.extend(
            schema
                .ignored
                .iter()
                .map(|ignored| (ignored.subject, ignored.predicate, ignored.reason)),
        );

        findings.extend(indirect(&schema));
        let variables = ["subject", "axiom", "about", "reason"].map(String::from).into();
        out.emit(Event::Head(Shape::Solutions { variables })).await;
        for (subject, axiom, reason) in findings {
            let ids =
                cx.ids.number([subject, axiom].into_iter().chain(named_near(&schema, subject)))?;
            let mut row = Vec::from_iter(
                terms_with(cx, ids).await?.into_iter().map(|term| from_oxrdf(term).ok()),
            );
            row.resize(3, None);
            row.push(Some(Term::string(reason)));
            out.emit(Event::Rows(codec::encode(&QueryReply::Rows(vec![row])).into())).await;
        }
        out.emit(Event::End(Summary::default())).await;
        Ok(())
    }))
}

/// A class by which a person finds a blank node in the ontology.
fn named_near(schema: &Schema, subject: TermId) -> Option<TermId> {
    let near = [Direction::Down, Direction::Up]
        .into_iter()
        .flat_map(|direction| schema.reach(Concept::class(subject), direction));
    near.map(|concept| concept.term).find(TermId::is_iri).filter(|named| *named != subject)
}

async fn unsupported(cx: Cx<'_>) -> Result<Vec<Finding>> {
    let mut words = vec![
        (id_of(&[SH, "rule"].concat()), "rules of SHACL are not run"),
        (id_of("http://www.w3.org/2003/11/swrl#Imp"), "rules of SWRL are not run"),
    ];
    for (reason, names) in UNSUPPORTED {
        words.extend(names.split(' ').map(|name| (id_of(&[OWL, name].concat()), reason)));
    }
    for word in IDS.of_owl().into_iter().chain([IDS.symmetric, IDS.transitive]) {
        let (level, reason) = match [IDS.inverse, IDS.symmetric, IDS.transitive].contains(&word) {
            true => (Ruleset::RdfsPlus, "it needs `beam config set inference owl`, or rdfs-plus"),
            false => (Ruleset::Owl, "it needs `beam config set inference owl`"),
        };
        words
            .extend((cx.options.limits.settings.inference < Some(level)).then_some((word, reason)));
    }

    let graphs = OntologyGraphs::read(cx).await?.graphs;
    let mut findings = Vec::new();
    for (word, reason) in words {
        let mut axioms = Axioms::new(cx, &graphs);
        axioms.read_predicates(&[word], LISTED_MAX).await?;
        axioms.read_instances(&[word], LISTED_MAX).await?;
        let subjects = BTreeSet::from_iter(
            axioms.pairs(word).chain(axioms.pairs(IDS.rdf_type)).map(|[subject, _]| subject),
        );
        findings
            .extend(subjects.into_iter().take(LISTED_MAX).map(|subject| (subject, word, reason)));
    }
    Ok(findings)
}

/// The facts of `owl:sameAs`, except for those between known classes or properties.
async fn equalities(cx: Cx<'_>, schema: &Schema) -> Result<Vec<Finding>> {
    let reason = match cx.options.limits.settings.inference {
        Some(Ruleset::Owl) => {
            "it counts only between classes or properties, and no axiom shows these terms to be \
             such"
        }
        _ => {
            "it needs `beam config set inference owl`, and then counts only between classes or \
             properties"
        }
    };
    let graphs = OntologyGraphs::read(cx).await?.graphs;
    let mut axioms = Axioms::new(cx, &graphs);
    axioms.read_predicates(&[IDS.same_as], schema.same.len() + LISTED_MAX).await?;

    let others = axioms.pairs(IDS.same_as).filter(|pair| !schema.same.contains(pair));
    let subjects = BTreeSet::from_iter(others.map(|[subject, _]| subject));
    Ok(subjects
        .into_iter()
        .take(LISTED_MAX)
        .map(|subject| (subject, IDS.same_as, reason))
        .collect())
}

/// The properties whose facts would only imply axioms of OWL.
fn indirect(schema: &Schema) -> Vec<Finding> {
    let predicates = IDS.of_owl().into_iter().chain([IDS.on_property, IDS.same_as]);
    let predicates =
        predicates.filter(|word| ![IDS.equivalent_class, IDS.equivalent_property].contains(word));
    let mut findings = Vec::new();
    for word in
        predicates.map(Concept::role).chain([IDS.symmetric, IDS.transitive].map(Concept::class))
    {
        let below = schema.reach(word, Direction::Down).into_iter();
        let roles = below.filter(|own| own.kind != Kind::Class && own.term != word.term);
        findings.extend(roles.map(|role| {
            (role.term, word.term, "such an axiom counts only where it is stated directly")
        }));
    }
    findings
}
