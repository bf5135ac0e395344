//! The definitions of the terms of one context (section 4.2).
//!
//! Two errors of the standard pass, because published contexts have them. A term that looks like an
//! IRI may stand for another one. And an IRI that is relative or ill-formed is an error only where
//! a fact has it.

use super::context::{
    self, CHAIN_MAX, Context, Relative, Scope, TERM_BYTES, Way, chain_too_long, is_keyword,
    looks_like_keyword, split_prefix,
};
use super::json::{Entry, Json, Value};
use super::sources::Site;
use super::work::{Fault, Work, invalid};
use crate::convert::beginning;
use beam_wire::term::Direction;
use foldhash::HashMap;
use std::sync::Arc;

/// The keys of a context that define no term.
const DEFAULTS: [&str; 8] = [
    "@base",
    "@direction",
    "@import",
    "@language",
    "@propagate",
    "@protected",
    "@version",
    "@vocab",
];

/// The keys of a definition.
const KEYS: [&str; 11] = [
    "@id",
    "@reverse",
    "@container",
    "@context",
    "@direction",
    "@index",
    "@language",
    "@nest",
    "@prefix",
    "@protected",
    "@type",
];

/// What a namespace ends with.
const DELIMITERS: [char; 7] = [':', '/', '?', '#', '[', ']', '@'];

#[derive(Clone, Default, PartialEq)]
pub(super) struct Definition {
    /// The IRI of the term; none if the term is to be ignored.
    pub iri: Option<Arc<str>>,
    pub is_prefix: bool,
    pub is_protected: bool,
    pub is_reverse: bool,
    pub scoped: Option<Scoped>,
    pub container: Container,
    /// The inner none stands for `null`, which overrides the default of the context.
    pub language: Option<Option<Arc<str>>>,
    pub direction: Option<Option<Direction>>,
    /// The property that the keys of an index map are values of.
    pub index: Option<Arc<str>>,
    pub nest: Option<Arc<str>>,
    /// A datatype, `@id`, `@vocab`, `@json` or `@none`.
    pub coercion: Option<Arc<str>>,
}

/// The context of a term.
#[derive(Clone)]
pub(super) struct Scoped {
    pub context: Json,
    pub site: Arc<Site>,
}

impl PartialEq for Scoped {
    fn eq(&self, other: &Scoped) -> bool {
        self.context == other.context
    }
}

/// The value of `@container`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Container {
    pub kind: Kind,
    /// Each value is a graph.
    pub has_graphs: bool,
    is_set: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Plain,
    List,
    /// An object is a map from keys of this kind to values.
    Languages,
    Indexes,
    Ids,
    Types,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting,
    InProgress,
    Done,
}

/// Defines the terms of a context in the order in which they depend on one another.
pub(super) struct Definer<'d> {
    work: &'d mut Work,
    result: &'d mut Context,
    context: &'d Json,
    terms: HashMap<&'d str, (&'d Entry, State)>,
    /// The value of `@protected` in the context.
    protects: bool,
    way: Way,
}

impl<'d> Definer<'d> {
    pub fn new(
        work: &'d mut Work,
        result: &'d mut Context,
        context: &'d Json,
        way: &Way,
    ) -> Result<Definer<'d>, Fault> {
        work.take(TERM_BYTES * context.entries().len())?;
        let terms = context.entries().iter().filter(|entry| !DEFAULTS.contains(&&*entry.key));
        let terms = terms.map(|entry| (&*entry.key, (entry, State::Waiting))).collect();
        let protects =
            matches!(context.get("@protected"), Some(Json { value: Value::Boolean(true), .. }));
        Ok(Definer { work, result, context, terms, protects, way: way.clone() })
    }

    pub fn define_all(mut self) -> Result<(), Fault> {
        for entry in self.context.entries() {
            let outcome = self.define(&entry.key);
            self.work.tolerate(outcome)?;
        }
        Ok(())
    }

    /// Defines a term, if this context has it and it is not defined yet.
    fn define(&mut self, term: &str) -> Result<(), Fault> {
        let Some((entry, state)) = self.terms.get_mut(term) else { return Ok(()) };
        let entry = *entry;
        match std::mem::replace(state, State::InProgress) {
            State::Waiting => {}
            State::InProgress => {
                return invalid(
                    entry.at,
                    format!("the term {:?} is defined by itself", beginning(term)),
                );
            }
            State::Done => {
                *state = State::Done;
                return Ok(());
            }
        }
        if self.way.depth >= CHAIN_MAX {
            return Err(chain_too_long());
        }

        self.way.depth += 1;
        let outcome = self.replace(entry);
        self.way.depth -= 1;
        self.terms.insert(&entry.key, (entry, State::Done));
        outcome
    }

    fn replace(&mut self, entry: &Entry) -> Result<(), Fault> {
        let term = &entry.key;
        if term.is_empty() || (is_keyword(term) && !defines_set_of_types(entry)) {
            return invalid(entry.at, format!("{term:?} cannot be defined as a term"));
        }
        if looks_like_keyword(term) && !is_keyword(term) {
            return Ok(());
        }

        let previous = self.result.term(term).cloned();
        let protected = previous
            .clone()
            .filter(|old| old.is_protected && matches!(self.way.scope, Scope::Node | Scope::Type));
        self.result.set_term(term.clone(), None);
        let new = self.definition(entry).and_then(|new| match (&protected, new) {
            (Some(old), Some(new))
                if **old == (Definition { is_protected: true, ..new.clone() }) =>
            {
                Ok(protected.clone())
            }
            (Some(_), _) => invalid(
                entry.at,
                format!("the term {:?} is protected, and cannot be redefined", beginning(term)),
            ),
            (None, new) => Ok(new.map(Arc::new)),
        });
        self.result.set_term(term.clone(), new.as_ref().ok().cloned().unwrap_or(previous));
        let Some(new) = new? else { return Ok(()) };

        let bytes = |text: &Option<Arc<str>>| text.as_ref().map_or(0, |text| text.len());
        self.work
            .take(size_of::<Definition>() + TERM_BYTES + bytes(&new.iri) + bytes(&new.coercion))?;
        if let Some(namespace) =
            new.iri.as_ref().filter(|_| new.is_prefix && self.way.site.offers_prefix(term))
        {
            self.work.progress.found_prefix(term, namespace);
        }
        self.check_scoped(&new)
    }

    /// Returns the definition of a term, or none if the term is defined by a name that is reserved
    /// for later keywords.
    fn definition(&mut self, entry: &Entry) -> Result<Option<Definition>, Fault> {
        let (term, json) = (&entry.key, &entry.value);
        let id = match &json.value {
            Value::Null | Value::String(_) => Some(json),
            Value::Object(_) => json.get("@id"),
            _ => return invalid(json.at, "a term must be defined by a string, an object or null"),
        };
        if let Some(unknown) = json.entries().iter().find(|entry| !KEYS.contains(&&*entry.key)) {
            return invalid(
                unknown.at,
                format!(
                    "the definition of a term cannot have the key {:?}",
                    beginning(&unknown.key)
                ),
            );
        }
        let mut new = Definition {
            is_protected: flag(json, "@protected")?.unwrap_or(self.protects),
            ..Definition::default()
        };
        new.coercion = json.get("@type").map(|json| self.coercion(json)).transpose()?;
        new.container = json.get("@container").map_or(Ok(Container::default()), container)?;

        let reverse = json.get("@reverse");
        if let Some(reverse) = reverse {
            let is_plain = matches!(new.container.kind, Kind::Plain | Kind::Indexes)
                && !new.container.has_graphs;
            if id.is_some() || json.get("@nest").is_some() || !is_plain || reverse.is_null() {
                return invalid(
                    reverse.at,
                    "@reverse takes an IRI, and goes with no @id, no @nest, and no list or map \
                     but @index",
                );
            }
            new.is_reverse = true;
        }
        new.iri = match reverse.or(id.filter(|id| id.as_str() != Some(term))) {
            Some(id) if id.is_null() => None,
            Some(id) => {
                let name = string(id, "@id")?;
                if looks_like_keyword(name) && (!is_keyword(name) || new.is_reverse) {
                    return Ok(None);
                }
                self.mapping(name, id.at)?
            }
            None => Some(self.own_mapping(entry)?),
        };

        let is_namespace =
            new.iri.as_ref().is_some_and(|iri| iri.ends_with(DELIMITERS) || iri.starts_with("_:"));
        new.is_prefix = !json.is_object() && !term.contains([':', '/']) && is_namespace;
        self.add_options(entry, &mut new)?;
        Ok(Some(new))
    }

    /// The IRI that the `@id` of a definition names.
    fn mapping(&mut self, name: &Arc<str>, at: u32) -> Result<Option<Arc<str>>, Fault> {
        match self.expand(name)? {
            Some(iri) if &*iri == "@context" => invalid(at, "@context cannot have an alias"),
            iri => Ok(iri),
        }
    }

    /// The IRI of a term whose definition names none.
    fn own_mapping(&mut self, Entry { key: term, at, .. }: &Entry) -> Result<Arc<str>, Fault> {
        if let Some((prefix, suffix)) = split_prefix(term) {
            if suffix.starts_with("//") || prefix == "_" {
                return Ok(term.clone());
            }
            self.define(prefix)?;
            let namespace =
                self.result.term(prefix).and_then(|definition| definition.iri.as_deref());
            return Ok(namespace
                .map_or_else(|| term.clone(), |namespace| [namespace, suffix].concat().into()));
        }
        match &self.result.vocabulary {
            _ if &**term == "@type" => Ok(term.clone()),
            Some(vocabulary) => Ok([&**vocabulary, term].concat().into()),
            None => invalid(
                *at,
                format!("the term {:?} needs an @id, or the context a @vocab", beginning(term)),
            ),
        }
    }

    fn coercion(&mut self, json: &Json) -> Result<Arc<str>, Fault> {
        match self.expand(string(json, "@type")?)? {
            Some(keyword) if matches!(&*keyword, "@id" | "@vocab" | "@json" | "@none") => {
                Ok(keyword)
            }
            Some(datatype) if !is_keyword(&datatype) && !datatype.starts_with("_:") => Ok(datatype),
            _ => {
                invalid(json.at, "the @type of a term must be an IRI, @id, @vocab, @json or @none")
            }
        }
    }

    /// Adds the entries of a definition that need no other term.
    fn add_options(&mut self, entry: &Entry, new: &mut Definition) -> Result<(), Fault> {
        let json = &entry.value;
        if new.container.kind == Kind::Types
            && !matches!(&**new.coercion.get_or_insert("@id".into()), "@id" | "@vocab")
        {
            return invalid(
                json.at,
                "with a @container of types, the @type of a term must be @id or @vocab",
            );
        }
        if let Some(index) = json.get("@index") {
            let property = string(index, "@index")?;
            if new.container.kind != Kind::Indexes || property.starts_with('@') {
                return invalid(
                    index.at,
                    "@index names a property, and needs a @container with @index",
                );
            }
            new.index = Some(property.clone());
        }
        if let Some(nest) = json.get("@nest") {
            let name = string(nest, "@nest")?;
            if is_keyword(name) && &**name != "@nest" {
                return invalid(nest.at, "the value of @nest must be a term, or @nest");
            }
            new.nest = Some(name.clone());
        }
        if let Some(is_prefix) = flag(json, "@prefix")? {
            if entry.key.contains([':', '/'])
                || (is_prefix && new.iri.as_deref().is_some_and(is_keyword))
            {
                return invalid(
                    json.at,
                    "a keyword, or a term with a colon or a slash, cannot have @prefix",
                );
            }
            new.is_prefix = is_prefix;
        }

        if json.get("@type").is_none() {
            let language = |json: &Json| {
                (!json.is_null()).then(|| string(json, "@language").cloned()).transpose()
            };
            new.language = json.get("@language").map(language).transpose()?;
            new.direction = json.get("@direction").map(context::direction).transpose()?;
        }
        new.scoped = json
            .get("@context")
            .map(|context| Scoped { context: context.clone(), site: self.way.site.clone() });
        Ok(())
    }

    /// Reports the errors of a term's context, whether or not the document uses the term.
    fn check_scoped(&mut self, definition: &Definition) -> Result<(), Fault> {
        let Some(scoped) = &definition.scoped else { return Ok(()) };
        let (before, way) = (self.work.memory(), Way { scope: Scope::Check, ..self.way.clone() });
        context::process(self.work, self.result, &scoped.context, &way)?;
        self.work.release_to(before);
        Ok(())
    }

    /// Expands a name after the terms that it depends on are defined.
    fn expand(&mut self, name: &Arc<str>) -> Result<Option<Arc<str>>, Fault> {
        if !looks_like_keyword(name) {
            self.define(name)?;
        }
        if let Some((prefix, _)) = split_prefix(name)
            .filter(|(prefix, suffix)| *prefix != "_" && !suffix.starts_with("//"))
        {
            self.define(prefix)?;
        }
        Ok(self.result.expand(name, Relative::Vocabulary))
    }
}

/// Whether an entry is the only definition that a keyword may have:
/// `"@type": {"@container": "@set"}`.
fn defines_set_of_types(Entry { key, value, .. }: &Entry) -> bool {
    let is_allowed = |entry: &Entry| match &*entry.key {
        "@container" => entry.value.as_str().is_some_and(|kind| &**kind == "@set"),
        key => key == "@protected",
    };
    &**key == "@type" && !value.entries().is_empty() && value.entries().iter().all(is_allowed)
}

fn container(json: &Json) -> Result<Container, Fault> {
    let wrong = || invalid(json.at, "this is no valid value of @container");
    let mut container = Container::default();
    for item in json.items().iter().filter(|_| !json.is_null()) {
        let kind = match item.as_str().map(|name| &**name) {
            Some("@set") => {
                container.is_set = true;
                continue;
            }
            Some("@graph") => {
                container.has_graphs = true;
                continue;
            }
            Some("@list") => Kind::List,
            Some("@language") => Kind::Languages,
            Some("@index") => Kind::Indexes,
            Some("@id") => Kind::Ids,
            Some("@type") => Kind::Types,
            _ => return wrong(),
        };
        if std::mem::replace(&mut container.kind, kind) != Kind::Plain {
            return wrong();
        }
    }
    match container {
        Container { kind: Kind::List, is_set: true, .. } => wrong(),
        Container {
            kind: Kind::List | Kind::Languages | Kind::Types, has_graphs: true, ..
        } => wrong(),
        _ => Ok(container),
    }
}

pub(super) fn string<'j>(json: &'j Json, keyword: &str) -> Result<&'j Arc<str>, Fault> {
    json.as_str()
        .map_or_else(|| invalid(json.at, format!("the value of {keyword} must be a string")), Ok)
}

fn flag(definition: &Json, keyword: &str) -> Result<Option<bool>, Fault> {
    match definition.get(keyword) {
        None => Ok(None),
        Some(Json { value: Value::Boolean(flag), .. }) => Ok(Some(*flag)),
        Some(other) => invalid(other.at, format!("{keyword} must be true or false")),
    }
}
