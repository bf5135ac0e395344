//! Random documents of RDF/XML. One seed gives the same facts in each way of writing them, but for
//! XML literals.

use super::BASE;
use crate::prefixes::RDF;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use url::Url;

const REFERENCES: [&str; 9] =
    ["", "#f", "g", "../h", "./i/../j", "/k", "?l", "http://other.example/m", "urn:n:é"];
const BASES: [&str; 6] =
    ["", "sub/", "../up/file", "/root/", "http://other.example/x/y", "//third.example/z/"];
const TEXTS: [&str; 7] =
    ["text", " two  words ", "a<b>&c", "\"quoted\" 'twice'", "100% é😀", "line\nand\ttab", "a]]>b"];
const PROPERTIES: [&str; 4] = ["rdf:li", "e:p", "e:q.é", "rdf:value"];
const LITERALS: [&str; 4] =
    ["", "a &amp; b", "<b>bold</b> text", "<e:i a=\"1\" b=\"2\"><e:j>x</e:j></e:i>"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Writing {
    /// Without a DOCTYPE, and with absolute bases.
    Plain,
    /// With entities, defaults of attributes, comments, CDATA sections, relative bases and old
    /// names.
    Disguised,
    /// As much of that as Jena reads, and XML literals.
    ForJena,
}

struct Writer {
    /// Chooses the facts.
    tree: StdRng,
    /// Chooses how they are written.
    style: StdRng,
    writing: Writing,
    declarations: Vec<String>,
    /// Declarations that must follow all others, because the first one of a name counts.
    repeated: String,
    names: usize,
    ids: usize,
}

pub fn document(seed: u64, writing: Writing) -> String {
    let [tree, style] = [seed, !seed].map(StdRng::seed_from_u64);
    let mut writer = Writer {
        tree,
        style,
        writing,
        declarations: Vec::new(),
        repeated: String::new(),
        names: 0,
        ids: 0,
    };
    let namespaces = format!(
        "{}{}",
        writer.attribute("xmlns:rdf", RDF),
        writer.attribute("xmlns:e", "http://e.example/")
    );
    // Jena applies a relative base of the root three times.
    let base = Url::parse(BASE).unwrap();
    let (scope, base) =
        if writing == Writing::ForJena { (String::new(), base) } else { writer.scope(&base) };
    let nodes =
        String::from_iter((0..writer.tree.random_range(1..4)).map(|_| writer.node(&base, 3)));

    writer.declarations.shuffle(&mut writer.style);
    let doctype =
        format!("<!DOCTYPE rdf:RDF [\n{}\n{}]>", writer.declarations.join("\n"), writer.repeated);
    let doctype = if writing == Writing::Plain { "" } else { &doctype };
    let text = format!(
        "<?xml version=\"1.0\"?>\n{doctype}<rdf:RDF{namespaces}{scope}>{nodes}</rdf:RDF>\n"
    );
    if writer.disguises(0.3) { text.replace('\n', "\r\n") } else { text }
}

impl Writer {
    fn disguises(&mut self, chance: f64) -> bool {
        self.writing != Writing::Plain && self.style.random_bool(chance)
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices.choose(&mut self.tree).unwrap()
    }

    fn new_name(&mut self) -> String {
        self.names += 1;
        format!("n.{}", self.names)
    }

    /// A string in a declaration, whose replacement text is `text`.
    fn quoted(&mut self, text: &str) -> String {
        let text = text.replace("&#", "&#38;#").replace('%', "&#37;");
        match self.style.random_bool(0.5) {
            true => format!("\"{}\"", text.replace('"', "&#34;")),
            false => format!("'{}'", text.replace('\'', "&#39;")),
        }
    }

    /// The text, or a reference to a new entity with it.
    fn perhaps_entity(&mut self, text: String) -> String {
        if !self.disguises(0.25) {
            return text;
        }
        let name = self.new_name();
        let mut declaration = format!("<!ENTITY {name} {}>", self.quoted(&text));
        match self.style.random_range(0..8) {
            0 => declaration += &format!("<!-- a -> b <!ENTITY {name} \"old\"> it's ] -->"),
            1 => declaration = format!("<?note <!ENTITY {name} 'old'> ?>{declaration}"),
            2 => declaration = format!("<!ENTITY % {name} 'parameter'>{declaration}"),
            3 => {
                declaration = format!("<!ENTITY % p{name} {}> %p{name};", self.quoted(&declaration))
            }
            4 => self.repeated += &format!("<!ENTITY {name} 'second'>"),
            5 => {
                declaration +=
                    &format!("<!ENTITY u{name} SYSTEM 'unused>.xml'><!ELEMENT e{name} (#PCDATA)>")
            }
            _ => {}
        }
        self.declarations.push(declaration);
        format!("&{name};")
    }

    fn escaped(&mut self, text: &str) -> String {
        let one = |c: char| match c {
            '<' => "&lt;".to_owned(),
            '>' => "&gt;".to_owned(),
            '&' => "&amp;".to_owned(),
            '"' | '\'' | '\n' | '\t' => format!("&#{};", u32::from(c)),
            c if self.disguises(0.05) => format!("&#x{:X};", u32::from(c)),
            c => c.to_string(),
        };
        text.chars().map(one).collect()
    }

    fn attribute(&mut self, name: &str, value: &str) -> String {
        // Jena does not read all of the old names.
        let may_be_old = matches!(name, "rdf:about" | "rdf:resource" | "rdf:ID" | "rdf:parseType")
            && self.writing == Writing::Disguised;
        let is_old = may_be_old && self.disguises(0.1);
        let name = if is_old { &name["rdf:".len()..] } else { name };
        let (first, rest) =
            value.split_at(value.char_indices().nth(4).map_or(value.len(), |(at, _)| at));
        let [first, rest] = [first, rest].map(|part| self.escaped(part));
        let value = self.perhaps_entity(first) + &rest;
        let value = self.perhaps_entity(value);
        if self.disguises(0.3) {
            format!("\n{name} = '{value}'")
        } else {
            format!(" {name}=\"{value}\"")
        }
    }

    fn text(&mut self) -> String {
        let text = self.pick(&TEXTS);
        let escaped = self.escaped(text);
        let written = match self.style.random_range(0..4) {
            _ if self.writing == Writing::Plain => escaped,
            0 if !text.contains(['&', ']']) => format!("<![CDATA[{text}]]>"),
            1 => format!("<!-- before -->{escaped}<?after?>"),
            2 => escaped.replace("&#10;", "\n"),
            _ => escaped,
        };
        self.perhaps_entity(written)
    }

    /// Perhaps a language and a base, and the base that holds then.
    fn scope(&mut self, outer: &Url) -> (String, Url) {
        let mut attributes = String::new();
        if self.tree.random_bool(0.15) {
            let language = self.pick(&["en", "de-CH"]);
            attributes += &self.attribute("xml:lang", language);
        }
        if !self.tree.random_bool(0.2) {
            return (attributes, outer.clone());
        }
        let reference = self.pick(&BASES);
        let base = outer.join(reference).unwrap();
        attributes += &self.attribute(
            "xml:base",
            if self.writing == Writing::Plain { base.as_str() } else { reference },
        );
        (attributes, base)
    }

    fn reference(&mut self, attribute: &str) -> String {
        let reference = self.pick(&REFERENCES);
        self.attribute(attribute, reference)
    }

    fn id(&mut self) -> String {
        self.ids += 1;
        self.attribute("rdf:ID", &format!("id{}", self.ids))
    }

    fn label(&mut self) -> String {
        let label = self.pick(&["x", "y", "z.1"]);
        self.attribute("rdf:nodeID", label)
    }

    /// Perhaps some attributes that state facts.
    fn described(&mut self) -> String {
        let mut attributes = String::new();
        if self.tree.random_bool(0.3) {
            let text = self.pick(&TEXTS);
            attributes += &self.attribute("e:title", text);
        }
        // oxrdfxml overlooks a type that is the only attribute of a property.
        if self.tree.random_bool(0.2)
            && (self.writing == Writing::ForJena || !attributes.is_empty())
        {
            attributes += &self.reference("rdf:type");
        }
        attributes
    }

    fn node(&mut self, outer: &Url, depth: usize) -> String {
        let (mut attributes, base) = self.scope(outer);
        attributes += &match self.tree.random_range(0..5) {
            0 | 1 => self.reference("rdf:about"),
            2 => self.id(),
            3 => self.label(),
            _ => String::new(),
        };
        let described = self.described();
        let name = match self.pick(&["rdf:Description", "e:Class", "rdf:Seq", "Own", "e:Marked"]) {
            "Own" => {
                attributes += &self.attribute("xmlns", "http://default.example/");
                "Own"
            }
            // Jena turns the defaults of attributes off.
            "e:Marked" if self.writing != Writing::Disguised => {
                attributes += " e:mark=\"by default\"";
                "e:Marked"
            }
            "e:Marked" => {
                self.declarations.push(
                    "<!ATTLIST e:Marked e:mark NMTOKENS ' by   default ' e:none (a|b) #IMPLIED>"
                        .into(),
                );
                "e:Marked"
            }
            name => name,
        };
        // Jena overlooks the attributes after `rdf:type`.
        let element = format!(
            "<{name}{attributes}{described}>{}</{name}>",
            self.properties(&PROPERTIES, &base, depth)
        );
        self.perhaps_entity(element) + "\n"
    }

    fn properties(&mut self, names: &[&'static str], base: &Url, depth: usize) -> String {
        (0..self.tree.random_range(0..=depth))
            .map(|_| self.property(names, base, depth - 1) + "\n  ")
            .collect()
    }

    fn property(&mut self, names: &[&'static str], outer: &Url, depth: usize) -> String {
        let name = self.pick(names);
        let (mut attributes, base) = self.scope(outer);
        if self.tree.random_bool(0.1) {
            attributes += &self.id();
        }
        let (more, content) = match self.tree.random_range(0..10) {
            0 | 1 => (String::new(), self.text()),
            2 => (self.attribute("rdf:datatype", "http://e.example/type"), self.text()),
            3 => (self.reference("rdf:resource") + &self.described(), String::new()),
            4 => (self.label(), String::new()),
            5 => (self.described(), String::new()),
            6 => {
                // Jena goes on with the numbers of the outer node for `rdf:li`.
                let names = &PROPERTIES[usize::from(self.writing == Writing::ForJena)..];
                (self.attribute("rdf:parseType", "Resource"), self.properties(names, &base, depth))
            }
            7 => {
                // Jena reifies no statement about an empty list.
                let fewest = usize::from(self.writing == Writing::ForJena);
                let members = (0..self.tree.random_range(fewest..4))
                    .map(|_| self.node(&base, depth))
                    .collect();
                (self.attribute("rdf:parseType", "Collection"), members)
            }
            8 if self.writing == Writing::ForJena => {
                let literal = self.pick(&LITERALS);
                (self.attribute("rdf:parseType", "Literal"), self.perhaps_entity(literal.into()))
            }
            _ => (String::new(), self.node(&base, depth)),
        };
        let element = match content.is_empty() && self.disguises(0.5) {
            true => format!("<{name}{attributes}{more} />"),
            false => format!("<{name}{attributes}{more}>{content}</{name}>"),
        };
        self.perhaps_entity(element)
    }
}
