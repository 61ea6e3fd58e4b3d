//! Converts records that were read into records to write, without changes. Each step borrows from
//! the previous one.

use std::borrow::Cow;

use laminarmq_kafka::batch::{NewRecord, Record};

/// A header to write: its name and its value.
type Header<'a> = (&'a str, Option<&'a [u8]>);

pub fn header_names(record: &Record) -> Vec<Cow<'_, str>> {
    let headers = record.headers.iter();
    headers.map(|header| header.key_text()).collect()
}

/// The headers of `record`, with the decoded `names`.
pub fn headers<'a>(record: &'a Record, names: &'a [Cow<'_, str>]) -> Vec<Header<'a>> {
    let values = record.headers.iter().map(|header| header.value.as_deref());
    names.iter().map(AsRef::as_ref).zip(values).collect()
}

/// The record with these headers.
pub fn record<'a>(record: &'a Record, headers: &'a [Header<'a>]) -> NewRecord<'a> {
    NewRecord {
        timestamp: record.timestamp,
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers,
    }
}
