//! The calls and options that a peer serves. It names them once, in the handshake.

use super::Kind;
use super::database::{DATABASE_TAG, takes_database};
use super::request::option_tags;
use super::tagged::{Encoded, unknown_option};
use crate::CallError;
use crate::previous_release::Release;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Nodes of 0.3.0 look for these retired kinds to learn that a view runs fragments, and packs its
/// checkpoints. They never call them.
const SOUGHT_BY_PREVIOUS_RELEASE: [u16; 2] = [154, 176];

/// The option of the hello by which a program says that it reads [problems](crate::problem).
const PROBLEMS_TAG: u16 = 1;

/// The calls that a program knows, whether or not its node has the roles that serve them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Support {
    /// The number of each kind, with the tags of its options.
    pub calls: BTreeMap<u16, Vec<u16>>,
}

impl Support {
    /// All that this program knows.
    pub fn current() -> Support {
        let tags = |kind| {
            option_tags(kind).iter().copied().chain(takes_database(kind).then_some(DATABASE_TAG))
        };
        let mut calls =
            BTreeMap::from_iter(Kind::ALL.map(|kind| (kind as u16, Vec::from_iter(tags(kind)))));
        calls.insert(Kind::Hello as u16, vec![PROBLEMS_TAG]);
        calls.extend(SOUGHT_BY_PREVIOUS_RELEASE.map(|number| (number, Vec::new())));
        Support { calls }
    }

    /// The release for which replies to the peer are encoded.
    pub fn release(&self) -> Release {
        match self.has_option(Kind::Hello, PROBLEMS_TAG) {
            true => Release::Current,
            false => Release::Previous,
        }
    }

    /// Drops the options of a request that the peer lacks, and may ignore.
    ///
    /// # Errors
    /// `UnknownKind` if the peer lacks a required one.
    pub(crate) fn narrow(&self, request: &mut Encoded) -> Result<(), CallError> {
        let kind = request.kind;
        let mut lacking =
            request.options.extract_if(.., |option| !self.has_option(kind, option.tag));
        lacking
            .find(|option| option.is_required)
            .map_or(Ok(()), |option| Err(unknown_option(kind, &option)))
    }

    /// Whether the peer knows a kind of call.
    pub fn has(&self, kind: Kind) -> bool {
        self.calls.contains_key(&(kind as u16))
    }

    /// Whether the peer knows an option of a call.
    pub fn has_option(&self, kind: Kind, tag: u16) -> bool {
        self.calls.get(&(kind as u16)).is_some_and(|tags| tags.contains(&tag))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::request::{ApiEvaluate, QueryBody, QueryOptions};
    use crate::{Code, Position};

    fn narrowed(options: QueryOptions, peer: &Support) -> Result<usize, Code> {
        let body = QueryBody::Sparql("ASK {}".into());
        let mut request = Encoded::of(&ApiEvaluate { body, position: Position::Latest, options });
        peer.narrow(&mut request).map_err(|error| error.code)?;
        Ok(request.options.len())
    }

    #[test]
    fn an_option_that_the_peer_lacks_is_dropped_or_refused() {
        let without_options = Support { calls: [(Kind::ApiEvaluate as u16, Vec::new())].into() };
        let notices = || QueryOptions { notices: true, ..QueryOptions::default() };
        assert_eq!(narrowed(notices(), &Support::current()), Ok(1));
        assert_eq!(narrowed(notices(), &without_options), Ok(0));
        let inference = QueryOptions { infer: Some(true), ..notices() };
        assert_eq!(narrowed(inference, &without_options), Err(Code::UnknownKind));
    }

    #[test]
    fn the_kinds_by_which_the_previous_release_detects_features_are_listed() {
        let listed = Support::current().calls;
        assert!([129, 154, 176].iter().all(|number| listed.contains_key(number)));
    }
}
