//! Moves dead letters back into their queue, as a worker of the queue that has them.
//!
//! A letter is accepted after its job is committed, so an interruption can duplicate a job, but loses none. The first step notes
//! where the letters end, so a redrive ends even if its jobs fail again.

use super::acknowledge::acknowledge;
use super::describe::progress;
use super::queue::{Queue, destination, find};
use super::receive::{lease, new_lease};
use super::resend::{home_partition, resend};
use crate::RequestContext;
use crate::queues::limits::{FIRST_LEASE_MAX, JOBS_MAX, REDRIVE_SKIP_DELAY, REDRIVE_STEP};
use crate::security::access::{Topic, op};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::{LeasedJob, Outcome, QueueError, RedriveStep};
use laminarmq_control::shares::LeaderError;
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::time::millis;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// What is left to do in a partition of the dead letters. A cursor is a list of these.
struct Rest {
    partition: i32,
    end_offset: i64,
    /// An upper bound. It ends a redrive to which skipped letters return.
    letters: u64,
}

impl Rest {
    fn encode(&self) -> String {
        format!("{}.{}.{}", self.partition, self.end_offset, self.letters)
    }

    fn decode(text: &str) -> Option<Self> {
        let mut fields = text.splitn(3, '.');
        Some(Self {
            partition: fields.next()?.parse().ok()?,
            end_offset: fields.next()?.parse().ok()?,
            letters: fields.next()?.parse().ok()?,
        })
    }
}

pub async fn redrive(
    context: RequestContext<'_>,
    name: &str,
    cursor: Option<&str>,
) -> Result<RedriveStep, QueueError> {
    context.permit(op::Write, Topic(name))?;
    let queue = find(&context.node.image(), name)?;
    let source = open_dead_letters(context, &queue)?;
    let mut rests = match cursor {
        Some(cursor) => resume(&source, cursor)?,
        None => begin(&source).await?,
    };
    let deadline = context.node.env.monotonic() + REDRIVE_STEP;
    let mut redrive = Redrive {
        context,
        queue,
        source,
        deadline,
        step: RedriveStep::default(),
    };
    let mut is_blocked = false;
    while let Some(rest) = rests.last_mut() {
        if rest.letters == 0 {
            rests.pop();
        } else if is_blocked || redrive.is_out_of_time() {
            redrive.step.next = Some(Vec::from_iter(rests.iter().map(Rest::encode)).join("_"));
            break;
        } else {
            match redrive.move_some(rest).await {
                // The caller learns what has moved, and gets the error from its next step.
                Err(QueueError::Full(_) | QueueError::Unavailable(_)) if redrive.handled() > 0 => {
                    is_blocked = true;
                }
                result => result?,
            }
        }
    }
    Ok(redrive.step)
}

fn open_dead_letters<'a>(
    context: RequestContext<'a>,
    queue: &TopicImage,
) -> Result<Queue<'a, op::Read>, QueueError> {
    let Some(name) = destination(&context.node.image(), queue) else {
        return Err(QueueError::Invalid(
            "this is a queue of dead letters; name the queue in which they have failed".to_owned(),
        ));
    };
    Queue::open(context, op::Read, &name).map_err(|error| match error {
        QueueError::Unknown | QueueError::NotAQueue => {
            QueueError::Invalid(format!("cannot read the dead letters in {name}: {error}"))
        }
        other => other,
    })
}

async fn begin(source: &Queue<'_, op::Read>) -> Result<Vec<Rest>, QueueError> {
    let reports = progress(source, source.node.env.monotonic() + LEADER_WAIT_MAX).await;
    let rests = (0..).zip(reports).map(|(partition, report)| {
        let progress = report?;
        Ok(Rest {
            partition,
            end_offset: progress.end_offset,
            letters: progress.counts.unfinished(),
        })
    });
    rests.collect()
}

fn resume(source: &Queue<'_, op::Read>, cursor: &str) -> Result<Vec<Rest>, QueueError> {
    let exists = |rest: &Rest| source.topic.topic.partition(rest.partition).is_some();
    let rests: Option<_> = cursor
        .split('_')
        .map(|text| Rest::decode(text).filter(exists))
        .collect();
    rests.ok_or_else(|| {
        QueueError::Invalid(
            "the cursor is not one of a redrive of this queue; begin again without it".to_owned(),
        )
    })
}

struct Redrive<'a> {
    context: RequestContext<'a>,
    queue: Arc<TopicImage>,
    source: Queue<'a, op::Read>,
    deadline: Duration,
    step: RedriveStep,
}

/// Of the leased letters, by their receipts.
type Outcomes = BTreeMap<String, Outcome>;

impl Redrive<'_> {
    fn handled(&self) -> u64 {
        self.step.moved + self.step.skipped
    }

    /// Each step makes progress, however slow the cluster is.
    fn is_out_of_time(&self) -> bool {
        self.handled() > 0 && self.context.node.env.monotonic() >= self.deadline
    }

    async fn move_some(&mut self, rest: &mut Rest) -> Result<(), QueueError> {
        let wanted = new_lease(&self.source, JOBS_MAX, FIRST_LEASE_MAX);
        let mut letters = match lease(&self.source, &[rest.partition], wanted).await {
            Err(error @ LeaderError::JobTooLarge { .. }) => {
                self.count_skipped(error.to_string());
                rest.letters -= 1;
                return Ok(());
            }
            other => other?,
        };
        let mut outcomes = Outcomes::from_iter(
            letters
                .iter()
                .map(|letter| (letter.receipt.clone(), Outcome::Undelivered)),
        );
        letters.retain(|letter| letter.job.record.offset < rest.end_offset);
        let handled_before = self.handled();
        let sent = self.send(&letters, &mut outcomes).await;
        rest.letters = rest.letters.saturating_sub(self.handled() - handled_before);
        let acknowledged = acknowledge(&self.source, &Vec::from_iter(outcomes)).await?;
        sent?;
        if letters.is_empty() {
            self.count_unavailable(rest).await?;
            rest.letters = 0;
        }
        acknowledged.into_iter().collect()
    }

    /// Letters from before the redrive that cannot be leased now must not go unmentioned.
    async fn count_unavailable(&mut self, rest: &Rest) -> Result<(), QueueError> {
        let partition = self.source.partition(rest.partition, self.deadline);
        let progress = partition.describe(self.source.name()).await?;
        let left = progress
            .filter(|it| it.start_offset < rest.end_offset)
            .map_or(0, |it| it.counts.unfinished().min(rest.letters));
        if left > 0 {
            self.step.skipped += left;
            self.step.skip_reason = Some(
                "a worker holds it, or it waits for a retry; repeat the redrive later".to_owned(),
            );
        }
        Ok(())
    }

    /// Sets the outcomes of those that it has moved or skipped, also if it fails afterwards.
    async fn send(
        &mut self,
        letters: &[LeasedJob],
        outcomes: &mut Outcomes,
    ) -> Result<(), QueueError> {
        let mut by_partition = BTreeMap::<i32, Vec<&LeasedJob>>::new();
        for letter in letters {
            match home_partition(&self.queue, &letter.job.record) {
                Some(partition) => by_partition.entry(partition).or_default().push(letter),
                None => self.skip(
                    letter,
                    "it has failed in another topic or group".to_owned(),
                    outcomes,
                ),
            }
        }
        let mut batches = Vec::from_iter(by_partition);
        while !self.is_out_of_time()
            && let Some((partition, mut batch)) = batches.pop()
        {
            let records = Vec::from_iter(batch.iter().map(|letter| &letter.job.record));
            match resend(self.context, &self.queue, partition, &records).await {
                Ok(()) => {
                    self.step.moved += batch.len() as u64;
                    outcomes.extend(
                        batch
                            .iter()
                            .map(|letter| (letter.receipt.clone(), Outcome::Accept)),
                    );
                }
                // The batch is too large, or some of its records are invalid. Its first half is next, which keeps the order.
                Err(QueueError::Invalid(_)) if batch.len() > 1 => {
                    batches.push((partition, batch.split_off(batch.len() / 2)));
                    batches.push((partition, batch));
                }
                Err(QueueError::Invalid(reason)) => self.skip(batch[0], reason, outcomes),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn skip(&mut self, letter: &LeasedJob, reason: String, outcomes: &mut Outcomes) {
        let delay_ms = Some(millis(REDRIVE_SKIP_DELAY));
        outcomes.insert(letter.receipt.clone(), Outcome::Release { delay_ms });
        self.count_skipped(reason);
    }

    fn count_skipped(&mut self, reason: String) {
        self.step.skipped += 1;
        self.step.skip_reason = Some(reason);
    }
}
