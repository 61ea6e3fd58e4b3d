//! The latest read at the end of a stream, so that any number of readers who follow it need one read of the files.

use std::sync::{Arc, Mutex};

use super::error::Error;
use super::process::lock;
use super::view::View;
use crate::record::Record;
use crate::stored::Cursor;

/// Each reader holds it. Only the task that reads locks it.
#[derive(Default)]
pub(super) struct Tail(Mutex<Option<Window>>);

/// All records from `first` to before `after`.
struct Window {
    first: u64,
    records: Vec<Record>,
    after: Cursor,
}

impl Tail {
    /// Reads about one window of the durable records below `end`, and moves the cursor past them.
    pub(super) fn read(
        self: &Arc<Self>,
        view: &View,
        cursor: &mut Cursor,
        end: u64,
    ) -> Result<Vec<Record>, Error> {
        let first = cursor.next;
        view.check_readable(first)?;
        let mut latest = lock(&self.0);
        if let Some(window) = &*latest
            && (window.first..window.after.next).contains(&first)
            && window.after.next <= end
        {
            *cursor = window.after;
            let skipped = (window.records).partition_point(|record| record.index < first);
            return Ok(window.records[skipped..].to_vec());
        }
        *cursor = view.place(*cursor)?;
        let records = cursor.read(&view.log, end.min(view.bounds.end), view.value_bytes_max)?;
        // The reader and its job hold the tail.
        let has_other_readers = Arc::strong_count(self) > 2;
        if cursor.next == view.bounds.end {
            *latest = has_other_readers.then(|| Window {
                first,
                records: records.clone(),
                after: *cursor,
            });
        }
        Ok(records)
    }
}
