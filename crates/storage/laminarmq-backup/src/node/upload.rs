//! Copies logs of this node to the store, as the leader of the metadata has ordered.

use super::agent::{Agent, wait_for};
use super::attempt::{Attempt, CopyError};
use super::host::until;
use super::log_copy::{Copied, LogCopy};
use super::messages::{Method, Order, Upload, Uploaded};
use super::objects::Objects;
use super::pace::Pace;
use crate::error::BackupError;
use crate::limits::UPLOAD_OVERTIME_MAX;
use crate::store::StoreError;
use laminarmq_core::shard::ShardError;
use laminarmq_core::shard::backup::Export;
use laminarmq_replica::{GroupId, LogIndex};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

/// The first pause after a failed base is this part of [`Config::tail_age`](super::host::Config::tail_age), and the longest is all of it.
const FIRST_PAUSE_DIVISOR: u32 = 24;

/// What has failed in earlier uploads of a log, so that it is not uploaded in vain again.
#[derive(Default)]
struct Setbacks {
    /// The corrupt entries at which attempts have failed. They are read first.
    corrupt: Vec<(Discriminant<Attempt>, LogIndex)>,
    /// The store has not taken a new base. Until this monotonic time, only new entries are added.
    replace_after: Duration,
    /// The last such pause.
    pause: Duration,
}

/// It takes milliseconds between its waits, so it needs a thread of its own.
pub async fn run_uploads(agent: &Agent) -> Infallible {
    let mut pace = Pace::new(&agent.config);
    let mut setbacks = BTreeMap::new();
    loop {
        wait_for(&agent.work, |work| {
            work.upload.is_some() && work.result.is_none()
        })
        .await;
        let Some(upload) = agent.work.borrow().upload.clone() else {
            continue;
        };
        let replaced = wait_for(&agent.work, |work| work.round != upload.round);
        let result = until(replaced, run(agent, &upload, &mut pace, &mut setbacks)).await;
        agent.work.send_modify(|work| {
            if work.round == upload.round {
                work.result = result.map(|result| result.map_err(explain));
            }
        });
    }
}

fn explain(error: BackupError) -> String {
    match error {
        // An upload reads only the label.
        BackupError::Missing(_) => "it does not see what the other nodes store; all need the same bucket, or a shared directory".to_owned(),
        other => other.to_string(),
    }
}

async fn run(
    agent: &Agent,
    upload: &Upload,
    pace: &mut Pace,
    setbacks: &mut BTreeMap<GroupId, Setbacks>,
) -> Result<Uploaded, BackupError> {
    let history = agent.bucket.history(upload.history);
    history.read(&history.id.label(), 0).await?;
    setbacks.retain(|group, _| upload.orders.iter().any(|order| order.group == *group));
    let uploader = Uploader {
        agent,
        upload,
        objects: Objects::new(agent, &history, upload.point, pace),
        deadline: agent.host.now().mono + agent.config.upload_time,
        setbacks,
    };
    Ok(uploader.fulfil_all().await)
}

impl Setbacks {
    fn postpone_replacement(&mut self, agent: &Agent) {
        let (now, longest) = (agent.host.now().mono, agent.config.tail_age);
        if now >= self.replace_after {
            self.pause = (2 * self.pause).clamp(longest / FIRST_PAUSE_DIVISOR, longest);
            self.replace_after = now + self.pause;
        }
    }
}

struct Uploader<'a> {
    agent: &'a Agent,
    upload: &'a Upload,
    objects: Objects<'a>,
    /// Monotonic time.
    deadline: Duration,
    setbacks: &'a mut BTreeMap<GroupId, Setbacks>,
}

impl Uploader<'_> {
    async fn fulfil_all(mut self) -> Uploaded {
        let mut uploaded = Uploaded::default();
        let mut copies = Vec::new();
        for order in &self.upload.orders {
            let is_late = self.agent.host.now().mono >= self.deadline + UPLOAD_OVERTIME_MAX;
            if self.objects.has_failed() || (is_late && order.is_divisible) {
                break;
            }
            let reason = match self.fulfil(order).await {
                Ok(copied) => {
                    let reason = copied.unreadable.as_ref().map(ShardError::to_string);
                    copies.push((order, copied));
                    reason
                }
                Err(error) => Some(error.to_string()),
            };
            uploaded.failure = uploaded
                .failure
                .or(reason.map(|reason| (order.group, reason)));
        }
        let stored = self.objects.finish().await;
        for (order, copied) in copies {
            match copied.stored_part(&stored) {
                Some(change) => drop(uploaded.logs.insert(order.group, change)),
                None if order.method != Method::Base => {}
                None => self
                    .setbacks
                    .entry(order.group)
                    .or_default()
                    .postpone_replacement(self.agent),
            }
        }
        uploaded.packs = stored.packs;
        if let Some((error, last)) = stored.error.zip(self.upload.orders.last()) {
            // For a leader of version 0.2.0.
            uploaded.failure = Some((last.group, error.to_string()));
            uploaded.store_error = Some(match error {
                BackupError::Store(error) => error,
                other => StoreError::Permanent(other.to_string()),
            });
        }
        uploaded
    }

    async fn fulfil(&mut self, order: &Order) -> Result<Copied, CopyError> {
        let now = self.agent.host.now().mono;
        let is_postponed = self
            .setbacks
            .get(&order.group)
            .is_some_and(|setbacks| now < setbacks.replace_after);
        let postponed = order
            .known
            .filter(|_| is_postponed && order.method == Method::Base);
        let mut attempt = postponed.map_or_else(|| Attempt::first(order), Attempt::Append);
        loop {
            let error = match self.copy(order, attempt).await {
                Ok(copied) => return Ok(copied),
                Err(error) => error,
            };
            self.objects.withdraw(order.group);
            attempt = attempt.after(&error, order).ok_or(error)?;
        }
    }

    async fn copy(&mut self, order: &Order, attempt: Attempt) -> Result<Copied, CopyError> {
        let mut copy = LogCopy::new(self.agent, self.upload, order, attempt, self.deadline);
        self.check_corrupt_entry(order, attempt, copy.next())
            .await?;
        let result = copy.run(&mut self.objects).await;
        if let Err(CopyError::Unreadable(ShardError::Unreadable(_))) = &result {
            let setbacks = self.setbacks.entry(order.group).or_default();
            setbacks.corrupt.push((discriminant(&attempt), copy.next()));
        }
        result.map(|()| copy.finish())
    }

    /// Fails if this kind of attempt has failed at an entry from `first` on, and that is still unreadable.
    async fn check_corrupt_entry(
        &mut self,
        order: &Order,
        attempt: Attempt,
        first: LogIndex,
    ) -> Result<(), ShardError> {
        let Some(Setbacks { corrupt: known, .. }) = self.setbacks.get_mut(&order.group) else {
            return Ok(());
        };
        let Some(position) = known
            .iter()
            .position(|(kind, _)| *kind == discriminant(&attempt))
        else {
            return Ok(());
        };
        let (_, index) = known[position];
        if (first..order.bounds.end.index).contains(&index) {
            let export = Export {
                group: order.group,
                entries: index..LogIndex(index.get() + 1),
                is_for_base: false,
            };
            self.agent.host.export(export).await?;
        }
        known.remove(position);
        Ok(())
    }
}
