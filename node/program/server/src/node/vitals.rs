//! Samples what a node can observe of its own disks, links and process. [`Samples`] says what that
//! means.

use super::roles::{Roles, Running};
use super::{MemoryPlan, limits};
use beam_control::telemetry::vitals::{PAUSE_MIN, SAMPLE_EVERY, Samples, UNSAVED_MAX};
use beam_wire::env::Env;
use beam_wire::message::space::{NodeSpace, NodeSpaceReply};
use beam_wire::message::vitals::{Ailment, Counters, Packets};
use beam_wire::quic::Peers;
use beam_wire::{Name, Role};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How often the node looks whether it still runs.
const TICK: Duration = Duration::from_millis(250);
/// How long a sample waits for the free space. A disk that hangs is an ailment of its own.
const SPACE_WITHIN: Duration = Duration::from_millis(200);

/// Keeps the vitals of a node up to date. Never returns.
pub(super) async fn watch(
    env: Env,
    roles: Arc<Roles>,
    memory: Option<MemoryPlan>,
    listen: SocketAddr,
) {
    let (mut counters, mut samples, mut links) =
        (Counters::default(), Samples::default(), Links::default());
    let too_little_memory = memory.and_then(MemoryPlan::ailment);
    if let Some(Ailment::TooLittleMemory { needed_bytes, limit_bytes }) = too_little_memory {
        tracing::warn!(
            "this node may need {} MiB of memory, and its limit is {} MiB",
            needed_bytes >> 20,
            limit_bytes >> 20
        );
    }
    let small_buffers = if env.is_simulated() { None } else { limits::small_buffers(listen) };
    let mut was_unsaved = false;
    let mut sample_at = env.now();
    loop {
        let due = env.now() + TICK;
        env.sleep_until(due).await;
        if env.now() >= due + PAUSE_MIN {
            counters.pauses.record(env.now() - due);
        }
        if env.now() < sample_at {
            continue;
        }
        sample_at = env.now() + SAMPLE_EVERY;

        let space = env
            .timeout(SPACE_WITHIN, roles.space(NodeSpace { database: None }))
            .await
            .unwrap_or_default();
        let Running { peers, log, log_reopenings, view, .. } = roles.running().clone();
        let of_views = view.map(|view| view.vitals());
        peers.iter().for_each(|peers| links.count(peers));
        counters = Counters {
            log_syncs: log.map(|log| log.write_times()),
            view_syncs: of_views.as_ref().map(|views| views.saves.clone()),
            links: links.totals.clone().into_iter().collect(),
            pauses: counters.pauses,
            log_reopenings,
            view_rebuilds: of_views.as_ref().map_or(0, |views| views.rebuilds),
            uncommitted_bytes: space
                .instances
                .iter()
                .flat_map(|view| &view.uncommitted)
                .map(|parts| parts.bytes)
                .sum(),
        };
        samples.add(counters.clone());

        let differing = of_views
            .as_ref()
            .map(|views| views.differing.clone())
            .filter(|nodes| !nodes.is_empty());
        let unsaved = of_views
            .map(|views| views.saving_for(env.now()))
            .filter(|unsaved| *unsaved >= UNSAVED_MAX);
        if let Some(unsaved) = unsaved.filter(|_| !was_unsaved) {
            tracing::warn!(
                "the disk of the view hangs: it has saved nothing for {} s",
                unsaved.as_secs()
            );
        }
        was_unsaved = unsaved.is_some();

        let few_open_files =
            if env.is_simulated() { None } else { env.blocking(limits::few_open_files).await };
        let frozen_files =
            roles.turn.read(|turn| turn.has_frozen_files.then_some(Ailment::FrozenFiles));

        let mut vitals = roles.own_vitals();
        vitals.counters = counters.clone();
        vitals.ailments = samples.ailments();
        vitals.ailments.extend(unsaved.map(Ailment::UnsavedView));
        vitals.ailments.extend(differing.map(Ailment::ReplicasDiffer));
        vitals.ailments.extend(nearly_full(&space).chain(too_little_memory.clone()));
        vitals
            .ailments
            .extend([small_buffers.clone(), few_open_files, frozen_files].into_iter().flatten());
    }
}

fn nearly_full(space: &NodeSpaceReply) -> impl Iterator<Item = Ailment> {
    let disks = [(Role::Log, space.log), (Role::View, space.views)].into_iter();
    // Large inserts are refused a little before the reserve is reached.
    disks.filter_map(|(role, room)| {
        let room = room.filter(|room| room.for_inserts() < room.reserve_bytes / 4)?;
        Some(Ailment::NearlyFull { role, room })
    })
}

/// Adds up the packets of connections that come and go.
#[derive(Default)]
struct Links {
    /// By datacenter.
    totals: BTreeMap<Name, Packets>,
    /// By node, what its connection had counted at the last sample.
    connections: BTreeMap<Name, Packets>,
}

impl Links {
    fn count(&mut self, peers: &Peers) {
        let before = std::mem::take(&mut self.connections);
        for peer in peers.nodes() {
            let hello = &peer.info().hello;
            let Some(datacenter) = hello.datacenter.clone() else { continue };
            let (sent, lost) = peer.packets_sent_and_lost();
            // A new connection counts from zero.
            let counted = before
                .get(&hello.name)
                .filter(|counted| counted.sent <= sent && counted.lost <= lost);
            let counted = counted.copied().unwrap_or_default();

            let total = self.totals.entry(datacenter).or_default();
            total.sent += sent - counted.sent;
            total.lost += lost - counted.lost;
            self.connections.insert(hello.name.clone(), Packets { sent, lost });
        }
    }
}
