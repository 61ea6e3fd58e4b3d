//! Sends the requests of mirrors to the nodes of a laminarmq cluster, over connections that stay open.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use laminarmq_client::{BrokerAddress, Client, ClientError, FrameConnection, Missing, clock};
use laminarmq_control::messages::{ControlError, Request};
use laminarmq_control::mirrors::{
    ITEMS_MAX, MirrorRequest, MirrorSource, MirrorView, PartitionId, PartitionState, Step,
};
use laminarmq_text::failure::Failure;
use serde::de::DeserializeOwned;

use super::hold::Hold;
use super::limits::{DELAY_MAX_MS, RETRY_PAUSE};
use crate::brokers::control;

/// The timeout of a request is this, plus the time for its bytes on a link of 1 Mbit/s.
const RESPONSE_WAIT: Duration = Duration::from_secs(10);
const SLOW_LINK_BYTES_PER_SECOND: u64 = 125_000;
const IDLE_CONNECTIONS_MAX: usize = 256;

pub(super) struct Nodes {
    pub(super) client: Client,
    /// Otherwise it is a Kafka, which gets none of these requests.
    pub(super) is_laminarmq: bool,
    /// The least recently used is the first.
    idle: RefCell<Vec<FrameConnection>>,
}

/// A partition, as its leader describes it.
pub(super) struct Described {
    pub(super) id: PartitionId,
    pub(super) leader: i32,
    pub(super) state: PartitionState,
}

impl Nodes {
    /// Fails for a laminarmq cluster whose level is too low: as a source, it would pass for a Kafka, and lose the state of its jobs.
    pub(super) async fn new(client: Client) -> Result<Self, Failure> {
        Ok(Self {
            is_laminarmq: client.has_control().await?,
            client,
            idle: RefCell::default(),
        })
    }

    /// Fails unless the cluster can have mirrors.
    pub(super) async fn with_mirrors(client: Client) -> Result<Self, Failure> {
        let nodes = Self::new(client).await?;
        if nodes.is_laminarmq {
            return Ok(nodes);
        }
        let address = &nodes.client.seeds()[0];
        Err(Failure::failed(format_args!(
            "{address} cannot have mirrors: it is not a laminarmq broker"
        ))
        .hint("`laminarmq topic copy` and `laminarmq group copy` also write to Kafka"))
    }

    pub(super) fn address(&self, node: i32) -> Result<BrokerAddress, Hold> {
        let address = self.client.known_nodes().remove(&node);
        address.ok_or_else(|| Hold::Unavailable(format!("node {node} is not running")))
    }

    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        node: &BrokerAddress,
        request: MirrorRequest,
        attachment: &[Bytes],
    ) -> Result<T, Hold> {
        let response = self
            .exchange(node, Request::Mirror(request).encode_with(attachment))
            .await?;
        Ok(control::decode(node, &response)?)
    }

    async fn exchange(&self, node: &BrokerAddress, frame: Bytes) -> Result<Bytes, ClientError> {
        let wait =
            RESPONSE_WAIT + Duration::from_secs(frame.len() as u64 / SLOW_LINK_BYTES_PER_SECOND);
        let position = self
            .idle
            .borrow()
            .iter()
            .rposition(|connection| connection.broker() == node);
        let reused = match position.map(|position| self.idle.borrow_mut().remove(position)) {
            Some(connection) => Some(connection.exchange(frame.clone(), wait).await),
            None => None,
        };
        let (connection, response) = match reused {
            // The node may have closed an idle connection. All requests can be repeated.
            None | Some(Err(ClientError::Lost { .. })) => {
                FrameConnection::open(node, self.client.options())
                    .await?
                    .exchange(frame, wait)
                    .await?
            }
            Some(result) => result?,
        };
        let mut idle = self.idle.borrow_mut();
        if idle.len() == IDLE_CONNECTIONS_MAX {
            idle.remove(0);
        }
        idle.push(connection);
        Ok(response)
    }

    /// A node that has just responded.
    pub(super) async fn any_node(&self) -> Result<BrokerAddress, Hold> {
        // This request passes over a node that hangs.
        self.client.cluster().await?;
        Ok(self.client.any().await?.broker().clone())
    }

    async fn call_any<T: DeserializeOwned>(&self, request: MirrorRequest) -> Result<T, Hold> {
        self.call(&self.any_node().await?, request, &[]).await
    }

    pub(super) async fn mirrors(&self) -> Result<Vec<MirrorView>, Hold> {
        self.call_any(MirrorRequest::List).await
    }

    pub(super) async fn set_source(
        &self,
        topic_id: [u8; 16],
        source: MirrorSource,
    ) -> Result<MirrorView, Hold> {
        self.call_any(MirrorRequest::SetSource { topic_id, source })
            .await
    }

    /// Takes at most [`ITEMS_MAX`] partitions.
    pub(super) async fn describe(
        &self,
        leader: i32,
        partitions: &[PartitionId],
    ) -> Result<Vec<Result<PartitionState, Hold>>, Hold> {
        self.call_leader(
            leader,
            partitions.len(),
            MirrorRequest::Describe(partitions.to_vec()),
            &[],
        )
        .await
    }

    /// Takes at most [`ITEMS_MAX`] steps.
    pub(super) async fn append(
        &self,
        leader: i32,
        steps: Vec<Step>,
        batches: &[Bytes],
    ) -> Result<Vec<Result<(), Hold>>, Hold> {
        self.call_leader(leader, steps.len(), MirrorRequest::Append(steps), batches)
            .await
    }

    async fn call_leader<T: DeserializeOwned>(
        &self,
        leader: i32,
        count: usize,
        request: MirrorRequest,
        attachment: &[Bytes],
    ) -> Result<Vec<Result<T, Hold>>, Hold> {
        let address = self.address(leader)?;
        let results: Vec<Result<T, ControlError>> =
            self.call(&address, request, attachment).await?;
        if results.len() != count {
            return Err(Hold::Unavailable(format!(
                "the response of {address} lacks partitions"
            )));
        }
        let with_node = |error| match Hold::from(error) {
            Hold::Unavailable(reason) => Hold::Unavailable(format!("{address}: {reason}")),
            other => other,
        };
        Ok(results
            .into_iter()
            .map(|result| result.map_err(with_node))
            .collect())
    }

    /// Sends a request to the leader of a partition.
    pub(super) async fn call_partition<T: DeserializeOwned>(
        &self,
        topic: &str,
        number: i32,
        request: MirrorRequest,
        attachment: &[Bytes],
    ) -> Result<T, Hold> {
        let leader = self.client.leader_node(topic, number).await?;
        let result = async { self.call(&self.address(leader)?, request, attachment).await }.await;
        result.map_err(|hold| {
            self.client.forget(topic);
            Hold::of(format!("{topic}/{number}: {hold}"), hold.is_transient())
        })
    }

    /// Describes all partitions of a topic, in order.
    pub(super) async fn describe_topic(
        &self,
        name: &str,
        topic_id: [u8; 16],
    ) -> Result<Vec<Described>, Hold> {
        let mut by_leader = BTreeMap::<i32, Vec<PartitionId>>::new();
        for number in self.client.topic(name, Missing::Refuse).await?.numbers() {
            let leader = self.client.leader_node(name, number).await?;
            by_leader
                .entry(leader)
                .or_default()
                .push(PartitionId { topic_id, number });
        }
        let mut all = Vec::new();
        for (leader, partitions) in by_leader {
            for ids in partitions.chunks(ITEMS_MAX) {
                for (&id, state) in ids.iter().zip(self.describe(leader, ids).await?) {
                    all.push(Described {
                        id,
                        leader,
                        state: state?,
                    });
                }
            }
        }
        all.sort_by_key(|described| described.id.number);
        Ok(all)
    }
}

/// Repeats an attempt through a change of leader or the restart of a node.
pub(super) async fn patiently<T>(
    mut attempt: impl AsyncFnMut() -> Result<T, Hold>,
) -> Result<T, Hold> {
    let deadline = clock::now() + Duration::from_millis(DELAY_MAX_MS.unsigned_abs());
    loop {
        match attempt().await {
            Err(hold) if hold.is_transient() && clock::now() < deadline => {
                clock::pause(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
}
