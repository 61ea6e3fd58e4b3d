//! State behind `/livez` and `/readyz`.

use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_services::monitoring::Behind;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// Phase of the broker's lifecycle. It only advances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Phase {
    /// Locking and checking the data directory.
    Opening,
    /// Replaying the metadata and recovering the partitions.
    Recovering,
    Serving,
    /// Finishing requests, syncing and closing.
    Stopping,
}

impl Phase {
    const ALL: [Self; 4] = [
        Self::Opening,
        Self::Recovering,
        Self::Serving,
        Self::Stopping,
    ];
}

/// Why the broker is not live or not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NotReady {
    Phase(Phase),
    Failed(String),
    Behind(Behind),
    Applying,
}

impl fmt::Display for NotReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Phase(Phase::Opening) => "starting: opening the data directory",
            Self::Phase(Phase::Recovering) => "starting: recovering the partitions",
            Self::Phase(Phase::Serving) => "serving",
            Self::Phase(Phase::Stopping) => "stopping",
            Self::Applying => "starting: applying the file of --apply",
            Self::Failed(reason) => return write!(f, "failed: {reason}"),
            Self::Behind(behind) => return behind.fmt(f),
        })
    }
}

impl NotReady {
    /// For clients that have not logged in. The full text may name topics and files.
    pub(super) fn without_names(&self) -> String {
        match self {
            Self::Failed(_) => "failed: see the log of the broker".to_owned(),
            Self::Behind(Behind::Partitions { .. }) => "catching up with its partitions".to_owned(),
            Self::Phase(_) | Self::Applying | Self::Behind(Behind::Metadata) => self.to_string(),
        }
    }
}

/// Health of the broker: written by the broker, read by the HTTP port. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Health {
    /// A [`Phase`].
    phase: Arc<AtomicU8>,
    is_applying: Arc<AtomicBool>,
    pub(super) failure: FailStop,
}

impl Health {
    pub fn new(failure: FailStop) -> Self {
        Self {
            phase: Arc::new(AtomicU8::new(Phase::Opening as u8)),
            is_applying: Arc::default(),
            failure,
        }
    }

    /// Enters a phase. Has no effect if the broker is in a later one.
    pub fn enter(&self, phase: Phase) {
        self.phase.fetch_max(phase as u8, Ordering::AcqRel);
    }

    /// While the file of `serve --apply` is applied, the broker serves clients but does not report that it is ready.
    pub fn set_applying(&self, is_applying: bool) {
        self.is_applying.store(is_applying, Ordering::Release);
    }

    pub fn is_applying(&self) -> bool {
        self.is_applying.load(Ordering::Acquire)
    }

    /// What probes and metrics report.
    pub(super) fn reported_ready(&self) -> Result<(), NotReady> {
        self.ready()?;
        if self.is_applying() {
            return Err(NotReady::Applying);
        }
        Ok(())
    }

    fn phase(&self) -> Phase {
        Phase::ALL[usize::from(self.phase.load(Ordering::Acquire))]
    }

    /// Stays true during the shutdown.
    pub(super) fn has_started(&self) -> bool {
        self.phase() >= Phase::Serving
    }

    /// Whether there was no fatal error.
    pub(super) fn live(&self) -> Result<(), NotReady> {
        match self.failure.get() {
            None => Ok(()),
            Some(failure) => Err(NotReady::Failed(failure.reason)),
        }
    }

    /// Whether the broker accepts clients.
    pub(super) fn ready(&self) -> Result<(), NotReady> {
        self.live()?;
        match self.phase() {
            Phase::Serving => Ok(()),
            phase => Err(NotReady::Phase(phase)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_is_ready_only_while_serving() {
        let failure = FailStop::new();
        let health = Health::new(failure.clone());
        let why = |health: &Health| health.ready().map_err(|why| why.to_string());
        assert_eq!(
            why(&health),
            Err(String::from("starting: opening the data directory"))
        );
        health.enter(Phase::Recovering);
        assert_eq!(
            why(&health),
            Err(String::from("starting: recovering the partitions"))
        );
        health.enter(Phase::Serving);
        assert_eq!(why(&health), Ok(()));
        let stopping = health.clone();
        stopping.enter(Phase::Stopping);
        stopping.enter(Phase::Serving);
        assert_eq!(why(&health), Err(String::from("stopping")));
        assert_eq!(health.live(), Ok(()));
        failure.set_other("the disk is gone");
        let failed = Err(NotReady::Failed(String::from("the disk is gone")));
        assert_eq!((health.live(), health.ready()), (failed.clone(), failed));
    }
}
