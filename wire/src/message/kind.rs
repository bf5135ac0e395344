//! The table of all kinds of calls: their numbers, which node serves them, and which peers may make
//! them.

use crate::identity::ClientRole::{self, Admin, Reader, Writer};
use crate::identity::Role;

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub struct About {
    /// What answers the call.
    pub server: Server,
    /// Nodes with any of these roles may make the call.
    pub nodes: &'static [Role],
    /// Clients with this role or a higher one may make the call.
    pub clients: Option<ClientRole>,
}

/// What answers a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    /// Every node, whatever its roles.
    Node,
    /// A client, which its api node calls back.
    Client,
    /// A log node.
    Log,
    /// A view.
    View,
    /// An api node.
    Api(Admission),
}

/// The limit of an api node against which a call counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The queue of queries.
    Query,
    /// The queue of queries, and the writes in flight.
    Update,
    /// The writes in flight.
    Write,
    /// The calls that wait for a version.
    Version,
    /// The inquiries about other requests.
    Inquiry,
    /// The calls that ask all nodes.
    Status,
    /// The operation limits itself.
    Own,
}

macro_rules! kinds {
    ($(
        $name:ident = $number:literal, $server:expr, [$($role:ident),*], $clients:expr;
    )+) => {
        /// The number of a call on the wire. Numbers are stable: new ones are added, and none
        /// changes its meaning.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u16)]
        #[allow(missing_docs, reason = "each is documented at its request type")]
        pub enum Kind {
            $($name = $number,)+
        }

        impl Kind {
            /// All kinds.
            pub const ALL: [Kind; [$($number),+].len()] = [$(Kind::$name),+];

            /// The kind with this number, if it exists.
            pub fn from_number(number: u16) -> Option<Kind> {
                match number {
                    $($number => Some(Kind::$name),)+
                    _ => None,
                }
            }
        }

        /// The row of a kind.
        pub fn about(kind: Kind) -> About {
            use Server::*;
            match kind {
                $(Kind::$name => {
                    About {
                        server: $server,
                        nodes: &[$(Role::$role),*],
                        clients: $clients,
                    }
                })+
            }
        }
    };
}

// The columns after the number are the fields of `About`. A missing number below the highest one
// may be retired, so a new call gets a higher one.
kinds! {
    Hello            =   1, Node,                    [Log, View, Api], Some(Reader);
    // Each entry has the signature of the certificate authority, so any node may pass it on.
    NodeRevocations  =  80, Node,                    [Log, View, Api], Some(Admin);
    NodeMetrics      =  81, Node,                    [Api],            Some(Admin);
    NodeRequest      =  82, Node,                    [Api],            Some(Admin);
    // Every node keeps the list, so that it outlives any of them.
    NodeSuspects     =  83, Node,                    [Log, View, Api], Some(Admin);
    NodeKinds        = 129, Node,                    [Api],            Some(Admin);
    NodeConfig       = 164, Node,                    [Api],            Some(Reader);
    // Certificates are public and signed, and only the holder of the key can use one.
    NodeRenewals     = 184, Node,                    [Log, View, Api], Some(Admin);
    NodeOwnRenewal   = 185, Node,                    [],               Some(Reader);
    NodeSpace        = 216, Node,                    [Api],            Some(Admin);
    NodeVitals       = 217, Node,                    [Api],            Some(Admin);
    NodeTurn         = 223, Node,                    [Log, View, Api], Some(Admin);

    ClientClaim      = 128, Client,                  [Api],            None;

    LogTail          =  18, Log,                     [Log, View, Api], Some(Admin);
    LogInfo          =  19, Log,                     [Log, View, Api], Some(Admin);
    LogDiscard       =  20, Log,                     [Log, Api],       Some(Admin);
    LogStatus        =  21, Log,                     [Log, View, Api], Some(Admin);
    // A log node requests its own replacement, and that of a read region adds itself.
    LogChange        =  22, Log,                     [Log],            Some(Admin);
    // A recovery is irreversible, so only operators start one.
    LogRecover       =  23, Log,                     [],               Some(Admin);
    LogFollow        =  24, Log,                     [View, Api],      Some(Admin);
    LogProve         =  25, Log,                     [Log, View, Api], Some(Admin);
    LogPlace         =  26, Log,                     [Api],            Some(Admin);
    // A false report would make a voter abstain.
    LogWitness       =  28, Log,                     [Log],            None;
    // Only log nodes vote and replicate, not even operators.
    RaftPipe         =  32, Log,                     [Log],            None;
    RaftVote         =  33, Log,                     [Log],            None;
    RaftSnapshot     =  34, Log,                     [Log],            None;
    RaftTransfer     =  35, Log,                     [Log],            None;
    RaftHeartbeat    =  36, Log,                     [Log],            None;
    LogContact       =  40, Log,                     [View, Api],      Some(Admin);
    LogRepairs       = 221, Log,                     [Log, View, Api], Some(Admin);
    LogScan          = 225, Log,                     [Log],            None;
    LogSeal          = 139, Log,                     [],               Some(Admin);
    LogClock         = 140, Log,                     [Log],            None;
    LogStamps        = 141, Log,                     [Api],            Some(Admin);
    // Log nodes forward appends to their leader.
    LogAppendMarked  = 160, Log,                     [Log, Api],       Some(Admin);
    LogBackupDetails = 162, Log,                     [Api],            Some(Admin);
    // A false report would let the log be truncated, and acknowledge writes that no bucket has.
    LogBackupUpdate  = 163, Log,                     [Log],            Some(Admin);

    ViewStatus       =  48, View,                    [View, Api],      Some(Admin);
    ViewLookup       =  49, View,                    [Api],            Some(Admin);
    ViewTerms        =  50, View,                    [Api],            Some(Admin);
    ViewVerdict      =  51, View,                    [Api],            Some(Admin);
    ViewCount        =  52, View,                    [Api],            Some(Admin);
    ViewCopy         =  53, View,                    [View, Api],      Some(Admin);
    ViewCheckpoint   =  54, View,                    [View],           Some(Admin);
    ViewRules        =  55, View,                    [Api],            Some(Admin);
    // The log node of a standby follows how far the views are.
    ViewInstances    =  56, View,                    [Log, View, Api], Some(Admin);
    // Only operators change which ranges a node holds.
    ViewHold         =  57, View,                    [],               Some(Admin);
    ViewDrop         =  58, View,                    [],               Some(Admin);
    ViewVerdicts     =  59, View,                    [Api],            Some(Admin);
    ViewImage        =  60, View,                    [View],           Some(Admin);
    ViewBlock        =  61, View,                    [View],           Some(Admin);
    ViewVerify       =  62, View,                    [View],           Some(Admin);
    ViewLoad         =  63, View,                    [Api],            Some(Admin);
    ViewNext         = 113, View,                    [Api],            Some(Admin);
    ViewEstimate     = 115, View,                    [Api],            Some(Admin);
    ViewScan         = 116, View,                    [Api],            Some(Admin);
    ViewTraverse     = 117, View,                    [Api],            Some(Admin);
    ViewProblems     = 121, View,                    [View, Api],      Some(Admin);
    // Log nodes begin no new log while a view has data.
    ViewPlaces       = 122, View,                    [Log, View, Api], Some(Admin);
    ViewSave         = 125, View,                    [],               Some(Admin);
    // Erasing is irreversible.
    ViewErase        = 138, View,                    [],               Some(Admin);
    ViewDifference   = 142, View,                    [Api],            Some(Admin);
    ViewEffects      = 143, View,                    [Api],            Some(Admin);
    ViewMarks        = 144, View,                    [Api],            Some(Admin);
    ViewSample       = 155, View,                    [Api],            Some(Admin);
    ViewSearch       = 157, View,                    [Api],            Some(Admin);
    ViewLastWrite    = 161, View,                    [Api],            Some(Admin);
    ViewEvaluate     = 173, View,                    [Api],            Some(Admin);
    ViewPartial      = 174, View,                    [Api],            Some(Admin);
    ViewCut          = 175, View,                    [View],           Some(Admin);
    ViewSearchWindows = 178, View,                   [Api],            Some(Admin);
    ViewAllIndexes   = 179, View,                    [Api],            Some(Admin);
    ViewDatabases    = 200, View,                    [View, Api],      Some(Admin);

    // No node is a client: the key of a node must not read or write data.
    ApiHealth        =  29, Api(Admission::Status),  [],               Some(Reader);
    ApiTransact      =  66, Api(Admission::Write),   [],               Some(Writer);
    ApiStatus        =  67, Api(Admission::Status),  [],               Some(Reader);
    ApiCommitted     =  70, Api(Admission::Write),   [],               Some(Writer);
    ApiLoad          =  75, Api(Admission::Status),  [],               Some(Reader);
    ApiGraph         =  98, Api(Admission::Own),     [],               Some(Reader);
    ApiMetrics       =  99, Api(Admission::Status),  [],               Some(Reader);
    // This call shows and ends the queries of other clients.
    ApiQueries       = 101, Api(Admission::Status),  [],               Some(Admin);
    ApiRetry         = 105, Api(Admission::Own),     [],               Some(Reader);
    ApiProgress      = 106, Api(Admission::Inquiry), [],               Some(Reader);
    ApiQuarantine    = 107, Api(Admission::Own),     [],               Some(Reader);
    ApiPlace         = 108, Api(Admission::Version), [],               Some(Reader);
    ApiWatchFrom     = 109, Api(Admission::Own),     [],               Some(Reader);
    ApiAddPrefixes   = 133, Api(Admission::Update),  [],               Some(Writer);
    ApiVersion       = 134, Api(Admission::Own),     [],               Some(Reader);
    ApiVersionAt     = 146, Api(Admission::Version), [],               Some(Reader);
    ApiPast          = 147, Api(Admission::Status),  [],               Some(Reader);
    ApiDifference    = 149, Api(Admission::Own),     [],               Some(Reader);
    // A writer could make the changes of a revert by an update, too.
    ApiRevert        = 150, Api(Admission::Own),     [],               Some(Writer);
    ApiBackupDetails = 169, Api(Admission::Own),     [],               Some(Reader);
    ApiEvaluate      = 170, Api(Admission::Query),   [],               Some(Reader);
    ApiPlan          = 171, Api(Admission::Query),   [],               Some(Reader);
    ApiModify        = 172, Api(Admission::Update),  [],               Some(Writer);
    ApiAllIndexes    = 180, Api(Admission::Status),  [],               Some(Reader);
    ApiHistoryRows   = 192, Api(Admission::Own),     [],               Some(Reader);
    ApiFindLoad      = 193, Api(Admission::Own),     [],               Some(Reader);
    ApiDatabases     = 201, Api(Admission::Version), [],               Some(Reader);
    ApiChangeDatabase = 202, Api(Admission::Write),  [],               Some(Admin);
    // A reader may use a transaction for queries of one version.
    ApiBegin         = 208, Api(Admission::Version), [],               Some(Reader);
    ApiStep          = 209, Api(Admission::Own),     [],               Some(Writer);
    ApiKeepAlive     = 210, Api(Admission::Own),     [],               Some(Reader);
    ApiCommit        = 211, Api(Admission::Write),   [],               Some(Reader);
    ApiRollback      = 212, Api(Admission::Own),     [],               Some(Reader);
    ApiRepairs       = 222, Api(Admission::Status),  [],               Some(Reader);
    ApiVitals        = 218, Api(Admission::Status),  [],               Some(Reader);
    ApiReady         = 219, Api(Admission::Version), [],               Some(Reader);
    ApiAge           = 226, Api(Admission::Version), [],               Some(Reader);
    ApiSize          = 224, Api(Admission::Status),  [],               Some(Reader);
    ApiTransactions  = 220, Api(Admission::Status),  [],               Some(Reader);
}
