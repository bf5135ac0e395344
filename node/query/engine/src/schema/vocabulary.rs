//! The terms of RDF, RDFS and OWL that inference knows.

use beam_wire::{Term, TermId};
use std::sync::LazyLock;

const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";
const RDFS: &str = "http://www.w3.org/2000/01/rdf-schema#";
pub const OWL: &str = "http://www.w3.org/2002/07/owl#";

macro_rules! vocabulary {
    ($($field:ident: $namespace:ident $name:literal,)+) => {
        pub struct Vocabulary { $(pub $field: TermId,)+ }

        pub static IDS: LazyLock<Vocabulary> = LazyLock::new(|| Vocabulary {
            $($field: id_of(&[$namespace, $name].concat()),)+
        });

        /// All of them.
        pub fn iris() -> Vec<String> {
            vec![$([$namespace, $name].concat(),)+]
        }
    };
}

vocabulary! {
    rdf_type: RDF "type",
    first: RDF "first",
    rest: RDF "rest",
    nil: RDF "nil",
    property: RDF "Property",
    class: RDFS "Class",
    literal: RDFS "Literal",
    subclass: RDFS "subClassOf",
    subproperty: RDFS "subPropertyOf",
    domain: RDFS "domain",
    range: RDFS "range",
    owl_class: OWL "Class",
    object_property: OWL "ObjectProperty",
    datatype_property: OWL "DatatypeProperty",
    thing: OWL "Thing",
    equivalent_class: OWL "equivalentClass",
    equivalent_property: OWL "equivalentProperty",
    inverse: OWL "inverseOf",
    symmetric: OWL "SymmetricProperty",
    transitive: OWL "TransitiveProperty",
    chain: OWL "propertyChainAxiom",
    on_property: OWL "onProperty",
    has_value: OWL "hasValue",
    has_self: OWL "hasSelf",
    same_as: OWL "sameAs",
    some_values: OWL "someValuesFrom",
    intersection: OWL "intersectionOf",
    union: OWL "unionOf",
}

impl Vocabulary {
    /// The predicates of the axioms that only the level `owl` follows, besides `owl:sameAs`.
    pub fn of_owl(&self) -> [TermId; 9] {
        [
            self.equivalent_class,
            self.equivalent_property,
            self.inverse,
            self.chain,
            self.has_value,
            self.has_self,
            self.some_values,
            self.intersection,
            self.union,
        ]
    }
}

pub fn id_of(iri: &str) -> TermId {
    TermId::of(&Term::Iri(iri.into()))
}
