//! `beam views repartition`: spreads the data over another number of partitions, while the cluster
//! runs.

use super::list::held;
use super::nodes;
use crate::exit::ExitCode;
use crate::options::confirm::{ChangeOptions, confirm, refuse};
use crate::options::report::Output;
use anyhow::Result;
use beam_control::partitions::{describe, topology_lines};
use beam_control::repartition::{Layout, NodeReport, Plan, WantedRanges, plan};
use beam_wire::{InvalidPartitioning, Partitioning};
use indicatif::HumanBytes;
use serde_json::json;
use std::time::Duration;

#[derive(clap::Args)]
#[command(after_help = "\
Queries and writes continue meanwhile. Each node builds its new view beside the old one, which is deleted once all new
views serve. Ctrl-C is safe at any time: the same command continues from the current state.")]
pub struct Args {
    /// The new number of partitions; or 4+1 to add one partition to four, which moves only its
    /// share of the data
    #[arg(value_parser = partitioning)]
    partitions: Result<Partitioning, InvalidPartitioning>,
    /// Replicas of each partition in each datacenter
    #[arg(long, default_value_t = 2, value_name = "COUNT")]
    replicas: u32,
    #[command(flatten)]
    options: ChangeOptions,
}

/// A draining view may wait this long for its last calls, without any progress.
const STALL_TIMEOUT_MIN: Duration = Duration::from_secs(90);

/// A text of another form is a mistake in the command line. Numbers that are out of bounds are
/// refused like an impossible plan.
fn partitioning(
    text: &str,
) -> Result<Result<Partitioning, InvalidPartitioning>, InvalidPartitioning> {
    match text.parse() {
        Err(malformed @ InvalidPartitioning::Malformed) => Err(malformed),
        parsed => Ok(parsed),
    }
}

pub async fn run(args: Args) -> Result<()> {
    let partitions = args.partitions.map_err(|why| refuse(&why, false))?;
    let layout = Layout { partitions, replicas: args.replicas };
    let options = args.options;
    let nodes = nodes(&options.connection).await?;
    let reports = nodes.survey().await;
    let plan = plan(layout, &reports);
    show(&plan, &reports);
    if let Some(impossible) = &plan.impossible {
        return Err(refuse(impossible, false));
    }
    if let Some(refused) = plan.refused.as_ref().filter(|_| !options.force) {
        return Err(refuse(refused, true));
    }
    if options.plan || plan.nothing_to_do {
        if plan.nothing_to_do {
            eprintln!("nothing to do: all nodes hold these partitions");
        }
        return report(options.output, &plan, false);
    }
    if !options.yes && !confirm("The old views are deleted once the new ones serve")? {
        return Err(ExitCode::Failure.because("cancelled: nothing was changed"));
    }
    let stall_timeout = options.connection.limit().max(STALL_TIMEOUT_MIN);
    eprintln!("Ctrl-C is safe: the same command continues from the current state.");
    nodes
        .carry_out(layout, &plan.targets, stall_timeout, |progress| eprintln!("{progress}"))
        .await?;
    report(options.output, &plan, true)
}

/// Prints the plan: `~` marks nodes that change.
fn show(plan: &Plan, reports: &[NodeReport]) {
    for target in &plan.targets {
        let reply = reports
            .iter()
            .find(|node| node.node == target.node)
            .and_then(|node| node.views.as_ref().ok());
        let now = reply.map(|reply| describe(&held(reply))).unwrap_or_default();
        let next = describe(&target.serves);
        let WantedRanges { node, datacenter, is_held, .. } = target;
        match (is_held, now == next) {
            (true, true) => eprintln!("  {node} ({datacenter}): {next}"),
            (true, false) => eprintln!("  {node} ({datacenter}): {now} -> {next}"),
            (false, _) => {
                eprintln!("~ {node} ({datacenter}): {now} -> {next}{}", disk_space(target))
            }
        }
    }
    let needed: Option<u64> = plan.targets.iter().map(|target| target.needs_bytes).sum();
    if let Some(needed) = needed.filter(|needed| *needed > 0) {
        eprintln!(
            "  until the old views are deleted, all disks together need about {} more, and views \
             need twice the memory",
            HumanBytes(needed)
        );
    }
    for warning in &plan.warnings {
        eprintln!("warning: {warning}");
    }
    if let Some(refused) = &plan.refused {
        eprintln!("unsafe: {refused}");
    }
}

fn disk_space(target: &WantedRanges) -> String {
    match (target.needs_bytes.filter(|needed| *needed > 0), target.free_bytes) {
        (Some(needed), Some(free)) => {
            format!(", needs about {} of {} free disk space", HumanBytes(needed), HumanBytes(free))
        }
        (Some(needed), None) => format!(", needs about {} disk space", HumanBytes(needed)),
        _ => String::new(),
    }
}

fn report(output: Output, plan: &Plan, done: bool) -> Result<()> {
    match output {
        Output::Json => println!("{}", serde_json::to_string_pretty(&document(plan, done))?),
        Output::Table if done => {
            eprintln!(
                "done. Update topology.toml, so that a node that loses its disk comes back with \
                 these partitions:"
            );
            for target in &plan.targets {
                let lines =
                    topology_lines(&target.serves).unwrap_or_else(|| describe(&target.serves));
                println!("# {}\n{lines}", target.node);
            }
        }
        Output::Table => {}
    }
    Ok(())
}

fn document(plan: &Plan, done: bool) -> serde_json::Value {
    // `has` and `takes_bytes` are the names of the first release.
    let target = |target: &WantedRanges| {
        json!({
            "node": target.node.as_str(),
            "datacenter": target.datacenter.as_str(),
            "partitions": describe(&target.serves),
            "topology": topology_lines(&target.serves),
            "held": target.is_held,
            "needs_bytes": target.needs_bytes,
            "free_bytes": target.free_bytes,
        })
    };
    json!({
        "version": 1,
        "done": done,
        "plan": {
            "targets": plan.targets.iter().map(target).collect::<Vec<_>>(),
            "nothing_to_do": plan.nothing_to_do,
            "warnings": plan.warnings.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "refused": plan.refused.as_ref().map(ToString::to_string),
            "impossible": plan.impossible.as_ref().map(ToString::to_string),
        },
    })
}
