//! Expansion (section 5.1): replaces terms by IRIs, and gives each value its explicit form.
//! `values.rs` does that for one property.

use super::context::{self, Context, Relative, Scope, is_keyword, looks_like_keyword};
use super::define::{Kind, string};
use super::json::{Entry, Json, Value};
use super::literals::{self, ValueObject};
use super::work::{Fault, Work, invalid};
use crate::convert::beginning;
use beam_wire::Term;
use std::sync::Arc;

/// The memory of an item or a property in a vector that grows by doubling, without its strings.
pub(super) const ITEM_BYTES: usize = 2 * size_of::<Item>();

const STAR: &str = "this is JSON-LD-star, which Beam does not read: export the RDF-star data as \
                    N-Quads or TriG-star";

/// An expanded value.
pub(super) enum Item {
    Node(Box<Node>),
    /// With the offset of its language or datatype.
    Literal(Term, u32),
    List(Vec<Item>),
}

/// An IRI or a blank node, which is not checked yet.
#[derive(Clone)]
pub(super) struct Name {
    /// The text of the name; none for a name that is to be ignored.
    pub text: Option<Arc<str>>,
    pub at: u32,
}

#[derive(Default)]
pub(super) struct Node {
    pub id: Option<Name>,
    pub types: Vec<Name>,
    pub properties: Vec<Property>,
    pub graph: Option<Vec<Item>>,
    pub included: Vec<Item>,
}

pub(super) struct Property {
    pub name: Name,
    pub is_reverse: bool,
    pub values: Vec<Item>,
}

impl Node {
    /// Whether it has a graph, and says nothing about it but perhaps its name.
    pub fn is_graph(&self) -> bool {
        self.graph.is_some()
            && self.types.is_empty()
            && self.properties.is_empty()
            && self.included.is_empty()
    }

    /// The nodes of its graph, if it has nothing else.
    pub fn take_only_graph(&mut self) -> Option<Vec<Item>> {
        if self.is_graph() && self.id.is_none() { self.graph.take() } else { None }
    }
}

/// What a value is the value of.
#[derive(Clone, Copy)]
pub(super) enum Holder<'k> {
    /// The document or a graph, where only nodes mean something.
    Graph,
    /// A key that may be a term.
    Key(&'k str),
    /// The same, through a map, whose entries are no nodes of their own.
    Map(&'k str),
}

impl<'k> Holder<'k> {
    pub fn key(self) -> Option<&'k str> {
        match self {
            Holder::Graph => None,
            Holder::Key(key) | Holder::Map(key) => Some(key),
        }
    }
}

/// Whether a value has expanded to an array, which is a list within a list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Single,
    Array,
}

/// The entries of an object, before it is known what kind of object that is.
#[derive(Default)]
struct Object {
    node: Node,
    value: ValueObject,
    list: Option<Vec<Item>>,
    set: Option<Vec<Item>>,
    /// The keywords that it has.
    keywords: Vec<Arc<str>>,
}

/// The contexts of an object.
#[derive(Clone, Copy)]
struct Around<'c> {
    context: &'c Arc<Context>,
    /// The names of types are expanded without the contexts of the types.
    of_types: &'c Context,
    holder: Holder<'c>,
}

pub(super) struct Expander<'w> {
    pub work: &'w mut Work,
    /// The context of the nodes that the document's frame leaves out.
    outlined: Option<Arc<Context>>,
}

/// Expands the frame of a document. Also returns the context of the nodes that it leaves out.
pub(super) fn document(
    work: &mut Work,
    initial: &Arc<Context>,
    frame: &Json,
) -> Result<(Vec<Item>, Option<Arc<Context>>), Fault> {
    let mut expander = Expander { work, outlined: None };
    Ok((expander.items(initial, Holder::Graph, frame)?, expander.outlined))
}

/// Expands a node of a graph.
pub(super) fn nodes(
    work: &mut Work,
    context: &Arc<Context>,
    json: &Json,
) -> Result<Vec<Item>, Fault> {
    Expander { work, outlined: None }.items(context, Holder::Graph, json)
}

impl Expander<'_> {
    /// What is invalid is reported and left out.
    pub fn items(
        &mut self,
        context: &Arc<Context>,
        holder: Holder<'_>,
        json: &Json,
    ) -> Result<Vec<Item>, Fault> {
        let mut items = Vec::new();
        self.element(context, holder, json, &mut items).map(|_| items)
    }

    pub fn element(
        &mut self,
        context: &Arc<Context>,
        holder: Holder<'_>,
        json: &Json,
        out: &mut Vec<Item>,
    ) -> Result<Shape, Fault> {
        let definition = holder.key().and_then(|key| context.term(key));
        match (&json.value, holder.key()) {
            (Value::Array(items), _) => {
                let is_list =
                    definition.is_some_and(|definition| definition.container.kind == Kind::List);
                self.array(context, holder, items, is_list, out).map(|()| Shape::Array)
            }
            (Value::Object(_), _) => {
                let outcome = self.object(context, holder, json, out);
                Ok(self.work.tolerate(outcome)?.unwrap_or(Shape::Single))
            }
            (Value::Outlined, _) => {
                self.outlined = Some(context.clone());
                Ok(Shape::Array)
            }
            (Value::Null, _) | (_, None) => Ok(Shape::Single),
            (_, Some(key)) => {
                let context =
                    context::apply_scoped(self.work, context, definition, Scope::Property)?;
                out.extend(self.scalar(&context, key, json)?);
                Ok(Shape::Single)
            }
        }
    }

    /// In a list, an array within the array is a list, too.
    fn array(
        &mut self,
        context: &Arc<Context>,
        holder: Holder<'_>,
        items: &[Json],
        is_list: bool,
        out: &mut Vec<Item>,
    ) -> Result<(), Fault> {
        for item in items {
            let before = out.len();
            if self.element(context, holder, item, out)? == Shape::Array && is_list {
                self.work.take(ITEM_BYTES)?;
                let inner = out.split_off(before);
                out.push(Item::List(inner));
            }
        }
        Ok(())
    }

    /// Expands a name, and notes one that is ignored because it looks like a keyword.
    pub fn name(
        &mut self,
        context: &Context,
        name: &Arc<str>,
        at: u32,
        relative: Relative,
    ) -> Result<Name, Fault> {
        let text = context.expand(name, relative);
        if looks_like_keyword(name) && text.is_none() {
            self.work.progress.found_undefined_key(beginning(name));
        }
        self.work.take(ITEM_BYTES + text.as_ref().map_or(0, |text| text.len()))?;
        Ok(Name { text, at })
    }

    fn object(
        &mut self,
        outer: &Arc<Context>,
        holder: Holder<'_>,
        json: &Json,
        out: &mut Vec<Item>,
    ) -> Result<Shape, Fault> {
        let of_types = self.context_of_object(outer, holder, json)?;
        let context = self.context_with_types(&of_types, json)?;
        let mut object = Object::default();
        self.work.take(size_of::<Node>() + ITEM_BYTES)?;
        self.entries(Around { context: &context, of_types: &of_types, holder }, json, &mut object)?;

        let Object { node, value, list, set, keywords } = object;
        let has_only = |allowed: &[&str]| {
            node.properties.is_empty() && keywords.iter().all(|own| allowed.contains(&&**own))
        };
        let is_in_graph = matches!(holder, Holder::Graph);
        if value.value.is_some() {
            if !has_only(&["@value", "@type", "@language", "@direction", "@index"]) {
                return invalid(
                    json.at,
                    "beside @value, an object may have only @type, @language, @direction and \
                     @index",
                );
            }
            let literal = literals::of_object(self.work, value, &node.types)?;
            out.extend(literal.filter(|_| !is_in_graph));
        } else if let Some(items) = set {
            if !has_only(&["@set", "@index"]) {
                return invalid(json.at, "beside @set, an object may have only @index");
            }
            out.extend(items);
            return Ok(Shape::Array);
        } else if let Some(items) = list {
            if !has_only(&["@list", "@index"]) {
                return invalid(json.at, "beside @list, an object may have only @index");
            }
            out.push(Item::List(items));
        } else if keywords.is_empty() || !has_only(&["@language"]) {
            out.push(Item::Node(Box::new(node)));
        }
        Ok(Shape::Single)
    }

    /// The context of an object, before those of its types.
    fn context_of_object(
        &mut self,
        outer: &Arc<Context>,
        holder: Holder<'_>,
        json: &Json,
    ) -> Result<Arc<Context>, Fault> {
        let has =
            |keyword| json.entries().iter().any(|entry| outer.keyword(&entry.key) == Some(keyword));
        let is_reference = || json.entries().len() == 1 && has("@id");
        let is_new_node = || !has("@value") && !is_reference();
        let context = match &outer.previous {
            Some(previous) if !matches!(holder, Holder::Map(_)) && is_new_node() => previous,
            _ => outer,
        };
        let definition = holder.key().and_then(|key| outer.term(key));
        let context = context::apply_scoped(self.work, context, definition, Scope::Property)?;
        json.get("@context")
            .map_or(Ok(context.clone()), |local| context::apply(self.work, &context, local))
    }

    fn context_with_types(
        &mut self,
        of_types: &Arc<Context>,
        json: &Json,
    ) -> Result<Arc<Context>, Fault> {
        let mut entries = Vec::from_iter(
            json.entries().iter().filter(|entry| of_types.keyword(&entry.key) == Some("@type")),
        );
        entries.sort_by_key(|entry| &entry.key);
        let mut context = of_types.clone();
        for entry in entries {
            let mut types = Vec::from_iter(entry.value.items().iter().filter_map(Json::as_str));
            types.sort_unstable();
            for name in types {
                context =
                    context::apply_scoped(self.work, &context, of_types.term(name), Scope::Type)?;
            }
        }
        Ok(context)
    }

    fn entries(
        &mut self,
        around: Around<'_>,
        json: &Json,
        object: &mut Object,
    ) -> Result<(), Fault> {
        for entry in json.entries().iter().filter(|entry| &*entry.key != "@context") {
            let name = self.name(around.context, &entry.key, entry.at, Relative::Vocabulary)?;
            let outcome = match name.text.clone() {
                Some(keyword) if is_keyword(&keyword) => {
                    self.keyword(around, &keyword, entry, object)
                }
                _ => self
                    .property(around.context, entry, name, false)
                    .map(|own| object.node.properties.extend(own)),
            };
            // Without its name or its language, the object would stand for another term.
            if matches!(around.context.keyword(&entry.key), Some("@id" | "@language")) {
                outcome?;
            } else {
                self.work.tolerate(outcome)?;
            }
        }
        Ok(())
    }

    fn keyword(
        &mut self,
        around: Around<'_>,
        keyword: &Arc<str>,
        entry: &Entry,
        object: &mut Object,
    ) -> Result<(), Fault> {
        let (context, json) = (around.context, &entry.value);
        if object.keywords.contains(keyword) && !matches!(&**keyword, "@type" | "@included") {
            return invalid(entry.at, format!("this object has {keyword} twice"));
        }
        match &**keyword {
            "@id" if json.is_object() => return invalid(json.at, STAR),
            "@id" => {
                object.node.id =
                    Some(self.name(context, string(json, "@id")?, json.at, Relative::Base)?)
            }
            "@type" => {
                object.value.has_array_of_types |= matches!(json.value, Value::Array(_));
                for item in json.items() {
                    object.node.types.push(self.name(
                        around.of_types,
                        string(item, "@type")?,
                        item.at,
                        Relative::Both,
                    )?);
                }
            }
            "@graph" => object.node.graph = Some(self.items(context, Holder::Graph, json)?),
            "@included" => object.node.included.extend(self.included(context, json)?),
            "@value" => object.value.value = Some(json.clone()),
            "@language" => {
                object.value.language = Some((string(json, "@language")?.clone(), json.at))
            }
            "@direction" => object.value.direction = context::direction(json)?,
            "@index" => _ = string(json, "@index")?,
            "@list" if matches!(around.holder, Holder::Graph) => {
                self.work.progress.found_undefined_key(keyword)
            }
            "@list" => {
                let holder = around.holder.key().map_or(Holder::Graph, Holder::Key);
                self.array(context, holder, json.items(), true, object.list.insert(Vec::new()))?;
            }
            "@set" => {
                object.set = Some(self.items(
                    context,
                    around.holder.key().map_or(Holder::Graph, Holder::Key),
                    json,
                )?)
            }
            "@reverse" => object.node.properties.extend(self.reverse(context, json)?),
            "@nest" => return self.nest(around, entry, object),
            _ => {
                self.work.progress.found_undefined_key(keyword);
                return Ok(());
            }
        }
        if !object.keywords.contains(keyword) {
            object.keywords.push(keyword.clone());
        }
        Ok(())
    }

    fn included(&mut self, context: &Arc<Context>, json: &Json) -> Result<Vec<Item>, Fault> {
        let items = self.items(context, Holder::Key("@included"), json)?;
        match items.iter().all(|item| matches!(item, Item::Node(_))) {
            true => Ok(items),
            false => invalid(json.at, "the values of @included must be nodes"),
        }
    }

    fn reverse(&mut self, outer: &Arc<Context>, json: &Json) -> Result<Vec<Property>, Fault> {
        if !json.is_object() {
            return invalid(json.at, "the value of @reverse must be an object");
        }
        let context = self.context_of_object(outer, Holder::Key("@reverse"), json)?;
        let mut properties = Vec::new();
        for entry in json.entries().iter().filter(|entry| &*entry.key != "@context") {
            let name = self.name(&context, &entry.key, entry.at, Relative::Vocabulary)?;
            let outcome = match context.keyword(&entry.key) {
                Some(keyword) => {
                    invalid(entry.at, format!("the object of @reverse cannot have {keyword}"))
                }
                None => self.property(&context, entry, name, true),
            };
            properties.extend(self.work.tolerate(outcome)?.flatten());
        }
        Ok(properties)
    }

    /// The entries below a key of `@nest` belong to the object around it.
    fn nest(
        &mut self,
        around: Around<'_>,
        entry: &Entry,
        object: &mut Object,
    ) -> Result<(), Fault> {
        let definition = around.context.term(&entry.key);
        let context =
            context::apply_scoped(self.work, around.context, definition, Scope::Property)?;
        for nested in entry.value.items() {
            if !nested.is_object()
                || nested.entries().iter().any(|own| context.keyword(&own.key) == Some("@value"))
            {
                return invalid(nested.at, "the values of @nest must be objects without @value");
            }
            self.entries(Around { context: &context, ..around }, nested, object)?;
        }
        Ok(())
    }

    /// Reports a key that no context defines. That is how JSON-LD carries plain JSON, so it is only
    /// a warning. But if the key leads to a node with an `@id`, it was meant as a fact.
    pub fn undefined(&mut self, context: &Context, entry: &Entry) -> Result<(), Fault> {
        if &*entry.key == "@annotation" {
            return invalid(entry.at, STAR);
        }
        self.work.progress.found_undefined_key(beginning(&entry.key));
        let Some(id) = first_id(context, &entry.value) else { return Ok(()) };
        let message = format!(
            "no context defines the key {:?}, so the link to <{}> below it is no fact: define the \
             key in @context, as null if it is to be ignored",
            beginning(&entry.key),
            beginning(id)
        );
        invalid(entry.at, message)
    }
}

/// The first name of a node within a value.
fn first_id<'j>(context: &Context, json: &'j Json) -> Option<&'j Arc<str>> {
    if let Value::Array(items) = &json.value {
        return items.iter().find_map(|item| first_id(context, item));
    }
    json.entries().iter().find_map(|entry| match context.keyword(&entry.key) {
        Some("@id") => entry.value.as_str(),
        Some("@context" | "@value") => None,
        _ if context.term(&entry.key).is_some_and(|definition| definition.iri.is_none()) => None,
        _ => first_id(context, &entry.value),
    })
}
