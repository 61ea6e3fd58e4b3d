//! Schemas of records, and the state of the registry that stores them. Nothing here opens a file or a socket, whatever a schema
//! refers to. This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

mod avro;
mod cells;
mod comparison;
mod definition;
mod json_schema;
mod json_text;
pub mod limits;
mod notes;
mod protobuf;
pub mod registry;
mod schema;
mod wire;

pub use avro::TopLevelBytes;
pub use cells::{DecimalMark, Notation};
pub use comparison::{Budget, TooComplex};
pub use definition::{Definition, Fingerprint, Format, Reference, Source, TooManyReferences};
pub use schema::{Choices, Encoder, Schema};
pub use wire::{Part, SchemaId};
