//! Replaces all matches in a text (XPath Functions 3.1, 5.6.4).

use super::meter::Meter;
use super::{Flags, Matches, Regex, excerpt};
use crate::budget::{Budget, Error, append};

/// The steps for each match and for each piece of a replacement, besides their bytes.
const PIECE_STEPS: usize = 32;

/// The text that takes the place of each match. `$1` is a group, `\$` a dollar sign and `\\` a
/// backslash. As an extension, `${1}` is a group, too.
#[derive(Clone, Copy)]
pub struct Replacement<'r> {
    text: &'r str,
    is_literal: bool,
}

enum Piece<'r> {
    Text(&'r str),
    Group(usize),
}

impl<'r> Replacement<'r> {
    /// [`Error::Refused`] says what is wrong with the text, and where.
    pub fn new(text: &'r str, flags: Flags, budget: &dyn Budget) -> Result<Self, Error> {
        let replacement = Self { text, is_literal: flags.is_literal };
        let mut meter = Meter::new(budget);
        let mut at = 0;
        while at < text.len() {
            // The number of groups changes what the digits mean, but not whether they are valid.
            (_, at) = replacement.piece(at, 0, &mut meter)?;
        }
        Ok(replacement)
    }

    /// The piece that begins at an offset, and the offset after it.
    fn piece(
        &self,
        at: usize,
        groups: usize,
        meter: &mut Meter<'_>,
    ) -> Result<(Piece<'r>, usize), Error> {
        let rest = &self.text[at..];
        let (piece, bytes) = match rest.as_bytes() {
            _ if self.is_literal => (Piece::Text(rest), rest.len()),
            [b'\\', b'\\' | b'$', ..] => (Piece::Text(&rest[1..2]), 2),
            [b'\\', ..] => {
                return Err(self.invalid(
                    at,
                    "`\\` escapes only `\\` and `$`; write `\\\\` for a backslash, or `$1` for a \
                     group",
                ));
            }
            [b'$', after @ ..] => {
                let reason = "`$` needs the number of a group; write `\\$` for a dollar sign";
                let (group, bytes) =
                    group_number(after, groups).ok_or_else(|| self.invalid(at, reason))?;
                (Piece::Group(group), 1 + bytes)
            }
            bytes => {
                let end = memchr::memchr2(b'\\', b'$', bytes).unwrap_or(bytes.len());
                (Piece::Text(&rest[..end]), end)
            }
        };
        meter.work(PIECE_STEPS + bytes)?;
        Ok((piece, at + bytes))
    }

    fn invalid(&self, at: usize, reason: &str) -> Error {
        let position = self.text[..at].chars().count() + 1;
        Error::Refused(format!(
            "the replacement {} is invalid at character {position}: {reason}",
            excerpt(self.text)
        ))
    }
}

/// The number after `$`, and its bytes. Digits belong to it as long as it is below 10, or the
/// number of a group: with one group, `$10` is that group and a zero.
fn group_number(text: &[u8], groups: usize) -> Option<(usize, usize)> {
    let braced = text.strip_prefix(b"{");
    let most = if braced.is_some() { u16::MAX.into() } else { groups.max(9) };
    let mut number = 0;
    let mut digits = 0;
    for digit in braced.unwrap_or(text).iter().take_while(|byte| byte.is_ascii_digit()) {
        let longer = number * 10 + usize::from(digit - b'0');
        if longer > most {
            break;
        }
        number = longer;
        digits += 1;
    }
    match braced {
        _ if digits == 0 => None,
        Some(inside) => (inside.get(digits) == Some(&b'}')).then_some((number, digits + 2)),
        None => Some((number, digits)),
    }
}

impl Regex {
    /// Refuses a pattern that matches the empty text, as XPath does for REPLACE.
    pub fn check_for_replace(&self, pattern: &str, budget: &dyn Budget) -> Result<(), Error> {
        if !self.is_match(b"", budget)? {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "the regular expression {} matches the empty text, which REPLACE does not allow; \
             write `+` for `*`, or add text with CONCAT",
            excerpt(pattern)
        )))
    }

    /// The text with all matches replaced that don't overlap an earlier one. `None` if there is no
    /// match.
    pub fn replace(
        &self,
        text: &str,
        with: Replacement<'_>,
        budget: &dyn Budget,
    ) -> Result<Option<String>, Error> {
        let mut matches = Matches::new(self, text.as_bytes(), budget)?;
        let mut from = self.program.earliest_start(text.as_bytes());
        let mut replaced = None;
        let mut copied = 0;
        while from <= text.len() && matches.find(from)? {
            let whole = matches.group(0).expect("a match has been found");
            let replaced = replaced.get_or_insert_default();
            matches.meter.work(PIECE_STEPS)?;
            append(replaced, &text[copied..whole.start], budget)?;
            let mut at = 0;
            while at < with.text.len() {
                let piece;
                (piece, at) = with.piece(at, self.program.groups, &mut matches.meter)?;
                let part = match piece {
                    Piece::Text(part) => part,
                    Piece::Group(number) => &text[matches.group(number).unwrap_or_default()],
                };
                matches.meter.work(part.len())?;
                append(replaced, part, budget)?;
            }
            copied = whole.end;
            // `\b` does not match the empty text, but its matches are empty.
            from = whole.end + usize::from(whole.is_empty());
        }
        if let Some(replaced) = &mut replaced {
            append(replaced, &text[copied..], budget)?;
        }
        Ok(replaced)
    }
}
