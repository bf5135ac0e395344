//! A log node catches up over a link with low bandwidth and high latency. The baseline is the
//! bandwidth. The cluster runs in this process, and the link is emulated, with a queue that drops
//! packets when it is full.

use crate::figures::Figures;
use crate::logs::{fill, three_logs};
use crate::operator::Operator;
use anyhow::{Context, Result};
use beam_server::local::Local;
use beam_server::local::wan::Wan;
use beam_testbed::{eventually, name};
use beam_wire::env::wan::{EmulatedWan, Link};
use beam_wire::{LogIndex, Name};
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// Amount to catch up
    #[arg(long, default_value_t = 1024)]
    mib: u64,
    /// Bytes in an entry
    #[arg(long, default_value_t = 16 << 10)]
    size: usize,
    /// Bandwidth of the link in each direction
    #[arg(long, default_value_t = 200)]
    mbit: u32,
    /// Round trip of the link
    #[arg(long, default_value_t = 60)]
    round_trip_ms: u64,
}

/// Limit for catching up.
const PATIENCE: Duration = Duration::from_secs(600);

pub fn run(args: Args) -> Result<Figures> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(measure(args))
}

async fn measure(args: Args) -> Result<Figures> {
    let home = tempfile::tempdir()?;
    // The third datacenter is far from the other two, which are near each other.
    let round_trip = args.round_trip_ms;
    let topology =
        three_logs().link("a", "c", round_trip).link("b", "c", round_trip).build_on_loopback()?;
    let one_way = Duration::from_millis(round_trip) / 2;
    let far = Link {
        one_way,
        bytes_per_second: Some(f64::from(args.mbit) * 125_000.0),
        ..Link::default()
    };
    let linked = topology.clone();
    let emulated =
        EmulatedWan::start(move |from: &Name, to: &Name| linked.link(from, to).map(|_| far))?;
    let wan = Wan::with_sockets(move |datacenter, _| emulated.sockets(datacenter.clone()));
    let mut cluster =
        Local::start(topology.clone(), home.path(), topology.dns.servers[0], wan).await?;
    let env = cluster.env(&name("a")).child("bench");
    let operator = Operator { env: env.clone(), certs: cluster.certs(), topology };
    let log = operator.log(0)?;
    let leader = operator.wait_for_first_leader().await?;
    let behind = name("log-c");
    cluster.kill(std::slice::from_ref(&behind)).await;
    let last = fill(&env, &log, args.mib << 20, args.size).await?;
    cluster.start_missing().await?;

    let began = env.now();
    let mut stretches = Vec::new();
    let matched = async || {
        let info = log.info(&leader, env.now() + Duration::from_secs(5)).await?;
        let member = info.members.iter().find(|m| m.node == behind).context("it is a member")?;
        let matched = member.matched.unwrap_or(LogIndex(0));
        stretches.push((env.now() - began, matched));
        Ok(matched)
    };
    let caught_up = eventually(format!("{behind} has {last}")).within(PATIENCE).every_ms(20);
    caught_up.sees(matched, |matched| *matched >= last).await?;
    let took = (env.now() - began).as_secs_f64();
    // When the first entries had arrived.
    let from = stretches
        .iter()
        .find(|(_, matched)| matched.0 > stretches[0].1.0)
        .map_or(0.0, |(at, _)| at.as_secs_f64());
    cluster.stop().await;

    let mbit = |seconds: f64| (args.mib << 20) as f64 * 8.0 / 1e6 / seconds;
    let mut figures = Figures::new("catch-up");
    let link = ("the link's bandwidth", f64::from(args.mbit));
    figures.add_beside(
        format!("caught up {} MiB, including the restart", args.mib),
        mbit(took),
        "Mbit/s",
        link,
    );
    figures.add("time to the first entries", from, "s");
    figures.add("total time", took, "s");
    Ok(figures)
}
