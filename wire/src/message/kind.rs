//! The table of all kinds of calls: their numbers, which node serves them, and which peers may make
//! them.

use crate::identity::ClientRole::{self, Admin, Reader, Writer};
use crate::identity::Role;

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub struct About {
    /// The newest command format of the first program that served the call.
    pub since_format: u16,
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
    /// The call that has replaced it: see [`crate::released`].
    Translated,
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
        $name:ident = $number:literal, $since:literal, $server:expr, [$($role:ident),*],
        $clients:expr;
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
                        since_format: $since,
                        server: $server,
                        nodes: &[$(Role::$role),*],
                        clients: $clients,
                    }
                })+
            }
        }
    };
}

// The columns after the number are the fields of `About`. The number 137 is retired.
kinds! {
    Hello            =   1, 1, Node,                    [Log, View, Api], Some(Reader);
    // Each entry has the signature of the certificate authority, so any node may pass it on.
    NodeRevocations  =  80, 2, Node,                    [Log, View, Api], Some(Admin);
    NodeMetrics      =  81, 2, Node,                    [Api],            Some(Admin);
    NodeRequest      =  82, 3, Node,                    [Api],            Some(Admin);
    // Every node keeps the list, so that it outlives any of them.
    NodeSuspects     =  83, 3, Node,                    [Log, View, Api], Some(Admin);
    NodeKinds        = 129, 3, Node,                    [Api],            Some(Admin);
    NodeConfig       = 164, 4, Node,                    [Api],            Some(Reader);
    // Certificates are public and signed, and only the holder of the key can use one.
    NodeRenewals     = 184, 4, Node,                    [Log, View, Api], Some(Admin);
    NodeOwnRenewal   = 185, 4, Node,                    [],               Some(Reader);
    NodeSpace        = 216, 5, Node,                    [Api],            Some(Admin);
    NodeVitals       = 217, 5, Node,                    [Api],            Some(Admin);
    NodeTurn         = 223, 5, Node,                    [Log, View, Api], Some(Admin);

    ClientClaim      = 128, 3, Client,                  [Api],            None;

    LogTail          =  18, 1, Log,                     [Log, View, Api], Some(Admin);
    LogInfo          =  19, 1, Log,                     [Log, View, Api], Some(Admin);
    LogDiscard       =  20, 1, Log,                     [Log, Api],       Some(Admin);
    LogStatus        =  21, 1, Log,                     [Log, View, Api], Some(Admin);
    // A log node requests its own replacement, and that of a read region adds itself.
    LogChange        =  22, 1, Log,                     [Log],            Some(Admin);
    // A recovery is irreversible, so only operators start one.
    LogRecover       =  23, 1, Log,                     [],               Some(Admin);
    LogFollow        =  24, 3, Log,                     [View, Api],      Some(Admin);
    LogProve         =  25, 3, Log,                     [Log, View, Api], Some(Admin);
    LogPlace         =  26, 3, Log,                     [Api],            Some(Admin);
    // A false report would make a voter abstain.
    LogWitness       =  28, 3, Log,                     [Log],            None;
    // Only log nodes vote and replicate, not even operators.
    RaftPipe         =  32, 1, Log,                     [Log],            None;
    RaftVote         =  33, 1, Log,                     [Log],            None;
    RaftSnapshot     =  34, 1, Log,                     [Log],            None;
    RaftTransfer     =  35, 1, Log,                     [Log],            None;
    RaftHeartbeat    =  36, 1, Log,                     [Log],            None;
    LogContact       =  40, 3, Log,                     [View, Api],      Some(Admin);
    LogRepairs       = 221, 5, Log,                     [Log, View, Api], Some(Admin);
    LogScan          = 225, 5, Log,                     [Log],            None;
    LogSeal          = 139, 3, Log,                     [],               Some(Admin);
    LogClock         = 140, 3, Log,                     [Log],            None;
    LogStamps        = 141, 3, Log,                     [Api],            Some(Admin);
    // Log nodes forward appends to their leader.
    LogAppendMarked  = 160, 3, Log,                     [Log, Api],       Some(Admin);
    LogBackupDetails = 162, 4, Log,                     [Api],            Some(Admin);
    // A false report would let the log be truncated, and acknowledge writes that no bucket has.
    LogBackupUpdate  = 163, 4, Log,                     [Log],            Some(Admin);

    ViewStatus       =  48, 1, View,                    [View, Api],      Some(Admin);
    ViewLookup       =  49, 1, View,                    [Api],            Some(Admin);
    ViewTerms        =  50, 1, View,                    [Api],            Some(Admin);
    ViewVerdict      =  51, 1, View,                    [Api],            Some(Admin);
    ViewCount        =  52, 1, View,                    [Api],            Some(Admin);
    ViewCopy         =  53, 1, View,                    [View, Api],      Some(Admin);
    ViewCheckpoint   =  54, 1, View,                    [View],           Some(Admin);
    ViewRules        =  55, 1, View,                    [Api],            Some(Admin);
    // The log node of a standby follows how far the views are.
    ViewInstances    =  56, 1, View,                    [Log, View, Api], Some(Admin);
    // Only operators change which ranges a node holds.
    ViewHold         =  57, 1, View,                    [],               Some(Admin);
    ViewDrop         =  58, 1, View,                    [],               Some(Admin);
    ViewVerdicts     =  59, 1, View,                    [Api],            Some(Admin);
    ViewImage        =  60, 2, View,                    [View],           Some(Admin);
    ViewBlock        =  61, 2, View,                    [View],           Some(Admin);
    ViewVerify       =  62, 1, View,                    [View],           Some(Admin);
    ViewLoad         =  63, 1, View,                    [Api],            Some(Admin);
    ViewNext         = 113, 2, View,                    [Api],            Some(Admin);
    ViewEstimate     = 115, 2, View,                    [Api],            Some(Admin);
    ViewScan         = 116, 2, View,                    [Api],            Some(Admin);
    ViewTraverse     = 117, 2, View,                    [Api],            Some(Admin);
    ViewProblems     = 121, 3, View,                    [View, Api],      Some(Admin);
    // Log nodes begin no new log while a view has data.
    ViewPlaces       = 122, 3, View,                    [Log, View, Api], Some(Admin);
    ViewSave         = 125, 3, View,                    [],               Some(Admin);
    // Erasing is irreversible.
    ViewErase        = 138, 3, View,                    [],               Some(Admin);
    ViewDifference   = 142, 3, View,                    [Api],            Some(Admin);
    ViewEffects      = 143, 3, View,                    [Api],            Some(Admin);
    ViewMarks        = 144, 3, View,                    [Api],            Some(Admin);
    ViewSample       = 155, 3, View,                    [Api],            Some(Admin);
    ViewSearch       = 157, 3, View,                    [Api],            Some(Admin);
    ViewLastWrite    = 161, 3, View,                    [Api],            Some(Admin);
    ViewEvaluate     = 173, 4, View,                    [Api],            Some(Admin);
    ViewPartial      = 174, 4, View,                    [Api],            Some(Admin);
    ViewCut          = 175, 4, View,                    [View],           Some(Admin);
    ViewSearchWindows = 178, 4, View,                   [Api],            Some(Admin);
    ViewAllIndexes   = 179, 4, View,                    [Api],            Some(Admin);
    ViewDatabases    = 200, 4, View,                    [View, Api],      Some(Admin);

    // No node is a client: the key of a node must not read or write data.
    ApiHealth        =  29, 3, Api(Admission::Status),  [],               Some(Reader);
    ApiTransact      =  66, 1, Api(Admission::Write),   [],               Some(Writer);
    ApiStatus        =  67, 1, Api(Admission::Status),  [],               Some(Reader);
    ApiCommitted     =  70, 1, Api(Admission::Write),   [],               Some(Writer);
    ApiLoad          =  75, 1, Api(Admission::Status),  [],               Some(Reader);
    ApiGraph         =  98, 2, Api(Admission::Own),     [],               Some(Reader);
    ApiMetrics       =  99, 2, Api(Admission::Status),  [],               Some(Reader);
    // This call shows and ends the queries of other clients.
    ApiQueries       = 101, 2, Api(Admission::Status),  [],               Some(Admin);
    ApiRetry         = 105, 3, Api(Admission::Own),     [],               Some(Reader);
    ApiProgress      = 106, 3, Api(Admission::Inquiry), [],               Some(Reader);
    ApiQuarantine    = 107, 3, Api(Admission::Own),     [],               Some(Reader);
    ApiPlace         = 108, 3, Api(Admission::Version), [],               Some(Reader);
    ApiWatchFrom     = 109, 3, Api(Admission::Own),     [],               Some(Reader);
    ApiAddPrefixes   = 133, 3, Api(Admission::Update),  [],               Some(Writer);
    ApiVersion       = 134, 3, Api(Admission::Own),     [],               Some(Reader);
    ApiVersionAt     = 146, 3, Api(Admission::Version), [],               Some(Reader);
    ApiPast          = 147, 3, Api(Admission::Status),  [],               Some(Reader);
    ApiDifference    = 149, 3, Api(Admission::Own),     [],               Some(Reader);
    // A writer could make the changes of a revert by an update, too.
    ApiRevert        = 150, 3, Api(Admission::Own),     [],               Some(Writer);
    ApiBackupDetails = 169, 4, Api(Admission::Own),     [],               Some(Reader);
    ApiEvaluate      = 170, 4, Api(Admission::Query),   [],               Some(Reader);
    ApiPlan          = 171, 4, Api(Admission::Query),   [],               Some(Reader);
    ApiModify        = 172, 4, Api(Admission::Update),  [],               Some(Writer);
    ApiAllIndexes    = 180, 4, Api(Admission::Status),  [],               Some(Reader);
    ApiHistoryRows   = 192, 4, Api(Admission::Own),     [],               Some(Reader);
    ApiFindLoad      = 193, 4, Api(Admission::Own),     [],               Some(Reader);
    ApiDatabases     = 201, 4, Api(Admission::Version), [],               Some(Reader);
    ApiChangeDatabase = 202, 4, Api(Admission::Write),  [],               Some(Admin);
    // A reader may use a transaction for queries of one version.
    ApiBegin         = 208, 4, Api(Admission::Version), [],               Some(Reader);
    ApiStep          = 209, 4, Api(Admission::Own),     [],               Some(Writer);
    ApiKeepAlive     = 210, 4, Api(Admission::Own),     [],               Some(Reader);
    ApiCommit        = 211, 4, Api(Admission::Write),   [],               Some(Reader);
    ApiRollback      = 212, 4, Api(Admission::Own),     [],               Some(Reader);
    ApiRepairs       = 222, 5, Api(Admission::Status),  [],               Some(Reader);
    ApiVitals        = 218, 5, Api(Admission::Status),  [],               Some(Reader);
    ApiReady         = 219, 5, Api(Admission::Version), [],               Some(Reader);
    ApiAge           = 226, 5, Api(Admission::Version), [],               Some(Reader);
    ApiSize          = 224, 5, Api(Admission::Status),  [],               Some(Reader);
    ApiTransactions  = 220, 5, Api(Admission::Status),  [],               Some(Reader);

    LogAppend        =  16, 1, Translated,              [Log, Api],       Some(Admin);
    LogRead          =  17, 1, Translated,              [View, Api],      Some(Admin);
    ApiQuery         =  64, 1, Translated,              [],               Some(Reader);
    ApiUpdate        =  65, 1, Translated,              [],               Some(Writer);
    ApiRead          =  68, 1, Translated,              [],               Some(Reader);
    ApiWatch         =  69, 1, Translated,              [],               Some(Reader);
    ApiUpdateCounted =  76, 2, Translated,              [],               Some(Writer);
    ApiQueryScoped   =  96, 2, Translated,              [],               Some(Reader);
    ApiUpdateScoped  =  97, 2, Translated,              [],               Some(Writer);
    ApiExplain       = 100, 2, Translated,              [],               Some(Reader);
    ViewQuery        = 112, 2, Translated,              [Api],            Some(Admin);
    ViewPiece        = 114, 2, Translated,              [Api],            Some(Admin);
    ViewPieceOf      = 120, 3, Translated,              [Api],            Some(Admin);
    ViewFragment     = 154, 3, Translated,              [Api],            Some(Admin);
    ApiQueryWith     = 130, 3, Translated,              [],               Some(Reader);
    ApiExplainWith   = 131, 3, Translated,              [],               Some(Reader);
    ApiUpdateWith    = 132, 3, Translated,              [],               Some(Writer);
    ViewQueryWith    = 135, 3, Translated,              [Api],            Some(Admin);
    ViewTraverseWith = 136, 3, Translated,              [Api],            Some(Admin);
    ApiTransactFor   = 145, 3, Translated,              [],               Some(Writer);
    LogBackups       = 151, 3, Translated,              [Api],            Some(Admin);
    LogBackupNote    = 152, 3, Translated,              [],               Some(Admin);
    ApiBackups       = 153, 3, Translated,              [],               Some(Reader);
    ViewLanguages    = 156, 3, Translated,              [Api],            Some(Admin);
    ViewIndexes      = 158, 3, Translated,              [Api],            Some(Admin);
    ApiIndexes       = 159, 3, Translated,              [],               Some(Reader);
    ApiHistory       = 148, 3, Translated,              [],               Some(Reader);
    ViewPackedCheckpoint = 176, 4, Translated,          [View],           Some(Admin);
    ViewLastFactWrite = 177, 4, Translated,             [Api],            Some(Admin);
}
