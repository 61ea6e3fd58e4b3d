//! Ctrl-C and SIGTERM in a command: the first signal stops it cleanly, the second immediately.

use std::io;

use laminarmq_text::failure::{EXIT_FAILED, Failure};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Waits for Ctrl-C or SIGTERM.
#[derive(Debug, Clone)]
pub(super) struct Interrupt {
    /// The number of signals that have arrived.
    count: watch::Sender<u32>,
}

impl Interrupt {
    /// Installs the handlers: from now on the signals do not terminate the process.
    pub(super) fn listen() -> Result<Self, Failure> {
        Self::listen_with(async {})
    }

    /// The same. The second signal runs `before_exit`.
    pub(super) fn listen_with(
        before_exit: impl Future<Output = ()> + Send + 'static,
    ) -> Result<Self, Failure> {
        let (count, mut seen) = watch::channel(0);
        let interrupt = Self { count };
        interrupt.add(SignalKind::interrupt(), "Ctrl-C", |count| {
            count.saturating_add(1)
        })?;
        interrupt.add(SignalKind::terminate(), "SIGTERM", |count| {
            count.saturating_add(1)
        })?;
        tokio::spawn(async move {
            if seen.wait_for(|count| *count > 1).await.is_ok() {
                before_exit.await;
                std::process::exit(i32::from(EXIT_FAILED));
            }
        });
        Ok(interrupt)
    }

    /// Takes SIGHUP for a first signal, unless `nohup` may have made the process ignore it. A closed terminal often sends two.
    pub(super) fn include_hangup(&self) -> Result<(), Failure> {
        match is_hangup_ignored() {
            Some(false) => self.add(SignalKind::hangup(), "SIGHUP", |count| count.max(1)),
            Some(true) | None => Ok(()),
        }
    }

    fn add(&self, kind: SignalKind, name: &str, next_count: fn(u32) -> u32) -> Result<(), Failure> {
        let mut signals = signal(kind).map_err(|error: io::Error| {
            Failure::failed(format_args!("cannot listen for {name}: {error}"))
        })?;
        let count = self.count.clone();
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                count.send_modify(|count| *count = next_count(*count));
            }
        });
        Ok(())
    }

    pub(super) fn has_arrived(&self) -> bool {
        *self.count.borrow() > 0
    }

    pub(super) fn has_arrived_twice(&self) -> bool {
        *self.count.borrow() > 1
    }

    /// Returns at the first signal; later calls return immediately. Cancel safe.
    pub(super) async fn wait(&mut self) {
        let mut seen = self.count.subscribe();
        seen.wait_for(|count| *count > 0)
            .await
            .expect("this has a sender");
    }
}

/// `None`: the system does not say.
fn is_hangup_ignored() -> Option<bool> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))?;
    // The lowest bit stands for signal 1.
    Some(u128::from_str_radix(mask.trim(), 16).ok()? & 1 != 0)
}
