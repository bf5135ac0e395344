//! Reads the characters of a text in UTF-8, and tests the places between them.

use super::class;

/// A condition on the characters before and after a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Look {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordBoundary,
    NoWordBoundary,
}

/// What a [`Look`] needs to know of the character on one side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Side {
    /// The text begins or ends here.
    Edge,
    Newline,
    Word,
    Other,
}

impl Look {
    pub fn holds(self, before: Side, after: Side) -> bool {
        match self {
            Look::TextStart => before == Side::Edge,
            Look::TextEnd => after == Side::Edge,
            // In XPath, no line follows a newline at the end of the text.
            Look::LineStart => {
                before == Side::Edge || (before == Side::Newline && after != Side::Edge)
            }
            Look::LineEnd => {
                after == Side::Newline || (after == Side::Edge && before != Side::Newline)
            }
            Look::WordBoundary => (before == Side::Word) != (after == Side::Word),
            Look::NoWordBoundary => (before == Side::Word) == (after == Side::Word),
        }
    }

    #[inline]
    pub fn holds_at(self, text: &[u8], at: usize) -> bool {
        match self {
            Look::TextStart => at == 0,
            Look::TextEnd => at == text.len(),
            _ => {
                self.holds(Side::before(text, at), Side::of(character_at(text, at).map(|(c, _)| c)))
            }
        }
    }
}

impl Side {
    pub fn of(character: Option<char>) -> Side {
        match character {
            None => Side::Edge,
            Some('\n') => Side::Newline,
            Some(c) if class::is_in_word(c) => Side::Word,
            Some(_) => Side::Other,
        }
    }

    pub fn before(text: &[u8], at: usize) -> Side {
        let Some(last) = at.checked_sub(1) else { return Side::Edge };
        Side::of(character_at(text, character_start(text, last)).map(|(c, _)| c))
    }
}

/// The character that begins at an offset, and the offset after it. A byte that is not UTF-8 counts
/// as U+FFFD.
#[inline]
pub fn character_at(text: &[u8], at: usize) -> Option<(char, usize)> {
    let first = *text.get(at)?;
    if first.is_ascii() {
        return Some((char::from(first), at + 1));
    }
    let end = at + first.leading_ones() as usize;
    let character = text.get(at..end).and_then(|bytes| str::from_utf8(bytes).ok()?.chars().next());
    Some(character.map_or((char::REPLACEMENT_CHARACTER, at + 1), |c| (c, end)))
}

/// Where the character begins to which the byte at an offset belongs.
pub fn character_start(text: &[u8], at: usize) -> usize {
    let starts = |at: &usize| text.get(*at).is_none_or(|byte| !is_continuation(*byte));
    (at.saturating_sub(3)..=at).rev().find(starts).unwrap_or(at)
}

#[inline]
pub fn is_continuation(byte: u8) -> bool {
    byte & 0xc0 == 0x80
}
