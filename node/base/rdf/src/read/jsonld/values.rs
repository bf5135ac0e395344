//! Expands the values of one property, by its container and its type (section 5.1.2, steps 13.5 to
//! 13.14, and section 5.3).

use super::context::{self, Context, Relative, Scope};
use super::define::{Definition, Kind};
use super::expand::{Expander, Holder, ITEM_BYTES, Item, Name, Node, Property, Shape};
use super::json::{Entry, Json, Value};
use super::literals;
use super::work::{Fault, invalid};
use std::sync::Arc;

impl Expander<'_> {
    /// Expands an entry into a property. Returns none if the key is to be ignored, or has no value.
    /// `is_reversed`: the entry is one of `@reverse`.
    pub fn property(
        &mut self,
        context: &Arc<Context>,
        entry: &Entry,
        name: Name,
        is_reversed: bool,
    ) -> Result<Option<Property>, Fault> {
        let (plain, json) = (Definition::default(), &entry.value);
        let definition = context.term(&entry.key);
        match &name.text {
            None if definition.is_some() => return Ok(None),
            Some(iri) if iri.contains(':') => {}
            _ => return self.undefined(context, entry).map(|()| None),
        }
        let definition = definition.map_or(&plain, Arc::as_ref);

        let container = definition.container;
        let (mut values, mut shape) = (Vec::new(), Shape::Single);
        match container.kind {
            _ if definition.coercion.as_deref() == Some("@json") => {
                values.push(literals::of_json(self.work, json)?)
            }
            Kind::Languages if json.is_object() => {
                values = self.language_map(context, definition, json)?
            }
            Kind::Indexes | Kind::Ids | Kind::Types if json.is_object() => {
                for keyed in json.entries() {
                    let outcome = self.map_entry(context, (&entry.key, definition), keyed);
                    values.extend(self.work.tolerate(outcome)?.into_iter().flatten());
                }
            }
            _ => {
                shape = self.element(context, Holder::Key(&entry.key), json, &mut values)?;
                if values.is_empty() && shape == Shape::Single {
                    return Ok(None);
                }
            }
        }

        if container.kind == Kind::List
            && (shape == Shape::Array || !matches!(values[..], [Item::List(_)]))
        {
            values = vec![Item::List(values)];
        }
        if container.has_graphs && container.kind == Kind::Plain {
            self.work.take(values.len() * (ITEM_BYTES + size_of::<Node>()))?;
            values = values.into_iter().map(graph_of).collect();
        }
        let is_reverse = definition.is_reverse != is_reversed;
        if is_reverse && !values.iter().all(|value| matches!(value, Item::Node(_))) {
            return invalid(json.at, "the values of a reverse property must be nodes");
        }
        Ok(Some(Property { name, is_reverse, values }))
    }

    /// Expands a string, a number or a boolean. None if it names a node that is to be ignored.
    pub fn scalar(
        &mut self,
        context: &Context,
        key: &str,
        json: &Json,
    ) -> Result<Option<Item>, Fault> {
        let definition = context.term(key);
        let coercion = definition.and_then(|definition| definition.coercion.as_deref());
        if let (Some(kind @ ("@id" | "@vocab")), Some(name)) = (coercion, json.as_str()) {
            let id = self.name(
                context,
                name,
                json.at,
                if kind == "@id" { Relative::Base } else { Relative::Both },
            )?;
            self.work.take(size_of::<Node>())?;
            return Ok(id
                .text
                .is_some()
                .then(|| Item::Node(Box::new(Node { id: Some(id), ..Node::default() }))));
        }

        let datatype = coercion.filter(|kind| !kind.starts_with('@'));
        let language =
            definition.and_then(|own| own.language.as_ref()).unwrap_or(&context.language);
        let direction = definition.and_then(|own| own.direction).unwrap_or(context.direction);
        let tag = language
            .as_deref()
            .filter(|_| datatype.is_none())
            .map(|language| (language, direction));
        literals::of_scalar(self.work, json, datatype, tag, json.at).map(Some)
    }

    fn language_map(
        &mut self,
        context: &Context,
        definition: &Definition,
        map: &Json,
    ) -> Result<Vec<Item>, Fault> {
        let direction = definition.direction.unwrap_or(context.direction);
        let mut values = Vec::new();
        for Entry { key, at, value } in map.entries() {
            let tag = (context.keyword(key) != Some("@none")).then_some((&**key, direction));
            for text in value.items().iter().filter(|item| !item.is_null()) {
                let outcome = match text.value {
                    Value::String(_) => literals::of_scalar(self.work, text, None, tag, *at),
                    _ => invalid(text.at, "the values of a language map must be strings"),
                };
                values.extend(self.work.tolerate(outcome)?);
            }
        }
        Ok(values)
    }

    /// The values of one key in a map of indexes, ids or types. The key says something about each
    /// of them.
    fn map_entry(
        &mut self,
        context: &Arc<Context>,
        (key, definition): (&str, &Definition),
        keyed: &Entry,
    ) -> Result<Vec<Item>, Fault> {
        let kind = definition.container.kind;
        let mut inner =
            context.previous.as_ref().filter(|_| kind != Kind::Indexes).unwrap_or(context).clone();
        if kind == Kind::Types {
            // Unlike that of `@type`, this context also holds in nested nodes (Expansion Algorithm,
            // step 13.8.3.2).
            inner = context::apply_scoped(self.work, &inner, inner.term(&keyed.key), Scope::Node)?;
        }
        let mut values = self.items(&inner, Holder::Map(key), &keyed.value)?;
        if definition.container.has_graphs {
            self.work.take(values.len() * (ITEM_BYTES + size_of::<Node>()))?;
            let is_graph = |value: &Item| matches!(value, Item::Node(node) if node.is_graph());
            values = values
                .into_iter()
                .map(|value| if is_graph(&value) { value } else { graph_of(value) })
                .collect();
        }
        if context.keyword(&keyed.key) == Some("@none")
            || (kind == Kind::Indexes && definition.index.is_none())
        {
            return Ok(values);
        }

        for value in &mut values {
            let Item::Node(node) = value else {
                return invalid(keyed.value.at, "the values of this map must be nodes");
            };
            match (kind, &definition.index) {
                (Kind::Types, _) => {
                    node.types.push(self.name(context, &keyed.key, keyed.at, Relative::Both)?)
                }
                (_, Some(index)) => node.properties.push(self.index(context, index, keyed)?),
                _ if node.id.is_none() => {
                    node.id = Some(self.name(context, &keyed.key, keyed.at, Relative::Base)?)
                }
                _ => {}
            }
        }
        Ok(values)
    }

    /// The key of a map as the value of a property.
    fn index(
        &mut self,
        context: &Context,
        property: &Arc<str>,
        keyed: &Entry,
    ) -> Result<Property, Fault> {
        let name = self.name(context, property, keyed.at, Relative::Vocabulary)?;
        let value = self.scalar(
            context,
            property,
            &Json { at: keyed.at, value: Value::String(keyed.key.clone()) },
        )?;
        Ok(Property { name, is_reverse: false, values: Vec::from_iter(value) })
    }
}

/// A new graph with one item.
fn graph_of(item: Item) -> Item {
    Item::Node(Box::new(Node { graph: Some(vec![item]), ..Node::default() }))
}
