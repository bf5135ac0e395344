//! Output whose reader has left, as in `beam status | head -1`.

/// Ends the process quietly where `println!` and `eprintln!` would panic because the reader has
/// left.
pub fn end_quietly() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let message = panic.payload().downcast_ref::<String>();
        if message.is_some_and(|message| is_closed_pipe(message)) {
            crate::exit::ExitCode::BrokenPipe.exit();
        }
        report(panic);
    }));
}

/// The message of std's macros, which have no other way to report an error.
fn is_closed_pipe(message: &str) -> bool {
    let error = std::io::Error::from(rustix::io::Errno::PIPE);
    message.starts_with("failed printing to std") && message.ends_with(&error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_closed_pipe_is_quiet() {
        assert!(is_closed_pipe("failed printing to stdout: Broken pipe (os error 32)"));
        assert!(!is_closed_pipe(
            "failed printing to stdout: No space left on device (os error 28)"
        ));
        assert!(!is_closed_pipe("Broken pipe (os error 32)"));
    }
}
