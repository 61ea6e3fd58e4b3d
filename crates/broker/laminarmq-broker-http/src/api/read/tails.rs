//! The readers at the end of a partition share one fetch, and one encoding of its records.
//!
//! A tail never waits for a reader. It keeps only its newest records, and ends after an error; its readers then fetch by themselves.

use super::fetch::{Source, Wanted};
use super::recent::{Encoded, Key, Recent};
use super::record::size;
use crate::api::call::Call;
use crate::api::problem::Problem;
use crate::api::shared::Shared;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::{TAIL_POLL_INTERVAL, TAIL_WAIT, TAILS_MAX};
use std::sync::Arc;
use tokio::sync::watch;

pub(super) struct Subscription(watch::Receiver<Arc<Recent>>);

impl Subscription {
    /// Starts the tail at `offset` unless it runs. `None`: there are too many. The caller must have the right to read.
    pub(super) fn to(
        shared: &Arc<Shared>,
        source: &Source,
        partition: i32,
        offset: i64,
    ) -> Option<Self> {
        let key = Key {
            topic: source.topic.topic.id,
            partition,
            isolation: source.isolation,
            leader_epoch: source.leader_epochs.get(&partition).copied(),
        };
        let mut tails = shared.tails.lock();
        if !tails.contains_key(&key) && tails.len() >= TAILS_MAX {
            return None;
        }
        let mut tail = None;
        let mut receiver = tails
            .entry(key)
            .or_insert_with(|| {
                let sender = watch::Sender::new(Recent::at(offset));
                tail = Some(Tail {
                    call: Call::of_broker(Arc::clone(shared)),
                    // It does not decode, because readers differ in the schemas that they may use.
                    source: Source {
                        leader_epochs: (key.leader_epoch.iter())
                            .map(|epoch| (partition, *epoch))
                            .collect(),
                        ..Source::new(Arc::clone(&source.topic), source.isolation)
                    },
                    key,
                    sender: sender.clone(),
                });
                sender
            })
            .subscribe();
        drop(tails);
        tail.into_iter()
            .for_each(|tail| drop(tokio::spawn(tail.run())));
        // The tail may be ahead of the reader already.
        receiver.mark_changed();
        Some(Self(receiver))
    }

    /// `None`: the tail does not have all records from this offset on.
    pub(super) fn since(&mut self, offset: i64) -> Option<Arc<Recent>> {
        self.0.has_changed().ok()?;
        Some(Arc::clone(&self.0.borrow_and_update())).filter(|recent| recent.start() <= offset)
    }

    pub(super) async fn changed(&mut self) {
        let _ = self.0.changed().await;
    }
}

struct Tail {
    call: Call,
    source: Source,
    key: Key,
    sender: watch::Sender<Arc<Recent>>,
}

impl Tail {
    async fn run(self) {
        while self.sender.receiver_count() > 0 {
            if self.advance().await.is_err() {
                // The readers find the error by themselves, and must not start another tail at once.
                return pause(TAIL_POLL_INTERVAL).await;
            }
        }
    }

    async fn advance(&self) -> Result<(), Problem> {
        let call = &self.call;
        let partition = self.key.partition;
        let from = self.sender.borrow().next;
        let is_local = call.leader(&self.source.topic, partition) == Some(call.node().node_id);
        let turn = (!is_local).then(|| call.shared.remote_waits.try_acquire());
        let mut wanted = Wanted::range(from..i64::MAX, &Arc::default());
        if turn.as_ref().is_none_or(Result::is_ok) {
            wanted.wait = TAIL_WAIT;
        }
        let began = call.node().env.monotonic();
        let run = self.source.read(call, partition, wanted, None).await?.run;
        let next = run.next;
        if next == from {
            // Frees the memory without waking the readers.
            self.sender.send_if_modified(|recent| {
                *recent = Recent::at(from);
                false
            });
            pause((began + TAIL_POLL_INTERVAL).saturating_sub(call.node().env.monotonic())).await;
            return Ok(());
        }
        let mut records = Vec::from_iter(run.into_records().map(|record| {
            let mut json = Vec::with_capacity(size(&record));
            record.write_json(partition, &mut json);
            (record, json)
        }));
        let bytes = size_of::<Encoded>()
            + records
                .iter()
                .map(|(record, json)| size(record) + json.capacity())
                .sum::<usize>();
        let memory = call.accounts.responses.try_take_spare(bytes);
        let memory = memory.ok_or_else(Problem::busy)?;
        for (record, _) in &mut records {
            record.memory = None;
        }
        let newest = Encoded {
            from,
            records,
            bytes,
            _memory: memory,
        };
        self.sender
            .send_modify(|recent| *recent = recent.with(newest, next));
        Ok(())
    }
}

impl Drop for Tail {
    fn drop(&mut self) {
        self.call.shared.tails.lock().remove(&self.key);
    }
}
