//! The three log nodes that most benchmarks start from, and entries for them.

use crate::operator::Operator;
use anyhow::{Context, Result};
use beam_remote::log::RemoteLog;
use beam_testbed::{Processes, TopologyBuilder, name};
use beam_wire::env::Env;
use beam_wire::topology::Node;
use beam_wire::{LogIndex, Role};
use bytes::Bytes;
use futures::StreamExt;
use std::path::PathBuf;
use std::time::Duration;

/// The highest rate of copies that a topology allows: faster than any machine.
pub const UNLIMITED_MIB: u32 = 1 << 20;
/// Timeout of one append while a log is filled.
const FILLED_WITHIN: Duration = Duration::from_secs(60);
/// Bytes in flight while a log is filled.
const FILL_BYTES_IN_FLIGHT: usize = 4 << 20;

/// The datacenters `a`, `b` and `c` with one log node each; `log-a` leads.
pub fn three_logs() -> TopologyBuilder {
    let logs = TopologyBuilder::new(&["a", "b", "c"]).everywhere("log", &[Role::Log]);
    logs.with(|topology| topology.log.preferred = Some(name("a")))
}

/// Starts all nodes as processes of this program, and waits until the log accepts appends.
pub async fn start(topology: TopologyBuilder) -> Result<Processes> {
    start_only(topology, |_| true).await
}

/// As [`start`], for some of the nodes.
pub async fn start_only(
    topology: TopologyBuilder,
    is_started: impl Fn(&Node) -> bool,
) -> Result<Processes> {
    start_program(std::env::current_exe()?, topology, is_started).await
}

/// As [`start_only`], with another program.
pub async fn start_program(
    program: PathBuf,
    topology: TopologyBuilder,
    is_started: impl Fn(&Node) -> bool,
) -> Result<Processes> {
    let topology = topology.build_on_loopback()?;
    let mut processes = Processes::prepare(program, topology.clone()).await?;
    topology
        .nodes
        .iter()
        .filter(|node| is_started(node))
        .try_for_each(|node| processes.run(&node.name))?;
    Operator::of(&processes).wait_for_first_leader().await.with_context(|| processes.describe())?;
    Ok(processes)
}

/// Appends this many bytes in entries of one size. Returns the last index.
pub async fn fill(env: &Env, log: &RemoteLog, bytes: u64, size: usize) -> Result<LogIndex> {
    let body = body(env, size);
    let appender = log.appender();
    let appends =
        (0..bytes / size as u64).map(|_| appender.append(body.clone(), env.now() + FILLED_WITHIN));
    let mut appends =
        futures::stream::iter(appends).buffer_unordered(FILL_BYTES_IN_FLIGHT.div_ceil(size));
    let mut last = LogIndex(0);
    while let Some(version) = appends.next().await {
        last = last.max(version?.index);
    }
    Ok(last)
}

/// Incompressible bytes.
pub fn body(env: &Env, size: usize) -> Bytes {
    let bytes: Vec<u8> =
        (0..size.div_ceil(8)).flat_map(|_| env.random_u64().to_le_bytes()).collect();
    Bytes::from(bytes).slice(..size)
}
