//! All calls between nodes, and between clients and nodes.
//!
//! A call is a request, zero or more further items from the caller, zero or more replies, and an end. [`Call`] ties the types
//! together; [`Kind`] is the number of the call on the wire; [`allow`] has the permissions of each role. Nothing here depends on
//! the transport.

/// Makes a request a [`Call`] of the kind with the same name, and gives the types of its items, if it has any, and of its replies.
macro_rules! call {
    ($request:ident -> $reply:ty) => {
        call!($request, items () -> $reply);
    };
    ($request:ident, items $item:tt -> $reply:ty) => {
        impl $crate::message::Call for $request {
            const KIND: $crate::message::Kind = $crate::message::Kind::$request;
            type Item = $item;
            type Reply = $reply;
        }
    };
}

pub mod allow;
pub mod api;
pub mod backup;
pub mod condition;
pub mod config;
pub mod contain;
pub mod fragment;
pub mod health;
pub mod hello;
pub mod history;
pub mod log;
pub mod metrics;
pub mod node;
pub mod options;
pub mod ownership;
pub mod query;
pub mod raft;
pub mod scope;
pub mod search;
pub mod view;

use serde::{Serialize, de::DeserializeOwned};

macro_rules! kinds {
    ($($name:ident = $number:literal,)+) => {
        /// The number of a call on the wire. Numbers are stable: new ones are added, and none changes its meaning.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u16)]
        #[allow(missing_docs, reason = "each is documented at the request type of the same name")]
        pub enum Kind {
            $($name = $number,)+
        }

        impl Kind {
            /// All kinds.
            pub const ALL: [Kind; [$($number),+].len()] = [$(Kind::$name),+];
        }
    };
}

// 137 is retired.
kinds! {
    Hello = 1,
    LogAppend = 16,
    LogRead = 17,
    LogTail = 18,
    LogInfo = 19,
    LogDiscard = 20,
    LogStatus = 21,
    LogChange = 22,
    LogRecover = 23,
    LogFollow = 24,
    LogProve = 25,
    LogPlace = 26,
    LogWitness = 28,
    ApiHealth = 29,
    RaftPipe = 32,
    RaftVote = 33,
    RaftSnapshot = 34,
    RaftTransfer = 35,
    RaftHeartbeat = 36,
    LogContact = 40,
    ViewStatus = 48,
    ViewLookup = 49,
    ViewTerms = 50,
    ViewVerdict = 51,
    ViewCount = 52,
    ViewCopy = 53,
    ViewCheckpoint = 54,
    ViewRules = 55,
    ViewInstances = 56,
    ViewHold = 57,
    ViewDrop = 58,
    ViewVerdicts = 59,
    ViewImage = 60,
    ViewBlock = 61,
    ViewVerify = 62,
    ViewLoad = 63,
    ApiQuery = 64,
    ApiUpdate = 65,
    ApiTransact = 66,
    ApiStatus = 67,
    ApiRead = 68,
    ApiWatch = 69,
    ApiCommitted = 70,
    ApiLoad = 75,
    ApiUpdateCounted = 76,
    NodeRevocations = 80,
    NodeMetrics = 81,
    NodeRequest = 82,
    NodeSuspects = 83,
    ApiQueryScoped = 96,
    ApiUpdateScoped = 97,
    ApiGraph = 98,
    ApiMetrics = 99,
    ApiExplain = 100,
    ApiQueries = 101,
    ApiRetry = 105,
    ApiProgress = 106,
    ApiQuarantine = 107,
    ApiPlace = 108,
    ApiWatchFrom = 109,
    ViewQuery = 112,
    ViewNext = 113,
    ViewPiece = 114,
    ViewEstimate = 115,
    ViewScan = 116,
    ViewTraverse = 117,
    ViewPieceOf = 120,
    ViewProblems = 121,
    ViewPlaces = 122,
    ViewSave = 125,
    ClientClaim = 128,
    NodeKinds = 129,
    ApiQueryWith = 130,
    ApiExplainWith = 131,
    ApiUpdateWith = 132,
    ApiAddPrefixes = 133,
    ApiVersion = 134,
    ViewQueryWith = 135,
    ViewTraverseWith = 136,
    ViewErase = 138,
    LogSeal = 139,
    LogClock = 140,
    LogStamps = 141,
    ViewDifference = 142,
    ViewEffects = 143,
    ViewMarks = 144,
    ApiTransactFor = 145,
    ApiVersionAt = 146,
    ApiPast = 147,
    ApiHistory = 148,
    ApiDifference = 149,
    ApiRevert = 150,
    LogBackups = 151,
    LogBackupNote = 152,
    ApiBackups = 153,
    LogBackupDetails = 162,
    LogBackupUpdate = 163,
    ApiBackupDetails = 169,
    ViewFragment = 154,
    ViewSample = 155,
    ViewLanguages = 156,
    ViewSearch = 157,
    ViewIndexes = 158,
    ApiIndexes = 159,
    LogAppendMarked = 160,
    ViewLastWrite = 161,
    NodeConfig = 164,
}

impl Kind {
    /// The kind with this number, if it exists.
    pub fn from_number(number: u16) -> Option<Kind> {
        Kind::ALL.into_iter().find(|k| *k as u16 == number)
    }
}

/// A request, with the types of its items and replies.
pub trait Call: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The number of the call.
    const KIND: Kind;
    /// What the caller streams after the request. `()` for calls without items.
    type Item: Serialize + DeserializeOwned + Send + 'static;
    /// What the callee streams back.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
}
