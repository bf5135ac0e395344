//! `beam log recover`: continues a database whose log has lost its majority for good, and makes log
//! nodes voters again. It shows a plan, and with `--apply` carries it out.

mod backups;

use crate::client::connection::{Connection, topology_at};
use crate::options::report::Report;
use anyhow::{Context, Result, bail};
use backups::BackupChoice;
use beam_control::coverage::text::range_of;
use beam_log::recovery::conduct::{REPLY_TIMEOUT, add_voters, carry_out, survey};
use beam_log::recovery::plan;
use beam_log::recovery::plan::{NoRecovery, Plan, Source};
use beam_log::recovery::survey::{LogNodeState, Survey, ViewData};
use beam_log::recovery::text::next_steps;
use beam_wire::{CallError, Code, LogIndex, Name, Role};
use comfy_table::{Table, presets};
use futures::future::join;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(clap::Args)]
pub struct Args {
    /// Carry out the plan with this token, if nothing has changed since it was shown
    #[arg(long, value_name = "TOKEN")]
    apply: Option<String>,
    #[command(flatten)]
    backups: BackupChoice,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: Args) -> Result<()> {
    let connection = args.connection;
    let topology = topology_at(&connection.topology)?;
    let (_, _, log, env) = connection.open_nodes().await?;
    let mut nodes: Vec<Name> =
        topology.nodes_with(Role::Log).map(|node| node.name.clone()).collect();
    let in_dns = log.nodes().into_iter().map(|node| node.node);
    let more: Vec<Name> = in_dns.filter(|node| !nodes.contains(node)).collect();
    nodes.extend(more);

    let (mut survey, known) =
        join(survey(&env, &log, &nodes), log.backups(env.now() + REPLY_TIMEOUT)).await;
    survey.has_views |= topology.nodes_with(Role::View).next().is_some();
    args.report.line(logs_table(&survey));
    if survey.has_views {
        args.report.line(format_args!("\n{}\n", views_table(&survey)));
    }

    let plan = plan::plan(&topology.cluster, &survey).map_err(refused)?;
    if plan.source != Source::Begun {
        let known = known.context("cannot ask the log nodes for their backups")?;
        args.backups.check(&env, known, &survey, &plan, args.report).await?;
    }
    args.report.line(&plan);

    let token = format!("{:016x}", plan.token);
    let how = match args.backups.is_given() {
        true => format!("run the same command with --apply {token}"),
        false => format!("beam log recover --apply {token}"),
    };
    match args.apply {
        None => {
            eprintln!("Nothing was changed. To carry out this plan: {how}");
            args.report.document(document(&plan, false));
            Ok(())
        }
        Some(outdated) if outdated != token => {
            bail!(
                "the plan {outdated} is outdated: the nodes have changed since. To carry out the \
                 one above: {how}"
            )
        }
        Some(_) => {
            carry_out(&env, &log, &plan, env.now() + connection.limit(), |step| {
                eprintln!("{step}")
            })
            .await?;
            add_voters(&env, &log, &plan, connection.limit(), |step| eprintln!("{step}")).await?;
            eprintln!("{}", next_steps(&plan));
            args.report.document(document(&plan, true));
            Ok(())
        }
    }
}

/// A plan for programs.
fn document(plan: &Plan, is_applied: bool) -> Value {
    let source = match &plan.source {
        Source::Log { first, last, committed } => {
            json!({ "kind": "log", "first": first, "last": last, "committed": committed })
        }
        Source::Views { version, views } => {
            json!({ "kind": "views", "at": version.to_string(), "views": views })
        }
        Source::Begun => json!({ "kind": "begun" }),
    };
    json!({
        "token": format!("{:016x}", plan.token),
        "applied": is_applied,
        "epoch": plan.epoch,
        "founder": plan.founder,
        "source": source,
        "joining": Vec::from_iter(plan.joining.iter().map(|joining| &joining.node)),
        "unreachable": Vec::from_iter(
            plan.unreachable.iter().map(|(node, why)| json!({ "node": node, "why": why })),
        ),
        "warnings": Vec::from_iter(plan.warnings.iter().map(ToString::to_string)),
    })
}

fn refused(e: NoRecovery) -> anyhow::Error {
    match e {
        NoRecovery::NoReply { .. } => CallError::elsewhere(Code::Unavailable, e.to_string()).into(),
        e => e.into(),
    }
}

/// The state of each log node.
fn logs_table(survey: &Survey) -> Table {
    let mut table = Table::new();
    let header = ["NODE", "EPOCH", "FIRST", "LAST", "TERM", "COMMITTED", "RAFT ID", "LEADER"];
    table.load_style(presets::NOTHING).set_header(header);
    let text = |index: Option<LogIndex>| index.map_or("-".to_owned(), |i| i.to_string());
    for (node, reply) in &survey.nodes {
        table.add_row(match reply {
            Ok(LogNodeState { reply, .. }) => {
                let (status, info) = (&reply.status, &reply.status.info);
                vec![
                    node.to_string(),
                    info.epoch.map_or("-".into(), |epoch| epoch.to_string()),
                    info.first.to_string(),
                    text(info.last),
                    status.last_term.map_or("-".into(), |term| term.to_string()),
                    text(info.committed),
                    format!("{:x}", info.raft_id),
                    info.leader.as_ref().map_or("-".into(), Name::to_string),
                ]
            }
            Err(_) => vec![node.to_string(), "no answer".into()],
        });
    }
    table
}

/// What each view with data holds.
fn views_table(survey: &Survey) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(["VIEW", "VERSION", "OLDEST", "LOG", "HOLDS"]);
    for ViewData { node, serves, place, oldest, .. } in &survey.views {
        let log = place.log.map_or("-".into(), |log| log.to_string());
        let by_range = serves.iter().fold(BTreeMap::<_, Vec<_>>::new(), |mut by_range, served| {
            by_range.entry(served.range).or_default().push(served.space);
            by_range
        });
        let ranges: Vec<String> =
            by_range.iter().map(|(range, spaces)| range_of(spaces, range)).collect();
        table.add_row([
            node.to_string(),
            place.version.to_string(),
            oldest.to_string(),
            log,
            ranges.join(", "),
        ]);
    }
    for node in &survey.silent_views {
        table.add_row([node.as_str(), "no answer"]);
    }
    table
}
