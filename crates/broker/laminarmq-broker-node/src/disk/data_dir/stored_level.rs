//! Recognizes data that a start has to migrate, without a change to any file.

use super::PartitionName;
use super::names::TOPICS;
use laminarmq::StoredLog;
use laminarmq_metadata::MetadataMachine;
use laminarmq_replica::{EntryKind, LogIndex};
use laminarmq_types::features::FeatureLevel;
use std::path::Path;

/// Returns the level of the metadata log, which is read only until that is [`FeatureLevel::PREVIOUS`] or higher. `None`: the cluster is
/// new, or the log cannot be read, which the start then repairs or reports.
pub fn stored_level(root: &Path) -> Option<FeatureLevel> {
    let name = PartitionName::metadata().to_string();
    let log = StoredLog::in_dir(root.join(TOPICS).join(name)).ok()?;
    // A partial write may follow the end.
    let mut records = log.records(0).ok()?.map_while(Result::ok).peekable();
    let start = records.peek()?.index;
    let mut metadata = MetadataMachine::for_reading(LogIndex(start));
    for record in records {
        if record.kind == EntryKind::Command.as_u8() {
            metadata.apply(LogIndex(record.index), &record.value).ok()?;
        }
        if metadata.state().level() >= FeatureLevel::PREVIOUS {
            break;
        }
    }
    let state = metadata.state();
    (metadata.is_complete() && !state.is_new()).then(|| state.level())
}
