//! The permissions of each role: one table, deny by default.

use super::Kind;
use crate::identity::{ClientRole, Identity, Role};

/// The roles that may make a call of this kind: nodes with any of these roles, and clients with this role or a higher one. The
/// `match` is exhaustive, so that a new kind does not compile without permissions.
fn callers(kind: Kind) -> (&'static [Role], Option<ClientRole>) {
    use Kind::*;
    use Role::*;
    match kind {
        Hello => (&[Log, View, Api], Some(ClientRole::Reader)),
        // Api nodes append and truncate; log nodes forward that to their leader.
        LogAppend | LogAppendMarked | LogDiscard => (&[Log, Api], Some(ClientRole::Admin)),
        // It has the epochs, and for spares the drained datacenters.
        LogStatus => (&[Log, View, Api], Some(ClientRole::Admin)),
        // Views follow; api nodes read for watchers and for the outcome of transactions.
        LogRead | LogFollow => (&[View, Api], Some(ClientRole::Admin)),
        LogTail | LogInfo | LogProve => (&[Log, View, Api], Some(ClientRole::Admin)),
        LogPlace => (&[Api], Some(ClientRole::Admin)),
        // Appenders and readers leave a log node that is cut off.
        LogContact => (&[View, Api], Some(ClientRole::Admin)),
        // Operators change members. A log node requests its own replacement, and that of a read region adds itself.
        LogChange => (&[Log], Some(ClientRole::Admin)),
        // Irreversible, so only for operators.
        LogRecover => (&[], Some(ClientRole::Admin)),
        // A false report would make a voter abstain.
        LogWitness => (&[Log], None),
        ApiHealth => (&[], Some(ClientRole::Reader)),
        // Only log nodes vote and replicate, not even operators.
        RaftPipe | RaftVote | RaftSnapshot | RaftTransfer | RaftHeartbeat => (&[Log], None),
        // Views look for replicas to copy from.
        ViewStatus | ViewProblems => (&[View, Api], Some(ClientRole::Admin)),
        // The log node of a standby also follows how far the views are.
        ViewInstances => (&[Log, View, Api], Some(ClientRole::Admin)),
        ViewLookup | ViewTerms | ViewVerdict | ViewVerdicts | ViewCount | ViewRules | ViewLoad => {
            (&[Api], Some(ClientRole::Admin))
        }
        ViewQuery | ViewNext | ViewPiece | ViewEstimate | ViewScan | ViewTraverse => (&[Api], Some(ClientRole::Admin)),
        ViewPieceOf | ViewQueryWith | ViewTraverseWith | NodeRequest | NodeKinds => (&[Api], Some(ClientRole::Admin)),
        // Every node keeps the list, so that it outlives any of them. Operators allow queries again with it.
        NodeSuspects => (&[Log, View, Api], Some(ClientRole::Admin)),
        // Log nodes begin no new log while a view has data.
        ViewPlaces => (&[Log, View, Api], Some(ClientRole::Admin)),
        ApiPlace | ApiWatchFrom => (&[], Some(ClientRole::Reader)),
        // The only call that clients serve.
        ClientClaim => (&[Api], None),
        ApiRetry | ApiProgress | ApiQuarantine => (&[], Some(ClientRole::Reader)),
        // It shows and ends the queries of other clients.
        ApiQueries => (&[], Some(ClientRole::Admin)),
        // Only operators change which ranges a node holds.
        ViewHold | ViewDrop => (&[], Some(ClientRole::Admin)),
        // For backups.
        ViewSave => (&[], Some(ClientRole::Admin)),
        // For the change feed, the history and reverts.
        ViewDifference | ViewEffects | ViewMarks | LogStamps | ViewFragment | ViewSample | ViewLastWrite
        | ViewIndexes | ViewSearch | ViewLanguages => (&[Api], Some(ClientRole::Admin)),
        LogClock => (&[Log], None),
        LogBackups | LogBackupDetails => (&[Api], Some(ClientRole::Admin)),
        // A false report would let the log be truncated, and acknowledge writes that no bucket has.
        LogBackupNote => (&[], Some(ClientRole::Admin)),
        LogBackupUpdate => (&[Log], Some(ClientRole::Admin)),
        ApiBackups | ApiBackupDetails | ApiIndexes => (&[], Some(ClientRole::Reader)),
        ApiVersionAt | ApiPast | ApiHistory | ApiDifference => (&[], Some(ClientRole::Reader)),
        // A writer could make the changes of a revert by an update, too.
        ApiTransactFor | ApiRevert => (&[], Some(ClientRole::Writer)),
        // Erasing is irreversible.
        ViewErase | LogSeal => (&[], Some(ClientRole::Admin)),
        // Api nodes copy facts for updates and watchers of any size.
        ViewCopy => (&[View, Api], Some(ClientRole::Admin)),
        // Views copy from replicas and compare checksums with them. Operators do so for backups and checks.
        ViewCheckpoint | ViewImage | ViewBlock | ViewVerify => (&[View], Some(ClientRole::Admin)),
        // Each entry has the signature of the certificate authority, so it does not matter who passes it on.
        NodeRevocations => (&[Log, View, Api], Some(ClientRole::Admin)),
        NodeMetrics => (&[Api], Some(ClientRole::Admin)),
        // The reports are a part of the status, which every client may read.
        NodeConfig => (&[Api], Some(ClientRole::Reader)),
        // No node is a client: the key of a node must not read or write data.
        ApiQuery | ApiQueryScoped | ApiExplain | ApiGraph | ApiMetrics | ApiStatus | ApiLoad | ApiRead | ApiWatch => {
            (&[], Some(ClientRole::Reader))
        }
        ApiQueryWith | ApiExplainWith | ApiVersion => (&[], Some(ClientRole::Reader)),
        ApiUpdateWith | ApiAddPrefixes => (&[], Some(ClientRole::Writer)),
        ApiUpdate | ApiUpdateCounted | ApiUpdateScoped | ApiTransact | ApiCommitted => (&[], Some(ClientRole::Writer)),
    }
}

/// Whether `caller` may make calls of this kind. A node with several roles has the permissions of all of them.
pub fn may(caller: &Identity, kind: Kind) -> bool {
    let (nodes, clients) = callers(kind);
    match caller {
        Identity::Node { roles, .. } => roles.iter().any(|role| nodes.contains(role)),
        Identity::Client { role, .. } => clients.is_some_and(|least| *role >= least),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected permissions. L V A are the node roles log, view and api; r w a the client roles reader, writer and admin.
    const TABLE: &str = "
        Hello          L V A  r w a
        LogAppend      L - A  - - a
        LogRead        - V A  - - a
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
        ViewVerify     - V -  - - a
        ViewLoad       - - A  - - a
        ApiQuery       - - -  r w a
        ApiUpdate      - - -  - w a
        ApiTransact    - - -  - w a
        ApiStatus      - - -  r w a
        ApiRead        - - -  r w a
        ApiWatch       - - -  r w a
        ApiCommitted   - - -  - w a
        ApiLoad        - - -  r w a
        ApiUpdateCounted - - - - w a
        NodeRevocations L V A - - a
        NodeMetrics    - - A  - - a
        NodeRequest    - - A  - - a
        NodeSuspects   L V A  - - a
        ApiQueryScoped - - -  r w a
        ApiUpdateScoped - - - - w a
        ApiGraph       - - -  r w a
        ApiMetrics     - - -  r w a
        ApiExplain     - - -  r w a
        ApiQueries     - - -  - - a
        ApiRetry       - - -  r w a
        ApiProgress    - - -  r w a
        ApiQuarantine  - - -  r w a
        ApiPlace       - - -  r w a
        ApiWatchFrom   - - -  r w a
        ViewQuery      - - A  - - a
        ViewNext       - - A  - - a
        ViewPiece      - - A  - - a
        ViewEstimate   - - A  - - a
        ViewScan       - - A  - - a
        ViewTraverse   - - A  - - a
        ViewPieceOf    - - A  - - a
        ViewProblems   - V A  - - a
        ViewPlaces     L V A  - - a
        ViewSave       - - -  - - a
        ClientClaim    - - A  - - -
        NodeKinds      - - A  - - a
        ApiQueryWith   - - -  r w a
        ApiExplainWith - - -  r w a
        ApiUpdateWith  - - -  - w a
        ApiAddPrefixes - - -  - w a
        ApiVersion     - - -  r w a
        ViewQueryWith  - - A  - - a
        ViewTraverseWith - - A - - a
        ViewErase      - - -  - - a
        LogSeal        - - -  - - a
        LogClock       L - -  - - -
        LogStamps      - - A  - - a
        ViewDifference - - A  - - a
        ViewEffects    - - A  - - a
        ViewMarks      - - A  - - a
        ApiTransactFor - - -  - w a
        ApiVersionAt   - - -  r w a
        ApiPast        - - -  r w a
        ApiHistory     - - -  r w a
        ApiDifference  - - -  r w a
        ApiRevert      - - -  - w a
        LogBackups     - - A  - - a
        LogBackupNote  - - -  - - a
        ApiBackups     - - -  r w a
        LogBackupDetails - - A  - - a
        LogBackupUpdate  L - -  - - a
        ApiBackupDetails - - -  r w a
        ViewFragment   - - A  - - a
        ViewSample     - - A  - - a
        ViewLanguages  - - A  - - a
        ViewSearch     - - A  - - a
        ViewIndexes    - - A  - - a
        ApiIndexes     - - -  r w a
        LogAppendMarked L - A  - - a
        ViewLastWrite  - - A  - - a
        NodeConfig     - - A  r w a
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
        for (kind, row) in Kind::ALL.into_iter().zip(rows) {
            assert_eq!(row[0], format!("{kind:?}"));
            for ((mark, caller), cell) in callers.iter().zip(&row[1..]) {
                assert_eq!(may(caller, kind), cell == mark, "{caller} calls {kind:?}");
            }
        }
    }

    #[test]
    fn a_node_with_two_roles_has_the_permissions_of_both() {
        let both = identity("spiffe://c/dc/d/node/n/role/log.view");
        assert!(may(&both, Kind::RaftVote) && may(&both, Kind::ViewCheckpoint));
        assert!(!may(&both, Kind::ApiUpdate));
    }
}
