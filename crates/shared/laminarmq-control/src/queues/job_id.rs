//! The ways to name one job.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The place of a job, which is the same in all of its deliveries. As text: `PARTITION-OFFSET`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JobId {
    pub partition: i32,
    pub offset: i64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum JobSelector {
    At(JobId),
    /// The id that its sender has chosen, which is known while the job is unfinished, and within the window of the queue.
    SentAs(String),
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("a job is named by its partition and its offset, such as 0-17")]
pub struct InvalidJobId;

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.partition, self.offset)
    }
}

impl FromStr for JobId {
    type Err = InvalidJobId;

    fn from_str(text: &str) -> Result<Self, InvalidJobId> {
        let (partition, offset) = text.trim().split_once('-').ok_or(InvalidJobId)?;
        match (partition.parse(), offset.parse()) {
            (Ok(partition), Ok(offset @ 0..)) => Ok(Self { partition, offset }),
            _ => Err(InvalidJobId),
        }
    }
}
