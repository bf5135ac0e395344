//! Rejects triple terms that are nested so deeply that the parser would overflow the stack
//! (dropping a term with a million levels aborts the process). In a line of N-Triples it sees only
//! bytes, so it also counts brackets in strings. That is why its limit is far above that of terms,
//! and the count restarts after each full stop.

use beam_wire::term::{DEPTH_MAX, Term};

/// Safe for the parser, and more than strings contain by chance before a full stop.
const OPEN_MAX: usize = 1000;

/// Whether a line of N-Triples or N-Quads must not be given to a parser.
pub(super) fn is_deep(text: &[u8]) -> bool {
    let mut open = 0;
    for at in 2..text.len() {
        // The fast path: outside of triple terms, only a parenthesis matters.
        if open == 0 && text[at] != b'(' {
            continue;
        }
        match [text[at - 2], text[at - 1], text[at]] {
            [b'<', b'<', b'('] => open += 1,
            [b')', b'>', b'>'] => open = usize::saturating_sub(open, 1),
            [_, b'.', c] if c.is_ascii_whitespace() => open = 0,
            _ => {}
        }
        if open > OPEN_MAX {
            return true;
        }
    }
    false
}

/// The number of triple terms that are nested in a term, with itself.
pub(super) fn depth_of(term: &Term) -> usize {
    match term {
        Term::Triple(parts) => 1 + depth_of(&parts[0]).max(depth_of(&parts[2])),
        _ => 0,
    }
}

/// The message for such a text.
pub(super) fn message() -> String {
    format!("triple terms are nested deeper than {DEPTH_MAX}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deep_nesting_is_found_and_brackets_in_many_facts_are_not() {
        assert!(is_deep("<<( <x:s> <x:p> ".repeat(OPEN_MAX + 1).as_bytes()));
        assert!(!is_deep("<<( <x:s> <x:p> ".repeat(OPEN_MAX).as_bytes()));
        assert!(!is_deep("<<( <x:s> <x:p> <x:o> )>> ".repeat(OPEN_MAX * 3).as_bytes()));
        assert!(!is_deep("<x:s> <x:p> \"1<<(n)\" .\n".repeat(OPEN_MAX * 3).as_bytes()));
    }
}
