//! The active context: how one is made of the value of `@context` (section 4.1), and how it expands
//! IRIs (section 5.2).

use super::define::{Definer, Definition};
use super::json::{Entry, Json, Value};
use super::sources::{Remote, Site};
use super::work::{Fault, Work, invalid};
use crate::convert::beginning;
use beam_wire::term::Direction;
use foldhash::HashMap;
use std::sync::Arc;

/// How many contexts and terms may depend on one another. Their processing recurses for each.
pub(super) const CHAIN_MAX: usize = 128;

/// How many files may include one another.
const FILES_DEPTH_MAX: usize = 32;

/// A look-up may pass all layers, so above this number they are merged.
const LAYERS_MAX: usize = 16;

/// The memory of a context or of a layer, without its terms.
const CONTEXT_BYTES: usize = 256;

/// The memory of a term in a table that grows by doubling.
pub(super) const TERM_BYTES: usize = 64;

const KEYWORDS: [&str; 23] = [
    "@base",
    "@container",
    "@context",
    "@direction",
    "@graph",
    "@id",
    "@import",
    "@included",
    "@index",
    "@json",
    "@language",
    "@list",
    "@nest",
    "@none",
    "@prefix",
    "@propagate",
    "@protected",
    "@reverse",
    "@set",
    "@type",
    "@value",
    "@version",
    "@vocab",
];

pub(super) fn is_keyword(text: &str) -> bool {
    text.starts_with('@') && KEYWORDS.contains(&text)
}

/// Whether a text is a keyword, or is reserved for later ones.
pub(super) fn looks_like_keyword(text: &str) -> bool {
    text.strip_prefix('@')
        .is_some_and(|name| !name.is_empty() && name.bytes().all(|c| c.is_ascii_alphabetic()))
}

#[derive(Clone, Default)]
pub(super) struct Context {
    terms: Arc<Layer>,
    base: Option<Arc<str>>,
    pub vocabulary: Option<Arc<str>>,
    pub language: Option<Arc<str>>,
    pub direction: Option<Direction>,
    /// What holds again in the next node, if this context does not propagate.
    pub previous: Option<Arc<Context>>,
    /// The vocabulary was resolved against the base, or the base was set.
    depends_on_base: bool,
}

/// The terms of one context over those of the contexts before it, so that applying a context copies
/// none of them.
#[derive(Clone, Default)]
struct Layer {
    /// A term without a definition hides that of an outer layer.
    own: HashMap<Arc<str>, Option<Arc<Definition>>>,
    outer: Option<Arc<Layer>>,
    depth: usize,
    /// The number of protected terms in all layers together.
    protected: usize,
}

/// What a name without a prefix is relative to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Relative {
    /// Keys are terms, or relative to the vocabulary.
    Vocabulary,
    /// The names of nodes are relative to the base.
    Base,
    /// Types are like keys, and else like the names of nodes.
    Both,
}

/// Where a context stands, which decides what it may do and how far it holds.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Scope {
    /// The value of `@context` in a node.
    Node,
    /// The context of a property may redefine protected terms.
    Property,
    /// The context of a type does not hold in the nodes within its node.
    Type,
    /// The context of a term is only checked, when the term is defined.
    Check,
}

/// The way to the context that is being processed.
#[derive(Clone)]
pub(super) struct Way {
    pub site: Arc<Site>,
    pub scope: Scope,
    /// The files that include one another here.
    pub files: Vec<Arc<Remote>>,
    /// The number of contexts and terms that wait for this one.
    pub depth: usize,
}

/// The results of applying contexts of terms and of other files. Most nodes of a document apply the
/// same ones to the same context.
#[derive(Default)]
pub(super) struct Applied {
    /// By the address of the context before.
    results: HashMap<(usize, Local), AppliedOnce>,
    pub bytes: usize,
}

/// What was applied.
#[derive(PartialEq, Eq, Hash)]
enum Local {
    Reference(Arc<str>),
    /// By the address of the definition.
    Term(usize, Scope),
}

struct AppliedOnce {
    /// Keeps the addresses of the key from being used again.
    _alive: (Arc<Context>, Option<Arc<Definition>>),
    result: Arc<Context>,
}

impl Context {
    pub fn initial(base: Option<Arc<str>>) -> Context {
        Context { base, ..Context::default() }
    }

    pub fn term(&self, term: &str) -> Option<&Arc<Definition>> {
        let mut layers = std::iter::successors(Some(&*self.terms), |layer| layer.outer.as_deref());
        layers.find_map(|layer| layer.own.get(term))?.as_ref()
    }

    /// Defines a term in the newest layer, or removes it.
    pub fn set_term(&mut self, term: Arc<str>, definition: Option<Arc<Definition>>) {
        let was_protected = self.term(&term).is_some_and(|old| old.is_protected);
        let layer = Arc::make_mut(&mut self.terms);
        layer.protected += usize::from(definition.as_ref().is_some_and(|new| new.is_protected));
        layer.protected -= usize::from(was_protected);
        layer.own.insert(term, definition);
    }

    /// The IRI, blank node or keyword that a name stands for; none if it is to be ignored.
    pub fn expand(&self, name: &Arc<str>, relative: Relative) -> Option<Arc<str>> {
        if looks_like_keyword(name) {
            return is_keyword(name).then(|| name.clone());
        }
        if let Some(Definition { iri, .. }) = self.term(name).map(Arc::as_ref)
            && (relative != Relative::Base || iri.as_deref().is_some_and(is_keyword))
        {
            return iri.clone();
        }

        if let Some((prefix, suffix)) = split_prefix(name) {
            let namespace = self.term(prefix).filter(|definition| definition.is_prefix);
            match namespace.and_then(|definition| definition.iri.as_deref()) {
                _ if prefix == "_" || suffix.starts_with("//") => return Some(name.clone()),
                Some(namespace) => return Some([namespace, suffix].concat().into()),
                None if beam_iri::is_absolute(name) => return Some(name.clone()),
                None => {}
            }
        }
        Some(match (&self.vocabulary, &self.base) {
            (Some(vocabulary), _) if relative != Relative::Base => {
                [&**vocabulary, name].concat().into()
            }
            (_, Some(base)) if relative != Relative::Vocabulary => {
                beam_iri::resolve(base, name).into()
            }
            _ => name.clone(),
        })
    }

    /// The keyword that a key stands for. Unlike [`Context::expand`], this copies nothing.
    pub fn keyword<'c>(&'c self, key: &'c str) -> Option<&'c str> {
        let meaning = if is_keyword(key) { key } else { self.term(key)?.iri.as_deref()? };
        is_keyword(meaning).then_some(meaning)
    }

    fn is_initial(&self) -> bool {
        let has_defaults =
            self.vocabulary.is_some() || self.language.is_some() || self.direction.is_some();
        self.terms.depth == 0 && !has_defaults && self.previous.is_none() && !self.depends_on_base
    }

    /// Begins the layer for the terms of a further context.
    fn add_layer(&mut self, work: &mut Work) -> Result<(), Fault> {
        work.take(CONTEXT_BYTES)?;
        let mut outer = self.terms.clone();
        if outer.depth >= LAYERS_MAX {
            let mut own = HashMap::default();
            for layer in std::iter::successors(Some(&*outer), |layer| layer.outer.as_deref()) {
                work.take(TERM_BYTES * layer.own.len())?;
                layer.own.iter().for_each(|(term, definition)| {
                    _ = own.entry(term.clone()).or_insert(definition.clone())
                });
            }
            outer = Arc::new(Layer { own, outer: None, depth: 1, protected: outer.protected });
        }
        let (depth, protected) = (outer.depth + 1, outer.protected);
        self.terms =
            Arc::new(Layer { own: HashMap::default(), outer: Some(outer), depth, protected });
        Ok(())
    }
}

/// The prefix of a name and what follows its colon. A colon at the very beginning does not count.
pub(super) fn split_prefix(name: &str) -> Option<(&str, &str)> {
    let colon = 1 + name.bytes().skip(1).position(|c| c == b':')?;
    Some((&name[..colon], &name[colon + 1..]))
}

/// Applies the `@context` of a node.
pub(super) fn apply(
    work: &mut Work,
    active: &Arc<Context>,
    local: &Json,
) -> Result<Arc<Context>, Fault> {
    let way = Way { site: work.sources.site(), scope: Scope::Node, files: Vec::new(), depth: 0 };
    let process = |work: &mut Work| process(work, active, local, &way);
    match local.as_str() {
        Some(reference) => once(work, active, (Local::Reference(reference.clone()), None), process),
        None => {
            // A result that is kept may keep this context alive.
            let before = work.memory();
            process(work).map(Arc::new).inspect(|_| work.applied.bytes += work.memory() - before)
        }
    }
}

/// Applies the context of a term, if it has one.
pub(super) fn apply_scoped(
    work: &mut Work,
    active: &Arc<Context>,
    definition: Option<&Arc<Definition>>,
    scope: Scope,
) -> Result<Arc<Context>, Fault> {
    let Some((definition, scoped)) = definition.and_then(|own| Some((own, own.scoped.as_ref()?)))
    else {
        return Ok(active.clone());
    };
    let way = Way { site: scoped.site.clone(), scope, files: Vec::new(), depth: 0 };
    let local = (Local::Term(Arc::as_ptr(definition).addr(), scope), Some(definition.clone()));
    once(work, active, local, |work| {
        within(work, &scoped.site, 0, |work| process(work, active, &scoped.context, &way))
    })
}

/// Processes a context, unless its result for this active one is known.
fn once(
    work: &mut Work,
    active: &Arc<Context>,
    (local, definition): (Local, Option<Arc<Definition>>),
    process: impl FnOnce(&mut Work) -> Result<Context, Fault>,
) -> Result<Arc<Context>, Fault> {
    let key = (Arc::as_ptr(active).addr(), local);
    if let Some(known) = work.applied.results.get(&key) {
        return Ok(known.result.clone());
    }
    let before = work.memory();
    let result = Arc::new(process(work)?);
    work.applied.bytes += work.memory() - before;
    work.applied
        .results
        .insert(key, AppliedOnce { _alive: (active.clone(), definition), result: result.clone() });
    Ok(result)
}

/// The context that results from the value of a `@context`. An invalid entry is reported, and the
/// others count.
pub(super) fn process(
    work: &mut Work,
    active: &Context,
    local: &Json,
    way: &Way,
) -> Result<Context, Fault> {
    if way.depth >= CHAIN_MAX {
        return Err(chain_too_long());
    }
    work.take(CONTEXT_BYTES)?;
    let propagates = match local.get("@propagate").map(|json| &json.value) {
        Some(Value::Boolean(propagates)) => *propagates,
        _ => way.scope != Scope::Type,
    };
    let mut result = active.clone();
    if !propagates && result.previous.is_none() {
        result.previous = Some(Arc::new(active.clone()));
    }

    for item in local.items() {
        let outcome = match &item.value {
            Value::Null => reset(work, &mut result, item, way, propagates),
            Value::String(reference) => include(work, &mut result, (reference, item.at), way),
            Value::Object(_) => define_all(work, &mut result, item, way),
            _ => invalid(item.at, "a context must be an object, a URL or null"),
        };
        work.tolerate(outcome)?;
    }
    Ok(result)
}

fn reset(
    work: &mut Work,
    result: &mut Context,
    null: &Json,
    way: &Way,
    propagates: bool,
) -> Result<(), Fault> {
    if result.terms.protected > 0 && matches!(way.scope, Scope::Node | Scope::Type) {
        return invalid(null.at, "a context with protected terms cannot be set to null");
    }
    let previous = result.previous.take().filter(|_| !propagates);
    *result =
        Context { previous, depends_on_base: true, ..Context::initial(work.sources.base.clone()) };
    Ok(())
}

/// Applies the context in another file.
fn include(
    work: &mut Work,
    result: &mut Context,
    reference: (&str, u32),
    way: &Way,
) -> Result<(), Fault> {
    let remote = find(work, reference, way)?;
    if way.files.iter().any(|outer| outer.site == remote.site) && way.scope == Scope::Check {
        return Ok(());
    }
    if way.files.len() >= FILES_DEPTH_MAX {
        let message = format!(
            "the context {} includes itself, or more than {FILES_DEPTH_MAX} levels",
            remote.site.name
        );
        return Err(Fault::Fatal(Some(offset(work, reference.1)), message));
    }

    // Each of many small documents begins with the same large context.
    let is_first = result.is_initial() && way.scope == Scope::Node;
    if let Some(known) = remote.applied_first.get().filter(|_| is_first) {
        *result = Context { base: result.base.take(), ..known.clone() };
        return Ok(());
    }
    if way.depth == 0 {
        work.budget.include(remote.text_bytes);
    }

    let scope = if way.scope == Scope::Type { Scope::Node } else { way.scope };
    let files = [way.files.as_slice(), std::slice::from_ref(&remote)].concat();
    let inner = Way { site: remote.site.clone(), scope, files, depth: way.depth + 1 };
    let (problems, memory) = (work.problem_bytes(), work.memory());
    *result = within(work, &remote.site, reference.1, |work| {
        process(work, result, &remote.context, &inner)
    })?;
    if is_first
        && work.problem_bytes() == problems
        && !result.depends_on_base
        && result.previous.is_none()
    {
        work.sources.remember(&remote, result, work.memory() - memory);
    }
    Ok(())
}

/// Without its context, nothing of a document has a meaning. So one that cannot be read ends the
/// document.
fn find(work: &mut Work, (reference, at): (&str, u32), way: &Way) -> Result<Arc<Remote>, Fault> {
    let at = offset(work, at);
    super::sources::find(work, reference, &way.site).map_err(|fault| match fault {
        Fault::Invalid(_, message) | Fault::Fatal(_, message) => Fault::Fatal(Some(at), message),
        excess => excess,
    })
}

/// The offset in the document itself for one that may be in another file.
fn offset(work: &Work, at: u32) -> u32 {
    work.included.as_ref().map_or(at, |(reference, _)| *reference)
}

/// Processes a context that is written at a site. The errors of another file get the offset `at`.
fn within<T>(work: &mut Work, site: &Site, at: u32, process: impl FnOnce(&mut Work) -> T) -> T {
    let included = (!site.is_document()).then(|| (offset(work, at), site.name.clone()));
    let outer = std::mem::replace(&mut work.included, included);
    let result = process(work);
    work.included = outer;
    result
}

/// Applies a context that is an object.
fn define_all(
    work: &mut Work,
    result: &mut Context,
    context: &Json,
    way: &Way,
) -> Result<(), Fault> {
    let Some(import) = context.get("@import") else {
        return define_entries(work, result, context, way);
    };
    let Some(reference) = import.as_str() else {
        return invalid(import.at, "the value of @import must be a URL");
    };
    let remote = find(work, (reference, import.at), way)?;
    if !remote.context.is_object() || remote.context.get("@import").is_some() {
        return invalid(import.at, "an imported context must be one object, without @import");
    }

    let entries = [remote.context.entries(), context.entries()].concat();
    work.take(size_of::<Entry>() * entries.len())?;
    let merged = Json { at: context.at, value: Value::Object(entries.into()) };
    // The offsets of the imported entries are those of another text.
    let way = Way { site: Arc::new(way.site.renamed(&remote.site)), ..way.clone() };
    within(work, &way.site, import.at, |work| define_entries(work, result, &merged, &way))
}

fn define_entries(
    work: &mut Work,
    result: &mut Context,
    context: &Json,
    way: &Way,
) -> Result<(), Fault> {
    result.add_layer(work)?;
    for keyword in
        ["@version", "@base", "@vocab", "@language", "@direction", "@propagate", "@protected"]
    {
        if let Some(json) = context.get(keyword) {
            let outcome = set_default(work, result, keyword, json, way);
            work.tolerate(outcome)?;
        }
    }
    Definer::new(work, result, context, way)?.define_all()
}

fn set_default(
    work: &mut Work,
    result: &mut Context,
    keyword: &str,
    json: &Json,
    way: &Way,
) -> Result<(), Fault> {
    match (keyword, &json.value) {
        ("@version", Value::Number(version)) if version.parse() == Ok(1.1) => {}
        ("@version", _) => return invalid(json.at, "the only supported @version is 1.1"),
        ("@propagate" | "@protected", Value::Boolean(_)) => {}
        ("@propagate" | "@protected", _) => {
            return invalid(json.at, format!("{keyword} must be true or false"));
        }
        ("@direction", _) => result.direction = direction(json)?,
        ("@base", _) if !way.files.is_empty() => {}
        ("@base", Value::Null) => (result.base, result.depends_on_base) = (None, true),
        ("@base", Value::String(base)) => {
            let base = result
                .base
                .as_ref()
                .map_or(base.to_string(), |outer| beam_iri::resolve(outer, base));
            if !beam_iri::is_absolute(&base) {
                return invalid(
                    json.at,
                    format!(
                        "the @base {:?} is relative: {}",
                        beginning(&base),
                        crate::read::library_errors::NO_SCHEME
                    ),
                );
            }
            work.take(base.len())?;
            (result.base, result.depends_on_base) = (Some(base.into()), true);
        }
        ("@vocab", Value::Null) => result.vocabulary = None,
        ("@vocab", Value::String(vocabulary)) => {
            result.depends_on_base |= !beam_iri::is_absolute(vocabulary);
            result.vocabulary = result.expand(vocabulary, Relative::Both);
            work.take(result.vocabulary.as_ref().map_or(0, |vocabulary| vocabulary.len()))?;
        }
        ("@language", Value::Null) => result.language = None,
        ("@language", Value::String(language)) => result.language = Some(language.clone()),
        _ => return invalid(json.at, format!("{keyword} must be a string or null")),
    }
    Ok(())
}

/// The value of `@direction`.
pub(super) fn direction(json: &Json) -> Result<Option<Direction>, Fault> {
    match json.as_str().map(|text| &**text) {
        Some("ltr") => Ok(Some(Direction::Ltr)),
        Some("rtl") => Ok(Some(Direction::Rtl)),
        None if json.is_null() => Ok(None),
        _ => invalid(json.at, "@direction must be \"ltr\" or \"rtl\""),
    }
}

pub(super) fn chain_too_long() -> Fault {
    let message = format!(
        "more than {CHAIN_MAX} terms of a context are defined by one another: define them by full \
         IRIs"
    );
    Fault::Fatal(None, message)
}
