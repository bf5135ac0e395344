//! Every remedy of `beam status` works: a story breaks a cluster, the operator does what the
//! findings say, and the cluster is healthy.
//!
//! The list below names the finding of each story. It does not compile while a kind of cause or of
//! remedy has no story.

mod ailments;
mod backups;
mod config;
mod damage;
mod operator;
mod restoring;
mod setup;
mod stories;

use beam_control::coverage::Remedy as Replicas;
use beam_control::health::{Cause, ConfigRemedy, Finding, Remedy};
use beam_tests::simulate;
use beam_wire::message::view::ViewProblem;
use beam_wire::message::vitals::Ailment;
use setup::Setup;

macro_rules! stories {
    ($($story:ident: $cause:pat => $remedy:pat,)*) => {
        $(#[test]
        fn $story() {
            let is_expected = |finding: &Finding| {
                has_a_story(finding);
                matches!((&finding.cause, &finding.remedy), ($cause, $remedy))
            };
            simulate(35, async |world| {
                let setup = Setup { world, is_expected, adjust: |_| {} };
                operator::repair(&mut stories::$story(setup).await?).await
            });
        })*

        #[allow(unreachable_patterns, reason = "several stories have the same cause or remedy")]
        fn has_a_story(finding: &Finding) {
            match &finding.cause {
                $($cause => {})*
                // Only real processes have these: see `tests/program/cli/` and `tests/deploy/`.
                Cause::Ailing {
                    ailment:
                        Ailment::SmallBuffers { .. }
                        | Ailment::FewOpenFiles { .. }
                        | Ailment::FrozenFiles,
                    ..
                } => {}
            }
            match &finding.remedy {
                $($remedy => {})*
            }
        }
    };
}

stories! {
    a_datacenter_is_down: Cause::DatacenterDown { .. } => Some(Remedy::StartDatacenter(_)),
    two_datacenters_have_voters: Cause::SinglePointOfFailure { .. } => Some(Remedy::SpreadNodes),
    learners_were_never_promoted:
        Cause::SinglePointOfFailure { .. } => Some(Remedy::AddMembers { .. }),
    log_nodes_return_after_a_recovery: Cause::LogNodeSuperseded { .. } => Some(Remedy::RecoverLog),
    two_voters_are_down:
        Cause::NoLeader { .. } => Some(Remedy::StartLogNodes { has_quorum: false, .. }),
    two_voters_lose_their_disks: Cause::NoLeader { .. } => Some(Remedy::RecoverLog),
    an_older_disk_is_half_of_what_is_left:
        Cause::VoterLostDisk { has_older_disk: true, .. } => None,
    the_voters_are_cut_from_one_another: Cause::NoLeader { .. } => Some(Remedy::AwaitElection),
    no_link_takes_large_packets: Cause::LeaderStalled { .. } => None,
    a_log_disk_is_slow:
        Cause::Ailing { ailment: Ailment::SlowDisk { .. }, .. } => Some(Remedy::Treat { .. }),
    a_log_disk_stalls:
        Cause::Ailing { ailment: Ailment::StallingDisk { .. }, .. } => Some(Remedy::Treat { .. }),
    a_view_disk_hangs:
        Cause::Ailing { ailment: Ailment::UnsavedView(_), .. } => Some(Remedy::Treat { .. }),
    a_view_disk_fills:
        Cause::Ailing { ailment: Ailment::NearlyFull { .. }, .. } => Some(Remedy::Treat { .. }),
    a_link_loses_packets:
        Cause::Ailing { ailment: Ailment::LossyLink { .. }, .. } => Some(Remedy::Treat { .. }),
    a_voter_pauses: Cause::Ailing { ailment: Ailment::Pauses(_), .. } => Some(Remedy::Treat { .. }),
    a_view_rots_twice:
        Cause::Ailing { ailment: Ailment::Rebuilds(_), .. } => Some(Remedy::Treat { .. }),
    half_of_the_replicas_differ:
        Cause::Ailing { ailment: Ailment::ReplicasDiffer(_), .. } => Some(Remedy::Treat { .. }),
    a_container_is_too_small:
        Cause::Ailing { ailment: Ailment::TooLittleMemory { .. }, .. } =>
            Some(Remedy::Treat { .. }),
    a_voter_is_down:
        Cause::LogNodeUnreachable { .. } => Some(Remedy::StartLogNodes { has_quorum: true, .. }),
    the_voter_of_a_replaced_datacenter_stays:
        Cause::LogNodeUnreachable { .. } => Some(Remedy::RemoveVoters(_)),
    a_voter_loses_its_disk:
        Cause::VoterLostDisk { has_older_disk: false, .. } => Some(Remedy::ReplaceVoter(_)),
    a_voter_returns_with_an_older_disk: Cause::VoterLostDisk { .. } => Some(Remedy::RebuildLog(_)),
    a_log_disk_fails: Cause::LogNodeWarning { .. } => Some(Remedy::RepairLogDisk(_)),
    the_log_of_a_follower_rots:
        Cause::LogNodeWarning { .. } => Some(Remedy::RebuildDamagedLog { .. }),
    the_logs_of_two_followers_rot:
        Cause::LogNodeWarning { .. } => Some(Remedy::RebuildDamagedLog { .. }),
    the_log_of_the_leader_rots:
        Cause::LogNodeWarning { .. } => Some(Remedy::RebuildDamagedLog { .. }),
    a_log_rots_while_a_voter_is_down:
        Cause::LogNodeUnreachable { .. } => Some(Remedy::StartLogNodes { has_quorum: true, .. }),
    a_log_rots_while_another_disk_is_full: Cause::LogDiskFull { .. } => Some(Remedy::FreeDisk(_)),
    the_log_of_the_leader_rots_while_a_voter_is_empty:
        Cause::LogNodeWarning { .. } => Some(Remedy::RebuildDamagedLog { .. }),
    the_only_log_rots: Cause::LogNodeWarning { .. } => Some(Remedy::RebuildAndRecoverLog(_)),
    the_only_log_is_out_of_service: Cause::NoLeader { .. } => Some(Remedy::RebuildAndRecoverLog(_)),
    a_voter_does_not_advance: Cause::VoterLagging { .. } => Some(Remedy::CheckVoter(_)),
    a_log_disk_is_full: Cause::LogDiskFull { .. } => Some(Remedy::FreeDisk(_)),
    a_log_node_was_never_added: Cause::LogNodeWarning { .. } => Some(Remedy::AddMembers { .. }),
    a_datacenter_is_drained: Cause::DatacenterDrained { .. } => Some(Remedy::ReturnDatacenter(_)),
    the_log_grows: Cause::LogRetention { .. } => None,
    an_api_node_is_down: Cause::ApiNodeUnreachable { .. } => Some(Remedy::StartNodes(_)),
    a_node_is_not_in_dns: Cause::NodesUndiscovered { .. } => Some(Remedy::PublishNodes(_)),
    a_view_is_down: Cause::ViewUnreachable { .. } => Some(Remedy::StartNodes(_)),
    a_view_does_not_advance: Cause::ViewStalled { .. } => Some(Remedy::CheckLogConnection(_)),
    a_view_lags_far: Cause::ViewLagging { .. } => Some(Remedy::CheckLogConnection(_)),
    nodes_catch_up_slowly:
        Cause::ViewLagging { .. } | Cause::VoterLagging { .. } => Some(Remedy::AwaitNode(_)),
    a_view_cannot_apply_an_entry:
        Cause::ViewsStopped { problem: ViewProblem::CannotApply { .. }, .. } =>
            Some(Remedy::PassEntry { .. }),
    a_view_disk_is_full:
        Cause::ViewsStopped { problem: ViewProblem::DiskFull, .. } => Some(Remedy::RepairDisks(_)),
    a_view_disk_fails:
        Cause::ViewsStopped { problem: ViewProblem::DiskFailed { .. }, .. } =>
            Some(Remedy::RepairDisks(_)),
    views_return_to_a_new_log:
        Cause::ViewsStopped { problem: ViewProblem::OtherLog { .. }, .. } =>
            Some(Remedy::RecoverLog),
    a_view_returns_with_lost_entries:
        Cause::ViewsStopped { problem: ViewProblem::Diverged { .. }, .. } =>
            Some(Remedy::Replicas(Replicas::Wait(_))),
    all_voters_lose_their_disks: Cause::NoLeader { quorum: None, .. } => Some(Remedy::RecoverLog),
    a_view_is_ejected: Cause::ViewEjected { .. } => Some(Remedy::CheckLoad(_)),
    all_views_of_a_datacenter_are_down:
        Cause::MissingReplica(_) => Some(Remedy::Replicas(Replicas::Start(_))),
    a_view_bootstraps: Cause::MissingReplica(_) => Some(Remedy::Replicas(Replicas::Wait(_))),
    a_datacenter_has_one_view: Cause::MissingReplica(_) => Some(Remedy::Replicas(Replicas::Add(_))),
    a_view_holds_too_little:
        Cause::MissingReplica(_) => Some(Remedy::Replicas(Replicas::Repartition(_))),
    all_views_lose_their_disks:
        Cause::MissingReplica(_) => Some(Remedy::Replicas(Replicas::Restore)),
    all_views_are_being_restored: Cause::Restoring { .. } => None,
    the_topology_is_outdated: Cause::TopologyOutdated { .. } => Some(Remedy::UpdateTopology { .. }),
    a_node_has_old_and_new_partitions:
        Cause::TopologyOutdated { .. } => Some(Remedy::FinishRepartition(_)),
    a_topology_file_is_refused:
        Cause::Config(_) => Some(Remedy::Config(ConfigRemedy::CorrectTopology(_))),
    a_setting_needs_a_restart:
        Cause::Config(_) => Some(Remedy::Config(ConfigRemedy::RestartNodes(_))),
    a_voter_has_a_wrong_port:
        Cause::Config(_) => Some(Remedy::Config(ConfigRemedy::CorrectAddress(_))),
    the_authority_has_95_days_left:
        Cause::Config(_) => Some(Remedy::Config(ConfigRemedy::RollAuthority)),
    an_idle_admin_has_an_old_certificate:
        Cause::Config(_) => Some(Remedy::Config(ConfigRemedy::RenewClient(_))),
    a_certificate_expires: Cause::CertificatesExpire { .. } => Some(Remedy::RenewCertificates),
    the_writer_of_a_backup_has_stopped: Cause::Backup { .. } => Some(Remedy::ResumeBackup(_)),
    a_backup_has_no_base_yet: Cause::Backup { .. } => Some(Remedy::AwaitBase),
    the_backup_is_of_another_cluster: Cause::Backup { .. } => Some(Remedy::DecideBackup(..)),
    a_drill_has_failed: Cause::Backup { .. } => Some(Remedy::DrillBackup(_)),
    the_backups_cannot_be_listed_in_time: Cause::BackupsUnknown(_) => None,
    a_view_is_rebuilt_too_often: Cause::RepairGivenUp(_) => Some(Remedy::ResumeRepairs),
    a_query_is_quarantined: Cause::QueryQuarantined(_) => Some(Remedy::AllowQuery(_)),
}
