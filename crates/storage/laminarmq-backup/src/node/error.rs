//! Why a round has written no point.

use crate::error::BackupError;

const RESTART: &str = "`laminarmq backup restart` begins a new history";

#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("cannot continue the history: {0}; {RESTART}")]
    Unreadable(BackupError),
    #[error(
        "this cluster has not written point {0}: it runs on older copies of its data directories, or such a copy uses the same backup; {RESTART}"
    )]
    Foreign(u64),
    #[error(
        "the points after number {0} are missing in the store; check that all nodes have the same bucket or shared directory; {RESTART}"
    )]
    Vanished(u64),
    #[error(
        "the store ignores conditional writes (If-None-Match), so points could be overwritten; use another store, or a later version of it"
    )]
    Overwrites,
    #[error("the leader of the metadata has changed; the new one continues")]
    Replaced,
    #[error(
        "no consistent point was found, because leaders or topics kept changing, or a node responds slowly; see `laminarmq cluster health`"
    )]
    NoCut,
    #[error("{0}")]
    Node(String),
}
