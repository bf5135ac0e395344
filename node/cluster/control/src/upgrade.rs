//! Upgrades the command format of a running cluster, once every node can read the new one.
//!
//! An entry of the log puts a format in force, at the same index for all views; a view that cannot
//! read it stops there. So first every node that DNS names, and every member of the log, is asked
//! for the newest format that it reads. Nodes report it in the hello of each new connection. The
//! views know the format in force, because they read it in the log.

mod text;

use beam_remote::log::RemoteLog;
use beam_wire::command::Command;
use beam_wire::database::Erasure;
use beam_wire::env::Env;
use beam_wire::message::view::{ViewRules, ViewRulesReply};
use beam_wire::quic::{Directory, Lane, Peers};
use beam_wire::{CallError, ClientRole, Code, Identity, Name, Role, Version};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long a node may take to respond.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// What the nodes reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The newest format that each node reads, or why that is unknown.
    pub reads: BTreeMap<Name, Result<u16, String>>,
    /// The format in force, as the most recent view knows it.
    pub in_force: Option<u16>,
}

/// Why a format is not put in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeRefused {
    /// No view reports the format in force.
    InForceUnknown,
    /// The format in force is as new, or newer.
    NotNewer {
        /// The format in force.
        in_force: u16,
    },
    /// Formats are upgraded one at a time.
    Skips {
        /// The format in force.
        in_force: u16,
    },
    /// Some nodes cannot read the format: their views would stop.
    Older {
        /// The nodes, and the newest format that each reads.
        nodes: Vec<(Name, u16)>,
    },
    /// Some nodes do not respond, and may be too old.
    Unreachable {
        /// The nodes, and why they did not answer.
        nodes: Vec<(Name, String)>,
    },
}

/// Asks every node.
pub async fn survey(env: &Env, peers: &Peers, directory: &Directory, log: &RemoteLog) -> Survey {
    let mut addresses = BTreeMap::new();
    for role in [Role::Log, Role::View, Role::Api] {
        addresses.extend(
            directory.nodes_everywhere(role).into_iter().map(|node| (node.node.clone(), node)),
        );
    }
    let mut survey = Survey::default();
    let deadline = env.now() + NODE_TIMEOUT;
    // Members that DNS does not name any more may return.
    let infos = join_all(log.nodes().iter().map(|node| log.info(&node.node, deadline))).await;
    for member in infos.into_iter().flatten().flat_map(|info| info.members) {
        if !addresses.contains_key(&member.node) {
            survey.reads.insert(member.node, Err("DNS does not name it".into()));
        }
    }
    let asked = join_all(addresses.into_iter().map(|(name, node)| async move {
        let asking = async {
            let peer = peers.peer(&node.target(), Lane::Calls).await?;
            let hello = &peer.info().hello;
            let rules: Option<ViewRulesReply> =
                match hello.roles.iter().any(|role| *role == Role::View.to_string()) {
                    true => Some(peer.ask(&ViewRules, deadline).await?),
                    false => None,
                };
            Ok::<_, CallError>((hello.format, rules))
        };
        (name, env.timeout_at(deadline, asking).await.unwrap_or_else(|_| Err(timed_out())))
    }))
    .await;
    let mut most_recent = None;
    for (name, answer) in asked {
        let reads = match answer {
            Ok((reads, rules)) => {
                if let Some(ViewRulesReply { at, format: Some(format) }) = rules {
                    most_recent = most_recent.max(Some((at, format)));
                }
                Ok(reads)
            }
            Err(e) => Err(e.to_string()),
        };
        survey.reads.insert(name, reads);
    }
    survey.in_force = most_recent.map(|(_, format)| format);
    survey
}

fn timed_out() -> CallError {
    let message = format!("it did not respond within {} s", NODE_TIMEOUT.as_secs());
    CallError::elsewhere(Code::Unavailable, message)
}

/// Whether a format may be put in force.
pub fn decide(survey: &Survey, wanted: u16) -> Result<(), UpgradeRefused> {
    let in_force = survey.in_force.ok_or(UpgradeRefused::InForceUnknown)?;
    if wanted <= in_force {
        return Err(UpgradeRefused::NotNewer { in_force });
    }
    if wanted - in_force > 1 {
        return Err(UpgradeRefused::Skips { in_force });
    }
    let known =
        survey.reads.iter().filter_map(|(name, reads)| Some((name.clone(), *reads.as_ref().ok()?)));
    let older: Vec<(Name, u16)> = known.filter(|(_, reads)| *reads < wanted).collect();
    if !older.is_empty() {
        return Err(UpgradeRefused::Older { nodes: older });
    }
    let unknown = survey
        .reads
        .iter()
        .filter_map(|(name, reads)| Some((name.clone(), reads.as_ref().err()?.clone())));
    let unreachable: Vec<(Name, String)> = unknown.collect();
    if unreachable.is_empty() {
        Ok(())
    } else {
        Err(UpgradeRefused::Unreachable { nodes: unreachable })
    }
}

impl UpgradeRefused {
    /// Whether an operator may force the upgrade.
    pub fn can_be_forced(&self) -> bool {
        matches!(self, UpgradeRefused::Older { .. } | UpgradeRefused::Unreachable { .. })
    }
}

/// The size of the largest body that is checked, in bytes. An upgrade, an epoch or an erasure takes
/// less, compressed or not.
const CHECKED_BYTES_MAX: usize = 64;

/// Whether a log node that reads formats up to `reads` accepts an entry from a caller. Views read
/// nothing but the log, so they cannot know who proposed an upgrade. An epoch is begun by the log
/// itself, and never proposed.
///
/// # Errors
/// If the entry must not be proposed, or not by this caller.
pub fn may_propose(caller: &Identity, body: &[u8], reads: u16) -> Result<(), CallError> {
    if body.len() > CHECKED_BYTES_MAX {
        return Ok(());
    }
    let denied =
        |why: String| Err(CallError::never(Code::Denied, format!("permission denied: {why}")));
    if Erasure::of(body).is_some() && caller.client_role() != Some(ClientRole::Admin) {
        return denied(format!("{caller} may not erase, only an admin"));
    }
    match Command::decode(body) {
        Ok(Command::Begin(_)) => {
            denied("only a recovery or a restore of the log begins an epoch".into())
        }
        Ok(Command::Upgrade(_)) if caller.client_role() != Some(ClientRole::Admin) => {
            denied(format!("{caller} may not upgrade the command format, only an admin"))
        }
        Ok(Command::Upgrade(format)) if format > reads => denied(format!(
            "this log node reads command formats up to {reads}, not {format}: install a newer \
             beam on it first"
        )),
        _ => Ok(()),
    }
}

/// Puts a format in force. Doing so twice changes nothing.
pub async fn upgrade(
    log: &RemoteLog,
    wanted: u16,
    deadline: Instant,
) -> Result<Version, CallError> {
    let versions = log.append(vec![Command::Upgrade(wanted).encode()], deadline).await?;
    Ok(versions[0])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::testing::name;
    use beam_wire::command::NewEpoch;
    use beam_wire::database::DatabaseId;
    use beam_wire::{Epoch, LogIndex};

    #[test]
    fn a_format_is_put_in_force_once_all_nodes_read_it() {
        let of = |in_force, reads: &[(&str, Result<u16, &str>)]| Survey {
            in_force,
            reads: reads.iter().map(|(n, r)| (name(n), r.map_err(str::to_owned))).collect(),
        };
        let new = [("a", Ok(2)), ("b", Ok(3))];
        assert_eq!(decide(&of(Some(1), &new), 2), Ok(()));
        assert_eq!(decide(&of(None, &new), 2), Err(UpgradeRefused::InForceUnknown));
        assert_eq!(decide(&of(Some(2), &new), 2), Err(UpgradeRefused::NotNewer { in_force: 2 }));
        assert_eq!(decide(&of(Some(2), &new), 1), Err(UpgradeRefused::NotNewer { in_force: 2 }));
        assert_eq!(decide(&of(Some(1), &new), 3), Err(UpgradeRefused::Skips { in_force: 1 }));
        let older = decide(&of(Some(1), &[("a", Ok(1)), ("b", Err("gone"))]), 2).unwrap_err();
        assert_eq!(older, UpgradeRefused::Older { nodes: vec![(name("a"), 1)] });
        let silent = decide(&of(Some(1), &[("a", Ok(2)), ("b", Err("gone"))]), 2).unwrap_err();
        assert_eq!(silent, UpgradeRefused::Unreachable { nodes: vec![(name("b"), "gone".into())] });
        assert!(older.can_be_forced() && silent.can_be_forced());
        assert!(!UpgradeRefused::Skips { in_force: 1 }.can_be_forced());
    }

    #[test]
    fn only_an_admin_proposes_an_upgrade_and_nobody_an_epoch() {
        let code = |who: &str, command: &Command| {
            may_propose(&who.parse().unwrap(), &command.encode(), 2).map_err(|denied| denied.code)
        };
        let (api, admin) =
            ("spiffe://beam/dc/va/node/api-va/role/api", "spiffe://beam/client/ann/role/admin");
        assert_eq!(code(admin, &Command::Upgrade(2)), Ok(()));
        assert_eq!(code(admin, &Command::Upgrade(3)), Err(Code::Denied));
        assert_eq!(code(api, &Command::Upgrade(2)), Err(Code::Denied));
        let begin = Command::Begin(NewEpoch { epoch: Epoch(u64::MAX), kept: LogIndex(u64::MAX) });
        assert_eq!(
            (code(api, &begin), code(admin, &begin)),
            (Err(Code::Denied), Err(Code::Denied))
        );
        assert!(begin.encode().len() <= CHECKED_BYTES_MAX);
        // Other entries are not the log's concern.
        assert_eq!(may_propose(&api.parse().unwrap(), b"anything", 2), Ok(()));
        for erasure in [Erasure::All, Erasure::Only(DatabaseId(u64::MAX))] {
            let code = |who: &str| {
                may_propose(&who.parse().unwrap(), &erasure.body(), 4).map_err(|denied| denied.code)
            };
            assert_eq!((code(api), code(admin)), (Err(Code::Denied), Ok(())));
        }
    }
}
