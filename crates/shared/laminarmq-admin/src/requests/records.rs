//! Deletes records from the start of partitions.

use std::collections::BTreeMap;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::DeleteRecordsRequest;
use laminarmq_kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsTopic, TRIM_CLIENT_ID,
};

use super::topics::millis;
use crate::{Admin, ClientError, Partial, Patience, Purpose, Right};

const ONLY_COMPACTED: &str =
    "the topic has cleanup.policy=compact; add delete to that config first";

/// What a trim does with a topic that is only compacted. Kafka always rejects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compacted {
    Trim,
    Reject,
}

impl Admin {
    /// Fails if the cleanup policy will make [`Self::delete_records`] fail, as far as the user may see that config.
    pub(crate) async fn check_trim(
        &self,
        topic: &str,
        compacted: Compacted,
    ) -> Result<(), ClientError> {
        if compacted == Compacted::Trim && !matches!(self.feature_levels().await, Ok(None)) {
            return Ok(());
        }
        let settings = self.topic_settings(topic).await.ok().flatten();
        let is_only_compacted = settings.unwrap_or_default().iter().any(|setting| {
            let policy = setting.value.as_deref().unwrap_or_default();
            setting.name == "cleanup.policy"
                && policy.contains("compact")
                && !policy.contains("delete")
        });
        if is_only_compacted {
            let what = format!("cannot trim `{topic}`");
            return Err(rejection(what, ErrorCode::POLICY_VIOLATION));
        }
        Ok(())
    }

    /// Deletes all records before the given offset of each partition. Returns the new log start offsets of the
    /// partitions whose leaders respond. The request is idempotent, so it is retried while that may help.
    pub async fn delete_records(
        &self,
        topic: &str,
        below: &BTreeMap<i32, i64>,
        compacted: Compacted,
    ) -> Partial<i64> {
        let ask = |admin: Self, leader, partitions: Vec<i32>| {
            let topic = topic.to_owned();
            let below = partitions
                .iter()
                .map(|partition| (*partition, below[partition]));
            let below: BTreeMap<i32, i64> = below.collect();
            async move { admin.delete_on(leader, &topic, &below, compacted).await }
        };
        let partitions: Vec<i32> = below.keys().copied().collect();
        self.ask_leaders(topic, &partitions, Patience::Election, ask)
            .await
    }

    /// Sends the request to one leader, for its partitions.
    async fn delete_on(
        &self,
        leader: i32,
        topic: &str,
        below: &BTreeMap<i32, i64>,
        compacted: Compacted,
    ) -> Result<Partial<i64>, ClientError> {
        let partitions: Vec<i32> = below.keys().copied().collect();
        let request = DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic {
                name: topic.to_owned(),
                partitions: below
                    .iter()
                    .map(|(&partition_index, &offset)| DeleteRecordsPartition {
                        partition_index,
                        offset,
                    })
                    .collect(),
            }],
            timeout_ms: millis(self.options().request_timeout),
        };
        let connection = self.node(leader, topic, partitions[0], Purpose::Records);
        let connection = connection.await?;
        let client_id = match compacted {
            Compacted::Trim => TRIM_CLIENT_ID,
            Compacted::Reject => connection.client_id(),
        };
        let response = connection.call_as(client_id, &request).await?;
        let mut starts = Partial::unanswered(topic, &partitions);
        for reported in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let partition = reported.partition_index;
            let start = if reported.error_code.is_none() {
                Ok(reported.low_watermark)
            } else {
                let what = format!("cannot trim partition {partition} of `{topic}`");
                let error = rejection(what, reported.error_code);
                Err(error.needing(Right::OnTopic("delete", topic), self.options()))
            };
            starts.answer(partition, start);
        }
        Ok(starts)
    }
}

/// The response has no message.
fn rejection(what: String, code: ErrorCode) -> ClientError {
    let cause = (code == ErrorCode::POLICY_VIOLATION).then(|| ONLY_COMPACTED.to_owned());
    ClientError::refused(what, code, cause)
}
