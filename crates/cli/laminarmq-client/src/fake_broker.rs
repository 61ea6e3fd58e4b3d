//! An in-memory cluster for tests of the client: two nodes that share their batches, one of which leads.
//! It implements the protocol, and injects faults on request.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use crate::BrokerAddress;
use bytes::{Bytes, BytesMut};
use laminarmq_kafka::api::{api_versions_answer, codec_versions};
use laminarmq_kafka::batch::{
    BatchHeader, BatchLimits, HEAD_BYTES, records, set_base_offset_and_epoch, verify,
};
use laminarmq_kafka::frame::encode_response_as;
use laminarmq_kafka::messages::api_versions::ApiVersion;
use laminarmq_kafka::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use laminarmq_kafka::messages::describe_cluster::DescribeClusterBroker;
use laminarmq_kafka::messages::fetch::{FetchableTopicResponse, PartitionData};
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use laminarmq_kafka::messages::metadata::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use laminarmq_kafka::messages::produce::{PartitionProduceResponse, TopicProduceResponse};
use laminarmq_kafka::messages::*;
use laminarmq_kafka::{
    AnyRequest, ApiKey, EncodeError, ErrorCode, Reader, Records, RequestHeader, encode_response,
};
use laminarmq_security::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::fake_groups::{self, FakeGroup, Groups};
use super::fake_logins::{Gate, Guard, Verdict};
use super::fake_transactions;

/// A fault that is injected in place of a normal response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Responds with this error code, and does nothing else.
    Refuse(ErrorCode),
    /// Processes the request, and closes the connection before the response.
    DropAnswer,
    /// Responds with these bytes.
    Answer(Vec<u8>),
    /// Responds to a fetch with the first batch, whatever offset was requested.
    Stale,
    /// Responds to a fetch without records, as during a download from a tier.
    Withhold,
}

/// An encoded response.
type Encoded = Result<Vec<Bytes>, EncodeError>;

#[derive(Debug, Default)]
struct State {
    /// Ports of nodes 1 and 2.
    ports: [u16; 2],
    /// The leader of all partitions.
    leader: i32,
    /// Stored batches by topic and partition.
    topics: BTreeMap<String, Vec<Vec<Bytes>>>,
    /// Pending faults by API.
    faults: BTreeMap<ApiKey, VecDeque<Fault>>,
    /// Received requests, by API.
    requests: Vec<(ApiKey, i16)>,
    /// Highest supported version of APIs that are limited.
    last_versions: BTreeMap<ApiKey, i16>,
    /// Record values for which a batch is rejected as too large.
    refused_values: Vec<String>,
    /// A node that accepts connections but does not respond.
    frozen: Option<i32>,
    /// The number of batches that a fetch returns after the first one.
    more_per_fetch: usize,
    groups: Groups,
    /// The coordinator of all groups.
    coordinator: i32,
    guard: Guard,
}

/// A running cluster; the test shares its state.
#[derive(Debug, Clone)]
pub(crate) struct FakeBroker {
    state: Arc<Mutex<State>>,
}

impl FakeBroker {
    /// Starts a cluster on free ports, with these topics and numbers of partitions.
    pub(crate) async fn start(topics: &[(&str, usize)]) -> Self {
        let topics = topics
            .iter()
            .map(|(name, partitions)| ((*name).to_owned(), vec![Vec::new(); *partitions]));
        let broker = Self {
            state: Arc::new(Mutex::new(State {
                leader: 1,
                coordinator: 1,
                topics: topics.collect(),
                ..State::default()
            })),
        };
        for node in [1, 2] {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            let port = listener.local_addr().expect("bound").port();
            broker.with(|state| state.ports[slot(node)] = port);
            let serving = broker.clone();
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(serving.clone().serve(node, stream));
                }
            });
        }
        broker
    }

    /// The address of node 1.
    pub(crate) fn address(&self) -> BrokerAddress {
        BrokerAddress {
            host: String::from("127.0.0.1"),
            port: self.with(|state| state.ports[0]),
        }
    }

    /// Makes node 2 the leader of all partitions; from now on node 1 rejects requests for them.
    pub(crate) fn move_leader(&self) {
        self.lead(2);
    }

    /// Makes this node the leader of all partitions.
    pub(crate) fn lead(&self, node: i32) {
        self.with(|state| state.leader = node);
    }

    /// Makes node 2 the coordinator of all groups; from now on node 1 rejects requests for them.
    pub(crate) fn move_coordinator(&self) {
        self.with(|state| state.coordinator = 2);
    }

    /// Queues a fault for the next request of `api`.
    pub(crate) fn fault(&self, api: ApiKey, fault: Fault) {
        self.with(|state| state.faults.entry(api).or_default().push_back(fault));
    }

    /// Freezes a node: its connections stay open, but it does not respond.
    pub(crate) fn freeze(&self, node: i32) {
        self.with(|state| state.frozen = Some(node));
    }

    /// From now on rejects batches with any of these values.
    pub(crate) fn refuse_values(&self, values: &[&str]) {
        let values = values.iter().map(|value| (*value).to_owned());
        self.with(|state| state.refused_values = values.collect());
    }

    /// Limits the supported versions of `api`.
    pub(crate) fn speak_at_most(&self, api: ApiKey, version: i16) {
        self.with(|state| state.last_versions.insert(api, version));
    }

    /// Adds a partition to a topic.
    pub(crate) fn add_partition(&self, topic: &str) {
        self.with(|state| state.topics.get_mut(topic).expect("known").push(Vec::new()));
    }

    /// Reads or changes a group; a missing one is created.
    pub(crate) fn group<T>(&self, name: &str, work: impl FnOnce(&mut FakeGroup) -> T) -> T {
        self.with(|state| work(state.groups.entry(name.to_owned()).or_default()))
    }

    /// Reads or changes the security of both nodes.
    pub(crate) fn guard<T>(&self, work: impl FnOnce(&mut Guard) -> T) -> T {
        self.with(|state| work(&mut state.guard))
    }

    /// The number of received requests of `api`.
    pub(crate) fn count(&self, api: ApiKey) -> usize {
        self.with(|state| state.requests.iter().filter(|(of, _)| *of == api).count())
    }

    /// The stored batches of a partition.
    pub(crate) fn batches(&self, topic: &str, partition: usize) -> Vec<Bytes> {
        self.with(|state| state.topics[topic][partition].clone())
    }

    /// Appends batches to a partition. From now on a fetch returns up to `per_fetch` batches.
    pub(crate) fn store(&self, topic: &str, partition: usize, batches: &[Bytes], per_fetch: usize) {
        self.with(|state| {
            state.more_per_fetch = per_fetch - 1;
            let stored = &mut state.topics.get_mut(topic).expect("known")[partition];
            for batch in batches {
                append(stored, batch);
            }
        });
    }

    /// Keeps the first batches of a partition, and closes the connection of the next fetch, as a restore does.
    pub(crate) fn restore(&self, topic: &str, partition: usize, batches: usize) {
        self.with(|state| state.topics.get_mut(topic).expect("known")[partition].truncate(batches));
        self.fault(ApiKey::Fetch, Fault::DropAnswer);
    }

    fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        work(&mut self.state.lock().expect("no test panics in here"))
    }

    async fn serve(self, node: i32, socket: TcpStream) {
        match self.guard(|guard| guard.tls.clone()) {
            Some(tls) => {
                if let Ok((stream, _)) = tls.accept(socket).await {
                    self.respond(node, stream).await;
                }
            }
            None => self.respond(node, Stream::Plain(socket)).await,
        }
    }

    async fn respond(self, node: i32, mut stream: Stream) {
        let mut gate = Gate::default();
        loop {
            // The start of a TLS handshake reads as a larger length.
            let Ok(length @ ..=0x0800_0000) = stream.read_u32().await else {
                return;
            };
            let mut frame = vec![0; usize::try_from(length).expect("32 bits fit")];
            if stream.read_exact(&mut frame).await.is_err() {
                return;
            }
            let mut reader = Reader::new(Bytes::from(frame));
            let header = RequestHeader::decode(&mut reader).expect("our client's header");
            let request = AnyRequest::decode(&header, &mut reader).expect("our client's request");
            let fault = self.with(|state| {
                state.requests.push((header.api_key, header.api_version));
                let faults = state.faults.get_mut(&header.api_key);
                faults.and_then(VecDeque::pop_front)
            });
            if self.with(|state| state.frozen == Some(node)) {
                std::future::pending::<()>().await;
            }
            let leads = self.with(|state| state.leader == node);
            let coordinates = self.with(|state| state.coordinator == node);
            let of_leader = matches!(
                header.api_key,
                ApiKey::Produce | ApiKey::Fetch | ApiKey::ListOffsets | ApiKey::DeleteRecords
            );
            let verdict = self.guard(|guard| gate.check(guard, &header, &request));
            let answer = match fault {
                _ if matches!(verdict, Verdict::Close) => return,
                _ if matches!(verdict, Verdict::Respond(_)) => verdict.into_response(),
                _ if of_leader && !leads => {
                    self.answer(node, &header, request, ErrorCode::NOT_LEADER_OR_FOLLOWER)
                }
                _ if fake_groups::of_coordinator(header.api_key) && !coordinates => {
                    self.answer(node, &header, request, ErrorCode::NOT_COORDINATOR)
                }
                Some(Fault::Stale) => {
                    self.answer(node, &header, moved(request, 0), ErrorCode::NONE)
                }
                Some(Fault::Withhold) => {
                    self.answer(node, &header, moved(request, i64::MAX), ErrorCode::NONE)
                }
                Some(Fault::Answer(bytes)) => vec![Bytes::from(bytes)],
                Some(Fault::DropAnswer) => {
                    self.answer(node, &header, request, ErrorCode::NONE);
                    return;
                }
                Some(Fault::Refuse(code)) => self.answer(node, &header, request, code),
                None => self.answer(node, &header, request, ErrorCode::NONE),
            };
            if stream.write_all(&answer.concat()).await.is_err() || stream.flush().await.is_err() {
                return;
            }
        }
    }

    /// Processes a request and encodes the response; none for `acks=0`.
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    fn answer(
        &self,
        node: i32,
        header: &RequestHeader,
        request: AnyRequest,
        code: ErrorCode,
    ) -> Vec<Bytes> {
        let version = header.api_version;
        let grouped = |name: &str, work: &mut dyn FnMut(&mut FakeGroup) -> Encoded| {
            self.group(name, |group| work(group))
        };
        let encoded = match request {
            AnyRequest::ApiVersions(_) => {
                let (mut response, version) = api_versions_answer(header.api_version);
                if response.error_code.is_none() {
                    response.api_keys = self.versions();
                }
                response.error_code = code;
                encode_response_as(header.correlation_id, version, &response)
            }
            AnyRequest::Metadata(request) => {
                encode_response(header, &self.metadata(&request, code))
            }
            AnyRequest::InitProducerId(_) => encode_response(
                header,
                &InitProducerIdResponse {
                    error_code: code,
                    producer_id: 7,
                    ..InitProducerIdResponse::default()
                },
            ),
            AnyRequest::Produce(request) => {
                let acks = request.acks;
                let response = self.produce(request, code);
                if acks == 0 {
                    return Vec::new();
                }
                encode_response(header, &response)
            }
            AnyRequest::Fetch(request) => encode_response(header, &self.fetch(&request, code)),
            AnyRequest::ListOffsets(request) => {
                encode_response(header, &self.list_offsets(&request, code))
            }
            AnyRequest::DeleteRecords(request) => {
                encode_response(header, &delete_records(&request, code))
            }
            AnyRequest::FindCoordinator(request) => {
                let node = self.with(|state| state.coordinator);
                let port = self.with(|state| state.ports[slot(node)]);
                encode_response(header, &fake_groups::find(&request, node, port, code))
            }
            AnyRequest::JoinGroup(request) => grouped(&request.group_id, &mut |group| {
                encode_response(header, &group.join(&request, version, code))
            }),
            AnyRequest::SyncGroup(request) => grouped(&request.group_id, &mut |group| {
                encode_response(header, &group.sync(&request, code))
            }),
            AnyRequest::Heartbeat(request) => grouped(&request.group_id, &mut |group| {
                encode_response(header, &group.heartbeat(&request, code))
            }),
            AnyRequest::LeaveGroup(request) => grouped(&request.group_id, &mut |group| {
                encode_response(header, &group.leave(&request, code))
            }),
            AnyRequest::OffsetCommit(request) => grouped(&request.group_id, &mut |group| {
                encode_response(header, &group.commit(&request, code))
            }),
            AnyRequest::OffsetFetch(request) => self.with(|state| {
                let response = fake_groups::fetch(&state.groups, &request, version, code);
                encode_response(header, &response)
            }),
            AnyRequest::ListGroups(_) => self.with(|state| {
                encode_response(header, &fake_groups::list(&state.groups, node, code))
            }),
            AnyRequest::DescribeGroups(request) => self.with(|state| {
                let response = fake_groups::describe(&state.groups, &request, code);
                encode_response(header, &response)
            }),
            AnyRequest::DeleteGroups(request) => self.with(|state| {
                let response = fake_groups::delete(&mut state.groups, &request, code);
                encode_response(header, &response)
            }),
            AnyRequest::OffsetDelete(request) => self.with(|state| {
                let response = fake_groups::forget(&mut state.groups, &request, code);
                encode_response(header, &response)
            }),
            AnyRequest::DescribeCluster(_) => encode_response(header, &self.describe_cluster(code)),
            other => panic!("no test asks for {:?}", other.api_key()),
        };
        encoded.expect("a version of ours")
    }

    fn versions(&self) -> Vec<ApiVersion> {
        let last_versions = self.with(|state| state.last_versions.clone());
        let spoken = ApiKey::ALL.iter().filter_map(|&api| {
            // It has only classic groups.
            let is_spoken = !matches!(
                api,
                ApiKey::ShareGroupDescribe | ApiKey::ConsumerGroupDescribe
            );
            let ours = codec_versions(api).filter(|_| is_spoken)?;
            let last = last_versions.get(&api).copied().unwrap_or(ours.max);
            (last >= ours.min).then_some(ApiVersion {
                api_key: api.number(),
                min_version: ours.min,
                max_version: last,
            })
        });
        spoken.collect()
    }

    fn describe_cluster(&self, error_code: ErrorCode) -> DescribeClusterResponse {
        let ports = self.with(|state| state.ports);
        DescribeClusterResponse {
            error_code,
            cluster_id: String::from("fake"),
            controller_id: 1,
            brokers: [2, 1]
                .map(|broker_id| DescribeClusterBroker {
                    broker_id,
                    host: String::from("127.0.0.1"),
                    port: i32::from(ports[slot(broker_id)]),
                    ..DescribeClusterBroker::default()
                })
                .to_vec(),
            ..DescribeClusterResponse::default()
        }
    }

    fn metadata(&self, request: &MetadataRequest, code: ErrorCode) -> MetadataResponse {
        self.with(|state| {
            let wanted = request.topics.as_ref().map(|topics| {
                let names = topics.iter().filter_map(|topic| topic.name.clone());
                names.collect::<Vec<_>>()
            });
            let names = wanted.unwrap_or_else(|| state.topics.keys().cloned().collect());
            let topics = names.into_iter().map(|name| {
                let partitions = state.topics.get(&name).map(Vec::len);
                let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                MetadataResponseTopic {
                    error_code: partitions.map_or(unknown, |_| code),
                    name: Some(name),
                    partitions: (0..partitions.unwrap_or(0))
                        .map(|index| MetadataResponsePartition {
                            partition_index: i32::try_from(index).expect("few"),
                            leader_id: state.leader,
                            leader_epoch: 0,
                            ..MetadataResponsePartition::default()
                        })
                        .collect(),
                    ..MetadataResponseTopic::default()
                }
            });
            MetadataResponse {
                topics: topics.collect(),
                brokers: [1, 2]
                    .map(|node_id| MetadataResponseBroker {
                        node_id,
                        host: String::from("127.0.0.1"),
                        port: i32::from(state.ports[slot(node_id)]),
                        ..MetadataResponseBroker::default()
                    })
                    .to_vec(),
                cluster_id: Some(String::from("fake")),
                controller_id: 1,
                ..MetadataResponse::default()
            }
        })
    }

    fn produce(&self, request: ProduceRequest, code: ErrorCode) -> ProduceResponse {
        self.with(|state| {
            let topics = request.topic_data.into_iter().map(|topic| {
                let stored = state.topics.get_mut(&topic.name).expect("a known topic");
                let answers = topic.partition_data.into_iter().map(|partition| {
                    let at = usize::try_from(partition.index).expect("a known partition");
                    let batch = partition.records.expect("a batch");
                    let code = if holds(&batch, &state.refused_values) {
                        ErrorCode::MESSAGE_TOO_LARGE
                    } else {
                        code
                    };
                    let base_offset = if code.is_none() {
                        append(&mut stored[at], &batch)
                    } else {
                        -1
                    };
                    PartitionProduceResponse {
                        index: partition.index,
                        error_code: code,
                        base_offset,
                        ..PartitionProduceResponse::default()
                    }
                });
                TopicProduceResponse {
                    partition_responses: answers.collect(),
                    name: topic.name,
                    ..TopicProduceResponse::default()
                }
            });
            ProduceResponse {
                responses: topics.collect(),
                ..ProduceResponse::default()
            }
        })
    }

    /// Returns a few batches per partition, from the one that contains the offset.
    fn fetch(&self, request: &FetchRequest, code: ErrorCode) -> FetchResponse {
        self.with(|state| {
            let topics = request.topics.iter().map(|topic| FetchableTopicResponse {
                topic: topic.topic.clone(),
                partitions: topic
                    .partitions
                    .iter()
                    .map(|wanted| {
                        let at = usize::try_from(wanted.partition).expect("a known partition");
                        let stored = &state.topics[&topic.topic][at];
                        let visible = visible_end(stored, request.isolation_level);
                        let offsets = wanted.fetch_offset..visible;
                        let batches = stored.iter().filter(|batch| {
                            code.is_none() && offsets.contains(&head(batch).last_offset())
                        });
                        let batches = batches.take(1 + state.more_per_fetch).cloned();
                        let data = Bytes::from(batches.collect::<Vec<_>>().concat());
                        let aborted = (request.isolation_level == 1)
                            .then(|| fake_transactions::aborted(stored, wanted.fetch_offset));
                        PartitionData {
                            partition_index: wanted.partition,
                            error_code: code,
                            high_watermark: end(stored),
                            aborted_transactions: aborted,
                            records: Records::from(data),
                            ..PartitionData::default()
                        }
                    })
                    .collect(),
                ..FetchableTopicResponse::default()
            });
            FetchResponse {
                responses: topics.collect(),
                ..FetchResponse::default()
            }
        })
    }

    fn list_offsets(&self, request: &ListOffsetsRequest, code: ErrorCode) -> ListOffsetsResponse {
        self.with(|state| {
            let topics = request.topics.iter().map(|topic| ListOffsetsTopicResponse {
                name: topic.name.clone(),
                partitions: topic
                    .partitions
                    .iter()
                    .map(|wanted| {
                        let at = usize::try_from(wanted.partition_index).expect("known");
                        let end =
                            visible_end(&state.topics[&topic.name][at], request.isolation_level);
                        // All records are older than any requested time.
                        let offset = match wanted.timestamp {
                            EARLIEST_TIMESTAMP => 0,
                            LATEST_TIMESTAMP => end,
                            _ => -1,
                        };
                        ListOffsetsPartitionResponse {
                            partition_index: wanted.partition_index,
                            error_code: code,
                            offset,
                            ..ListOffsetsPartitionResponse::default()
                        }
                    })
                    .collect(),
            });
            ListOffsetsResponse {
                topics: topics.collect(),
                ..ListOffsetsResponse::default()
            }
        })
    }
}

/// Confirms the requested log start offsets.
fn delete_records(request: &DeleteRecordsRequest, error_code: ErrorCode) -> DeleteRecordsResponse {
    let topics = request.topics.iter().map(|topic| DeleteRecordsTopicResult {
        name: topic.name.clone(),
        partitions: topic
            .partitions
            .iter()
            .map(|partition| DeleteRecordsPartitionResult {
                partition_index: partition.partition_index,
                low_watermark: partition.offset,
                error_code,
            })
            .collect(),
    });
    DeleteRecordsResponse {
        topics: topics.collect(),
        ..DeleteRecordsResponse::default()
    }
}

fn slot(node: i32) -> usize {
    usize::try_from(node - 1).expect("nodes are 1 and 2")
}

/// Replaces a fetch with one from this offset.
fn moved(request: AnyRequest, offset: i64) -> AnyRequest {
    let AnyRequest::Fetch(mut fetch) = request else {
        panic!("only a fetch has an offset");
    };
    for topic in &mut fetch.topics {
        for partition in &mut topic.partitions {
            partition.fetch_offset = offset;
        }
    }
    AnyRequest::Fetch(fetch)
}

fn head(batch: &Bytes) -> BatchHeader {
    BatchHeader::parse(batch).expect("a stored batch")
}

fn end(stored: &[Bytes]) -> i64 {
    stored.last().map_or(0, |batch| head(batch).next_offset())
}

/// The end offset for a consumer with this isolation level.
fn visible_end(stored: &[Bytes], isolation_level: i8) -> i64 {
    let open = fake_transactions::first_open(stored).filter(|_| isolation_level == 1);
    open.unwrap_or_else(|| end(stored))
}

/// Whether a record in `batch` has one of these values.
fn holds(batch: &Bytes, values: &[String]) -> bool {
    let records = records(batch, &BatchLimits::default()).expect("our client's batch");
    let mut held = records.map(|record| record.expect("our client's record").value);
    !values.is_empty()
        && held.any(|held| {
            values
                .iter()
                .any(|value| held.as_deref() == Some(value.as_bytes()))
        })
}

/// Appends a batch and returns its base offset. A duplicate (by sequence number) is not appended again.
fn append(stored: &mut Vec<Bytes>, batch: &Bytes) -> i64 {
    let sent = verify(batch).expect("our client's batch");
    let same = |known: &&Bytes| {
        let known = head(known);
        sent.base_sequence >= 0
            && known.producer_id == sent.producer_id
            && known.base_sequence == sent.base_sequence
    };
    if let Some(known) = stored.iter().find(same) {
        return head(known).base_offset;
    }
    let base_offset = end(stored);
    let mut bytes = BytesMut::from(&batch[..]);
    let head = bytes
        .first_chunk_mut::<HEAD_BYTES>()
        .expect("a whole batch");
    set_base_offset_and_epoch(head, base_offset, 0);
    stored.push(bytes.freeze());
    base_offset
}
