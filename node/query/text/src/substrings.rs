//! What the tokens of a text must contain if CONTAINS or REGEX is true of it, in any case and with
//! any analyzer.

use crate::analyze::{LongWords, folded, push_plain};

/// Shorter substrings are in too many words. More or longer ones exclude little more.
const BYTES_MIN: usize = 3;
const SUBSTRINGS_MAX: usize = 4;
const CHARS_MAX: usize = 100;

/// Each of these is a part of a token of every text that contains this one.
pub fn substrings_of_text(text: &str) -> Vec<String> {
    let chars = Vec::from_iter(text.chars().take(CHARS_MAX));
    let words =
        chars.split(|c| !is_folded_alone(*c)).map(|letters| plain(&String::from_iter(letters)));
    let pairs = chars
        .split(|c| !('\u{4E00}'..='\u{9FA5}').contains(c))
        .flat_map(|han| han.chunks(2))
        .map(String::from_iter);
    words.chain(pairs).filter(|part| part.len() >= BYTES_MIN).take(SUBSTRINGS_MAX).collect()
}

/// The same for a regular expression of XPath. It looks only at what comes before the first
/// bracket.
pub fn substrings_of_regex(pattern: &str, flags: &str) -> Vec<String> {
    if flags.contains('q') {
        return substrings_of_text(pattern);
    }
    if flags.contains('x') || pattern.contains('|') {
        return Vec::new();
    }
    let mut required = String::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next().filter(|_| required.len() <= 4 * CHARS_MAX + 4) {
        if matches!(c, '?' | '*' | '{') {
            required.pop();
        }
        let is_simple_escape =
            |next: char| next.is_ascii_punctuation() || "nrtsSdDwWbB".contains(next);
        if matches!(c, '(' | '[' | '{') || c == '\\' && !chars.next().is_some_and(is_simple_escape)
        {
            break;
        }
        // Any sign ends a substring.
        required.push(c);
    }
    substrings_of_text(&required)
}

/// Whether a character gives the same letters of a word, whatever its case and its neighbours are.
fn is_folded_alone(c: char) -> bool {
    match u32::from(c) {
        0xC0..=0x17F => plain(&c.to_string()).bytes().all(|byte| byte.is_ascii_lowercase()),
        0x400..=0x45F => true,
        _ => c.is_ascii_alphanumeric(),
    }
}

fn plain(letters: &str) -> String {
    let mut plain = String::new();
    push_plain(&mut plain, &folded(letters), LongWords::Whole);
    plain
}
