//! Sends the heartbeats of a group member, from its assignment until it must rejoin.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::HeartbeatRequest;
use tokio::task::JoinHandle;

use super::member::Generation;
use crate::clock;
use crate::{Client, ClientError, Missing};
use laminarmq_admin::Coordinator;

/// Number of heartbeats between two checks of the partition count by the leader.
const HEARTBEATS_PER_CHECK: u32 = 10;

/// A running heartbeat task. Dropping it stops the task.
#[derive(Debug)]
pub struct Heartbeats {
    task: JoinHandle<Result<(), ClientError>>,
}

/// The member and generation that the heartbeats are for.
#[derive(Debug)]
pub(super) struct Heart {
    pub(super) client: Client,
    pub(super) coordinator: Arc<Coordinator>,
    pub(super) member: String,
    pub(super) generation: Generation,
    pub(super) interval: Duration,
    /// The coordinator removes the member after this time without a heartbeat.
    pub(super) session_timeout: Duration,
}

impl Heartbeats {
    pub(super) fn start(heart: Heart) -> Self {
        Self {
            task: tokio::spawn(heart.beat()),
        }
    }

    /// Waits until the generation has ended. `Ok`: the member must rejoin. Cancel safe, but must not be
    /// called again after it has returned.
    pub async fn ended(&mut self) -> Result<(), ClientError> {
        let ended = (&mut self.task).await;
        ended.expect("heartbeats neither panic nor are they aborted before they are dropped")
    }
}

impl Drop for Heartbeats {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Heart {
    async fn beat(self) -> Result<(), ClientError> {
        let mut heard = clock::now();
        let mut beats = 0_u32;
        let mut pause = self.interval;
        loop {
            clock::pause(pause).await;
            let asked = clock::now();
            match self.ask().await {
                Ok(()) => {
                    heard = asked;
                    pause = self.interval;
                }
                Err(error) => match error.code() {
                    Some(
                        ErrorCode::REBALANCE_IN_PROGRESS
                        | ErrorCode::ILLEGAL_GENERATION
                        | ErrorCode::UNKNOWN_MEMBER_ID,
                    ) => return Ok(()),
                    _ if !error.retriable() => return Err(error),
                    _ if clock::now() > heard + self.session_timeout => return Ok(()),
                    _ => {
                        self.coordinator.forget().await;
                        pause = self.interval / 4;
                    }
                },
            }
            beats = beats.wrapping_add(1);
            if beats.is_multiple_of(HEARTBEATS_PER_CHECK) && self.partitions_changed().await {
                return Ok(());
            }
        }
    }

    async fn ask(&self) -> Result<(), ClientError> {
        let request = |_| HeartbeatRequest {
            group_id: self.coordinator.group().to_owned(),
            generation_id: self.generation.number,
            member_id: self.member.clone(),
            group_instance_id: None,
        };
        let code = self.coordinator.call(request).await?.error_code;
        if code.is_none() {
            return Ok(());
        }
        let group = self.coordinator.group();
        let what = format!("cannot stay in group `{group}`");
        Err(ClientError::refused(what, code, None))
    }

    /// Whether the number of partitions of a topic has changed since the assignment. Only the leader of
    /// the group checks this.
    async fn partitions_changed(&self) -> bool {
        let counts: &BTreeMap<String, i32> = &self.generation.counts;
        for (topic, count) in counts {
            // Errors are ignored here; a persistent one also fails the heartbeats.
            if let Ok(reported) = self.client.topic(topic, Missing::Refuse).await
                && i32::try_from(reported.partitions.len()) != Ok(*count)
            {
                return true;
            }
        }
        false
    }
}
