//! The prefixes of a document that is being written: those that the caller gives, and the common
//! ones. None is made up.

use crate::prefixes::{COMMON, is_name_char, is_prefix};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Which of the caller's prefixes a document declares.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Declare {
    /// All of them, so that they are kept when the document is loaded.
    All,
    /// The prefixes that the document's first facts use.
    Used,
}

/// The default has no prefixes.
#[derive(Default)]
pub(super) struct Namespaces {
    prefixes: Vec<Prefix>,
    /// For each namespace, the number of the prefix that it is written with.
    numbers: HashMap<String, usize>,
    /// The lengths of the namespaces, which are the places where an IRI may be split.
    lengths: BTreeSet<usize>,
    /// The declarations are not written yet, so more can be added.
    is_open: bool,
}

struct Prefix {
    name: String,
    namespace: String,
    is_declared: bool,
}

impl Namespaces {
    /// The caller's prefixes take precedence over the common ones. `is_allowed` says whether the
    /// syntax can declare a name and namespace.
    pub(super) fn new(
        own: BTreeMap<String, String>,
        declare: Declare,
        is_allowed: fn(&str, &str) -> bool,
    ) -> Self {
        let prefix = |name: &str, namespace: &str, is_declared| Prefix {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            is_declared,
        };
        let mut prefixes: Vec<Prefix> = own
            .iter()
            .map(|(name, namespace)| prefix(name, namespace, declare == Declare::All))
            .collect();
        // Of two prefixes for one namespace, a name says more than the empty one.
        prefixes.sort_by_key(|prefix| prefix.name.is_empty());
        let common = COMMON.iter().filter(|(name, _)| !own.contains_key(*name));
        prefixes.extend(common.map(|(name, namespace)| prefix(name, namespace, false)));
        prefixes.retain(|Prefix { name, namespace, .. }| {
            is_prefix(name, namespace) && is_allowed(name, namespace)
        });
        let mut numbers = HashMap::new();
        for (number, prefix) in prefixes.iter().enumerate() {
            numbers.entry(prefix.namespace.clone()).or_insert(number);
        }
        let lengths = prefixes.iter().map(|prefix| prefix.namespace.len()).collect();
        Namespaces { prefixes, numbers, lengths, is_open: true }
    }

    /// The prefix with the longest namespace after which the rest of the IRI `is_local`, and that
    /// rest.
    pub(super) fn shorten<'i>(
        &mut self,
        iri: &'i str,
        is_local: fn(&str) -> bool,
    ) -> Option<(&str, &'i str)> {
        let shortest = iri.trim_end_matches(|c| c == '.' || is_name_char(c)).len();
        let (number, local) = self.lengths.range(shortest..iri.len()).rev().find_map(|length| {
            let (namespace, local) = iri.split_at_checked(*length)?;
            let number = *self.numbers.get(namespace)?;
            let is_usable = self.is_open || self.prefixes[number].is_declared;
            (is_usable && is_local(local)).then_some((number, local))
        })?;
        let prefix = &mut self.prefixes[number];
        prefix.is_declared = true;
        Some((&prefix.name, local))
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_open
    }

    /// The names and namespaces to declare. From now on, no others are used.
    pub(super) fn close(&mut self) -> BTreeMap<&str, &str> {
        self.is_open = false;
        let declared = self.prefixes.iter().filter(|prefix| prefix.is_declared);
        declared.map(|prefix| (prefix.name.as_str(), prefix.namespace.as_str())).collect()
    }
}
