//! The small JSON files: their checksum, and the difference between a corrupt file and one of another version.
//!
//! The checksum is the last field, and covers the bytes before it. A file without it is valid.

use super::error::DataDirError;
use super::files;
use super::names::META_COPY;
use laminarmq::Crc32cHasher;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::hash::Hasher;
use std::path::Path;

/// The version of each of these files.
pub(super) const VERSION: u32 = 1;
/// What a flipped bit can make of the digit of [`VERSION`].
const FLIPPED_VERSIONS: [u32; 4] = [0, 3, 5, 9];

const CHECKSUM_FIELD: &str = ",\n  \"crc32c\": \"";

/// Parsed first, because the other fields depend on the version.
#[derive(Deserialize)]
struct VersionOnly {
    version: u32,
}

/// Whether the data directory keeps a copy of `meta.json`. Then it has the other files of feature level 6 too.
pub(super) fn has_meta_copy(root: &Path) -> bool {
    root.join(META_COPY).exists()
}

/// Encodes a struct.
pub(super) fn encode(value: &impl Serialize, with_checksum: bool) -> Vec<u8> {
    let text = serde_json::to_string_pretty(value).expect("plain fields always serialise");
    match text.strip_suffix("\n}").filter(|_| with_checksum) {
        Some(fields) => format!("{fields}{}", ending(fields.as_bytes())).into_bytes(),
        None => (text + "\n").into_bytes(),
    }
}

fn ending(fields: &[u8]) -> String {
    let mut hasher = Crc32cHasher::default();
    hasher.write(fields);
    format!("{CHECKSUM_FIELD}{:08x}\"\n}}\n", hasher.finish())
}

/// Replaces a file in the root of a data directory.
pub(super) fn write(root: &Path, name: &str, value: &impl Serialize) -> Result<(), DataDirError> {
    files::write_whole(root, name, &encode(value, true))
}

/// Whether the content matches its checksum. `None`: it has none.
pub(super) fn matches_checksum(content: &[u8]) -> Option<bool> {
    let (fields, end) = content.split_at(content.len().checked_sub(ending(&[]).len())?);
    end.starts_with(CHECKSUM_FIELD.as_bytes())
        .then(|| end == ending(fields).as_bytes())
}

/// Decodes the content of the file `path`.
pub(super) fn decode<T: DeserializeOwned>(path: &Path, content: &[u8]) -> Result<T, DataDirError> {
    let damaged = |reason: String| DataDirError::Damaged {
        path: path.to_owned(),
        reason,
    };
    let checksum = matches_checksum(content);
    if let Ok(VersionOnly { version }) = serde_json::from_slice(content)
        && version != VERSION
        && (checksum != Some(false) || !may_be_flipped(version))
    {
        return Err(DataDirError::OtherFormat {
            path: path.to_owned(),
            found: version,
            known: VERSION,
        });
    }
    if checksum == Some(false) {
        return Err(damaged("it does not match its checksum".to_owned()));
    }
    serde_json::from_slice(content).map_err(|error| damaged(error.to_string()))
}

/// Whether one flipped bit explains that a file has this version.
pub(super) fn may_be_flipped(version: u32) -> bool {
    FLIPPED_VERSIONS.contains(&version)
}

/// Reads a file. `None`: it does not exist.
pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, DataDirError> {
    let content = files::read_whole(path)?;
    content.map(|content| decode(path, &content)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Sample {
        version: u32,
        #[serde(default)]
        number: u32,
    }

    #[test]
    fn no_flipped_bit_changes_a_value_or_looks_like_another_version() {
        let (version, number) = (VERSION, 7);
        let (sample, path) = (Sample { version, number }, Path::new("sample"));
        let content = encode(&sample, true);
        assert_eq!(decode::<Sample>(path, &content).unwrap(), sample);
        for bit in 0..content.len() * 8 {
            let mut flipped = content.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            match decode::<Sample>(path, &flipped) {
                Ok(read) => assert_eq!(read, sample),
                Err(error) => assert!(matches!(error, DataDirError::Damaged { .. }), "{error}"),
            }
        }
    }

    #[test]
    fn newer_version_is_an_error_with_and_without_a_checksum() {
        let (version, number) = (3, 7);
        for with_checksum in [false, true] {
            let content = encode(&Sample { version, number }, with_checksum);
            let error = decode::<Sample>(Path::new("sample"), &content).unwrap_err();
            assert!(matches!(error, DataDirError::OtherFormat { .. }), "{error}");
        }
    }
}
