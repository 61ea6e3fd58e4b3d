//! The state of a mirrored partition, and the decisions about its next step.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use bytes::Bytes;
use laminarmq_control::mirrors::{
    Freshness, Mark, MirrorSource, PartitionId, PartitionState, Step,
};

use super::bookmark::{Bookmark, History};
use super::fetch::Fetched;
use super::hold::{Hold, Trouble};
use super::limits::{BOOKMARK_AGE_MAX_MS, BOOKMARK_AGE_MIN_MS};

pub(super) struct MirroredTopic {
    pub(super) name: String,
    pub(super) target_id: [u8; 16],
    pub(super) source: MirrorSource,
    pub(super) is_queue: bool,
    /// The target has the outcomes that its jobs had in the source at this time, and their output.
    pub(super) jobs_complete_ms: Cell<i64>,
    pub(super) follows_deletions: bool,
    pub(super) accepts_gaps: bool,
    /// `delete.retention.ms` of the source, if that compacts.
    pub(super) tombstone_ms: Cell<Option<i64>>,
    /// Set while the source lacks this topic.
    pub(super) loss: RefCell<Option<Hold>>,
    /// Since when the source does not list it.
    pub(super) unlisted_ms: Cell<Option<i64>>,
    /// By the last report of an earlier process, the target has every kind of state that the source had at this time.
    pub(super) inherited_ms: i64,
}

impl MirroredTopic {
    pub(super) fn is_live(&self) -> bool {
        self.loss.borrow().is_none()
    }
}

/// The leaders of a partition in both clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) source: i32,
    pub(super) source_epoch: i32,
    pub(super) target: i32,
}

/// The committed state of a partition of the target.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    pub(super) term: u32,
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) bookmark: Bookmark,
    pub(super) stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The log has no mark of this mirror yet.
    New,
    Open,
    Finished,
}

impl Position {
    pub(super) fn of(state: &PartitionState, generation: u32, now_ms: i64) -> Result<Self, Hold> {
        let (bookmark, stage) = match state
            .mark
            .as_ref()
            .filter(|mark| mark.generation == generation)
        {
            Some(mark) => {
                let unknown = || {
                    Hold::Refused(
                        "a later version has written the mirror; upgrade this program".to_owned(),
                    )
                };
                let stage = if mark.is_finished {
                    Stage::Finished
                } else {
                    Stage::Open
                };
                (Bookmark::parse(&mark.bookmark).ok_or_else(unknown)?, stage)
            }
            None => (
                Bookmark {
                    complete_ms: now_ms,
                    ..Bookmark::default()
                },
                Stage::New,
            ),
        };
        Ok(Self {
            term: state.term,
            start: state.start,
            end: state.end,
            bookmark,
            stage,
        })
    }

    /// The request that leads from this position to the next one.
    pub(super) fn step_to(
        &self,
        next: &Self,
        partition: PartitionId,
        generation: u32,
        bytes: usize,
    ) -> Step {
        Step {
            partition,
            term: self.term,
            end: self.end,
            mark: Mark {
                generation,
                is_finished: next.stage == Stage::Finished,
                until: next.end,
                bookmark: next.bookmark.to_string(),
            },
            start: next.start,
            bytes,
            follows_ids: false,
        }
    }

    fn is_untouched(&self) -> bool {
        self.stage == Stage::New && self.end == 0
    }
}

/// The source has had the history of the mirror. That holds while neither the connection nor the leader changes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Proof {
    pub(super) connection: u64,
    pub(super) epoch: i32,
    /// The start of the source at that time.
    pub(super) source_start: i64,
}

#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) route: Option<Route>,
    /// It is kept after a failure, for the lag.
    pub(super) position: Option<Position>,
    /// Without it, the position is read again.
    pub(super) proof: Option<Proof>,
    pub(super) freshness: Freshness,
    /// Including open transactions.
    pub(super) source_end: Option<i64>,
    /// Whether an open transaction of the source begins at the end of the mirror.
    pub(super) awaits_transaction: bool,
    pub(super) trouble: Option<Trouble>,
    /// A start of the source that waits for the outcomes of the jobs before it, and when it was seen.
    awaited_start: Option<(i64, i64)>,
    /// When it last got records. Partitions that have waited longer come first in a fetch.
    pub(super) served_ms: i64,
}

pub(super) struct Partition {
    pub(super) topic: Rc<MirroredTopic>,
    pub(super) number: i32,
    pub(super) progress: RefCell<Progress>,
    /// Whether a lane has it.
    pub(super) is_busy: Cell<bool>,
    /// When this process has begun to follow it.
    pub(super) added_ms: i64,
}

impl Partition {
    pub(super) fn id(&self) -> PartitionId {
        PartitionId {
            topic_id: self.topic.target_id,
            number: self.number,
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.progress
            .borrow()
            .position
            .is_some_and(|position| position.stage == Stage::Finished)
    }

    pub(super) fn has_stopped(&self) -> bool {
        let progress = self.progress.borrow();
        progress
            .trouble
            .as_ref()
            .is_some_and(|trouble| !trouble.hold.is_transient())
    }

    /// Whether it has everything that the source had at this time, or takes nothing more.
    pub(super) fn has_passed(&self, time_ms: i64) -> bool {
        self.progress.borrow().freshness.admits_offsets_of(time_ms) || self.is_finished()
    }

    /// See [`Bookmark::complete_ms`].
    pub(super) fn complete_ms(&self) -> i64 {
        let progress = self.progress.borrow();
        let stored = progress
            .position
            .filter(|position| !position.is_untouched())
            .map(|position| position.bookmark.complete_ms);
        progress
            .freshness
            .complete_ms()
            .or(stored)
            .unwrap_or(self.added_ms)
    }

    /// Whether this process has copied everything that the source had when it began.
    pub(super) fn has_caught_up(&self) -> bool {
        self.progress.borrow().freshness.complete_ms().is_some()
    }

    pub(super) fn lag_records(&self) -> Option<u64> {
        let progress = self.progress.borrow();
        let copied = progress
            .position?
            .end
            .max(progress.proof.map_or(0, |proof| proof.source_start));
        Some(
            progress
                .source_end?
                .saturating_sub(copied)
                .max(0)
                .unsigned_abs(),
        )
    }

    pub(super) fn fail(&self, hold: Hold, now_ms: i64) {
        let mut progress = self.progress.borrow_mut();
        progress.proof = None;
        progress.trouble = Some(Trouble::after(progress.trouble.take(), hold, now_ms));
    }

    /// Fails if the source has deleted records that the mirror lacks. Returns whether it continues without such records.
    pub(super) fn check_start(&self, position: &Position, source_start: i64) -> Result<bool, Hold> {
        let wanted = position.end.max(position.bookmark.start);
        let has_gap = source_start > wanted && !position.is_untouched();
        if has_gap && !self.topic.accepts_gaps && !self.topic.follows_deletions {
            Err(Hold::Expired(wanted))
        } else {
            Ok(has_gap)
        }
    }

    /// Returns the position after the fetched batches. `None`: nothing has to be written.
    pub(super) fn plan(
        &self,
        position: &Position,
        fetched: &Fetched,
        now_ms: i64,
    ) -> Result<Option<Position>, Hold> {
        if fetched
            .first_offset
            .is_some_and(|first| first < position.end)
        {
            return Err(Hold::Diverged);
        }
        // Other partitions may have filled the response. The start of the source can be inside a batch, and can still move.
        let awaits_first_batch = if fetched.from > position.end {
            fetched.from < fetched.end
        } else {
            position.is_untouched() && fetched.from < fetched.stable_end
        };
        if fetched.next == fetched.from && awaits_first_batch {
            return Ok(None);
        }
        let before = position.bookmark;
        let topic = &self.topic;
        let is_empty = position.start >= position.end;
        // An empty partition has no record that a tombstone would have to delete.
        let complete_ms = if is_empty {
            now_ms
        } else {
            self.complete_ms().max(before.complete_ms)
        };
        let tombstone_ms = topic.tombstone_ms.get().unwrap_or(i64::MAX);
        if fetched.has_holes && now_ms - complete_ms > tombstone_ms && !topic.accepts_gaps {
            return Err(Hold::MissedTombstones);
        }
        let start = before
            .start
            .max(self.wanted_start(position, fetched.start, now_ms));
        let next = Position {
            term: position.term,
            start: position.start.max(start.min(fetched.next)),
            end: fetched.next,
            bookmark: Bookmark {
                history: History::Shared,
                start,
                source_end: fetched.end,
                complete_ms,
                landmark: fetched.landmark.or(before.landmark),
            },
            stage: Stage::Open,
        };
        let age_max_ms = (tombstone_ms / 4).clamp(BOOKMARK_AGE_MIN_MS, BOOKMARK_AGE_MAX_MS);
        let essence = |position: &Position| {
            (
                position.start,
                position.end,
                position.stage,
                position.bookmark.history,
            )
        };
        Ok(
            (essence(&next) != essence(position) || complete_ms - before.complete_ms > age_max_ms)
                .then_some(next),
        )
    }

    /// The deletion of a job finishes it, so that waits like any other outcome.
    fn wanted_start(&self, position: &Position, of_source: i64, now_ms: i64) -> i64 {
        let topic = &self.topic;
        if position.is_untouched() || (topic.follows_deletions && !topic.is_queue) {
            return of_source;
        }
        let awaited = &mut self.progress.borrow_mut().awaited_start;
        if topic.is_queue && of_source > position.bookmark.start {
            awaited.get_or_insert((of_source, now_ms));
        }
        let due = awaited.take_if(|(_, seen_ms)| *seen_ms < topic.jobs_complete_ms.get());
        due.map_or(0, |(start, _)| start)
    }

    pub(super) fn step(&self, from: &Position, to: &Position, batches: &[Bytes]) -> Step {
        from.step_to(
            to,
            self.id(),
            self.topic.source.generation,
            batches.iter().map(Bytes::len).sum(),
        )
    }

    /// The target has committed what a fetch from `asked_ms` has returned.
    pub(super) fn advance(&self, position: Position, fetched: &Fetched, asked_ms: i64) {
        let mut progress = self.progress.borrow_mut();
        if progress
            .position
            .replace(position)
            .is_some_and(|before| before.end < position.end)
        {
            progress.served_ms = asked_ms;
        }
        progress
            .freshness
            .observe(asked_ms, fetched.end, position.end);
        progress.source_end = Some(fetched.end);
        progress.awaits_transaction = (fetched.stable_end..fetched.end).contains(&fetched.next);
        progress.trouble = None;
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic.name, self.number)
    }
}
