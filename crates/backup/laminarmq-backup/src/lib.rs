//! Continuous backups: their format, and what writes, expires and reads them. This crate is internal.
//!
//! It needs no runtime, and reaches the world only through [`Store`], [`Cipher`] and [`Host`]. So the broker and the simulator run the
//! same code. `docs/adr/0042-backups.md` has the reasons, and `docs/formats/backup.md` the format.
//!
//! | term | meaning |
//! |---|---|
//! | **In the store** | |
//! | history | the folder of one cluster, with all of its points |
//! | point | a restore point: an object that says where the entries of each log are at one time |
//! | partial point | one in which some logs are missing, or end earlier |
//! | catalog | that list of all logs and their objects |
//! | chain | a point with a full catalog, and up to 59 later ones that have only changes |
//! | page | an object with a part of a large catalog |
//! | block | the unit of checksums and encryption; most have consecutive entries of one log, their *span* |
//! | run | an object with one block of one log |
//! | pack | an object with small blocks of many logs |
//! | tail | the newest entries of a log, which are in packs; its older ones are in runs |
//! | base | the last full copy of a log |
//! | label | an empty object by which nodes check that they have the same store and key |
//! | tier | the oldest batches of a partition, in runs and pages of their own, which consumers read |
//! | mark | an object that keeps the parts of tiers which a history has *borrowed* from another history or topic |
//! | **In the cluster** | |
//! | round | one attempt to write a point |
//! | cut | the ends of all logs that a round uploads; they are consistent with each other |
//! | order | the instruction to a node to upload one log |
//! | draft | a point whose entries are uploaded, and that is not stored yet |
//! | claim | the entry in the metadata by which a cluster recognises its own points |
//! | hold | the entry of a log before which retention and compaction wait for the next point |
//! | origin | a tier that a restore or a new history has taken over, and that no point has yet |
//! | slice | the part of a backlog that one round uploads |
//! | ticket | the number of a request for a point |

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
mod tiering;

pub use error::{BackupError, TierDamage};
pub use format::block::{Cipher, KEY_ID_BYTES, SEAL_BYTES};
pub use format::catalog::{Catalog, Log, LogHead, TopicLogs};
pub use format::entries::Entry;
pub use format::names::{HistoryId, TierSuspect};
pub use format::point::{Period, Summary};
pub use history::check::{CheckError, Requirement};
pub use history::damage::Damage;
pub use history::download::Download;
pub use history::expiry::{Expiry, ExpiryMode, expiry_horizon};
pub use history::folder::{Bucket, History};
pub use history::others::OtherHistory;
pub use history::points::{Listing, ListingPart, Partial, Point, Selection};
pub use history::removal::{Removal, TierUse};
pub use history::replay::Replay;
pub use node::agent::Agent;
pub use node::error::RestartError;
pub use node::host::{
    AttachedFiles, AttachmentError, Config, FreeSpace, Host, Layout, StableBatches,
};
pub use node::messages::{ErrorSubject, Progress, Status, Ticket};
pub use node::{run_holds, run_leader, run_reach, run_uploads};
pub use store::{Creation, Listed, Store, StoreError};
pub use tiering::borrowing::Borrowed;
pub use tiering::format::TierObject;
pub use tiering::node::space::run_tiers;
pub use tiering::origins::TiersByGroup;
pub use tiering::reader::{Extent, TierReader};
pub use tiering::time_search::TimeSearch;
