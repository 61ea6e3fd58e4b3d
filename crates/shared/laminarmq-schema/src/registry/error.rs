//! Why the registry rejects a request. Clients look for the words with which the messages of
//! Confluent's registry start, so these start alike.

use super::state::Which;
use crate::limits::{NAME_BYTES_MAX, VERSIONS_MAX};
use crate::{SchemaId, TooComplex, TooManyReferences};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("Subject '{0}' not found.")]
    UnknownSubject(String),
    #[error("Version {0} not found.")]
    UnknownVersion(Which),
    #[error("Schema not found")]
    UnknownSchema,
    #[error("Schema {0} not found")]
    UnknownId(SchemaId),
    #[error("the subject is deleted already; add permanent=true to remove it")]
    SubjectDeleted,
    #[error("the subject must be deleted without permanent=true first")]
    SubjectNotDeleted,
    #[error("the version is deleted already; add permanent=true to remove it")]
    VersionDeleted,
    #[error("the version must be deleted without permanent=true first")]
    VersionNotDeleted,
    #[error("the subject has no compatibility level of its own; add defaultToGlobal=true")]
    NoCompatibility,
    #[error("the subject has no mode of its own; add defaultToGlobal=true")]
    NoMode,
    #[error(
        "Schema being registered is incompatible with an earlier schema: {}. \
         Change the schema, or the compatibility level of the subject",
        .0.join("; ")
    )]
    Incompatible(Vec<String>),
    #[error("Invalid schema: {0}")]
    InvalidSchema(String),
    #[error(
        "The specified version '{0}' is not a valid version id. \
         It must be a number from 1 to 2147483647, or \"latest\""
    )]
    InvalidVersion(String),
    #[error("{0}")]
    InvalidSetting(String),
    #[error(
        "Invalid compatibility level: it must be NONE, or BACKWARD, FORWARD or FULL with or without _TRANSITIVE"
    )]
    InvalidCompatibility,
    #[error("Invalid mode: it must be READWRITE, READONLY, READONLY_OVERRIDE or IMPORT")]
    InvalidMode,
    #[error(
        "Invalid subject: it must have 1 to {NAME_BYTES_MAX} bytes, no control characters, and no context"
    )]
    InvalidSubject,
    #[error("{0}")]
    NotPermitted(&'static str),
    #[error(
        "the subject has {VERSIONS_MAX} versions, or no higher number for one; delete some permanently"
    )]
    TooManyVersions,
    #[error("the schema with the id {0} refers to it; delete that first")]
    Referenced(u32),
    #[error(
        "the id {0} belongs to another schema, or has belonged to one; import into an empty registry"
    )]
    IdInUse(u32),
    #[error(
        "the schemas fill their share of the memory; delete some permanently, or raise --memory on all nodes"
    )]
    Full,
}

impl From<TooComplex> for Error {
    fn from(error: TooComplex) -> Self {
        Self::InvalidSchema(error.to_string())
    }
}

impl From<TooManyReferences> for Error {
    fn from(error: TooManyReferences) -> Self {
        Self::InvalidSchema(error.to_string())
    }
}
