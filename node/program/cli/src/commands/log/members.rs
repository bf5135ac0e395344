//! `beam log members`: the members of the log, their lag, and what needs attention.

use crate::client::connection::Connection;
use crate::options::report::Output;
use anyhow::Result;
use beam_control::health::silent;
use beam_wire::message::log::{LogStatusReply, Member};
use beam_wire::{CallError, Code, Name};
use comfy_table::{Table, presets};
use futures::future::{join, join_all};
use serde_json::json;

pub async fn run(output: Output, connection: Connection) -> Result<()> {
    let (log, env) = connection.open_log().await?;
    let deadline = env.now() + connection.limit();
    let nodes = log.nodes();
    let asked =
        nodes.iter().map(|n| async { (n.node.clone(), log.status(&n.node, deadline).await) });
    let (mut answers, has_leader): (Vec<Answer>, bool) =
        join(join_all(asked), log.has_leader()).await;
    if !has_leader {
        answers
            .iter_mut()
            .flat_map(|(_, status)| status)
            .for_each(|status| status.info.leader = None);
    }
    let Some(report) = Report::of(&answers) else {
        anyhow::bail!(CallError::elsewhere(Code::Unavailable, "no log node responds"));
    };
    let rows: Vec<Row> = report.rows(&answers);
    let warnings = report.warnings(&answers, &rows);
    match output {
        Output::Table => print(&rows, &warnings),
        Output::Json => println!(
            "{}",
            serde_json::to_string_pretty(&document(report.source, &rows, &warnings))?
        ),
    }
    Ok(())
}

/// What a log node reported.
type Answer = (Name, Result<LogStatusReply, CallError>);

/// The members as the leader reports them, or the most recent other node.
struct Report<'a> {
    source: &'a LogStatusReply,
}

struct Row {
    member: Member,
    leads: bool,
    lag: Option<u64>,
    /// Whether its disk is full; none if it does not respond.
    disk_full: Option<bool>,
    drained: bool,
    round_trip_us: Option<u32>,
}

impl<'a> Report<'a> {
    fn of(answers: &'a [Answer]) -> Option<Self> {
        let knowing = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        let leads = |s: &LogStatusReply| s.info.leader.as_ref() == Some(&s.info.node);
        let source =
            knowing.max_by_key(|s| (s.info.epoch, leads(s), s.info.term, s.info.committed))?;
        Some(Self { source })
    }

    fn rows(&self, answers: &[Answer]) -> Vec<Row> {
        let info = &self.source.info;
        let mut members = info.members.clone();
        members.sort_by(|a, b| {
            (&a.datacenter, &a.node, a.raft_id).cmp(&(&b.datacenter, &b.node, b.raft_id))
        });
        let row = |member: Member| {
            let answer = answers.iter().find(|(node, _)| *node == member.node);
            let status = answer.and_then(|(_, answer)| answer.as_ref().ok());
            let status = status.filter(|status| status.info.raft_id == member.raft_id);
            let is_source = member.node == info.node;
            let matched = if is_source { info.last } else { member.matched };
            let behind = |m: beam_wire::LogIndex| info.last.map(|last| last.0.saturating_sub(m.0));
            Row {
                leads: info.leader.as_ref() == Some(&member.node) && status.is_some(),
                lag: matched.and_then(behind),
                disk_full: status.map(|status| status.full),
                drained: self.source.drained.contains(&member.datacenter),
                round_trip_us: self
                    .source
                    .round_trips
                    .iter()
                    .find(|to| to.node == member.node)
                    .map(|to| to.micros),
                member: Member { matched, ..member },
            }
        };
        members.into_iter().map(row).collect()
    }

    fn warnings(&self, answers: &[Answer], rows: &[Row]) -> Vec<String> {
        let info = &self.source.info;
        let mut warnings = Vec::new();
        if info.leader.is_none() {
            let voters = || rows.iter().filter(|row| row.member.voter);
            let (all, responding) =
                (voters().count(), voters().filter(|row| row.disk_full.is_some()).count());
            let lacks = if responding <= all / 2 { "quorum" } else { "leader" };
            // Before the log is initialized, the nodes say what it waits for.
            if all > 0 {
                warnings.push(format!(
                    "the log has no {lacks}: writes fail ({responding} of {all} voters respond)"
                ));
            }
        }
        for (node, answer) in answers {
            let raft_ids = info
                .members
                .iter()
                .filter(|member| member.node == *node)
                .map(|member| member.raft_id);
            let raft_ids: Vec<u64> = raft_ids.collect();
            match answer {
                Err(error) => warnings.push(silent(node, &error.clone().into())),
                Ok(status) if status.info.epoch.is_some_and(|epoch| Some(epoch) < info.epoch) => {
                    warnings.push(format!(
                        "{node} is superseded, since the log was recovered without it: beam log \
                         recover"
                    ));
                }
                // A node that waits to become a member reports that itself.
                Ok(status) if !status.warnings.is_empty() => {
                    warnings
                        .extend(status.warnings.iter().map(|warning| format!("{node}: {warning}")));
                }
                Ok(_) if raft_ids.is_empty() => {
                    warnings.push(format!("{node} is not a member: beam log add {node}"))
                }
                Ok(status) if !raft_ids.contains(&status.info.raft_id) => {
                    warnings.push(format!("{node} has lost its disk: beam log replace {node}"));
                }
                Ok(_) => {}
            }
        }
        let unnamed = info
            .members
            .iter()
            .filter(|member| answers.iter().all(|(node, _)| *node != member.node));
        warnings.extend(
            unnamed.map(|member| format!("DNS does not name {}, which is a member", member.node)),
        );
        warnings
    }
}

fn print(rows: &[Row], warnings: &[String]) {
    let mut table = Table::new();
    let header = [
        "NODE",
        "DATACENTER",
        "RAFT ID",
        "ROLE",
        "MATCHED",
        "LAG",
        "RESPONDS",
        "DISK FULL",
        "DRAINED",
        "ROUND TRIP",
    ];
    table.load_style(presets::NOTHING).set_header(header);
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let yes = |yes: bool| if yes { "yes" } else { "no" }.to_owned();
    for row in rows {
        table.add_row(vec![
            row.member.node.to_string(),
            row.member.datacenter.to_string(),
            format!("{:x}", row.member.raft_id),
            role(row).to_owned(),
            or_dash(row.member.matched.map(|m| m.to_string())),
            or_dash(row.lag.map(|lag| lag.to_string())),
            yes(row.disk_full.is_some()),
            or_dash(row.disk_full.map(yes)),
            yes(row.drained),
            or_dash(row.round_trip_us.map(|us| format!("{:.1} ms", f64::from(us) / 1000.0))),
        ]);
    }
    println!("{table}");
    if !warnings.is_empty() {
        println!();
    }
    for warning in warnings {
        println!("warning: {warning}");
    }
}

fn role(row: &Row) -> &'static str {
    match (row.leads, row.member.voter) {
        (true, _) => "leader",
        (false, true) => "voter",
        (false, false) => "learner",
    }
}

fn document(source: &LogStatusReply, rows: &[Row], warnings: &[String]) -> serde_json::Value {
    let members = rows.iter().map(|row| {
        json!({
            "node": row.member.node.as_str(),
            "datacenter": row.member.datacenter.as_str(),
            "raft_id": format!("{:x}", row.member.raft_id),
            "role": role(row),
            "matched": row.member.matched.map(|m| m.0),
            "lag": row.lag,
            "responds": row.disk_full.is_some(),
            "full": row.disk_full,
            "drained": row.drained,
            "round_trip_us": row.round_trip_us,
        })
    });
    json!({
        "version": 1,
        "seen_from": source.info.node.as_str(),
        "term": source.info.term,
        "leader": source.info.leader.as_ref().map(Name::as_str),
        "heartbeat_ms": source.heartbeat_ms,
        "lease_ms": source.lease_ms,
        "drained": source.drained.iter().map(Name::as_str).collect::<Vec<_>>(),
        "members": members.collect::<Vec<_>>(),
        "warnings": warnings,
    })
}
