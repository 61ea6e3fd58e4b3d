//! The field `compression` of an export, which other readers ignore. It is the last field of a record whose codec
//! differs from the one that was named before. An import compresses this record and all later ones with it.

use laminarmq_kafka::batch::Compression;

const START: &str = ",\"compression\":\"";

/// Adds the field to the object that `lines` ends with.
pub(crate) fn add_to_line(codec: Compression, lines: &mut Vec<u8>) {
    super::add_field("compression", &codec.name(), lines);
}

/// The codec that a line names.
pub(crate) fn of_line(line: &[u8]) -> Option<Compression> {
    let line = line.trim_ascii_end().strip_suffix(b"\"}")?;
    Compression::ALL.into_iter().find(|codec| {
        let before = line.strip_suffix(codec.name().as_bytes());
        before.is_some_and(|before| before.ends_with(START.as_bytes()))
    })
}
