//! What the RDF/XML library needs for an element, estimated from its start tag and from those around it.
//!
//! An element or attribute makes a fact, in which the library repeats namespace, base, language and subject. It may hold such facts
//! back until an outer element ends. It searches all open elements and all namespaces for each name, compares the attributes of a tag
//! with one another, and copies all namespaces into each element of an XML literal.

use super::Cost;
use super::entities::Entities;
use quick_xml::events::BytesStart;

/// Lists that are written as nested descriptions take two levels for each member.
const DEPTH_MAX: usize = 10_000;

/// The attributes of one tag, and the namespaces in force. The library takes some 20 ms for the square of this.
const ATTRIBUTES_MAX: usize = 4096;

/// A fact without its strings, and our note of where its tags are.
const NAME_BYTES: usize = 400;

/// The library's state for an open element.
const LEVEL_BYTES: usize = 600;

/// Our note of where a text is.
const TEXT_BYTES: usize = 64;

/// A text is held in its description, in the document for the library, and by the library.
const TEXT_COPIES: usize = 3;

/// Comparing two names, or looking at an open element.
const COMPARISON_STEPS: usize = 4;

/// The cost of a text that has this many bytes with its entities.
pub(super) fn cost_of_text(bytes: usize) -> Cost {
    let memory = bytes.saturating_mul(TEXT_COPIES).saturating_add(TEXT_BYTES);
    Cost { memory, steps: memory }
}

/// The scopes of the elements that are open.
pub(super) struct Scopes {
    document: Scope,
    open: Vec<Scope>,
    deepest: usize,
}

/// What an element inherits. Lengths are upper bounds, in bytes.
#[derive(Clone, Copy, Default)]
struct Scope {
    namespaces: usize,
    /// Their declarations together.
    namespaces_bytes: usize,
    longest_namespace: usize,
    base: usize,
    language: usize,
    /// The name of a node, before it is resolved.
    subject: usize,
    triple_depth: usize,
    /// The element may be a property whose content is an XML literal.
    is_literal: bool,
}

impl Scopes {
    pub(super) fn new(base_bytes: usize) -> Scopes {
        Scopes { document: Scope { base: base_bytes, ..Scope::default() }, open: Vec::new(), deepest: 0 }
    }

    /// Opens an element, and returns its cost. The error is the message for a limit.
    pub(super) fn start(&mut self, tag: &BytesStart<'_>, entities: &Entities) -> Result<Cost, String> {
        let outer = *self.open.last().unwrap_or(&self.document);
        let mut scope = Scope { is_literal: false, ..outer };
        let (mut attributes, mut facts) = (0, 1);
        for attribute in tag.attributes().with_checks(false).map_while(Result::ok) {
            attributes += 1;
            facts += scope.note(attribute.key.as_ref(), &attribute.value, entities);
            if attributes > ATTRIBUTES_MAX || scope.namespaces > ATTRIBUTES_MAX {
                return Err(format!("this element has more than {ATTRIBUTES_MAX} attributes or namespaces: split it"));
            }
        }
        self.open.push(scope);
        let depth = self.open.len();
        if depth > DEPTH_MAX {
            return Err(format!("elements nest deeper than {DEPTH_MAX} levels: flatten the document"));
        }

        let fact = NAME_BYTES + scope.longest_namespace + scope.language + 2 * (scope.base + scope.subject);
        let mut cost = cost_of_text(entities.expanded(tag));
        cost += Cost { memory: facts * fact, steps: (1 + attributes) * fact };
        let comparisons = (1 + attributes) * (attributes + scope.namespaces + depth);
        cost += Cost { memory: 0, steps: COMPARISON_STEPS * comparisons };
        if depth > self.deepest {
            self.deepest = depth;
            cost += Cost { memory: LEVEL_BYTES, steps: 0 };
        }
        if outer.is_literal {
            cost += cost_of_text(scope.namespaces_bytes);
            cost += Cost { memory: 0, steps: COMPARISON_STEPS * scope.namespaces * scope.namespaces };
        }
        Ok(cost)
    }

    pub(super) fn end(&mut self) {
        self.open.pop();
    }

    /// How many triple terms may be nested here.
    pub(super) fn triple_depth(&self) -> usize {
        self.open.last().map_or(0, |scope| scope.triple_depth)
    }
}

impl Scope {
    /// Notes an attribute, and returns the number of facts that it may make.
    fn note(&mut self, name: &[u8], value: &[u8], entities: &Entities) -> usize {
        let bytes = entities.expanded(value);
        if name == b"xmlns" || name.starts_with(b"xmlns:") {
            self.namespaces += 1;
            self.namespaces_bytes += name.len() + bytes;
            self.longest_namespace = self.longest_namespace.max(bytes);
            return 0;
        }
        let local = name.iter().position(|c| *c == b':').map_or(name, |colon| &name[colon + 1..]);
        // The library compares whole IRIs, and a namespace may hold the beginning of the name.
        let may_be = |known: &str| known.as_bytes().ends_with(local);
        if local == b"base" {
            self.base = self.base.max(bytes);
        } else if local == b"lang" {
            self.language = self.language.max(bytes);
        } else if ["about", "nodeID", "resource", "annotation"].into_iter().any(may_be) {
            self.subject = self.subject.max(bytes);
        }
        if may_be("parseType") {
            self.is_literal |= !matches!(value, b"Resource" | b"Collection" | b"Triple");
            self.triple_depth += usize::from(value == b"Triple" || value.contains(&b'&'));
        }
        // On a property, `rdf:ID` reifies the fact.
        if may_be("ID") { 4 } else { 1 }
    }
}
