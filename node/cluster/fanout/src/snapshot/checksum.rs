//! A checksum of the content of a version.
//!
//! The checksums that views keep include the index at which each fact was inserted, so they compare
//! replicas only. This one depends on nothing but the facts. It is the same in two databases with
//! the same facts, and before a change and after its revert.

use super::{Wanted, facts};
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::fact::GraphPattern;
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Fact, SetHash, Version};
use futures::TryStreamExt;
use std::time::Duration;

/// The first byte of a member of the hash. Those before it are used by views.
const MEMBER: u8 = 5;

/// The number of facts outside the settings, and the hash of their set. It reads all of them. Views
/// may be silent for `idle`.
pub async fn content_checksum<V: Views>(
    env: &Env,
    views: V,
    at: Version,
    idle: Duration,
) -> Result<(u64, SetHash), CallError> {
    let (mut count, mut hash) = (0, SetHash::default());
    let mut pages = facts::stream(env, views, Wanted { at, graphs: GraphPattern::Any, idle });
    while let Some(page) = pages.try_next().await? {
        for Fact { subject, predicate, object, graph } in
            page.iter().filter(|fact| !RESERVED.is_system(&fact.graph))
        {
            count += 1;
            hash += SetHash::of_parts(MEMBER, &[&subject.0, &predicate.0, &object.0, &graph.0]);
        }
    }
    Ok((count, hash))
}
