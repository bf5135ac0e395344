//! The signals that ask a process to stop, or to read its topology again.

use crate::exit::ExitCode;
use crate::output::logging::note;
use anyhow::{Context, Result};
use futures::Stream;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// SIGINT (Ctrl-C) and SIGTERM. From the beginning on, they no longer end the process at once.
pub struct StopSignals([Signal; 2]);

impl StopSignals {
    pub fn listen() -> Result<StopSignals> {
        let listen = |kind| signal(kind).context("cannot listen for signals");
        Ok(StopSignals([listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?]))
    }

    /// Waits for one of them.
    pub async fn next(&mut self) {
        self.next_kind().await;
    }

    async fn next_kind(&mut self) -> SignalKind {
        let [interrupt, terminate] = &mut self.0;
        tokio::select! { biased;
            _ = interrupt.recv() => SignalKind::interrupt(),
            _ = terminate.recv() => SignalKind::terminate(),
        }
    }

    /// Lets a signal end the process as it would without a handler, but only after `cleanup`.
    /// What `cleanup` returns, such as the guard of a lock, is held until then.
    pub async fn end_process_after<T>(mut self, cleanup: impl Future<Output = T>) {
        let signal = self.next_kind().await.as_raw_value();
        let _kept = cleanup.await;
        // A shell stops its script only if the signal itself has ended the command.
        signal_hook::low_level::emulate_default_handler(signal).expect("both signals are known");
    }

    /// Waits for nodes that are stopping. Another signal ends the process at once, as a crash
    /// would: no data is lost.
    pub async fn unless_repeated(&mut self, stopping: impl Future<Output = ()>) {
        tokio::select! { biased;
            () = stopping => {}
            () = self.next() => {
                note(format_args!("stopped at once: the next start takes longer"));
                ExitCode::Failure.exit()
            }
        }
    }
}

/// Waits for SIGINT (Ctrl-C) or SIGTERM.
pub async fn stop_signal() -> Result<()> {
    StopSignals::listen()?.next().await;
    Ok(())
}

/// An item for each SIGHUP. From now on, that signal no longer ends the process.
pub fn hangups() -> Result<impl Stream<Item = ()> + Send + use<>> {
    let mut hangups = signal(SignalKind::hangup()).context("cannot listen for signals")?;
    Ok(futures::stream::poll_fn(move |context| hangups.poll_recv(context)))
}
