//! Says what can still be restored without a missing or altered object.

use super::points::Point;
use crate::error::BackupError;
use crate::format::catalog::Log;
use crate::format::names::ObjectId;
use laminarmq_types::topic_names::is_internal;
use std::fmt;

/// The extent of the loss of one object. Its text is advice for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The first point that needs the object.
    first_point: u64,
    /// Set if the object has only records of this topic.
    topic: Option<String>,
}

impl Point {
    /// `None`: the error is not about an object with entries.
    pub fn damage(&self, error: &BackupError) -> Option<Damage> {
        let id = ObjectId::parse(error.damaged_name()?)?;
        let has_object = |log: &Log| log.runs.iter().any(|run| run.id == id);
        let owner = self.catalog.topics.iter().find(|(name, topic)| {
            let mut logs = topic
                .groups
                .iter()
                .filter_map(|group| self.catalog.logs.get(group));
            !is_internal(name) && logs.any(has_object)
        });
        Some(Damage {
            first_point: id.point,
            topic: owner.map(|(name, _)| name.clone()),
        })
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "point {} is the first that needs the object",
            self.first_point
        )?;
        self.topic.as_ref().map_or(Ok(()), |topic| {
            write!(
                f,
                "; `laminarmq cluster recover --skip-records {topic}` does without it"
            )
        })
    }
}
