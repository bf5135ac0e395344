//! Limits of the kernel that are too low for a node, and of which no error tells in time.

use beam_wire::env::sockets::{BUFFER_BYTES, granted_buffer_bytes};
use beam_wire::message::vitals::Ailment;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use std::net::SocketAddr;

/// A node should be able to open so many further files. A merge, a copy and a burst of connections
/// together take fewer.
const SPARE_FILES: u64 = 256;

/// Whether the kernel has cut the UDP buffers of a node that listens at this address. On loopback,
/// a lost packet is sent again within a millisecond, so that is no ailment.
pub(super) fn small_buffers(listen: SocketAddr) -> Option<Ailment> {
    let granted = granted_buffer_bytes()
        .inspect_err(|error| tracing::warn!("the size of the UDP buffers is unknown: {error}"))
        .ok()?;
    judge_buffers(granted, listen)
}

fn judge_buffers(granted: usize, listen: SocketAddr) -> Option<Ailment> {
    if granted >= BUFFER_BYTES {
        return None;
    }
    tracing::info!("net.core.rmem_max or wmem_max cuts the UDP buffers to {} KiB", granted >> 10);
    (!listen.ip().is_loopback()).then_some(Ailment::SmallBuffers {
        granted_bytes: granted as u64,
        wanted_bytes: BUFFER_BYTES as u64,
    })
}

/// Whether the process is near its limit of open files. It lists a directory.
pub(super) fn few_open_files() -> Option<Ailment> {
    let limit = getrlimit(Resource::Nofile).current?;
    let open = match std::fs::read_dir("/dev/fd") {
        Ok(files) => files.count() as u64,
        Err(error) if Errno::from_io_error(&error) == Some(Errno::MFILE) => limit,
        Err(_) => return None,
    };
    (open + SPARE_FILES > limit).then_some(Ailment::FewOpenFiles { open, limit })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_buffers_of_linux_are_an_ailment_except_on_loopback() {
        let at = |address: &str| address.parse().unwrap();
        let small = Ailment::SmallBuffers { granted_bytes: 212_992, wanted_bytes: 4 << 20 };
        assert_eq!(judge_buffers(212_992, at("[::]:7100")), Some(small));
        assert_eq!(judge_buffers(212_992, at("127.0.0.1:7100")), None);
        assert_eq!(judge_buffers(4 << 20, at("[::]:7100")), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_granted_size_is_the_limit_of_the_kernel() {
        let limit = |name: &str| {
            let text = std::fs::read_to_string(format!("/proc/sys/net/core/{name}"));
            text.map(|text| text.trim().parse::<usize>().unwrap())
        };
        // A container may hide the limits of its host.
        let (Ok(receiving), Ok(sending)) = (limit("rmem_max"), limit("wmem_max")) else { return };
        assert_eq!(granted_buffer_bytes().unwrap(), receiving.min(sending).min(BUFFER_BYTES));
    }
}
