mod early_responses;
mod files;
mod handshakes;
mod trust;
mod users;

use super::testing::Issued;
use super::{Content, Identity, TlsError};

/// The start of 2026.
const NOW: i64 = 1_767_225_600;

fn content(bytes: impl AsRef<[u8]>) -> Content {
    Content::new("FILE", bytes.as_ref())
}

fn load(cert: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Result<Identity, TlsError> {
    Identity::new(&content(cert), &content(key), NOW)
}

fn identity(issued: &Issued) -> Identity {
    load(&issued.cert, &issued.key).unwrap()
}

#[track_caller]
fn assert_says<T: std::fmt::Debug>(result: Result<T, TlsError>, words: &str) {
    let error = result.expect_err(words).to_string();
    assert!(error.contains(words), "{words:?} is not in: {error}");
}
