//! The output of `consume -g`, with the positions that it has reached.
//!
//! A position counts as delivered once all bytes before its mark have left the output: they are in a file or on a terminal, or
//! the reader of a pipe has taken them. The marks are bounded by the bytes that a pipe and one write can hold.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use laminarmq_client::{Checkpoint, clock};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::tracked::TrackedOut;

/// The longest pause between two looks at a pipe, for which there is no event that says it is empty.
const POLL_PAUSE_MAX: Duration = Duration::from_millis(100);

struct Mark {
    /// The number of bytes of the output before it.
    end: u64,
    partition: i32,
    position: Checkpoint,
}

pub(super) struct Output {
    out: Arc<TrackedOut>,
    /// The bytes of all writes that have begun.
    begun_bytes: u64,
    /// In the order of the output.
    marks: VecDeque<Mark>,
}

impl Output {
    pub(super) fn stdout() -> Result<Self, Failure> {
        Ok(Self {
            out: Arc::new(TrackedOut::stdout()?),
            begun_bytes: 0,
            marks: VecDeque::new(),
        })
    }

    pub(super) fn is_terminal(&self) -> bool {
        self.out.is_terminal()
    }

    /// Notes that the first `length` bytes of the next write bring `partition` to `position`.
    pub(super) fn mark(&mut self, length: usize, partition: i32, position: Checkpoint) {
        let end = self.begun_bytes + length as u64;
        // A format can print nothing for a record.
        let same_end = self.marks.iter_mut().rev();
        let mut same_end = same_end.take_while(|mark| mark.end == end);
        match same_end.find(|mark| mark.partition == partition) {
            Some(mark) => mark.position = position,
            None => self.marks.push_back(Mark {
                end,
                partition,
                position,
            }),
        }
    }

    /// Writes all of `buffer` and clears it, on another thread: a slow reader must not delay heartbeats. After this has failed or
    /// was cancelled, nothing may be written.
    pub(super) async fn write(&mut self, buffer: &mut Vec<u8>) -> Result<(), Failure> {
        if buffer.is_empty() {
            return Ok(());
        }
        let out = Arc::clone(&self.out);
        let piece = std::mem::take(buffer);
        self.begun_bytes += piece.len() as u64;
        let writing = tokio::task::spawn_blocking(move || out.write(&piece).map(|()| piece));
        *buffer = writing.await.expect("a write does not panic")?;
        buffer.clear();
        Ok(())
    }

    /// Removes the marks that are delivered, and returns their positions in order.
    pub(super) fn take_delivered(&mut self) -> impl Iterator<Item = (i32, Checkpoint)> {
        let delivered_bytes = self.out.delivered_bytes();
        let count = self
            .marks
            .partition_point(|mark| mark.end <= delivered_bytes);
        let marks = self.marks.drain(..count);
        marks.map(|mark| (mark.partition, mark.position))
    }

    pub(super) fn has_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// The last mark of each partition that has one.
    pub(super) fn last_marks(&self) -> BTreeMap<i32, Checkpoint> {
        let mut last = BTreeMap::new();
        last.extend(
            self.marks
                .iter()
                .map(|mark| (mark.partition, mark.position)),
        );
        last
    }

    /// Forgets the marks of all other partitions.
    pub(super) fn keep_marks(&mut self, partitions: &BTreeSet<i32>) {
        self.marks
            .retain(|mark| partitions.contains(&mark.partition));
    }

    /// Returns once all marks are delivered. Cancel safe.
    pub(super) async fn drained(&self) {
        let end = self.marks.back().map_or(0, |mark| mark.end);
        let mut pause = Duration::from_millis(1);
        while self.out.delivered_bytes() < end {
            clock::pause(pause).await;
            pause = POLL_PAUSE_MAX.min(2 * pause);
        }
    }
}
