//! The proposals that this node has accepted and not yet answered. Each class of entries waits in a
//! [`ClassQueue`] of its own.

use crate::error::LogCallError;
use beam_remote::log::pipeline::{Class, InFlight};
use beam_wire::database::bare;
use beam_wire::ids::{LogIndex, Name, Origin, Version};
use beam_wire::message::log::{BODY_BYTES_MAX, Proposal};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// The memory that a proposal takes in addition to its body.
const PROPOSAL_BYTES: usize = 128;

/// The unanswered proposals of this node, in one queue for each class. The queue also gives each
/// proposal of a client its unique origin.
pub(crate) struct Queue {
    boot: u64,
    sequence: AtomicU64,
    /// [`Queue::chosen`] has seen every copy of the proposals from this sequence number on.
    seen_from: AtomicU64,
    waiting: Arc<Waiting>,
    small: ClassQueue,
    bulk: ClassQueue,
}

/// The proposals of one class that are not passed on yet.
pub(super) struct ClassQueue {
    memory: Arc<Memory>,
    state: Mutex<State>,
    filled: Notify,
}

#[derive(Default)]
struct State {
    queued: VecDeque<Queued>,
    /// The leader to which a stream of forwarded proposals is open.
    connected_to: Option<Name>,
    /// After openraft has refused proposals, nothing is proposed before this time.
    pause_until: Option<Instant>,
}

/// A proposal without an answer yet.
pub(super) struct Queued {
    pub proposal: Proposal,
    pub forwarded: bool,
    caller: Caller,
    reserved: Reserved,
}

type Answer = Result<LogIndex, LogCallError>;

/// The callers that wait for an answer, by the sequence number of their proposal on this node.
/// Unless the proposal was forwarded here, its origin has the same number.
#[derive(Default)]
struct Waiting {
    callers: Mutex<BTreeMap<u64, oneshot::Sender<Answer>>>,
    /// The newest mark that a leader has reported in its answers to forwarded proposals.
    newest_leader_mark: AtomicU64,
}

impl Waiting {
    fn callers(&self) -> MutexGuard<'_, BTreeMap<u64, oneshot::Sender<Answer>>> {
        self.callers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends an answer. Does nothing if the caller is gone, or has its answer already.
    fn answer(&self, number: u64, answer: Answer) {
        let caller = self.callers().remove(&number);
        if let Some(caller) = caller {
            let _ = caller.send(answer);
        }
    }
}

/// A caller's registration in [`Waiting`], which is removed when this is dropped.
struct Caller {
    waiting: Arc<Waiting>,
    number: u64,
}

impl Caller {
    fn waits(&self) -> bool {
        self.waiting.callers().get(&self.number).is_some_and(|caller| !caller.is_closed())
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.waiting.callers().remove(&self.number);
    }
}

impl Queued {
    pub fn answer(self, answer: Answer) {
        self.caller.waiting.answer(self.caller.number, answer);
    }
}

impl InFlight for Queued {
    fn proposal(&self) -> Proposal {
        self.proposal.clone()
    }

    fn bytes(&self) -> usize {
        self.reserved.bytes
    }

    fn committed(self, at: Version, newest_mark: LogIndex) {
        self.caller.waiting.newest_leader_mark.fetch_max(newest_mark.0, Ordering::SeqCst);
        self.answer(Ok(at.index));
    }
}

/// The caller's end of a [`Queued`] proposal.
pub(super) struct PendingAnswer {
    pub answer: oneshot::Receiver<Answer>,
    pub deadline: Instant,
    pub bytes: usize,
}

/// Counts the bytes of all proposals that are not answered.
struct Memory {
    used_bytes: Mutex<usize>,
    limit_bytes: usize,
}

/// A part of [`Memory`], released when dropped.
struct Reserved {
    memory: Arc<Memory>,
    bytes: usize,
}

impl Memory {
    fn reserve(self: &Arc<Self>, bytes: usize) -> Result<Reserved, LogCallError> {
        let mut used = self.used_bytes.lock().unwrap_or_else(PoisonError::into_inner);
        if *used + bytes > self.limit_bytes {
            return Err(LogCallError::QueueFull {
                waiting_bytes: *used,
                limit_bytes: self.limit_bytes,
            });
        }
        *used += bytes;
        Ok(Reserved { memory: self.clone(), bytes })
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        *self.memory.used_bytes.lock().unwrap_or_else(PoisonError::into_inner) -= self.bytes;
    }
}

impl Queue {
    /// `boot` is drawn at random at each start: it makes origins unique.
    pub fn new(boot: u64, bytes_max: usize) -> Self {
        Self {
            boot,
            sequence: AtomicU64::new(0),
            seen_from: AtomicU64::new(0),
            waiting: Arc::default(),
            small: ClassQueue::new(bytes_max),
            bulk: ClassQueue::new(bytes_max),
        }
    }

    pub(super) fn of_class(&self, class: Class) -> &ClassQueue {
        match class {
            Class::Small => &self.small,
            Class::Bulk => &self.bulk,
        }
    }

    pub fn origin(&self, me: &Name) -> Origin {
        Origin { node: me.clone(), boot: self.boot, sequence: self.next_number() }
    }

    fn next_number(&self) -> u64 {
        self.sequence.fetch_add(1, Ordering::Relaxed)
    }

    /// The newest mark in the answers to forwarded proposals.
    pub(super) fn newest_leader_mark(&self) -> u64 {
        self.waiting.newest_leader_mark.load(Ordering::SeqCst)
    }

    /// Whether a client waits for an answer.
    pub(crate) fn is_waited_for(&self) -> bool {
        !self.waiting.callers().is_empty()
    }

    /// Notes that an entry with this origin is committed at `at`. If this node accepted the
    /// proposal from a client, answers that client without waiting for the leader.
    pub(crate) fn chosen(&self, me: &Name, origin: &Origin, at: LogIndex) {
        let is_own = origin.boot == self.boot && origin.node == *me;
        if is_own && origin.sequence >= self.seen_from.load(Ordering::Relaxed) {
            self.waiting.answer(origin.sequence, Ok(at));
        }
    }

    /// Notes that entries were committed whose origins this node has not seen. Any later entry may
    /// be the second copy of a proposal that waits now. So these proposals wait for the leader's
    /// answer, which names the first copy.
    pub(crate) fn missed_entries(&self) {
        self.seen_from.store(self.sequence.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    pub(super) fn push(
        &self,
        me: &Name,
        class: Class,
        mut proposal: Proposal,
        forwarded: bool,
        deadline: Instant,
    ) -> Result<PendingAnswer, LogCallError> {
        let bytes = proposal.body.len();
        if bare(&proposal.body).len() > BODY_BYTES_MAX {
            return Err(LogCallError::TooLarge { bytes });
        }
        let queue = self.of_class(class);
        let reserved = queue.memory.reserve(bytes + PROPOSAL_BYTES)?;
        let bytes = reserved.bytes;
        let number = self.next_number();
        if !forwarded || proposal.origin.is_none() {
            proposal.origin = Some(Origin { node: me.clone(), boot: self.boot, sequence: number });
        }
        let (sender, answer) = oneshot::channel();
        self.waiting.callers().insert(number, sender);
        let caller = Caller { waiting: self.waiting.clone(), number };
        queue.state().queued.push_back(Queued { proposal, forwarded, caller, reserved });
        queue.filled.notify_one();
        Ok(PendingAnswer { answer, deadline, bytes })
    }
}

impl ClassQueue {
    fn new(limit_bytes: usize) -> ClassQueue {
        let memory = Arc::new(Memory { used_bytes: Mutex::new(0), limit_bytes });
        ClassQueue { memory, state: Mutex::default(), filled: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns undecided proposals to the front of the queue.
    pub(super) fn put_back(&self, undecided: impl DoubleEndedIterator<Item = Queued>) {
        let mut state = self.state();
        for proposal in undecided.rev() {
            state.queued.push_front(proposal);
        }
        drop(state);
        self.filled.notify_one();
    }

    /// The oldest proposals whose callers still wait, up to `bytes_max` and at least one.
    pub(super) fn take(&self, bytes_max: usize) -> Vec<Queued> {
        let mut state = self.state();
        let mut taken = Vec::new();
        let mut bytes = 0;
        while let Some(next) = state.queued.front() {
            if !next.caller.waits() {
                state.queued.pop_front();
                continue;
            }
            bytes += next.reserved.bytes;
            if bytes > bytes_max && !taken.is_empty() {
                break;
            }
            taken.extend(state.queued.pop_front());
        }
        taken
    }

    /// Answers some of the queued proposals with an error.
    pub(super) fn refuse(&self, which: impl Fn(&Queued) -> bool, why: &LogCallError) {
        let refused = {
            let mut state = self.state();
            let (refused, kept): (VecDeque<_>, _) =
                state.queued.drain(..).partition(|proposal| which(proposal));
            state.queued = kept;
            refused
        };
        refused.into_iter().for_each(|proposal| proposal.answer(Err(why.clone())));
    }

    /// Waits until the queue is not empty.
    pub(super) async fn filled(&self) {
        loop {
            let filled = self.filled.notified();
            if !self.state().queued.is_empty() {
                return;
            }
            filled.await;
        }
    }

    /// Notes to which leader a stream of forwarded proposals is open.
    pub(super) fn set_connected_to(&self, leader: Option<Name>) {
        self.state().connected_to = leader;
    }

    pub(super) fn is_connected_to(&self, leader: &Name) -> bool {
        self.state().connected_to.as_ref() == Some(leader)
    }

    /// Delays further proposals until `until`, because openraft refuses them now.
    pub(super) fn pause(&self, until: Instant) {
        self.state().pause_until = Some(until);
    }

    /// Clears the pause, and returns its end.
    pub(super) fn take_pause(&self) -> Option<Instant> {
        self.state().pause_until.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::name;
    use beam_wire::error::{CallError, Code, Retry};
    use bytes::Bytes;
    use std::time::Duration;

    /// A queue, and a function that pushes a body of the given size into it, from a client or
    /// forwarded.
    fn queue(
        bytes_max: usize,
    ) -> (Queue, impl Fn(&Queue, usize, bool) -> Result<PendingAnswer, LogCallError>) {
        let push = |queue: &Queue, bytes: usize, forwarded: bool| {
            let origin = forwarded.then(|| Origin { node: name("log-or"), boot: 1, sequence: 7 });
            let proposal = Proposal { origin, body: Bytes::from(vec![0; bytes]) };
            queue.push(&name("log-va"), Class::Small, proposal, forwarded, far())
        };
        (Queue::new(9, bytes_max), push)
    }

    fn far() -> Instant {
        let env = beam_wire::env::Env::real(std::sync::Arc::new(Nowhere));
        env.now() + Duration::from_secs(3600)
    }

    struct Nowhere;

    impl beam_wire::env::Dns for Nowhere {
        fn srv<'a>(
            &'a self,
            name: &'a str,
        ) -> futures::future::BoxFuture<
            'a,
            Result<beam_wire::env::SrvAnswer, beam_wire::env::DnsError>,
        > {
            Box::pin(async move { Err(beam_wire::env::DnsError::NoSuchName(name.into())) })
        }
    }

    fn sequences(taken: &[Queued]) -> Vec<u64> {
        taken.iter().map(|queued| queued.proposal.origin.as_ref().unwrap().sequence).collect()
    }

    #[test]
    fn proposals_are_taken_in_order_up_to_a_limit_and_at_least_one() {
        let (queue, push) = queue(1 << 20);
        let _answers: Vec<_> =
            [100, 100, 5000, 100].map(|bytes| push(&queue, bytes, false).unwrap()).into();
        assert_eq!(sequences(&queue.small.take(2 * (100 + PROPOSAL_BYTES))), [0, 1]);
        assert_eq!(sequences(&queue.small.take(1000)), [2], "at least one");
        assert_eq!(sequences(&queue.small.take(1000)), [3]);
        assert_eq!(sequences(&queue.small.take(1000)), [0; 0]);
    }

    #[test]
    fn returned_proposals_come_first_and_keep_their_origin() {
        let (queue, push) = queue(1 << 20);
        let _answers: Vec<_> = [1, 1, 1].map(|bytes| push(&queue, bytes, false).unwrap()).into();
        let taken = queue.small.take(2 * (1 + PROPOSAL_BYTES));
        queue.small.put_back(taken.into_iter());
        assert_eq!(sequences(&queue.small.take(1 << 20)), [0, 1, 2]);
    }

    #[test]
    fn proposals_of_callers_that_are_gone_are_dropped() {
        let (queue, push) = queue(1 << 20);
        let gone = push(&queue, 1, false).unwrap();
        let _here = push(&queue, 1, false).unwrap();
        drop(gone);
        assert_eq!(sequences(&queue.small.take(1 << 20)), [1]);
    }

    #[test]
    fn a_full_queue_refuses_proposals_until_one_is_answered() {
        let (queue, push) = queue(2 * (50 + PROPOSAL_BYTES));
        let _first = push(&queue, 50, false).unwrap();
        let _second = push(&queue, 50, false).unwrap();
        let full = push(&queue, 50, false).err().unwrap();
        assert_eq!(CallError::from(full).code, Code::Overloaded);
        let taken = queue.small.take(1);
        assert!(push(&queue, 50, false).is_err(), "proposals in flight count");
        drop(taken);
        assert!(push(&queue, 50, false).is_ok());
    }

    #[test]
    fn a_proposal_has_the_origin_of_the_node_that_accepted_it_first() {
        let (queue, push) = queue(1 << 20);
        let _own = push(&queue, 1, false).unwrap();
        let _others = push(&queue, 1, true).unwrap();
        let taken = queue.small.take(1 << 20);
        assert_eq!(
            taken[0].proposal.origin,
            Some(Origin { node: name("log-va"), boot: 9, sequence: 0 })
        );
        assert_eq!(
            taken[1].proposal.origin,
            Some(Origin { node: name("log-or"), boot: 1, sequence: 7 })
        );
    }

    #[test]
    fn an_entry_answers_only_a_proposal_whose_earlier_copies_would_have_been_seen() {
        let ((queue, push), me) = (queue(1 << 20), name("log-va"));
        let mut before = push(&queue, 1, false).unwrap();
        queue.missed_entries();
        let mut after = push(&queue, 1, false).unwrap();
        for queued in &queue.small.take(1 << 20) {
            queue.chosen(&me, queued.proposal.origin.as_ref().unwrap(), LogIndex(7));
        }
        assert!(before.answer.try_recv().is_err());
        assert!(matches!(after.answer.try_recv(), Ok(Ok(LogIndex(7)))));
    }

    #[test]
    fn a_body_above_the_limit_is_refused_without_retry() {
        let (queue, push) = queue(usize::MAX);
        assert!(push(&queue, BODY_BYTES_MAX, false).is_ok());
        let refused: CallError = push(&queue, BODY_BYTES_MAX + 1, false).err().unwrap().into();
        assert_eq!((refused.code, refused.retry), (Code::TooLarge, Retry::Never));
    }
}
