//! Parses a pattern by recursive descent, in linear time.
//!
//! Beyond XPath, it accepts what other dialects have made a habit, where XPath gives the same text
//! no meaning: `\b`, `\B`, `\A`, `\z`, `(?i)`, `(?i:…)`, named groups, `\x41`, `\u0041`, `\f`,
//! `\v`, any escaped punctuation, `]` and `}` without a backslash, `-` in the middle of a class,
//! `[[:alpha:]]`, and scripts and properties in `\p{…}`.

use super::class::{self, Class, Range, Shared};
use super::excerpt;
use super::meter::Meter;
use super::text::Look;
use super::tree::{Count, Node, Tree};
use crate::budget::Error;
use crate::library::XML_SPACES;
use foldhash::HashMap;

/// The length of a pattern. Each pass over the tree of the longest takes a few milliseconds.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// How deep groups and subtractions can be nested. Parsing and compiling recurse that deep.
const DEPTH_MAX: usize = 256;

/// Capturing groups. Matchers copy the positions of all of them.
const GROUPS_MAX: usize = 10_000;

/// The ranges of all classes together. Sorting that many takes 20 ms.
const RANGES_MAX: usize = 500_000;

/// The steps for each node or range, with the later passes over it.
const NODE_STEPS: usize = 100;

/// The steps of looking up a block or a property.
const PROPERTY_STEPS: usize = 50_000;

/// The flags of REGEX and REPLACE.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Flags {
    /// `s`
    dot_matches_all: bool,
    /// `m`
    has_lines: bool,
    /// `i`
    ignores_case: bool,
    /// `x`
    ignores_spaces: bool,
    /// `q`
    pub is_literal: bool,
}

impl Flags {
    pub fn parse(letters: &str) -> Result<Flags, Error> {
        let mut flags = Flags::default();
        for letter in letters.chars() {
            let advice = match letter {
                'u' => "remove it, since patterns always match Unicode",
                'g' => "remove it, since REPLACE always replaces all matches",
                _ => "the flags are s, m, i, x and q",
            };
            let unknown = || {
                Error::Refused(format!("`{letter}` is not a flag of regular expressions; {advice}"))
            };
            *flags.by_letter(letter).ok_or_else(unknown)? = true;
        }
        Ok(flags)
    }

    fn by_letter(&mut self, letter: char) -> Option<&mut bool> {
        Some(match letter {
            's' => &mut self.dot_matches_all,
            'm' => &mut self.has_lines,
            'i' => &mut self.ignores_case,
            'x' => &mut self.ignores_spaces,
            'q' => &mut self.is_literal,
            _ => return None,
        })
    }
}

pub fn parse(pattern: &str, flags: Flags, meter: &mut Meter<'_>) -> Result<Tree, Error> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(too_large(
            pattern,
            &format!("is longer than {} MiB; split it", PATTERN_BYTES_MAX >> 20),
        ));
    }
    meter.work(pattern.len())?;
    let mut parser = Parser {
        pattern,
        at: 0,
        flags,
        depth: 0,
        classes: Vec::new(),
        letters: HashMap::default(),
        ranges: 0,
        closed_groups: Vec::new(),
        has_back_references: false,
        meter,
    };
    let root = if flags.is_literal { parser.literal_text()? } else { parser.alternatives()? };
    if !flags.is_literal && parser.peek().is_some() {
        return Err(parser.invalid(parser.at, "`)` closes no group; write `\\)` to match it"));
    }
    let Parser { classes, closed_groups, has_back_references, .. } = parser;
    Ok(Tree { root, classes, groups: closed_groups.len(), has_back_references })
}

pub fn too_large(pattern: &str, reason: &str) -> Error {
    Error::TooLarge(format!("the regular expression {} {reason}", excerpt(pattern)))
}

struct Parser<'p, 'b> {
    pattern: &'p str,
    /// The offset of the next character.
    at: usize,
    flags: Flags,
    depth: usize,
    classes: Vec<Class>,
    /// The classes that stand for a letter in any case.
    letters: HashMap<char, u32>,
    /// The number of ranges in all classes so far.
    ranges: usize,
    /// For each capturing group that has begun, whether it has ended.
    closed_groups: Vec<bool>,
    has_back_references: bool,
    meter: &'p mut Meter<'b>,
}

/// What an escape or a character in a class stands for.
enum Member {
    Character(char),
    Shared(Shared),
    Ranges(Vec<Range>),
}

/// The members of a class so far.
#[derive(Default)]
struct Members {
    ranges: Vec<Range>,
    shared: Vec<Shared>,
}

/// Branches, groups and quantifiers.
impl Parser<'_, '_> {
    fn literal_text(&mut self) -> Result<Node, Error> {
        let mut nodes = Vec::new();
        for c in self.pattern.chars() {
            self.count_node()?;
            nodes.push(self.character(c)?);
        }
        Ok(Node::Sequence(nodes))
    }

    fn alternatives(&mut self) -> Result<Node, Error> {
        let first = self.sequence()?;
        if self.peek() != Some('|') {
            return Ok(first);
        }
        let mut nodes = vec![first];
        while self.eat('|') {
            nodes.push(self.sequence()?);
        }
        Ok(Node::Alternatives(nodes))
    }

    fn sequence(&mut self) -> Result<Node, Error> {
        self.count_node()?;
        let mut nodes = Vec::new();
        while let Some(c) = self.peek().filter(|c| !matches!(c, '|' | ')')) {
            self.count_node()?;
            let start = self.at;
            self.at += c.len_utf8();
            let atom = if c == '(' { self.group(start)? } else { Some(self.atom(c, start)?) };
            if let Some(atom) = atom {
                nodes.push(self.quantified(atom)?);
            }
        }
        nodes.shrink_to_fit();
        Ok(Node::Sequence(nodes))
    }

    /// After `(`. `None` for `(?i)`, which only sets flags for the rest of the group around it.
    fn group(&mut self, start: usize) -> Result<Option<Node>, Error> {
        let outer_flags = self.flags;
        let captures = !self.eat('?') || self.group_name(start)?;
        if !captures && self.inline_flags(start)? == ')' {
            return Ok(None);
        }
        let index = self.closed_groups.len();
        if captures {
            self.open_group()?;
        }
        self.descend()?;
        let body = self.alternatives()?;
        self.depth -= 1;
        if !self.eat(')') {
            return Err(
                self.invalid(start, "`(` is not closed; add `)`, or write `\\(` to match it")
            );
        }
        self.flags = outer_flags;
        if !captures {
            return Ok(Some(body));
        }
        self.closed_groups[index] = true;
        Ok(Some(Node::Group(index as u32 + 1, Box::new(body))))
    }

    fn open_group(&mut self) -> Result<(), Error> {
        if self.closed_groups.len() == GROUPS_MAX {
            return Err(too_large(
                self.pattern,
                &format!("has more than {GROUPS_MAX} groups; write `(?:` for `(`"),
            ));
        }
        self.closed_groups.push(false);
        Ok(())
    }

    /// After `(?`. Skips `<name>` or `P<name>`, and returns whether there was one.
    fn group_name(&mut self, start: usize) -> Result<bool, Error> {
        let rest = self.rest();
        if ["=", "!", "<=", "<!"].iter().any(|look| rest.starts_with(look)) {
            let reason = "XPath has no look-ahead or look-behind; combine several calls of REGEX \
                          with `&&` and `!`, or capture the context in a group";
            return Err(self.invalid(start, reason));
        }
        let Some(name) = rest.strip_prefix("P<").or_else(|| rest.strip_prefix('<')) else {
            return Ok(false);
        };
        let after = name.trim_start_matches(|c: char| c.is_alphanumeric() || c == '_');
        if after.len() == name.len() || !after.starts_with('>') {
            return Err(
                self.invalid(start, "the name of this group is invalid; write `(` without a name")
            );
        }
        self.at = self.pattern.len() - after.len() + 1;
        Ok(true)
    }

    /// After `(?`. Applies flags such as `i` or `i-s`, and returns the `:` or `)` after them.
    fn inline_flags(&mut self, start: usize) -> Result<char, Error> {
        let mut value = true;
        let mut has_flags = false;
        loop {
            match self.next() {
                Some(':') => return Ok(':'),
                Some(')') if has_flags => return Ok(')'),
                Some('-') if value => value = false,
                // Java needs it to ignore the case of letters beyond ASCII.
                Some('u') if value => has_flags = true,
                letter => match letter
                    .filter(|c| *c != 'q')
                    .and_then(|letter| self.flags.by_letter(letter))
                {
                    Some(flag) => (*flag, has_flags) = (value, true),
                    None => {
                        return Err(
                            self.invalid(start, "XPath has no such group; write `(…)` or `(?:…)`")
                        );
                    }
                },
            }
        }
    }

    /// `c` has been read, and began at `start`.
    fn atom(&mut self, c: char, start: usize) -> Result<Node, Error> {
        match c {
            '^' => {
                Ok(Node::Look(if self.flags.has_lines { Look::LineStart } else { Look::TextStart }))
            }
            '$' => Ok(Node::Look(if self.flags.has_lines { Look::LineEnd } else { Look::TextEnd })),
            '.' => {
                let excluded = if self.flags.dot_matches_all {
                    vec![]
                } else {
                    vec![('\n', '\n'), ('\r', '\r')]
                };
                self.add_class(Class::new(excluded, &[], true, None))
            }
            '[' => {
                // White space in a class counts, whatever the flags.
                let ignores_spaces = std::mem::take(&mut self.flags.ignores_spaces);
                let class = self.class(start)?;
                self.flags.ignores_spaces = ignores_spaces;
                self.add_class(class)
            }
            '\\' => self.escaped_atom(start),
            '?' | '*' | '+' | '{' => Err(self.invalid(
                start,
                &format!("`{c}` has nothing to repeat; write `\\{c}` to match it"),
            )),
            _ => self.character(c),
        }
    }

    fn escaped_atom(&mut self, start: usize) -> Result<Node, Error> {
        let look = match self.peek() {
            Some('1'..='9') => return self.back_reference(start),
            Some('b') => Look::WordBoundary,
            Some('B') => Look::NoWordBoundary,
            Some('A') => Look::TextStart,
            Some('z') => Look::TextEnd,
            _ => {
                return match self.escape(start)? {
                    Member::Character(c) => self.character(c),
                    set => {
                        let mut members = Members::default();
                        self.add_member(&mut members, set)?;
                        self.add_class(Class::new(members.ranges, &members.shared, false, None))
                    }
                };
            }
        };
        self.at += 1;
        Ok(Node::Look(look))
    }

    /// Further digits belong to the number as long as that many groups have begun.
    fn back_reference(&mut self, start: usize) -> Result<Node, Error> {
        let mut group = 0;
        while let Some(digit) = self.peek().and_then(|c| c.to_digit(10)) {
            if group > 0 && (group * 10 + digit) as usize > self.closed_groups.len() {
                break;
            }
            group = group * 10 + digit;
            self.at += 1;
        }
        if self.closed_groups.get(group as usize - 1) != Some(&true) {
            let reason = format!(
                "`\\{group}` refers to no group that ends before it; groups are counted by their \
                 `(`"
            );
            return Err(self.invalid(start, &reason));
        }
        self.has_back_references = true;
        Ok(Node::BackReference { group, ignores_case: self.flags.ignores_case })
    }

    fn character(&mut self, c: char) -> Result<Node, Error> {
        if !self.flags.ignores_case || class::case_variants((c, c)).is_empty() {
            return Ok(Node::Character(c));
        }
        if let Some(class) = self.letters.get(&c) {
            return Ok(Node::Class(*class));
        }
        self.letters.insert(c, self.classes.len() as u32);
        let mut members = Members::default();
        self.add_range(&mut members, (c, c))?;
        self.add_class(Class::new(members.ranges, &[], false, None))
    }

    fn quantified(&mut self, atom: Node) -> Result<Node, Error> {
        let Some(quantifier @ ('?' | '*' | '+' | '{')) = self.peek() else { return Ok(atom) };
        self.count_node()?;
        self.at += 1;
        let (least, most) = match quantifier {
            '?' => (0, Some(1)),
            '*' => (0, None),
            '+' => (1, None),
            _ => self.counts(self.at - 1)?,
        };
        let is_greedy = !self.eat('?');
        if let Some(second @ ('?' | '*' | '+' | '{')) = self.peek() {
            let reason = format!(
                "`{second}` follows another quantifier; remove it, or put the first in `(?:…)`"
            );
            return Err(self.invalid(self.at, &reason));
        }
        Ok(Node::Repeat { body: Box::new(atom), count: Count { least, most, is_greedy } })
    }

    /// After `{`.
    fn counts(&mut self, start: usize) -> Result<(u32, Option<u32>), Error> {
        let least = self.number();
        let most = if self.eat(',') { self.number() } else { least };
        let Some(least) = least.filter(|_| self.eat('}')) else {
            return Err(self.invalid(
                start,
                "a count is `{2}`, `{2,}` or `{2,5}`; write `\\{` to match a brace",
            ));
        };
        if most.is_some_and(|most| most < least) {
            return Err(
                self.invalid(start, "the first count is greater than the second; swap them")
            );
        }
        Ok((least, most))
    }

    /// A number that may have spaces around it. One that is too large becomes the largest.
    fn number(&mut self) -> Option<u32> {
        let mut number: Option<u32> = None;
        while self.eat(' ') {}
        while let Some(digit) = self.peek().and_then(|c| c.to_digit(10)) {
            number = Some(number.unwrap_or(0).saturating_mul(10).saturating_add(digit));
            self.at += 1;
        }
        while self.eat(' ') {}
        number
    }
}

/// Classes and escapes.
impl Parser<'_, '_> {
    /// After `[`.
    fn class(&mut self, start: usize) -> Result<Class, Error> {
        let is_negated = self.eat('^');
        let first = self.at;
        let mut members = Members::default();
        let mut subtracted = None;
        // A `]` at the beginning is a member, since no class is empty.
        while self.at == first || !self.eat(']') {
            if self.at > first && self.rest().starts_with("-[") {
                subtracted = Some(self.subtraction()?);
                break;
            }
            let member_start = self.at;
            let member = self.member(start)?;
            let is_range = self
                .rest()
                .strip_prefix('-')
                .is_some_and(|after| !after.starts_with([']', '[']) && !after.starts_with("-["));
            match member {
                Member::Character(low) if is_range => {
                    self.range(&mut members, low, member_start, start)?
                }
                member => self.add_member(&mut members, member)?,
            }
        }
        Ok(Class::new(members.ranges, &members.shared, is_negated, subtracted))
    }

    /// At `-[`. Also reads the `]` of the class around it.
    fn subtraction(&mut self) -> Result<Class, Error> {
        let start = self.at + 1;
        self.at += 2;
        self.descend()?;
        self.meter.scratch(size_of::<Class>())?;
        let class = self.class(start)?;
        self.depth -= 1;
        if !self.eat(']') {
            return Err(self.invalid(
                self.at,
                "a subtraction is the last part of its class; add `]` after it",
            ));
        }
        Ok(class)
    }

    /// At the `-` after `low`.
    fn range(
        &mut self,
        members: &mut Members,
        low: char,
        start: usize,
        class_start: usize,
    ) -> Result<(), Error> {
        self.at += 1;
        match self.member(class_start)? {
            Member::Character(high) if low <= high => self.add_range(members, (low, high)),
            Member::Character(_) => {
                Err(self
                    .invalid(start, "the range ends before it begins; write `\\-` to match `-`"))
            }
            _ => {
                Err(self
                    .invalid(start, "a range ends with one character; write `\\-` to match `-`"))
            }
        }
    }

    fn member(&mut self, class_start: usize) -> Result<Member, Error> {
        self.meter.work(NODE_STEPS)?;
        let start = self.at;
        match self.next() {
            None => {
                Err(self
                    .invalid(class_start, "`[` is not closed; add `]`, or write `\\[` to match it"))
            }
            Some('\\') => self.escape(start),
            Some('[') => {
                self.meter.work(PROPERTY_STEPS)?;
                let length =
                    self.rest().bytes().take("[:xdigit:]".len()).position(|byte| byte == b']');
                let end = self.at + length.map_or(0, |length| length + 1);
                let ranges = class::posix(&self.pattern[start..end]);
                self.at = end;
                ranges.map(Member::Ranges).ok_or_else(|| {
                    self.invalid(start, "`[` stands in a class; write `\\[` to match it")
                })
            }
            Some(c) => Ok(Member::Character(c)),
        }
    }

    /// After `\`.
    fn escape(&mut self, start: usize) -> Result<Member, Error> {
        let Some(letter) = self.next() else {
            return Err(
                self.invalid(start, "nothing follows the backslash; write `\\\\` to match it")
            );
        };
        Ok(Member::Character(match letter {
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'f' => '\x0c',
            'v' => '\x0b',
            'x' => self.code_point(start, 2)?,
            'u' => self.code_point(start, 4)?,
            'U' => self.code_point(start, 8)?,
            'p' | 'P' => return self.property(start, letter == 'P'),
            _ if !letter.is_alphanumeric() => letter,
            _ => {
                let reason = || {
                    format!(
                        "XPath has no escape `\\{letter}` here; write `\\\\` to match a backslash"
                    )
                };
                return class::escape(letter)
                    .map(Member::Shared)
                    .ok_or_else(|| self.invalid(start, &reason()));
            }
        }))
    }

    fn code_point(&mut self, start: usize, digits: usize) -> Result<char, Error> {
        let hex =
            self.argument(digits).filter(|hex| hex.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let character = hex.and_then(|hex| char::from_u32(u32::from_str_radix(&hex, 16).ok()?));
        character.ok_or_else(|| {
            self.invalid(start, "this is not the code of a character; write the character itself")
        })
    }

    fn property(&mut self, start: usize, is_negated: bool) -> Result<Member, Error> {
        let name = self.argument(1).unwrap_or_default();
        if let Some(category) = class::category(&name, is_negated) {
            return Ok(Member::Shared(category));
        }
        self.meter.work(PROPERTY_STEPS)?;
        let reason =
            "Unicode has no such category or block; write them as `\\p{Lu}` or `\\p{IsBasicLatin}`";
        class::property(&name, is_negated)
            .map(Member::Ranges)
            .ok_or_else(|| self.invalid(start, reason))
    }

    /// A name or a code in braces, or else that many characters.
    fn argument(&mut self, characters: usize) -> Option<String> {
        /// Longer than the name of any block.
        const NAME_BYTES_MAX: usize = 80;
        if !self.eat('{') {
            return (0..characters).map(|_| self.next()).collect();
        }
        let mut name = String::new();
        while !self.eat('}') {
            name.push(self.next().filter(|_| name.len() < NAME_BYTES_MAX)?);
        }
        Some(name)
    }

    fn add_member(&mut self, members: &mut Members, member: Member) -> Result<(), Error> {
        match member {
            Member::Character(c) => self.add_range(members, (c, c))?,
            Member::Shared(shared) if members.shared.contains(&shared) => {}
            Member::Shared(shared) => {
                self.meter.scratch(4 * size_of::<Shared>())?;
                members.shared.push(shared);
            }
            Member::Ranges(ranges) => {
                self.count_ranges(ranges.len())?;
                members.ranges.extend(ranges);
            }
        }
        Ok(())
    }

    /// The flag `i` applies to characters and ranges, but not to categories and other escapes.
    fn add_range(&mut self, members: &mut Members, range: Range) -> Result<(), Error> {
        let pairs = if self.flags.ignores_case { class::case_variants(range) } else { &[] };
        self.meter.work(pairs.len())?;
        let variants =
            pairs.iter().map(|(_, variant)| *variant).filter(|c| !(range.0..=range.1).contains(c));
        self.count_ranges(1 + variants.clone().count())?;
        members.ranges.push(range);
        members.ranges.extend(variants.map(|c| (c, c)));
        Ok(())
    }

    fn add_class(&mut self, class: Class) -> Result<Node, Error> {
        self.meter.scratch(2 * size_of::<Class>())?;
        self.classes.push(class);
        Ok(Node::Class(self.classes.len() as u32 - 1))
    }
}

/// Reading, and limits.
impl<'p> Parser<'p, '_> {
    fn rest(&self) -> &'p str {
        &self.pattern[self.at..]
    }

    fn peek(&mut self) -> Option<char> {
        if self.flags.ignores_spaces {
            self.at = self.pattern.len() - self.rest().trim_start_matches(XML_SPACES).len();
        }
        self.rest().chars().next()
    }

    fn next(&mut self) -> Option<char> {
        self.peek().inspect(|c| self.at += c.len_utf8())
    }

    fn eat(&mut self, expected: char) -> bool {
        self.peek() == Some(expected) && self.next().is_some()
    }

    fn descend(&mut self) -> Result<(), Error> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_large(
                self.pattern,
                &format!("is nested more than {DEPTH_MAX} levels deep; flatten it"),
            ));
        }
        Ok(())
    }

    /// A vector that grows holds up to twice its elements.
    fn count_node(&mut self) -> Result<(), Error> {
        self.meter.work(NODE_STEPS)?;
        Ok(self.meter.scratch(2 * size_of::<Node>())?)
    }

    fn count_ranges(&mut self, more: usize) -> Result<(), Error> {
        self.ranges += more;
        if self.ranges > RANGES_MAX {
            return Err(too_large(
                self.pattern,
                &format!("has more than {RANGES_MAX} ranges in its classes; split it"),
            ));
        }
        self.meter.work(more * NODE_STEPS)?;
        Ok(self.meter.scratch(2 * more * size_of::<Range>())?)
    }

    fn invalid(&self, at: usize, reason: &str) -> Error {
        let position = self.pattern[..at].chars().count() + 1;
        let pattern = excerpt(self.pattern);
        Error::Refused(format!(
            "the regular expression {pattern} is invalid at character {position}: {reason}"
        ))
    }
}
