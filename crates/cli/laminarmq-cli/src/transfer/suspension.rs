//! Creates the target of a transfer so that no record expires in it.
//!
//! - The expiry is suspended from the creation on, so an interrupted transfer can be continued at any time.
//! - Only the run that has created the topic resumes the expiry, and only if it is complete and has written no old record.

use laminarmq_client::{Client, Missing, SettingChange, Topic};
use laminarmq_control::backup::EXPIRY_SUSPENDED;
use laminarmq_query::quoting::shell_operand;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use crate::topic_config::{RETENTION_MS, TopicConfig, default_retention, expiry};

/// In a request, the default number of partitions.
const DEFAULT_PARTITIONS: i32 = -1;

/// The suspended expiry of a topic that this run has created.
#[derive(Debug)]
pub(crate) struct Suspension {
    client: Client,
    topic: String,
    retention_ms: i64,
    /// Whether the broker has `expiry.suspended`. Otherwise the topic was created without a time limit.
    has_config: bool,
    /// Whether a record has used up more than half of its retention.
    has_old_record: bool,
}

/// Creates the topic `name` like the `source`, or with the defaults of the broker.
pub(super) async fn create(
    client: &Client,
    name: &str,
    source: Option<&TopicConfig>,
) -> Result<(Topic, Option<Suspension>), Failure> {
    let mut config = match source {
        Some(source) => source.clone(),
        None => match default_retention(client, name).await {
            Some(retention) => TopicConfig {
                partitions: DEFAULT_PARTITIONS,
                configs: [(RETENTION_MS.to_owned(), retention)].into(),
                has_default_retention: true,
                ..TopicConfig::default()
            },
            None => return Ok((client.topic(name, Missing::Create).await?, None)),
        },
    };
    let has_config = client.has_control().await?;
    let mut limiting = config.configs.clone();
    if !has_config {
        // Kafka has neither, so the topic is created without them.
        limiting.retain(|name, _| ![EXPIRY_SUSPENDED, "queue.enable"].contains(&name.as_str()));
    }
    let suspension = expiry(&limiting).age_ms().map(|retention_ms| Suspension {
        client: client.clone(),
        topic: name.to_owned(),
        retention_ms,
        has_config,
        has_old_record: false,
    });
    if suspension.is_some() {
        let (name, value) = if has_config {
            (EXPIRY_SUSPENDED, "true")
        } else {
            (RETENTION_MS, "-1")
        };
        config.configs.insert(name.to_owned(), value.to_owned());
    }
    Ok((config.create(client, name).await?, suspension))
}

impl Suspension {
    /// Notes a record that is written.
    pub(super) fn observe(&mut self, timestamp: i64, now_ms: i64) {
        self.has_old_record |= (0..now_ms - self.retention_ms / 2).contains(&timestamp);
    }

    /// Ends a complete transfer: resumes the expiry if that deletes nothing soon, and otherwise says how to resume it.
    pub(super) async fn finish(self) {
        let change = if self.has_config {
            let name = EXPIRY_SUSPENDED.to_owned();
            SettingChange::Unset { name }
        } else {
            SettingChange::Set {
                name: RETENTION_MS.to_owned(),
                value: self.retention_ms.to_string(),
            }
        };
        let topic = &self.topic;
        if !self.has_old_record
            && self
                .client
                .alter_topic(topic, &[change], false)
                .await
                .is_ok()
        {
            return;
        }
        if self.has_config {
            note_suspended(topic);
        } else {
            output::note(format_args!(
                "`{topic}` has retention.ms=-1 instead of {}, so that no record expires at once",
                self.retention_ms
            ));
        }
    }
}

pub(super) fn note_suspended(topic: &str) {
    output::note(format_args!(
        "nothing in `{topic}` expires until `laminarmq backup resume-expiry {}`",
        shell_operand(topic)
    ));
}
