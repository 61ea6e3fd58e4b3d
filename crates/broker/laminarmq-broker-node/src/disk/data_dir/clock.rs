//! `clock.json`: the time at which the broker last ran. At startup it shows whether the wall clock has jumped.
//!
//! Nothing else depends on the file. If it is missing, the wall clock is trusted. An operator can therefore delete
//! it to confirm the current time immediately.

use super::error::DataDirError;
use super::json;
use serde::{Deserialize, Serialize};
use std::path::Path;

const FILE: &str = "clock.json";
const VERSION: u32 = json::VERSION;
/// Limit for the entries of a valid file.
const TIMES_MAX: usize = 64;

/// Contents of the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedClock {
    version: u32,
    /// Boot id of the host; null if the host has none.
    pub(crate) boot_id: Option<String>,
    /// Time since that boot.
    pub(crate) steady_ms: i64,
    /// The possible times at that moment, ascending.
    pub times: Vec<SavedTime>,
    /// The wall clock, if it was earlier than all of them.
    pub behind: Option<SavedTime>,
}

/// A possible time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedTime {
    /// Milliseconds since 1970-01-01 UTC.
    pub wall_ms: i64,
    /// How long the wall clock had not been earlier than this time, in milliseconds.
    pub(crate) even_ms: i64,
}

impl SavedClock {
    pub fn new(
        boot_id: Option<String>,
        steady_ms: i64,
        times: Vec<SavedTime>,
        behind: Option<SavedTime>,
    ) -> Self {
        Self {
            version: VERSION,
            boot_id,
            steady_ms,
            times,
            behind,
        }
    }

    /// Reads the file. An unreadable file counts as missing.
    pub(super) fn read(root: &Path) -> Option<Self> {
        let path = root.join(FILE);
        match json::read::<Self>(&path) {
            Ok(None) => None,
            Ok(Some(saved)) if saved.is_sound() => Some(saved),
            Ok(Some(_)) => {
                tracing::warn!(path = %path.display(), "ignoring the saved time: it was not written by this version");
                None
            }
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "ignoring the saved time: the file cannot be read");
                None
            }
        }
    }

    fn is_sound(&self) -> bool {
        let is_ascending = self.times.is_sorted_by_key(|time| time.wall_ms);
        self.version == VERSION && (1..=TIMES_MAX).contains(&self.times.len()) && is_ascending
    }

    pub(super) fn write(&self, root: &Path) -> Result<(), DataDirError> {
        json::write(root, FILE, self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_clock_round_trips_and_invalid_file_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(SavedClock::read(dir.path()), None);
        let time = |wall_ms| SavedTime {
            wall_ms,
            even_ms: 5,
        };
        let write = |version, times| {
            let mut saved = SavedClock::new(Some("a".to_owned()), 7, times, Some(time(-9)));
            saved.version = version;
            saved.write(dir.path()).unwrap();
            SavedClock::read(dir.path()).is_some_and(|read| read == saved)
        };
        assert!(write(VERSION, vec![time(1), time(2)]));
        assert!(!write(VERSION + 1, vec![time(1)]));
        assert!(!write(VERSION, vec![]));
        assert!(!write(VERSION, vec![time(2), time(1)]));
        assert!(!write(VERSION, vec![time(2); TIMES_MAX + 1]));
        std::fs::write(dir.path().join(FILE), b"").unwrap();
        assert_eq!(SavedClock::read(dir.path()), None);
    }
}
