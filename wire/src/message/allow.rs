//! The permissions of each role. What the table of kinds does not grant is denied.

use super::Kind;
use super::kind::{About, about};
use crate::database::Grant;
use crate::error::{CallError, Code};
use crate::identity::{ClientRole, Identity};

/// Whether `caller` may make calls of this kind. A node with several roles has the permissions of
/// all of them.
pub fn may(caller: &Identity, kind: Kind) -> bool {
    let About { nodes, clients, .. } = about(kind);
    match caller {
        Identity::Node { roles, .. } => roles.iter().any(|role| nodes.contains(role)),
        Identity::Client { role, .. } => clients.is_some_and(|least| *role >= least),
    }
}

/// As [`may`], for a caller whose certificate grants these databases. The api node checks the
/// database that a call names.
///
/// # Errors
/// [`Code::Denied`], with the reason.
pub fn check(caller: &Identity, grant: &Grant, kind: Kind) -> Result<(), CallError> {
    let denied = |why: &str| {
        CallError::never(
            Code::Denied,
            format!("permission denied: {caller} may not call {kind:?}{why}"),
        )
    };
    if !may(caller, kind) {
        return Err(denied(""));
    }
    if *grant != Grant::All && needs_all_databases(grant, kind) {
        let why = format!(
            ", because its certificate is only for {grant}. Use a certificate for all databases"
        );
        return Err(denied(&why));
    }
    Ok(())
}

/// Whether a call would let a client see or change more than the databases of its grant.
fn needs_all_databases(grant: &Grant, kind: Kind) -> bool {
    match kind {
        Kind::ApiMetrics => !grant.sees_cluster(),
        // These are all calls of log nodes and views, and those that administer the cluster.
        _ => about(kind).clients == Some(ClientRole::Admin),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected permissions. L V A are the node roles log, view and api; r w a the client roles
    /// reader, writer and admin.
    const TABLE: &str = "
        Hello          L V A  r w a
        LogTail        L V A  - - a
        LogInfo        L V A  - - a
        LogDiscard     L - A  - - a
        LogStatus      L V A  - - a
        LogChange      L - -  - - a
        LogRecover     - - -  - - a
        LogFollow      - V A  - - a
        LogProve       L V A  - - a
        LogPlace       - - A  - - a
        LogWitness     L - -  - - -
        ApiHealth      - - -  r w a
        RaftPipe       L - -  - - -
        RaftVote       L - -  - - -
        RaftSnapshot   L - -  - - -
        RaftTransfer   L - -  - - -
        RaftHeartbeat  L - -  - - -
        LogContact     - V A  - - a
        ViewStatus     - V A  - - a
        ViewLookup     - - A  - - a
        ViewTerms      - - A  - - a
        ViewVerdict    - - A  - - a
        ViewCount      - - A  - - a
        ViewCopy       - V A  - - a
        ViewCheckpoint - V -  - - a
        ViewRules      - - A  - - a
        ViewInstances  L V A  - - a
        ViewHold       - - -  - - a
        ViewDrop       - - -  - - a
        ViewVerdicts   - - A  - - a
        ViewImage      - V -  - - a
        ViewBlock      - V -  - - a
        ViewCut        - V -  - - a
        ViewVerify     - V -  - - a
        ViewLoad       - - A  - - a
        ApiTransact    - - -  - w a
        ApiStatus      - - -  r w a
        ApiCommitted   - - -  - w a
        ApiLoad        - - -  r w a
        NodeRevocations L V A - - a
        NodeMetrics    - - A  - - a
        NodeRequest    - - A  - - a
        NodeSuspects   L V A  - - a
        ApiGraph       - - -  r w a
        ApiMetrics     - - -  r w a
        ApiQueries     - - -  - - a
        ApiRetry       - - -  r w a
        ApiProgress    - - -  r w a
        ApiQuarantine  - - -  r w a
        ApiPlace       - - -  r w a
        ApiWatchFrom   - - -  r w a
        ViewNext       - - A  - - a
        ViewEstimate   - - A  - - a
        ViewScan       - - A  - - a
        ViewTraverse   - - A  - - a
        ViewProblems   - V A  - - a
        ViewPlaces     L V A  - - a
        ViewSave       - - -  - - a
        ClientClaim    - - A  - - -
        NodeKinds      - - A  - - a
        ApiAddPrefixes - - -  - w a
        ApiVersion     - - -  r w a
        ViewErase      - - -  - - a
        LogSeal        - - -  - - a
        LogClock       L - -  - - -
        LogStamps      - - A  - - a
        ViewDifference - - A  - - a
        ViewEffects    - - A  - - a
        ViewMarks      - - A  - - a
        ApiVersionAt   - - -  r w a
        ApiPast        - - -  r w a
        ApiDifference  - - -  r w a
        ApiRevert      - - -  - w a
        ApiHistoryRows - - -  r w a
        ApiFindLoad    - - -  r w a
        LogBackupDetails - - A  - - a
        LogBackupUpdate  L - -  - - a
        ApiBackupDetails - - -  r w a
        ViewSample     - - A  - - a
        ViewSearch     - - A  - - a
        ViewSearchWindows - - A - - a
        ViewAllIndexes - - A  - - a
        ApiAllIndexes  - - -  r w a
        LogAppendMarked L - A  - - a
        ViewLastWrite  - - A  - - a
        NodeConfig     - - A  r w a
        NodeRenewals   L V A  - - a
        NodeOwnRenewal - - -  r w a
        NodeSpace      - - A  - - a
        NodeVitals     - - A  - - a
        NodeTurn       L V A  - - a
        ApiVitals      - - -  r w a
        LogRepairs     L V A  - - a
        LogScan        L - -  - - -
        ApiRepairs     - - -  r w a
        ApiReady       - - -  r w a
        ApiAge         - - -  r w a
        ApiSize        - - -  r w a
        ApiTransactions - - - r w a
        ApiEvaluate    - - -  r w a
        ApiPlan        - - -  r w a
        ApiModify      - - -  - w a
        ViewEvaluate   - - A  - - a
        ViewPartial    - - A  - - a
        ViewDatabases  - V A  - - a
        ApiDatabases   - - -  r w a
        ApiChangeDatabase - - - - - a
        ApiBegin       - - -  r w a
        ApiStep        - - -  - w a
        ApiKeepAlive   - - -  r w a
        ApiCommit      - - -  r w a
        ApiRollback    - - -  r w a
    ";

    fn identity(uri: &str) -> Identity {
        uri.parse().unwrap()
    }

    #[test]
    fn every_role_has_exactly_its_permissions() {
        let callers = [
            ("L", identity("spiffe://c/dc/d/node/n/role/log")),
            ("V", identity("spiffe://c/dc/d/node/n/role/view")),
            ("A", identity("spiffe://c/dc/d/node/n/role/api")),
            ("r", identity("spiffe://c/client/n/role/reader")),
            ("w", identity("spiffe://c/client/n/role/writer")),
            ("a", identity("spiffe://c/client/n/role/admin")),
        ];
        let rows: Vec<Vec<&str>> = TABLE
            .lines()
            .map(|line| line.split_whitespace().collect())
            .filter(|row: &Vec<_>| !row.is_empty())
            .collect();
        assert_eq!(rows.len(), Kind::ALL.len(), "a kind has no row in the table");
        for kind in Kind::ALL {
            let row = rows.iter().find(|row| row[0] == format!("{kind:?}")).unwrap();
            for ((mark, caller), cell) in callers.iter().zip(&row[1..]) {
                assert_eq!(may(caller, kind), cell == mark, "{caller} calls {kind:?}");
            }
        }
    }

    #[test]
    fn an_admin_of_some_databases_has_only_the_calls_of_a_writer() {
        let admin = identity("spiffe://c/client/n/role/admin");
        let writer = identity("spiffe://c/client/n/role/writer");
        let only = |name: &str| Grant::Only([name.parse().unwrap()].into());
        for kind in Kind::ALL {
            let passes = |caller, grant| check(caller, &grant, kind).is_ok();
            assert_eq!(passes(&admin, Grant::All), may(&admin, kind), "{kind:?}");
            assert_eq!(passes(&writer, Grant::All), may(&writer, kind), "{kind:?}");
            assert_eq!(passes(&writer, only("default")), may(&writer, kind), "{kind:?}");
            assert_eq!(passes(&admin, only("default")), may(&writer, kind), "{kind:?}");
            assert_eq!(
                passes(&admin, only("shop")),
                may(&writer, kind) && kind != Kind::ApiMetrics,
                "{kind:?}"
            );

            let is_of_log_or_view =
                ["Log", "Raft", "View"].iter().any(|role| format!("{kind:?}").starts_with(role));
            assert!(!(is_of_log_or_view && passes(&admin, only("shop"))), "{kind:?}");
        }
    }

    #[test]
    fn a_node_with_two_roles_has_the_permissions_of_both() {
        let both = identity("spiffe://c/dc/d/node/n/role/log.view");
        assert!(may(&both, Kind::RaftVote) && may(&both, Kind::ViewCheckpoint));
        assert!(!may(&both, Kind::ApiModify));
    }
}
