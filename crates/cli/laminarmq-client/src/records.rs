//! Deletes records from the start of partitions.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::DeleteRecordsRequest;
use laminarmq_kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsTopic, TRIM_CLIENT_ID,
};

use super::admin::millis;
use super::cluster::Purpose;
use super::leaders::{Partial, Patience};
use super::{Client, ClientError};
use crate::Right;

impl Client {
    /// Deletes all records before the given offset of each partition. Returns the new log start offsets of the
    /// partitions whose leaders respond. The request is idempotent, so it is retried while that may help.
    /// laminarmq accepts it for compacted topics too.
    pub async fn delete_records(&self, topic: &str, below: &BTreeMap<i32, i64>) -> Partial<i64> {
        let ask = |client: Self, leader, partitions: Vec<i32>| {
            let topic = topic.to_owned();
            let below = partitions
                .iter()
                .map(|partition| (*partition, below[partition]));
            let below: BTreeMap<i32, i64> = below.collect();
            async move { client.delete_on(leader, &topic, &below).await }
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

#[cfg(test)]
mod tests {
    use laminarmq_kafka::{ApiKey, ErrorCode};

    use super::*;
    use crate::ClientOptions;
    use crate::fake_broker::{FakeBroker, Fault};

    async fn start() -> (FakeBroker, Client) {
        let broker = FakeBroker::start(&[("t", 3)]).await;
        let client = Client::connect(&[broker.address()], ClientOptions::default()).await;
        (broker, client.expect("connects"))
    }

    #[tokio::test]
    async fn deletions_find_their_leader_and_are_tried_again() {
        let (broker, client) = start().await;
        let below = BTreeMap::from([(0, 5), (2, 7)]);
        let starts = client.delete_records("t", &below).await;
        assert_eq!(starts.complete().expect("deleted"), below);
        broker.move_leader();
        broker.fault(ApiKey::DeleteRecords, Fault::DropAnswer);
        let starts = client.delete_records("t", &below).await;
        assert_eq!(starts.complete().expect("deleted"), below);
        let nothing = client.delete_records("t", &BTreeMap::new()).await;
        assert_eq!(nothing.complete().expect("nothing to do"), BTreeMap::new());
    }

    #[tokio::test]
    async fn permanent_error_is_returned() {
        let (broker, client) = start().await;
        let code = ErrorCode::OFFSET_OUT_OF_RANGE;
        broker.fault(ApiKey::DeleteRecords, Fault::Refuse(code));
        let refused = client.delete_records("t", &BTreeMap::from([(0, 5)])).await;
        assert_eq!(refused.missing[&0].code(), Some(code));
    }

    #[tokio::test]
    async fn a_time_after_all_records_has_no_offset() {
        let (_broker, client) = start().await;
        let offsets = client.offsets_at("t", &[0, 1], 5).await.expect("told");
        assert_eq!(offsets, BTreeMap::from([(0, None), (1, None)]));
    }
}
