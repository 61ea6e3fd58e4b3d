//! Says why S3 has refused a request.

use super::issuer::IssuerError;
use super::xml::text_of;
use crate::limits::REASON_CHARACTERS_MAX;
use crate::location::Location;
use laminarmq_backup::StoreError;
use std::error::Error;

const CREDENTIALS: &str = "the credentials are wrong or have expired; check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN";

/// By the codes of S3.
const CAUSES: [(&str, &str); 6] = [
    (
        "NoSuchBucket",
        "the bucket does not exist; create it, or check its name and AWS_ENDPOINT_URL",
    ),
    ("InvalidAccessKeyId", CREDENTIALS),
    ("SignatureDoesNotMatch", CREDENTIALS),
    ("ExpiredToken", CREDENTIALS),
    (
        "RequestTimeTooSkewed",
        "the clock of this machine differs from that of the store; correct it",
    ),
    (
        "InvalidObjectState",
        "the object is archived; retrieve it, and check the lifecycle rules of the bucket",
    ),
];

const WRONG_REGION_CODES: [&str; 5] = [
    "AuthorizationHeaderMalformed",
    "IllegalLocationConstraintException",
    "InvalidRegion",
    "PermanentRedirect",
    "TemporaryRedirect",
];

/// Those of Ceph and others, of MinIO, and of Backblaze.
const FULL_CODES: [&str; 5] = [
    "QuotaExceeded",
    "InsufficientStorage",
    "XMinioAdminBucketQuotaExceeded",
    "XMinioStorageFull",
    "storage_cap_exceeded",
];

/// They have the status 400, and mean that one request has not arrived intact.
const TRANSFER_CODES: [&str; 5] = [
    "BadDigest",
    "IncompleteBody",
    "RequestTimeout",
    "XAmzContentChecksumMismatch",
    "XAmzContentSHA256Mismatch",
];

/// MinIO reports a drive that fills during an upload as an internal error, with one of these texts in its message.
const FULL_MESSAGES: [&str; 4] = [
    "no space left on device",
    "disk quota exceeded",
    "disk path full",
    "drive path full",
];

/// MinIO also has these codes for such a drive, with nothing to tell it from their other causes.
const POSSIBLY_FULL_CODES: [&str; 2] = ["IncompleteBody", "SlowDownWrite"];

pub(super) enum Refusal {
    /// The innermost message of an error. The others have names and durations, so the same failure would look like a new one each time.
    OfStore(String),
    /// The store was not asked.
    OfIssuer(IssuerError),
}

impl Refusal {
    pub(super) fn of(error: &object_store::Error) -> Self {
        let chain = std::iter::successors(Some(error as &dyn Error), |error| (*error).source());
        let innermost = chain.last().unwrap_or(error);
        match innermost.downcast_ref::<IssuerError>() {
            Some(error) => Self::OfIssuer(error.clone()),
            None => Self::OfStore(innermost.to_string()),
        }
    }

    /// What the store has said, or why it has not responded.
    fn text(&self) -> &str {
        match self {
            Self::OfStore(text) => text,
            Self::OfIssuer(_) => "",
        }
    }

    pub(super) fn code(&self) -> Option<&str> {
        text_of(self.text(), "Code")
    }

    fn is_store_full(&self) -> bool {
        let code = self.code().unwrap_or_default();
        let message = text_of(self.text(), "Message").unwrap_or_default();
        FULL_CODES.contains(&code)
            || self.has_status("507 Insufficient")
            || (code == "InternalError" && FULL_MESSAGES.iter().any(|text| message.contains(text)))
    }

    /// No variant of the error has the status. `status` is its number and the first word of its name.
    pub(super) fn has_status(&self, status: &str) -> bool {
        self.before_body().contains(status)
    }

    /// Whether the store may lack an optional feature that the request has used.
    pub(super) fn may_lack_feature(&self) -> bool {
        if self
            .code()
            .is_some_and(|code| TRANSFER_CODES.contains(&code))
        {
            return false;
        }
        let is_unknown_path = self.has_status("404 Not") && self.code().is_none();
        is_unknown_path
            || ["400 Bad", "405 Method", "501 Not"]
                .iter()
                .any(|status| self.has_status(status))
    }

    fn before_body(&self) -> &str {
        self.text().split('<').next().unwrap_or_default()
    }

    /// `action` completes "cannot ... LOCATION". Of a response, only the code and the message are shown: the rest may repeat a token.
    pub(super) fn explain(&self, action: &str, location: &Location) -> StoreError {
        if let Self::OfIssuer(error) = self {
            // It says nothing about the objects of the store.
            return StoreError::Transient(format!("the backup has no valid credentials: {error}"));
        }
        let code = self.code().unwrap_or_default();
        let said = code_and_message(self.text());
        let because = |cause: &str| format!("cannot {action} {location} ({said}): {cause}");
        if let Some((_, cause)) = CAUSES.iter().find(|(known, _)| *known == code) {
            return StoreError::Permanent(because(cause));
        }
        if code == "AccessDenied" {
            return StoreError::Denied(because(
                "access is denied; check the credentials, and the policy of the bucket",
            ));
        }
        if WRONG_REGION_CODES.contains(&code) {
            return StoreError::Permanent(because(
                &match text_of(self.text(), "Region").map(shown) {
                    Some(region) => {
                        format!("the bucket is in the region {region}; set AWS_REGION to that")
                    }
                    None => "the bucket may be in another region; check AWS_REGION".to_owned(),
                },
            ));
        }
        if self.is_store_full() {
            return StoreError::Full(because(
                "the store is full; give it more space, or lower backup-retention",
            ));
        }
        if POSSIBLY_FULL_CODES.contains(&code) {
            return StoreError::Transient(because(
                "the store may be full; check its free space, its drives and the network",
            ));
        }
        if self.has_status("413 ") {
            return StoreError::Permanent(format!(
                "cannot {action} {location}: the store or a proxy rejects large objects; raise its limit to 16 MiB, or wait for smaller ones"
            ));
        }
        // A transient error that persists would make the object count as damaged.
        if self.has_status("404 Not") && code.is_empty() {
            return StoreError::Permanent(format!(
                "cannot {action} {location}: {}; check the endpoint, and any proxy in front of the store",
                shown(self.before_body())
            ));
        }
        if code == "NotImplemented" {
            return StoreError::Permanent(because(
                "a backup needs lists of version 2, ranges and conditional writes (If-None-Match); see `laminarmq backup check`",
            ));
        }
        StoreError::Transient(format!(
            "cannot {action} {location}: {}{said}",
            shown(self.before_body())
        ))
    }
}

/// Those of an error in XML. Empty if it has neither.
pub(super) fn code_and_message(xml: &str) -> String {
    let code = text_of(xml, "Code").unwrap_or_default();
    let message = text_of(xml, "Message").filter(|message| !message.is_empty());
    shown(&message.map_or(code.to_owned(), |message| format!("{code}: {message}")))
}

pub(super) fn shown(text: &str) -> String {
    let entities = [
        ("&#39;", "'"),
        ("&apos;", "'"),
        ("&#34;", "\""),
        ("&quot;", "\""),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];
    let text = entities
        .iter()
        .fold(text.to_owned(), |text, (entity, character)| {
            text.replace(entity, character)
        });
    let characters = text.chars().filter(|character| !character.is_control());
    characters.take(REASON_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_has_the_message_of_the_store_and_not_its_other_fields() {
        let explain = |fields: &str| {
            let refusal = Refusal::OfStore(format!(
                "400 Bad Request: <Error>{fields}<Token-0>secret</Token-0></Error>"
            ));
            refusal.explain("write to", &"s3://b".parse().unwrap())
        };
        let unknown = explain("<Code>Odd</Code><Message>it&#39;s\u{1b} odd</Message>");
        assert_eq!(
            unknown,
            StoreError::Transient(
                "cannot write to s3://b: 400 Bad Request: Odd: it's odd".to_owned()
            )
        );
        let region = explain("<Code>PermanentRedirect</Code><Region>eu-west-3</Region>");
        assert!(matches!(region, StoreError::Permanent(text) if text.contains("region eu-west-3")));
        assert!(matches!(
            explain("<Code>QuotaExceeded</Code>"),
            StoreError::Full(_)
        ));
        let internal = |cause: &str| {
            explain(&format!(
                "<Code>InternalError</Code><Message>cause({cause})</Message>"
            ))
        };
        assert!(matches!(
            internal("write part.1: no space left on device"),
            StoreError::Full(_)
        ));
        assert!(matches!(internal("timeout"), StoreError::Transient(_)));
        let incomplete = explain("<Code>IncompleteBody</Code>");
        assert!(matches!(incomplete, StoreError::Transient(text) if text.contains("may be full")));
    }
}
