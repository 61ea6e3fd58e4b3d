//! Record batches, format v2 (magic 2): the unit that producers send, logs store and consumers receive.
//!
//! Invariants
//!
//! - A [`CheckedBatch`] is exactly one batch whose framing, CRC and records have all been validated. There
//!   is no other way to create one, so consumers can decode every stored batch.
//! - Bytes after the header ([`HEAD_BYTES`]) are shared and never change. The header is small, is copied,
//!   and contains all fields that a broker sets.
//! - Decoding never panics, and allocates memory in proportion to the received bytes: sizes that a sender
//!   declares are checked, but never allocated in advance.
//!
//! ```text
//! validate(bytes) -> CheckedBatch -> head(base_offset, leader_epoch) + body()     a broker
//! batches(bytes)  -> Batch -> records(limits) -> Record                           a consumer
//! BatchBuilder    -> push(record)... -> build() -> bytes                          a producer
//! retain_records(bytes, predicate) -> bytes                                       log compaction
//! ```

mod aborts;
mod builder;
mod compression;
mod error;
mod filter;
mod header;
mod input;
mod marker;
mod record;
mod records;
mod unpacked;
mod validate;

pub use aborts::AbortFilter;
pub use builder::{BatchBuilder, NewRecord, ProducerStamp, PushError};
pub use compression::{Compression, UnknownCompression};
pub use error::{BatchError, CompressedFault, RecordFault};
pub use filter::{RecordKey, remove_delete_horizon, retain_records, retain_records_in, visit_keys};
pub use header::{
    Attributes, BatchHeader, CRC_COVERS_FROM, HEAD_BYTES, Head, NO_PRODUCER_ID, NO_SEQUENCE,
    NO_TIMESTAMP, set_base_offset_and_epoch, verify,
};
pub use marker::{Marker, Outcome};
#[doc(hidden)]
pub use records::Skipped;
pub use records::{
    Batch, Batches, HEADERS_MAX, Header, OMITTED_HEADERS_KEY, Record, Records, batches, records,
};
#[doc(hidden)]
pub use unpacked::Unpacked;
pub use validate::{BatchLimits, CheckedBatch, validate, validate_transactional};
