//! Samples of the calls about automatic repairs.

use crate::Samples;
use beam_wire::message::repairs::{
    Action, ApiRepairs, LogRepairs, LogRepairsReply, Outcome, Record, Repairs, Switch,
};
use beam_wire::message::view::Served;
use beam_wire::{Name, Range, Space, Timestamp};

pub fn add(samples: &mut Samples) {
    let name = |text| Name::new(text).unwrap();
    let serves = vec![Served { space: Space::Subject, range: Range::ALL }];
    let actions = [
        Action::RebuildLog,
        Action::RebuildView,
        Action::ReplaceVoter { spare: name("b") },
        Action::ReplaceView { spare: name("b"), serves },
        Action::BecomeSpare,
        Action::MoveLeader { to: name("b") },
    ];
    let record = |action| Record::new(Timestamp(5), name("a"), action, "why");
    let given_up = Record { outcome: Outcome::GivenUp, ..record(Action::RebuildLog) };
    let switch =
        Switch { orders: 2, paused_until: Some(Timestamp(9)), resumed: Some(Timestamp(4)) };
    samples.add(
        "all",
        Repairs { records: actions.map(record).into_iter().chain([given_up]).collect(), switch },
    );
    samples.add("one", LogRepairs { news: Repairs::default() });
    samples.add("one", LogRepairsReply { repairs: Repairs::default(), voters: [name("a")].into() });
    samples.add("one", ApiRepairs);
}
