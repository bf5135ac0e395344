//! Sets of characters: classes, categories, blocks, and the variants of a letter in other cases.

use crate::library::{XML_NAME_REST, XML_NAME_START};
use regex_syntax::hir::{self, HirKind};
use std::sync::{LazyLock, OnceLock};

/// The first and the last character.
pub type Range = (char, char);

/// A set of characters, as its class is written. The large tables of categories are shared, never
/// copied.
#[derive(Debug)]
pub struct Class {
    /// The members below 128, for which nothing else has to be searched.
    pub ascii: Ascii,
    ranges: Box<[Range]>,
    shared: Box<[Shared]>,
    is_negated: bool,
    subtracted: Option<Box<Class>>,
}

/// A table that all patterns use, or its complement.
#[derive(Clone, Copy, Debug)]
pub struct Shared {
    ranges: &'static [Range],
    is_negated: bool,
}

/// A set of ASCII characters.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ascii([u64; 2]);

impl Class {
    /// The characters in `ranges` or `shared`, or all others; in both cases without the subtracted
    /// ones.
    pub fn new(
        mut ranges: Vec<Range>,
        shared: &[Shared],
        is_negated: bool,
        subtracted: Option<Class>,
    ) -> Class {
        merge(&mut ranges);
        let of_shared = |shared: &Shared| flipped(ascii_bits(shared.ranges), shared.is_negated);
        let members =
            shared.iter().map(of_shared).fold(ascii_bits(&ranges), |all, bits| all | bits);
        let ascii = flipped(members, is_negated)
            & !subtracted.as_ref().map_or(0, |class| class.ascii.bits());
        let subtracted = subtracted.map(Box::new);
        Class {
            ascii: ascii.into(),
            ranges: ranges.into(),
            shared: shared.into(),
            is_negated,
            subtracted,
        }
    }

    #[inline]
    pub fn contains(&self, c: char) -> bool {
        if c.is_ascii() { self.ascii.contains(c as u8) } else { self.search(c) }
    }

    fn search(&self, c: char) -> bool {
        let in_shared = |shared: &Shared| contains(shared.ranges, c) != shared.is_negated;
        let is_listed = contains(&self.ranges, c) || self.shared.iter().any(in_shared);
        is_listed != self.is_negated
            && !self.subtracted.as_ref().is_some_and(|class| class.search(c))
    }

    /// How many tables are searched for a character beyond ASCII, at most.
    pub fn tables(&self) -> usize {
        1 + self.shared.len() + self.subtracted.as_ref().map_or(0, |class| class.tables())
    }

    pub fn bytes(&self) -> usize {
        let own = size_of::<Class>() + size_of_val(&*self.ranges) + size_of_val(&*self.shared);
        own + self.subtracted.as_ref().map_or(0, |class| class.bytes())
    }
}

impl PartialEq for Shared {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.ranges, other.ranges) && self.is_negated == other.is_negated
    }
}

impl Ascii {
    /// `byte` is below 128.
    #[inline]
    pub fn contains(self, byte: u8) -> bool {
        self.0[usize::from(byte >> 6 & 1)] >> (byte & 63) & 1 == 1
    }

    pub fn bits(self) -> u128 {
        u128::from(self.0[1]) << 64 | u128::from(self.0[0])
    }
}

impl From<u128> for Ascii {
    fn from(bits: u128) -> Self {
        Ascii([bits as u64, (bits >> 64) as u64])
    }
}

fn flipped(bits: u128, is_negated: bool) -> u128 {
    if is_negated { !bits } else { bits }
}

fn ascii_bits(sorted: &[Range]) -> u128 {
    let bits = |(first, last): &Range| {
        (u128::MAX << *first as u32) & (u128::MAX >> (127 - (*last as u32).min(127)))
    };
    sorted
        .iter()
        .take_while(|(first, _)| first.is_ascii())
        .map(bits)
        .fold(0, |all, bits| all | bits)
}

fn contains(sorted: &[Range], c: char) -> bool {
    sorted.get(sorted.partition_point(|(_, last)| *last < c)).is_some_and(|(first, _)| *first <= c)
}

/// Sorts ranges, and joins those that overlap.
fn merge(ranges: &mut Vec<Range>) {
    ranges.sort_unstable();
    ranges.dedup_by(|next, kept| {
        let overlaps = next.0 <= kept.1;
        if overlaps {
            kept.1 = kept.1.max(next.1);
        }
        overlaps
    });
}

/// The set of `\s`, `\d`, `\w`, `\i` or `\c` by its letter; in upper case, the complement.
pub fn escape(letter: char) -> Option<Shared> {
    static SPACES: [Range; 3] = [('\t', '\n'), ('\r', '\r'), (' ', ' ')];
    static WORD: LazyLock<Vec<Range>> = LazyLock::new(|| known(r"[^\p{P}\p{Z}\p{C}]"));
    static NAME: LazyLock<Vec<Range>> = LazyLock::new(|| {
        let mut ranges = [XML_NAME_START, XML_NAME_REST].concat();
        merge(&mut ranges);
        ranges
    });
    let ranges: &[Range] = match letter.to_ascii_lowercase() {
        's' => &SPACES,
        'd' => category("Nd", false)?.ranges,
        'w' => &WORD,
        'i' => XML_NAME_START,
        'c' => &NAME,
        _ => return None,
    };
    Some(Shared { ranges, is_negated: letter.is_ascii_uppercase() })
}

/// A general category of Unicode, by the names that XML Schema has.
pub fn category(name: &str, is_negated: bool) -> Option<Shared> {
    const NAMES: [&str; 36] = [
        "L", "Lu", "Ll", "Lt", "Lm", "Lo", "M", "Mn", "Mc", "Me", "N", "Nd", "Nl", "No", "P", "Pc",
        "Pd", "Ps", "Pe", "Pi", "Pf", "Po", "Z", "Zs", "Zl", "Zp", "S", "Sm", "Sc", "Sk", "So",
        "C", "Cc", "Cf", "Co", "Cn",
    ];
    static TABLES: [OnceLock<Vec<Range>>; NAMES.len()] = [const { OnceLock::new() }; _];
    let table = &TABLES[NAMES.iter().position(|known| *known == name)?];
    Some(Shared { ranges: table.get_or_init(|| known(&format!(r"\p{{gc={name}}}"))), is_negated })
}

/// A block such as `IsBasicLatin`. As an extension, a script or another property of Unicode, such
/// as `Greek` or `Alphabetic`.
pub fn property(name: &str, is_negated: bool) -> Option<Vec<Range>> {
    if !name.chars().all(|c| c.is_ascii_alphanumeric() || " -_=".contains(c)) {
        return None;
    }
    let negation = if is_negated { "^" } else { "" };
    match name.strip_prefix("Is").and_then(block) {
        Some((first, last)) => {
            from_library(&format!(r"[{negation}\x{{{first:x}}}-\x{{{last:x}}}]"))
        }
        None => from_library(&format!(r"[{negation}\p{{{name}}}]")),
    }
}

/// The first and last code point of a block.
fn block(name: &str) -> Option<(u32, u32)> {
    /// Blocks that Unicode has renamed since XML Schema listed them.
    const OLD_NAMES: [(&str, &str); 3] = [
        ("Greek", "Greek and Coptic"),
        ("CombiningMarksforSymbols", "Combining Diacritical Marks for Symbols"),
        ("PrivateUse", "Private Use Area"),
    ];
    static BLOCKS: LazyLock<Vec<unicode_blocks::UnicodeBlock>> = LazyLock::new(|| {
        // Every block begins at a multiple of 16.
        let starts = (0..=char::MAX as u32).step_by(16).filter_map(char::from_u32);
        let mut blocks: Vec<_> = Vec::new();
        for block in starts.filter_map(unicode_blocks::find_unicode_block) {
            if blocks.last() != Some(&block) {
                blocks.push(block);
            }
        }
        blocks
    });
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(u8::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase())
    }
    let name = OLD_NAMES.into_iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| new);
    BLOCKS
        .iter()
        .find(|block| letters(block.name()).eq(letters(name)))
        .map(|block| (block.start(), block.end()))
}

/// A class of POSIX such as `[:alpha:]`, brackets included.
pub fn posix(class: &str) -> Option<Vec<Range>> {
    // With an unknown name, the library would read a class of these characters.
    const NAMES: [&str; 14] = [
        "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
        "space", "upper", "word", "xdigit",
    ];
    let name = class.strip_prefix("[:")?.strip_suffix(":]")?;
    NAMES.contains(&name).then(|| known(&format!("[{class}]")))
}

/// Whether `\b` takes it for a part of a word: a letter, a mark, a digit, or a connector such as
/// `_` (UTS 18, 1.4).
pub fn is_in_word(c: char) -> bool {
    static WORD: LazyLock<Vec<Range>> =
        LazyLock::new(|| known(r"[\p{Alphabetic}\p{M}\p{Nd}\p{Pc}\p{Join_Control}]"));
    if c.is_ascii() { c.is_ascii_alphanumeric() || c == '_' } else { contains(&WORD, c) }
}

/// The characters of a range, each paired with each of its variants in another case, by Unicode's
/// simple case folding.
pub fn case_variants((first, last): Range) -> &'static [(char, char)] {
    static PAIRS: LazyLock<Vec<(char, char)>> = LazyLock::new(|| {
        let mut pairs = Vec::new();
        for c in known(r"\p{Cased}").into_iter().flat_map(|(first, last)| first..=last) {
            let mut variants = hir::ClassUnicode::new([hir::ClassUnicodeRange::new(c, c)]);
            variants.case_fold_simple();
            let variants = variants.iter().flat_map(|range| range.start()..=range.end());
            pairs.extend(variants.filter(|variant| *variant != c).map(|variant| (c, variant)));
        }
        pairs
    });
    &PAIRS[PAIRS.partition_point(|(c, _)| *c < first)..PAIRS.partition_point(|(c, _)| *c <= last)]
}

fn known(class: &str) -> Vec<Range> {
    from_library(class).expect("the library has the tables of Unicode")
}

/// The tables of Unicode are those of `regex-syntax`, which gives them out only as the meaning of a
/// class in its own syntax.
fn from_library(class: &str) -> Option<Vec<Range>> {
    match regex_syntax::parse(class).ok()?.kind() {
        HirKind::Class(hir::Class::Unicode(class)) => {
            Some(class.iter().map(|r| (r.start(), r.end())).collect())
        }
        // It simplifies a class of one character, and one of none.
        HirKind::Literal(literal) => {
            Some(str::from_utf8(&literal.0).ok()?.chars().map(|c| (c, c)).collect())
        }
        HirKind::Class(class) if class.is_empty() => Some(Vec::new()),
        _ => None,
    }
}
