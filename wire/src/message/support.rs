//! The calls and options that a peer serves. It names them once, in the handshake.

use super::Kind;
use super::database::{DATABASE_TAG, takes_database};
use super::kind::about;
use super::request::option_tags;
use crate::previous_release::Release;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The newest command format of the programs that name no calls in their handshake.
const LAST_SILENT_FORMAT: u16 = 3;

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
        Support { calls }
    }

    /// The release for which replies to the peer are encoded.
    pub fn release(&self) -> Release {
        match self.has_option(Kind::Hello, PROBLEMS_TAG) {
            true => Release::Current,
            false => Release::Previous,
        }
    }

    /// What a program of version 0.1.0 knows. Its releases differ in the newest command format of
    /// their hello.
    pub fn of_released(format: u16) -> Support {
        let known = Kind::ALL
            .iter()
            .filter(|kind| about(**kind).since_format <= format.min(LAST_SILENT_FORMAT));
        Support { calls: known.map(|kind| (*kind as u16, Vec::new())).collect() }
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
