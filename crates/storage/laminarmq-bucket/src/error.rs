//! Says why a store cannot be opened, or has refused a request.

use crate::limits::{KEY_CHARACTERS_MIN, REASON_CHARACTERS_MAX};
use crate::location::Location;
use laminarmq_backup::StoreError;
use laminarmq_security::SecretFileError;
use std::error::Error;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("--backup-key-file: {0}")]
    KeyFile(#[from] SecretFileError),
    #[error(
        "the key of --backup-key-file needs at least {KEY_CHARACTERS_MIN} random characters; `openssl rand -hex 32` prints one"
    )]
    ShortKey,
    #[error(
        "the backup has no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_METADATA_ENDPOINT for the role of this machine"
    )]
    NoCredentials,
    #[error(
        "AWS_ENDPOINT_URL must begin with https:// and have no login; http:// needs AWS_ALLOW_HTTP=true"
    )]
    Endpoint,
    #[error("the variable {0} has characters that are not allowed; check for quotes and line ends")]
    Variable(String),
    #[error("cannot set up the store of the backup: {0}")]
    Other(String),
}

const CREDENTIALS: &str = "the credentials are wrong or have expired; check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN";
const REGION: &str = "the bucket is in another region; check AWS_REGION";

/// By the codes of S3.
const CAUSES: [(&str, &str); 9] = [
    (
        "NoSuchBucket",
        "the bucket does not exist; create it, or check its name and AWS_ENDPOINT_URL",
    ),
    ("InvalidAccessKeyId", CREDENTIALS),
    ("SignatureDoesNotMatch", CREDENTIALS),
    ("ExpiredToken", CREDENTIALS),
    (
        "AccessDenied",
        "access is denied; check the credentials, and the policy of the bucket",
    ),
    ("AuthorizationHeaderMalformed", REGION),
    ("PermanentRedirect", REGION),
    (
        "RequestTimeTooSkewed",
        "the clock of this machine differs from that of the store; correct it",
    ),
    (
        "InvalidObjectState",
        "the object is archived; retrieve it, and check the lifecycle rules of the bucket",
    ),
];

/// The innermost message. The others have names and durations, so the same failure would look like a new one each time.
pub(crate) fn reason(error: &object_store::Error) -> String {
    let chain = std::iter::successors(Some(error as &dyn Error), |it| (*it).source());
    chain.last().map(ToString::to_string).unwrap_or_default()
}

/// The code in an error response of S3.
pub(crate) fn code(reason: &str) -> Option<&str> {
    Some(reason.split_once("<Code>")?.1.split_once('<')?.0)
}

pub(crate) fn explain(
    action: &str,
    location: &Location,
    error: &object_store::Error,
) -> StoreError {
    let reason = reason(error);
    let code = code(&reason);
    if let Some((code, cause)) = CAUSES.iter().find(|(known, _)| Some(*known) == code) {
        return StoreError::Permanent(format!("cannot {action} {location} ({code}): {cause}"));
    }
    // The rest of a response may repeat the request, with its token.
    let start = reason.split('<').next().unwrap_or_default();
    let shown = start
        .chars()
        .chain(code.unwrap_or_default().chars())
        .filter(|it| !it.is_control());
    StoreError::Transient(format!(
        "cannot {action} {location}: {}",
        String::from_iter(shown.take(REASON_CHARACTERS_MAX))
    ))
}
