//! Tells a partition without new records from one whose leader cannot return its records yet.

use std::time::Duration;

use tokio::sync::watch;

use crate::{ClientError, clock};

/// Maximum time without any record while a leader withholds some. A download from a slow store takes longer than an election.
pub(super) const WITHHELD_PATIENCE: Duration = Duration::from_secs(60);
/// The time in which the caller takes the records that have ended a wait.
const DELIVERY_WAIT: Duration = Duration::from_millis(500);

/// The records that a [`Consumer`](super::Consumer) knows of and has not received. The default has none.
#[derive(Debug, Clone, Default)]
pub struct Backlog(pub(super) Option<watch::Receiver<Option<ClientError>>>);

impl Backlog {
    /// Completes after `idle`, or later if a leader withholds records then. Fails if that does not end. Drop it after each delivery.
    pub async fn idle(self, idle: Duration) -> Result<(), ClientError> {
        clock::pause(idle).await;
        let Some(mut withheld) = self.0 else {
            return Ok(());
        };
        let Some(error) = withheld.borrow().clone() else {
            return Ok(());
        };
        let served = async {
            // If the fetcher has ended, the caller gets its result from the consumer.
            drop(withheld.wait_for(Option::is_none).await);
        };
        tokio::select! {
            () = served => {}
            () = clock::pause(WITHHELD_PATIENCE) => return Err(error),
        }
        clock::pause(DELIVERY_WAIT).await;
        Ok(())
    }
}
