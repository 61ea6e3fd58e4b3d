//! The fuzz targets: one module per target, each with a `check` that accepts any bytes and panics on a
//! violation, and `seeds` to start from.
//!
//! - No input causes a panic, or more allocations than its size justifies.
//! - Accepted input is checked by independent code: a model of the framing, a reader of stores that shares no
//!   code with the log, and a second decoding after encoding.
//! - CRCs do not stop the fuzzer: if the first byte of an input says so, they are corrected before the bytes
//!   are read.

pub mod batch;
pub mod canary;
pub mod credentials;
pub mod frames;
pub mod index_image;
pub mod login_frames;
pub mod peer_frames;
pub mod raft_state;
pub mod request;
pub mod response;
pub mod schema_log;
pub mod schemas;
pub mod store;
pub mod store_image;

mod chunks;
mod codec;
mod memory;

/// The targets with seeds, and their names.
pub const SEEDS: [(&str, fn() -> Vec<Vec<u8>>); 14] = [
    ("batch", batch::seeds),
    ("credentials", credentials::seeds),
    ("frames", frames::seeds),
    ("index_image", index_image::seeds),
    ("login_frames", login_frames::seeds),
    ("peer_frames", peer_frames::seeds),
    ("raft_state", raft_state::seeds),
    ("request", request::seeds),
    ("response", response::seeds),
    ("avro", schemas::avro_seeds),
    ("protobuf", schemas::protobuf_seeds),
    ("json_schema", schemas::json_schema_seeds),
    ("schema_log", schema_log::seeds),
    ("store_image", store_image::seeds),
];
