//! Deletes records from the start of partitions.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::DeleteRecordsRequest;
use laminarmq_kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsTopic, TRIM_CLIENT_ID,
};

use super::topics::millis;
use crate::{Admin, ClientError, Partial, Patience, Purpose, Right};

impl Admin {
    /// Deletes all records before the given offset of each partition. Returns the new log start offsets of the
    /// partitions whose leaders respond. The request is idempotent, so it is retried while that may help.
    /// laminarmq accepts it for compacted topics too.
    pub async fn delete_records(&self, topic: &str, below: &BTreeMap<i32, i64>) -> Partial<i64> {
        let ask = |admin: Self, leader, partitions: Vec<i32>| {
            let topic = topic.to_owned();
            let below = partitions
                .iter()
                .map(|partition| (*partition, below[partition]));
            let below: BTreeMap<i32, i64> = below.collect();
            async move { admin.delete_on(leader, &topic, &below).await }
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
        let response = connection.await?.call_as(TRIM_CLIENT_ID, &request).await?;
        let mut starts = Partial::unanswered(topic, &partitions);
        for reported in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let partition = reported.partition_index;
            let start = if reported.error_code.is_none() {
                Ok(reported.low_watermark)
            } else {
                let what = format!("cannot trim partition {partition} of `{topic}`");
                let error = ClientError::refused(what, reported.error_code, None);
                Err(error.needing(Right::OnTopic("delete", topic), self.options()))
            };
            starts.answer(partition, start);
        }
        Ok(starts)
    }
}
