//! The binary `beam` of today, for the tests of this crate.

fn main() -> std::process::ExitCode {
    beam_cli::run()
}
