//! Translates a schema into rules. Names such as *prp-trp* are those of "OWL 2 Profiles", section
//! 4.3.

use super::{Arity, Body, Role, Rules, Symbol};
use crate::schema::vocabulary::IDS;
use crate::schema::{ClassRule, Concept, Direction, Kind, PropertyRule, Schema};
use beam_wire::TermId;
use foldhash::HashSet;
use std::collections::BTreeMap;

/// Up to so many `owl:someValuesFrom` on one property each ask a value for their own class.
const SINGLE_RESTRICTIONS_MAX: usize = 8;

struct Translation<'a> {
    schema: &'a Schema,
    rules: Rules,
    /// The roles that have more links than steps.
    closed: HashSet<Concept>,
    /// The relation from a node to all its classes, and its inverse.
    typed: [Symbol; 2],
}

impl Rules {
    /// `pause` is awaited for each definition, so that a large schema does not hold its thread.
    pub async fn of<Pause: Future>(schema: &Schema, pause: impl Fn() -> Pause) -> Rules {
        let mut translation = Translation::new(schema);
        for (from, to) in schema.edges() {
            translation.add_edge(from, to);
            pause().await;
        }
        for (property, rules) in &schema.property_rules {
            for rule in rules {
                translation.add_property_rule(Concept::role(*property), rule);
                translation.add_property_rule(Concept::role(*property).inverse(), rule);
                pause().await;
            }
        }
        translation.add_definitions(pause).await;
        translation.rules
    }
}

impl<'a> Translation<'a> {
    fn new(schema: &'a Schema) -> Translation<'a> {
        let mut open = Vec::from_iter(schema.property_rules.keys().copied().map(Concept::role));
        open.retain(|role| schema.is_transitive(*role) || role.term == IDS.rdf_type);
        let mut closed = HashSet::default();
        while let Some(role) = open.pop() {
            if role.kind != Kind::Class && closed.insert(role) {
                open.push(role.inverse());
                open.extend(schema.next_to(role, Direction::Up));
            }
        }

        let mut rules = Rules::default();
        rules.everything = [Arity::Relation; 2].map(|arity| rules.add_symbol(arity));
        let typed = [Arity::Relation; 2].map(|arity| rules.add_symbol(arity));
        Translation { schema, rules, closed, typed }
    }

    /// A stated type makes a member, and a member has the type.
    fn class(&mut self, term: TermId) -> Symbol {
        if let Some(known) = self.rules.class(term) {
            return known;
        }
        let class = self.rules.add_symbol(Arity::Class);
        self.rules.classes.insert(term, class);

        self.add_stated_type(class, term);
        self.rules.add(self.typed[0], Body::GetsValue { class, value: term });
        self.rules.add(self.typed[1], Body::Members { node: term, class });
        class
    }

    fn add_stated_type(&mut self, head: Symbol, class: TermId) {
        let link = self.role(Concept::role(IDS.rdf_type)).step;
        self.rules.add(head, Body::HasValue { link, value: class });
    }

    fn role(&mut self, concept: Concept) -> Role {
        if let Some(known) = self.rules.role(concept) {
            return known;
        }
        let has_some = self.rules.add_symbol(Arity::Class);
        let step = self.rules.add_symbol(Arity::Relation);
        let link = if self.closed.contains(&concept) { self.wider_than(step) } else { step };
        let has_answer_tier =
            self.schema.rules_of(concept).iter().any(PropertyRule::is_for_answers);
        let answer = if has_answer_tier { self.wider_than(link) } else { link };

        // A blank node may name a role, but is the predicate of no fact.
        if concept.term.is_iri() {
            self.rules.add(has_some, Body::Stated(concept));
            self.rules.add(step, Body::Stated(concept));
            self.rules.add(self.rules.everything(concept.kind), Body::Includes(answer));
            self.rules.answers.insert(answer, concept);
        }

        let role = Role { has_some, step, link, answer };
        self.rules.roles.insert(concept, role);
        self.role(concept.inverse());
        role
    }

    fn wider_than(&mut self, relation: Symbol) -> Symbol {
        self.relation(Body::Implied(relation))
    }

    fn relation(&mut self, body: Body) -> Symbol {
        let head = self.rules.add_symbol(Arity::Relation);
        self.rules.add(head, body);
        head
    }

    /// The members of a class, or the nodes that have a role.
    fn nodes_of(&mut self, concept: Concept) -> Symbol {
        if concept.kind == Kind::Class {
            self.class(concept.term)
        } else {
            self.role(concept).has_some
        }
    }

    /// Subclasses, subproperties, inverses, domains and ranges.
    fn add_edge(&mut self, from: Concept, to: Concept) {
        let [narrow, wide] = [from, to].map(|concept| self.nodes_of(concept));
        self.rules.add(wide, Body::Implied(narrow));
        if to.kind == Kind::Class {
            return;
        }

        let [narrow, wide] = [from, to].map(|concept| self.role(concept));
        self.rules.add(wide.step, Body::Implied(narrow.step));
        if narrow.link != narrow.step {
            self.rules.add(wide.link, Body::Implied(narrow.link));
        }
    }

    fn add_property_rule(&mut self, concept: Concept, rule: &PropertyRule) {
        let role = self.role(concept);
        match *rule {
            // prp-trp
            PropertyRule::Transitive => {
                self.rules.add(role.link, Body::Join { link: role.link, then: role.step })
            }
            PropertyRule::Chain(ref links) => self.add_chain(concept, links),
            PropertyRule::ValueOf { class, value } => self.add_value(concept, class, value),
            PropertyRule::SelfOf(class) => {
                let class = self.class(class);
                self.rules.add(role.step, Body::Reflexive(class));
                self.rules.add(role.has_some, Body::Implied(class));
            }
            PropertyRule::Types => self.add_types(concept),
            PropertyRule::Reflexive(ref classes) => self.add_reflexive(concept, classes),
            // scm-eqc2, scm-eqp2
            PropertyRule::Mutual(order) => {
                let order = self.role(Concept::role(order)).link;
                self.rules.add(role.answer, Body::Mutual(order));
            }
            PropertyRule::Implied { pair, witness, stated_by } => {
                let [node, value] = concept.oriented(pair);
                let class = self.role(Concept::role(stated_by)).has_some;
                self.rules.add(role.step, Body::Witnessed { node, value, witness, class });
                self.rules.add(role.has_some, Body::Witnessed { node, value, witness, class });
            }
        }
    }

    /// prp-spo2. A longer chain gets a relation for each of its beginnings.
    fn add_chain(&mut self, head: Concept, properties: &[TermId]) {
        let mut links = Vec::from_iter(properties.iter().map(|&term| Concept { term, ..head }));
        if head.kind == Kind::Inverse {
            links.reverse();
        }
        let [first, ref middle @ .., last] = links[..] else {
            unreachable!("a shorter chain is an edge")
        };

        let mut link = self.role(first).link;
        for next in middle {
            let then = self.role(*next).link;
            link = self.relation(Body::Join { link, then });
        }

        let [role, last] = [head, last].map(|concept| self.role(concept));
        self.rules.add(role.step, Body::Join { link, then: last.link });
        if first != head {
            self.rules.add(role.has_some, Body::Join { link, then: last.has_some });
        }
    }

    /// cls-hv1
    fn add_value(&mut self, concept: Concept, class: TermId, value: TermId) {
        let role = self.role(concept);
        let class = self.class(class);
        for head in [role.step, role.has_some] {
            let body = match concept.kind {
                Kind::Inverse => Body::Members { node: value, class },
                _ => Body::GetsValue { class, value },
            };
            self.rules.add(head, body);
        }
    }

    /// Inferred types are no steps of `rdf:type` itself, or each class would need all others.
    fn add_types(&mut self, concept: Concept) {
        let typed = self.typed[concept.kind.side()];
        let role = self.role(concept);
        self.rules.add(role.link, Body::Implied(typed));
        // The range of `rdf:type` would need all members of a class, only to say that it is a
        // class.
        if concept.kind == Kind::Forward {
            self.rules.add(role.has_some, Body::Implied(typed));
        }

        let above = self.schema.next_to(concept, Direction::Up).iter();
        for wider in above.filter(|wider| wider.kind != Kind::Class && **wider != concept) {
            let wider = self.role(*wider).step;
            self.rules.add(wider, Body::Implied(typed));
        }
    }

    fn add_reflexive(&mut self, concept: Concept, classes: &[TermId]) {
        let nodes = self.rules.add_symbol(Arity::Class);
        for role in [concept, concept.inverse()].map(|concept| self.role(concept)) {
            self.rules.add(nodes, Body::Implied(role.has_some));
        }
        for class in classes {
            self.add_stated_type(nodes, *class);
        }

        let answer = self.role(concept).answer;
        self.rules.add(answer, Body::Reflexive(nodes));
    }

    /// cls-int1, cls-hv2, cls-svf1, and `owl:hasSelf`
    async fn add_definitions<Pause: Future>(&mut self, pause: impl Fn() -> Pause) {
        let mut restrictions: BTreeMap<TermId, Vec<[TermId; 2]>> = BTreeMap::new();
        for (term, rules) in &self.schema.class_rules {
            let head = self.class(*term);
            for rule in rules {
                match rule {
                    ClassRule::Intersection(parts) => {
                        let parts = parts.iter().map(|part| self.class(*part)).collect();
                        self.rules.add(head, Body::AllOf(parts));
                    }
                    ClassRule::HasValue { property, value } => {
                        let link = self.role(Concept::role(*property)).link;
                        self.rules.add(head, Body::HasValue { link, value: *value });
                    }
                    ClassRule::HasSelf(property) => {
                        let link = self.role(Concept::role(*property)).link;
                        self.rules.add(head, Body::HasSelf(link));
                    }
                    ClassRule::SomeValues { property, class, .. } => {
                        restrictions.entry(*property).or_default().push([*term, *class])
                    }
                }
                pause().await;
            }
        }

        for (property, own) in restrictions {
            self.add_restrictions(property, &own);
            pause().await;
        }
    }

    /// Each restriction comes with the class that a value must have.
    fn add_restrictions(&mut self, property: TermId, restrictions: &[[TermId; 2]]) {
        let link = self.role(Concept::role(property)).link;
        if restrictions.len() <= SINGLE_RESTRICTIONS_MAX {
            for pair in restrictions {
                let [head, then] = pair.map(|class| self.class(class));
                self.rules.add(head, Body::Join { link, then });
            }
            return;
        }

        // A value is asked once which of these classes it has, so that the others cost nothing.
        let own_classes = self.rules.add_symbol(Arity::Relation);
        let classes_of_values = self.relation(Body::Join { link, then: own_classes });
        for &[restriction, value] in restrictions {
            let [head, class] = [restriction, value].map(|class| self.class(class));
            self.rules.add(own_classes, Body::GetsValue { class, value });
            self.rules.add(head, Body::HasValue { link: classes_of_values, value });
        }
    }
}
