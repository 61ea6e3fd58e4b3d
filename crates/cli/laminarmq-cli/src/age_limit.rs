//! Finds the records that a topic would delete at once for their age, so that a command can reject them instead of writing them.

use laminarmq_admin::expiry::{self, Expiry};
use laminarmq_client::ClientError;
use laminarmq_text::failure::Failure;

use crate::topic_config::{self, Configs};

/// The age at which the records of a topic expire.
#[derive(Debug, Clone)]
pub(crate) struct AgeLimit {
    topic: String,
    expiry: Expiry,
}

impl AgeLimit {
    /// The limit for records that keep their timestamps.
    pub(crate) fn of(topic: &str, configs: &Configs) -> Self {
        Self {
            topic: topic.to_owned(),
            expiry: topic_config::expiry(configs),
        }
    }

    /// The oldest timestamp that the topic retains. `None`: it retains all.
    pub(crate) fn oldest_ms(&self, now_ms: i64) -> Option<i64> {
        self.expiry.oldest_ms(now_ms)
    }

    pub(crate) fn is_expired(&self, timestamp: i64, now_ms: i64) -> bool {
        self.expiry.is_expired(timestamp, now_ms)
    }

    /// The reason why an import or a copy stops.
    pub(crate) fn failure(&self) -> Failure {
        let what = format_args!(
            "some records are older than the retention of `{}`, which would delete them at once",
            self.topic
        );
        Failure::failed(what).hint(format_args!(
            "use a new topic, or keep all records with `{}` and run the same command again",
            expiry::lifting_command(&self.topic)
        ))
    }

    /// The reason why one record is rejected.
    pub(crate) fn rejection(&self) -> ClientError {
        ClientError::NoRecord(expiry::rejection(&self.topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic_config::configs;

    #[test]
    fn record_is_expired_only_where_its_age_deletes_it() {
        for (text, timestamp, is_expired) in [
            ("retention.ms=100", 899, true),
            ("retention.ms=100", 900, false),
            ("retention.ms=100", -1, false),
            ("retention.ms=-1", 0, false),
            ("retention.ms=100 cleanup.policy=compact", 0, false),
            ("retention.ms=100 cleanup.policy=compact,delete", 0, true),
            ("retention.ms=100 expiry.suspended=true", 0, false),
            ("retention.ms=100 queue.enable=true", 0, false),
        ] {
            let limit = AgeLimit::of("t", &configs(text));
            assert_eq!(limit.is_expired(timestamp, 1000), is_expired, "{text}");
        }
    }
}
