//! What the log nodes say of a view's place, and what follows from that for the view.

use beam_remote::log::RemoteLog;
use beam_store::Progress;
use beam_wire::LogIndex;
use beam_wire::env::Env;
use beam_wire::message::log::{Base, LogIdentity, LogProveReply, Place, Standing, shared_up_to};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a log node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// How a view gets from its place to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// The log has the view's last entry, or had it before it was truncated. `is_proved` unless
    /// that rests on the index alone.
    Follow { is_proved: bool },
    /// A recovery continues the very version of the view, without its entries.
    Rebase(Base),
    /// A recovery has not kept the view's entries after `kept`. With `is_base`, it continues that
    /// version without its entries.
    GoBack { kept: LogIndex, is_base: bool },
    /// The log is another one, lacks the view's entries for no known reason, or does not answer.
    None,
}

/// The logs that have refused a view.
#[derive(Default)]
pub struct Refusers(BTreeSet<LogIdentity>);

/// Asks all log nodes.
pub async fn find_way(
    env: &Env,
    log: &RemoteLog,
    place: Place,
    progress: &Progress,
    refusers: &mut Refusers,
) -> Way {
    let (nodes, deadline) = (log.nodes(), env.now() + ANSWER_WITHIN);
    let replies =
        join_all(nodes.iter().map(|node| log.prove(&node.node, vec![place], deadline))).await;
    way(&place, progress, replies.into_iter().flatten().collect(), refusers)
}

fn way(
    place: &Place,
    progress: &Progress,
    mut replies: Vec<LogProveReply>,
    refusers: &mut Refusers,
) -> Way {
    let log_of = |reply: &LogProveReply| reply.lineage.map(|lineage| lineage.log);
    // The first log that answers has refused the view, if only for being too short. A later one may
    // just be starting.
    let is_first = refusers.0.is_empty();
    let refuses = |reply: &&LogProveReply| {
        reply.standings == [Standing::Foreign]
            || (is_first && reply.standings == [Standing::NotYet])
    };
    refusers.0.extend(replies.iter().filter(refuses).filter_map(log_of));
    let is_related = |standing: &Standing| !matches!(standing, Standing::Foreign | Standing::Newer);
    replies.retain(|reply| reply.standings.first().is_some_and(is_related));
    // Nodes of an earlier epoch may not know yet that they are superseded.
    let newest = replies.iter().map(|reply| reply.epoch).max().flatten();
    replies.retain(|reply| reply.epoch == newest);
    let Some(any) = replies.first() else { return Way::None };
    let (epoch, applied) = (place.version.epoch, place.version.index);

    let base_of = |reply: &LogProveReply| {
        let base = reply.lineage?.base?;
        // The log begins two entries after the base's version, unless it was truncated since.
        let is_untruncated = reply.first <= base.version.index.next().next();
        (base.is_in_history_of(epoch, &reply.epochs) && is_untruncated).then_some(base)
    };
    match replies.iter().find_map(base_of) {
        Some(base) if applied == base.version.index && progress.unsettled.applying.is_none() => {
            return Way::Rebase(base);
        }
        Some(base) if applied >= base.version.index => {
            return Way::GoBack { kept: base.version.index, is_base: true };
        }
        _ => {}
    }
    let kept = shared_up_to(&any.epochs, epoch);
    // The log knows only the view's place, which does not show a large transaction that is partly
    // applied.
    if let Some(kept) = kept.filter(|kept| progress.written() > applied.max(*kept)) {
        return Way::GoBack { kept, is_base: false };
    }
    let is_recovered = newest > Some(epoch);
    let said = |standing: Standing| replies.iter().any(|reply| reply.standings == [standing]);
    if said(Standing::Holds) || said(Standing::Truncated) {
        // The entry that a base stands for has no leader, and is the same wherever its epoch is.
        let mut bases = replies.iter().filter_map(|reply| reply.lineage?.base);
        let is_at_base =
            bases.any(|base| base.epoch == epoch && applied == base.version.index.next());
        // A view that an older release has written knows no leader. The log that has refused it may
        // have grown past its index since, so only another log counts: the right disks are back.
        let is_replaced =
            !refusers.0.is_empty() && log_of(any).is_some_and(|log| !refusers.0.contains(&log));
        let is_its_entry = said(Standing::Holds) && (place.leader.is_some() || is_replaced);
        return Way::Follow { is_proved: is_recovered || is_at_base || is_its_entry };
    }
    match kept {
        Some(kept) if applied > kept => Way::GoBack { kept, is_base: false },
        _ => Way::None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::message::log::{EpochStart, LeaderId, Lineage};
    use beam_wire::{Epoch, Version};

    const BASE: Base = Base {
        version: Version { epoch: Epoch(1), index: LogIndex(50) },
        epoch: Epoch(9),
        format: 2,
    };

    /// A node of epoch 1, or of epoch 9, which has kept the entries up to 50.
    fn reply(epoch: u64, standing: Standing) -> LogProveReply {
        LogProveReply {
            raft_id: 1,
            epoch: Some(Epoch(epoch)),
            epochs: Vec::from_iter(
                (epoch == 9).then_some(EpochStart { epoch: Epoch(9), kept: LogIndex(50) }),
            ),
            first: LogIndex(0),
            lineage: None,
            last_leader: None,
            members_at: None,
            standings: vec![standing],
        }
    }

    fn founded(first: u64, standing: Standing) -> LogProveReply {
        let lineage = Some(Lineage { log: LogIdentity(7), base: Some(BASE) });
        LogProveReply { first: LogIndex(first), lineage, ..reply(9, standing) }
    }

    #[test]
    fn a_view_without_a_leader_follows_once_the_log_that_refused_it_is_replaced() {
        let place = Place::of(Version { epoch: Epoch(1), index: LogIndex(60) });
        let mut refusers = Refusers::default();
        let mut of = |log, standing| {
            let lineage = Some(Lineage { log: LogIdentity(log), base: None });
            way(
                &place,
                &Progress::default(),
                vec![LogProveReply { lineage, ..reply(1, standing) }],
                &mut refusers,
            )
        };
        assert_eq!(of(7, Standing::NotYet), Way::None);
        assert_eq!(of(7, Standing::Holds), Way::Follow { is_proved: false }, "it has only grown");
        assert_eq!(of(8, Standing::NotYet), Way::None);
        assert_eq!(of(8, Standing::Holds), Way::Follow { is_proved: true });
    }

    #[test]
    fn a_base_also_continues_an_earlier_epoch_that_has_its_version() {
        let place = Place::of(Version { epoch: Epoch(1), index: LogIndex(60) });
        // Epoch 5 has kept the entries of epoch 1 up to `shared`, and epoch 9 continues version
        // 5.50.
        let of = |shared| {
            let base = Base { version: Version { epoch: Epoch(5), ..BASE.version }, ..BASE };
            let mut reply = founded(52, Standing::Lost);
            reply.lineage = Some(Lineage { log: LogIdentity(7), base: Some(base) });
            reply.epochs.insert(0, EpochStart { epoch: Epoch(5), kept: LogIndex(shared) });
            way(&place, &Progress::default(), vec![reply], &mut Refusers::default())
        };
        assert_eq!(of(50), Way::GoBack { kept: LogIndex(50), is_base: true });
        assert_eq!(of(49), Way::GoBack { kept: LogIndex(49), is_base: false });
    }

    #[test]
    fn the_newest_epoch_of_the_views_own_log_decides() {
        use Standing::*;
        let of = |index, applying: Option<u64>, replies| {
            let leader = Some(LeaderId { term: 1, raft_id: 1 });
            let place =
                Place { leader, ..Place::of(Version { epoch: Epoch(1), index: LogIndex(index) }) };
            let mut progress = Progress::default();
            progress.unsettled.applying = applying.map(LogIndex);
            way(&place, &progress, replies, &mut Refusers::default())
        };
        let go_back = |is_base| Way::GoBack { kept: LogIndex(50), is_base };
        assert_eq!(of(60, None, vec![]), Way::None);
        assert_eq!(of(60, None, vec![reply(1, Foreign), reply(1, NotYet)]), Way::None);
        assert_eq!(
            of(60, None, vec![reply(9, Foreign), reply(1, Holds)]),
            Way::Follow { is_proved: true }
        );
        assert_eq!(of(60, None, vec![reply(1, Truncated)]), Way::Follow { is_proved: false });
        assert_eq!(
            of(60, None, vec![reply(1, Holds), reply(9, Lost)]),
            go_back(false),
            "a superseded node does not count"
        );
        assert_eq!(
            of(60, None, vec![reply(9, NotYet), reply(9, Holds)]),
            Way::Follow { is_proved: true }
        );
        assert_eq!(of(50, None, vec![founded(52, Truncated)]), Way::Rebase(BASE));
        assert_eq!(
            of(50, Some(51), vec![founded(52, Truncated)]),
            go_back(true),
            "a part of entry 51 is in its rows"
        );
        assert_eq!(
            of(50, Some(51), vec![reply(9, Holds)]),
            go_back(false),
            "so it is if the log has entry 50"
        );
        assert_eq!(of(49, Some(50), vec![reply(9, Holds)]), Way::Follow { is_proved: true });
        assert_eq!(of(50, Some(51), vec![reply(1, Holds)]), Way::Follow { is_proved: true });
        assert_eq!(of(51, None, vec![founded(52, Lost)]), go_back(true));
        assert_eq!(
            of(49, None, vec![founded(52, Truncated)]),
            Way::Follow { is_proved: true },
            "it must copy"
        );
        assert_eq!(
            of(50, None, vec![founded(70, Truncated)]),
            Way::Follow { is_proved: true },
            "it is too late"
        );
    }
}
