//! Copies logs of this node to the store, as the leader of the metadata has ordered.

use super::agent::{Agent, wait_for};
use super::attempt::{Attempt, CopyError};
use super::host::until;
use super::log_copy::{Copied, LogCopy};
use super::messages::{Method, Order, Upload, Uploaded};
use super::objects::{Objects, is_store_full};
use super::pace::Pace;
use super::setbacks::{LogSetbacks, Setbacks};
use crate::error::BackupError;
use crate::limits::UPLOAD_OVERTIME_MAX;
use crate::store::StoreError;
use crate::tiering::node::upload::{self as tier_upload, TierWriters};
use laminarmq_replica::LogIndex;
use laminarmq_types::ShardError;
use laminarmq_types::backup::Export;
use std::convert::Infallible;
use std::mem::discriminant;
use std::time::Duration;

/// It takes milliseconds between its waits, so it needs a thread of its own.
pub async fn run_uploads(agent: &Agent) -> Infallible {
    let mut pace = Pace::new(&agent.config);
    let mut setbacks = Setbacks::new(agent);
    let mut tiers = TierWriters::new();
    loop {
        wait_for(&agent.work, |work| {
            work.upload.is_some() && work.result.is_none()
        })
        .await;
        let Some(upload) = agent.work.borrow().upload.clone() else {
            continue;
        };
        let replaced = wait_for(&agent.work, |work| work.round != upload.round);
        let result = until(
            replaced,
            run(agent, &upload, &mut pace, &mut setbacks, &mut tiers),
        )
        .await;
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
    setbacks: &mut Setbacks<'_>,
    tiers: &mut TierWriters,
) -> Result<Uploaded, BackupError> {
    let history = agent.bucket.history(upload.history);
    let label = history.read(&history.id.label(), 0).await;
    if let Some(orders) = &upload.tiers {
        return match label {
            Ok(_) => Ok(tier_upload::run(agent, &history, upload, orders, pace, tiers).await),
            Err(error @ BackupError::Store(StoreError::Transient(_))) => Err(error),
            Err(error) => Ok(Uploaded {
                store_error: Some(StoreError::Permanent(explain(error))),
                lacks_history: true,
                ..Uploaded::default()
            }),
        };
    }
    label?;
    setbacks.forget_deleted_logs();
    let uploader = Uploader {
        agent,
        upload,
        objects: Objects::new(agent, &history, upload.point, pace),
        deadline: agent.host.now().mono + agent.config.upload_time,
        setbacks,
    };
    Ok(uploader.fulfil_all().await)
}

struct Uploader<'a, 'agent> {
    agent: &'a Agent,
    upload: &'a Upload,
    objects: Objects<'a>,
    /// Monotonic time.
    deadline: Duration,
    setbacks: &'a mut Setbacks<'agent>,
}

impl Uploader<'_, '_> {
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
                Err(error @ CopyError::Postponed) => {
                    uploaded.store_error = Some(StoreError::Full(error.to_string()));
                    Some(error.to_string())
                }
                Err(error) => Some(error.to_string()),
            };
            uploaded.failure = uploaded
                .failure
                .or(reason.map(|reason| (order.group, reason)));
        }
        let stored = self.objects.finish().await;
        for (order, copied) in copies {
            let has_overflowed = copied.has_filled_store_as_base(&stored);
            match copied.stored_part(&stored) {
                Some(change) => {
                    if change.head.base.point == self.upload.point {
                        self.setbacks.logs.remove(&order.group);
                    }
                    uploaded.logs.insert(order.group, change);
                }
                None => {
                    if order.method == Method::Base && order.known.is_some() {
                        self.setbacks.postpone_replacement(order.group);
                    }
                    if has_overflowed {
                        self.setbacks.postpone_base(order.group);
                    }
                }
            }
        }
        if stored.error.as_ref().is_some_and(is_store_full) {
            self.setbacks.postpone_all_replacements();
        }
        uploaded.packs = stored.packs;
        if let Some(error) = stored.error {
            uploaded.store_error = Some(StoreError::of_upload(error));
        }
        uploaded
    }

    async fn fulfil(&mut self, order: &Order) -> Result<Copied, CopyError> {
        let order = if self.setbacks.is_replacement_postponed(order.group) {
            &Order {
                method: Method::Append,
                rewrite_from: None,
                ..*order
            }
        } else {
            order
        };
        let mut attempt = Attempt::first(order);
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
        if attempt.known().is_none()
            && !self.upload.is_demanded
            && self.setbacks.is_base_postponed(order.group)
        {
            return Err(CopyError::Postponed);
        }
        let mut copy = LogCopy::new(self.agent, self.upload, order, attempt, self.deadline);
        self.check_corrupt_entry(order, attempt, copy.next())
            .await?;
        let result = copy.run(&mut self.objects).await;
        if let Err(CopyError::Unreadable(ShardError::Unreadable(_))) = &result {
            let setbacks = self.setbacks.logs.entry(order.group).or_default();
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
        let Some(LogSetbacks { corrupt: known, .. }) = self.setbacks.logs.get_mut(&order.group)
        else {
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
