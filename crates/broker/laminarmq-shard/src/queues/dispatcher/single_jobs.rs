//! Shows one job, cancels it, lets it run now or prepares its replacement, wherever it waits.

use super::{Dispatcher, Served, Step};
use crate::queues::budget::Room;
use crate::queues::read::NewJob;
use crate::queues::request::{Answer, Cancelled, Jobs};
use laminarmq::LogEnv;
use laminarmq_replica::queues::{DueJob, Fate, KeyHash, Note, Stage, Timetable};
use laminarmq_replica::{LogIndex, Offset, ProposeError, Replica};
use laminarmq_types::queues::{JobAction, JobRefusal, JobState, Order, RemovedIds, Run};

/// Where a job is.
enum Place {
    Memory,
    Timetable {
        job: DueJob,
        index: LogIndex,
        /// The rest of that timetable.
        others: Vec<DueJob>,
    },
    /// At or after the cursor.
    Unread(NewJob),
    Finished,
}

/// The outer error ends the dispatcher.
type Changed = Result<Result<(), JobRefusal>, ProposeError>;

impl Dispatcher {
    pub(super) fn act_on_job<E: LogEnv>(
        &mut self,
        offset: Offset,
        action: JobAction,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Result<Served<E>, Step<E>> {
        let place = self.locate(offset, replica)?;
        // A leader that was replaced does not know what has become of the job, so a refusal needs a commit too.
        self.needs_update |= action != JobAction::Show;
        let Some(place) = place else {
            return Ok(Served::AfterCommit(Answer::Job(Err(JobRefusal::Unknown))));
        };
        let run = self.run_at(offset, &place, replica);
        if action == JobAction::Show {
            let standing = self.standing(&run, self.key_at(offset, &place), replica);
            let shown = self.with_record(run, replica)?;
            return Ok(Served::Now(Answer::Shown(shown, standing)));
        }
        let answer = match (run.state, action.removed_ids()) {
            (JobState::Held, _) => Answer::Job(Err(JobRefusal::Held)),
            (JobState::Failed, _) => Answer::Job(Err(JobRefusal::Failed)),
            (_, Some(ids)) => self.cancel(run, place, ids, replica)?,
            (JobState::Finished, None) => Answer::Job(Err(JobRefusal::Finished)),
            (_, None) if action == JobAction::PrepareReplacement => {
                let changed = self.prepare_replacement(offset, place, room, replica);
                Answer::Job(changed.map_err(Step::Lost)?.map(|()| without_record(run)))
            }
            (JobState::Ready, None) => Answer::Job(Ok(ready(run))),
            (JobState::Delayed, None) => {
                let changed = self.run_now(offset, place, room, replica);
                Answer::Job(changed.map_err(Step::Lost)?.map(|()| ready(run)))
            }
        };
        Ok(Served::AfterCommit(answer))
    }

    fn with_record<E: LogEnv>(&self, run: Run, replica: &Replica<E>) -> Result<Jobs<E>, Step<E>> {
        let mut reads = Vec::new();
        if run.offsets.start >= self.log_start {
            reads.push(replica.fetch_range(run.offsets.clone(), 1)?.0);
        }
        Ok(Jobs {
            runs: vec![run],
            reads,
        })
    }

    /// `None`: the offset has no job.
    fn locate<E: LogEnv>(
        &mut self,
        offset: Offset,
        replica: &Replica<E>,
    ) -> Result<Option<Place>, Step<E>> {
        if self.jobs.all().contains_key(&offset) {
            return Ok(Some(Place::Memory));
        }
        if !(self.log_start..replica.high_watermark()).contains(&offset) {
            return Ok((offset < self.log_start).then_some(Place::Finished));
        }
        let Some(job) = self.look_up_record(offset, replica)? else {
            return Ok(None);
        };
        if offset >= self.cursor {
            return Ok(Some(
                self.as_noted(job).map_or(Place::Finished, Place::Unread),
            ));
        }
        while let Some(index) = self.next_timetable_for(job) {
            let mut others = self.look_up_timetable(index, replica)?;
            if let Some(position) = others.iter().position(|listed| listed.offset == offset) {
                let job = others.remove(position);
                return Ok(Some(Place::Timetable { job, index, others }));
            }
            self.lookup.searched.insert(index);
        }
        Ok(Some(Place::Finished))
    }

    /// A timetable that may have the job, and was not searched yet.
    fn next_timetable_for(&self, job: NewJob) -> Option<LogIndex> {
        let fits = |timetable: &Timetable| match (timetable.key(), self.policy.order) {
            (Some(key), Order::Key) => job.key == Some(key),
            (None, Order::None) => job.due_ms.is_some_and(|due_ms| {
                (timetable.first_due_ms..=timetable.last_due_ms).contains(&due_ms)
            }),
            // The order of the queue has changed since the timetable was written.
            (Some(_), Order::None) | (None, Order::Key) => true,
        };
        let found = self.timetables.all().iter().find(|(index, timetable)| {
            timetable.offsets.contains(&job.offset)
                && fits(timetable)
                && !self.lookup.searched.contains(index)
        });
        found.map(|(index, _)| *index)
    }

    fn key_at(&self, offset: Offset, place: &Place) -> Option<KeyHash> {
        match place {
            Place::Memory => self.job(offset).key,
            Place::Timetable { index, .. } => self.timetables.all()[index].key(),
            Place::Unread(job) => job.key,
            Place::Finished => None,
        }
    }

    fn run_at<E: LogEnv>(&self, offset: Offset, place: &Place, replica: &Replica<E>) -> Run {
        let due_ms = match place {
            Place::Memory => return self.run_of(offset),
            Place::Finished => return Run::of(offset, JobState::Finished),
            Place::Timetable { job, .. } => Some(job.due_ms),
            Place::Unread(job) => job.due_ms,
        };
        let due_ms = due_ms.filter(|due_ms| *due_ms > self.now.wall_ms);
        let state = if due_ms.is_some() || offset >= replica.visible_end(self.policy.isolation) {
            JobState::Delayed
        } else {
            JobState::Ready
        };
        Run {
            due_ms,
            ..Run::of(offset, state)
        }
    }

    fn cancel<E: LogEnv>(
        &mut self,
        run: Run,
        place: Place,
        ids: RemovedIds,
        replica: &mut Replica<E>,
    ) -> Result<Answer<E>, Step<E>> {
        let offset = run.offsets.start;
        // Before the id changes, because only this can be refused.
        if let Place::Unread(_) = place
            && let Err(refusal) = self.mark_unread(offset, Note::Cancelled)
        {
            return Ok(Answer::Job(Err(refusal)));
        }
        let was_unfinished = run.state != JobState::Finished;
        let id_count = self
            .note_cancellation(offset, ids, was_unfinished, replica)
            .map_err(Step::Lost)?;
        if was_unfinished {
            self.note_ending(offset, Fate::Cancelled);
        }
        match place {
            Place::Memory => self.remove(offset),
            Place::Timetable { index, others, .. } => {
                self.rewrite_timetable(index, others, replica)
                    .map_err(Step::Lost)?;
            }
            Place::Finished if id_count == 0 => return Ok(Answer::Job(Err(JobRefusal::Finished))),
            Place::Unread(_) | Place::Finished => {}
        }
        Ok(Answer::Cancelled(Cancelled {
            job: Run {
                state: JobState::Finished,
                due_ms: None,
                ..run
            },
            was_unfinished,
            has_id: id_count > 0,
        }))
    }

    fn run_now<E: LogEnv>(
        &mut self,
        offset: Offset,
        place: Place,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Changed {
        match place {
            Place::Memory => {
                self.set_stage(offset, Stage::Ready);
                self.record(offset);
            }
            Place::Timetable { .. } if self.free_places(room) == 0 => {
                return Ok(Err(JobRefusal::NoRoom));
            }
            Place::Timetable { index, others, .. } => {
                self.add(NewJob {
                    offset,
                    due_ms: None,
                    key: None,
                    timestamp: 0,
                });
                self.record(offset);
                self.rewrite_timetable(index, others, replica)?;
            }
            Place::Unread(_) => return Ok(self.mark_unread(offset, Note::Expedited)),
            Place::Finished => unreachable!("a finished job is refused"),
        }
        Ok(Ok(()))
    }

    /// A job of a timetable returns to memory, with its due time.
    fn prepare_replacement<E: LogEnv>(
        &mut self,
        offset: Offset,
        place: Place,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Changed {
        // The transaction of the record may still be aborted.
        if !self.policy.is_queue() || offset >= replica.visible_end(self.policy.isolation) {
            return Ok(Err(JobRefusal::Unknown));
        }
        match place {
            Place::Unread(_) if !self.notes.has_room_for_mark() => {
                return Ok(Err(JobRefusal::NoRoom));
            }
            Place::Timetable { job, index, others } => {
                // A parked job cannot pass the earlier ones of its list.
                let is_parked = self.timetables.all()[&index].key().is_some();
                if is_parked || self.free_places(room) == 0 {
                    return Ok(Err(JobRefusal::NoRoom));
                }
                self.add(NewJob {
                    offset,
                    due_ms: Some(job.due_ms),
                    key: None,
                    timestamp: 0,
                });
                self.record(offset);
                self.rewrite_timetable(index, others, replica)?;
            }
            Place::Memory | Place::Unread(_) => {}
            Place::Finished => unreachable!("a finished job is refused"),
        }
        self.allow_replacement(offset);
        Ok(Ok(()))
    }

    fn mark_unread(&mut self, offset: Offset, note: Note) -> Result<(), JobRefusal> {
        let is_noted = self.policy.is_queue() && self.notes.mark_unread(offset, note);
        is_noted.then_some(()).ok_or(JobRefusal::NoRoom)
    }
}

fn ready<E: LogEnv>(run: Run) -> Jobs<E> {
    without_record(Run {
        state: JobState::Ready,
        due_ms: None,
        ..run
    })
}

fn without_record<E: LogEnv>(run: Run) -> Jobs<E> {
    Jobs {
        runs: vec![run],
        reads: Vec::new(),
    }
}
