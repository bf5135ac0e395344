//! `beam status`: the nodes of a cluster, what is wrong with them, and what to do about it.

mod software;

use crate::client::connection::Connection;
use crate::exit::ExitCode;
use crate::options::report::Output;
use crate::process::threads::runtime;
use anyhow::Result;
use beam_client::Past;
use beam_control::coverage::text::datacenters;
use beam_control::coverage::{Newest, Spare};
use beam_control::health::{
    Cause, Finding, Health, Reports, Severity, Standing, diagnose, document, gather, standing,
};
use beam_control::partitions::describe;
use beam_load::plural::count;
use beam_wire::message::api::ApiLoadReply;
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::{ViewState, ViewStatusReply};
use beam_wire::{CallError, Code, Complaint, LogIndex, Name};
use comfy_table::{Table, presets};
use software::NodeSoftware;

/// So many of the newest automatic repairs are listed.
const REPAIRS_SHOWN: usize = 3;

#[derive(clap::Args)]
#[command(after_help = "HEALTHY: any one datacenter may be lost now; or the topology has a \
                        single node, which works. DEGRADED: writes and queries work, but the \
                        next failure may stop them, or they are slower. UNAVAILABLE: writes or \
                        queries fail.\n\nExit code 3: the cluster is unavailable, or a \
                        datacenter is down or serves only a part of the data.")]
pub struct Args {
    #[command(flatten)]
    connection: Connection,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
    /// List the running and the slowest recent queries instead
    #[arg(long)]
    queries: bool,
}

/// The numbers of facts and calls are those of all databases. A certificate of some databases gets
/// zeros for them.
#[derive(Clone, Copy, PartialEq)]
enum Counts {
    Shown,
    Hidden,
}

pub fn run(args: Args) -> Result<()> {
    if args.queries {
        return super::queries::list(&args.connection, args.output);
    }
    let runtime = runtime()?;
    let (client, topology) = runtime.block_on(args.connection.open())?;
    let (gathered, versions) =
        runtime.block_on(async { tokio::join!(gather(&client), versions(&args.connection)) });
    let (gathered, versions) = (gathered?, versions?);
    let counts = if client.grant().sees_cluster() { Counts::Shown } else { Counts::Hidden };
    let reports = gathered.reports(&topology);
    let health = diagnose(&reports);
    match args.output {
        Output::Json => {
            let mut whole = document(reports.status, reports.load, &health);
            if counts == Counts::Hidden {
                beam_control::health::hide_facts(&mut whole);
            }
            whole["nodes"] = software::document(&versions);
            println!("{}", serde_json::to_string_pretty(&whole)?);
        }
        Output::Table => print(&reports, &health, &versions, counts),
    }
    if health.findings.iter().any(Finding::is_outage) {
        let why = match health.severity() {
            Some(Severity::Unavailable) => "the cluster is unhealthy: see the findings above",
            _ => "the cluster is degraded, while reads and writes go on: see the findings above",
        };
        return Err(ExitCode::Unhealthy.because(why));
    }
    Ok(())
}

/// The program of each node. Only administrators may connect to them.
async fn versions(connection: &Connection) -> Result<Vec<NodeSoftware>> {
    match connection.open_nodes().await {
        Ok((peers, directory, _, env)) => Ok(software::survey(&env, &peers, &directory).await),
        Err(error) if is_denied(&error) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

fn is_denied(error: &anyhow::Error) -> bool {
    error.downcast_ref::<CallError>().is_some_and(|error| error.code == Code::Denied)
}

fn print(reports: &Reports<'_>, health: &Health, versions: &[NodeSoftware], counts: Counts) {
    let Reports { status, load, .. } = *reports;
    let mut log = Table::new();
    log.load_style(presets::NOTHING).set_header([
        "LOG",
        "DATACENTER",
        "ROLE",
        "FIRST",
        "LAST",
        "COMMITTED",
        "SIZE",
    ]);
    for node in &status.log {
        let mut row = vec![node.node.to_string(), node.datacenter.to_string()];
        match &node.status {
            Ok(info) => row.extend(log_row(info, standing(reports, &node.node))),
            Err(error) => row.push(absence(error).into()),
        }
        log.add_row(row);
    }
    println!("{log}\n");

    let mut views = Table::new();
    let header =
        ["VIEW", "DATACENTER", "STATE", "PARTITION", "APPLIED", "LAG", "DURABLE", "FACTS", "CALLS"];
    views.load_style(presets::NOTHING).set_header(header);
    for node in &status.views {
        let mut row = vec![node.node.to_string(), node.datacenter.to_string()];
        match &node.status {
            Ok(view) => row.extend(view_row(view, health.newest, counts)),
            Err(error) => row.push(absence(error).into()),
        }
        views.add_row(row);
    }
    for spare in health.spares.iter().filter(|spare| spare.holds.is_empty()) {
        views.add_row([spare.node.as_str(), spare.datacenter.as_str(), "free spare"]);
    }
    println!("{views}\n");

    for line in software::lines(versions) {
        println!("{line}");
    }
    for witness in &health.witnesses {
        println!("datacenter `{witness}` is a witness: it votes, and has no views");
    }
    for region in &health.read_regions {
        println!("datacenter `{region}` is a read region: it has no vote");
    }
    for Spare { node, holds, .. } in
        health.spares.iter().filter(|spare| !spare.holds.is_empty() && !spare.is_needed)
    {
        let holds = describe(holds);
        println!(
            "spare {node} holds partition {holds}, which no longer needs it: see \
             docs/operate/repairs.md#spares"
        );
    }
    for node in &health.replaced {
        println!(
            "{node} does not respond, and a spare has replaced it: it is a spare when it returns"
        );
    }
    super::repairs::print_newest(&health.repairs, REPAIRS_SHOWN);
    let recent = status.recent.map_or("none yet".to_owned(), |version| version.to_string());
    println!(
        "api node {} in {}: newest version in all views of its datacenter: {recent}",
        status.node, status.datacenter
    );
    if counts == Counts::Shown {
        println!(
            "  since its start: {} to views, {} of them hedged",
            count(status.requests, "request"),
            status.hedges
        );
        if let Some((node, load)) = load {
            println!("{}", load_text(node, load));
        }
    }
    if let Some(standby) = &health.standby {
        println!("{standby}");
    }
    if let Some(Past { oldest, earliest, .. }) = health.past {
        let time =
            earliest.map(|earliest| format!(", and by time from {earliest}")).unwrap_or_default();
        println!("the past can be read from version {oldest}{time}");
    }
    health
        .backups
        .iter()
        .for_each(|backup| println!("{}", beam_control::health::backup_sentence(backup)));
    let is_finding =
        health.findings.iter().any(|finding| matches!(finding.cause, Cause::LogRetention { .. }));
    if let Some((truncation, options)) = health.truncation.as_ref().filter(|_| !is_finding) {
        println!("{}", truncation.sentence(options));
    }
    println!();
    for finding in &health.findings {
        println!("{finding}");
    }
    if let Some(summary) = summary(health) {
        println!("{summary}");
    }
}

/// What may be lost now, unless a finding says that.
fn summary(health: &Health) -> Option<String> {
    let any = "any one datacenter may be lost now";
    let needed: Vec<Name> = health.losses.iter().map(|loss| loss.datacenter.clone()).collect();
    let is_said = health.findings.iter().any(|finding| {
        matches!(finding.cause, Cause::DatacenterDown { .. } | Cause::SinglePointOfFailure { .. })
    });
    let alone = "this is a single node without redundancy: if its disk is lost, so is the data";
    let standby = "this is a standby: it follows a backup, and refuses writes until it is \
                   restarted with --restore-from";
    match health.severity() {
        None if health.is_standby => Some(format!("HEALTHY      {standby}")),
        Some(_) if health.is_standby => Some(format!("\n{standby}")),
        None if health.is_single_node && !health.backups.is_empty() => Some(
            "HEALTHY      this is a single node without redundancy: if its disk is lost, restore \
             the backup"
                .to_owned(),
        ),
        None if health.is_single_node => Some(format!(
            "HEALTHY      {alone}\n{:13}back it up with `beam backup URL --follow`, or add \
             datacenters: see docs/deploy/growing.md",
            ""
        )),
        Some(_)
            if health
                .findings
                .iter()
                .any(|finding| matches!(finding.cause, Cause::Restoring { .. })) =>
        {
            Some(
                "\na restore is under way, and its nodes start to serve by themselves: see \
                 docs/recover/restore.md"
                    .to_owned(),
            )
        }
        Some(_) if health.is_single_node => Some(format!("\n{alone}")),
        None if health.is_fully_replicated => {
            let with_views = if health.witnesses.is_empty() { "" } else { " that has views" };
            Some(format!(
                "HEALTHY      {any}; every range has 2 replicas in each datacenter{with_views}"
            ))
        }
        None => Some(format!("HEALTHY      {any}")),
        Some(Severity::Degraded) if !is_said && needed.is_empty() => Some(format!("\n{any}")),
        Some(Severity::Degraded) if !is_said => {
            Some(format!("\nreads and writes now depend on {}", datacenters(&needed)))
        }
        Some(_) => None,
    }
}

fn load_text(node: &Name, load: &ApiLoadReply) -> String {
    let ApiLoadReply { running, waiting, refused, probes, .. } = load;
    format!(
        "api node {node}: {} running, {waiting} waiting; since its start: {} refused, {} of \
         ejected views",
        count(u64::from(*running), "query"),
        count(*refused, "call"),
        count(*probes, "probe")
    )
}

/// The state of a role that has answered with this error, or not at all.
fn absence(error: &Complaint) -> &'static str {
    if error.restoring().is_some() { "restoring" } else { "not responding" }
}

fn log_row(info: &LogInfoReply, standing: Standing) -> Vec<String> {
    let role = match standing {
        Standing::Voter if info.leader.as_ref() == Some(&info.node) => "leader",
        Standing::Voter => "voter",
        Standing::Learner => "learner",
        Standing::Outsider => "not a member",
        Standing::LostDisk => "lost its log",
        Standing::Superseded => "superseded",
        Standing::Silent => "not responding",
    };
    let index = |i: Option<LogIndex>| i.map_or("-".to_owned(), |i| i.to_string());
    let size = indicatif::HumanBytes(info.bytes).to_string();
    vec![role.to_owned(), info.first.to_string(), index(info.last), index(info.committed), size]
}

fn view_row(view: &ViewStatusReply, newest: Newest, counts: Counts) -> Vec<String> {
    let shown =
        |count: u64| if counts == Counts::Shown { count.to_string() } else { "-".to_owned() };
    vec![
        state_name(view.state).to_owned(),
        describe(&view.serves),
        view.applied.to_string(),
        newest.lag(view).to_string(),
        view.durable.to_string(),
        shown(view.facts),
        shown(view.calls.into()),
    ]
}

/// The state of a view, for people.
pub(super) fn state_name(state: ViewState) -> &'static str {
    match state {
        ViewState::Booting => "bootstrapping",
        ViewState::Serving => "serving",
        ViewState::Draining => "draining",
        ViewState::Damaged => "damaged",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_control::health::load_document;
    use beam_wire::message::api::NodeStatus;
    use beam_wire::message::view::ViewLoadReply;
    use serde_json::json;

    #[test]
    fn the_load_has_the_keys_of_the_first_release() {
        let name = |text: &str| Name::new(text).unwrap();
        let report =
            |view: &str, status| NodeStatus { node: name(view), datacenter: name("va"), status };
        let busy = ViewLoadReply { calls: 1, answered: 20, cancelled: 3, refused: 4 };
        let load = ApiLoadReply {
            requests: 100,
            hedges: 5,
            probes: 2,
            out: vec![name("view-va-2a")],
            running: 16,
            waiting: 7,
            refused: 9,
            views: vec![
                report("view-va-1a", Ok(busy)),
                report("view-va-2a", Err(Complaint::plain("it timed out"))),
            ],
        };
        let node = name("api-va-1");
        let line = "api node api-va-1: 16 queries running, 7 waiting; since its start: 9 calls \
                    refused, 2 probes of ejected views";
        assert_eq!(load_text(&node, &load), line);
        let document = load_document(&node, &load);
        assert_eq!(document["ejected"], json!(["view-va-2a"]));
        assert_eq!(document["views"][0]["cancelled"], json!(3));
        assert_eq!(document["views"][1]["error"], json!("it timed out"));
    }
}
