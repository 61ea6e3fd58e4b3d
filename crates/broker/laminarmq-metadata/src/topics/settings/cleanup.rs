//! Cleanup of old records: deletion, compaction, or both.

/// `cleanup.policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CleanupPolicy {
    /// Old segments are deleted by age and size.
    #[default]
    Delete,
    /// The newest record of each key is retained.
    Compact,
    /// Both, in the order in which the client wrote them.
    CompactDelete,
    DeleteCompact,
    /// Neither: all records are retained.
    None,
}

impl CleanupPolicy {
    const ALL: [(Self, &'static str); 5] = [
        (Self::Delete, "delete"),
        (Self::Compact, "compact"),
        (Self::CompactDelete, "compact,delete"),
        (Self::DeleteCompact, "delete,compact"),
        (Self::None, ""),
    ];

    /// Parses a list of words, in any case and with spaces around them.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let words: Vec<_> = text.split(',').map(str::trim).collect();
        let text = words.join(",").to_ascii_lowercase();
        let found = Self::ALL.into_iter().find(|(_, name)| *name == text);
        found.map(|(policy, _)| policy)
    }

    pub(crate) fn as_str(self) -> &'static str {
        let found = Self::ALL.into_iter().find(|(policy, _)| *policy == self);
        found.map_or("", |(_, name)| name)
    }

    pub fn compacts(self) -> bool {
        matches!(
            self,
            Self::Compact | Self::CompactDelete | Self::DeleteCompact
        )
    }

    pub fn deletes(self) -> bool {
        matches!(
            self,
            Self::Delete | Self::CompactDelete | Self::DeleteCompact
        )
    }
}

/// When a topic is compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionSettings {
    /// Compaction starts when a larger share of the log is not compacted, in millionths.
    pub min_dirty_millionths: u32,
    /// Younger records are not compacted, in milliseconds.
    pub min_lag_ms: u64,
    /// Compaction starts at the latest after this time, in milliseconds.
    pub max_lag_ms: u64,
    /// Minimum time for which a tombstone is retained after it was compacted, in milliseconds.
    pub delete_retention_ms: u64,
}

/// The value of `max_lag_ms` without a limit.
const NO_LIMIT: u64 = i64::MAX.unsigned_abs();

impl Default for CompactionSettings {
    fn default() -> Self {
        Self {
            min_dirty_millionths: MILLION / 2,
            min_lag_ms: 0,
            max_lag_ms: NO_LIMIT,
            delete_retention_ms: 86_400_000,
        }
    }
}

const MILLION: u32 = 1_000_000;

impl CompactionSettings {
    pub(super) fn ratio(&self) -> String {
        format!(
            "{:?}",
            f64::from(self.min_dirty_millionths) / f64::from(MILLION)
        )
    }

    pub(super) fn set_ratio(&mut self, value: &str) -> Result<(), String> {
        let ratio: Option<f64> = value.parse().ok();
        let ratio = ratio.filter(|ratio| (0.0..=1.0).contains(ratio));
        let ratio = ratio.ok_or("a number from 0 to 1")?;
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the ratio was checked"
        )]
        let millionths = (ratio * f64::from(MILLION)).round() as u32;
        self.min_dirty_millionths = millionths;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_is_a_list_of_words() {
        for (text, want) in [
            ("delete", Some("delete")),
            (" Compact ", Some("compact")),
            ("compact, delete", Some("compact,delete")),
            ("DELETE,compact", Some("delete,compact")),
            ("", Some("")),
            ("compact,compact", None),
            ("compact;delete", None),
            ("compact,", None),
            ("compress", None),
        ] {
            let policy = CleanupPolicy::parse(text);
            assert_eq!(policy.map(CleanupPolicy::as_str), want, "{text:?}");
        }
        let both = CleanupPolicy::DeleteCompact;
        assert!(both.compacts() && both.deletes());
        assert!(!CleanupPolicy::Compact.deletes() && !CleanupPolicy::Delete.compacts());
    }

    #[test]
    fn ratio_round_trips() {
        let mut settings = CompactionSettings::default();
        assert_eq!(settings.ratio(), "0.5");
        for (text, want) in [
            ("0", "0.0"),
            ("1", "1.0"),
            ("0.01", "0.01"),
            ("5e-1", "0.5"),
        ] {
            settings.set_ratio(text).unwrap();
            assert_eq!(settings.ratio(), want);
        }
        for text in ["-0.1", "1.01", "NaN", "half", ""] {
            assert!(settings.set_ratio(text).is_err(), "{text}");
        }
    }
}
