//! The data model, the transport and the messages on which the SDK rests.
//!
//! These are the items that earlier versions have exported. Each is named here, so that no new
//! internal of the protocol becomes part of the SDK.

#![allow(deprecated, reason = "released programs use the old names")]

pub use beam_wire::{
    CallError, ClientRole, Code, Epoch, Fact, Identity, LogIndex, Name, Origin, Point, Position,
    Range, Retry, Role, SetHash, Space, Sum, Term, TermId, Timestamp, TransactionId, Version,
};

/// Encoding with postcard.
pub mod codec {
    pub use beam_wire::codec::{DecodeError, append, decode, encode, take, take_borrowed};
}

/// Commands.
pub mod command {
    pub use beam_wire::command::{
        AccessPath, BULK_FORMAT, Begin, Builder, Bulk, CLEARS_MAX, Command, CommandError,
        FACT_BYTES_MAX, FACTS_MAX, FORMAT, FactRef, Fence, Genesis, JOINED_BYTES_MAX,
        LIMITS_FORMAT, NewEpoch, PARTS_MAX, PIECES_MAX, Part, PartBuilder, Piece, READS_MAX,
        Rejection, SHORT_FACT_BYTES_MAX, SLOTS_LOG2, STAMP_FORMAT, Stamp, TERMS_MAX,
        TRIPLE_TERMS_MAX, TooLarge, Transact, Verdict, Writer,
    };
}

/// The environment of a node or client.
pub mod env {
    pub use beam_wire::env::{
        Control, Dns, DnsError, Ended, Env, HostError, Size, Sizes, Sockets, SrvAnswer, SrvTarget,
        Task, TaskExit, Tasks, UdpSockets, Watched,
    };

    /// DNS: resolving SRV records and host names.
    pub mod dns {
        pub use beam_wire::env::dns::{
            Dns, DnsError, Resolver, ResolverError, SrvAnswer, SrvTarget,
        };
    }

    /// Deterministic simulation.
    #[cfg(feature = "sim")]
    pub mod sim {
        pub use beam_wire::env::sim::{
            BEGINNING, Bottleneck, Link, Pause, Seeds, SimDns, SimHost, SimNet, SimWorld, Trace,
            Work, seeds,
        };
    }

    /// UDP sockets, and TCP listeners.
    pub mod sockets {
        pub use beam_wire::env::sockets::{Sockets, UdpSockets};
    }

    /// Task supervision.
    pub mod tasks {
        pub use beam_wire::env::tasks::{Ended, Task, TaskExit, Tasks, off_network};
    }

    /// An emulated WAN between UDP sockets of one process, without privileges.
    pub mod wan {
        pub use beam_wire::env::wan::{EmulatedWan, Link, Place, WanSockets};
    }
}

/// Errors of calls.
pub mod error {
    pub use beam_wire::error::{CallError, Code, Retry};
}

/// Facts (RDF quads) and the patterns that match them.
pub mod fact {
    pub use beam_wire::fact::{Fact, GraphPattern, Pattern};
}

/// The identity of a node or client.
pub mod identity {
    pub use beam_wire::identity::{
        ClientRole, Identity, IdentityError, IdentityFault, Role, RoleError,
    };
}

/// Identifiers.
pub mod ids {
    pub use beam_wire::ids::{
        Epoch, LogIndex, Name, NameError, Origin, Position, TransactionId, Version,
    };
}

/// The calls of version 0.1.0, which every later node serves.
pub mod message {
    pub use beam_wire::message::{Call, Kind};

    /// The permissions of each role.
    pub mod allow {
        pub use beam_wire::message::allow::may;
    }

    /// Calls that api nodes answer.
    pub mod api {
        pub use beam_wire::message::api::{
            ApiCommitted, ApiGraph, ApiLoad, ApiLoadReply, ApiPlace, ApiQuery, ApiRead, ApiStatus,
            ApiStatusReply, ApiTransact, ApiUpdate, ApiUpdateCounted, ApiWatch, ApiWatchFrom,
            CommittedReply, CountedOutcome, Effect, FactChange, NodeStatus, Outcome, QueryReply,
            Shape, TransactReply, WatchReply, Watched,
        };
    }

    /// What a cluster knows of its continuous backups.
    pub mod backup {
        pub use beam_wire::message::backup::{
            ApiBackups, BACKUPS_MAX, BackupReport, BackupStatus, Backups, DrillReport,
            LogBackupNote, LogBackups, Period, REPORT_EVERY,
        };
    }

    /// Writes that depend on what their caller has read before, and the calls with which a caller
    /// learns a version.
    pub mod condition {
        pub use beam_wire::message::condition::{ApiVersion, Condition, Receipt};
    }

    /// Calls that limit how many nodes one query can end, if it meets a bug.
    pub mod contain {
        pub use beam_wire::message::contain::{
            ApiProgress, ApiProgressReply, ApiQuarantine, ApiRetry, ApiRetryReply, ClaimReply,
            ClientClaim, Incident, Involvement, NODES_MAX, NodeRequest, NodeSuspects, QueryText,
            Suspect, ViewPieceOf, nodes_lost,
        };
    }

    /// Plan fragments that do more than a `Piece`, and the samples by which they are planned.
    pub mod fragment {
        pub use beam_wire::message::fragment::{
            FragmentOptions, FragmentRows, ObjectSample, ViewFragment, ViewLanguages, ViewSample,
        };
    }

    /// Whether the nodes of a cluster do their work, beyond answering.
    pub mod health {
        pub use beam_wire::message::health::{ApiHealth, ApiHealthReply, Pace};
    }

    /// The handshake.
    pub mod hello {
        pub use beam_wire::message::hello::{Greeting, Hello, Lane};
    }

    /// The past of the database.
    pub mod history {
        pub use beam_wire::message::history::{
            ApiDifference, ApiHistory, ApiPast, ApiRevert, ApiTransactFor, ApiVersionAt,
            CONFLICTS_LISTED_MAX, DifferenceReply, HISTORY_MAX, History, OnConflict, Past, Revert,
            RevertReply, Reverted, Subset, TransactionRecord,
        };
    }

    /// Calls that log nodes answer.
    pub mod log {
        pub use beam_wire::message::log::{
            Appended, AppendedMarked, Apply, BODY_BYTES_MAX, Base, CONTACT_EVERY, Change, Entries,
            Entry, EpochBegan, EpochStart, Followed, LeaderId, Lineage, LogAppend, LogAppendMarked,
            LogChange, LogChangeReply, LogClock, LogContact, LogContactReply, LogDiscard, LogEnd,
            LogFollow, LogIdentity, LogInfo, LogInfoReply, LogPlace, LogProve, LogProveReply,
            LogRead, LogRecover, LogRecoverReply, LogSeal, LogStamps, LogStatus, LogStatusReply,
            LogTail, LogWitness, LogWitnessReply, Member, MemberName, PLACES_MAX, Place, Plan,
            Promised, Proposal, Proposals, Proposed, RecoverOrder, RecoverPart, RoundTrip,
            STAMPS_MAX, Stamps, Standing, shared_up_to,
        };
    }

    /// The state and the counters of nodes, for monitoring.
    pub mod metrics {
        pub use beam_wire::message::metrics::{
            ApiMetrics, ApiMetricsReply, BOUNDS_US, CallMetrics, Histogram, NodeMetrics,
            NodeMetricsReply,
        };
    }

    /// Calls that every node answers, whatever its roles.
    pub mod node {
        pub use beam_wire::message::node::{
            NodeKinds, NodeKindsReply, NodeRevocations, NodeRevocationsReply,
        };
    }

    /// Queries and updates with options, and the other calls of the release that has settings.
    pub mod options {
        pub use beam_wire::message::options::{
            ApiAddPrefixes, ApiExplainWith, ApiQueryWith, ApiUpdateWith, Purpose, RequestOptions,
            ViewQueryWith, ViewTraverseWith,
        };
    }

    /// Queries that run inside views, their plans, and the queries of an api node.
    pub mod query {
        pub use beam_wire::message::query::{
            AdjacencyLists, ApiExplain, ApiQueries, Estimate, Operator, Piece, PieceRows,
            QueryPlan, QueryRecord, ResultChunk, Traffic, Transition, Traversal, ViewEstimate,
            ViewNext, ViewPiece, ViewQuery, ViewScan, ViewTraverse, Wanted, add_traffic,
        };
    }

    /// Raft messages between log nodes.
    pub mod raft {
        pub use beam_wire::message::raft::{
            Envelope, RaftBytes, RaftHeartbeat, RaftPipe, RaftSnapshot, RaftTransfer, RaftVote,
        };
    }

    /// Queries and updates that a client makes for somebody with fewer rights than its own, or over
    /// a dataset that their text does not name.
    pub mod scope {
        pub use beam_wire::message::scope::{
            ApiQueryScoped, ApiUpdateScoped, Dataset, GRAPHS_MAX, GraphSet, Scope,
        };
    }

    /// Searches in text indexes, and the progress of building these.
    pub mod search {
        pub use beam_wire::message::search::{
            ApiIndexes, Hit, IndexProgress, Indexes, Search, SearchReply, TextQuery,
            TextStatistics, ViewIndexes, ViewSearch,
        };
    }

    /// Calls that views answer.
    pub mod view {
        pub use beam_wire::message::view::{
            Changed, CheckpointChunk, CopiedFact, CopiedTerm, CopyChunk, Counts, DifferenceChunk,
            Effects, EntryEffect, Erased, FileBlock, FileHashes, GraphChoice, INTERVALS_MAX,
            ImageChunk, Instance, KEYS_MAX, KeyInterval, LastWrite, LookupChunk, Mark, MarkKey,
            Marks, RANGES_MAX, RangeChecksum, RangeSum, Rollback, ScanReport, Scanned, Served,
            Span, TermsChunk, VERDICTS_MAX, VerdictsChunk, ViewBlock, ViewCheckpoint, ViewCopy,
            ViewCount, ViewDifference, ViewDrop, ViewEffects, ViewErase, ViewHold, ViewImage,
            ViewInstances, ViewInstancesReply, ViewLastWrite, ViewLoad, ViewLoadReply, ViewLookup,
            ViewMarks, ViewPlace, ViewPlaces, ViewProblem, ViewProblems, ViewProblemsReply,
            ViewRules, ViewRulesReply, ViewSave, ViewState, ViewStatus, ViewStatusReply, ViewTerms,
            ViewVerdict, ViewVerdicts, ViewVerify, ViewVerifyReply,
        };
    }
}

/// The transport.
pub mod quic {
    pub use beam_wire::quic::{
        CallOptions, Caller, CheckAgain, Directory, DirectoryOptions, DiscoveryError, Endpoint,
        EndpointError, EndpointOptions, FRAME_BYTES_MAX, Handle, Incoming, ItemReader, ItemWriter,
        Lane, NobodyKnown, NodeAddress, Peer, PeerInfo, Peers, REPLY_BYTES_MAX, ReplyReader,
        ReplyWriter, Service, Target, Tls, TraceContext,
    };

    /// The client side of a call.
    pub mod call {
        pub use beam_wire::quic::call::{CallOptions, Caller, ItemWriter, ReplyReader};
    }

    /// Discovery of nodes by DNS.
    pub mod directory {
        pub use beam_wire::quic::directory::{
            Directory, DirectoryOptions, DiscoveryError, NobodyKnown, NodeAddress,
        };
    }

    /// A UDP port for QUIC connections.
    pub mod endpoint {
        pub use beam_wire::quic::endpoint::{Endpoint, EndpointError, EndpointOptions};
    }

    /// A connection, and the checked identity of its peer.
    pub mod peer {
        pub use beam_wire::quic::peer::{Peer, PeerInfo};
    }

    /// The connection pool of an endpoint.
    pub mod peers {
        pub use beam_wire::quic::peers::{Peers, Target};
    }

    /// The server side of a call.
    pub mod serve {
        pub use beam_wire::quic::serve::{Handle, Incoming, ItemReader, ReplyWriter, Service};
    }
}

/// How callers handle peers that are slow, failing or dead.
pub mod resilience {
    pub use beam_wire::resilience::{
        Backoff, Budget, BudgetOptions, Ejector, HealthOptions, HedgePolicy, Latency,
        LatencyOptions, Outcome, SlowOptions,
    };
}

/// An incremental hash of a set.
pub mod set_hash {
    pub use beam_wire::set_hash::SetHash;
}

/// The names of graphs that have a meaning of their own, and the facts in which a database keeps
/// its settings.
pub mod settings {
    use beam_wire::fact::{Fact, Pattern};
    pub use beam_wire::settings::{
        ALLOW_WARNINGS, Analyzer, DEFAULT_GRAPH, INFERENCE, Inference, ONTOLOGY_GRAPH, PREFIX,
        PREFIXES_MAX, PrefixError, RESERVED, Reserved, SETTINGS_GRAPH, SHAPES_GRAPH, SPATIAL_INDEX,
        SPATIAL_RELATIONS, TextIndex, UNION_DEFAULT_GRAPH, UNION_GRAPH, check_prefix,
        check_prefix_name,
    };

    /// The settings that change the answer of any query in version 0.1.0.
    /// [`Settings`](crate::Settings) has all of today's.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub struct QuerySettings {
        /// See [`UNION_DEFAULT_GRAPH`].
        pub is_union: bool,
        /// See [`INFERENCE`].
        pub inference: Inference,
    }

    impl QuerySettings {
        /// The patterns of the two settings.
        pub fn patterns() -> [Pattern; 2] {
            let [union, inference, ..] = beam_wire::settings::QuerySettings::patterns();
            [union, inference]
        }

        /// What the facts of those patterns say.
        pub fn of(facts: &[Fact]) -> QuerySettings {
            let beam_wire::settings::QuerySettings { is_union, inference, .. } =
                beam_wire::settings::QuerySettings::of(facts);
            QuerySettings { is_union, inference }
        }
    }
}

/// Reports of SHACL validations, and the error of a write that would break the shapes.
pub mod shacl {
    pub use beam_wire::shacl::{
        RESULTS_MAX, SH, SKIPPED, ValidationReport, ValidationResult, Violation, shown,
    };
}

/// Partitioning.
pub mod space {
    pub use beam_wire::space::{Point, Range, Space, overlay};
}

/// The old path of `SetHash`.
pub mod sum {
    pub use beam_wire::sum::Sum;
}

/// RDF terms, and their ids of fixed size.
pub mod term {
    pub use beam_wire::term::{
        DEPTH_MAX, Direction, Family, InlineValue, LOWEST_LITERAL, Term, TermError, TermId,
        Timestamp, XSD, XSD_STRING, is_label,
    };
}

/// The limit of the text of a query or an update.
pub mod text {
    pub use beam_wire::text::{TEXT_BYTES_MAX, TextTooLong};
}

/// Times and durations, and how people name a version of the database.
pub mod time {
    pub use beam_wire::time::{
        TimeError, Timestamp, When, display_duration, parse_duration, parse_seconds_or_duration,
    };
}

/// The topology.
pub mod topology {
    pub use beam_wire::topology::{
        Address, AddressRecord, Credential, Dns, Fault, Federation, InvalidAddress, Link,
        LiveTopology, Log, Node, NotReloaded, Query, RETAINED, Reloaded, SPARE_AFTER, SrvRecord,
        TTL, Topology, TopologyDns, TopologyError, TopologyFile, Verdicts, View, host_name,
        node_of_host, service_name,
    };
}
