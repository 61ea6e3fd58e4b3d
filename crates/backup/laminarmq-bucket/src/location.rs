//! The URL of a backup.

use crate::limits::LOCATION_BYTES_MAX;
use percent_encoding::percent_decode_str;
use std::fmt;
use std::path::{Component, PathBuf};
use std::str::FromStr;

/// Different spellings of one location are displayed alike.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    S3 { bucket: String, prefix: String },
    Directory(PathBuf),
}

impl FromStr for Location {
    /// It does not repeat the text, which may have a password.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if text.len() > LOCATION_BYTES_MAX || text.contains(char::is_control) {
            return Err(
                "the location of a backup has at most 900 bytes, and no control characters",
            );
        }
        let Some((scheme, rest)) = text.split_once("://") else {
            return directory(text.strip_prefix("file:").unwrap_or(text));
        };
        match scheme.to_ascii_lowercase().as_str() {
            "s3" | "s3a" => s3(rest),
            "file" => directory(
                &percent_decode_str(rest.strip_prefix("localhost").unwrap_or(rest))
                    .decode_utf8_lossy(),
            ),
            "http" | "https" => Err(
                "the location of a backup is s3://BUCKET/PREFIX; the variable AWS_ENDPOINT_URL names its server",
            ),
            _ => Err("only s3://BUCKET/PREFIX and file:///DIRECTORY are supported for backups"),
        }
    }
}

fn directory(text: &str) -> Result<Location, &'static str> {
    let path = PathBuf::from(text);
    if !path.is_absolute() || path.components().any(|it| it == Component::ParentDir) {
        return Err(
            "the location of a backup is s3://BUCKET/PREFIX, or file:///DIRECTORY with an absolute path and without `..`",
        );
    }
    Ok(Location::Directory(path.components().collect()))
}

fn s3(text: &str) -> Result<Location, &'static str> {
    let (bucket, prefix) = text.split_once('/').unwrap_or((text, ""));
    let is_name = |it: char| it.is_ascii_alphanumeric() || ".-_".contains(it);
    if bucket.is_empty() || !bucket.chars().all(is_name) || prefix.contains('?') {
        return Err(
            "s3://BUCKET/PREFIX has no login, port or options; the variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, \
                    AWS_ENDPOINT_URL and AWS_REGION have those",
        );
    }
    let parts = Vec::from_iter(prefix.split('/').filter(|it| !it.is_empty()));
    Ok(Location::S3 {
        bucket: bucket.to_owned(),
        prefix: parts.join("/"),
    })
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::S3 { bucket, prefix } if prefix.is_empty() => write!(f, "s3://{bucket}"),
            Self::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
            Self::Directory(path) => {
                write!(f, "file://{}", path.to_string_lossy().replace('%', "%25"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_a_location_are_equal() {
        for (typed, clean) in [
            (" S3://b//a/c/\r", "s3://b/a/c"),
            ("s3://b/", "s3://b"),
            ("/mnt/./my backup/", "file:///mnt/my backup"),
            ("file://localhost/mnt/my%20backup", "file:///mnt/my backup"),
            ("/mnt/50%20", "file:///mnt/50%2520"),
        ] {
            let location: Location = typed.parse().unwrap();
            assert_eq!(location.to_string(), clean);
            assert_eq!(clean.parse(), Ok(location));
        }
        for wrong in [
            "",
            "backup",
            "file://mnt/backup",
            "s3://",
            "s3://user:secret@b",
            "s3://b/a?region=x",
            "gs://b",
        ] {
            assert!(wrong.parse::<Location>().is_err(), "{wrong}");
        }
    }
}
