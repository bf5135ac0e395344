//! Finds the first keyword after the prefixes of a statement.

use beam_engine::words::UPDATES;

/// The keyword that says what a statement does, such as `SELECT`; empty if it only declares
/// prefixes. What is not well-formed counts as the keyword: SPARQL's parser reports it.
pub fn keyword(text: &str) -> &str {
    let mut rest = after_blanks(text);
    loop {
        let word = &rest[..rest.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(rest.len())];
        let after = &rest[word.len()..];
        let declared = match word.to_ascii_uppercase().as_str() {
            "PREFIX" => after.split_once(':').and_then(|(_, after)| after_iri(after)),
            "BASE" => after_iri(after),
            _ => None,
        };
        match declared {
            Some(after) => rest = after_blanks(after),
            None => return if word.is_empty() { rest } else { word },
        }
    }
}

/// Whether a statement is an update, and not a query.
pub fn is_update(text: &str) -> bool {
    UPDATES.iter().any(|update| keyword(text).eq_ignore_ascii_case(update))
}

fn after_iri(text: &str) -> Option<&str> {
    after_blanks(text).strip_prefix('<')?.split_once('>').map(|(_, after)| after)
}

/// The text after blanks and comments.
fn after_blanks(text: &str) -> &str {
    let mut text = text.trim_start();
    while text.starts_with('#') {
        text = text.split_once('\n').map_or("", |(_, after)| after.trim_start());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keyword_comes_after_prefixes_and_comments() {
        let update =
            "# SELECT\nprefix ex: <http://a/#>BASE <x:y> PREFIX\n : <urn:> # one\n insert data {}";
        assert!(keyword(update) == "insert" && is_update(update));
        assert!(!is_update("SELECT*{}"));
        for (text, found) in [
            ("SELECT*{}", "SELECT"),
            ("PREFIX ex: <x:y>", ""),
            ("{}", "{}"),
            ("PREFIX ex", "PREFIX"),
            ("", ""),
        ] {
            assert_eq!(keyword(text), found);
        }
    }
}
