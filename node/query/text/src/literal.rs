//! The text of a stored term.

use beam_wire::codec;

/// The lexical form and the language tag of an encoded literal. The tag is empty if the literal has
/// none.
pub fn literal_text(encoded: &[u8]) -> Option<(&str, &str)> {
    /// The numbers of these variants of [`beam_wire::Term`].
    const LITERAL: u8 = 2;
    const LANG_LITERAL: u8 = 3;

    let (&variant, fields) = encoded.split_first()?;
    match variant {
        LITERAL => codec::take_borrowed(fields).ok().map(|(lexical, _)| (lexical, "")),
        LANG_LITERAL => codec::take_borrowed(fields).ok().map(|(text_and_tag, _)| text_and_tag),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Term;
    use beam_wire::term::Direction;

    #[test]
    fn only_literals_have_a_text() {
        let long = "ä".repeat(200);
        let tagged = |direction| Term::LangLiteral {
            lexical: long.clone(),
            language: "de-ch".into(),
            direction,
        };
        let iri = Term::Iri("x:a".into());
        let cases = [
            (Term::string(""), Some(("", ""))),
            (Term::Literal { lexical: "1".into(), datatype: "x:type".into() }, Some(("1", ""))),
            (tagged(None), Some((long.as_str(), "de-ch"))),
            (tagged(Some(Direction::Rtl)), Some((long.as_str(), "de-ch"))),
            (Term::Blank("b".into()), None),
            (Term::Triple(Box::new([iri.clone(), iri.clone(), Term::string("a")])), None),
            (iri, None),
        ];
        for (term, expected) in cases {
            assert_eq!(literal_text(&codec::encode(&term)), expected, "{term:?}");
        }
    }
}
