//! Labels of blank nodes that other systems have chosen, and that must name the same node in every
//! file and request.
//!
//! Beam allows only a few ASCII characters in a label, while Jena and RDF4J allow any text. A label
//! that Beam allows stays as it is. Any other is stored as `escaped_`, followed by its bytes in
//! hexadecimal digits: `a:b` becomes `escaped_613a62`.

use beam_wire::term::is_label;
use std::borrow::Cow;

/// What an escaped label begins with.
const ESCAPED: &str = "escaped_";

/// How a file writes the labels of the system that it comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LabelEncoding {
    /// As they are.
    #[default]
    Plain,
    /// As Apache Jena does in N-Triples and N-Quads: `a-b` is written `BaX2Db`.
    Jena,
}

impl LabelEncoding {
    /// The label that was written as this text. A text that the encoding cannot have made stays as
    /// it is.
    pub fn decode(self, text: &str) -> Cow<'_, str> {
        match self {
            LabelEncoding::Plain => text.into(),
            LabelEncoding::Jena => decode_jena(text).map_or(text.into(), Cow::Owned),
        }
    }
}

/// The label under which Beam stores the blank node of another system.
pub fn from_foreign(label: &str) -> String {
    if is_label(label) {
        return label.to_owned();
    }
    let digits = data_encoding::HEXLOWER.encode(label.as_bytes());
    format!("{ESCAPED}{digits}")
}

/// The label that another system knows a stored blank node by. [`from_foreign`] turns the result
/// into the stored label again.
pub fn to_foreign(label: &str) -> Cow<'_, str> {
    let foreign = label.strip_prefix(ESCAPED).and_then(|digits| {
        let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte_of).collect();
        String::from_utf8(bytes?).ok()
    });
    foreign.filter(|foreign| from_foreign(foreign) == label).map_or(label.into(), Cow::Owned)
}

/// Jena puts a `B` first, doubles each `X`, and writes a character other than a letter or digit as
/// `X` and two hexadecimal digits.
fn decode_jena(text: &str) -> Option<String> {
    let mut rest = text.strip_prefix('B')?.as_bytes();
    let mut label = String::with_capacity(rest.len());
    while !rest.is_empty() {
        let (byte, length) = match rest {
            [b'X', b'X', ..] => (b'X', 2),
            [b'X', digits @ ..] => (byte_of(digits.get(..2)?)?, 3),
            [plain, ..] if plain.is_ascii_alphanumeric() => (*plain, 1),
            _ => return None,
        };
        label.push(char::from(byte));
        rest = &rest[length..];
    }
    Some(label)
}

/// The byte with these two hexadecimal digits.
fn byte_of(digits: &[u8]) -> Option<u8> {
    let [high, low] = *digits else { return None };
    Some((char::from(high).to_digit(16)? << 4 | char::from(low).to_digit(16)?) as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_survive_the_way_in_and_the_way_out() {
        for foreign in ["b1", "a-b.c", "", "-7f:1", "a.", "é >", "\0"] {
            let stored = from_foreign(foreign);
            assert!(is_label(&stored) && (stored == foreign) == is_label(foreign), "{stored}");
            assert_eq!(to_foreign(&stored), foreign);
        }
        for stored in ["escaped_61", "escaped_3A", "escaped_3", "escaped_ff", "escaped_zz"] {
            assert_eq!(to_foreign(stored), stored);
        }
    }

    #[test]
    fn only_what_jena_has_encoded_is_decoded() {
        let table = [
            ("BaX2Db", "a-b"),
            ("BXX2DX3A", "X2D:"),
            ("BXE9", "é"),
            ("b0", "b0"),
            ("BX2", "BX2"),
            ("B_", "B_"),
        ];
        for (text, label) in table {
            assert_eq!(LabelEncoding::Jena.decode(text), label);
        }
    }
}
