//! Reads partitions forwards. A reader fetches by itself until it is at the end of a partition, and then follows its [tail](super::tails).

use super::cursor::{Cursor, topic_is_gone};
use super::decoding::has_schema_id;
use super::epochs;
use super::fetch::{Chunk, Source, Wanted};
use super::page::{Outlet, Page, Status};
use super::tails::Subscription;
use crate::api::call::Call;
use crate::api::problem::Problem;
use futures_util::future::select_all;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::{READ_PARTITIONS_MAX, TAIL_POLL_INTERVAL};
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_query::{Filter, Position};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

#[derive(Default)]
enum Lane {
    #[default]
    Behind,
    AtEnd,
    /// It has no leader, and is tried again with each round.
    Unavailable,
    Following(Subscription),
}

/// Where a partition is read from if the cursor has no offset for it.
pub(super) struct Beginning {
    pub(super) position: Position,
    /// Its committed offsets take precedence.
    pub(super) group: Option<String>,
}

pub(super) struct Reader {
    pub(super) call: Call,
    pub(super) source: Source,
    pub(super) cursor: Cursor,
    pub(super) filter: Arc<Filter>,
    pub(super) status: Status,
    beginning: Beginning,
    /// One for each offset of the cursor.
    lanes: Vec<Lane>,
    /// The lane that is read next.
    turn: usize,
}

impl Reader {
    pub(super) async fn open(
        call: Call,
        source: Source,
        cursor: Cursor,
        filter: Filter,
        beginning: Beginning,
    ) -> Result<Self, Problem> {
        let mut reader = Self {
            call,
            source,
            cursor,
            filter: Arc::new(filter),
            status: Status::default(),
            beginning,
            lanes: Vec::new(),
            turn: 0,
        };
        reader.source.leader_epochs = reader.cursor.epochs.clone();
        reader.begin().await?;
        reader.find_epochs().await;
        // Each page begins with another partition, so that a busy one does not keep the others waiting.
        let offsets = reader.cursor.offsets.iter().flatten();
        reader.turn = offsets
            .map(|offset| offset.count_ones() as usize + usize::from(offset.to_le_bytes()[0]))
            .sum();
        Ok(reader)
    }

    /// Finds the offsets that the cursor lacks.
    async fn begin(&mut self) -> Result<(), Problem> {
        let lacking = self.cursor.entries().filter(|(_, offset)| offset.is_none());
        let partitions = Vec::from_iter(lacking.map(|(partition, _)| partition));
        if partitions.is_empty() {
            return Ok(());
        }
        let topic = &self.source.topic;
        let committed = match &self.beginning.group {
            Some(group) => self.call.committed(group).await?.remove(&topic.topic.name),
            None => None,
        };
        let places = self
            .call
            .resolve_to_read(&self.source, &partitions, self.beginning.position)
            .await?;
        for (partition, place) in places {
            if let Some(place) = self.unless_unavailable(partition, place)? {
                let offset = match committed.as_ref().map(|offsets| offsets.get(&partition)) {
                    Some(Some(offset)) => place.bounds.start.max(*offset),
                    // The group has read the topic, so all records of an added partition are new to it.
                    Some(None) if self.beginning.position == Position::End => place.bounds.start,
                    Some(None) | None => place.offset,
                };
                self.cursor.set(partition, offset);
            }
        }
        Ok(())
    }

    /// Checks the offsets of these partitions against the epochs of their leaders.
    pub(super) async fn advance_epochs(&mut self, partitions: &[i32]) {
        if partitions.is_empty() {
            return;
        }
        // Boxed, so that the readers of other topics stay small.
        let advancing = epochs::advance(&self.call, &mut self.source, &mut self.cursor, partitions);
        if !Box::pin(advancing).await {
            // It has waited once, for all partitions.
            self.call.leader_wait = Duration::ZERO;
        }
        // A tail belongs to one epoch.
        for (lane, (partition, _)) in self.lanes.iter_mut().zip(self.cursor.entries()) {
            if partitions.contains(&partition) {
                *lane = Lane::Behind;
            }
        }
    }

    /// Finds the epochs that the offsets of the cursor lack, if the topic needs them.
    async fn find_epochs(&mut self) {
        let cursor = &self.cursor;
        if cursor.epochs.len() == cursor.offsets.len()
            || !self.source.topic.settings.may_lose_read_records()
        {
            return;
        }
        let begun = cursor.entries().filter(|(_, offset)| offset.is_some());
        let partitions = begun.map(|(partition, _)| partition);
        let lacking = partitions.filter(|partition| !cursor.epochs.contains_key(partition));
        self.advance_epochs(&Vec::from_iter(lacking)).await;
    }

    /// A read goes on without a partition that has no leader, unless that is its last.
    pub(super) fn unless_unavailable<T>(
        &mut self,
        partition: i32,
        result: Result<T, Problem>,
    ) -> Result<Option<T>, Problem> {
        let unavailable = &mut self.status.unavailable_partitions;
        unavailable.remove(&partition);
        match result {
            Ok(found) => Ok(Some(found)),
            Err(problem)
                if problem.is_outage() && unavailable.len() + 1 < self.cursor.offsets.len() =>
            {
                unavailable.insert(partition);
                // It has waited once, for all partitions.
                self.call.leader_wait = Duration::ZERO;
                Ok(None)
            }
            Err(problem) => Err(problem),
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
        if self.cursor.offsets.contains(&None) {
            page.release();
            Box::pin(self.begin()).await?;
        }
        self.find_epochs().await;
        let mut at_end = 0;
        while at_end < self.lanes.len() {
            if page.is_complete() {
                return Ok(false);
            }
            let at = self.turn % self.lanes.len();
            self.turn = at + 1;
            let Some(offset) = self.cursor.offsets[at] else {
                self.lanes[at] = Lane::Unavailable;
                at_end += 1;
                continue;
            };
            let is_at_end = match self.take_from_tail(at, offset, page) {
                Some(is_at_end) => is_at_end,
                // Boxed, so that a reader that only follows stays small.
                None => Box::pin(self.fetch(at, offset, page)).await?,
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
    fn take_from_tail(&mut self, at: usize, offset: i64, page: &mut Page) -> Option<bool> {
        let recent = match &mut self.lanes[at] {
            Lane::Behind | Lane::Unavailable => return None,
            Lane::AtEnd => return Some(true),
            Lane::Following(tail) => tail.since(offset)?,
        };
        if self.source.decodes
            && recent
                .after(offset)
                .any(|(record, _)| has_schema_id(record))
        {
            return None;
        }
        // A fetch waits for memory, and can take less.
        if !page.try_reserve(recent.after(offset).map(|(_, json)| json.len()).sum()) {
            return None;
        }
        for (record, json) in recent
            .after(offset)
            .filter(|(record, _)| record.matches(&self.filter))
        {
            if page.space() == 0 {
                return Some(false);
            }
            self.cursor.offsets[at] = Some(record.offset + 1);
            page.push_encoded(json, &self.cursor);
        }
        self.cursor.offsets[at] = self.cursor.offsets[at].max(Some(recent.next));
        Some(true)
    }

    async fn fetch(&mut self, at: usize, offset: i64, page: &mut Page) -> Result<bool, Problem> {
        self.lanes[at] = Lane::Behind;
        let turn_bytes = page.reserve(&self.call).await?;
        // A small reservation can complete the page.
        if page.space() == 0 {
            return Ok(false);
        }
        let fetch_bytes = if self.filter.is_empty() {
            turn_bytes.min(page.expected_fetch_bytes())
        } else {
            turn_bytes
        };
        let partition = self.cursor.partition(at);
        let mut result = self.read(partition, offset, page, fetch_bytes).await;
        if result.as_ref().is_err_and(Problem::is_other_epoch) {
            self.advance_epochs(&[partition]).await;
            let offset = self.cursor.offsets[at].unwrap_or(offset);
            result = self.read(partition, offset, page, fetch_bytes).await;
        }
        let Some(chunk) = self.unless_unavailable(partition, result)? else {
            self.lanes[at] = Lane::Unavailable;
            return Ok(true);
        };
        self.status
            .held_back_partitions
            .extend(chunk.is_held_back.then_some(partition));
        page.scanned_bytes += chunk.run.scanned_bytes;
        let next = chunk.run.next;
        let mut outlet = Outlet {
            page,
            cursor: &mut self.cursor,
            partition,
        };
        for record in chunk.run.into_records() {
            if outlet.is_full() {
                return Ok(false);
            }
            outlet.push(&record);
        }
        self.cursor.offsets[at] = Some(next);
        if chunk.is_last {
            self.lanes[at] = Lane::AtEnd;
        } else if fetch_bytes < turn_bytes && !page.is_complete() {
            // The fetch was too small, so the partition keeps its turn.
            self.turn = at;
        }
        Ok(chunk.is_last)
    }

    /// The chunk has the records that are not in the page yet.
    async fn read(
        &mut self,
        partition: i32,
        offset: i64,
        page: &mut Page,
        bytes: usize,
    ) -> Result<Chunk, Problem> {
        let mut wanted = Wanted::range(offset..i64::MAX, &self.filter);
        wanted.limit = page.space();
        wanted.bytes = bytes;
        // Small records take twice the memory of their JSON.
        wanted.kept_bytes = wanted.kept_bytes.min(2 * page.missing_bytes());
        let outlet = Some(Outlet {
            page,
            cursor: &mut self.cursor,
            partition,
        });
        self.source
            .read(&self.call, partition, wanted, outlet)
            .await
    }

    /// No lane is behind.
    fn follow_tails(&mut self) {
        for (lane, (partition, offset)) in self.lanes.iter_mut().zip(self.cursor.entries()) {
            if let (Lane::AtEnd, Some(offset)) = (&lane, offset) {
                let tail = Subscription::to(&self.call.shared, &self.source, partition, offset);
                *lane = tail.map_or(Lane::Behind, Lane::Following);
            }
        }
    }
}

/// Waits until a partition may have new records.
async fn changed(lanes: &mut [Lane]) {
    // The node has no space for further tails, or a leader is missing.
    if lanes
        .iter()
        .any(|lane| matches!(lane, Lane::Behind | Lane::Unavailable))
    {
        return pause(TAIL_POLL_INTERVAL).await;
    }
    if let [Lane::Following(only)] = lanes {
        return only.changed().await;
    }
    let tails = lanes.iter_mut().filter_map(|lane| match lane {
        Lane::Following(tail) => Some(Box::pin(tail.changed())),
        _ => None,
    });
    select_all(Vec::from_iter(tails)).await;
}
