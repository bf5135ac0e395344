//! Text to tokens. All tables of Unicode come from libraries with fixed versions, so that every
//! build makes the same tokens.
//!
//! A text is normalized (NFKC), and its case is folded. A word is a run of letters, digits and
//! marks, without its accents. Scripts without spaces give a token for each character, together
//! with the next one: 東京都 is 東京, 京都 and 都.

use beam_wire::settings::Analyzer;
use frostem::{Algorithm, Stemmer};
use icu_casemap::CaseMapper;
use icu_properties::CodePointMapData;
use icu_properties::props::{GeneralCategory, GeneralCategoryGroup};
use unicode_normalization::char::{canonical_combining_class, decompose_canonical};
use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfkc_quick};

/// The version of the analysis, which changes whenever a text may get other tokens. An index of
/// another version is built again.
pub const ANALYSIS_VERSION: u32 = 1;

/// In an index, a longer word is cut off, and ends with [`CUT`].
pub const WORD_BYTES_MAX: usize = 512;

// No word has a control character, so these can mark things.
/// In a token, the stem follows.
pub const STEM: char = '\u{1}';
pub const CUT: char = '\u{2}';
/// The wildcards of a query.
pub const ANY: char = '\u{3}';
pub const ONE: char = '\u{4}';

/// The position of a stemmer in the list of all.
pub type Language = usize;

/// What becomes of a word of more than [`WORD_BYTES_MAX`].
#[derive(Clone, Copy, PartialEq)]
pub enum LongWords {
    Whole,
    Cut,
}

/// Gives `each` the tokens of a literal: a word, perhaps followed by [`STEM`], its language and its
/// stem.
pub fn tokens(
    analyzer: Analyzer,
    text: &str,
    tag: &str,
    long: LongWords,
    mut each: impl FnMut(&str),
) {
    let language = if analyzer == Analyzer::Stemmed { language(tag) } else { None };
    tokens_of_folded(analyzer, &folded(text), language, long, |_, token| each(token));
}

/// Gives `each` the words of a folded text, which are slices of it, together with their tokens.
pub fn tokens_of_folded(
    analyzer: Analyzer,
    text: &str,
    language: Option<Language>,
    long: LongWords,
    mut each: impl FnMut(&str, &str),
) {
    let mut token = String::new();
    words(analyzer, text, |word| {
        token.clear();
        push_plain(&mut token, word, long);
        language.into_iter().for_each(|language| push_stem(&mut token, word, language, long));
        each(word, &token);
    });
}

/// The word of a token, and the rest.
pub fn split(token: &str) -> (&str, &str) {
    token.split_at(token.bytes().position(|byte| byte == STEM as u8).unwrap_or(token.len()))
}

/// A text without differences of case and of compatibility, and with spaces for control characters.
pub fn folded(text: &str) -> String {
    let folded = match text.is_ascii() {
        true => text.to_ascii_lowercase(),
        false => CaseMapper::new().fold_string(&String::from_iter(text.nfkc())).into_owned(),
    };
    if folded.bytes().any(|byte| byte < b' ') { folded.replace(|c| c < ' ', " ") } else { folded }
}

/// The [`folded`] text, and for each of its bytes the position of the characters of the original
/// from which it comes.
pub fn folded_with_origins(text: &str) -> (String, Vec<u32>) {
    if text.is_ascii() {
        return (folded(text), Vec::from_iter(0..text.len() as u32));
    }
    let mut result = String::with_capacity(text.len());
    let mut origins = Vec::with_capacity(text.len());
    let mut start = 0;
    for end in text.match_indices(is_folded_apart).map(|(position, _)| position).chain([text.len()])
    {
        result += &folded(&text[start..end]);
        origins.resize(result.len(), start as u32);
        start = end;
    }
    (result, origins)
}

/// Whether normalization never joins or swaps a character with those before it (UAX #15, "Stable
/// Code Points").
fn is_folded_apart(c: char) -> bool {
    let is_starter = |first: char| canonical_combining_class(first) == 0;
    let never_composes = |first: char| is_nfkc_quick([first].into_iter()) == IsNormalized::Yes;
    c.is_ascii()
        || [c]
            .into_iter()
            .nfkd()
            .next()
            .is_some_and(|first| is_starter(first) && never_composes(first))
}

/// The words of a folded text, which still have their accents. A wildcard counts as a letter.
pub fn words(analyzer: Analyzer, text: &str, mut each: impl FnMut(&str)) {
    if analyzer == Analyzer::Keyword {
        return each(text);
    }
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches(|c| !is_in_word(c));
        let mut chars = rest.chars();
        let Some(first) = chars.next() else { return };
        if is_unspaced(first) {
            let next = chars.clone().next().filter(|c| is_unspaced(*c) && is_in_word(*c));
            each(&rest[..first.len_utf8() + next.map_or(0, char::len_utf8)]);
            rest = chars.as_str();
        } else {
            let word;
            (word, rest) = rest
                .split_at(rest.find(|c| !is_in_word(c) || is_unspaced(c)).unwrap_or(rest.len()));
            if !word.chars().all(is_accent) {
                each(word);
            }
        }
    }
}

/// Divides a folded term at the punctuation between its words. As in Unicode's word boundaries (UAX
/// #29), the signs in `o'brien`, `example.org`, `1,000` and `a_b` do not divide.
pub fn separated(term: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for (position, sign) in term.match_indices(|c| !is_in_word(c)) {
        let end = position + sign.len();
        let is_between = |class: fn(char) -> bool| {
            term[..position].ends_with(class) && term[end..].starts_with(class)
        };
        let is_in_name = is_between(|c| c.is_alphabetic() && !is_unspaced(c));
        let is_in_number = is_between(char::is_numeric);
        let connects = match sign {
            "_" => true,
            "." | "'" | "’" => is_in_name || is_in_number,
            ":" | "·" | "\u{200C}" | "\u{200D}" => is_in_name,
            "," | ";" => is_in_number,
            _ => false,
        };
        if !connects {
            parts.push(&term[start..position]);
            start = end;
        }
    }
    parts.push(&term[start..]);
    parts
}

fn is_in_word(c: char) -> bool {
    const GROUPS: GeneralCategoryGroup = GeneralCategoryGroup::Letter
        .union(GeneralCategoryGroup::Number)
        .union(GeneralCategoryGroup::Mark);
    match c.is_ascii() {
        true => c.is_ascii_alphanumeric() || c == ANY || c == ONE,
        false => is_accent(c) || GROUPS.contains(CodePointMapData::<GeneralCategory>::new().get(c)),
    }
}

/// Thai and Lao, Burmese, Khmer, kana and Han.
pub fn is_unspaced(c: char) -> bool {
    matches!(
        u32::from(c),
        0xE00..=0xEFF
            | 0x1000..=0x109F
            | 0x1780..=0x17FF
            | 0x3005..=0x30FF
            | 0x31F0..=0x31FF
            | 0x3400..=0x9FFF
            | 0xF900..=0xFAFF
            | 0x20000..=0x3FFFF
    )
}

/// The soft hyphen, the accents of Latin, Greek and Cyrillic, the points of Hebrew and Arabic, and
/// variation selectors.
fn is_accent(c: char) -> bool {
    matches!(
        u32::from(c),
        0xAD
            | 0x300..=0x36F
            | 0x591..=0x5BD
            | 0x5C1
            | 0x5C2
            | 0x640
            | 0x64B..=0x65F
            | 0xFE00..=0xFE0F
    )
}

/// Appends a word without its accents.
pub fn push_plain(out: &mut String, word: &str, long: LongWords) {
    if word.is_ascii() && word.len() <= WORD_BYTES_MAX {
        return out.push_str(word);
    }
    let end = out.len() + WORD_BYTES_MAX;
    for c in word.chars() {
        match u32::from(c) {
            _ if out.len() >= end && long == LongWords::Cut => return out.push(CUT),
            // In other scripts, the parts of a letter are no accents.
            ..0x700 | 0x1E00..0x2000 => decompose_canonical(c, |part| push_letter(out, part)),
            _ => push_letter(out, c),
        }
    }
}

/// Unicode does not decompose strokes and ligatures.
fn push_letter(out: &mut String, c: char) {
    match c {
        'æ' => out.push_str("ae"),
        'œ' => out.push_str("oe"),
        'þ' => out.push_str("th"),
        'đ' | 'ð' => out.push('d'),
        'ħ' => out.push('h'),
        'ı' => out.push('i'),
        'ł' => out.push('l'),
        'ø' => out.push('o'),
        'ŧ' => out.push('t'),
        _ if is_accent(c) => {}
        _ => out.push(c),
    }
}

/// Appends what follows a word in its token. Stemmers need the accents, so those go afterwards.
pub fn push_stem(out: &mut String, word: &str, language: Language, long: LongWords) {
    out.extend([STEM, char::from(b'0' + language as u8)]);
    match word.len() <= WORD_BYTES_MAX {
        true => push_plain(out, &Stemmer::new(Algorithm::all()[language]).stem(word), long),
        false => push_plain(out, word, long),
    }
}

/// Returns the language of a language tag, or none if the tag has no stemmer.
pub fn language(tag: &str) -> Option<Language> {
    let primary = tag.split('-').next().filter(|primary| !primary.is_empty())?;
    let algorithm =
        Algorithm::from_name(if matches!(primary, "nb" | "nn") { "no" } else { primary }).ok()?;
    Algorithm::all().iter().position(|own| *own == algorithm)
}

/// Whether a tag, which may be empty, is what follows `lang:` in a search: that tag, a beginning
/// and `*`, or `none`.
pub fn has_language(tag: &str, wanted: Option<&str>) -> bool {
    wanted.is_none_or(|wanted| match wanted.strip_suffix('*') {
        _ if tag.is_empty() => wanted == "none",
        Some(start) => tag.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start)),
        None => tag.eq_ignore_ascii_case(wanted),
    })
}
