//! Parses human-readable topic configs: `retention=7d`, `max.message.bytes=8MiB`.
//!
//! Brokers expect milliseconds and bytes under exact names. Unknown names are sent unchanged: the broker may be newer.

use std::time::Duration;

use laminarmq_client::{ClientError, SettingChange};
use laminarmq_text::failure::Failure;

use crate::values::{quantity, suggest, typed};

/// Topic configs, except those without an effect.
const NAMES: [&str; 37] = [
    "backup.enable",
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "errors.deadletterqueue.group.enable",
    "expiry.suspended",
    "flush",
    "flush.messages",
    "flush.ms",
    "local.retention.bytes",
    "local.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "queue.burst",
    "queue.delay.max.ms",
    "queue.enable",
    "queue.former.names",
    "queue.held.max",
    "queue.id.window.ms",
    "queue.order",
    "queue.partitioner",
    "queue.paused",
    "queue.paused.until.ms",
    "queue.rate",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.ms",
];

/// The other topic configs of laminarmq and of Kafka.
const RARE_NAMES: [&str; 16] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "file.delete.delay.ms",
    "index.interval.bytes",
    "max.decompressed.message.bytes",
    "message.downconversion.enable",
    "message.format.version",
    "message.timestamp.difference.max.ms",
    "preallocate",
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    "schema.validation",
    "segment.index.bytes",
    "segment.jitter.ms",
    "unclean.leader.election.enable",
];

/// Aliases, most of them the names of broker settings.
const OTHER_NAMES: [(&str, &str); 16] = [
    ("message.max.bytes", "max.message.bytes"),
    ("log.retention.bytes", "retention.bytes"),
    ("log.retention.ms", "retention.ms"),
    ("log.local.retention.bytes", "local.retention.bytes"),
    ("log.local.retention.ms", "local.retention.ms"),
    ("log.segment.bytes", "segment.bytes"),
    ("log.cleanup.policy", "cleanup.policy"),
    ("cleanup", "cleanup.policy"),
    ("log.cleaner.delete.retention.ms", "delete.retention.ms"),
    ("log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms"),
    (
        "log.cleaner.min.cleanable.ratio",
        "min.cleanable.dirty.ratio",
    ),
    ("log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms"),
    ("log.roll.ms", "segment.ms"),
    ("log.message.timestamp.type", "message.timestamp.type"),
    ("min.isr", "min.insync.replicas"),
    ("compression", "compression.type"),
];

pub(crate) fn all_names() -> impl Iterator<Item = &'static str> {
    NAMES.into_iter().chain(RARE_NAMES)
}

/// A value with the unit of its config, as [`parse`] reads it.
pub(crate) fn readable(name: &str, value: &str) -> String {
    match value.parse::<u64>() {
        Ok(ms) if name.ends_with(".ms") => quantity::exact_duration(Duration::from_millis(ms)),
        Ok(bytes) if name.ends_with(".bytes") => quantity::exact_bytes(bytes),
        _ if name == "retention.ms" && value == "-1" => String::from("forever"),
        _ => value.to_owned(),
    }
}

/// Parses `NAME=VALUE`.
pub fn parse(text: &str) -> Result<(String, String), String> {
    let text = typed::clean(text);
    let (name, value) = match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => (name.trim(), typed::clean(value)),
        _ => {
            return Err(format!(
                "`{text}` is not KEY=VALUE (without spaces around `=`)"
            ));
        }
    };
    let name = match name.to_ascii_lowercase().as_str() {
        "retention" => retention("retention", value)?,
        "local.retention" => retention("local.retention", value)?,
        _ => name_of(name),
    };
    let value = in_units(&name, value)?;
    Ok((name, value))
}

/// The name of the topic config, if `typed` is another spelling of one.
pub(crate) fn name_of(typed: &str) -> String {
    let name = typed.trim().to_ascii_lowercase().replace(['_', '-'], ".");
    if all_names().any(|known| known == name) {
        return name;
    }
    let other = OTHER_NAMES.iter().find(|(other, _)| *other == name);
    other.map_or_else(|| typed.trim().to_owned(), |(_, known)| (*known).to_owned())
}

/// `retention` or `local.retention` alone limits the age or the size: the unit decides.
fn retention(name: &str, value: &str) -> Result<String, String> {
    let is_number = typed::whole(value).is_some();
    if !is_number && (is_unlimited(value) || quantity::parse_duration(value).is_ok()) {
        return Ok(format!("{name}.ms"));
    }
    if !is_number && quantity::parse_bytes(value).is_ok() {
        return Ok(format!("{name}.bytes"));
    }
    Err(format!(
        "`{name}={value}` is neither an age nor a size (want e.g. {name}=7d or {name}=10GiB)"
    ))
}

fn is_unlimited(value: &str) -> bool {
    let words = ["-1", "unlimited", "forever", "infinite", "none"];
    words.iter().any(|word| word.eq_ignore_ascii_case(value))
}

fn in_units(name: &str, value: &str) -> Result<String, String> {
    let is_time = name.ends_with(".ms");
    if value.is_empty() || !(is_time || name.ends_with(".bytes")) {
        return Ok(value.to_owned());
    }
    let is_retention = name.starts_with("retention.") || name.starts_with("local.retention.");
    if is_retention && is_unlimited(value) {
        return Ok(String::from("-1"));
    }
    // The broker checks the range; its error names the valid one.
    if value.starts_with('-') {
        return Ok(value.to_owned());
    }
    let number = if let Some(number) = typed::whole(value) {
        Ok(number.to_string())
    } else if is_time {
        quantity::parse_duration(value).map(|time| time.as_millis().to_string())
    } else {
        quantity::parse_bytes(value).map(|bytes| bytes.to_string())
    };
    number.map_err(|why| format!("{name}: {why}"))
}

/// The error of a request with these configs; suggests the correct name for a misspelt one.
pub(super) fn refused<'a>(error: ClientError, names: impl IntoIterator<Item = &'a str>) -> Failure {
    let is_about_settings = error
        .code()
        .is_some_and(|code| code == laminarmq_kafka::ErrorCode::INVALID_CONFIG);
    let mut unknown = names.into_iter().filter(|name| !NAMES.contains(name));
    let known = || NAMES.into_iter().chain(["retention"]);
    let meant = unknown.find_map(|name| suggest::nearest(name, known()));
    match meant {
        Some(meant) if is_about_settings => {
            Failure::from(error).hint(format_args!("did you mean `{meant}`?"))
        }
        _ => error.into(),
    }
}

/// The same for config changes.
pub(crate) fn refused_change(error: ClientError, changes: &[SettingChange]) -> Failure {
    refused(error, changes.iter().map(SettingChange::name))
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::ErrorCode;

    use super::*;

    #[test]
    fn settings_are_keys_and_values() {
        for (text, name, value) in [
            ("flush=os", "flush", "os"),
            ("a = b=c", "a", "b=c"),
            ("empty=", "empty", ""),
            ("retention.ms=604800000", "retention.ms", "604800000"),
            ("retention.ms=7d", "retention.ms", "604800000"),
            ("retention.ms=-1", "retention.ms", "-1"),
            ("retention.ms=forever", "retention.ms", "-1"),
            ("retention=7d", "retention.ms", "604800000"),
            ("retention=1h30m", "retention.ms", "5400000"),
            ("Retention=10GiB", "retention.bytes", "10737418240"),
            ("local.retention=1d", "local.retention.ms", "86400000"),
            ("local.retention=1KiB", "local.retention.bytes", "1024"),
            ("local.retention.ms=forever", "local.retention.ms", "-1"),
            ("local_retention_bytes=-2", "local.retention.bytes", "-2"),
            ("retention=-1", "retention.ms", "-1"),
            ("retention_bytes=1.5g", "retention.bytes", "1610612736"),
            ("max.message.bytes=8MiB", "max.message.bytes", "8388608"),
            ("message.max.bytes=1000", "max.message.bytes", "1000"),
            ("segment.bytes=-5", "segment.bytes", "-5"),
            ("min-insync-replicas=2", "min.insync.replicas", "2"),
            ("cleanup=compact", "cleanup.policy", "compact"),
            (
                "min.compaction.lag.ms=1h",
                "min.compaction.lag.ms",
                "3600000",
            ),
            ("follower.thing=a b", "follower.thing", "a b"),
        ] {
            let want = (name.to_owned(), value.to_owned());
            assert_eq!(parse(text), Ok(want), "{text}");
        }
        for text in [
            "flush",
            "=os",
            "retention=7",
            "retention=0",
            "retention=soon",
            "retention.ms=7 parsecs",
            "segment.bytes=7d",
        ] {
            assert!(parse(text).is_err(), "{text} was accepted");
        }
    }

    #[test]
    fn misspelt_config_gets_a_suggestion() {
        let text = |code, names: &[&str]| {
            let error = ClientError::refused("cannot create topic `a`", code, None);
            let failure = refused(error, names.iter().copied());
            failure.render(false).expect("a text")
        };
        let wrong = text(ErrorCode::INVALID_CONFIG, &["flush", "retentoin.ms"]);
        assert!(wrong.ends_with("did you mean `retention.ms`?"), "{wrong}");
        let short = text(ErrorCode::INVALID_CONFIG, &["retentoin"]);
        assert!(short.ends_with("did you mean `retention`?"), "{short}");
        let other = text(ErrorCode::INVALID_PARTITIONS, &["retentoin.ms"]);
        assert!(!other.contains("did you mean"), "{other}");
    }
}
