//! Tagged options, by which any call can grow.
//!
//! postcard cannot skip a field that it does not know. So the fields of a request never change, and
//! a list of options may follow them. A request whose options all have their defaults has no list.
//!
//! A peer that does not know a *required* option refuses the call, because it would give a wrong
//! answer without it. It serves the call without an *ignorable* one.

use super::database::{DATABASE_TAG, DatabaseKey};
use super::{Call, Kind};
use crate::{CallError, Code, codec};
use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// The room in which the fields of a small request fit.
const FIELDS_BYTES: usize = 256;

/// One option of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tagged {
    /// The number of the option within its call. It never changes its meaning.
    pub tag: u16,
    /// Whether a peer that does not know the tag must refuse the call.
    pub is_required: bool,
    /// The encoded value.
    pub value: Bytes,
}

/// A request of any kind. Transport and hedging work on this, so they are compiled once for all
/// calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encoded {
    /// The kind of the call.
    pub kind: Kind,
    /// The encoded fields.
    pub fields: Bytes,
    /// The options, ascending by tag.
    pub options: Vec<Tagged>,
}

impl Encoded {
    /// Encodes a request.
    pub fn of<C: Call>(request: &C) -> Encoded {
        let mut fields = BytesMut::with_capacity(FIELDS_BYTES);
        codec::append(request, &mut fields);
        Encoded { kind: C::KIND, fields: fields.freeze(), options: request.tagged_options() }
    }

    /// The same request for a database, as [`InDatabase`](super::database::InDatabase) encodes it.
    pub fn in_database(mut self, database: &DatabaseKey) -> Encoded {
        self.options.extend(database.tagged(self.kind));
        self
    }

    /// The request as it follows the header of its call.
    pub fn bytes(&self) -> Bytes {
        if self.options.is_empty() {
            return self.fields.clone();
        }
        [&self.fields[..], &codec::encode(&self.options)].concat().into()
    }

    /// The request, which must be of this kind.
    ///
    /// # Errors
    /// As [`decode_request`].
    pub fn decode<C: Call>(&self) -> Result<C, CallError> {
        assert_eq!(self.kind, C::KIND, "a request was decoded as another kind");
        decode_request(&self.bytes())
    }
}

/// Decodes the fields and the options of a request.
///
/// # Errors
/// `Invalid` if it is malformed, and `UnknownKind` if it has a required option that this program
/// does not know.
pub fn decode_request<C: Call>(bytes: &[u8]) -> Result<C, CallError> {
    let (mut request, rest) = codec::take::<C>(bytes)?;
    set_options(C::KIND, rest, &mut |option| request.set_option(option))?;
    Ok(request)
}

fn set_options(
    kind: Kind,
    list: &[u8],
    set: &mut dyn FnMut(&Tagged) -> Result<bool, codec::DecodeError>,
) -> Result<(), CallError> {
    if list.is_empty() {
        return Ok(());
    }
    let is_valid =
        |options: &Vec<Tagged>| !options.is_empty() && options.is_sorted_by(|a, b| a.tag < b.tag);
    let Some(options) = codec::decode(list).ok().filter(is_valid) else {
        let message =
            format!("malformed {kind:?}: {} trailing bytes are no list of options", list.len());
        return Err(CallError::never(Code::Invalid, message));
    };

    for option in &options {
        let is_known = set(option)?;
        if option.is_required && !is_known {
            return Err(unknown_option(kind, option));
        }
    }
    Ok(())
}

pub(crate) fn unknown_option(kind: Kind, option: &Tagged) -> CallError {
    if option.tag == DATABASE_TAG {
        return CallError::never(
            Code::UnknownKind,
            format!("its release has only the database `default` for {kind:?}"),
        );
    }
    CallError::never(
        Code::UnknownKind,
        format!("its release does not support option {} of {kind:?}", option.tag),
    )
}

/// Declares the options of a call, ascending by tag.
macro_rules! options {
    (
        $(#[$about:meta])+
        pub struct $name:ident {
            $($(#[doc = $doc:literal])+ $tag:literal $need:ident $field:ident: $type:ty,)+
        }
    ) => {
        $(#[$about])+
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name {
            $($(#[doc = $doc])+ pub $field: $type,)+
        }

        impl $name {
            const TAGS: &[u16] = &[$($tag),+];

            fn tagged(&self) -> Vec<Tagged> {
                let mut list = Vec::new();
                $(if self.$field != <$type>::default() {
                    let value = codec::encode(&self.$field).into();
                    list.push(Tagged { tag: $tag, is_required: options!($need), value });
                })+
                list
            }

            fn set(&mut self, option: &Tagged) -> Result<bool, codec::DecodeError> {
                match option.tag {
                    $($tag => self.$field = codec::decode(&option.value)?,)+
                    _ => return Ok(false),
                }
                Ok(true)
            }
        }
    };
    (required) => { true };
    (ignorable) => { false };
}

/// Makes calls of requests that have a field `options`.
macro_rules! calls_with_options {
    (@item) => { () };
    (@item $item:ident) => { $item };
    ($($kind:ident: $request:ident + $options:ident $(, items $item:ident)? -> $reply:ty;)+) => {
        $(impl Call for $request {
            const KIND: Kind = Kind::$kind;
            type Item = calls_with_options!(@item $($item)?);
            type Reply = $reply;

            fn tagged_options(&self) -> Vec<Tagged> {
                self.options.tagged()
            }

            fn set_option(&mut self, option: &Tagged) -> Result<bool, codec::DecodeError> {
                self.options.set(option)
            }
        })+

        /// The tags of the options that this program knows for a kind of call.
        pub(super) fn option_tags(kind: Kind) -> &'static [u16] {
            match kind {
                $(Kind::$kind => $options::TAGS,)+
                _ => &[],
            }
        }
    };
}

pub(super) use {calls_with_options, options};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::api::ApiStatus;
    use crate::message::request::{TransactOptions, TransactRequest};

    fn with_later_option<C: Call>(request: &C, is_required: bool) -> Result<C, Code> {
        let mut encoded = Encoded::of(request);
        encoded.options.push(Tagged { tag: 900, is_required, value: "of a later release".into() });
        encoded.decode().map_err(|error| error.code)
    }

    #[test]
    fn an_unknown_option_is_skipped_unless_it_is_required() {
        let options = TransactOptions {
            user: Some("ann".parse().unwrap()),
            is_user_admin: true,
            only_deletes: false,
            skips_validation: false,
        };
        let request = TransactRequest { command: "command".into(), wait: true, options };
        assert_eq!(with_later_option(&request, false), Ok(request.clone()));
        assert_eq!(with_later_option(&request, true), Err(Code::UnknownKind));

        assert_eq!(with_later_option(&ApiStatus, false), Ok(ApiStatus));
        assert_eq!(with_later_option(&ApiStatus, true), Err(Code::UnknownKind));
    }

    #[test]
    fn a_list_is_complete_and_has_each_tag_once() {
        for list in [&[0][..], &[1, 5], &[2, 5, 0, 0, 5, 0, 0], &[1, 5, 0, 0, 0]] {
            assert_eq!(
                decode_request::<ApiStatus>(list).unwrap_err().code,
                Code::Invalid,
                "{list:?}"
            );
        }
    }
}
