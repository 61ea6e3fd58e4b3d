//! Documents are JSON in one frame of Zstandard. Points, indexes and the messages between nodes are such.

use crate::limits::DOCUMENT_BYTES_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, BufReader, BufWriter, Read};

const COMPRESSION_LEVEL: i32 = 1;

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let write = || -> io::Result<Vec<u8>> {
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
