//! Random documents of JSON-LD, with terms of every kind, scoped contexts, and references that need
//! resolving.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Map, Value, json};

const REFERENCES: [&str; 12] = [
    "g",
    "../h",
    "./i/../j",
    "/k/./l",
    "//b.example/c/../d",
    "m#f",
    "n/..",
    "ex:o",
    "_:x",
    "_:y",
    "http://other.example/p",
    "urn:q",
];
const BASES: [&str; 5] =
    ["http://a.example/x/../y/", "http://a.example/x/./y/z", "sub/", "../", "//c.example/d/../e/"];
const TYPES: [&str; 6] =
    ["Plain", "ex:Compact", "Scoped", "Spreading", "Indexing", "http://other.example/T"];
const KEYS: [&str; 28] = [
    "plain",
    "ex:compact",
    "http://other.example/r",
    "changing",
    "link",
    "word",
    "dated",
    "double",
    "german",
    "bare",
    "list",
    "links",
    "set",
    "languages",
    "indexed",
    "keyed",
    "ids",
    "types",
    "graph",
    "graphs",
    "named",
    "reverse",
    "json",
    "scoped",
    "nest",
    "@reverse",
    "@included",
    "@graph",
];

fn context() -> Value {
    json!({
        "@version": 1.1,
        "@vocab": "http://v.example/",
        "ex": "http://e.example/",
        "id": "@id",
        "type": "@type",
        "none": "@none",
        "nest": "@nest",
        "changing": "ex:outer",
        "link": { "@type": "@id" },
        "word": { "@type": "@vocab" },
        "dated": { "@id": "ex:dated", "@type": "ex:Date" },
        "double": { "@type": "http://www.w3.org/2001/XMLSchema#double" },
        "german": { "@language": "de" },
        "bare": { "@language": null },
        "list": { "@container": "@list" },
        "links": { "@container": "@list", "@type": "@id" },
        "set": { "@container": "@set" },
        "languages": { "@container": "@language" },
        "indexed": { "@container": "@index" },
        "keyed": { "@container": "@index", "@index": "plain" },
        "ids": { "@container": "@id" },
        "types": { "@container": "@type" },
        "graph": { "@container": "@graph" },
        "graphs": { "@container": ["@graph", "@index"] },
        "named": { "@container": ["@graph", "@id"] },
        "reverse": { "@reverse": "ex:forward" },
        "json": { "@type": "@json" },
        "scoped": { "@context": { "changing": "ex:of-property", "@language": "fr" } },
        "Scoped": {
            "@context": {
                "changing": { "@id": "ex:of-type", "@type": "@id" },
                "@base": "http://t.example/t/",
            },
        },
        "Spreading": { "@context": { "@propagate": true, "changing": "ex:spread" } },
        "Indexing": { "@context": { "@vocab": "http://i.example/" } },
    })
}

pub fn document(seed: u64) -> String {
    let mut writer = Writer(StdRng::seed_from_u64(seed));
    let context = json!([context(), writer.local_context()]);
    let mut node = writer.node(3);
    node.insert("plain".into(), json!("so that there is a fact"));
    let mut root = match writer.0.random_range(0..4) {
        0 => json!({ "@graph": [node, writer.node(2)] }),
        1 => {
            json!({ "@id": writer.pick(&REFERENCES), "@graph": [node, writer.node(2)], "plain": 1 })
        }
        _ => node.into(),
    };
    root["@context"] = context;
    let root = if writer.0.random_bool(0.2) { json!([root]) } else { root };
    writer.text(&root)
}

struct Writer(StdRng);

impl Writer {
    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices.choose(&mut self.0).unwrap()
    }

    /// The keys of each object come in any order.
    fn text(&mut self, value: &Value) -> String {
        match value {
            Value::Array(items) => {
                format!("[{}]", Vec::from_iter(items.iter().map(|item| self.text(item))).join(", "))
            }
            Value::Object(entries) => {
                let mut entries = Vec::from_iter(
                    entries.iter().map(|(key, value)| format!("{key:?}: {}", self.text(value))),
                );
                entries.shuffle(&mut self.0);
                format!("{{{}}}", entries.join(", "))
            }
            scalar => scalar.to_string(),
        }
    }

    fn local_context(&mut self) -> Value {
        match self.0.random_range(0..7) {
            0..3 => json!({ "@base": self.pick(&BASES) }),
            3 => json!({ "@language": "en" }),
            4 => json!({ "@vocab": self.pick(&["ex:v/", "more/", "http://w.example/#"]) }),
            5 => json!({ "changing": { "@id": "later:local" }, "later": "http://l.example/" }),
            _ => json!({}),
        }
    }

    fn node(&mut self, depth: usize) -> Map<String, Value> {
        let mut node = Map::new();
        if self.0.random_bool(0.5) {
            node.insert(self.pick(&["@id", "id"]).into(), self.pick(&REFERENCES).into());
        }
        if self.0.random_bool(0.4) {
            node.insert(
                self.pick(&["@type", "type"]).into(),
                self.some(|writer| writer.pick(&TYPES).into()),
            );
        }
        if self.0.random_bool(0.15) {
            node.insert("@context".into(), self.local_context());
        }
        for _ in 0..self.0.random_range(1..4) {
            let key = self.pick(if depth == 0 { &KEYS[..10] } else { &KEYS });
            node.insert(key.into(), self.value_of(key, depth.saturating_sub(1)));
        }
        // The standard refuses both together in one of their two orders.
        if node.contains_key("@reverse") {
            node.remove("reverse");
        }
        // Jena expands `@graph` without the context of the type, against step 13.4.5 of the
        // Expansion Algorithm.
        if node
            .iter()
            .any(|(key, value)| key.ends_with("type") && value.to_string().contains("Spreading"))
        {
            node.remove("@graph");
        }
        node
    }

    /// One value, or an array.
    fn some(&mut self, mut one: impl FnMut(&mut Writer) -> Value) -> Value {
        if self.0.random_bool(0.6) {
            one(self)
        } else {
            (0..self.0.random_range(1..3)).map(|_| one(self)).collect()
        }
    }

    fn map(&mut self, keys: &[&'static str], mut one: impl FnMut(&mut Writer) -> Value) -> Value {
        Value::Object((0..2).map(|_| (self.pick(keys).to_owned(), self.some(&mut one))).collect())
    }

    fn value_of(&mut self, key: &str, depth: usize) -> Value {
        let node = move |writer: &mut Writer| Value::from(writer.node(depth));
        match key {
            "link" | "links" | "changing" => self.some(|writer| writer.pick(&REFERENCES).into()),
            "word" => self.some(|writer| writer.pick(&TYPES).into()),
            "dated" | "german" | "bare" => self.some(Writer::scalar),
            "double" => json!([5, 2.5]),
            "list" => json!([self.item(depth), [self.item(depth), []], self.item(depth)]),
            "languages" => self.map(&["en", "fr", "none", "@none"], |_| "text".into()),
            "indexed" => self.map(&["a", "b"], |writer| {
                if writer.0.random_bool(0.5) { writer.scalar() } else { writer.anonymous(depth) }
            }),
            "graphs" | "keyed" => self.map(&["a", "b", "@none"], |writer| writer.anonymous(depth)),
            "ids" | "named" => self.map(&["g", "ex:o", "_:x", "none"], node),
            "types" => self.map(&TYPES, node),
            "graph" | "reverse" | "@included" | "@graph" => self.some(node),
            "@reverse" => json!({ "plain": node(self), "reverse": node(self) }),
            "json" => json!({ "b": [1.5, 1e21, 1e-6, 100, null, true], "a": "\"é\n", "": {} }),
            "nest" => {
                json!({ "plain": self.item(depth), "nest": { "changing": self.pick(&REFERENCES) } })
            }
            _ => self.some(|writer| writer.item(depth)),
        }
    }

    /// A node may have only one index, so those in an index map have no name.
    fn anonymous(&mut self, depth: usize) -> Value {
        let mut node = self.node(depth);
        node.retain(|key, _| key != "@id" && key != "id");
        node.into()
    }

    fn item(&mut self, depth: usize) -> Value {
        match self.0.random_range(0..9) {
            0 => json!({ "@value": "text", "@language": "it" }),
            1 => json!({ "@value": self.scalar(), "@type": self.pick(&["ex:Type", "Type"]) }),
            2 => json!({ "@id": self.pick(&REFERENCES) }),
            3 => json!({ "@list": [self.scalar(), { "@id": self.pick(&REFERENCES) }] }),
            4 | 5 if depth > 0 => self.node(depth - 1).into(),
            _ => self.scalar(),
        }
    }

    fn scalar(&mut self) -> Value {
        [json!("text"), json!(""), json!(42), json!(-1.25), json!(1e22), json!(true)]
            .choose(&mut self.0)
            .unwrap()
            .clone()
    }
}
