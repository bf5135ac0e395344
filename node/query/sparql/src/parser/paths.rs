//! Properties and property paths.

use super::Parser;
use crate::algebra::Path;
use crate::error::{Fault, Read};
use crate::tokens::Kind;
use oxrdf::NamedNode;
use oxrdf::vocab::rdf;

/// The greatest number in a counted path.
const REPETITIONS_MAX: usize = 32;

impl Parser<'_> {
    /// Reads a path, which may be a single IRI.
    pub(super) fn path(&mut self) -> Read<Path> {
        self.path_list(
            "|",
            |this| this.path_list("/", Self::path_step, Path::Sequence),
            Path::Alternative,
        )
    }

    /// Reads parts with a sign between them.
    fn path_list(
        &mut self,
        sign: &str,
        part: fn(&mut Self) -> Read<Path>,
        join: fn(Vec<Path>) -> Path,
    ) -> Read<Path> {
        let first = part(self)?;
        if !self.is(sign) {
            return Ok(first);
        }
        let mut parts = vec![first];
        while self.take(sign)? {
            parts.push(part(self)?);
        }
        Ok(join(parts))
    }

    fn path_step(&mut self) -> Read<Path> {
        let is_reverse = self.take("^")?;
        let mut path = if self.is("(") {
            let open = self.open()?;
            let inner = self.path()?;
            self.close(open, ")")?;
            inner
        } else if self.take("!")? {
            self.negated_properties()?
        } else {
            Path::Iri(self.property_iri()?)
        };
        if self.take("*")? {
            path = Path::ZeroOrMore(Box::new(path));
        } else if self.take("+")? {
            path = Path::OneOrMore(Box::new(path));
        } else if self.take("?")? {
            path = Path::ZeroOrOne(Box::new(path));
        } else if self.is("{") {
            path = self.counted(path)?;
        }
        Ok(if is_reverse { Path::Reverse(Box::new(path)) } else { path })
    }

    /// Reads `{n}`, `{n,m}`, `{n,}` or `{,m}` after a step, and writes the repetitions out. As in
    /// Jena, each way counts.
    fn counted(&mut self, step: Path) -> Read<Path> {
        let open = self.open()?;
        let first = self.repetitions()?;
        let [least, most] =
            if self.take(",")? { [first.or(Some(0)), self.repetitions()?] } else { [first, first] };
        let Some(least) = least.filter(|_| self.is("}")) else {
            return Err(self.wrong(
                "braces after a property have its repetitions: :p{2}, :p{1,3}, :p{2,} or :p{,3}",
            ));
        };
        self.close(open, "}")?;
        if most.is_some_and(|most| most < least) {
            return Err(Fault::new(
                open.at..self.end,
                "the smaller number of repetitions comes first: :p{1,3}",
            ));
        }
        let lengths = most.map_or(1, |most| most - least + 1);
        self.expand((2 * least + lengths * (lengths + 1)) * step.bytes())?;

        let none = || Path::Sequence(Vec::new());
        let mut parts = vec![step.clone(); least];
        match most {
            None => parts.push(Path::ZeroOrMore(Box::new(step))),
            Some(most) if most == least => {}
            Some(most) if least == 0 => {
                parts.push(Path::Alternative(vec![none(), up_to(&step, most)]))
            }
            Some(most) => parts[least - 1] = up_to(&step, most - least + 1),
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Path::Sequence(parts) })
    }

    /// Reads a number of repetitions, if there is one.
    fn repetitions(&mut self) -> Read<Option<usize>> {
        if self.next.kind != Kind::Number {
            return Ok(None);
        }
        let Some(count) = self.next.text.parse().ok().filter(|count| *count <= REPETITIONS_MAX)
        else {
            return Err(self.wrong(format!(
                "a path repeats 0 to {REPETITIONS_MAX} times: for any number, write `+` or `*`"
            )));
        };
        self.advance().map(|_| Some(count))
    }

    /// Reads what follows `!`. Properties with `^` exclude facts that are followed backwards
    /// (SPARQL 1.1 Query, 18.2.2.3).
    fn negated_properties(&mut self) -> Read<Path> {
        let mut forward = Vec::new();
        let mut backward = Vec::new();
        let open = if self.is("(") { Some(self.open()?) } else { None };
        let mut has_more = open.is_none() || !self.is(")");
        while has_more {
            let list = if self.take("^")? { &mut backward } else { &mut forward };
            list.push(self.property_iri()?);
            has_more = open.is_some() && self.take("|")?;
        }
        if let Some(open) = open {
            self.close(open, ")")?;
        }
        if backward.is_empty() {
            return Ok(Path::Except(forward));
        }
        let backward = Path::Reverse(Box::new(Path::Except(backward)));
        Ok(if forward.is_empty() {
            backward
        } else {
            Path::Alternative(vec![Path::Except(forward), backward])
        })
    }

    /// Reads an IRI or `a`.
    pub(super) fn property_iri(&mut self) -> Read<NamedNode> {
        if self.next.text == "a" {
            self.expand(rdf::TYPE.as_str().len())?;
            self.advance()?;
            return Ok(rdf::TYPE.into());
        }
        if self.begins_iri() { self.iri("a property") } else { Err(self.no_property()) }
    }

    fn no_property(&self) -> Fault {
        let text = self.shown();
        match self.next.kind {
            Kind::End => {
                self.wrong("the text ends within a triple: property and object are missing")
            }
            Kind::Sign if self.is_one_of(&[".", ";", ",", "}", "]"]) => self.wrong(format!(
                "this triple is not complete: property and object are missing before `{text}`"
            )),
            Kind::Word if self.is_word("a") => {
                self.wrong("the property `a` is written in lower case")
            }
            Kind::Word => self.wrong(format!(
                "`{text}` is not a property: it needs a prefix, as in foaf:{text}, or is an IRI \
                 in angle brackets"
            )),
            Kind::String | Kind::Number => {
                self.wrong(format!("{text} can't be a property, which is an IRI"))
            }
            Kind::Blank => self.wrong("a blank node can't be a property: use a variable"),
            _ => self.unexpected("a property"),
        }
    }
}

/// One sequence for each length. Under DISTINCT, a sequence drops repeated rows after each step,
/// which nested alternatives would not.
fn up_to(step: &Path, most: usize) -> Path {
    let longer = (2..=most).map(|length| Path::Sequence(vec![step.clone(); length]));
    match most {
        1 => step.clone(),
        _ => Path::Alternative([step.clone()].into_iter().chain(longer).collect()),
    }
}
