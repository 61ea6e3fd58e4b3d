//! Primitives of the protocol: readers, writers, and types that the standard library does not have.

mod float;
pub mod reader;
mod records;
mod secret;
mod uuid;
pub mod varint;
pub mod writer;

pub use float::Float64;
pub use records::Records;
pub use secret::SecretBytes;
pub use uuid::{NoUuid, Uuid};
