//! A program that runs beside a test or a benchmark.

use crate::eventually;
use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::fmt;
use std::process::{Child, Command, ExitStatus, Stdio};
use tempfile::NamedTempFile;

/// A child process. Dropping it kills the process, and prints its output if a test is failing.
pub struct Process {
    child: Child,
    command: String,
    stderr: NamedTempFile,
}

impl Process {
    /// Starts a process, and keeps what it writes to stderr.
    pub fn spawn(command: &mut Command) -> Result<Process> {
        let stderr = NamedTempFile::new()?;
        Process::start(command.stderr(stderr.reopen()?), stderr)
    }

    /// Starts a process whose stderr goes elsewhere. Its [`Process::output`] stays empty.
    pub fn spawn_into(command: &mut Command, stderr: impl Into<Stdio>) -> Result<Process> {
        Process::start(command.stderr(stderr), NamedTempFile::new()?)
    }

    fn start(command: &mut Command, stderr: NamedTempFile) -> Result<Process> {
        let child = command
            .stdout(Stdio::null())
            .spawn()
            .with_context(|| format!("cannot start {command:?}"))?;
        Ok(Process { child, command: format!("{command:?}"), stderr })
    }

    /// Returns the id of the process in the operating system.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// What it has written to stderr so far.
    pub fn output(&self) -> String {
        let bytes =
            std::fs::read(self.stderr.path()).expect("the file lasts as long as this value");
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns the exit status, or none while the process runs.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("it is a child of this process")
    }

    /// Waits until `is_ready`, which gets the output so far. Fails at once if the process ends.
    pub fn wait_until(&mut self, what: &str, is_ready: impl Fn(&str) -> bool) -> Result<()> {
        let look = || (self.exit_status(), self.output());
        let (ended, _) = eventually(what)
            .sees_blocking(look, |(ended, output)| ended.is_some() || is_ready(output))?;
        ensure!(ended.is_none(), "waited until {what}, but it has ended with {ended:?}: {self}");
        Ok(())
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Stops it with SIGTERM, as an operator does. Fails unless it then ends with success.
    pub fn stop(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        let status = self.child.wait()?;
        ensure!(status.success(), "it has ended with {status}: {self}");
        Ok(())
    }

    /// Kills it with SIGKILL, if it still runs: no destructor runs, and nothing is flushed.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }
}

/// Shows the command and the output of the process.
impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}", self.command, self.output())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            eprintln!("{} may still run: {error}", self.command);
        }
        if std::thread::panicking() {
            eprintln!("{self}");
        }
    }
}
