//! Reads partitions forwards. A reader fetches by itself until it is at the end of a partition, and then follows its [tail](super::tails).

use super::cursor::{Cursor, topic_is_gone};
use super::decoding::has_schema_id;
use super::fetch::{Source, Wanted};
use super::page::Page;
use super::record::{Filter, RecordView};
use super::tails::Subscription;
use crate::base::env::pause;
use crate::http::api::operation::encode;
use crate::http::api::{Call, Problem};
use crate::limits::api::{READ_PARTITIONS_MAX, TAIL_POLL_INTERVAL};
use crate::services::security::access::{Topic, op};
use futures_util::future::select_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

#[derive(Default)]
enum Lane {
    #[default]
    Behind,
    AtEnd,
    Following(Subscription),
}

pub(super) struct Reader {
    pub(super) call: Call,
    pub(super) source: Source,
    pub(super) cursor: Cursor,
    pub(super) filter: Filter,
    /// One for each offset of the cursor.
    lanes: Vec<Lane>,
    /// The lane that is read next.
    turn: usize,
}

impl Reader {
    pub(super) fn new(call: Call, source: Source, cursor: Cursor, filter: Filter) -> Self {
        // Each page begins with another partition, so that a busy one does not keep the others waiting.
        let turn = cursor
            .offsets
            .iter()
            .map(|it| it.count_ones() as usize + usize::from(it.to_le_bytes()[0]))
            .sum();
        Self {
            call,
            source,
            cursor,
            filter,
            lanes: Vec::new(),
            turn,
        }
    }

    /// Fills an empty page, and waits at most this long for its first record. Returns whether all partitions are at their end.
    pub(super) async fn poll(&mut self, page: &mut Page, wait: Duration) -> Result<bool, Problem> {
        let deadline = Instant::now() + wait;
        loop {
            let is_at_end = self.fill(page).await?;
            if !is_at_end || !page.is_empty() || Instant::now() >= deadline {
                return Ok(is_at_end);
            }
            page.release();
            self.follow_tails();
            let waiting = timeout_at(deadline, changed(&mut self.lanes));
            if self.call.wait_for(waiting).await?.is_err() {
                return Ok(true);
            }
        }
    }

    async fn fill(&mut self, page: &mut Page) -> Result<bool, Problem> {
        self.refresh()?;
        let mut at_end = 0;
        while at_end < self.lanes.len() {
            if page.is_complete() {
                return Ok(false);
            }
            let at = self.turn % self.lanes.len();
            self.turn = at + 1;
            let is_at_end = match self.take_from_tail(at, page) {
                Some(is_at_end) => is_at_end,
                // Boxed, so that a reader that only follows stays small.
                None => Box::pin(self.fetch(at, page)).await?,
            };
            at_end = if is_at_end { at_end + 1 } else { 0 };
        }
        Ok(true)
    }

    /// Applies the latest ACLs and partitions.
    fn refresh(&mut self) -> Result<(), Problem> {
        let image = self.call.node().image();
        let topic = image
            .topic_by_id(self.source.topic.topic.id)
            .ok_or_else(topic_is_gone)?;
        self.call
            .context()
            .permit_in(&image, op::Read, Topic(&topic.topic.name))?;
        self.cursor.follow(topic);
        if self.cursor.offsets.len() > READ_PARTITIONS_MAX {
            return Err(Problem::invalid(format!(
                "the topic has grown beyond {READ_PARTITIONS_MAX} partitions; read each by itself"
            )));
        }
        self.source.topic = Arc::clone(topic);
        self.lanes
            .resize_with(self.cursor.offsets.len(), Lane::default);
        Ok(())
    }

    /// Returns whether the lane is at its end; `None` if it must fetch.
    fn take_from_tail(&mut self, at: usize, page: &mut Page) -> Option<bool> {
        let recent = match &mut self.lanes[at] {
            Lane::Behind => return None,
            Lane::AtEnd => return Some(true),
            Lane::Following(tail) => tail.since(self.cursor.offsets[at])?,
        };
        if self.source.decodes
            && recent
                .after(self.cursor.offsets[at])
                .any(|it| has_schema_id(&it.0))
        {
            return None;
        }
        for (record, json) in recent
            .after(self.cursor.offsets[at])
            .filter(|(record, _)| self.filter.admits(record))
        {
            if page.space() == 0 {
                return Some(false);
            }
            self.cursor.offsets[at] = record.offset + 1;
            page.push(json, &self.cursor);
        }
        self.cursor.offsets[at] = self.cursor.offsets[at].max(recent.next);
        Some(true)
    }

    async fn fetch(&mut self, at: usize, page: &mut Page) -> Result<bool, Problem> {
        self.lanes[at] = Lane::Behind;
        page.reserve(&self.call).await?;
        let partition = self.cursor.partition(at);
        let mut wanted = Wanted::range(self.cursor.offsets[at]..i64::MAX, &self.filter);
        wanted.limit = page.space();
        let chunk = self.source.read(&self.call, partition, wanted).await?;
        page.scanned_bytes += chunk.scanned_bytes;
        for record in &chunk.records {
            if page.space() == 0 {
                return Ok(false);
            }
            self.cursor.offsets[at] = record.offset + 1;
            page.push(&encode(&RecordView::of(partition, record)), &self.cursor);
        }
        self.cursor.offsets[at] = chunk.next;
        if chunk.is_last {
            self.lanes[at] = Lane::AtEnd;
        }
        Ok(chunk.is_last)
    }

    /// No lane is behind.
    fn follow_tails(&mut self) {
        for (at, lane) in self
            .lanes
            .iter_mut()
            .enumerate()
            .filter(|(_, it)| matches!(it, Lane::AtEnd))
        {
            let tail = Subscription::to(
                &self.call.shared,
                &self.source,
                self.cursor.partition(at),
                self.cursor.offsets[at],
            );
            *lane = tail.map_or(Lane::Behind, Lane::Following);
        }
    }
}

/// Waits until a partition may have new records.
async fn changed(lanes: &mut [Lane]) {
    // The node has no space for further tails.
    if lanes.iter().any(|it| matches!(it, Lane::Behind)) {
        return pause(TAIL_POLL_INTERVAL).await;
    }
    if let [Lane::Following(only)] = lanes {
        return only.changed().await;
    }
    let tails = lanes.iter_mut().filter_map(|it| match it {
        Lane::Following(tail) => Some(Box::pin(tail.changed())),
        _ => None,
    });
    select_all(Vec::from_iter(tails)).await;
}
