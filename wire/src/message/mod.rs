//! All calls between nodes, and between clients and nodes.
//!
//! A call is a request, zero or more further items from the caller, zero or more replies, and an
//! end. [`Call`] ties the types together; [`Kind`] is the number of the call on the wire; [`allow`]
//! has the permissions of each role. Nothing here depends on the transport.
//!
//! Each operation has one call. A call grows by [`tagged`] options, which [`request`] declares, and
//! peers name the calls and options that they [`support`] when they connect.

/// Makes a request a [`Call`] of the kind with the same name, and gives the types of its items, if
/// it has any, and of its replies.
macro_rules! call {
    ($request:ident -> $reply:ty) => {
        call!($request, items () -> $reply);
    };
    ($request:ident, items $item:tt -> $reply:ty) => {
        impl $crate::message::Call for $request {
            const KIND: $crate::message::Kind = $crate::message::Kind::$request;
            type Item = $item;
            type Reply = $reply;
        }
    };
}

pub mod age;
pub mod allow;
pub mod api;
pub mod backup;
pub mod condition;
pub mod config;
pub mod contain;
pub mod database;
pub mod fragment;
pub mod health;
pub mod hello;
pub mod history;
pub mod indexes;
pub mod kind;
pub mod loads;
pub mod log;
pub mod metrics;
pub mod node;
pub mod notice;
pub mod open;
pub mod ownership;
pub mod prefixes;
pub mod query;
pub mod raft;
pub mod repairs;
pub mod request;
pub mod scope;
pub mod search;
pub mod space;
pub mod spatial;
pub mod split;
pub mod support;
pub mod tagged;
pub mod turn;
pub mod view;
pub mod vitals;

use crate::codec::DecodeError;
use serde::{Serialize, de::DeserializeOwned};
use tagged::Tagged;

pub use kind::Kind;

/// A request, with the types of its items and replies.
pub trait Call: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The number of the call.
    const KIND: Kind;
    /// What the caller streams after the request. `()` for calls without items.
    type Item: Serialize + DeserializeOwned + Send + 'static;
    /// What the callee streams back.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// The options that differ from their defaults, ascending by tag.
    fn tagged_options(&self) -> Vec<Tagged> {
        Vec::new()
    }

    /// Sets an option. Returns false if the request has none with its tag.
    fn set_option(&mut self, _option: &Tagged) -> Result<bool, DecodeError> {
        Ok(false)
    }
}
