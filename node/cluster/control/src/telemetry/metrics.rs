//! The name and the meaning of each metric. Names and labels are promises: only add.

use super::prometheus::{Exposition, Labels};
use crate::health::ailments;
use crate::health::backups::{is_fenced, upload_of};
use crate::health::{Cause, Health, Restoring, Severity, StandbyData};
use crate::partitions::describe;
use beam_wire::message::api::{ApiLoadReply, NodeStatus};
use beam_wire::message::log::LogStatusReply;
use beam_wire::message::metrics::{Histogram, NodeMetricsReply};
use beam_wire::message::ownership::BackupDetails;
use beam_wire::message::view::{ViewInstancesReply, ViewState};
use beam_wire::message::vitals::Vitals;
use beam_wire::{Name, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;

/// Adds what `beam status` concludes; `health` is none if no api node answers.
pub fn of_cluster(to: &mut Exposition, health: Option<&Health>) {
    to.add(
        "cluster_up",
        "Whether an api node answers the gateway.",
        &[],
        u8::from(health.is_some()),
    );
    let Some(health) = health else { return };
    for severity in [Severity::Notice, Severity::Degraded, Severity::Unavailable] {
        let count = health.findings.iter().filter(|finding| finding.severity == severity).count();
        to.add(
            "cluster_findings",
            "Findings of beam status.",
            &[("severity", &severity.to_string())],
            count,
        );
    }
    let quarantined = health
        .findings
        .iter()
        .filter(|finding| matches!(finding.cause, Cause::QueryQuarantined(_)));
    to.add(
        "cluster_quarantined_queries",
        "Queries that are refused because nodes ended under them.",
        &[],
        quarantined.count(),
    );
    health.backups.iter().for_each(|backup| of_backup(to, backup));
    health.standby.iter().for_each(|standby| of_standby(to, standby));
    to.add(
        "cluster_sound_voters",
        "Voters that are members and keep up with the log.",
        &[],
        health.sound_voters,
    );
    if let Some(expiry) = health.expiries.authority {
        let help = "When the certificate authority expires, in Unix time.";
        to.add("cluster_authority_expiry_time_seconds", help, &[], expiry.as_secs());
    }
    for certificate in &health.expiries.clients {
        let help = "When the certificate of a connected client expires, in Unix time.";
        let labels = [("client", certificate.client.as_str())];
        to.add(
            "client_certificate_expiry_time_seconds",
            help,
            &labels,
            certificate.not_after.as_secs(),
        );
    }
    for datacenter in &health.datacenters {
        let labels = [("datacenter", datacenter.as_str())];
        let (is_down, may_be_lost) =
            (health.is_down(datacenter), health.survives_loss_of(datacenter));
        to.add(
            "cluster_datacenter_down",
            "Whether no node of the datacenter responds.",
            &labels,
            u8::from(is_down),
        );
        let help = "Whether writes and queries would go on without the datacenter.";
        to.add("cluster_datacenter_may_be_lost", help, &labels, u8::from(may_be_lost));
    }
    let stopped = health.findings.iter().map(|finding| match &finding.cause {
        Cause::ViewsStopped { nodes, .. } => nodes.len(),
        _ => 0,
    });
    let help =
        "View nodes that apply no entries because of an entry, their disk, or data of another log.";
    to.add("cluster_stopped_views", help, &[], stopped.sum::<usize>());
    for finding in &health.findings {
        if let Cause::Restoring { node, datacenter, state } = &finding.cause {
            of_restore(to, datacenter, node, state);
        }
    }
    for (datacenter, ranges) in &health.replicas {
        let fewest = ranges.iter().map(|range| range.serving.len()).min().unwrap_or(0);
        to.add(
            "cluster_replicas",
            "Serving replicas of the range that has the fewest.",
            &[("datacenter", datacenter.as_str())],
            fewest,
        );
    }
}

/// Adds how far a node is with a restore.
pub fn of_restore(to: &mut Exposition, datacenter: &Name, node: &Name, state: &Restoring) {
    let labels = [
        ("datacenter", datacenter.as_str()),
        ("node", node.as_str()),
        ("role", state.role.as_str()),
    ];
    to.add(
        "restore_done_bytes",
        "Bytes of the backup that a running restore has read.",
        &labels,
        state.done_bytes,
    );
    to.add(
        "restore_size_bytes",
        "Bytes of the backup that a running restore needs.",
        &labels,
        state.total_bytes,
    );
}

/// Adds the responses of a gateway, by route and status.
pub fn of_gateway(to: &mut Exposition, responses: &BTreeMap<(&'static str, u16), Histogram>) {
    for ((route, status), durations) in responses {
        let labels = [("route", *route), ("status", &status.to_string())];
        to.histogram(
            "http_request_duration_seconds",
            "Time until a response of this gateway begins.",
            &labels,
            durations,
        );
    }
}

/// How a request has failed at a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Failure {
    /// The path.
    pub route: &'static str,
    /// The code of its problem, or `client_timeout`.
    pub cause: &'static str,
    /// The response had begun with status 200.
    pub is_aborted: bool,
}

/// Adds the requests that have failed at a gateway.
pub fn of_failures(to: &mut Exposition, failures: &BTreeMap<Failure, u64>) {
    for (Failure { route, cause, is_aborted }, count) in failures {
        let labels = [
            ("route", *route),
            ("cause", *cause),
            ("aborted", if *is_aborted { "true" } else { "false" }),
        ];
        to.add(
            "http_errors_total",
            "Requests that failed at this gateway, also after status 200.",
            &labels,
            count,
        );
    }
}

/// Adds when a certificate of a gateway expires.
pub fn of_certificate(to: &mut Exposition, certificate: &str, expiry: Duration) {
    let help = "When a certificate of this gateway expires, in Unix time.";
    to.add(
        "http_certificate_expiry_time_seconds",
        help,
        &[("certificate", certificate)],
        expiry.as_secs(),
    );
}

/// Adds how many requests are missing from the audit file of this process.
pub fn of_audit(to: &mut Exposition, lost_lines: u64) {
    to.add(
        "audit_lost_lines_total",
        "Lines that could not be written to the audit file.",
        &[],
        lost_lines,
    );
}

/// Adds how many lines this process has dropped, because the reader of its stderr did not keep up.
pub fn of_stderr(to: &mut Exposition, lost_lines: u64) {
    to.add(
        "stderr_lost_lines_total",
        "Lines that were dropped because stderr was blocked.",
        &[],
        lost_lines,
    );
}

/// Adds the CPU time that this process has spent on work which any of its cores could have done.
pub fn of_cores(to: &mut Exposition, parallel: std::time::Duration) {
    let help = "CPU time of queries, applying and merging that any core could have taken.";
    to.add("parallel_cpu_seconds_total", help, &[], parallel.as_secs_f64());
}

/// Adds the CPU time that only one core of this process could spend on a stage of loading.
pub fn of_stage(to: &mut Exposition, stage: &str, serial: std::time::Duration) {
    let help = "CPU time of applying or merging that only one core could take.";
    to.add("serial_cpu_seconds_total", help, &[("stage", stage)], serial.as_secs_f64());
}

/// Adds how many queries this process has finished after they were split over replicas.
pub fn of_splits(to: &mut Exposition, finished: u64) {
    to.add(
        "split_queries_total",
        "Queries that were split over replicas, and finished by this node.",
        &[],
        finished,
    );
}

/// Adds what a node has observed of its disks, its links and its process.
pub fn of_vitals(to: &mut Exposition, vitals: &Vitals) {
    let Vitals { node, datacenter, counters, ailments } = vitals;
    let labels = [("datacenter", datacenter.as_str()), ("node", node.as_str())];
    if let Some(syncs) = &counters.log_syncs {
        to.histogram(
            "log_sync_duration_seconds",
            "Time until changes of the log are durable.",
            &labels,
            syncs,
        );
        let help = "Times that the log was opened again after an error of its files.";
        to.add("log_reopenings_total", help, &labels, counters.log_reopenings);
    }
    if let Some(syncs) = &counters.view_syncs {
        to.histogram(
            "view_sync_duration_seconds",
            "Time in which a view saves its state.",
            &labels,
            syncs,
        );
        to.add(
            "view_rebuilds_total",
            "Rebuilds of views whose data was damaged.",
            &labels,
            counters.view_rebuilds,
        );
        let help = "Size of the parts of transactions that are not committed.";
        to.add("view_uncommitted_bytes", help, &labels, counters.uncommitted_bytes);
    }
    to.histogram(
        "node_pause_duration_seconds",
        "Times for which the process has not run.",
        &labels,
        &counters.pauses,
    );
    for (other, packets) in &counters.links {
        let labels = [&labels[..], &[("to", other.as_str())]].concat();
        to.add(
            "node_packets_sent_total",
            "Packets to the nodes of a datacenter.",
            &labels,
            packets.sent,
        );
        to.add(
            "node_packets_lost_total",
            "Packets to the nodes of a datacenter that were lost.",
            &labels,
            packets.lost,
        );
    }
    for kind in ailments::KINDS {
        let count = ailments.iter().filter(|ailment| ailments::kind_of(ailment) == kind).count();
        let labels = [&labels[..], &[("kind", kind)]].concat();
        to.add(
            "node_findings",
            "Findings about the disks, the links or the process of the node.",
            &labels,
            count,
        );
    }
}

/// Adds what nodes report.
pub fn of_nodes(to: &mut Exposition, nodes: &[NodeStatus<NodeMetricsReply>]) {
    for NodeStatus { node, datacenter, status } in nodes {
        let labels = [("datacenter", datacenter.as_str()), ("node", node.as_str())];
        to.add(
            "node_up",
            "Whether the node reports its metrics.",
            &labels,
            u8::from(status.is_ok()),
        );
        let Ok(report) = status else { continue };
        of_node(to, &labels, report);
        report.log.iter().for_each(|log| of_log(to, &labels, log));
        report.views.iter().for_each(|views| of_views(to, &labels, views));
        report.api.iter().for_each(|api| of_api(to, &labels, api));
    }
}

fn of_node(to: &mut Exposition, node: &Labels<'_>, report: &NodeMetricsReply) {
    let roles = report.roles.join(",");
    to.add(
        "node_info",
        "Release and roles of the node.",
        &[node, &[("version", &report.software), ("roles", &roles)]].concat(),
        1,
    );
    to.add(
        "node_start_time_seconds",
        "When the node started, in Unix time.",
        node,
        report.started.as_secs(),
    );
    to.add(
        "node_certificate_expiry_time_seconds",
        "When its certificate expires, in Unix time.",
        node,
        report.not_after.as_secs(),
    );
    to.add(
        "node_panics_total",
        "Tasks and calls that ended with an internal error.",
        node,
        report.panics,
    );
    for (datacenter, round_trip) in &report.round_trips {
        let labels = [node, &[("to", datacenter.as_str())]].concat();
        to.add(
            "node_round_trip_seconds",
            "Round trip to the nearest node of a datacenter.",
            &labels,
            round_trip.as_secs_f64(),
        );
    }
    for calls in &report.calls {
        let labels = [node, &[("call", &calls.call)]].concat();
        to.histogram(
            "call_duration_seconds",
            "Time of successful calls.",
            &labels,
            &calls.durations,
        );
        for (outcome, count) in &calls.outcomes {
            to.add(
                "calls_total",
                "Calls that have ended.",
                &[&labels[..], &[("outcome", outcome)]].concat(),
                count,
            );
        }
    }
}

fn of_log(to: &mut Exposition, node: &Labels<'_>, status: &LogStatusReply) {
    let info = &status.info;
    let mut add = |name, help, value: u64| to.add(name, help, node, value);
    add(
        "log_is_leader",
        "Whether the node considers itself the leader.",
        (info.leader.as_ref() == Some(&info.node)).into(),
    );
    add("log_term", "The Raft term, which each election raises.", info.term);
    add(
        "log_epoch",
        "The epoch, which each recovery raises.",
        info.epoch.map_or(0, |epoch| epoch.0),
    );
    add(
        "log_voters",
        "Voters of the log.",
        info.members.iter().filter(|member| member.voter).count() as u64,
    );
    add("log_first_index", "The oldest index that is retained.", info.first.0);
    add(
        "log_committed_index",
        "The newest index that is known to be committed.",
        info.committed.unwrap_or_default().0,
    );
    add("log_size_bytes", "Size of the log on disk.", info.bytes);
    add("log_disk_full", "Whether the disk is too full to accept entries.", status.full.into());
    if let Some(free) = status.free_bytes {
        add("log_disk_free_bytes", "Free space on the disk of the log.", free);
    }
}

fn of_backup(to: &mut Exposition, details: &BackupDetails) {
    let backup = &details.status;
    let labels = [("url", backup.report.url.as_str())];
    let mut add = |name, help, value: f64| to.add(name, help, &labels, value);
    let seconds = |time: Timestamp| time.0 as f64 / 1000.0;
    add(
        "backup_lag_seconds",
        "Age of the oldest write that the backup may lack.",
        backup.lag().as_secs_f64(),
    );
    add(
        "backup_refused",
        "Whether the cluster may not extend the backup.",
        details.refusal.is_some().into(),
    );
    add(
        "backup_fenced",
        "Whether a successor owns the backup, so that writes are refused.",
        is_fenced(details).into(),
    );
    add(
        "backup_failing_seconds",
        "How long the writer's problem has lasted.",
        details.activity.failing_for.as_secs_f64(),
    );
    if let Some(upload) = upload_of(details) {
        add(
            "backup_upload_sent_bytes",
            "Bytes sent of the current upload.",
            upload.sent_bytes as f64,
        );
        add(
            "backup_upload_size_bytes",
            "Size of the current upload before compression.",
            upload.total_bytes as f64,
        );
    }
    let restorable = backup.report.restorable;
    add(
        "backup_restorable",
        "Whether a base leads to the backup's newest entry.",
        u8::from(restorable.is_some()).into(),
    );
    if let Some(period) = restorable {
        add(
            "backup_restorable_from_time_seconds",
            "The earliest time that can be restored.",
            seconds(period.from),
        );
        add(
            "backup_restorable_to_time_seconds",
            "The latest time that can be restored.",
            seconds(period.to),
        );
    }
    let Some(drill) = &backup.drill else { return };
    add("backup_drill_time_seconds", "When the last drill ended.", seconds(drill.time));
    add(
        "backup_drill_passed",
        "Whether the last drill has passed.",
        u8::from(drill.outcome.is_ok()).into(),
    );
    if let Ok(took) = drill.outcome {
        add(
            "backup_drill_restore_seconds",
            "How long the last drill took for its slowest partition.",
            took.as_secs_f64(),
        );
    }
}

fn of_standby(to: &mut Exposition, standby: &StandbyData) {
    let labels = [("url", standby.url.as_str())];
    to.add(
        "standby_advancing",
        "Whether the standby follows its backup.",
        &labels,
        u8::from(standby.problem.is_none()),
    );
    if let Some(age) = standby.age {
        to.add(
            "standby_age_seconds",
            "Age of the oldest write that the standby may lack.",
            &labels,
            age.as_secs_f64(),
        );
    }
}

fn of_views(to: &mut Exposition, node: &Labels<'_>, views: &ViewInstancesReply) {
    if let Some(free) = views.free_bytes {
        to.add("view_disk_free_bytes", "Free space on the disk of the views.", node, free);
    }
    for view in &views.instances {
        let (status, number, partition) =
            (&view.status, view.number.to_string(), describe(&view.status.serves));
        let labels = [node, &[("view", &number), ("partition", &partition)]].concat();
        let mut add = |name, help, value: u64| to.add(name, help, &labels, value);
        add(
            "view_serving",
            "Whether the view serves and does not drain.",
            (status.state == ViewState::Serving).into(),
        );
        add(
            "view_damaged",
            "Whether the view has found its data damaged.",
            (status.state == ViewState::Damaged).into(),
        );
        add("view_applied_index", "The newest index that can be read.", status.applied.0);
        add("view_durable_index", "The newest index that is on disk.", status.durable.0);
        add(
            "view_lag_entries",
            "Entries that it knows of and has not applied.",
            status.committed.0.saturating_sub(status.applied.0),
        );
        add(
            "view_facts",
            "Live facts in its range of the subject space, in all databases.",
            status.facts,
        );
        add("view_calls_running", "Calls in progress.", status.calls.into());
        if let Some(bytes) = view.disk_bytes {
            add("view_size_bytes", "Size of the view on disk.", bytes);
        }
    }
}

fn of_api(to: &mut Exposition, node: &Labels<'_>, load: &ApiLoadReply) {
    let mut add = |name, help, value: u64| to.add(name, help, node, value);
    add(
        "api_queries_running",
        "Queries and updates that are being evaluated.",
        load.running.into(),
    );
    add("api_queries_waiting", "Queries and updates in the queue.", load.waiting.into());
    add("api_refused_total", "Calls that were refused because of overload.", load.refused);
    add("api_view_requests_total", "Requests to views.", load.requests);
    add("api_hedges_total", "Hedged requests to views.", load.hedges);
    add("api_ejected_views", "Views that are ejected.", load.out.len() as u64);
}
