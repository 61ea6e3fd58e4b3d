//! Ctrl-C and SIGTERM in a command: the first signal stops it cleanly, the second immediately.

use std::io;

use laminarmq_text::failure::{EXIT_FAILED, Failure};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Waits for Ctrl-C or SIGTERM.
#[derive(Debug)]
pub(super) struct Interrupt {
    seen: watch::Receiver<bool>,
}

impl Interrupt {
    /// Installs the handlers: from now on the signals do not terminate the process.
    pub(super) fn listen() -> Result<Self, Failure> {
        Self::listen_with(|| {})
    }

    /// The same. The second signal calls `before_exit`.
    pub(super) fn listen_with(
        before_exit: impl FnOnce() + Send + 'static,
    ) -> Result<Self, Failure> {
        let listen = |kind, name| {
            signal(kind).map_err(|error: io::Error| {
                Failure::failed(format_args!("cannot listen for {name}: {error}"))
            })
        };
        let mut interrupts = listen(SignalKind::interrupt(), "Ctrl-C")?;
        let mut terminations = listen(SignalKind::terminate(), "SIGTERM")?;
        let (tell, seen) = watch::channel(false);
        tokio::spawn(async move {
            either(&mut interrupts, &mut terminations).await;
            tell.send_replace(true);
            either(&mut interrupts, &mut terminations).await;
            before_exit();
            std::process::exit(i32::from(EXIT_FAILED));
        });
        Ok(Self { seen })
    }

    pub(super) fn has_arrived(&self) -> bool {
        *self.seen.borrow()
    }

    /// Returns at the first signal; later calls return immediately. Cancel safe.
    pub(super) async fn wait(&mut self) {
        let seen = self.seen.wait_for(|seen| *seen).await;
        seen.expect("the task that listens runs until the process exits");
    }
}

async fn either(one: &mut Signal, other: &mut Signal) {
    tokio::select! {
        _ = one.recv() => {}
        _ = other.recv() => {}
    }
}
