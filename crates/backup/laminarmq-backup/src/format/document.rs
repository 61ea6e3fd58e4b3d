//! Documents are JSON in one frame of Zstandard. Points, indexes and the messages between nodes are such.

use crate::limits::DOCUMENT_BYTES_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, BufReader, BufWriter, Read};

const COMPRESSION_LEVEL: i32 = 1;

/// Up to this size in bytes, a document is compressed at once. The encoder of a stream would first set up a megabyte.
const SHORT_BYTES_MAX: usize = 4096;

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let write = || -> io::Result<Vec<u8>> {
        let mut short = io::Cursor::new([0; SHORT_BYTES_MAX]);
        if serde_json::to_writer(&mut short, value).is_ok() {
            let length = usize::try_from(short.position()).expect("it is short");
            return zstd::bulk::compress(&short.get_ref()[..length], COMPRESSION_LEVEL);
        }
        let mut out = BufWriter::new(zstd::Encoder::new(Vec::new(), COMPRESSION_LEVEL)?);
        serde_json::to_writer(&mut out, value)?;
        out.into_inner()?.finish()
    };
    write().expect("plain data is written to memory")
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let json = zstd::Decoder::with_buffer(bytes)
        .ok()?
        .take(DOCUMENT_BYTES_MAX);
    serde_json::from_reader(BufReader::new(json)).ok()
}
