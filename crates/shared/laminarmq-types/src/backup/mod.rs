//! What a backup exchanges with the shards and the metadata (`docs/adr/0042-backups.md`).

mod claims;
mod layout;
mod requests;

pub use claims::{BackupClaims, BackupCommand};
pub use layout::{TierPolicy, TopicLayout};
pub use requests::{Bounds, Export, Exported, LeaderReport, Rewrites, ShardAnswer, ShardRequest};
