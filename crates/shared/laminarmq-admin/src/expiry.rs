//! Finds the records that a topic would delete at once for their age, so that they are rejected instead of acknowledged.

use laminarmq_query::quoting::shell_operand;

/// The configs of a topic that decide whether a record expires.
#[derive(Debug, Clone, Copy)]
pub struct Expiry {
    /// `None`: the topic deletes no record for its age.
    pub retention_ms: Option<i64>,
    pub is_suspended: bool,
    /// A queue keeps its unfinished jobs.
    pub is_queue: bool,
}

impl Expiry {
    /// The age at which a new record is deleted. `None`: never.
    pub fn age_ms(self) -> Option<i64> {
        self.retention_ms
            .filter(|_| !self.is_suspended && !self.is_queue)
    }

    /// The oldest timestamp that the topic retains. `None`: it retains all.
    pub fn oldest_ms(self, now_ms: i64) -> Option<i64> {
        self.age_ms().map(|age_ms| now_ms - age_ms)
    }

    pub fn is_expired(self, timestamp: i64, now_ms: i64) -> bool {
        // A negative timestamp stands for none.
        self.oldest_ms(now_ms)
            .is_some_and(|oldest_ms| (0..oldest_ms).contains(&timestamp))
    }
}

/// Why an expired record is rejected.
pub fn rejection(topic: &str) -> String {
    format!(
        "its timestamp is older than the retention of `{topic}`, which would delete it at once; `{}` keeps all records",
        lifting_command(topic)
    )
}

/// The command after which the topic accepts records of any age.
pub fn lifting_command(topic: &str) -> String {
    let topic = shell_operand(topic);
    format!("laminarmq topic alter-config -c retention=none {topic}")
}
