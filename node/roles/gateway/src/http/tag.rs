//! ETags, and the headers that name them (RFC 9110, section 8.8.3 and 13.1).
//!
//! ETags are weak: codings differ, and so may the rows that a LIMIT without ORDER BY takes. Unlike
//! the RFC, `If-Match` accepts them: they do identify the facts, and those are what a writer wants
//! to protect.

use crate::pipeline::settings_cache::{Origin, State};
use beam_wire::{Epoch, LogIndex, Version};
use hyper::HeaderMap;
use hyper::header::HeaderName;
use std::fmt;

/// Identifies a response, as `W/"VERSION-ORIGIN-GRAPH-VARIANT"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    pub state: State,
    pub resource: Resource,
    /// A hash of all else that the response depends on.
    pub variant: u64,
}

/// What was read: the hash of a graph's name, or [`Resource::DATABASE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource(u64);

impl Resource {
    /// A query may read any graph.
    pub const DATABASE: Resource = Resource(0);

    /// The graph with this IRI; none is the default graph.
    pub fn graph(iri: Option<&str>) -> Resource {
        let hash = blake3::hash(iri.unwrap_or_default().as_bytes());
        Resource(u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")))
    }
}

impl Tag {
    fn parse(text: &str) -> Option<Tag> {
        let [version, origin, resource, variant] = text.split('-').collect::<Vec<_>>()[..] else {
            return None;
        };
        let number = |hex| u64::from_str_radix(hex, 16).ok();
        let state = State { version: parse_version(version)?, origin: Origin(number(origin)?) };
        Some(Tag { state, resource: Resource(number(resource)?), variant: number(variant)? })
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tag { state: State { version, origin }, resource, variant } = self;
        write!(f, "W/\"{version}-{:x}-{:x}-{variant:x}\"", origin.0, resource.0)
    }
}

/// The value of `If-Match` or `If-None-Match`.
pub enum Tags {
    /// `*`: the resource exists.
    Any,
    /// Without quotes.
    These(Vec<String>),
}

impl Tags {
    /// Returns the tags in a header, or none if the request does not have the header.
    pub fn of(headers: &HeaderMap, name: HeaderName) -> Option<Tags> {
        headers.get(&name)?;
        let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
        let tags: Vec<&str> = lines.flat_map(|line| line.split(',')).map(str::trim).collect();
        let opaque = |tag: &&str| tag.trim_start_matches("W/").trim_matches('"').to_owned();
        Some(if tags == ["*"] { Tags::Any } else { Tags::These(tags.iter().map(opaque).collect()) })
    }

    /// Whether they name this very response.
    pub fn contains(&self, tag: Tag) -> bool {
        matches!(self, Tags::These(tags) if tags.iter().any(|known| Tag::parse(known) == Some(tag)))
    }

    /// The newest version, up to `now`, at which they show that the client has seen a resource. A
    /// bare version counts, too.
    pub fn newest(&self, resource: Resource, now: State) -> Option<Version> {
        let Tags::These(tags) = self else { return None };
        let is_of_resource = |tag: &Tag| {
            let is_either_whole = [resource, tag.resource].contains(&Resource::DATABASE);
            tag.state.origin == now.origin && (tag.resource == resource || is_either_whole)
        };
        let version = |tag: &String| {
            parse_version(tag)
                .or_else(|| Some(Tag::parse(tag).filter(is_of_resource)?.state.version))
        };
        tags.iter()
            .filter_map(version)
            .filter(|seen| seen.epoch == now.version.epoch && *seen <= now.version)
            .max()
    }
}

/// A version such as `1.42`.
pub fn parse_version(text: &str) -> Option<Version> {
    let (epoch, index) = text.split_once('.')?;
    Some(Version { epoch: Epoch(epoch.parse().ok()?), index: LogIndex(index.parse().ok()?) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::IF_MATCH;

    #[test]
    fn a_tag_counts_only_for_its_database_its_epoch_and_its_graph() {
        let state = |version, origin| State {
            version: parse_version(version).unwrap(),
            origin: Origin(origin),
        };
        let (graph, other) = (Resource::graph(Some("urn:g")), Resource::graph(None));
        let tag = |state, resource| Tag { state, resource, variant: 9 }.to_string();
        let table = [
            (tag(state("2.5", 7), graph), Some("2.5")),
            (tag(state("2.5", 7), Resource::DATABASE), Some("2.5")),
            (format!("\"x\", \"2.6\" ,{}", tag(state("2.5", 7), graph)), Some("2.6")),
            (tag(state("2.5", 7), other), None),
            (tag(state("2.5", 8), graph), None),
            (tag(state("1.5", 7), graph), None),
            (tag(state("2.11", 7), graph), None),
            (String::new(), None),
        ];
        for (header, expected) in table {
            let tags =
                Tags::of(&HeaderMap::from_iter([(IF_MATCH, header.parse().unwrap())]), IF_MATCH)
                    .unwrap();
            assert_eq!(
                tags.newest(graph, state("2.10", 7)),
                expected.and_then(parse_version),
                "{header}"
            );
        }
    }
}
