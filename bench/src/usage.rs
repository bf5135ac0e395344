//! What a process has used: time, CPU, memory and disk space.

use anyhow::{Context, Result};
use beam_testbed::{Process, eventually};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

/// The space that the files below a directory take. Journals are longer than that.
pub fn allocated_bytes(directory: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory).with_context(|| directory.display().to_string())? {
        let entry = entry?;
        let found = entry.metadata()?;
        bytes +=
            if found.is_dir() { allocated_bytes(&entry.path())? } else { found.blocks() * 512 };
    }
    Ok(bytes)
}

/// CPU time of a process, on all cores.
pub fn cpu_seconds(process: &Process) -> Result<f64> {
    let clock =
        nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(process.id().try_into()?))?;
    Ok(Duration::from(clock.now()?).as_secs_f64())
}

/// The same for this process.
pub fn own_cpu_seconds() -> Result<f64> {
    Ok(Duration::from(nix::time::ClockId::CLOCK_PROCESS_CPUTIME_ID.now()?).as_secs_f64())
}

/// The same for this thread.
pub fn thread_cpu_seconds() -> Result<f64> {
    Ok(Duration::from(nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID.now()?).as_secs_f64())
}

/// The bytes that a process has written to files.
pub fn written_bytes(process: &Process) -> Result<f64> {
    let counters = std::fs::read_to_string(format!("/proc/{}/io", process.id()))?;
    let bytes = counters.lines().find_map(|line| line.strip_prefix("wchar: "));
    Ok(bytes.context("the kernel does not report written bytes")?.parse()?)
}

/// The bytes that all processes of the machine have sent over the loopback interface, with their
/// headers.
pub fn loopback_bytes() -> Result<f64> {
    let interfaces = std::fs::read_to_string("/proc/net/dev")?;
    let counters = interfaces.lines().find_map(|line| line.trim_start().strip_prefix("lo:"));
    let bytes = counters.and_then(|counters| counters.split_whitespace().next());
    Ok(bytes.context("the kernel reports no loopback interface")?.parse()?)
}

/// Waits until a view has merged all that it will: it has hardly used the CPU for five seconds.
pub async fn wait_for_rest(view: &Process) -> Result<()> {
    let mut samples = Vec::new();
    let used = async || {
        samples.push(cpu_seconds(view)?);
        Ok(samples.last_chunk().map(|[before, _, _, _, _, now]| now - before))
    };
    let rests = eventually("a view rests").within(Duration::from_secs(24 * 3600)).every_ms(1000);
    rests.sees(used, |seconds| seconds.is_some_and(|seconds| seconds < 0.2)).await.map(drop)
}

/// The peak memory of a process.
pub fn peak_mib(process: &Process) -> Result<f64> {
    status_mib(process, "VmHWM:")
}

/// The memory that a process has now.
pub fn resident_mib(process: &Process) -> Result<f64> {
    status_mib(process, "VmRSS:")
}

fn status_mib(process: &Process, field: &str) -> Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id()))?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next());
    let kib: f64 = value.with_context(|| format!("the kernel does not report {field}"))?.parse()?;
    Ok(kib / 1024.0)
}

/// The files and sockets that a process has open.
pub fn open_files(process: &Process) -> Result<f64> {
    Ok(std::fs::read_dir(format!("/proc/{}/fd", process.id()))?.count() as f64)
}

#[allow(clippy::disallowed_methods, reason = "a benchmark measures real time")]
pub fn now() -> Instant {
    Instant::now()
}
