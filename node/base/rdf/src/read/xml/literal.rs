//! XML literals: the content of a property with `rdf:parseType="Literal"`.
//!
//! The lexical form is the exclusive canonical XML of the content, with comments (RDF 1.1 XML
//! Syntax, 7.2.17). Each element declares the namespaces that its own names use, unless an element
//! of the literal around it does.

use super::events::{Event, Tag, XML};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The memory of a declared prefix, without its strings.
const DECLARATION_BYTES: usize = 96;

/// The canonical form of what was read of a literal.
#[derive(Default)]
pub(super) struct Literal {
    pub text: String,
    /// The namespaces that the open elements declare in the text, by their prefixes, the innermost
    /// last.
    declared: BTreeMap<String, Vec<Arc<str>>>,
    /// The name of each open element, and the prefixes that it declares.
    open: Vec<(String, Vec<String>)>,
}

impl Literal {
    /// The number of open elements.
    pub fn depth(&self) -> usize {
        self.open.len()
    }

    /// The memory of the text, which grows by doubling, and of the declarations. The reader counts
    /// the open elements.
    pub fn held_bytes(&self) -> usize {
        2 * self.text.len() + DECLARATION_BYTES * self.declared.len()
    }

    /// Adds a tag, a text, a comment or an instruction. The error is a message. The text stops
    /// growing beyond `bytes_max`.
    pub fn add(&mut self, event: Event, bytes_max: usize) -> Result<(), String> {
        match event {
            Event::Start(tag) => self.start(&tag?, bytes_max),
            Event::End => self.end(),
            Event::Text(text) => self.escaped(&text, &['&', '<', '>', '\r']),
            Event::Comment(text) => self.text += &format!("<!--{text}-->"),
            Event::Instruction(text) => {
                let (target, content) =
                    text.split_once(|c: char| c.is_ascii_whitespace()).unwrap_or((&text, ""));
                let content = content.trim_ascii_start();
                let space = if content.is_empty() { "" } else { " " };
                self.text += &format!("<?{target}{space}{content}?>");
            }
            Event::Unreplaced(message) => return Err(message),
            Event::Repaired(_) => {}
        }
        Ok(())
    }

    fn start(&mut self, tag: &Tag, bytes_max: usize) {
        let with_namespace =
            tag.attributes.iter().map(|(name, _)| name).filter(|name| name.namespace.is_some());
        let names =
            with_namespace.chain([&tag.name]).filter(|name| name.namespace.as_deref() != Some(XML));
        let used = BTreeMap::from_iter(
            names.map(|name| (name.parts().0, name.namespace.clone().unwrap_or_default())),
        );

        self.text += &format!("<{}", tag.name.written);
        let mut prefixes = Vec::new();
        for (prefix, namespace) in used {
            let outer = self.declared.get(prefix).and_then(|namespaces| namespaces.last());
            if outer.map_or("", |outer| outer) != &*namespace && self.text.len() <= bytes_max {
                let colon = if prefix.is_empty() { "" } else { ":" };
                self.attribute(&format!("xmlns{colon}{prefix}"), &namespace);
                self.declared.entry(prefix.to_owned()).or_default().push(namespace);
                prefixes.push(prefix.to_owned());
            }
        }
        self.open.push((tag.name.written.clone(), prefixes));

        let mut attributes = Vec::from_iter(&tag.attributes);
        attributes.sort_by_key(|(name, _)| (name.namespace.as_deref(), name.parts().1));
        for (name, value) in attributes {
            self.attribute(&name.written, value);
        }
        self.text.push('>');
    }

    fn end(&mut self) {
        let Some((name, prefixes)) = self.open.pop() else { return };
        for prefix in prefixes {
            self.declared.get_mut(&prefix).and_then(Vec::pop);
        }
        self.text += &format!("</{name}>");
    }

    fn attribute(&mut self, name: &str, value: &str) {
        self.text += &format!(" {name}=\"");
        self.escaped(value, &['&', '<', '"', '\t', '\n', '\r']);
        self.text.push('"');
    }

    fn escaped(&mut self, text: &str, special: &[char]) {
        for c in text.chars() {
            match c {
                c if !special.contains(&c) => self.text.push(c),
                '&' => self.text += "&amp;",
                '<' => self.text += "&lt;",
                '>' => self.text += "&gt;",
                '"' => self.text += "&quot;",
                c => self.text += &format!("&#x{:X};", u32::from(c)),
            }
        }
    }
}
