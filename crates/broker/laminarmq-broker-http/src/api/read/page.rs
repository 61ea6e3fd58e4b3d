//! The records of one response, or of one write to a stream.

use super::cursor::Cursor;
use super::record::{Found, RecordView};
use crate::api::budget;
use crate::api::call::Call;
use crate::api::operation::encode;
use crate::api::problem::Problem;
use bytes::Bytes;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::limits::api::{FETCH_BYTES, PAGE_BYTES, READ_MEMORY_BYTES, SCAN_BYTES};
use laminarmq_metadata::QuotaKey;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeSet;
use std::io::Write as _;

/// The size that records are assumed to have until a page has one.
const RECORD_BYTES_GUESS: usize = 512;
/// A smaller fetch would hardly be cheaper.
const FETCH_BYTES_MIN: usize = 16 << 10;

/// The form of [`Format::Json`].
#[derive(JsonSchema)]
#[schemars(description = "The records of each partition are in offset order.")]
#[expect(dead_code, reason = "the records are encoded one by one")]
pub(in crate::api) struct RecordPage {
    records: Vec<RecordView<'static>>,
    /// Continues after these records, and after all that the filter has left out.
    cursor: String,
    #[serde(flatten)]
    status: Status,
}

/// How far a read has come.
#[derive(Default, Serialize, JsonSchema)]
pub(super) struct Status {
    /// Whether there were no further records. A page may be short or empty without that, because its scan is bounded.
    pub(super) end: bool,
    /// In the order of time: the number of offsets that are left in the available partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) remaining: Option<u64>,
    /// The partitions without a leader. The cursor keeps their place.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) unavailable_partitions: BTreeSet<i32>,
    /// The partitions whose latest records wait for the end of an open transaction.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) held_back_partitions: BTreeSet<i32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Events,
}

pub(super) struct Page {
    format: Format,
    bytes: Vec<u8>,
    count: usize,
    limit: usize,
    /// What the quota of the caller allows for one page.
    quota_bytes: usize,
    pub(super) scanned_bytes: usize,
    memory: Reservation,
    /// What [`Self::reserve`] has taken. Batches and their records need half of it.
    reserved_bytes: Option<usize>,
}

/// Adds the records of one partition to a page, and moves the cursor behind them.
pub(super) struct Outlet<'a> {
    pub(super) page: &'a mut Page,
    pub(super) cursor: &'a mut Cursor,
    pub(super) partition: i32,
}

impl Outlet<'_> {
    pub(super) fn is_full(&self) -> bool {
        self.page.space() == 0
    }

    pub(super) fn push(&mut self, record: &Found) {
        self.cursor.set(self.partition, record.offset + 1);
        self.page.push(self.partition, record, self.cursor);
    }
}

impl Page {
    pub(super) fn new(call: &Call, format: Format, limit: usize) -> Self {
        let bytes = match format {
            Format::Json => br#"{"records":["#.to_vec(),
            Format::Events => Vec::new(),
        };
        Self {
            format,
            bytes,
            count: 0,
            limit,
            quota_bytes: call.quota(QuotaKey::Consume).read_bytes_max(),
            scanned_bytes: 0,
            memory: call.accounts.responses.empty(),
            reserved_bytes: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The number of records that may still be added.
    pub(super) fn space(&self) -> usize {
        if self.bytes.len() >= self.bytes_max() && !self.is_empty() {
            0
        } else {
            self.limit - self.count
        }
    }

    /// The page ends with the record that reaches this size.
    pub(super) fn bytes_max(&self) -> usize {
        let memory_bytes = self.reserved_bytes.map_or(usize::MAX, |bytes| bytes / 2);
        // A stream holds its page for as long as its client is slow.
        self.quota_bytes.min(memory_bytes).min(match self.format {
            Format::Json => PAGE_BYTES,
            Format::Events => PAGE_BYTES / 16,
        })
    }

    /// The size of the records that would complete the page.
    pub(super) fn missing_bytes(&self) -> usize {
        self.bytes_max().saturating_sub(self.bytes.len()).max(1)
    }

    /// The size of a fetch that probably completes the page, unless a filter hides records.
    pub(super) fn expected_fetch_bytes(&self) -> usize {
        let average = self.bytes.len().checked_div(self.count);
        let for_count = self
            .space()
            .saturating_mul(average.unwrap_or(RECORD_BYTES_GUESS));
        // Fetches grow with the scan, so that few of them pass a long range of aborted records.
        let for_scan = FETCH_BYTES_MIN.max(self.scanned_bytes / 4);
        for_count.min(self.missing_bytes()).max(for_scan)
    }

    pub(super) fn scan_bytes_max(&self) -> usize {
        self.quota_bytes.min(SCAN_BYTES)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.space() == 0 || self.scanned_bytes >= self.scan_bytes_max()
    }

    /// Must precede a fetch. If memory is short, the page and its fetches become smaller. Returns the size of a fetch.
    pub(super) async fn reserve(&mut self, call: &Call) -> Result<usize, Problem> {
        let bytes = match self.reserved_bytes {
            Some(bytes) => bytes,
            None => {
                let bytes = call.accounts.responses.offer().min(READ_MEMORY_BYTES);
                self.reserve_exactly(call, bytes).await?;
                bytes
            }
        };
        Ok(FETCH_BYTES.min(bytes / 4))
    }

    /// As [`Self::reserve`], for a read that cannot do with less.
    pub(super) async fn reserve_exactly(
        &mut self,
        call: &Call,
        bytes: usize,
    ) -> Result<(), Problem> {
        self.memory = call.reserve(bytes.max(self.bytes.len())).await?;
        self.reserved_bytes = Some(bytes);
        Ok(())
    }

    /// Takes the memory for records that need no fetch, if it is free.
    pub(super) fn try_reserve(&mut self, bytes: usize) -> bool {
        let needed = self.bytes.len() + bytes;
        needed <= self.memory.bytes() || self.memory.try_resize(needed)
    }

    /// Must precede a wait for records.
    pub(super) fn release(&mut self) {
        self.memory.resize(0);
        self.reserved_bytes = None;
    }

    /// The cursor is behind the record.
    pub(super) fn push(&mut self, partition: i32, record: &Found, cursor: &Cursor) {
        self.push_with(cursor, |bytes| record.write_json(partition, bytes));
        // A large page grows once, with some space for its last record. Each doubling would copy it.
        let bytes_max = self.bytes_max();
        if self.bytes.len() > bytes_max / 8 && self.bytes.capacity() < bytes_max {
            self.bytes
                .reserve_exact(bytes_max + bytes_max / 8 - self.bytes.len());
        }
    }

    /// As [`Self::push`], for a record that is JSON already.
    pub(super) fn push_encoded(&mut self, record: &[u8], cursor: &Cursor) {
        // With a short cursor, an event then needs one allocation.
        self.bytes.reserve(record.len() + 64);
        self.push_with(cursor, |bytes| bytes.extend_from_slice(record));
    }

    fn push_with(&mut self, cursor: &Cursor, write_record: impl FnOnce(&mut Vec<u8>)) {
        match self.format {
            Format::Json => self.bytes.extend((self.count > 0).then_some(b',')),
            Format::Events => _ = write!(self.bytes, "id: {cursor}\ndata: "),
        }
        write_record(&mut self.bytes);
        if self.format == Format::Events {
            self.bytes.extend_from_slice(b"\n\n");
        }
        self.count += 1;
        if self.bytes.len() > self.memory.bytes() {
            self.memory.resize(self.bytes.len());
        }
    }

    /// Adds an event that names the partitions without a leader.
    pub(super) fn announce(&mut self, unavailable: &BTreeSet<i32>) {
        let data = serde_json::json!({ "unavailable_partitions": unavailable });
        _ = write!(self.bytes, "event: availability\ndata: {data}\n\n");
    }

    pub(super) fn finish(
        mut self,
        call: &Call,
        cursor: &Cursor,
        status: &Status,
    ) -> Result<Bytes, Problem> {
        call.check_login()?;
        if !self.is_empty() {
            call.quota(QuotaKey::Consume).charge(self.bytes.len());
        }
        match self.format {
            Format::Json => {
                _ = write!(self.bytes, r#"],"cursor":"{cursor}","#);
                // Without its opening brace, the status continues the object.
                self.bytes.extend_from_slice(&encode(status)[1..]);
                self.bytes.push(b'\n');
            }
            // An event without data only tells the client where to resume.
            Format::Events if self.is_empty() => _ = write!(self.bytes, "id: {cursor}\n\n"),
            Format::Events => {}
        }
        Ok(budget::hold(self.bytes, self.memory))
    }
}
