//! Reads the axioms of some graphs, and makes a schema of them.

use super::axioms::Axioms;
use super::restrictions::{Restrictions, reserve};
use crate::Result;
use crate::context::Cx;
use crate::context::slices::terms_with;
use crate::limits::memory::Held;
use crate::schema::rules::Rules;
use crate::schema::vocabulary::{IDS, id_of, iris};
use crate::schema::{ClassRule, Concept, Direction, Ignored, Kind, PropertyRule, Schema};
use beam_wire::TermId;
use beam_wire::graphs::Graphs;
use beam_wire::settings::Ruleset;
use beam_wire::term::XSD;
use oxrdf::vocab::xsd;
use oxrdf::{Literal, NamedNode, Term};
use std::collections::BTreeSet;

pub async fn schema(cx: Cx<'_>, graphs: &Graphs, linked: &BTreeSet<TermId>) -> Result<Schema> {
    let level = cx.options.limits.settings.inference.unwrap_or_default();
    let mut words = vec![IDS.subclass, IDS.subproperty, IDS.domain, IDS.range];
    match level {
        Ruleset::Owl => words.extend(IDS.of_owl().into_iter().chain([IDS.on_property])),
        Ruleset::RdfsPlus => words.push(IDS.inverse),
        _ => {}
    }
    let mut axioms = Axioms::new(cx, graphs);
    axioms.read_predicates(&words, usize::MAX).await?;
    axioms.read_lists().await?;

    let mut schema = built_in(level);
    if level == Ruleset::Owl {
        Box::pin(axioms.add_same_as(&mut schema, linked)).await?;
    }
    axioms.add_inverses(&mut schema);
    axioms.add_edges(&mut schema, cx).await?;
    axioms.add_rules(&mut schema);
    if level >= Ruleset::RdfsPlus {
        axioms.add_characteristics(&mut schema).await?;
    }

    let ids = cx.ids.number(axioms.terms())?;
    schema.terms.extend(cx.ids.term_ids(&ids)?.into_iter().zip(terms_with(cx, ids).await?));
    let held = &mut cx.resources.memory.hold("the restrictions of the ontology");
    axioms.restrictions(&mut schema, held)?.add_to(&mut schema, cx, held).await?;

    schema.rules = Rules::of(&schema, || cx.work(0)).await;
    schema.provenance = axioms.provenance;
    schema.bytes += axioms.bytes;
    Ok(schema)
}

/// What the vocabulary says about itself.
fn built_in(level: Ruleset) -> Schema {
    let mut schema = Schema::default();
    schema
        .terms
        .extend(iris().into_iter().map(|iri| (id_of(&iri), NamedNode::new_unchecked(iri).into())));
    schema.property_rules.insert(IDS.rdf_type, vec![PropertyRule::Types]);
    for (order, equivalence, classes) in [
        (IDS.subclass, IDS.equivalent_class, vec![IDS.class, IDS.owl_class]),
        (
            IDS.subproperty,
            IDS.equivalent_property,
            vec![IDS.property, IDS.object_property, IDS.datatype_property],
        ),
    ] {
        schema
            .property_rules
            .insert(order, vec![PropertyRule::Transitive, PropertyRule::Reflexive(classes)]);
        if level == Ruleset::Owl {
            schema.add_property_rule(equivalence, PropertyRule::Mutual(order));
            schema.add_edge(Concept::role(equivalence), Concept::role(order));
            schema.add_edge(Concept::role(equivalence), Concept::role(equivalence).inverse());
        }
    }
    schema
}

impl Axioms<'_> {
    /// A property is also symmetric or transitive if its type is a subclass of OWL's class for
    /// that.
    async fn add_characteristics(&mut self, schema: &mut Schema) -> Result<()> {
        let [symmetric, transitive] = [IDS.symmetric, IDS.transitive].map(|class| {
            let below = schema.reach(Concept::class(class), Direction::Down).into_iter();
            BTreeSet::from_iter(below.filter(|own| own.kind == Kind::Class).map(|own| own.term))
        });
        self.read_instances(&Vec::from_iter(&symmetric | &transitive), usize::MAX).await?;

        for [property, class] in self.pairs(IDS.rdf_type) {
            if symmetric.contains(&class) {
                schema.add_edge(Concept::role(property), Concept::role(property).inverse());
            }
            if transitive.contains(&class) {
                schema.add_property_rule(property, PropertyRule::Transitive);
            }
        }
        Ok(())
    }

    fn add_inverses(&self, schema: &mut Schema) {
        for [one, other] in self.pairs(IDS.inverse).map(|pair| pair.map(Concept::role)) {
            schema.add_edge(one, other.inverse());
            schema.add_edge(other, one.inverse());
        }
    }

    /// A subproperty of `rdfs:subClassOf` states subclasses, too, and so on. So this goes on until
    /// it finds no further such role.
    async fn add_edges(&mut self, schema: &mut Schema, cx: Cx<'_>) -> Result<()> {
        let words = [
            (IDS.subproperty, Kind::Forward, Kind::Forward),
            (IDS.subclass, Kind::Class, Kind::Class),
            (IDS.domain, Kind::Forward, Kind::Class),
            (IDS.range, Kind::Inverse, Kind::Class),
        ];
        for (word, from, to) in words {
            let mut done = BTreeSet::new();
            while let Some(role) = schema
                .reach(Concept::role(word), Direction::Down)
                .into_iter()
                .find(|role| done.insert(*role))
            {
                self.read_predicates(&[role.term], usize::MAX).await?;
                for [s, o] in Vec::from_iter(self.pairs(role.term).map(|pair| role.oriented(pair)))
                {
                    schema.add_edge(Concept { term: s, kind: from }, Concept { term: o, kind: to });
                    cx.work(0).await;
                }
            }
        }
        Ok(())
    }

    fn add_rules(&self, schema: &mut Schema) {
        for predicate in [IDS.chain, IDS.intersection, IDS.union] {
            for [subject, head] in self.pairs(predicate) {
                match self.list(head) {
                    Some(items) => add_list_rule(schema, subject, predicate, items),
                    None => schema.ignored.push(Ignored {
                        subject,
                        predicate,
                        reason: "its list is empty or broken",
                    }),
                }
            }
        }
    }

    fn restrictions(&self, schema: &mut Schema, held: &mut Held) -> Result<Restrictions> {
        let mut all = Restrictions::default();
        for [subject, property] in self.pairs(IDS.on_property) {
            for value in self.objects(subject, IDS.has_value) {
                reserve(schema, held)?;
                all.values.entry([property, value]).or_default().push(subject);
            }
            for value in self.objects(subject, IDS.has_self) {
                reserve(schema, held)?;
                add_self_restriction(schema, subject, property, value);
            }
            for class in self.objects(subject, IDS.some_values) {
                reserve(schema, held)?;
                let is_datatype = matches!(
                    &schema.terms[&class],
                    Term::NamedNode(iri)
                        if iri.as_str().starts_with(XSD)
                );
                if is_datatype || class == IDS.literal {
                    let reason = "literals have no classes";
                    schema.ignored.push(Ignored { subject, predicate: IDS.some_values, reason });
                } else {
                    all.classes.entry([property, class]).or_default().push(subject);
                }
            }
        }
        Ok(all)
    }
}

/// The members of an `owl:hasSelf` are exactly the nodes that its property links to themselves.
fn add_self_restriction(schema: &mut Schema, subject: TermId, property: TermId, value: TermId) {
    let is_true = |literal: &Literal| {
        literal.datatype() == xsd::BOOLEAN && matches!(literal.value(), "true" | "1")
    };
    if matches!(&schema.terms[&value], Term::Literal(literal) if is_true(literal)) {
        schema.class_rules.entry(subject).or_default().push(ClassRule::HasSelf(property));
        schema.add_property_rule(property, PropertyRule::SelfOf(subject));
    } else {
        schema.ignored.push(Ignored {
            subject,
            predicate: IDS.has_self,
            reason: "only the value true, without quotes, has a meaning",
        });
    }
}

fn add_list_rule(schema: &mut Schema, subject: TermId, predicate: TermId, mut items: Vec<TermId>) {
    let definition = [subject, predicate];
    if predicate == IDS.chain {
        match items[..] {
            [only] => schema.add_edge(Concept::role(only), Concept::role(subject)),
            _ if items == [subject; 2] => {
                schema.add_property_rule(subject, PropertyRule::Transitive)
            }
            _ => schema.add_property_rule(subject, PropertyRule::Chain(items)),
        }
    } else if predicate == IDS.union {
        items.iter().for_each(|part| schema.add_implied_subclass([*part, subject], definition));
    } else {
        items.retain(|part| *part != IDS.thing);
        items.iter().for_each(|part| schema.add_implied_subclass([subject, *part], definition));
        if !items.is_empty() {
            schema.class_rules.entry(subject).or_default().push(ClassRule::Intersection(items));
        }
    }
}
