//! Log compaction: retains the newest record of each key.
//!
//! ```text
//! Backlog::of(segments)       whether a partition is due
//! Pass::begin(segments)       reads the keys of the segments that are not compacted yet
//! merge_small(segments)       joins small ones that earlier passes have compacted
//! pass.rewrite(segment)       for each segment, oldest first; the caller installs the result before the next one
//! ```
//!
//! - Offsets never change. A batch of which no record remains becomes a filler or keeps its header.
//! - A record is removed only if a later one with the same key is in a segment that may be compacted, too: committed, applied
//!   and durable. Records without a key are retained.
//! - A segment is marked as compacted once its records have superseded those in all earlier segments. So after a crash or an
//!   error, the next pass continues with the first segment without the mark.
//! - **Tombstones** are removed in two steps, so that a deleted key never returns. The first pass removes the older records
//!   of the key, and sets the delete horizon of the batch. A later pass removes the tombstone, if the horizon has passed and
//!   all members have compacted their logs past it.
//! - **Transactions**: only segments before the last stable offset are compacted. Aborted records supersede nothing, and are
//!   removed. Markers are removed like tombstones, so no member still has aborted records when their marker goes.
//! - Memory: the [`KeyMap`], and one batch with its decompressed records. If there are more keys than fit into the map, several
//!   passes are needed.
//!
//! Each replica compacts its own log. Replicas with different compacted segments have the same entries, apart from removed
//! records.

mod aborted;
mod backlog;
mod gaps;
mod key_map;
mod merge;
mod pass;

pub use backlog::{Backlog, CompactionPolicy};
pub use key_map::KeyMap;
pub use merge::merge_small;
pub use pass::{Pass, PassError, PassRules, ResumePoint, Rewritten, Tombstones};
