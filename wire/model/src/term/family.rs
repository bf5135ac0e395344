//! What an id says about its term without the text, and where in the order of ids some terms are.

use super::id::*;
use super::inline::{self, DECIMAL_DIGITS, DECIMAL_LIMIT};
use super::value::{Timestamp, decimal_bytes, double_bytes, float_bytes, integer_bytes};

/// The kind of a term, whether its id is inline or a hash. A literal with a hash may be ill-typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// An IRI.
    Iri,
    /// A blank node.
    Blank,
    /// A triple term.
    Triple,
    /// A literal of none of the following datatypes.
    Other,
    /// An `xsd:string`.
    String,
    /// A text with a language, and perhaps a direction.
    LangString,
    /// An `xsd:boolean`.
    Boolean,
    /// An `xsd:integer`, or a literal of a type that is derived from it.
    Integer,
    /// An `xsd:decimal`.
    Decimal,
    /// An `xsd:float`.
    Float,
    /// An `xsd:double`.
    Double,
    /// An `xsd:dateTime`.
    DateTime,
    /// An `xsd:date`.
    Date,
    /// An `xsd:gYearMonth`.
    YearMonth,
    /// An `xsd:gYear`.
    Year,
}

impl Family {
    #[inline]
    fn of(kind: u8) -> Family {
        match (kind, kind & !1) {
            (IRI, _) => Family::Iri,
            (BLANK, _) => Family::Blank,
            (TRIPLE, _) => Family::Triple,
            (LTR | RTL, _) | (_, LANG) => Family::LangString,
            (_, STRING) => Family::String,
            (_, BOOLEAN) => Family::Boolean,
            (_, INTEGER | NON_POSITIVE_INTEGER..END) => Family::Integer,
            (_, DECIMAL) => Family::Decimal,
            (_, FLOAT) => Family::Float,
            (_, DOUBLE) => Family::Double,
            (_, DATE_TIME) => Family::DateTime,
            (_, DATE) => Family::Date,
            (_, YEAR_MONTH) => Family::YearMonth,
            (_, YEAR) => Family::Year,
            _ => Family::Other,
        }
    }

    /// Whether its well-typed terms have an [`InlineValue`](super::InlineValue), unless they are
    /// too large.
    #[inline]
    pub fn has_values(self) -> bool {
        self >= Family::Boolean
    }

    /// The first bytes of its ids, ascending.
    pub fn type_bytes(self) -> impl Iterator<Item = u8> {
        (IRI..END).filter(move |kind| {
            Family::of(*kind) == self && (self != Family::Other || *kind == OTHER)
        })
    }

    /// The last 16 bytes of the lowest and the highest inline id that may have a value between two
    /// bounds. Times are given as seconds since 1970. Each conversion rounds outwards.
    pub fn bounds(self, low: f64, high: f64) -> [[u8; 16]; 2] {
        let widened = |low: f64, high: f64| [low.next_down().next_down(), high.next_up().next_up()];
        let [low, high] = widened(low, high);
        match self {
            Family::Boolean => {
                [low > 0.0, high >= 1.0].map(|truth| inline::padded(&[truth.into()]))
            }
            Family::Integer => [low.ceil(), high.floor()].map(|bound| integer_bytes(bound as i128)),
            Family::Decimal => {
                let one = 10i64.pow(DECIMAL_DIGITS) as f64;
                let [low, high] = widened(low * one, high * one)
                    .map(|units| (units as i128).clamp(-DECIMAL_LIMIT, DECIMAL_LIMIT - 1));
                [decimal_bytes(low, 0), decimal_bytes(high, u8::MAX)]
            }
            Family::Float => [
                float_bytes((low as f32).next_down(), 0),
                float_bytes((high as f32).next_up(), u8::MAX),
            ],
            Family::Double => [double_bytes(low, 0), double_bytes(high, u8::MAX)],
            Family::DateTime | Family::Date | Family::YearMonth | Family::Year => {
                [(low, 0), (high, u32::MAX)].map(|(bound, nanos)| {
                    Timestamp { seconds: bound.floor() as i64, nanos, zone: None }.bytes()
                })
            }
            _ => [[0; 16], [u8::MAX; 16]],
        }
    }
}

/// No literal has a lower id, and all other terms have one.
pub const LOWEST_LITERAL: TermId = {
    let mut bytes = [0; 17];
    bytes[0] = OTHER;
    TermId(bytes)
};

impl TermId {
    /// The kind of its term.
    #[inline]
    pub fn family(&self) -> Family {
        Family::of(self.0[0])
    }

    /// Whether it is of a boolean, a number or a time that only its text shows, as one that is not
    /// in canonical form.
    #[inline]
    pub fn is_hashed_value(&self) -> bool {
        self.family().has_values() && !self.is_inline()
    }

    /// The name of its datatype in the namespace of XML Schema, if that has a type byte.
    pub fn datatype_name(&self) -> Option<&'static str> {
        DATATYPES.iter().find(|(kind, _)| *kind == self.0[0] & !1).map(|(_, name)| *name)
    }

    /// The UTF-8 of an inline string, with or without a language.
    #[inline]
    pub fn text(&self) -> Option<&[u8]> {
        match self.parts() {
            (STRING, bytes) => Some(inline::unpadded(bytes)),
            (LANG, bytes) => Some(inline::unpadded(&bytes[..14])),
            _ => None,
        }
    }

    /// The id of a string, if it is inline.
    #[inline]
    pub fn of_text(text: &str) -> Option<TermId> {
        inline::string(text).map(|bytes| whole(STRING, bytes))
    }

    /// The id of the string that is the language of a literal, which is empty if it has none. None
    /// if only the text shows it.
    #[inline]
    pub fn language(&self) -> Option<TermId> {
        match self.parts() {
            (LANG, bytes) => Some(whole(STRING, inline::padded(&inline::read_language(bytes)?))),
            _ => (self.family() != Family::LangString).then(|| whole(STRING, [0; 16])),
        }
    }
}
