//! Samples of the calls about the space, the turn and the vitals of nodes.

use crate::Samples;
use beam_wire::command::Release;
use beam_wire::message::metrics::Histogram;
use beam_wire::message::space::{ApiSize, NodeSpace, NodeSpaceReply, Room, Uncommitted, ViewSpace};
use beam_wire::message::turn::{NodeTurn, Standing};
use beam_wire::message::view::Served;
use beam_wire::message::vitals::{
    Ailment, ApiReady, ApiVitals, ApiVitalsReply, Counters, NodeVitals, Packets, Vitals,
};
use beam_wire::{DatabaseId, LogIndex, Name, Position, Range, Role, Space, TransactionId};
use std::time::Duration;

pub fn add(samples: &mut Samples) {
    let name = |text| Name::new(text).unwrap();
    let room = Room { free_bytes: 300, reserve_bytes: 200 };
    let id = TransactionId::new(LogIndex(5), 6);
    let uncommitted =
        vec![Uncommitted { database: DatabaseId(7), id, last: LogIndex(8), bytes: 9 }];
    let serves = vec![Served { space: Space::Subject, range: Range::ALL }];
    samples.add("one", NodeTurn);
    samples.add("unreliable", Standing::Unreliable);
    samples.add("stays", Standing::Stays(serves.clone()));
    let instances =
        vec![ViewSpace { serves, applied: LogIndex(10), database_bytes: 11, uncommitted }];
    samples.add("one", NodeSpace { database: Some(DatabaseId(7)) });
    samples.add("one", NodeSpaceReply { log: None, views: Some(room), instances });
    samples.add("one", ApiSize);
    samples.add("size", 20u64 << 30);
    samples.add("one", Release { id, up_to: LogIndex(8) });

    let second = Duration::from_secs(1);
    let ailments = [
        ("slow_disk", Ailment::SlowDisk { role: Role::Log, above: second }),
        ("stalling_disk", Ailment::StallingDisk { role: Role::View, stalls: 3, above: second }),
        ("unsaved_view", Ailment::UnsavedView(second)),
        ("nearly_full", Ailment::NearlyFull { role: Role::View, room }),
        ("lossy_link", Ailment::LossyLink { to: name("ie"), percent: 16 }),
        ("pauses", Ailment::Pauses(3)),
        ("rebuilds", Ailment::Rebuilds(2)),
        ("replicas_differ", Ailment::ReplicasDiffer(vec![name("b")])),
        ("too_little_memory", Ailment::TooLittleMemory { needed_bytes: 2, limit_bytes: 1 }),
        ("small_buffers", Ailment::SmallBuffers { granted_bytes: 1, wanted_bytes: 2 }),
        ("few_open_files", Ailment::FewOpenFiles { open: 1, limit: 2 }),
        ("frozen_files", Ailment::FrozenFiles),
    ];
    ailments.into_iter().for_each(|(label, ailment)| samples.add(label, ailment));

    let counters = Counters {
        log_syncs: Some(Histogram::default()),
        view_syncs: None,
        links: vec![(name("ie"), Packets { sent: 300, lost: 4 })],
        pauses: Histogram::default(),
        log_reopenings: 1,
        view_rebuilds: 2,
        uncommitted_bytes: 3,
    };
    let vitals = Vitals {
        node: name("a"),
        datacenter: name("va"),
        counters,
        ailments: vec![Ailment::Pauses(3)],
    };
    samples.add("one", NodeVitals);
    samples.add("one", ApiVitals);
    samples.add("one", vitals.clone());
    samples.add("one", ApiVitalsReply { nodes: vec![vitals] });
    samples.add("read", ApiReady::Read(Position::Latest));
    samples.add("write", ApiReady::Write);
}
