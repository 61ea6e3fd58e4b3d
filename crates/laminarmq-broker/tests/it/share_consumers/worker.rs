//! A share consumer with one connection, for one topic and the group of the same name.

use crate::common::{Client, in_time};
use laminarmq_kafka::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use laminarmq_kafka::messages::share_fetch::{FetchPartition, FetchTopic, RECORD_LIMIT};
use laminarmq_kafka::messages::{ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse};
use laminarmq_kafka::{ErrorCode, Message, Uuid};

/// The first offset, the last one, and the types.
pub(crate) type Outcomes<'a> = &'a [(i64, i64, &'a [i8])];

pub(crate) struct Worker {
    pub(crate) client: Client,
    pub(crate) epoch: i32,
    pub(crate) partitions: i32,
    pub(crate) group: String,
    pub(crate) id: String,
    pub(crate) topic_id: Uuid,
}

impl Worker {
    pub(crate) async fn new(mut client: Client, topic: &str, id: &str) -> Self {
        Self {
            topic_id: client.topic_id(topic).await,
            client,
            epoch: 0,
            partitions: 1,
            group: topic.to_owned(),
            id: id.to_owned(),
        }
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch - 1
    }

    /// The next fetch, with outcomes for partition 0. It waits for longer than a test does, so only a wake-up ends it in time.
    pub(crate) fn fetch_request(
        &mut self,
        max_records: i32,
        outcomes: Outcomes<'_>,
    ) -> ShareFetchRequest {
        let named = if self.epoch == 0 {
            self.partitions
        } else {
            (!outcomes.is_empty()).into()
        };
        let partition = |partition_index| FetchPartition {
            partition_index,
            acknowledgement_batches: batches(outcomes),
        };
        ShareFetchRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.next_epoch(),
            max_wait_ms: 60_000,
            max_records,
            share_acquire_mode: RECORD_LIMIT,
            topics: vec![FetchTopic {
                topic_id: self.topic_id,
                partitions: (0..named).map(partition).collect(),
            }],
            ..Default::default()
        }
    }

    pub(crate) fn acknowledge_request(
        &mut self,
        outcomes: Outcomes<'_>,
    ) -> ShareAcknowledgeRequest {
        let partitions = vec![AcknowledgePartition {
            partition_index: 0,
            acknowledgement_batches: batches(outcomes),
        }];
        ShareAcknowledgeRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.next_epoch(),
            is_renew_ack: false,
            topics: vec![AcknowledgeTopic {
                topic_id: self.topic_id,
                partitions,
            }],
        }
    }

    pub(crate) async fn fetch(
        &mut self,
        max_records: i32,
        outcomes: Outcomes<'_>,
    ) -> ShareFetchResponse {
        let request = self.fetch_request(max_records, outcomes);
        self.client.ask(2, &request).await
    }

    /// Fetches until it has so many jobs.
    pub(crate) async fn take(&mut self, count: usize) -> Vec<(i64, i16)> {
        let mut taken = Vec::new();
        let taking = async {
            while taken.len() < count {
                let missing = (count - taken.len()).try_into().unwrap();
                taken.extend(jobs(&self.fetch(missing, &[]).await));
            }
        };
        in_time("the jobs", taking).await;
        taken.sort_unstable();
        taken
    }

    /// Checks that no job is ready, which parks the partitions, and starts a fetch for one.
    pub(crate) async fn start_waiting(&mut self) {
        let at_once = ShareFetchRequest {
            max_wait_ms: 0,
            ..self.fetch_request(1, &[])
        };
        let waiting = self.fetch_request(1, &[]);
        self.client.send(2, &at_once).await;
        self.client.send(2, &waiting).await;
        assert_eq!(jobs(&self.response().await), []);
    }

    pub(crate) async fn response(&mut self) -> ShareFetchResponse {
        self.client.receive::<ShareFetchRequest>(2).await.1
    }

    pub(crate) async fn acknowledge(&mut self, outcomes: Outcomes<'_>) -> Vec<ErrorCode> {
        let request = self.acknowledge_request(outcomes);
        errors(&self.client.ask(2, &request).await)
    }
}

fn batches(outcomes: Outcomes<'_>) -> Vec<AcknowledgementBatch> {
    let batch = |&(first_offset, last_offset, types): &(_, _, &[i8])| AcknowledgementBatch {
        first_offset,
        last_offset,
        acknowledge_types: types.to_vec(),
    };
    outcomes.iter().map(batch).collect()
}

pub(crate) fn errors(response: &impl Message) -> Vec<ErrorCode> {
    let mut errors = Vec::new();
    response.error_codes(&mut |code| errors.extend(code.ok().err()));
    errors
}

/// The offset and the delivery count of each acquired record.
pub(crate) fn jobs(response: &ShareFetchResponse) -> Vec<(i64, i16)> {
    assert_eq!(errors(response), [], "{response:?}");
    let partitions = response.responses.iter().flat_map(|it| &it.partitions);
    let runs = partitions.flat_map(|it| &it.acquired_records);
    runs.flat_map(|it| (it.first_offset..=it.last_offset).map(|offset| (offset, it.delivery_count)))
        .collect()
}
