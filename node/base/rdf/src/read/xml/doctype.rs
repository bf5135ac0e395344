//! The internal subset of a DOCTYPE (XML 1.0, sections 2.8, 3.3 and 4), and the replacing of the
//! entities that it declares.
//!
//! Nothing external is read. A few lines can stand for gigabytes, so all replacements together may
//! have [`EXPANSION_MAX`] times the size of the text so far.

use super::short;
use super::tokens::{self, Reference, Token, take_name, take_quoted, take_reference};
use crate::read::odd_terms::ADVICE;
use crate::read::{Allowance, OddTerms};
use foldhash::HashMap;
use std::collections::BTreeMap;
use std::sync::Arc;

/// An entity for a namespace makes a text some times as long.
const EXPANSION_MAX: usize = 100;
/// What the entities of any document may stand for.
const FREE_BYTES: usize = 4 << 20;
/// What a replacement counts in addition to its text, which may be empty.
const REPLACEMENT_BYTES: usize = 16;
/// How deep entities may refer to one another.
const DEPTH_MAX: usize = 256;
/// The memory of a declaration, without its strings.
const DECLARATION_BYTES: usize = 160;

/// Why a reference cannot be replaced.
pub(super) enum Unreplaced {
    /// The document can be read after the reference.
    Invalid(String),
    /// The entities exceed a limit.
    Limit(String),
}

impl From<String> for Unreplaced {
    fn from(message: String) -> Unreplaced {
        Unreplaced::Invalid(message)
    }
}

/// What a reference stands for.
pub(super) enum Replacement {
    Character(char),
    /// The text of an entity, which may have references and markup.
    Text(Arc<str>),
}

/// What a DOCTYPE says about an attribute.
struct Attribute {
    /// The type is not CDATA, so spaces only separate words.
    has_words: bool,
    default: Option<String>,
}

pub(super) struct Doctype {
    /// The text of each entity, or none for an external one.
    general: HashMap<String, Option<Arc<str>>>,
    parameters: HashMap<String, Option<Arc<str>>>,
    /// By the names of elements and of their attributes.
    attributes: HashMap<String, BTreeMap<String, Attribute>>,
    /// The document has declarations in other files.
    has_unread: bool,
    /// An unread file could have declared the same names first, so the declarations after it do not
    /// count (section 5.1).
    ignores_declarations: bool,
    pub is_standalone: bool,
    /// The size of the text that was read.
    pub text_bytes: usize,
    replaced_bytes: usize,
    pub held_bytes: usize,
    memory_max: usize,
    allowance: Allowance,
    odd_terms: OddTerms,
    /// The repairs that were not reported yet.
    pub repairs: Vec<String>,
}

impl Doctype {
    /// No declarations yet.
    pub fn new(allowance: Allowance, memory_max: usize, odd_terms: OddTerms) -> Doctype {
        Doctype {
            general: HashMap::default(),
            parameters: HashMap::default(),
            attributes: HashMap::default(),
            has_unread: false,
            ignores_declarations: false,
            is_standalone: false,
            text_bytes: 0,
            replaced_bytes: 0,
            held_bytes: 0,
            memory_max,
            allowance,
            odd_terms,
            repairs: Vec::new(),
        }
    }

    /// Reads what stands between `<!DOCTYPE` and `>`. The error has the offset of its declaration.
    pub fn read(&mut self, text: &str) -> Result<(), (usize, String)> {
        let mut rest = text;
        take_name(&mut rest);
        self.has_unread = take_external_id(&mut rest);
        let Some(subset) = rest.trim_ascii_start().strip_prefix('[') else { return Ok(()) };
        let subset = subset
            .trim_ascii_end()
            .strip_suffix(']')
            .map(|inner| (text.len() - subset.len(), inner));
        let (start, subset) =
            subset.ok_or((0, "the declarations of this DOCTYPE must end with `]>`".to_owned()))?;

        let mut rest = subset;
        self.declarations(&mut rest, 0).map_err(
            |(Unreplaced::Invalid(message) | Unreplaced::Limit(message))| {
                (start + subset.len() - rest.len(), message)
            },
        )
    }

    /// After an error, the text begins with its declaration.
    fn declarations(&mut self, rest: &mut &str, depth: usize) -> Result<(), Unreplaced> {
        loop {
            *rest = rest.trim_ascii_start();
            let text = *rest;
            let length = match text.as_bytes() {
                [] => return Ok(()),
                [b'%', ..] => text.find(';').map(|at| at + 1),
                [b'<', b'!', b'-', b'-', ..] | [b'<', b'?', ..] => {
                    tokens::length(text.as_bytes(), true)
                }
                [b'<', b'!', ..] => tokens::tag_bytes(text.as_bytes()),
                _ => None,
            };
            let (declaration, after) = text.split_at(length.ok_or_else(|| malformed(text))?);
            self.declaration(declaration, depth)?;
            *rest = after;
        }
    }

    fn declaration(&mut self, text: &str, depth: usize) -> Result<(), Unreplaced> {
        if let Some(name) = text.strip_prefix('%').and_then(|rest| rest.strip_suffix(';')) {
            return self.include(name, depth);
        }
        if matches!(tokens::token(text), Ok(Token::Comment(_) | Token::Instruction(_))) {
            return Ok(());
        }

        let mut rest = &text["<!".len()..text.len() - ">".len()];
        self.held_bytes += DECLARATION_BYTES + text.len();
        self.check_memory(self.held_bytes)?;
        let is_complete = match take_name(&mut rest) {
            "ENTITY" | "ATTLIST" if self.ignores_declarations => true,
            "ENTITY" => self.entity(rest)?,
            "ATTLIST" => self.attribute_list(rest)?,
            keyword => matches!(keyword, "ELEMENT" | "NOTATION"),
        };
        if is_complete { Ok(()) } else { Err(malformed(text).into()) }
    }

    /// Reads the declarations in a parameter entity.
    fn include(&mut self, name: &str, depth: usize) -> Result<(), Unreplaced> {
        let Some(Some(text)) = self.parameters.get(name).cloned() else {
            self.has_unread = true;
            self.ignores_declarations = !self.is_standalone;
            return Ok(());
        };
        self.count(name, text.len(), depth)?;
        self.declarations(&mut &*text, depth + 1)
    }

    /// Returns whether the declaration has its right form. Of several declarations of one name, the
    /// first counts.
    fn entity(&mut self, declaration: &str) -> Result<bool, Unreplaced> {
        let parameter = declaration.trim_ascii_start().strip_prefix('%');
        let mut rest = parameter.unwrap_or(declaration);
        let name = take_name(&mut rest);
        let text = match take_quoted(&mut rest) {
            Some(value) if rest.trim_ascii().is_empty() => Some(self.entity_text(value)?),
            None if take_external_id(&mut rest) => None,
            _ => return Ok(false),
        };
        let entities = if parameter.is_some() { &mut self.parameters } else { &mut self.general };
        entities.entry(name.to_owned()).or_insert(text);
        Ok(!name.is_empty())
    }

    /// References to characters are replaced in the declaration, and those to entities where the
    /// entity is used.
    fn entity_text(&mut self, value: &str) -> Result<Arc<str>, Unreplaced> {
        let (mut text, mut rest) = (String::new(), value);
        while let Some(at) = rest.find("&#") {
            text.push_str(&rest[..at]);
            rest = &rest[at..];
            if let Replacement::Character(character) = self.replace(take_reference(&mut rest), 0)? {
                text.push(character);
            }
        }
        Ok((text + rest).into())
    }

    /// Returns whether the declaration has its right form.
    fn attribute_list(&mut self, mut rest: &str) -> Result<bool, Unreplaced> {
        let element = take_name(&mut rest);
        while !rest.trim_ascii().is_empty() {
            let name = take_name(&mut rest);
            let has_words = take_name(&mut rest) != "CDATA";
            if let Some(choices) = rest.trim_ascii_start().strip_prefix('(') {
                rest = choices.split_once(')').map_or("", |(_, after)| after);
            }
            let keyword = rest.trim_ascii_start().strip_prefix('#').map(|after| {
                rest = after;
                take_name(&mut rest)
            });
            let default = match (keyword, take_quoted(&mut rest)) {
                (Some("REQUIRED" | "IMPLIED"), None) if !name.is_empty() => None,
                (Some("FIXED") | None, Some(written)) if !name.is_empty() => {
                    Some(self.value(written, has_words)?)
                }
                _ => return Ok(false),
            };

            self.held_bytes += DECLARATION_BYTES + default.as_ref().map_or(0, String::len);
            self.check_memory(self.held_bytes)?;
            let known = self.attributes.entry(element.to_owned()).or_default();
            known.entry(name.to_owned()).or_insert(Attribute { has_words, default });
        }
        Ok(true)
    }

    /// The names and values of the attributes in the rest of a start tag, and the defaults of those
    /// that are missing.
    pub fn attributes_of(
        &mut self,
        element: &str,
        mut rest: &str,
    ) -> Result<Vec<(String, String)>, Unreplaced> {
        let (mut all, mut bytes) = (Vec::new(), 0);
        while let Some((name, written)) = tokens::take_attribute(&mut rest)? {
            let declared = self.attributes.get(element).and_then(|known| known.get(name));
            let value = self.value(written, declared.is_some_and(|declared| declared.has_words))?;
            bytes += DECLARATION_BYTES + name.len() + value.len();
            self.check_memory(bytes)?;
            all.push((name.to_owned(), value));
        }
        let Some(declared) = self.attributes.get(element) else { return Ok(all) };

        let mut defaults = BTreeMap::from_iter(
            declared.iter().filter_map(|(name, own)| Some((name, own.default.as_ref()?))),
        );
        all.iter().for_each(|(name, _)| _ = defaults.remove(name));
        let added_bytes: usize =
            defaults.iter().map(|(name, value)| name.len() + value.len()).sum();
        all.extend(defaults.into_iter().map(|(name, value)| (name.clone(), value.clone())));
        self.count(element, added_bytes + declared.len(), 0)?;
        Ok(all)
    }

    /// The normalized value of an attribute (section 3.3.3).
    fn value(&mut self, written: &str, has_words: bool) -> Result<String, Unreplaced> {
        let mut value = String::with_capacity(written.len());
        self.append(written, 0, &mut value)?;
        if has_words {
            value = Vec::from_iter(value.split(' ').filter(|word| !word.is_empty())).join(" ");
        }
        Ok(value)
    }

    fn append(
        &mut self,
        mut rest: &str,
        depth: usize,
        value: &mut String,
    ) -> Result<(), Unreplaced> {
        while let Some(at) = rest.bytes().position(|c| matches!(c, b'&' | b'\t' | b'\n' | b'\r')) {
            value.push_str(&rest[..at]);
            rest = &rest[at..];
            if !rest.starts_with('&') {
                value.push(' ');
                rest = &rest[1..];
                continue;
            }
            match self.replace(take_reference(&mut rest), depth)? {
                Replacement::Character(character) => value.push(character),
                Replacement::Text(text) => self.append(&text, depth + 1, value)?,
            }
            self.check_memory(value.len())?;
        }
        value.push_str(rest);
        Ok(())
    }

    /// `depth` is the number of entities around the reference.
    pub fn replace(
        &mut self,
        reference: Reference<'_>,
        depth: usize,
    ) -> Result<Replacement, Unreplaced> {
        let character = match reference {
            Reference::Character(character) => character,
            Reference::Odd(character) if self.odd_terms == OddTerms::Repair => {
                self.note_repair(character);
                character
            }
            Reference::Odd(_) => {
                return Err(format!("this number after `&#` is no character{ADVICE}").into());
            }
            Reference::Broken => {
                return Err("this `&` begins no reference: write it as &amp;".to_owned().into());
            }
            Reference::Entity("lt") => '<',
            Reference::Entity("gt") => '>',
            Reference::Entity("amp") => '&',
            Reference::Entity("apos") => '\'',
            Reference::Entity("quot") => '"',
            Reference::Entity(name) => {
                let text =
                    self.general.get(name).cloned().flatten().ok_or_else(|| self.unknown(name))?;
                self.count(name, text.len(), depth)?;
                return Ok(Replacement::Text(text));
            }
        };
        Ok(Replacement::Character(character))
    }

    /// One token reports only its first repair, so that the repairs of a long value take no memory.
    fn note_repair(&mut self, character: char) {
        if self.repairs.is_empty() {
            self.repairs.push(format!(
                "replaced a number that is no character by U+{:04X}",
                u32::from(character)
            ));
        }
    }

    fn unknown(&self, name: &str) -> String {
        let why = match (self.general.contains_key(name), self.has_unread) {
            (true, _) => {
                "is in another file, which Beam does not read: put its text into the document"
            }
            (false, true) => {
                "depends on another file, which Beam does not read: declare it first in the DOCTYPE"
            }
            (false, false) => "is not declared: declare it in the DOCTYPE, or write its characters",
        };
        format!("the entity &{}; {why}", short(name))
    }

    /// Counts a replacement.
    fn count(&mut self, name: &str, bytes: usize, depth: usize) -> Result<(), Unreplaced> {
        if depth >= DEPTH_MAX {
            let message = format!(
                "the entity {} refers to itself, or to more than {DEPTH_MAX} levels",
                short(name)
            );
            return Err(Unreplaced::Limit(message));
        }
        self.replaced_bytes += REPLACEMENT_BYTES + bytes;
        if self.replaced_bytes > FREE_BYTES + EXPANSION_MAX * self.text_bytes {
            self.allowance.note_exceeded();
            return Err(Unreplaced::Limit(format!(
                "the entities stand for more than {EXPANSION_MAX} times the size of the text: \
                 convert the file to N-Quads"
            )));
        }
        Ok(())
    }

    fn check_memory(&self, bytes: usize) -> Result<(), Unreplaced> {
        if bytes <= self.memory_max {
            return Ok(());
        }
        self.allowance.note_exceeded();
        let limit = self.memory_max >> 20;
        Err(Unreplaced::Limit(format!(
            "this tag needs more than {limit} MiB of memory: convert the file to N-Quads"
        )))
    }
}

/// Takes `SYSTEM` or `PUBLIC` with its strings. Returns whether one of them was there.
fn take_external_id(rest: &mut &str) -> bool {
    let is_external = matches!(take_name(rest), "SYSTEM" | "PUBLIC");
    while is_external && take_quoted(rest).is_some() {}
    is_external
}

fn malformed(text: &str) -> String {
    format!("this is no declaration of XML: {}", short(text.lines().next().unwrap_or_default()))
}
