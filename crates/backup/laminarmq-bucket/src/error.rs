//! Says why a store cannot be opened.

use crate::limits::KEY_CHARACTERS_MIN;
use laminarmq_security::SecretFileError;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("--backup-key-file: {0}")]
    KeyFile(#[from] SecretFileError),
    #[error(
        "each key of --backup-key-file needs at least {KEY_CHARACTERS_MIN} random characters; `openssl rand -hex 32` prints one"
    )]
    ShortKey,
    #[error(
        "the backup has no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_METADATA_ENDPOINT for the role of this machine"
    )]
    NoCredentials,
    #[error("{0} must begin with https:// and have no login; http:// needs AWS_ALLOW_HTTP=true")]
    Endpoint(&'static str),
    #[error(
        "AWS_CONTAINER_CREDENTIALS_FULL_URI needs TLS beyond loopback addresses and the agents of ECS and EKS; \
         make it begin with https://, without a login"
    )]
    ContainerEndpoint,
    #[error("the variable {0} has characters that are not allowed; check for quotes and line ends")]
    Variable(String),
    #[error("cannot set up the store of the backup: {0}")]
    Other(String),
}
