//! Reads TOML tables key by key, and reports each fault with its line and column.

use super::fault::Faults;
use std::fmt;
use std::ops::{Range, RangeInclusive};
use std::str::FromStr;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A value with its position in the file.
#[derive(Clone, Debug)]
pub(super) struct Located<T> {
    pub(super) value: T,
    pub(super) span: Range<usize>,
}

/// A table whose keys are read one by one. [`Section::end`] reports the unknown ones.
pub(super) struct Section<'a> {
    faults: &'a Faults<'a>,
    span: Range<usize>,
    table: &'a DeTable<'a>,
    known: Vec<&'static str>,
}

impl<'a> Section<'a> {
    pub(super) fn new(faults: &'a Faults<'a>, table: &'a Spanned<DeTable<'a>>) -> Self {
        Self { faults, span: table.span(), table: table.get_ref(), known: Vec::new() }
    }

    /// Reports a fault if the key is missing.
    pub(super) fn need(&self, key: &'static str) {
        if !self.table.contains_key(key) {
            self.faults.add(&self.span, format!("missing key `{key}`"));
        }
    }

    fn take(&mut self, key: &'static str) -> Option<&'a Spanned<DeValue<'a>>> {
        self.known.push(key);
        self.table.get(key)
    }

    /// Whether the value of a key is a string.
    pub(super) fn has_text(&self, key: &str) -> bool {
        self.table.get(key).is_some_and(|value| value.get_ref().as_str().is_some())
    }

    /// A string that is parsed as `T`; none if the key is missing.
    pub(super) fn optional<T: FromStr<Err: fmt::Display>>(
        &mut self,
        key: &'static str,
    ) -> Option<Located<T>> {
        let value = self.take(key)?;
        self.read_text(key, value)
    }

    /// A string that is parsed as `T`. A missing key is a fault.
    pub(super) fn required<T: FromStr<Err: fmt::Display>>(
        &mut self,
        key: &'static str,
    ) -> Option<Located<T>> {
        self.need(key);
        self.optional(key)
    }

    /// An array of strings; none if the key is missing or an item is invalid.
    pub(super) fn list<T: FromStr<Err: fmt::Display>>(
        &mut self,
        key: &'static str,
    ) -> Option<Located<Vec<Located<T>>>> {
        let value = self.take(key)?;
        let Some(array) = value.get_ref().as_array() else {
            self.wrong_type(key, value, "an array of strings");
            return None;
        };
        // Reads every item, to report every fault.
        let items: Vec<_> = array.iter().map(|item| self.read_text(key, item)).collect();
        let items = items.into_iter().collect::<Option<Vec<_>>>()?;
        Some(Located { value: items, span: value.span() })
    }

    /// A string or an array of strings; none if the key is missing or an item is invalid.
    pub(super) fn one_or_more<T: FromStr<Err: fmt::Display>>(
        &mut self,
        key: &'static str,
    ) -> Option<Located<Vec<Located<T>>>> {
        if self.table.get(key).is_some_and(|value| value.get_ref().as_array().is_some()) {
            return self.list(key);
        }
        let one = self.optional(key)?;
        Some(Located { span: one.span.clone(), value: vec![one] })
    }

    fn read_text<T: FromStr<Err: fmt::Display>>(
        &self,
        key: &str,
        value: &Spanned<DeValue<'_>>,
    ) -> Option<Located<T>> {
        let Some(text) = value.get_ref().as_str() else {
            self.wrong_type(key, value, "a string");
            return None;
        };
        match text.parse() {
            Ok(parsed) => Some(Located { value: parsed, span: value.span() }),
            Err(e) => {
                self.faults.add(&value.span(), format!("`{key}`: {e}"));
                None
            }
        }
    }

    /// An integer within bounds; none if the key is missing.
    pub(super) fn integer(
        &mut self,
        key: &'static str,
        bounds: RangeInclusive<u64>,
    ) -> Option<Located<u64>> {
        let value = self.take(key)?;
        let Some(integer) = value.get_ref().as_integer() else {
            self.wrong_type(key, value, "an integer");
            return None;
        };
        match u64::from_str_radix(integer.as_str(), integer.radix()) {
            Ok(number) if bounds.contains(&number) => {
                Some(Located { value: number, span: value.span() })
            }
            _ => {
                let (from, to) = (bounds.start(), bounds.end());
                self.faults.add(
                    &value.span(),
                    format!("`{key}` is {integer}, but must be from {from} to {to}"),
                );
                None
            }
        }
    }

    /// A boolean; none if the key is missing.
    pub(super) fn boolean(&mut self, key: &'static str) -> Option<Located<bool>> {
        let value = self.take(key)?;
        match value.get_ref().as_bool() {
            Some(yes) => Some(Located { value: yes, span: value.span() }),
            None => {
                self.wrong_type(key, value, "true or false");
                None
            }
        }
    }

    /// A table within this one: `[key]`.
    pub(super) fn section(&mut self, key: &'static str) -> Option<Section<'a>> {
        let value = self.take(key)?;
        let Some(table) = value.get_ref().as_table() else {
            self.wrong_type(key, value, &format!("a table: [{key}]"));
            return None;
        };
        Some(Section { faults: self.faults, span: value.span(), table, known: Vec::new() })
    }

    /// An array of tables: `[[key]]`, any number of times.
    pub(super) fn sections(&mut self, key: &'static str) -> Vec<Section<'a>> {
        let Some(value) = self.take(key) else { return Vec::new() };
        let expected = format!("an array of tables: [[{key}]]");
        let Some(array) = value.get_ref().as_array() else {
            self.wrong_type(key, value, &expected);
            return Vec::new();
        };
        let mut sections = Vec::new();
        for item in array {
            match item.get_ref().as_table() {
                Some(table) => {
                    sections.push(Section {
                        faults: self.faults,
                        span: item.span(),
                        table,
                        known: Vec::new(),
                    });
                }
                None => self.wrong_type(key, item, &expected),
            }
        }
        sections
    }

    fn wrong_type(&self, key: &str, value: &Spanned<DeValue<'_>>, expected: &str) {
        let found = value.get_ref().type_str();
        self.faults.add(&value.span(), format!("`{key}` has type {found}, but must be {expected}"));
    }

    /// Reports the keys that were not read.
    pub(super) fn end(self) {
        for key in self.table.keys() {
            let word = key.get_ref().as_ref();
            if !self.known.contains(&word) {
                let advice = suggest(word, &self.known);
                self.faults.add(&key.span(), format!("unknown key `{word}`{advice}"));
            }
        }
    }
}

/// "; did you mean `x`?" for a typo, or else the list of valid values.
pub(super) fn suggest(word: &str, known: &[&str]) -> String {
    let distance = |candidate: &&&str| strsim::damerau_levenshtein(word, candidate);
    match known.iter().min_by_key(distance) {
        // If more than a third of the letters differ, it is another word rather than a typo.
        Some(nearest) if distance(&nearest) <= word.chars().count().div_ceil(3) => {
            format!("; did you mean `{nearest}`?")
        }
        _ => format!(
            "; expected one of {}",
            known.iter().map(|k| format!("`{k}`")).collect::<Vec<_>>().join(", ")
        ),
    }
}
