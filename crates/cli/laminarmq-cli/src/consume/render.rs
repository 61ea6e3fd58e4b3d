//! Renders records into an output buffer of limited size.

use laminarmq_client::{ClientError, Delivery};
use laminarmq_kafka::batch::Record;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::print::format::{Fields, Format, Printable};
use laminarmq_text::print::json;

use super::ConsumeArgs;
use super::decoding::Decoding;

/// Size at which the output buffer is written.
const OUTPUT_BYTES: usize = 64 * 1024;

/// Result of [`Renderer::fill`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Filled {
    /// The buffer is full, and there are more records.
    Full,
    /// There are no more records.
    Done,
    /// The requested number of records was rendered.
    Enough,
}

/// Renders records in the requested format.
#[derive(Debug)]
pub(super) struct Renderer<'a> {
    topic: &'a str,
    pub(super) decoding: &'a Decoding,
    /// `None`: JSON.
    format: Option<Format>,
    fields: Fields,
    count_max: Option<u64>,
    /// Rendered output that was not written yet.
    pub(super) buffer: Vec<u8>,
    /// For each record of the last [`Self::fill`], the length of the buffer after it, and the next offset.
    pub(super) ends: Vec<(usize, i64)>,
    /// The number of records that were rendered.
    pub(super) count: u64,
}

impl<'a> Renderer<'a> {
    /// `terminal`: the output is a terminal.
    pub(super) fn new(args: &'a ConsumeArgs, terminal: bool) -> Self {
        let format = match (&args.format, args.json.json) {
            (Some(format), _) => Some(format.clone()),
            (None, false) => Some(Format::default()),
            (None, true) => None,
        };
        let null = args.null.as_deref().unwrap_or_default();
        Self {
            topic: &args.topic,
            decoding: &args.decoding,
            format: format.map(|format| format.with_null(null)),
            fields: if terminal && !args.raw {
                Fields::Escaped
            } else {
                Fields::Raw
            },
            count_max: args.num,
            buffer: Vec::with_capacity(2 * OUTPUT_BYTES),
            ends: Vec::new(),
            count: 0,
        }
    }

    /// Renders `records` of a partition until the buffer is full. Output rendered before an error
    /// stays in the buffer.
    pub(super) fn fill(
        &mut self,
        partition: i32,
        records: &mut impl Iterator<Item = Result<Record, ClientError>>,
    ) -> Result<Filled, ClientError> {
        self.ends.clear();
        while self.count_max != Some(self.count) {
            if self.buffer.len() >= OUTPUT_BYTES {
                return Ok(Filled::Full);
            }
            let Some(record) = records.next().transpose()? else {
                return Ok(Filled::Done);
            };
            self.record(partition, &record);
            self.ends.push((self.buffer.len(), record.offset + 1));
            self.count += 1;
        }
        Ok(Filled::Enough)
    }

    /// Prints the records of `delivery` that `is_wanted` selects. Returns false when no more are needed.
    pub(super) fn print(
        &mut self,
        delivery: &Delivery,
        mut is_wanted: impl FnMut(&Record) -> bool,
        out: &mut Out,
    ) -> Result<bool, Failure> {
        let records = self.decoding.records(delivery);
        let mut records = records.filter(|record| record.as_ref().map_or(true, &mut is_wanted));
        loop {
            let filled = self.fill(delivery.partition, &mut records);
            out.bytes(&self.buffer)?;
            self.buffer.clear();
            match filled? {
                Filled::Full => {}
                Filled::Done => return out.flush().map(|()| true),
                Filled::Enough => return out.flush().map(|()| false),
            }
        }
    }

    /// Renders a single record.
    pub(super) fn render(&mut self, partition: i32, record: &Record) -> Vec<u8> {
        self.record(partition, record);
        std::mem::take(&mut self.buffer)
    }

    fn record(&mut self, partition: i32, record: &Record) {
        let headers: Vec<_> = record
            .headers
            .iter()
            .map(|header| (header.key_text().into_owned(), header.value.clone()))
            .collect();
        let printable = Printable {
            topic: self.topic,
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
        };
        match &self.format {
            Some(format) => format.render(&printable, self.fields, &mut self.buffer),
            None => json::render(&printable, self.fields, &mut self.buffer),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn args(num: Option<u64>) -> ConsumeArgs {
        use clap::{Args as _, FromArgMatches as _};
        let command = ConsumeArgs::augment_args(clap::Command::new("consume"));
        let mut typed = vec![String::from("consume"), String::from("t")];
        typed.extend(num.map(|num| format!("-n{num}")));
        let matches = command.try_get_matches_from(typed).expect("good flags");
        ConsumeArgs::from_arg_matches(&matches).expect("good flags")
    }

    fn records(count: i64) -> impl Iterator<Item = Result<Record, ClientError>> {
        let kib = Bytes::from(vec![b'x'; 1023]);
        (0..count).map(move |offset| {
            Ok(Record {
                offset,
                timestamp: 0,
                key: None,
                value: Some(kib.clone()),
                headers: Vec::new(),
            })
        })
    }

    #[test]
    fn output_comes_in_pieces() {
        let args = args(None);
        let mut renderer = Renderer::new(&args, false);
        let records = &mut records(100);
        assert_eq!(renderer.fill(0, records).ok(), Some(Filled::Full));
        assert_eq!(renderer.ends.last(), Some(&(OUTPUT_BYTES, 64)));
        renderer.buffer.clear();
        assert_eq!(renderer.fill(0, records).ok(), Some(Filled::Done));
        assert_eq!(renderer.ends.last(), Some(&(36 * 1024, 100)));
    }

    #[test]
    fn enough_is_enough_over_several_deliveries() {
        let args = args(Some(5));
        let mut renderer = Renderer::new(&args, false);
        assert_eq!(renderer.fill(0, &mut records(3)).ok(), Some(Filled::Done));
        assert_eq!(renderer.fill(1, &mut records(3)).ok(), Some(Filled::Enough));
        assert_eq!(renderer.ends, [(4 * 1024, 1), (5 * 1024, 2)]);
        assert_eq!(renderer.fill(1, &mut records(3)).ok(), Some(Filled::Enough));
        assert_eq!(renderer.buffer.len(), 5 * 1024);
    }

    #[test]
    fn records_before_an_error_are_kept() {
        let args = args(None);
        let mut renderer = Renderer::new(&args, false);
        let error = ClientError::NoSuchGroup(String::new());
        let mut records = records(2).chain([Err(error)]);
        renderer.fill(0, &mut records).expect_err("the third");
        assert_eq!(renderer.ends, [(1024, 1), (2 * 1024, 2)]);
    }
}
