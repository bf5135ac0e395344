//! Sorts the attributes of an element by what they mean in RDF/XML.

use super::events::{Name, XML};
use super::short;
use crate::prefixes::RDF;
use beam_wire::term::Direction;
use std::sync::Arc;

/// The namespace of the attribute that gives text a direction.
const ITS: &str = "http://www.w3.org/2005/11/its";

/// Old documents write these names of RDF without a prefix (RDF 1.1 XML Syntax, 6.1.4).
const UNQUALIFIED: [&str; 5] = ["ID", "about", "resource", "parseType", "type"];

/// The names that only the syntax has, or had. They name no class and no property.
const SYNTAX: [&str; 10] = [
    "RDF",
    "ID",
    "about",
    "parseType",
    "resource",
    "nodeID",
    "datatype",
    "aboutEach",
    "aboutEachPrefix",
    "bagID",
];

/// What an element passes on to its content.
#[derive(Clone, Default)]
pub(super) struct Scope {
    pub base: Option<Arc<str>>,
    pub language: Option<Arc<str>>,
    pub direction: Option<Direction>,
    pub version: Version,
}

/// The value of `rdf:version`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Version {
    #[default]
    V11,
    /// Text may have a direction.
    V12Basic,
    /// Objects may be triple terms, too.
    V12,
}

impl Scope {
    /// A reference stays relative if there is no base. One with spaces around an absolute IRI stays
    /// as it is, so that it gets the same repair as in other formats.
    pub fn resolve(&self, reference: String) -> String {
        match &self.base {
            Some(base) if !beam_iri::is_absolute(reference.trim()) => {
                beam_iri::resolve(base, &reference)
            }
            _ => reference,
        }
    }
}

/// The attributes of one element.
#[derive(Default)]
pub(super) struct Attributes {
    /// The scope of the element itself.
    pub scope: Scope,
    /// The bytes that the scope does not share with the outer one.
    pub scope_bytes: usize,
    pub id: Option<String>,
    pub node_id: Option<String>,
    pub about: Option<String>,
    pub resource: Option<String>,
    pub datatype: Option<String>,
    pub parse_type: Option<String>,
    pub annotation: Option<String>,
    pub annotation_node_id: Option<String>,
    /// The attributes that state facts.
    pub properties: Vec<(Name, String)>,
}

impl Attributes {
    /// The error is a message.
    pub fn of(written: Vec<(Name, String)>, outer: &Scope) -> Result<Attributes, String> {
        let mut own = Attributes { scope: outer.clone(), ..Attributes::default() };
        let mut direction = None;
        for (mut name, value) in written {
            let (prefix, local) = name.parts();
            let is_reserved =
                name.written.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("xml"));
            match (name.namespace.as_deref(), local) {
                (Some(XML), "base") => own.set_base(outer.resolve(value)),
                (Some(XML), "lang") => own.set_language(&value),
                (Some(ITS), "dir") => direction = Some(value),
                (Some(ITS), "version") => {}
                _ if is_reserved => {}
                (None, local) if prefix.is_empty() && UNQUALIFIED.contains(&local) => {
                    name.namespace = Some(RDF.into());
                    own.add(name, value)?;
                }
                _ => own.add(name, value)?,
            }
        }

        if let Some(direction) = direction.filter(|_| own.scope.version != Version::V11) {
            own.scope.direction = match direction.as_str() {
                "ltr" => Some(Direction::Ltr),
                "rtl" => Some(Direction::Rtl),
                "" => None,
                other => return Err(format!("its:dir is ltr or rtl, not {:?}", short(other))),
            };
        }
        Ok(own)
    }

    fn set_base(&mut self, base: String) {
        self.scope_bytes += base.len();
        self.scope.base = beam_iri::is_absolute(&base).then(|| base.into());
    }

    fn set_language(&mut self, language: &str) {
        self.scope_bytes += language.len();
        self.scope.language = (!language.is_empty()).then(|| language.to_ascii_lowercase().into());
    }

    fn add(&mut self, name: Name, value: String) -> Result<(), String> {
        let own = match name_in_rdf(&name).as_deref() {
            Some("ID") => &mut self.id,
            Some("nodeID") => &mut self.node_id,
            Some("about") => &mut self.about,
            Some("resource") => &mut self.resource,
            Some("datatype") => &mut self.datatype,
            Some("parseType") => &mut self.parse_type,
            Some("annotation") => &mut self.annotation,
            Some("annotationNodeID") => &mut self.annotation_node_id,
            Some("version") => return version(&value).map(|version| self.scope.version = version),
            // The first edition of RDF/XML has this attribute, which only names a group of
            // statements.
            Some("bagID") if super::tokens::is_local_name(&value) => return Ok(()),
            Some(local) if is_syntax(local) || matches!(local, "li" | "Description") => {
                return Err(format!("rdf:{local} cannot be an attribute"));
            }
            _ => {
                self.properties.push((name, value));
                return Ok(());
            }
        };
        match own.replace(value) {
            Some(_) => Err(format!("this tag has the attribute {} twice", short(&name.written))),
            None => Ok(()),
        }
    }

    /// Fails if the element has one of the attributes of the syntax that are not `allowed`. `kind`
    /// names the element in the message.
    pub fn allow_only(&self, allowed: &[&str], kind: &str) -> Result<(), String> {
        let present = [
            ("nodeID", &self.node_id),
            ("about", &self.about),
            ("resource", &self.resource),
            ("datatype", &self.datatype),
            ("parseType", &self.parse_type),
            ("annotation", &self.annotation),
            ("annotationNodeID", &self.annotation_node_id),
        ];
        match present.into_iter().find(|(name, value)| value.is_some() && !allowed.contains(name)) {
            Some((name, _)) => Err(format!("{kind} cannot have the attribute rdf:{name}")),
            None => Ok(()),
        }
    }
}

fn version(value: &str) -> Result<Version, String> {
    match value {
        "1.1" => Ok(Version::V11),
        "1.2-basic" => Ok(Version::V12Basic),
        "1.2" => Ok(Version::V12),
        other => Err(format!("rdf:version is 1.1, 1.2-basic or 1.2, not {:?}", short(other))),
    }
}

/// What follows the namespace of RDF in a name. A namespace may hold the beginning of that.
pub(super) fn name_in_rdf(name: &Name) -> Option<String> {
    Some([name.namespace.as_ref()?.strip_prefix(RDF)?, name.parts().1].concat())
}

pub(super) fn is_syntax(name_in_rdf: &str) -> bool {
    SYNTAX.contains(&name_in_rdf)
}
