//! The settings of a log node, and what they mean to openraft.

use super::timers::{MISSED_AFTER_HALVES, TimerSettings, Timers};
use crate::recovery::new_epoch::AnnouncementBody;
use crate::storage::options::StoreOptions;
use crate::types::LogNode;
use beam_wire::error::CallError;
use beam_wire::identity::Identity;
use beam_wire::ids::Name;
use beam_wire::topology::LiveTopology;
use openraft::{Config, ConfigError, SnapshotPolicy};
use std::sync::Arc;
use std::time::Duration;

/// How long a member may take to install a snapshot, which is small. Its disk may stall.
const SNAPSHOT_WITHIN: Duration = Duration::from_secs(5);

/// Decides whether a caller may propose an entry, given its body.
pub type MayPropose = dyn Fn(&Identity, &[u8]) -> Result<(), CallError> + Send + Sync;

/// The rule for proposals. The log itself knows nothing of bodies.
#[derive(Clone)]
pub struct Admission(pub Arc<MayPropose>);

impl std::fmt::Debug for Admission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Admission")
    }
}

/// The identity and the settings of a log node.
#[derive(Clone, Debug)]
pub struct LogOptions {
    pub cluster: Name,
    pub node: Name,
    pub datacenter: Name,
    /// The log nodes of the topology that may vote, in its order: they are the first members of a
    /// new or a restored log.
    pub members: Vec<LogNode>,
    /// The topology as it changes while the node runs (default: none). It replaces `members` and
    /// `preferred`: see [`super::layout`].
    pub topology: Option<LiveTopology>,
    /// The timers that the topology sets. The others are derived from the measured round trips: see
    /// [`super::timers`].
    pub timer_settings: TimerSettings,
    /// Whether log nodes answer reads of the latest version without asking one another.
    pub local_reads: bool,
    /// How far the wall clock may be from the true time (default: it is not used for local reads).
    /// `topology` replaces it.
    pub clock_error: Option<Duration>,
    /// The interval at which this node expects keepalives from a leader. When it leads, it may send
    /// its own more often.
    pub keepalive: Duration,
    /// Every proposal is answered within this time, if only with an error (default: 5 s).
    pub append_timeout: Duration,
    /// The limit of the append queue (default: 64 MiB; a longer queue only hides overload).
    pub queue_bytes_max: usize,
    /// The datacenter where the leader should be.
    pub preferred: Option<Name>,
    /// How long a voter of the preferred datacenter must have been healthy before leadership is
    /// transferred to it (default: 5 s).
    pub stable_for: Duration,
    /// Once the log takes more than this on disk, truncation no longer waits for members that lag
    /// (default: no limit).
    pub hold_bytes: u64,
    /// The body of the entry with which an epoch begins (default: a line of text).
    pub begin_body: AnnouncementBody,
    /// The command format that the first entry of a log puts in force, given its body (default:
    /// none).
    pub first_format: fn(&[u8]) -> Option<u16>,
    /// Which entries a caller may propose (default: all).
    pub admission: Admission,
    /// How the log is stored.
    pub store: StoreOptions,
}

impl LogOptions {
    pub fn new(cluster: Name, node: Name, datacenter: Name, members: Vec<LogNode>) -> Self {
        Self {
            store: StoreOptions::new(cluster.clone()),
            cluster,
            node,
            datacenter,
            members,
            topology: None,
            timer_settings: TimerSettings::default(),
            local_reads: false,
            clock_error: None,
            keepalive: Timers::default().keepalive,
            append_timeout: Duration::from_secs(5),
            queue_bytes_max: 64 << 20,
            preferred: None,
            stable_for: Duration::from_secs(5),
            hold_bytes: u64::MAX,
            begin_body: |epoch, kept| format!("begin {epoch} {kept}").into(),
            first_format: |_| None,
            admission: Admission(Arc::new(|_, _| Ok(()))),
        }
    }

    /// The log nodes of the topology except this one.
    pub(crate) fn others(&self) -> Vec<LogNode> {
        self.layout().log_nodes.into_iter().filter(|member| member.node != self.node).collect()
    }

    pub(crate) fn clock_error(&self) -> Option<Duration> {
        self.topology.as_ref().map_or(self.clock_error, |topology| topology.get().log.clock_error)
    }

    /// The silence after which a follower misses its leader, unless leaders have lately paused for
    /// longer.
    pub(crate) fn missed_after(&self) -> Duration {
        self.keepalive * MISSED_AFTER_HALVES / 2
    }

    /// The silence after which a leader counts a member as unheard. By then, the acknowledgements
    /// of at least five keepalives were lost.
    pub(crate) fn unheard_after(&self) -> Duration {
        self.keepalive * 11 / 2
    }

    pub(crate) fn openraft(&self, timers: Timers) -> Result<Config, ConfigError> {
        let ms = |d: Duration| d.as_millis() as u64;
        let config = Config {
            cluster_name: self.cluster.to_string(),
            heartbeat_interval: ms(timers.heartbeat),
            election_timeout_min: ms(timers.election_min),
            election_timeout_max: ms(timers.election_max),
            // A restarted leader would stand for election at once, also if it must abstain.
            enable_leader_restore: Some(false),
            // A node that comes back does not disturb a healthy leader.
            enable_pre_vote: Some(true),
            // A snapshot takes a round trip, and a flush at the member.
            install_snapshot_timeout: ms(SNAPSHOT_WITHIN.max(timers.election_max * 4)),
            // A leader steps down when it has lost its quorum, but not as soon as one answer times
            // out, which is what openraft would do: see `step_down`.
            quorum_loss_probe_interval: None,
            // Only a truncation removes entries.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            replication_lag_threshold: u64::MAX,
            // The store limits requests by bytes before this does.
            max_payload_entries: 1024,
            api_batch_capacity: Some(4096),
            api_batch_linger_ms: Some(0),
            ..Config::default()
        };
        config.validate()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options() -> LogOptions {
        let name = |text: &str| Name::new(text).unwrap();
        let member = LogNode { node: name("log-va"), datacenter: name("va") };
        LogOptions::new(name("beam"), name("log-va"), name("va"), vec![member])
    }

    #[test]
    fn defaults_are_consistent_and_safe() {
        let timers = Timers::default();
        let config = options().openraft(timers).unwrap();
        assert_eq!(config.enable_leader_restore, Some(false));
        assert_eq!(config.enable_pre_vote, Some(true));
        assert_eq!(config.snapshot_policy, SnapshotPolicy::Never);
        // An idle leader's newest answer is as old as a heartbeat and a round trip.
        let longest_round_trip = Duration::from_millis(130);
        assert!(timers.heartbeat > longest_round_trip);
        assert!(timers.election_max > timers.heartbeat + longest_round_trip);
    }

    #[test]
    fn contradicting_options_are_refused() {
        let timers = Timers { heartbeat: Duration::from_millis(500), ..Timers::default() };
        assert!(options().openraft(timers).is_err());
    }
}
