//! Splits SPARQL into tokens, one at a time. The longest token wins, as in the standard.

use crate::error::Fault;
use crate::words::{WORD_BYTES_MAX, is_keyword};
use std::ops::Range;

/// What a token is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A keyword, a function, or a name without a prefix.
    Word,
    /// `foaf:name`, `foaf:` or `:name`.
    Name,
    /// `?x` or `$x`.
    Variable,
    /// `<…>`.
    Iri,
    /// In any kind of quotes.
    String,
    /// `@en`.
    Language,
    /// With its sign, if that stands directly before it.
    Number,
    /// `_:b`.
    Blank,
    /// Brackets, operators and punctuation.
    Sign,
    /// The end of the text.
    End,
}

/// A token, and where it begins.
#[derive(Clone, Copy, Debug)]
pub struct Token<'t> {
    pub kind: Kind,
    pub text: &'t str,
    pub at: usize,
}

impl Token<'_> {
    pub fn end(&self) -> usize {
        self.at + self.text.len()
    }

    pub fn range(&self) -> Range<usize> {
        self.at..self.end()
    }

    pub fn is_word(&self, word: &str) -> bool {
        self.kind == Kind::Word && self.text.eq_ignore_ascii_case(word)
    }

    /// A mistake at this token.
    pub fn wrong(&self, message: impl Into<String>) -> Fault {
        Fault::new(self.range(), message)
    }
}

/// Signs, longer ones before those that they begin with. `==` isn't SPARQL, but it is written
/// often.
const SIGNS: [&str; 35] = [
    "<<(", ")>>", "<<", ">>", "{|", "|}", "^^", "||", "&&", "!=", "<=", ">=", "==", "(", ")", "{",
    "}", "[", "]", ".", ";", ",", "|", "/", "^", "*", "+", "-", "?", "!", "=", "<", ">", "~", "$",
];

/// Finds the tokens of a text.
pub struct Lexer<'t> {
    text: &'t str,
    /// No prefix begins before this byte: the search for its colon has failed. Without it,
    /// `true-true-true…` would take quadratic time.
    no_prefix_until: usize,
}

impl<'t> Lexer<'t> {
    pub fn new(text: &'t str) -> Lexer<'t> {
        Lexer { text, no_prefix_until: 0 }
    }

    /// The token at or after a byte.
    pub fn token(&mut self, from: usize) -> Result<Token<'t>, Fault> {
        let text = self.text;
        let at = from + blanks(&text[from..]);
        let rest = &text[at..];
        let Some(first) = rest.chars().next() else {
            return Ok(Token { kind: Kind::End, text: "", at });
        };
        let after = rest[first.len_utf8()..].chars().next();
        let (kind, length) = match first {
            '"' | '\'' => (Kind::String, string(rest, at)?),
            '<' => match 1 + run(&rest[1..], is_iri_char) {
                end if rest[end..].starts_with('>') => (Kind::Iri, end + 1),
                _ => return sign(text, at),
            },
            '?' | '$' if after.is_some_and(begins_label) => {
                (Kind::Variable, 1 + run(&rest[1..], is_variable_char))
            }
            '@' if after.is_some_and(|c| c.is_ascii_alphabetic()) => (
                Kind::Language,
                1 + run(&rest[1..], |c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_')),
            ),
            '_' if after == Some(':') => (Kind::Blank, blank(rest, at)?),
            '+' | '-' if begins_number(&rest[1..]) => (Kind::Number, 1 + number(&rest[1..])),
            _ if begins_number(rest) => (Kind::Number, number(rest)),
            c if c == '_' || c == ':' || is_letter(c) => self.name(at)?,
            _ => return sign(text, at),
        };
        Ok(Token { kind, text: &rest[..length], at })
    }

    /// A prefixed name or a word.
    fn name(&mut self, at: usize) -> Result<(Kind, usize), Fault> {
        let rest = &self.text[at..];
        if at >= self.no_prefix_until && !rest.starts_with('_') {
            let prefix = run(rest, |c| is_name_char(c) || c == '.');
            if rest[prefix..].starts_with(':') && !rest[..prefix].ends_with('.') {
                return Ok((Kind::Name, prefix + 1 + local(&rest[prefix + 1..])));
            }
            self.no_prefix_until = at + prefix;
        }
        let word = &rest[..run(rest, is_variable_char)];
        if let Some(length) = first_keyword(word) {
            return Ok((Kind::Word, length));
        }
        // Names may have full-width punctuation. In a word it was typed by mistake.
        match word.find(|c| ('\u{FF01}'..='\u{FF5E}').contains(&c)) {
            Some(position) => Err(stray(self.text, at + position)),
            None => Ok((Kind::Word, word.len())),
        }
    }
}

/// The length of the keyword with which a word begins, if the rest is more keywords or a number.
/// The grammar needs no space in `ORDERBY` and `LIMIT10`.
fn first_keyword(word: &str) -> Option<usize> {
    if is_keyword(word) {
        return Some(word.len());
    }
    if word.len() > WORD_BYTES_MAX || !word.is_ascii() {
        return None;
    }
    // From the end: whether the word can be split into tokens from each byte on.
    let mut splits = [false; WORD_BYTES_MAX + 1];
    splits[word.len()] = true;
    let keyword_at = |start: usize, splits: &[bool]| {
        (start + 1..=word.len()).rev().find(|end| splits[*end] && is_keyword(&word[start..*end]))
    };
    for start in (1..word.len()).rev() {
        splits[start] =
            word.as_bytes()[start].is_ascii_digit() || keyword_at(start, &splits).is_some();
    }
    // `a1` is rather a name without its prefix, and gets a better message as such.
    keyword_at(0, &splits).filter(|length| *length > 1)
}

fn sign(text: &str, at: usize) -> Result<Token<'_>, Fault> {
    let rest = &text.as_bytes()[at..];
    match SIGNS
        .iter()
        .find(|sign| sign.as_bytes()[0] == rest[0] && rest.starts_with(sign.as_bytes()))
    {
        Some(sign) => Ok(Token { kind: Kind::Sign, text: &text[at..at + sign.len()], at }),
        None => Err(stray(text, at)),
    }
}

/// Blanks and comments.
fn blanks(text: &str) -> usize {
    let mut length = 0;
    loop {
        length +=
            run(&text[length..], |c| matches!(c, ' ' | '\t' | '\n' | '\r') || is_odd_blank(c));
        if !text[length..].starts_with('#') {
            return length;
        }
        length += run(&text[length..], |c| !matches!(c, '\n' | '\r'));
    }
}

/// Blanks that SPARQL doesn't know and that editors and web pages insert, such as no-break spaces.
/// They count as spaces.
pub fn is_odd_blank(c: char) -> bool {
    matches!(c, '\u{0B}' | '\u{0C}' | '\u{200B}' | '\u{2060}' | '\u{FEFF}')
        || !c.is_ascii() && c.is_whitespace()
}

/// The length of the longest beginning of such characters.
fn run(text: &str, fits: impl Fn(char) -> bool) -> usize {
    text.find(|c| !fits(c)).unwrap_or(text.len())
}

fn is_variable_char(c: char) -> bool {
    is_name_char(c) && c != '-'
}

/// `PN_CHARS_BASE`.
fn is_letter(c: char) -> bool {
    match u32::from(c) {
        ..0x80 => c.is_ascii_alphabetic(),
        0xC0..=0x2FF => !matches!(c, '×' | '÷'),
        0x370..=0x1FFF => !matches!(c, '\u{37E}' | '\u{1680}'),
        0x200C..=0x200D | 0x2070..=0x218F | 0x2C00..=0x2FEF | 0x3001..=0xD7FF | 0xF900..=0xFDCF => {
            true
        }
        0xFDF0..=0xFFFD => c != '\u{FEFF}',
        code => (0x1_0000..=0xE_FFFF).contains(&code),
    }
}

/// Whether a variable, a blank node's label or a local name may begin with this character.
fn begins_label(c: char) -> bool {
    is_letter(c) || c == '_' || c.is_ascii_digit()
}

/// `PN_CHARS`.
fn is_name_char(c: char) -> bool {
    begins_label(c) || matches!(c, '-' | '\u{B7}' | '\u{300}'..='\u{36F}' | '\u{203F}'..='\u{2040}')
}

fn is_iri_char(c: char) -> bool {
    c > ' ' && !matches!(c, '<' | '>' | '"' | '{' | '}' | '|' | '^' | '`')
}

/// The length of `_:label`.
fn blank(rest: &str, at: usize) -> Result<usize, Fault> {
    if !rest[2..].starts_with(begins_label) {
        return Err(Fault::new(
            at..at + 2,
            "a blank node has a label, as in _:b1, or is written []",
        ));
    }
    let label = run(&rest[2..], |c| is_name_char(c) || c == '.');
    Ok(2 + rest[2..2 + label].trim_end_matches('.').len())
}

/// The length of a name after its prefix. It may contain dots, but not end with one.
fn local(text: &str) -> usize {
    let (mut length, mut end) = (0, 0);
    while let Some(c) = text[length..].chars().next() {
        let part = match c {
            '%' if text[length + 1..].bytes().take(2).filter(u8::is_ascii_hexdigit).count()
                == 2 =>
            {
                3
            }
            '\\' if text[length + 1..].starts_with(|c| "_~.-!$&'()*+,;=/?#@%".contains(c)) => 2,
            ':' => 1,
            c if length == 0 && !begins_label(c) => break,
            '.' => 1,
            c if is_name_char(c) => c.len_utf8(),
            _ => break,
        };
        length += part;
        if c != '.' {
            end = length;
        }
    }
    end
}

fn begins_number(text: &str) -> bool {
    matches!(text.as_bytes(), [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..])
}

fn number(rest: &str) -> usize {
    let digits = |at: usize| run(&rest[at..], |c| c.is_ascii_digit());
    let exponent = |at: usize| {
        let sign = usize::from(rest[at..].starts_with(['e', 'E']));
        let sign = sign + usize::from(sign == 1 && rest[at + 1..].starts_with(['+', '-']));
        if sign > 0 && digits(at + sign) > 0 { sign + digits(at + sign) } else { 0 }
    };
    let mut length = digits(0);
    if rest[length..].starts_with('.') {
        let decimals = digits(length + 1);
        if decimals > 0 || exponent(length + 1) > 0 {
            length += 1 + decimals;
        }
    }
    length + exponent(length)
}

/// What is wrong with the IRI that a `<` was meant to begin; none if it looks like less-than.
pub fn broken_iri(text: &str, at: usize) -> Option<Fault> {
    let inside = &text[at + 1..];
    let end = run(inside, is_iri_char);
    if !inside[..end].contains("://") && !inside[..end].starts_with("urn:") {
        return None;
    }
    let rest_of_line = inside[end..].split(['\n', '\r', '<']).next().unwrap_or_default();
    Some(match rest_of_line.chars().next() {
        Some(' ') if rest_of_line.contains('>') => Fault::new(
            at + 1 + end..at + 2 + end,
            "an IRI can't contain a space: write %20, or end the IRI with `>`",
        ),
        Some(c) if rest_of_line.contains('>') => Fault::new(
            at + 1 + end..at + 2 + end,
            format!("an IRI can't contain `{}`", c.escape_default()),
        ),
        _ => Fault::new(at..at + 1 + end, "the `>` of this IRI is missing"),
    })
}

/// The length of the string that begins here.
fn string(rest: &str, at: usize) -> Result<usize, Fault> {
    let long = if rest.starts_with('"') { "\"\"\"" } else { "'''" };
    let is_long = rest.starts_with(long);
    let close = if is_long { long } else { &long[..1] };
    let is_special = |byte: &u8| matches!(byte, b'"' | b'\'' | b'\\' | b'\n' | b'\r');
    let mut length = close.len();
    while let Some(plain) = rest.as_bytes()[length..].iter().position(is_special) {
        length += plain;
        if rest[length..].starts_with(close) {
            return Ok(length + close.len());
        }
        match rest.as_bytes()[length] {
            b'\\' => length += escape(&rest[length..], at + length)?.1,
            b'\n' | b'\r' if !is_long => break,
            _ => length += 1,
        }
    }
    let line = run(rest, |c| !matches!(c, '\n' | '\r'));
    let advice =
        if is_long { String::new() } else { format!("; a text of several lines stands in {long}") };
    Err(Fault::new(at..at + line, format!("the closing {close} of this string is missing{advice}")))
}

/// The character that an escape in a string stands for, and the length of the escape.
pub fn escape(rest: &str, at: usize) -> Result<(char, usize), Fault> {
    let code = |digits: usize| {
        let found = 2 + rest[2..].bytes().take(digits).take_while(u8::is_ascii_hexdigit).count();
        let code = Some(&rest[2..found]).filter(|code| code.len() == digits);
        let code =
            code.and_then(|code| u32::from_str_radix(code, 16).ok()).and_then(char::from_u32);
        let message =
            || format!("\\{} needs {digits} hexadecimal digits of a character", &rest[1..2]);
        code.map(|c| (c, 2 + digits)).ok_or_else(|| Fault::new(at..at + found, message()))
    };
    match rest[1..].chars().next() {
        Some('t') => Ok(('\t', 2)),
        Some('b') => Ok(('\u{8}', 2)),
        Some('n') => Ok(('\n', 2)),
        Some('r') => Ok(('\r', 2)),
        Some('f') => Ok(('\u{C}', 2)),
        Some(c @ ('"' | '\'' | '\\')) => Ok((c, 2)),
        Some('u') => code(4),
        Some('U') => code(8),
        Some(c) if !c.is_control() => {
            let message = format!(
                "`\\{c}` is no escape in a string: write `\\\\` for a backslash, so `\\\\{c}`"
            );
            Err(Fault::new(at..at + 1 + c.len_utf8(), message))
        }
        _ => Err(Fault::new(at..at + 1, "a backslash in a string is written `\\\\`")),
    }
}

/// A character that begins no token.
fn stray(text: &str, at: usize) -> Fault {
    let c = text[at..].chars().next().unwrap_or_default();
    let message = match c {
        '“' | '”' | '„' | '‟' | '«' | '»' => {
            format!("`{c}` is a typographic quotation mark: strings stand in \"…\"")
        }
        '‘' | '’' | '‚' | '‛' | '´' => {
            format!("`{c}` is a typographic quotation mark: strings stand in '…'")
        }
        '‐'..='―' | '−' => format!("`{c}` is a typographic dash: write `-`"),
        // Full-width forms have the order of ASCII.
        '\u{FF01}'..='\u{FF5E}' => {
            let plain = char::from_u32(u32::from(c) - 0xFEE0).unwrap_or(c);
            format!("`{c}` is a full-width character: write `{plain}`")
        }
        '&' => "\"and\" is written `&&`".into(),
        '\\' => "a backslash has a meaning only in strings and names".into(),
        '@' => "`@` begins a language tag, which follows a string: \"chat\"@fr".into(),
        c if crate::location::is_invisible(c) => {
            format!("the character U+{:04X} has no meaning in SPARQL", u32::from(c))
        }
        c => format!("`{c}` has no meaning in SPARQL here"),
    };
    Fault::new(at..at + c.len_utf8(), message)
}

/// The tokens of a text, up to its first mistake.
pub fn tokens(text: &str) -> impl Iterator<Item = Token<'_>> {
    let mut lexer = Lexer::new(text);
    let first = lexer.token(0).ok();
    std::iter::successors(first, move |last| lexer.token(last.end()).ok())
        .take_while(|token| token.kind != Kind::End)
}

/// The service of Wikibase that finds labels. Beam answers it from its own facts.
pub const LABEL_SERVICE: &str = "http://wikiba.se/ontology#label";

/// One of these names that no variable of a text has. It does not parse the text.
pub fn missing_variable<'n>(
    text: &str,
    names: impl IntoIterator<Item = &'n str>,
) -> Option<&'n str> {
    let mut missing = std::collections::BTreeSet::from_iter(names);
    let mut variables =
        tokens(text.trim_start_matches('\u{FEFF}')).filter(|token| token.kind == Kind::Variable);
    while !missing.is_empty()
        && let Some(variable) = variables.next()
    {
        missing.remove(&variable.text[1..]);
    }
    missing.pop_first()
}

/// Whether a text has the keyword LOAD, or a SERVICE other than [`LABEL_SERVICE`]. It does not
/// parse the text.
pub fn calls_out(text: &str) -> bool {
    let has_letters = |keyword: &str| {
        let bytes = text.as_bytes();
        let keyword = keyword.as_bytes();
        let begins_at = |at: usize| {
            bytes.get(at..at + keyword.len()).is_some_and(|own| own.eq_ignore_ascii_case(keyword))
        };
        memchr::memchr2_iter(keyword[0], keyword[0].to_ascii_lowercase(), bytes).any(begins_at)
    };
    let all = || tokens(text.trim_start_matches('\u{FEFF}'));
    has_letters("LOAD") && all().any(|token| token.is_word("LOAD"))
        || has_letters("SERVICE") && has_endpoint(all())
}

/// Whether a SERVICE may name another server.
fn has_endpoint<'t>(mut tokens: impl Iterator<Item = Token<'t>>) -> bool {
    let iri = |token: &Token<'t>| token.text.strip_prefix('<')?.strip_suffix('>');
    let mut prefixes = std::collections::HashMap::new();
    while let Some(token) = tokens.next() {
        if token.is_word("SERVICE") {
            let Some(name) = tokens.find(|next| !next.is_word("SILENT")) else { return true };
            let is_labels = match name.text.split_once(':') {
                Some((prefix, local)) if name.kind == Kind::Name => prefixes
                    .get(prefix)
                    .is_some_and(|namespace| LABEL_SERVICE.strip_suffix(local) == Some(*namespace)),
                _ => iri(&name) == Some(LABEL_SERVICE),
            };
            if !is_labels {
                return true;
            }
        }
        if token.is_word("PREFIX")
            && let Some((name, namespace)) = tokens.next().zip(tokens.next())
        {
            prefixes.insert(name.text.trim_end_matches(':'), iri(&namespace).unwrap_or_default());
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens(text: &str) -> Vec<&str> {
        let (mut lexer, mut tokens, mut end) = (Lexer::new(text), vec![], 0);
        loop {
            let next = lexer.token(end).unwrap();
            if next.kind == Kind::End {
                return tokens;
            }
            tokens.push(next.text);
            end = next.end();
        }
    }

    #[test]
    fn tokens_end_where_the_standard_ends_them() {
        for (text, expected) in [
            (
                "SELECT*{?s foaf:knows+ ?o.}#}",
                &["SELECT", "*", "{", "?s", "foaf:knows", "+", "?o", ".", "}"][..],
            ),
            ("ex:a.b. :c", &["ex:a.b", ".", ":c"]),
            ("1.5.2 1. 2e3 .5 7.e1", &["1.5", ".2", "1", ".", "2e3", ".5", "7.e1"]),
            ("?a<?b", &["?a", "<", "?b"]),
            ("?a <= 5", &["?a", "<=", "5"]),
            ("<<( <a:b> a _:c )>>", &["<<(", "<a:b>", "a", "_:c", ")>>"]),
            (
                "'a\\'b' \"\"\"c\n\"d\"\"\" \"\"@en-GB",
                &["'a\\'b'", "\"\"\"c\n\"d\"\"\"", "\"\"", "@en-GB"],
            ),
            ("x-1 ex:x-1 ex:\\-%41", &["x", "-1", "ex:x-1", "ex:\\-%41"]),
            (
                "ORDERBY?x LIMIT10OFFSET 2 Person",
                &["ORDER", "BY", "?x", "LIMIT", "10", "OFFSET", "2", "Person"],
            ),
            ("code:2.7.11. :東京（曖昧）\u{A0}?𝒳", &["code:2.7.11", ".", ":東京（曖昧）", "?𝒳"]),
        ] {
            assert_eq!(tokens(text), expected, "{text}");
        }
    }
}
