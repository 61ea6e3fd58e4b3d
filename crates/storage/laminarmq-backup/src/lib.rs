//! Continuous backups: their format, and what writes, expires and reads them. This crate is internal.
//!
//! It needs no runtime, and reaches the world only through [`Store`], [`Cipher`] and [`Host`]. So the broker and the simulator run the
//! same code. `docs/adr/0042-backups.md` has the reasons, and `docs/formats/backup.md` the format.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

mod error;
mod format;
mod history;
pub mod limits;
mod node;
mod store;

pub use error::BackupError;
pub use format::block::{Cipher, KEY_ID_BYTES, SEAL_BYTES};
pub use format::catalog::{Catalog, Log, LogHead, TopicLogs};
pub use format::entries::Entry;
pub use format::names::HistoryId;
pub use format::point::{Period, Summary};
pub use history::damage::Damage;
pub use history::download::Download;
pub use history::expiry::{Expiry, ExpiryMode, expiry_horizon};
pub use history::folder::{Bucket, History};
pub use history::points::{Listing, Partial, Point, Selection};
pub use node::agent::Agent;
pub use node::host::{Config, Host, Layout};
pub use node::messages::{Progress, Status, Ticket};
pub use node::{run_holds, run_leader, run_uploads};
pub use store::{Creation, Store, StoreError};
