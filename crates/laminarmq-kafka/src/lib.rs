//! The Kafka wire protocol without I/O: frames, messages and record batches.
//!
//! Invariants:
//! - A decoder never panics, whatever the input, and never allocates more than a constant factor times
//!   the input size. In addition, the array elements of one message are limited by the budget of the
//!   [`Reader`].
//! - A request is decoded completely or not at all. Bytes after its last field are ignored, as in Kafka.
//! - Record batches are never copied: decoded values are slices of the frame, and encoded frames are
//!   lists of buffers that reference them.
//!
//! [`api`] has the table of APIs and version ranges, [`messages`] the schemas. A broker uses
//! [`RequestHeader::decode`], [`AnyRequest::decode`] and [`encode_response`]; a client uses
//! [`encode_request`] and [`decode_response`]. [`frame`] decodes the length field before both.
//! [`single_produce`] is a fast path for the most frequent request.

pub mod api;
pub mod api_key;
pub mod batch;
pub mod error_code;
pub mod frame;
#[cfg(feature = "test-util")]
pub mod generate;
pub mod header;
pub mod messages;
pub mod partitioner;
pub mod primitives;
pub mod schema;
pub mod single_produce;

pub use api::{AnyRequest, AnyResponse, ApiRange, supported_apis};
pub use api_key::ApiKey;
pub use error_code::ErrorCode;
pub use frame::{decode_response, encode_request, encode_response};
pub use header::{RequestHeader, ResponseHeader};
pub use primitives::reader::{DecodeError, DecodeReason, Extent, Reader};
pub use primitives::writer::{EncodeError, EncodeReason, Writer};
pub use primitives::{Float64, NoUuid, Records, SecretBytes, Uuid};
pub use schema::{Message, Request, Versions};
