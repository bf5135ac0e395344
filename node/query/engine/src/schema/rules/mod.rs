//! A schema as Datalog rules in a normal form.
//!
//! A *symbol* is a class, such as "is a dog" or "has some owner", or a relation, such as "is part
//! of". Each fact belongs to one node: the member of the class, or the node at which the relation
//! begins. So a property and its inverse are two relations. Nearly every rule is set off by a fact
//! of the node that it concludes about. That lets the [reasoner](super::reasoner) work node by
//! node, and never try a rule for which a node has no fact.
//!
//! [`translate`] makes the rules, and [`needs`] says which of them matter for a goal.

mod needs;
mod translate;

pub use needs::{Needs, Seeds};

use super::{Concept, Kind};
use beam_wire::TermId;
use foldhash::HashMap;
use needs::NeedsCache;

/// The number of a class or a relation.
pub type Symbol = u32;

/// How a fact of the head follows for a node `x`.
pub enum Body {
    /// `x` has a stated fact with this role.
    Stated(Concept),
    /// `x` has the fact of another symbol. If only that one is a relation, any value counts.
    Implied(Symbol),
    /// `x` is in all these classes.
    AllOf(Vec<Symbol>),
    /// The `link` leads from `x` to a node with a fact of `then`. That is `owl:someValuesFrom` for
    /// a class, and a chain for a relation.
    Join { link: Symbol, then: Symbol },
    /// The `link` leads from `x` to the value.
    HasValue { link: Symbol, value: TermId },
    /// The relation leads from `x` to itself.
    HasSelf(Symbol),
    /// `x` is in the class, and gets the value.
    GetsValue { class: Symbol, value: TermId },
    /// `x` is in the class, and is its own value.
    Reflexive(Symbol),
    /// The relation leads from `x` to another node, and from there back.
    Mutual(Symbol),
    /// `x` is this node, and its values are the members of the class.
    Members { node: TermId, class: Symbol },
    /// `x` is this node, and gets the value if the `witness` is in the class.
    Witnessed { node: TermId, value: TermId, witness: TermId, class: Symbol },
    /// Nothing follows. The head stands for several goals, of which this is one.
    Includes(Symbol),
}

pub struct Rule {
    pub head: Symbol,
    pub body: Body,
}

/// Which facts of a role are meant. Each tier includes those before it, and most roles have one
/// relation for all.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// Without what only transitivity gives, so that a closure can grow by single steps.
    Step,
    /// What rules and paths follow.
    Link,
    /// What a triple pattern matches. Only here a class is its own subclass.
    Answer,
}

/// The symbols of a role.
#[derive(Clone, Copy)]
pub struct Role {
    /// The class of the nodes that have some value.
    pub has_some: Symbol,
    pub step: Symbol,
    pub link: Symbol,
    pub answer: Symbol,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Arity {
    Class,
    Relation,
}

struct SymbolEntry {
    arity: Arity,
    /// The positions of the rules that conclude a fact of the symbol, and of those that such a fact
    /// sets off.
    concluded_by: Vec<u32>,
    sets_off: Vec<u32>,
}

#[derive(Default)]
pub struct Rules {
    all: Vec<Rule>,
    symbols: Vec<SymbolEntry>,
    /// The rules that one value of a relation sets off.
    by_value: HashMap<(Symbol, TermId), Vec<u32>>,
    /// The rules about one node, which need no fact of it.
    by_node: HashMap<TermId, Vec<u32>>,
    classes: HashMap<TermId, Symbol>,
    roles: HashMap<Concept, Role>,
    /// The role of each [`Role::answer`].
    answers: HashMap<Symbol, Concept>,
    /// The goals for all outgoing and all incoming facts of a node.
    everything: [Symbol; 2],
    needs: NeedsCache,
}

impl Rules {
    pub fn class(&self, class: TermId) -> Option<Symbol> {
        self.classes.get(&class).copied()
    }

    /// Returns the symbols of a role, or none if no axiom is about its property.
    pub fn role(&self, role: Concept) -> Option<Role> {
        self.roles.get(&role).copied()
    }

    /// The role whose matches a relation has.
    pub fn answered_role(&self, relation: Symbol) -> Option<Concept> {
        self.answers.get(&relation).copied()
    }

    /// Whether patterns match more facts of a property than paths follow.
    pub fn has_answer_tier(&self, property: TermId) -> bool {
        self.role(Concept::role(property)).is_some_and(|role| role.answer != role.link)
    }

    /// The goal for all roles of one direction.
    pub fn everything(&self, kind: Kind) -> Symbol {
        self.everything[kind.side()]
    }

    pub fn is_class(&self, symbol: Symbol) -> bool {
        self.symbols[symbol as usize].arity == Arity::Class
    }

    /// The rules that a fact sets off. Only that of a relation has a value.
    pub fn set_off_by(&self, symbol: Symbol, value: Option<TermId>) -> impl Iterator<Item = &Rule> {
        let of_value = value.and_then(|value| self.by_value.get(&(symbol, value)));
        self.at(self.symbols[symbol as usize].sets_off.iter().chain(of_value.into_iter().flatten()))
    }

    pub fn about(&self, node: TermId) -> impl Iterator<Item = &Rule> {
        self.at(self.by_node.get(&node).into_iter().flatten())
    }

    fn concluding(&self, symbol: Symbol) -> impl Iterator<Item = &Rule> {
        self.at(self.symbols[symbol as usize].concluded_by.iter())
    }

    fn at<'r>(
        &'r self,
        positions: impl Iterator<Item = &'r u32>,
    ) -> impl Iterator<Item = &'r Rule> {
        positions.map(|position| &self.all[*position as usize])
    }

    fn add_symbol(&mut self, arity: Arity) -> Symbol {
        self.symbols.push(SymbolEntry { arity, concluded_by: Vec::new(), sets_off: Vec::new() });
        self.symbols.len() as Symbol - 1
    }

    fn add(&mut self, head: Symbol, body: Body) {
        let position = self.all.len() as u32;
        self.symbols[head as usize].concluded_by.push(position);
        match &body {
            Body::HasValue { link, value } => {
                self.by_value.entry((*link, *value)).or_default().push(position)
            }
            Body::Members { node, .. } | Body::Witnessed { node, .. } => {
                self.by_node.entry(*node).or_default().push(position)
            }
            Body::Includes(_) => {}
            _ => body
                .premises()
                .iter()
                .for_each(|symbol| self.symbols[*symbol as usize].sets_off.push(position)),
        }
        self.all.push(Rule { head, body });
    }
}

impl Body {
    /// The symbols of which it needs facts at the same node.
    fn premises(&self) -> &[Symbol] {
        match self {
            Body::Stated(_) | Body::Members { .. } | Body::Witnessed { .. } => &[],
            Body::AllOf(classes) => classes,
            Body::Implied(symbol)
            | Body::Includes(symbol)
            | Body::Reflexive(symbol)
            | Body::HasSelf(symbol)
            | Body::Mutual(symbol)
            | Body::GetsValue { class: symbol, .. }
            | Body::Join { link: symbol, .. }
            | Body::HasValue { link: symbol, .. } => std::slice::from_ref(symbol),
        }
    }
}
