//! Functions that test terms, take them apart, and make them.

use super::texts::{copied, simple};
use super::{plain, star};
use crate::Name::{Iri, Keyword};
use crate::Volatility::{Stable, Volatile};
use crate::budget::{Budget, Context, Error, OrTypeError, TRIPLE_DEPTH_MAX, chunks, reserve_term};
use crate::function::Function;
use crate::values::{Cell, Value, check_served, term_bytes, too_many_digits};
use oxrdf::vocab::rdf;
use oxrdf::{
    BaseDirection, BlankNode, Literal, LiteralRef, NamedNode, NamedOrBlankNode, Term, TermRef,
    Triple,
};

pub static FUNCTIONS: &[Function] = &[
    plain(Keyword("isIRI"), 1..=1, KIND, |a, _| {
        Ok(matches!(a[0].term(), Some(TermRef::NamedNode(_))).into())
    }),
    plain(Keyword("isBLANK"), 1..=1, KIND, |a, _| {
        Ok(matches!(a[0].term(), Some(TermRef::BlankNode(_))).into())
    }),
    plain(Keyword("isLITERAL"), 1..=1, KIND, |a, _| {
        Ok(a[0].term().is_none_or(|term| term.is_literal()).into())
    }),
    plain(Keyword("isNUMERIC"), 1..=1, KIND, |a, _| {
        let is_long = || check_served(&a[0]) == Err(too_many_digits());
        Ok((matches!(a[0].value().as_deref(), Some(Value::Number(_))) || is_long()).into())
    }),
    plain(Keyword("isTRIPLE"), 1..=1, KIND, |a, _| Ok(triple_of(&a[0]).is_ok().into())),
    plain(Keyword("hasLANG"), 1..=1, HAS, |a, _| {
        Ok(a[0].literal().and_then(LiteralRef::language).is_some().into())
    }),
    plain(Keyword("hasLANGDIR"), 1..=1, HAS, |a, _| {
        Ok(a[0].literal().and_then(LiteralRef::direction).is_some().into())
    }),
    plain(Keyword("sameTerm"), 2..=2, "whether both are written the same", |a, _| {
        Ok(same_term(&a[0], &a[1]).into())
    }),
    plain(
        Keyword("STR"),
        1..=1,
        "the text of an IRI, or of a literal as it was written",
        |a, cx| str(&a[0], cx),
    ),
    plain(Keyword("LANG"), 1..=1, PART, language),
    plain(Keyword("LANGDIR"), 1..=1, PART, direction),
    plain(Keyword("DATATYPE"), 1..=1, PART, datatype),
    plain(Keyword("IRI"), 1..=1, "the IRI with this text, resolved against BASE", iri)
        .with_volatility(Stable),
    plain(
        Keyword("BNODE"),
        0..=1,
        "a new blank node; in one solution, the same for the same text",
        blank_node,
    )
    .with_volatility(Volatile),
    plain(
        Iri("urn:beam:function:blank-node"),
        1..=1,
        "the blank node that results show with this label",
        labelled,
    ),
    plain(
        Iri(crate::USUAL_CASE),
        1..=1,
        "a language tag in the case that RFC 5646 recommends, such as en-GB",
        usual_case,
    ),
    plain(Iri(star::QUOTE), 1..=1, "the reifier that a triple term has in RDF-star", star::quote),
    plain(
        Iri(star::UNQUOTE),
        1..=1,
        "the triple term of such a reifier; any other term stays as it is",
        star::unquote,
    ),
    plain(Keyword("STRDT"), 2..=2, "the literal with this text and datatype", typed),
    plain(Keyword("STRLANG"), 2..=2, "the literal with this text and language", tagged),
    plain(
        Keyword("STRLANGDIR"),
        3..=3,
        "the literal with this text, language and direction",
        tagged,
    ),
    plain(Keyword("UUID"), 0..=0, UUID, |_, cx| {
        Ok(Cell::Owned(NamedNode::new_unchecked(format!("urn:uuid:{}", uuid(cx))).into()))
    })
    .with_volatility(Volatile),
    plain(Keyword("STRUUID"), 0..=0, UUID, |_, cx| Ok(uuid(cx).into())).with_volatility(Volatile),
    plain(
        Keyword("TRIPLE"),
        3..=3,
        "the triple term with this subject, predicate and object",
        triple,
    ),
    plain(Keyword("SUBJECT"), 1..=1, OF_TRIPLE, |a, cx| {
        owned(triple_of(&a[0])?.subject.as_ref().into(), cx)
    }),
    plain(Keyword("PREDICATE"), 1..=1, OF_TRIPLE, |a, cx| {
        owned(triple_of(&a[0])?.predicate.as_ref().into(), cx)
    }),
    plain(Keyword("OBJECT"), 1..=1, OF_TRIPLE, |a, cx| {
        owned(triple_of(&a[0])?.object.as_ref(), cx)
    }),
    plain(iri!(afn: "namespace"), 1..=1, OF_IRI, |a, cx| copied(split_iri(&a[0], cx)?.0, cx)),
    plain(iri!(afn: "localname"), 1..=1, OF_IRI, |a, cx| copied(split_iri(&a[0], cx)?.1, cx)),
];

const KIND: &str = "whether the term is of that kind";
const HAS: &str = "whether the term has a language, or a direction";
const PART: &str = "that part of a literal";
const UUID: &str = "a random UUID, as an IRI or as a text";
const OF_TRIPLE: &str = "that part of a triple term";
const OF_IRI: &str = "that part of an IRI; the local name is the longest XML name at its end";

/// The steps for each byte of an IRI or a language tag that is parsed.
const PARSE_STEPS: usize = 8;

fn same_term(a: &Cell<'_>, b: &Cell<'_>) -> bool {
    a.with_term(|a| b.with_term(|b| a == b))
}

fn str<'a>(term: &Cell<'a>, budget: &dyn Budget) -> Result<Cell<'a>, Error> {
    fn text(term: TermRef<'_>) -> Result<&str, Error> {
        match term {
            TermRef::NamedNode(iri) => Ok(iri.as_str()),
            TermRef::Literal(literal) => Ok(literal.value()),
            _ => Err(Error::Type),
        }
    }
    match term.borrowed() {
        Some(term) => Ok(text(term)?.into()),
        None => term.with_term(|term| copied(text(term)?, budget)),
    }
}

fn language<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    match (arguments[0].borrowed(), arguments[0].term()) {
        (Some(TermRef::Literal(literal)), _) => Ok(literal.language().unwrap_or_default().into()),
        (_, Some(TermRef::Literal(literal))) => copied(literal.language().unwrap_or_default(), cx),
        (_, None) => Ok("".into()),
        _ => Err(Error::Type),
    }
}

fn usual_case<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let tag = arguments[0].literal().ok_or(Error::Type)?.value();
    cx.reserve(tag.len())?;
    Ok(crate::usual_case(tag).into())
}

fn direction<'a>(arguments: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    let direction = match arguments[0].term() {
        Some(TermRef::Literal(literal)) => literal.direction(),
        Some(_) => return Err(Error::Type),
        None => None,
    };
    Ok(Cell::from(match direction {
        Some(BaseDirection::Ltr) => "ltr",
        Some(BaseDirection::Rtl) => "rtl",
        None => "",
    }))
}

fn datatype<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    if let Some(TermRef::Literal(literal)) = arguments[0].borrowed() {
        return Ok(Cell::Borrowed(literal.datatype().into()));
    }
    arguments[0].with_term(|term| match term {
        TermRef::Literal(literal) => owned(literal.datatype().into(), cx),
        _ => Err(Error::Type),
    })
}

fn iri<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    if let Some(iri @ TermRef::NamedNode(_)) = arguments[0].term() {
        return owned(iri, cx);
    }
    let text = simple(&arguments[0])?;
    let bytes = text.len() + cx.base_iri().map_or(0, |base| base.len());
    reserve_term(bytes, cx)?;
    cx.work(bytes * PARSE_STEPS)?;
    let iri = match cx.base_iri() {
        Some(base) => oxiri::IriRef::parse(text)
            .ok()
            .and_then(|_| NamedNode::new(beam_iri::resolve(base, text)).ok()),
        None => NamedNode::new(text).ok(),
    };
    Ok(Cell::Owned(iri.or_type_error()?.into()))
}

/// With a text, the label is made of that text and of the blank node that stands for the solution.
fn blank_node<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let Some(text) = arguments.first().map(simple).transpose()? else {
        return Ok(Cell::Owned(cx.new_blank().into()));
    };
    let Some(solution) = arguments.get(1) else { return Ok(Cell::Owned(cx.new_blank().into())) };
    let Some(TermRef::BlankNode(solution)) = solution.term() else { return Err(Error::Type) };
    let hash = blake3::hash(text.as_bytes()).to_hex();
    Ok(Cell::Owned(
        BlankNode::new_unchecked(format!("{}y{}", solution.as_str(), &hash[..32])).into(),
    ))
}

/// Returns the blank node with a label, and reads no data. A pattern with the node finds only facts
/// of the graphs that the query may read.
fn labelled<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let label = simple(&arguments[0])?;
    reserve_term(label.len(), cx)?;
    cx.work(label.len() * PARSE_STEPS)?;
    Ok(Cell::Owned(BlankNode::new(label).ok().or_type_error()?.into()))
}

fn typed<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let text = simple(&arguments[0])?;
    let Some(TermRef::NamedNode(datatype)) = arguments[1].term() else { return Err(Error::Type) };
    // Literals of these datatypes have a language.
    if datatype == rdf::LANG_STRING || datatype == rdf::DIR_LANG_STRING {
        return Err(Error::Type);
    }
    owned(LiteralRef::new_typed_literal(text, datatype).into(), cx)
}

fn tagged<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let text = simple(&arguments[0])?;
    let language = simple(&arguments[1])?;
    reserve_term(text.len() + language.len(), cx)?;
    cx.work(language.len() * PARSE_STEPS)?;
    let literal = match arguments.get(2).map(simple).transpose()? {
        None => Literal::new_language_tagged_literal(text, language),
        Some("ltr") => {
            Literal::new_directional_language_tagged_literal(text, language, BaseDirection::Ltr)
        }
        Some("rtl") => {
            Literal::new_directional_language_tagged_literal(text, language, BaseDirection::Rtl)
        }
        Some(_) => return Err(Error::Type),
    };
    Ok(Cell::Owned(literal.ok().or_type_error()?.into()))
}

/// A UUID of version 4 (RFC 9562, 5.4).
fn uuid(cx: &dyn Context) -> String {
    let mut bytes = cx.random();
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

fn triple<'a>(arguments: &[Cell<'a>], cx: &dyn Context) -> Result<Cell<'a>, Error> {
    let Some(subject @ (TermRef::NamedNode(_) | TermRef::BlankNode(_))) = arguments[0].term()
    else {
        return Err(Error::Type);
    };
    let Some(TermRef::NamedNode(predicate)) = arguments[1].term() else { return Err(Error::Type) };
    arguments[2].with_term(|object| {
        if depth(object) >= TRIPLE_DEPTH_MAX {
            return Err(Error::TooLarge(format!(
                "TRIPLE would nest more than {TRIPLE_DEPTH_MAX} triple terms"
            )));
        }
        reserve_term(
            size_of::<Triple>()
                + term_bytes(subject)
                + predicate.as_str().len()
                + term_bytes(object),
            cx,
        )?;
        let subject = NamedOrBlankNode::try_from(subject.into_owned()).ok().or_type_error()?;
        Ok(Cell::Owned(Triple::new(subject, predicate, object).into()))
    })
}

/// The number of triple terms in a term, itself included.
fn depth(term: TermRef<'_>) -> usize {
    let objects = std::iter::successors(Some(term), |term| match term {
        TermRef::Triple(triple) => Some(triple.object.as_ref()),
        _ => None,
    });
    objects.count() - 1
}

fn triple_of<'c>(cell: &'c Cell<'_>) -> Result<&'c Triple, Error> {
    if let Some(TermRef::Triple(triple)) = cell.term() { Ok(triple) } else { Err(Error::Type) }
}

fn owned<'a>(term: TermRef<'_>, budget: &dyn Budget) -> Result<Cell<'a>, Error> {
    reserve_term(term_bytes(term), budget)?;
    Ok(Cell::Owned(Term::from(term)))
}

/// Splits an IRI as RDF/XML does: before the longest name without a colon at its end.
fn split_iri<'c>(cell: &'c Cell<'_>, budget: &dyn Budget) -> Result<(&'c str, &'c str), Error> {
    let Some(TermRef::NamedNode(iri)) = cell.term() else { return Err(Error::Type) };
    let is_in = |ranges: &[(char, char)], c: char| {
        c != ':' && ranges.iter().any(|range| (range.0..=range.1).contains(&c))
    };
    let mut start = None;
    for chunk in chunks(iri.as_str(), PARSE_STEPS, budget) {
        let (offset, chunk) = chunk?;
        for (at, c) in chunk.char_indices() {
            if is_in(XML_NAME_START, c) {
                start.get_or_insert(offset + at);
            } else if !is_in(XML_NAME_REST, c) {
                start = None;
            }
        }
    }
    Ok(iri.as_str().split_at(start.unwrap_or(iri.as_str().len())))
}

/// The characters with which a name of XML begins (XML 1.0, production 4).
pub const XML_NAME_START: &[(char, char)] = &[
    (':', ':'),
    ('A', 'Z'),
    ('_', '_'),
    ('a', 'z'),
    ('\u{c0}', '\u{d6}'),
    ('\u{d8}', '\u{f6}'),
    ('\u{f8}', '\u{2ff}'),
    ('\u{370}', '\u{37d}'),
    ('\u{37f}', '\u{1fff}'),
    ('\u{200c}', '\u{200d}'),
    ('\u{2070}', '\u{218f}'),
    ('\u{2c00}', '\u{2fef}'),
    ('\u{3001}', '\u{d7ff}'),
    ('\u{f900}', '\u{fdcf}'),
    ('\u{fdf0}', '\u{fffd}'),
    ('\u{10000}', '\u{effff}'),
];

/// The other characters of a name of XML (XML 1.0, production 4a).
pub const XML_NAME_REST: &[(char, char)] = &[
    ('-', '.'),
    ('0', '9'),
    ('\u{b7}', '\u{b7}'),
    ('\u{300}', '\u{36f}'),
    ('\u{203f}', '\u{2040}'),
];
