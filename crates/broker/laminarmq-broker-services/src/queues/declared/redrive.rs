//! Moves dead letters back into their queue, as a worker of the queue that has them.
//!
//! A letter is accepted after its job is committed, so an interruption can duplicate a job, but loses none. The first step notes
//! where the letters end, so a redrive ends even if its jobs fail again.

use super::acknowledge::acknowledge;
use super::describe::progress;
use super::queue::{Queue, open_dead_letters};
use super::receive::{lease, new_lease};
use super::replace::remove_letter;
use super::resend::resend;
use super::single_jobs::{act, find_replacement};
use crate::RequestContext;
use crate::queues::limits::{FIRST_LEASE_MAX, JOBS_MAX, REDRIVE_STEP};
use crate::security::access::{Topic, op};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_control::queues::{
    Job, JobAction, JobId, JobRefusal, JobState, LeasedJob, QueueError, RedriveStep,
};
use laminarmq_types::queues::redrive::{Home, Round};
use laminarmq_types::queues::replacement::producer_for_letter;
use std::time::Duration;

/// What is left to do in a partition of the dead letters. A cursor is a list of these.
struct Rest {
    partition: i32,
    end_offset: i64,
    /// An upper bound. It ends a redrive to which skipped letters return.
    letters: u64,
    /// The letters before this offset are moved or skipped.
    next_offset: i64,
}

impl Rest {
    fn encode(&self) -> String {
        let Self {
            partition,
            end_offset,
            letters,
            next_offset,
        } = self;
        format!("{partition}.{end_offset}.{letters}.{next_offset}")
    }

    /// Version 0.5.0 leaves out the last field if it is 0.
    fn decode(text: &str) -> Option<Self> {
        let mut fields = text.splitn(4, '.');
        Some(Self {
            partition: fields.next()?.parse().ok()?,
            end_offset: fields.next()?.parse().ok()?,
            letters: fields.next()?.parse().ok()?,
            next_offset: fields.next().unwrap_or("0").parse().ok()?,
        })
    }
}

pub async fn redrive(
    context: RequestContext<'_>,
    name: &str,
    cursor: Option<&str>,
) -> Result<RedriveStep, QueueError> {
    let mut redrive = Redrive::open(context, name)?;
    let mut rests = match cursor {
        Some(cursor) => resume(&redrive.source, cursor)?,
        None => begin(&redrive.source).await?,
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

/// Moves one letter. A letter with too many before it to be leased is read in place, and cancelled once its job is committed.
pub async fn redrive_letter(
    context: RequestContext<'_>,
    name: &str,
    letter: JobId,
) -> Result<RedriveStep, QueueError> {
    let mut redrive = Redrive::open(context, name)?;
    if redrive
        .source
        .topic
        .topic
        .partition(letter.partition)
        .is_some()
    {
        let mut rest = Rest {
            partition: letter.partition,
            next_offset: letter.offset,
            end_offset: letter.offset.saturating_add(1),
            letters: 1,
        };
        if redrive.move_leased(&mut rest, 1).await? {
            return Ok(redrive.step);
        }
    }
    let report = act(&redrive.source, letter, JobAction::Show).await?;
    match report.job.state {
        JobState::Finished => return Err(JobRefusal::Finished.into()),
        JobState::Held => return Err(JobRefusal::Held.into()),
        _ if !report.has_record => {
            let JobId { partition, offset } = letter;
            return Err(LeaderError::JobTooLarge { partition, offset }.into());
        }
        JobState::Ready | JobState::Delayed | JobState::Failed => {}
    }
    let is_replaced = redrive.is_replaced(&report.job).await?;
    let mut round = Round::new(&redrive.home, [report.job.record], i64::MAX);
    if is_replaced {
        round.count_as_moved(letter.offset);
    }
    redrive.send(&mut round).await?;
    if round.moved > 0 {
        remove_letter(&redrive.source, letter, None).await?;
    }
    Ok(redrive.step)
}

async fn begin(source: &Queue<'_, op::Read>) -> Result<Vec<Rest>, QueueError> {
    let reports = progress(source, source.node.env.monotonic() + LEADER_WAIT_MAX).await;
    let rests = (0..).zip(reports).map(|(partition, report)| {
        let progress = report?;
        Ok(Rest {
            partition,
            end_offset: progress.end_offset,
            letters: progress.counts.unfinished(),
            next_offset: 0,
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
    queue: Queue<'a, op::Write>,
    home: Home,
    source: Queue<'a, op::Read>,
    deadline: Duration,
    step: RedriveStep,
}

impl<'a> Redrive<'a> {
    fn open(context: RequestContext<'a>, name: &str) -> Result<Self, QueueError> {
        context.permit(op::Write, Topic(name))?;
        let image = context.node.image();
        let queue = Queue::authorized(context.node, &image, name)?;
        let source = open_dead_letters(context, &queue.topic)?;
        Ok(Self {
            context,
            home: image.home_of_letters(&queue.topic, &source.topic),
            queue,
            source,
            deadline: context.node.env.monotonic() + REDRIVE_STEP,
            step: RedriveStep::default(),
        })
    }

    fn handled(&self) -> u64 {
        self.step.moved + self.step.skipped
    }

    /// Each step makes progress, however slow the cluster is.
    fn is_out_of_time(&self) -> bool {
        self.handled() > 0 && self.context.node.env.monotonic() >= self.deadline
    }

    async fn move_some(&mut self, rest: &mut Rest) -> Result<(), QueueError> {
        if !self.move_leased(rest, JOBS_MAX).await? {
            self.count_unavailable(rest).await?;
            rest.letters = 0;
        }
        Ok(())
    }

    /// Returns whether it could lease one of the remaining letters.
    async fn move_leased(&mut self, rest: &mut Rest, jobs_max: usize) -> Result<bool, QueueError> {
        let mut wanted = new_lease(&self.source, jobs_max, FIRST_LEASE_MAX);
        wanted.from = Some(rest.next_offset);
        let letters = match lease(&self.source, &[rest.partition], wanted).await {
            Err(LeaderError::JobTooLarge { offset, .. }) if offset >= rest.end_offset => {
                return Ok(false);
            }
            Err(error @ LeaderError::JobTooLarge { offset, .. }) => {
                rest.next_offset = offset + 1;
                self.count_skipped(error.to_string());
                rest.letters -= 1;
                return Ok(true);
            }
            other => other?,
        };
        let records = letters.iter().map(|letter| letter.job.record.clone());
        let mut round = Round::new(&self.home, records, rest.end_offset);
        let sent = match self.skip_replaced(&mut round, &letters).await {
            Ok(()) => self.send(&mut round).await,
            Err(error) => {
                round.stop();
                Err(error)
            }
        };
        rest.letters = rest.letters.saturating_sub(round.moved + round.skipped);
        rest.next_offset = round.next_offset().unwrap_or(rest.next_offset);
        let verdicts = Vec::from_iter(letters.iter().map(|letter| {
            let outcome = round.outcomes[&letter.job.record.offset];
            (letter.receipt.clone(), outcome).into()
        }));
        let acknowledged = acknowledge(&self.source, &verdicts).await?;
        sent?;
        acknowledged.into_iter().collect::<Result<(), _>>()?;
        Ok(letters
            .iter()
            .any(|letter| letter.job.record.offset < rest.end_offset))
    }

    /// An interrupted replacement has used a delivery of its letter, so the other letters need no request.
    async fn skip_replaced(
        &self,
        round: &mut Round,
        letters: &[LeasedJob],
    ) -> Result<(), QueueError> {
        for LeasedJob { job, .. } in letters {
            if job.deliveries > 1 && self.is_replaced(job).await? {
                round.count_as_moved(job.record.offset);
            }
        }
        Ok(())
    }

    async fn is_replaced(&self, letter: &Job) -> Result<bool, QueueError> {
        let Some(partition) = self.home.partition_of(&letter.record) else {
            return Ok(false);
        };
        let partition = i32::try_from(partition).expect("a partition");
        let producer =
            producer_for_letter(self.source.id(), letter.partition, letter.record.offset);
        let job = find_replacement(&self.queue, partition, producer).await?;
        Ok(job.is_some())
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
                "a worker holds it, or thousands of letters of other queues are before it; redrive those first, or repeat this later".to_owned(),
            );
        }
        Ok(())
    }

    /// Sends the batches of a round for as long as the step lasts, and counts its letters, also after an error.
    async fn send(&mut self, round: &mut Round) -> Result<(), QueueError> {
        let mut result = Ok(());
        while let Some((partition, batch)) = round.next_batch(self.context.node.time.now().stamp_ms)
        {
            match resend(self.context, &self.queue.topic, partition, batch).await {
                Ok(()) => round.stored(),
                Err(QueueError::Invalid(reason)) => round.rejected(reason),
                Err(error) => result = Err(error),
            }
            let is_late = round.moved + round.skipped > 0
                && self.context.node.env.monotonic() >= self.deadline;
            if result.is_err() || is_late {
                break;
            }
        }
        round.stop();
        self.step.moved += round.moved;
        self.step.skipped += round.skipped;
        self.step.skip_reason = round.skip_reason.take().or(self.step.skip_reason.take());
        result
    }

    fn count_skipped(&mut self, reason: String) {
        self.step.skipped += 1;
        self.step.skip_reason = Some(reason);
    }
}
