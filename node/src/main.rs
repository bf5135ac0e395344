//! The program `beam`. `cli/` has its commands, and `tests/` the tests that run it.

/// Threads often free what others have allocated. For some hundred thousand small allocations, the
/// system's allocator takes up to 172 ms, and mimalloc 30 to 50.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    beam_cli::run()
}
