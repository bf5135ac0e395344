//! The leader's side of local reads: it renews its lease, makes statements, and sends them to all
//! members.

use super::lease::{Lease, RENEW_EVERY, STATEMENT_EVERY};
use super::messages::{Reading, Renewal, Statement};
use crate::consensus::commits::Commits;
use crate::consensus::group::Group;
use crate::consensus::leadership::Leadership;
use crate::consensus::messages::{HeartbeatBody, encode};
use crate::consensus::network::{Network, QUICK};
use crate::consensus::read_index::{Leads, position};
use crate::consensus::transfer::Transfers;
use crate::storage::store::LogStore;
use crate::types::{LogNode, Vote};
use beam_wire::codec;
use beam_wire::env::{Task, Watched};
use beam_wire::error::CallError;
use beam_wire::message::raft::RaftHeartbeat;
use beam_wire::quic::CallOptions;
use futures::stream::{FuturesUnordered, StreamExt};
use openraft::ServerState;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The number of streams over which the statements to a member rotate. A lost packet holds up its
/// stream for more than a round trip.
const STREAMS: usize = 16;
/// The pause before the streams to a member are opened again after a failure.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// The beginning or the end of local reads is logged once it has lasted this long.
const LOGGED_AFTER: Duration = Duration::from_secs(1);

/// The leader's side of local reads. Its tasks run only while this node leads.
pub(crate) struct Leader {
    pub group: Group,
    pub network: Network,
    pub store: LogStore,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
    pub commits: Arc<Commits>,
    pub term: Mutex<Term>,
}

/// The state that is reset whenever this node begins or ceases to lead.
#[derive(Default)]
pub(crate) struct Term {
    vote: Option<Vote>,
    lease: Lease,
    /// The length of the hold at the last statement.
    hold: Duration,
    /// How long promises must last to cover `hold`.
    promise: Duration,
    /// Whether the last log line said that local reads are in effect.
    logged_has_lease: bool,
    /// The last time at which `logged_has_lease` matched the real state.
    log_was_current_at: Duration,
}

impl Term {
    /// Logs when local reads have begun or ended. A short interruption, as by a lost packet or a
    /// change of members, is not logged.
    fn log_change(&mut self, has_lease: bool, now: Duration) {
        if has_lease == self.logged_has_lease || self.log_was_current_at.is_zero() {
            self.log_was_current_at = now;
        } else if now > self.log_was_current_at + LOGGED_AFTER {
            self.logged_has_lease = has_lease;
            self.log_was_current_at = now;
            match has_lease {
                true => {
                    tracing::info!(
                        "local reads are in effect: new entries are held for {} ms",
                        self.hold.as_millis()
                    )
                }
                false => {
                    tracing::warn!(
                        "local reads have ended: no majority of the voters gives promises to this \
                         leader"
                    )
                }
            }
        }
    }
}

/// The newest statement, without an echo.
type Newest = Watched<Option<Statement>>;

impl Leader {
    fn term(&self) -> MutexGuard<'_, Term> {
        self.term.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The index that a read must wait for, if this node leads under a lease. The index is only
    /// valid for reads that arrived before this call.
    pub(super) fn read_index(&self) -> Option<u64> {
        if let Some(limit) = self.group.hold.limit() {
            return Some(limit.index);
        }
        let vote = self.term().vote?;
        let Leads { last, voters } = self.leads(vote)?;
        self.store.promise(vote, Duration::ZERO)?;
        let term = self.term();
        // Read the clock after the end of the log, so that the lease covers the moment at which
        // `last` was read.
        let now = self.group.env.steady_time();
        (term.vote == Some(vote) && now < term.lease.end(self.group.id(), &voters))
            .then_some(last.index)
    }

    fn leads(&self, vote: Vote) -> Option<Leads> {
        position(&self.group, &self.store, &self.leadership)
            .filter(|position| position.vote == vote)?
            .leads
    }

    /// Runs for as long as the node does, and acts whenever it leads.
    pub async fn run(self: Arc<Self>) {
        let mut changes = self.group.changes();
        loop {
            let (vote, members, voters) = {
                let metrics = changes.current();
                let leads = metrics.state == ServerState::Leader && metrics.vote.is_committed();
                let others =
                    metrics.membership_config.nodes().filter(|(id, _)| leads && **id != metrics.id);
                let members: BTreeMap<u64, LogNode> =
                    others.map(|(id, node)| (*id, node.clone())).collect();
                (leads.then_some(metrics.vote), members, self.group.other_voters())
            };
            let witnesses = self.group.witnesses();
            let readers =
                members.keys().map(|id| (*id, voters.contains_key(id) && !witnesses.contains(id)));
            self.begin(vote, readers.collect());

            let _tasks = vote.map(|vote| self.start_tasks(vote, members));
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    fn begin(&self, vote: Option<Vote>, readers: BTreeMap<u64, bool>) {
        let mut term = self.term();
        if term.vote != vote {
            *term = Term { vote, ..Term::default() };
        }
        term.lease.set_members(readers);
    }

    fn start_tasks(self: &Arc<Self>, vote: Vote, members: BTreeMap<u64, LogNode>) -> Vec<Task> {
        let tasks = self.group.env.tasks();
        let newest = Arc::new(Newest::default());
        let mut started = vec![
            tasks.serve("log.state", self.clone().keep_making_statements(vote, newest.clone())),
        ];
        for (id, node) in members {
            started
                .push(tasks.serve("log.renew", self.clone().keep_renewing(vote, id, node.clone())));
            started.push(tasks.serve(
                "log.statements",
                self.clone().keep_sending(vote, id, node, newest.clone()),
            ));
        }
        started
    }

    /// Makes a statement with each flush, and regularly between them.
    async fn keep_making_statements(self: Arc<Self>, vote: Vote, newest: Arc<Newest>) {
        let mut flushed = self.group.raft.watch_log_progress();
        loop {
            let on_disk = flushed
                .get()
                .filter(|point| point.vote == vote)
                .and_then(|point| point.last_log_id);
            if let Some(statement) = self.make_statement(vote) {
                newest.update(|newest| *newest = Some(Statement { flushed: on_disk, ..statement }));
            }

            let pause = if self.term().hold.is_zero() { RENEW_EVERY } else { STATEMENT_EVERY };
            if let Ok(Err(_stopped)) = self.group.env.timeout(pause, flushed.changed()).await {
                return;
            }
        }
    }

    fn make_statement(&self, vote: Vote) -> Option<Statement> {
        let clock = Reading::now(&self.group.env, self.group.options.clock_error());
        let stated = self.group.hold.extend(|may_hold| {
            let leads = self.leads(vote)?;
            let until = self.statement_end(vote, &leads, clock.steady, may_hold);
            Some((leads.last, until.unwrap_or_default()))
        })?;
        Some(Statement {
            clock,
            last: stated.last.index,
            release: stated.release,
            until: stated.until,
            flushed: None,
            released: self.commits.newest(),
            echo: None,
        })
    }

    /// The `until` of a new statement: the end of the hold, but no later than the end of the lease.
    /// Returns `None` without a lease. Also updates the lengths of the hold and the promises.
    fn statement_end(
        &self,
        vote: Vote,
        leads: &Leads,
        now: Duration,
        may_hold: bool,
    ) -> Option<Duration> {
        let me = self.group.id();
        let write_time = self.store.usual_write_time();
        let mut term = self.term();
        term.hold = if may_hold {
            term.lease.hold(me, &leads.voters, write_time, now)
        } else {
            Duration::ZERO
        };
        term.promise = term.lease.promise_for(term.hold, me, &leads.voters, now);

        let is_same_term = term.vote == Some(vote);
        let leased =
            if is_same_term { term.lease.end(me, &leads.voters).checked_sub(now) } else { None };
        term.log_change(leased.is_some(), now);
        let leased = leased?;
        Some(now + self.store.promise(vote, term.hold.min(leased))?)
    }

    /// Asks one member for promises regularly. A renewal does not wait for the answer to the
    /// previous one.
    async fn keep_renewing(self: Arc<Self>, vote: Vote, id: u64, node: LogNode) {
        let env = &self.group.env;
        let mut renewals = FuturesUnordered::new();
        let mut sent_at = None;
        loop {
            if self.mark_sent_if_due(id, &mut sent_at) {
                renewals.push(self.renew(vote, id, &node));
            }
            let next = env.now() + RENEW_EVERY;
            while let Ok(Some(())) = env.timeout_at(next, renewals.next()).await {}
            env.sleep_until(next).await;
        }
    }

    /// Returns whether the [pause](Lease::pause) for a member has passed since `sent_at`. If so,
    /// sets `sent_at` to now, and the caller sends its next message.
    fn mark_sent_if_due(&self, id: u64, sent_at: &mut Option<Duration>) -> bool {
        let now = self.group.env.steady_time();
        let is_due =
            sent_at.is_none_or(|sent_at| now >= sent_at + self.term().lease.pause(id, now));
        if is_due {
            *sent_at = Some(now);
        }
        is_due
    }

    async fn renew(&self, vote: Vote, id: u64, node: &LogNode) {
        let env = &self.group.env;
        let wanted = if self.may_bind_voters(vote) { self.term().promise } else { Duration::ZERO };
        let body = encode(&HeartbeatBody::Renew(Renewal {
            vote,
            lasts: self.group.hold.request_promise(wanted),
        }));
        let call = RaftHeartbeat { envelope: self.network.envelope(&node.node, id), body };

        let asked = env.steady_time();
        let answer = self.network.ask(&node.node, &call, self.group.timers().election_max).await;
        let mut term = self.term();
        if term.vote != Some(vote) {
            return;
        }
        match answer.and_then(|answer| Ok(codec::decode(&answer.0)?)) {
            Ok(promise) => term.lease.hear(id, asked, promise, env.steady_time()),
            Err(error) => tracing::debug!("{node} has promised nothing: {error}"),
        }
    }

    /// Whether this leader may ask for promises. It must not if it is about to be replaced, or does
    /// not hear a majority, because promises would only delay its successor.
    fn may_bind_voters(&self, vote: Vote) -> bool {
        let now = self.group.env.now();
        let within = self.group.options.unheard_after();
        let is_leaving = self.leadership.has_stepped_down() || self.transfers.has_begun(&vote);
        !is_leaving && self.leadership.acks().has_majority(now, within)
    }

    async fn keep_sending(
        self: Arc<Self>,
        vote: Vote,
        id: u64,
        node: LogNode,
        newest: Arc<Newest>,
    ) {
        loop {
            if let Err(error) = self.send_on_one_connection(vote, id, &node, &newest).await {
                tracing::debug!("statements to {node} have failed: {error}");
            }
            self.group.env.sleep(RETRY_AFTER).await;
        }
    }

    async fn send_on_one_connection(
        &self,
        vote: Vote,
        id: u64,
        node: &LogNode,
        newest: &Newest,
    ) -> Result<(), CallError> {
        let peer = self.network.peer(&node.node, QUICK).await?;
        let body = encode(&HeartbeatBody::Statements(vote));
        let open = RaftHeartbeat { envelope: self.network.envelope(&node.node, id), body };
        let mut calls = Vec::new();
        for _ in 0..STREAMS {
            calls.push(peer.call(&open, CallOptions::default()).await?);
        }

        let mut seen = None;
        let mut sent_at = None;
        let mut next_stream = 0;
        loop {
            let statement =
                newest.wait_for(|newest| if *newest == seen { None } else { *newest }).await;
            seen = Some(statement);
            if self.mark_sent_if_due(id, &mut sent_at) {
                let echo = self.term().lease.echo(id);
                calls[next_stream].send(&encode(&Statement { echo, ..statement })).await?;
                next_stream = (next_stream + 1) % STREAMS;
            }
        }
    }
}
