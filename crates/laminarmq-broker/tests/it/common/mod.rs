//! A broker in this process, and a client that uses the codec. Every wait has a deadline.

pub(crate) mod exposition;
pub(crate) mod http;

use bytes::Bytes;
use laminarmq_broker::{Broker, BrokerConfig, FlushMode, HostPort, Running};
use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, NewRecord, batches};
use laminarmq_kafka::messages::alter_client_quotas::{EntityData, EntryData, OpData};
use laminarmq_kafka::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use laminarmq_kafka::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use laminarmq_kafka::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, TopicProduceData,
};
use laminarmq_kafka::messages::{
    AlterClientQuotasRequest, CreateTopicsRequest, FetchRequest, ListOffsetsRequest, ProduceRequest,
};
use laminarmq_kafka::{ErrorCode, Request, decode_response, encode_request};
use laminarmq_security::Stream;
use laminarmq_testkit::assert_no_panic_in_process;
use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// It only ends a test that hangs. On a slow and busy host, a secured cluster needs more than a minute to start.
pub(crate) const DEADLINE: Duration = Duration::from_mins(5);
/// Shorter than the longest fetch, so that a test notices one that nothing wakes.
const ANSWER_DEADLINE: Duration = Duration::from_secs(50);

pub(crate) async fn in_time<F: Future>(what: &str, future: F) -> F::Output {
    within(DEADLINE, what, future).await
}

async fn within<F: Future>(deadline: Duration, what: &str, future: F) -> F::Output {
    // The first call, which precedes the first broker, begins to note panics.
    assert_no_panic_in_process();
    let output = timeout(deadline, future).await;
    assert_no_panic_in_process();
    output.unwrap_or_else(|_| panic!("{what} took too long"))
}

/// Separates two probes of a condition.
#[expect(clippy::disallowed_methods, reason = "the pace of asking again")]
pub(crate) async fn pause() {
    tokio::time::sleep(Duration::from_millis(20)).await;
}

pub(crate) fn config(dir: &Path) -> BrokerConfig {
    BrokerConfig {
        listen: HostPort {
            host: "127.0.0.1".to_owned(),
            port: 0,
        },
        http: None,
        data_dir: dir.to_owned(),
        shards: 2,
        // The batches of the tests have old timestamps.
        default_retention: None,
        ..BrokerConfig::default()
    }
}

pub(crate) async fn start(dir: &Path) -> Running {
    in_time("the start", Broker::start(config(dir)))
        .await
        .expect("the broker starts")
}

pub(crate) async fn stop(broker: Running) {
    in_time("the stop", broker.shutdown())
        .await
        .expect("everything is on disk");
}

/// A broker with its own data directory, and a client.
pub(crate) struct Fixture {
    pub(crate) broker: Running,
    pub(crate) client: Client,
    pub(crate) dir: tempfile::TempDir,
}

pub(crate) async fn fixture() -> Fixture {
    fixture_with(|_| {}).await
}

pub(crate) async fn fixture_with(change: impl FnOnce(&mut BrokerConfig)) -> Fixture {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.default_flush = FlushMode::Os;
    change(&mut config);
    let broker = in_time("the start", Broker::start(config))
        .await
        .expect("the broker starts");
    let client = Client::connect(broker.kafka_addr()).await;
    Fixture {
        broker,
        client,
        dir,
    }
}

pub(crate) struct Client {
    pub(crate) stream: Stream,
    /// How long it waits for an answer.
    pub(crate) patience: Duration,
    next_id: i32,
}

impl Client {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        let stream = in_time("connecting", TcpStream::connect(address))
            .await
            .unwrap();
        Self::over(Stream::Plain(stream))
    }

    pub(crate) fn over(stream: Stream) -> Self {
        stream.socket().set_nodelay(true).unwrap();
        Self {
            stream,
            patience: ANSWER_DEADLINE,
            next_id: 0,
        }
    }

    /// Sends a request, and returns its correlation id.
    pub(crate) async fn send<R: Request>(&mut self, version: i16, request: &R) -> i32 {
        self.next_id += 1;
        let pieces = encode_request(version, self.next_id, Some("test"), request).unwrap();
        self.write(&pieces.concat()).await;
        self.next_id
    }

    pub(crate) async fn write(&mut self, bytes: &[u8]) {
        in_time("writing", self.stream.write_all(bytes))
            .await
            .unwrap();
        in_time("writing", self.stream.flush()).await.unwrap();
    }

    /// Returns the next response, which must belong to a request of this type.
    pub(crate) async fn receive<R: Request>(&mut self, version: i16) -> (i32, R::Response) {
        let frame = self
            .receive_frame()
            .await
            .expect("an answer, not the end of the connection");
        decode_response::<R>(frame, version).unwrap()
    }

    /// Returns the next frame, or `None` if the broker closed the connection.
    pub(crate) async fn receive_frame(&mut self) -> Option<Bytes> {
        let mut length = [0; 4];
        if within(
            self.patience,
            "an answer",
            self.stream.read_exact(&mut length),
        )
        .await
        .is_err()
        {
            return None;
        }
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        in_time("the rest of an answer", self.stream.read_exact(&mut frame))
            .await
            .unwrap();
        Some(frame.into())
    }

    pub(crate) async fn ask<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let id = self.send(version, request).await;
        let (answered, response) = self.receive::<R>(version).await;
        assert_eq!(answered, id);
        response
    }

    pub(crate) async fn create(&mut self, topic: &str, partitions: i32, settings: &[(&str, &str)]) {
        let response = self
            .ask(7, &create_request(topic, partitions, settings))
            .await;
        assert_eq!(
            response.topics[0].error_code,
            ErrorCode::NONE,
            "{response:?}"
        );
    }

    pub(crate) async fn topic_id(&mut self, topic: &str) -> laminarmq_kafka::Uuid {
        let request = laminarmq_kafka::messages::MetadataRequest {
            topics: None,
            ..Default::default()
        };
        let topics = self.ask(13, &request).await.topics;
        topics
            .iter()
            .find(|it| it.name.as_deref() == Some(topic))
            .unwrap()
            .topic_id
    }

    pub(crate) async fn delete(&mut self, topic: &str) {
        let request = laminarmq_kafka::messages::DeleteTopicsRequest {
            topic_names: vec![topic.to_owned()],
            timeout_ms: 30_000,
            ..Default::default()
        };
        assert_eq!(
            self.ask(5, &request).await.responses[0].error_code,
            ErrorCode::NONE
        );
    }

    /// Sets or deletes a dynamic config of a node, or with an empty `node` of all nodes.
    pub(crate) async fn set_broker_config(
        &mut self,
        node: &str,
        name: &str,
        value: Option<&str>,
    ) -> ErrorCode {
        self.set_config((4, node), name, value).await
    }

    /// Sets or deletes a config of a resource, which is its type and its name.
    pub(crate) async fn set_config(
        &mut self,
        resource: (i8, &str),
        name: &str,
        value: Option<&str>,
    ) -> ErrorCode {
        use laminarmq_kafka::messages::incremental_alter_configs::*;
        let config = AlterableConfig {
            name: name.to_owned(),
            config_operation: value.is_none().into(),
            value: value.map(str::to_owned),
        };
        let resource = AlterConfigsResource {
            resource_type: resource.0,
            resource_name: resource.1.to_owned(),
            configs: vec![config],
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            validate_only: false,
        };
        self.ask(1, &request).await.responses[0].error_code
    }

    /// Produces one batch with acks=all.
    pub(crate) async fn produce(
        &mut self,
        topic: &str,
        partition: i32,
        records: Bytes,
    ) -> PartitionProduceResponse {
        let request = produce_request(topic, &[(partition, records)], -1);
        let mut response = self.ask(9, &request).await;
        response.responses.remove(0).partition_responses.remove(0)
    }

    pub(crate) async fn fetch(
        &mut self,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> PartitionData {
        let mut response = self
            .ask(12, &fetch_request(topic, &[(partition, offset)]))
            .await;
        response.responses.remove(0).partitions.remove(0)
    }

    /// Returns the offset that ListOffsets finds for a timestamp (or a special value).
    pub(crate) async fn offset(
        &mut self,
        topic: &str,
        partition: i32,
        timestamp: i64,
    ) -> (ErrorCode, i64) {
        let mut response = self
            .ask(7, &offsets_request(topic, partition, timestamp))
            .await;
        let found = response.topics.remove(0).partitions.remove(0);
        (found.error_code, found.offset)
    }
}

pub(crate) fn create_request(
    topic: &str,
    partitions: i32,
    settings: &[(&str, &str)],
) -> CreateTopicsRequest {
    let setting = |(name, value): &(&str, &str)| CreatableTopicConfig {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
    };
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: topic.to_owned(),
            num_partitions: partitions,
            replication_factor: -1,
            configs: settings.iter().map(setting).collect(),
            ..CreatableTopic::default()
        }],
        ..CreateTopicsRequest::default()
    }
}

pub(crate) fn produce_request(topic: &str, batches: &[(i32, Bytes)], acks: i16) -> ProduceRequest {
    let partition = |(index, records): &(i32, Bytes)| PartitionProduceData {
        index: *index,
        records: Some(records.clone()),
    };
    ProduceRequest {
        acks,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: topic.to_owned(),
            partition_data: batches.iter().map(partition).collect(),
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    }
}

pub(crate) fn fetch_request(topic: &str, wanted: &[(i32, i64)]) -> FetchRequest {
    let partition = |(partition, offset): &(i32, i64)| FetchPartition {
        partition: *partition,
        fetch_offset: *offset,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    FetchRequest {
        max_wait_ms: 0,
        min_bytes: 1,
        topics: vec![FetchTopic {
            topic: topic.to_owned(),
            partitions: wanted.iter().map(partition).collect(),
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    }
}

pub(crate) fn offsets_request(
    topic: &str,
    partition_index: i32,
    timestamp: i64,
) -> ListOffsetsRequest {
    ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: topic.to_owned(),
            partitions: vec![ListOffsetsPartition {
                partition_index,
                timestamp,
                ..ListOffsetsPartition::default()
            }],
        }],
        ..ListOffsetsRequest::default()
    }
}

/// Returns a batch of these values. The n-th record has the timestamp `1000 + n`.
pub(crate) fn batch(values: &[&str]) -> Bytes {
    batch_at(1000, values)
}

pub(crate) fn batch_at(time: i64, values: &[&str]) -> Bytes {
    batch_of(Compression::None, time, values)
}

pub(crate) fn batch_of(codec: Compression, time: i64, values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new(codec);
    for (timestamp, value) in (time..).zip(values) {
        let value = Some(value.as_bytes());
        builder
            .push(&NewRecord {
                timestamp,
                value,
                ..NewRecord::default()
            })
            .unwrap();
    }
    builder.build()
}

/// 0 after an error.
pub(crate) fn record_count(data: &PartitionData) -> usize {
    if data.error_code == ErrorCode::NONE {
        records(data).len()
    } else {
        0
    }
}

/// Returns the offsets and values of all records in a response.
pub(crate) fn records(data: &PartitionData) -> Vec<(i64, String)> {
    assert_eq!(data.error_code, ErrorCode::NONE, "{data:?}");
    let mut out = Vec::new();
    for batch in batches(data.records.clone().into_bytes()) {
        for record in batch.unwrap().records(&BatchLimits::default()).unwrap() {
            let record = record.unwrap();
            let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
            out.push((record.offset, value));
        }
    }
    out
}

pub(crate) fn values(data: &PartitionData) -> Vec<String> {
    records(data).into_iter().map(|(_, value)| value).collect()
}

/// The segment files of a partition, in order.
pub(crate) fn segment_files(dir: &Path, partition: &str) -> Vec<std::path::PathBuf> {
    let files = std::fs::read_dir(dir.join("topics").join(partition))
        .into_iter()
        .flatten();
    let mut files: Vec<_> = files
        .map(|it| it.unwrap().path())
        .filter(|it| it.extension().is_some_and(|it| it == "log"))
        .collect();
    files.sort();
    files
}

/// Writes commands until the nodes with these directories have removed the first segment of the metadata log.
pub(crate) async fn trim_metadata(client: &mut Client, dirs: &[&Path]) {
    let first: Vec<_> = dirs
        .iter()
        .map(|dir| segment_files(dir, "__cluster_metadata-0").remove(0))
        .collect();
    let request = large_change();
    let changing = async {
        while first.iter().any(|segment| segment.exists()) {
            client.ask(1, &request).await;
            pause().await;
        }
    };
    in_time("a checkpoint of the metadata", changing).await;
}

/// Removes quotas that do not exist. That is a command of 32 KB, which leaves the metadata as it is.
fn large_change() -> AlterClientQuotasRequest {
    let removal = |number| EntryData {
        entity: vec![EntityData {
            entity_type: "client-id".to_owned(),
            entity_name: Some(format!("{number:01000}")),
        }],
        ops: vec![OpData {
            key: "producer_byte_rate".to_owned(),
            remove: true,
            ..OpData::default()
        }],
    };
    AlterClientQuotasRequest {
        entries: (0..32).map(removal).collect(),
        validate_only: false,
    }
}
