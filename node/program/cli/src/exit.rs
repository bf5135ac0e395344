//! How a command ends: its exit code, and the message of its error.

use beam_client::ClientError;
use beam_load::{Interrupted, Temporary};
use beam_wire::{CallError, Code};
use rustix::io::Errno;

/// The exit codes of all commands. Scripts depend on their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitCode {
    Success = 0,
    /// Also a refused plan, and a difference that a comparison has found.
    Failure = 1,
    /// The command line is wrong.
    Usage = 2,
    /// The command succeeded, and found the cluster unhealthy or data damaged.
    Unhealthy = 3,
    /// The cluster is unavailable, or has not answered in time.
    Unavailable = 4,
    Denied = 5,
    /// What shells report for a program that Ctrl-C has ended.
    Interrupted = 130,
    /// What shells report for a program that SIGPIPE has ended.
    BrokenPipe = 141,
}

/// An error that names its exit code.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
struct Exit {
    code: ExitCode,
    why: String,
}

impl ExitCode {
    /// An error that ends the command with this code.
    pub fn because(self, why: impl Into<String>) -> anyhow::Error {
        match self {
            ExitCode::Unavailable => Temporary(why.into()).into(),
            code => Exit { code, why: why.into() }.into(),
        }
    }

    /// The code of a command that has failed. The first cause that has a code decides.
    pub fn of(error: &anyhow::Error) -> ExitCode {
        if is_broken_pipe(error) {
            return ExitCode::BrokenPipe;
        }
        error.chain().find_map(ExitCode::of_cause).unwrap_or(ExitCode::Failure)
    }

    fn of_cause(cause: &(dyn std::error::Error + 'static)) -> Option<ExitCode> {
        if let Some(exit) = cause.downcast_ref::<Exit>() {
            return Some(exit.code);
        }
        if cause.is::<Temporary>() {
            return Some(ExitCode::Unavailable);
        }
        if cause.is::<Interrupted>() {
            return Some(ExitCode::Interrupted);
        }

        let boxed = || cause.downcast_ref::<Box<ClientError>>().map(|client| &**client);
        let code = match cause.downcast_ref::<ClientError>().or_else(boxed) {
            Some(client) => client.code(),
            None => cause.downcast_ref::<CallError>().map(|call| call.code),
        };
        Some(match code? {
            Code::Denied => ExitCode::Denied,
            code if UNAVAILABLE_CODES.contains(&code) => ExitCode::Unavailable,
            _ => ExitCode::Failure,
        })
    }

    /// Ends the process at once.
    pub fn exit(self) -> ! {
        std::process::exit(self as i32)
    }
}

/// The codes with which the cluster says that it is unavailable, or has timed out.
pub const UNAVAILABLE_CODES: [Code; 5] =
    [Code::Unavailable, Code::NoQuorum, Code::Deadline, Code::Disconnected, Code::Overloaded];

/// Whether the reader of the output has left.
pub fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let is_broken = |cause: &std::io::Error| cause.kind() == std::io::ErrorKind::BrokenPipe;
    error.chain().any(|cause| match cause.downcast_ref() {
        // `#[error(transparent)]` leaves the I/O error out of the chain.
        Some(beam_rdf::write::WriteError::Output(cause)) => is_broken(cause),
        _ => cause.downcast_ref().is_some_and(is_broken),
    })
}

/// The error with its causes. Many messages include that of their cause, which is then not
/// repeated.
pub fn causes(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain().map(ToString::to_string).filter(|cause| !cause.is_empty()) {
        if !text.contains(&cause) {
            let colon = if text.is_empty() { "" } else { ": " };
            text = format!("{text}{colon}{cause}");
        }
    }
    text
}

/// Adds what to do if a cause is that the process may open no further file.
pub fn with_files_hint(error: anyhow::Error) -> anyhow::Error {
    let is_limit = |cause: &std::io::Error| Errno::from_io_error(cause) == Some(Errno::MFILE);
    let hint = "Raise the hard limit of open files, with LimitNOFILE or ulimit -Hn";
    match error.chain().any(|cause| cause.downcast_ref().is_some_and(is_limit)) {
        true => anyhow::anyhow!("{}. {hint}", causes(&error)),
        false => error,
    }
}

/// Adds what to do if a cause is that another process uses a port.
pub fn with_port_hint(error: anyhow::Error, hint: impl std::fmt::Display) -> anyhow::Error {
    let in_use = |cause: &std::io::Error| cause.kind() == std::io::ErrorKind::AddrInUse;
    match error.chain().any(|cause| cause.downcast_ref().is_some_and(in_use)) {
        true => anyhow::anyhow!("{}. {hint}", causes(&error)),
        false => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_named_once_with_its_remedy() {
        let in_use = || std::io::Error::from(rustix::io::Errno::ADDRINUSE);
        let error = anyhow::Error::new(in_use())
            .context(format!("cannot open port 7: {}", in_use()))
            .context("no node");
        let text = "no node: cannot open port 7: Address already in use (os error 98)";
        assert_eq!(causes(&error), text);
        assert_eq!(causes(&with_port_hint(error, "Stop it")), format!("{text}. Stop it"));
        assert_eq!(causes(&with_port_hint(anyhow::anyhow!("other"), "Stop it")), "other");
    }
}
