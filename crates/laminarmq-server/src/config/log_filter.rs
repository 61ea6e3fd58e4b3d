//! The log filter: one level, or levels by module.
//!
//! ```text
//! info
//! warn,laminarmq_broker=debug
//! off,laminarmq_broker_kafka=trace
//! ```

use std::collections::BTreeMap;

use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;

use super::log_names::modules_of;

const S3_CLIENT: &str = "object_store";

const ROOT: &str = "root";

const LEVELS: [(&str, LevelFilter); 6] = [
    ("off", LevelFilter::OFF),
    ("error", LevelFilter::ERROR),
    ("warn", LevelFilter::WARN),
    ("info", LevelFilter::INFO),
    ("debug", LevelFilter::DEBUG),
    ("trace", LevelFilter::TRACE),
];

/// A parsed filter and its source text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LogFilter {
    text: String,
    default: LevelFilter,
    /// Module path prefixes and their levels.
    parts: Vec<(String, LevelFilter)>,
}

impl Default for LogFilter {
    fn default() -> Self {
        Self {
            text: String::from("info"),
            default: LevelFilter::INFO,
            parts: Vec::new(),
        }
    }
}

impl LogFilter {
    /// # Errors
    ///
    /// Describes the invalid part.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut default = None;
        let mut parts = Vec::new();
        for word in text.split(',').map(str::trim) {
            match word.split_once('=') {
                Some((part, level)) if is_path(part.trim()) => {
                    parts.push((part.trim().to_owned(), parse_level(level.trim())?));
                }
                Some((part, _)) => return Err(format!("`{part}` is not a module")),
                None if default.replace(parse_level(word)?).is_some() => {
                    return Err(String::from("more than one level without a module"));
                }
                None => {}
            }
        }
        Ok(Self {
            text: text.to_owned(),
            default: default.unwrap_or(LevelFilter::INFO),
            parts,
        })
    }

    /// The levels by module, as the broker describes them to clients.
    pub(crate) fn levels(&self) -> BTreeMap<String, String> {
        let all = self
            .parts
            .iter()
            .cloned()
            .chain([(ROOT.to_owned(), self.default)]);
        all.map(|(module, level)| (module, level.to_string()))
            .collect()
    }

    pub(crate) fn targets(&self) -> Targets {
        Self::targets_of(&self.levels())
    }

    pub(crate) fn targets_of(levels: &BTreeMap<String, String>) -> Targets {
        let mut targets = Targets::new();
        for (module, level) in levels {
            // The only other level that the broker accepts is Kafka's FATAL.
            let level = parse_level(level).unwrap_or(LevelFilter::ERROR);
            targets = match module.as_str() {
                ROOT => targets.with_default(level),
                _ => targets.with_targets(modules_of(module).into_iter().map(|it| (it, level))),
            };
        }
        // At this level the client of S3 logs each retry, so an outage of the store would fill the log.
        if targets.default_level() == Some(LevelFilter::INFO) && !levels.contains_key(S3_CLIENT) {
            targets = targets.with_target(S3_CLIENT, LevelFilter::WARN);
        }
        targets
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

fn parse_level(text: &str) -> Result<LevelFilter, String> {
    let level = LEVELS
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(text));
    level.map(|(_, level)| *level).ok_or_else(|| {
        format!(
            "`{text}` is none of `error`, `warn`, `info`, `debug`, `trace` or `off`; \
             by module: info,laminarmq_broker=debug"
        )
    })
}

fn is_path(text: &str) -> bool {
    let word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | ':' | '-');
    !text.is_empty() && text.chars().all(word)
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn a_level_is_for_all_and_a_part_has_its_own() {
        let filter = LogFilter::parse("warn, laminarmq_broker=debug,laminarmq_broker::net=off");
        let targets = filter.expect("a good filter").targets();
        assert!(targets.would_enable("hyper", &Level::WARN));
        assert!(!targets.would_enable("hyper", &Level::INFO));
        assert!(targets.would_enable("laminarmq_broker::broker", &Level::DEBUG));
        assert!(!targets.would_enable("laminarmq_broker::broker", &Level::TRACE));
        assert!(targets.would_enable("laminarmq_broker_services::retention", &Level::DEBUG));
        assert!(!targets.would_enable("laminarmq_broker_node::net::listen", &Level::ERROR));
        assert!(!targets.would_enable("laminarmq_broker::net::listener", &Level::ERROR));
        let parts_only = LogFilter::parse("laminarmq=trace").expect("a good filter");
        assert!(parts_only.targets().would_enable("hyper", &Level::INFO));
        assert!(!parts_only.targets().would_enable(S3_CLIENT, &Level::INFO));
        assert!(!parts_only.targets().would_enable("hyper", &Level::DEBUG));
        assert_eq!(LogFilter::parse("info"), Ok(LogFilter::default()));
    }

    #[test]
    fn a_logger_reaches_its_modules_and_no_others() {
        for (logger, module) in [
            ("laminarmq_broker", "laminarmq_shard::partition::members"),
            (
                "laminarmq_broker::groups",
                "laminarmq_coordinator::groups::coordinator",
            ),
            (
                "laminarmq_broker::peer",
                "laminarmq_broker_node::cluster::peer::dial",
            ),
        ] {
            let filter = LogFilter::parse(&format!("off,{logger}=info"));
            let targets = filter.expect("a good filter").targets();
            assert!(targets.would_enable(module, &Level::INFO), "{logger}");
            assert!(!targets.would_enable("laminarmq_backup::history", &Level::INFO));
        }
    }

    #[test]
    fn a_module_refines_its_logger() {
        let text = "laminarmq_broker=debug,laminarmq_shard=warn";
        let targets = LogFilter::parse(text).expect("a good filter").targets();
        assert!(targets.would_enable("laminarmq_metadata::cluster", &Level::DEBUG));
        assert!(!targets.would_enable("laminarmq_shard::partition", &Level::INFO));
    }

    #[test]
    fn invalid_log_filters_are_rejected_with_an_example() {
        for (text, says) in [
            ("", "`` is none of `error`"),
            ("loud", "`loud` is none of `error`"),
            ("info,", "`` is none of"),
            ("info,laminarmq_broker", "`laminarmq_broker` is none of"),
            ("laminarmq_broker=loud", "info,laminarmq_broker=debug"),
            ("a b=info", "`a b` is not a module"),
            ("=info", "`` is not a module"),
            ("info,warn", "more than one level"),
        ] {
            let error = LogFilter::parse(text).expect_err(text);
            assert!(error.contains(says), "{text}: {error}");
        }
    }
}
