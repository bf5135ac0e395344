//! Makes the allocator of a server give memory back at once, if the server has little.
//!
//! By default, mimalloc uses huge pages and keeps free memory for a second. Under large queries and
//! uploads, a node that needs 500 MiB then takes 1,500. Safe code can choose other options only
//! through the environment of a new program.

use beam_server::node::memory_limit_bytes;
use std::env;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// From this limit on, the memory outside all budgets covers what the allocator holds back.
const AMPLE_BYTES: u64 = 8 << 30;
const FRUGAL_OPTIONS: [(&str, &str); 2] =
    [("MIMALLOC_ALLOW_THP", "0"), ("MIMALLOC_PURGE_DELAY", "10")];

/// Replaces the process by one with frugal options, unless it has enough memory, or its environment
/// sets those options.
pub fn fit_into_limit() {
    let missing =
        Vec::from_iter(FRUGAL_OPTIONS.into_iter().filter(|(name, _)| env::var_os(name).is_none()));
    if missing.is_empty()
        || memory_limit_bytes(Path::new("/")).is_none_or(|bytes| bytes >= AMPLE_BYTES)
    {
        return;
    }

    let mut arguments = env::args_os();
    let name = arguments.next().unwrap_or_default();
    let error = match env::current_exe() {
        Ok(program) => Command::new(program).arg0(name).args(arguments).envs(missing).exec(),
        Err(error) => error,
    };
    tracing::warn!(
        %error,
        "the process may exceed its memory limit: set MIMALLOC_ALLOW_THP=0 and \
         MIMALLOC_PURGE_DELAY=10"
    );
}
