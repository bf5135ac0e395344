//! `beam log add`, `promote`, `remove`, `replace`, `lead`, `drain` and `return`: each prints its
//! plan to stderr, then applies it. Irreversible changes must be confirmed.

use crate::client::connection::topology_at;
use crate::exit::ExitCode;
use crate::options::confirm::{ChangeOptions, confirm, refuse};
use crate::options::report::Output;
use anyhow::{Context, Result};
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::log::{Apply, Change, LogChangeReply, Member, Plan};
use beam_wire::{Code, Name, Version};
use serde_json::json;
use std::time::Duration;

/// Pause between two attempts of a change.
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// How long the leader may take to notice a `topology.toml` that was copied just before the
/// command.
const RELOAD_WITHIN: Duration = Duration::from_secs(3);

pub fn raft_id(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|_| {
        format!("{text:?} is no Raft id: use the hexadecimal number of `beam log members`")
    })
}

/// Adds a node, in the datacenter that DNS says.
pub async fn add(node: Name, options: ChangeOptions) -> Result<()> {
    let (log, env) = options.connection.open_log().await?;
    let found = log.nodes().into_iter().find(|n| n.node == node);
    let datacenter = found.map(|n| n.datacenter);
    let datacenter = datacenter.with_context(|| {
        format!(
            "there is no log node {node}: add it to topology.toml, and to DNS if the cluster uses \
             it (beam topology zone)"
        )
    })?;
    let change = Change::Add { node, datacenter };
    let give_up = env.now() + RELOAD_WITHIN;
    while env.now() < give_up
        && lacks_address(
            &log.change(&change, None, env.now() + options.connection.limit()).await?.plan,
        )
    {
        env.sleep(RETRY_EVERY).await;
    }
    make(&log, &env, change, options).await
}

fn lacks_address(plan: &Plan) -> bool {
    plan.impossible.as_ref().is_some_and(|why| why.is(&beam_wire::Problem::NoAddress))
}

pub async fn run(change: Change, options: ChangeOptions) -> Result<()> {
    if let Change::Promote { nodes } = &change {
        // The leader checks that, too, but its file may be older.
        let topology = topology_at(&options.connection.topology)?;
        if let Some(node) = nodes.iter().find(|node| topology.is_in_read_region(node)) {
            let why = format!(
                "{node} is in a read region, which has no vote: to give it one, first remove \
                 `read_region` from topology.toml on all machines"
            );
            return Err(refuse(&why, false));
        }
    }
    let (log, env) = options.connection.open_log().await?;
    make(&log, &env, change, options).await
}

async fn make(log: &RemoteLog, env: &Env, change: Change, options: ChangeOptions) -> Result<()> {
    let plan = log.change(&change, None, env.now() + options.connection.limit()).await?.plan;
    show(&plan);
    if let Some(impossible) = &plan.impossible {
        return Err(refuse(impossible, false));
    }
    if let Some(refused) = plan.refused.as_ref().filter(|_| !options.force) {
        return Err(refuse(refused, true));
    }
    if options.plan || plan.nothing_to_do {
        if plan.nothing_to_do {
            eprintln!("nothing to do");
        }
        report(options.output, &plan, None)?;
        return Ok(());
    }
    if matches!(change, Change::Remove { .. } | Change::Replace { .. })
        && !options.yes
        && !confirm("This cannot be undone")?
    {
        return Err(ExitCode::Failure.because("cancelled: nothing was changed"));
    }
    let (plan, done) = carry_out(log, env, &change, plan, &options).await?;
    report(options.output, &plan, Some(done))
}

/// Repeats the call until all steps are done. The time limit starts again whenever there is
/// progress.
async fn carry_out(
    log: &RemoteLog,
    env: &Env,
    change: &Change,
    confirmed: Plan,
    options: &ChangeOptions,
) -> Result<(Plan, Version)> {
    let mut seen = confirmed.at;
    let mut waited_for = None;
    let mut until = env.now() + options.connection.limit();
    loop {
        let apply = Some(Apply { seen, force: options.force });
        let trouble = match log.change(change, apply, until).await {
            Ok(LogChangeReply { plan, done: Some(done) }) => return Ok((plan, done)),
            Ok(LogChangeReply { plan, done: None }) => {
                seen = plan.at;
                if plan.waits != waited_for {
                    eprintln!("waiting: {}", plan.waits.as_deref().unwrap_or("for the next step"));
                    waited_for = plan.waits;
                    until = env.now() + options.connection.limit();
                }
                None
            }
            // The leader has changed, an earlier attempt has done the first step, or another change
            // came first.
            Err(e) if e.code == Code::Conflict => {
                let plan = log.change(change, None, until).await?.plan;
                anyhow::ensure!(
                    voting(&plan.after) == voting(&confirmed.after),
                    "the members have changed since the plan was shown, and its result would be \
                     different: {e}. Run the command again"
                );
                seen = plan.at;
                None
            }
            Err(e) if e.is_retryable() => Some(e),
            Err(e) => return Err(e.into()),
        };
        if env.now() >= until {
            return Err(match trouble {
                Some(e) => e.into(),
                None => {
                    let what =
                        waited_for.unwrap_or_else(|| "the change is not complete yet".into());
                    beam_wire::CallError::later(
                        Code::Deadline,
                        1000,
                        format!("{what}: run the command again to continue"),
                    )
                    .into()
                }
            });
        }
        env.sleep(RETRY_EVERY).await;
    }
}

fn voting(members: &[Member]) -> Vec<(u64, bool)> {
    members.iter().map(|m| (m.raft_id, m.voter)).collect()
}

/// Prints the plan: `+` is added, `-` removed, `~` changed.
fn show(plan: &Plan) {
    let before = voting(&plan.before);
    for member in &plan.before {
        let gone = !plan.after.iter().any(|m| m.raft_id == member.raft_id);
        if gone {
            eprintln!("- {}", line(member));
        }
    }
    for member in &plan.after {
        let sign = match before.iter().find(|(id, _)| *id == member.raft_id) {
            None => '+',
            Some((_, voter)) if *voter != member.voter => '~',
            Some(_) => ' ',
        };
        eprintln!("{sign} {}", line(member));
    }
    if !plan.drained.is_empty() {
        let drained: Vec<_> = plan.drained.iter().map(Name::as_str).collect();
        eprintln!("  the leader stays out of drained datacenters: {}", drained.join(", "));
    }
    if let Some(leader) = &plan.leader {
        eprintln!("  leader: {leader}");
    }
    for note in &plan.notes {
        eprintln!("  {note}");
    }
    for warning in &plan.warnings {
        eprintln!("warning: {warning}");
    }
    if let Some(refused) = &plan.refused {
        eprintln!("unsafe: {refused}");
    }
}

fn line(member: &Member) -> String {
    let role = if member.voter { "voter" } else { "learner" };
    format!("{} ({}): {role}, Raft id {:x}", member.node, member.datacenter, member.raft_id)
}

fn report(output: Output, plan: &Plan, done: Option<Version>) -> Result<()> {
    match (output, done) {
        (Output::Table, Some(done)) => println!("done at version {done}"),
        (Output::Table, None) => {}
        (Output::Json, _) => println!("{}", serde_json::to_string_pretty(&document(plan, done))?),
    }
    Ok(())
}

fn document(plan: &Plan, done: Option<Version>) -> serde_json::Value {
    let members = |members: &[Member]| {
        let member = |m: &Member| {
            json!({
                "node": m.node.as_str(),
                "datacenter": m.datacenter.as_str(),
                "raft_id": format!("{:x}", m.raft_id),
                "voter": m.voter,
            })
        };
        members.iter().map(member).collect::<Vec<_>>()
    };
    json!({
        "version": 1,
        "done": done.map(|v| json!({ "epoch": v.epoch.0, "index": v.index.0 })),
        "plan": {
            "at": plan.at.0,
            "before": members(&plan.before),
            "after": members(&plan.after),
            "drained": plan.drained.iter().map(Name::as_str).collect::<Vec<_>>(),
            "leader": plan.leader.as_ref().map(Name::as_str),
            "nothing_to_do": plan.nothing_to_do,
            "notes": plan.notes,
            "warnings": plan.warnings,
            "waits": plan.waits,
            "refused": plan.refused,
            "impossible": plan.impossible.as_ref().map(|why| &why.message),
        },
    })
}
