//! Reads the clocks periodically, asks other nodes for the time while it is uncertain, and saves the time.
//!
//! ```text
//! Time   request    empty
//!        response   u8 1 if the node has only one possible time, i64 the time in milliseconds; little-endian
//! ```

use crate::NodeContext;
use bytes::Bytes;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::{Cluster, Rpc};
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_node::disk::timekeeping::{Timekeeper, read};
use laminarmq_broker_node::limits::{CLOCK_ASK_WAIT_MAX, CLOCK_CHECK_INTERVAL, CLOCK_SAVE_EVERY};
use laminarmq_metadata::wall_clock::Reading;
use laminarmq_replica::wire::{Cursor, Decode};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Runs until the broker stops.
pub async fn run(context: Arc<NodeContext>, dir: Arc<DataDir>) {
    let mut ticks = interval(CLOCK_CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut unsaved = Duration::ZERO;
    let mut asking = Asking::default();
    loop {
        ticks.tick().await;
        context.time.now();
        if !context.cluster.is_alone() {
            asking.step(&context.time, &context.cluster).await;
        }
        unsaved += CLOCK_CHECK_INTERVAL;
        if context.time.has_changed() || unsaved >= CLOCK_SAVE_EVERY {
            unsaved = Duration::ZERO;
            save(&dir).await;
        }
    }
}

async fn save(dir: &Arc<DataDir>) {
    let dir = Arc::clone(dir);
    let saving = blocking(move || dir.save_time());
    if let Some(Err(error)) = saving.await {
        // Not fatal: the next start then compares the wall clock with an older time.
        tracing::debug!(%error, "cannot save the time");
    }
}

/// Schedules requests for the time of the other nodes: the first one immediately, then at increasing intervals,
/// because nodes of earlier versions log each request.
#[derive(Default)]
struct Asking {
    wait: Duration,
    waited: Duration,
}

impl Asking {
    async fn step(&mut self, time: &Timekeeper, cluster: &Cluster) {
        if time.is_settled() {
            *self = Self::default();
            return;
        }
        self.waited += CLOCK_CHECK_INTERVAL;
        if self.waited < self.wait {
            return;
        }
        let unreachable = cluster.liveness.unreachable_nodes();
        let mut others = Vec::new();
        for node in cluster.others().filter(|node| !unreachable.contains(node)) {
            let Ok(answer) = cluster.call(node, Rpc::Time, Bytes::new()).await else {
                continue;
            };
            self.waited = Duration::ZERO;
            others.extend(read_answer(&answer).map(|wall_ms| Reading {
                wall_ms,
                ..read(&time.env)
            }));
        }
        time.record_peer_time(&others);
        if self.waited.is_zero() {
            self.wait = (self.wait * 2).clamp(CLOCK_CHECK_INTERVAL, CLOCK_ASK_WAIT_MAX);
        }
    }
}

/// Decodes the time, if the other node is certain of it. A node of an earlier version sends an empty response.
fn read_answer(bytes: &[u8]) -> Option<i64> {
    let (is_certain, time) = Cursor::whole(bytes, |it| Ok((it.u8()?, it.i64()?)))?;
    (is_certain == 1).then_some(time)
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_broker_node::base::env::Env;
    use laminarmq_broker_node::disk::timekeeping::answer;

    #[test]
    fn time_response_round_trips_and_rejects_invalid_bytes() {
        let env = Env::system();
        let bytes = answer(&Timekeeper::open(&env, None));
        let read = read_answer(&bytes).unwrap();
        assert!((env.now_ms() - read).abs() < 60_000);
        let uncertain = [&[0], &bytes[1..]].concat();
        for wrong in [
            &[][..],
            &bytes[..8],
            &uncertain,
            &[&bytes[..], &[0]].concat(),
        ] {
            assert_eq!(read_answer(wrong), None);
        }
    }
}
