//! One setting: its type and bounds, and its value as text and JSON.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use laminarmq_broker::{HostPort, Member};
use laminarmq_cli::values::{address, quantity, typed};
use serde_json::{Value, json};

use super::listeners::Named;
use super::log_filter::LogFilter;
use super::security::{self, Protocols};
use super::settings::{ServeSettings, named};
use super::{cluster, listeners, origins, secret_path, topics};

/// One setting. Its name is used for the flag (`--name`), the environment variable (`LAMINARMQ_NAME`)
/// and the key in the file.
#[derive(Debug)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) help: &'static str,
    pub(crate) kind: Kind,
    /// The value as text that [`Setting::store`] can parse; `None` if it has none.
    pub(super) get: fn(&ServeSettings) -> Option<String>,
}

/// The type of a setting, its bounds, and the function that stores its value.
#[derive(Debug)]
pub(crate) enum Kind {
    Address(fn(&mut ServeSettings, HostPort)),
    /// An address, or several with the names of their listeners.
    Listeners(fn(&mut ServeSettings, Vec<Named>)),
    /// An address, or `off`.
    AddressOrOff(fn(&mut ServeSettings, Option<HostPort>)),
    Path(fn(&mut ServeSettings, PathBuf)),
    File(fn(&mut ServeSettings, PathBuf)),
    /// A file with a secret. The value may be the secret itself by mistake, so it is shown only if it is clearly a path.
    SecretFile(fn(&mut ServeSettings, PathBuf)),
    /// A URL or a file.
    Location(fn(&mut ServeSettings, String)),
    /// Text that is not empty.
    Text {
        /// Its placeholder in `--help`.
        shown: &'static str,
        set: fn(&mut ServeSettings, String),
    },
    Protocols(fn(&mut ServeSettings, Protocols)),
    /// Host names and IP addresses.
    Hosts(fn(&mut ServeSettings, BTreeSet<String>)),
    /// Origins of web pages.
    Origins(fn(&mut ServeSettings, BTreeSet<String>)),
    Users(fn(&mut ServeSettings, BTreeSet<String>)),
    /// Topics to create.
    Topics,
    /// Defaults of topic configs.
    TopicDefaults,
    Switch(fn(&mut ServeSettings, bool)),
    Count {
        min: u32,
        max: u32,
        set: fn(&mut ServeSettings, u32),
    },
    Bytes {
        min: u64,
        max: u64,
        set: fn(&mut ServeSettings, u64),
    },
    Period(fn(&mut ServeSettings, Duration)),
    Filter(fn(&mut ServeSettings, LogFilter)),
    /// The nodes of a cluster.
    Nodes(fn(&mut ServeSettings, Vec<Member>)),
    /// Addresses of brokers.
    Brokers(fn(&mut ServeSettings, Vec<HostPort>)),
    /// Any text; empty counts as unset.
    Name(fn(&mut ServeSettings, Option<String>)),
    /// The id of the cluster.
    ClusterId(fn(&mut ServeSettings, String)),
    /// A duration that may be zero.
    Delay(fn(&mut ServeSettings, Duration)),
    /// A duration, or no limit: `none`, or -1 as in topic configs.
    PeriodOrNone(fn(&mut ServeSettings, Option<Duration>)),
    Choice {
        names: &'static [&'static str],
        /// The names, as shown by `--help`.
        shown: &'static str,
        set: fn(&mut ServeSettings, usize),
    },
}

/// The value that disables an address.
pub(super) const OFF: &str = "off";
/// The value for no limit.
pub(super) const NONE: &str = "none";
/// A size without a unit below this was probably meant in a larger unit.
const BARE_BYTES_MIN: u64 = 1 << 20;

impl Setting {
    /// `LAMINARMQ_DATA_DIR` for `data-dir`.
    pub(crate) fn environment(&self) -> String {
        let mut name = String::from("LAMINARMQ_");
        for c in self.name.chars() {
            name.push(if c == '-' {
                '_'
            } else {
                c.to_ascii_uppercase()
            });
        }
        name
    }

    /// Parses `text` and stores its value in `settings`.
    ///
    /// # Errors
    ///
    /// Describes the problem with the text.
    pub(crate) fn store(&self, settings: &mut ServeSettings, text: &str) -> Result<(), String> {
        let text = typed::clean(text);
        match self.kind {
            Kind::Address(set) => set(settings, address::parse(text)?),
            Kind::Listeners(set) => set(settings, listeners::parse(text)?),
            // YAML converts `off` to `false`.
            Kind::AddressOrOff(set) if typed::switch(text) == Some(false) => set(settings, None),
            Kind::AddressOrOff(set) => {
                let parsed = address::parse(text);
                set(
                    settings,
                    Some(parsed.map_err(|why| format!("{why}, or `{OFF}`"))?),
                );
            }
            // In `--audit-log --secure`, the second flag must not be lost.
            Kind::File(_) | Kind::SecretFile(_)
                if text.starts_with("--") && !text.starts_with("---") =>
            {
                return Err(String::from("the path is missing before the next flag"));
            }
            Kind::Path(set) | Kind::File(set) => set(settings, parse_path(text)?),
            Kind::SecretFile(set) => set(settings, PathBuf::from(text)),
            Kind::Location(set) => set(settings, security::parse_location(text)?),
            Kind::Text { .. } if text.is_empty() => return Err(String::from("it is empty")),
            Kind::Text { set, .. } => set(settings, text.to_owned()),
            Kind::Protocols(set) => set(settings, Protocols::parse(text)?),
            Kind::Hosts(set) => set(
                settings,
                typed::items(text).map(str::to_lowercase).collect(),
            ),
            Kind::Users(set) => set(settings, security::parse_users(text)?),
            Kind::Origins(set) => set(settings, origins::parse(text)?),
            Kind::Topics => add_topics(settings, text)?,
            Kind::TopicDefaults => add_topic_defaults(settings, text)?,
            Kind::Switch(set) => {
                let on = typed::switch(text);
                let on = on.ok_or_else(|| format!("`{text}` is neither `true` nor `false`"))?;
                set(settings, on);
            }
            Kind::Count { min, max, set } => {
                set(settings, parse_count(text, min, max)?);
            }
            Kind::Bytes { min, max, set } => set(settings, parse_size(text, min, max)?),
            Kind::Period(set) => match quantity::parse_duration(text)? {
                Duration::ZERO => return Err(String::from("must be longer than 0")),
                period => set(settings, period),
            },
            Kind::PeriodOrNone(set) if text == "-1" || text.eq_ignore_ascii_case(NONE) => {
                set(settings, None);
            }
            Kind::PeriodOrNone(set) => match quantity::parse_duration(text) {
                Ok(Duration::ZERO) => return Err(String::from("must be longer than 0")),
                Ok(period) => set(settings, Some(period)),
                Err(why) => return Err(format!("{why}, or `{NONE}`")),
            },
            Kind::Filter(set) => set(settings, LogFilter::parse(text)?),
            Kind::Nodes(set) => set(settings, cluster::parse_nodes(text)?),
            Kind::Brokers(set) => set(settings, address::parse_list(text)?),
            Kind::Name(set) => set(settings, Some(text.to_owned()).filter(|it| !it.is_empty())),
            Kind::ClusterId(set) => set(settings, cluster::parse_id(text)?),
            Kind::Delay(set) => set(settings, quantity::parse_duration(text)?),
            Kind::Choice { names, set, .. } => {
                let at = names
                    .iter()
                    .position(|name| name.eq_ignore_ascii_case(text));
                let at = at.ok_or_else(|| format!("`{text}` is none of {}", quoted_list(names)))?;
                set(settings, at);
            }
        }
        Ok(())
    }

    /// A warning if `text`, which [`Setting::store`] has accepted, may have been meant otherwise.
    pub(super) fn warning(&self, text: &str) -> Option<String> {
        let text = typed::clean(text);
        let number = typed::whole(text).filter(|number| *number > 0)?;
        match self.kind {
            Kind::Bytes { .. } if number < BARE_BYTES_MIN => Some(format!(
                "`{text}` has no unit, and is read as bytes; write {number}B for that, or {number}KiB, {number}MiB or \
                 {number}GiB"
            )),
            Kind::Count { .. } | Kind::Bytes { .. } if text.ends_with(".000") => Some(format!(
                "`{text}` is read as {number}; write {number} for that, or {number}000"
            )),
            _ => None,
        }
    }

    /// The default as text, if there is one and it is the same on every machine.
    pub(super) fn fixed_default(&self) -> Option<String> {
        let is_fixed = !["shards", "memory"].contains(&self.name);
        is_fixed.then(|| self.text(&ServeSettings::default()))?
    }

    /// The value in `settings` as text; `None` where the setting has none.
    pub(crate) fn text(&self, settings: &ServeSettings) -> Option<String> {
        if self.hides_value(settings) {
            Some(String::from(secret_path::HIDDEN))
        } else {
            (self.get)(settings)
        }
    }

    /// Whether the value should name a file with a secret, and may be the secret.
    pub(super) fn hides_value(&self, settings: &ServeSettings) -> bool {
        matches!(self.kind, Kind::SecretFile(_))
            && (self.get)(settings).is_some_and(|text| !secret_path::is_path(Path::new(&text)))
    }

    /// Whether a mistaken value may contain a secret, so that no error may repeat it.
    pub(super) fn is_sensitive(&self) -> bool {
        matches!(
            self.kind,
            Kind::File(_) | Kind::SecretFile(_) | Kind::Location(_)
        )
    }

    /// What joins the items of a list. The name of a user with a certificate has commas.
    pub(super) fn separator(&self) -> &'static str {
        match self.kind {
            Kind::Users(_) => ";",
            _ => ",",
        }
    }

    /// Whether the value is a list. A file may have an array of strings, and flags may be repeated.
    pub(super) fn is_list(&self) -> bool {
        matches!(
            self.kind,
            Kind::Listeners(_)
                | Kind::Nodes(_)
                | Kind::Brokers(_)
                | Kind::Hosts(_)
                | Kind::Origins(_)
                | Kind::Protocols(_)
                | Kind::Users(_)
                | Kind::Topics
                | Kind::TopicDefaults
        )
    }

    /// Whether [`Setting::store`] adds to the present value.
    pub(super) fn is_additive(&self) -> bool {
        matches!(self.kind, Kind::Topics | Kind::TopicDefaults)
    }

    /// The placeholder of the value in `--help`.
    pub(crate) fn value_name(&self) -> &'static str {
        match self.kind {
            Kind::Address(_) => "HOST:PORT",
            Kind::Listeners(_) => "[NAME://]HOST:PORT,...",
            Kind::AddressOrOff(_) => "HOST:PORT|off",
            Kind::Path(_) => "DIR",
            Kind::File(_) | Kind::SecretFile(_) => "FILE",
            Kind::Location(_) => "URL|FILE",
            Kind::Protocols(_) => "[NAME=]PROTOCOL,...",
            Kind::Hosts(_) => "HOST,...",
            Kind::Origins(_) => "URL,...",
            Kind::Users(_) => "USER;...",
            Kind::Topics => topics::TOPIC_FORM,
            Kind::TopicDefaults => "NAME=VALUE,...",
            Kind::Switch(_) => "true|false",
            Kind::Count { .. } => "N",
            Kind::Bytes { .. } => "SIZE",
            Kind::Period(_) | Kind::Delay(_) => "TIME",
            Kind::PeriodOrNone(_) => "TIME|none",
            Kind::Filter(_) => "FILTER",
            Kind::Nodes(_) => "ID@HOST:PORT,...",
            Kind::Brokers(_) => "HOST:PORT,...",
            Kind::ClusterId(_) | Kind::Name(_) => "NAME",
            Kind::Choice { shown, .. } | Kind::Text { shown, .. } => shown,
        }
    }

    /// The value in `settings` as typed JSON: sizes in bytes, durations in milliseconds.
    pub(crate) fn json(&self, settings: &ServeSettings) -> Value {
        let Some(text) = self.text(settings) else {
            return Value::Null;
        };
        match self.kind {
            Kind::Switch(_) => json!(typed::switch(&text)),
            Kind::Count { .. } => json!(text.parse::<u64>().ok()),
            Kind::Bytes { .. } => json!(quantity::parse_bytes(&text).ok()),
            Kind::Period(_) | Kind::Delay(_) | Kind::PeriodOrNone(_) => {
                let millis = quantity::parse_duration(&text).map(|period| period.as_millis());
                json!(millis.ok().and_then(|millis| u64::try_from(millis).ok()))
            }
            Kind::Address(_)
            | Kind::Listeners(_)
            | Kind::AddressOrOff(_)
            | Kind::Path(_)
            | Kind::File(_)
            | Kind::SecretFile(_)
            | Kind::Location(_)
            | Kind::Text { .. }
            | Kind::Hosts(_)
            | Kind::Origins(_)
            | Kind::Protocols(_)
            | Kind::Users(_)
            | Kind::Topics
            | Kind::TopicDefaults
            | Kind::Filter(_)
            | Kind::Nodes(_)
            | Kind::ClusterId(_)
            | Kind::Brokers(_)
            | Kind::Name(_)
            | Kind::Choice { .. } => {
                json!(text)
            }
        }
    }
}

/// The first of two topics with one name is created, so those of a source with a higher precedence go to the front.
fn add_topics(settings: &mut ServeSettings, text: &str) -> Result<(), String> {
    settings
        .broker
        .topics
        .splice(..0, topics::parse_topics(text)?);
    Ok(())
}

fn add_topic_defaults(settings: &mut ServeSettings, text: &str) -> Result<(), String> {
    for (name, value) in topics::parse_defaults(text)? {
        match topics::own_setting(&name, &value) {
            Some((setting, text)) => named(setting)
                .store(settings, &text)
                .map_err(|why| format!("{name}: {why}"))?,
            None => settings.broker.default_configs.set(&name, &value)?,
        }
    }
    Ok(())
}

fn parse_count(text: &str, min: u32, max: u32) -> Result<u32, String> {
    let number = typed::whole(text).and_then(|number| u32::try_from(number).ok());
    let number = number.filter(|n| (min..=max).contains(n));
    number.ok_or_else(|| format!("`{text}` is not a number from {min} to {max}"))
}

fn parse_path(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() {
        return Err(String::from("the path is empty"));
    }
    // It may include a private key.
    if text.contains("-----BEGIN") {
        return Err(String::from(
            "this is the content of a PEM file; save it, and give the path of the file",
        ));
    }
    // The replacement character stands for invalid UTF-8, so the path would name another file.
    if text.contains(char::REPLACEMENT_CHARACTER) {
        return Err(format!("`{text}` is not UTF-8"));
    }
    Ok(PathBuf::from(text))
}

fn parse_size(text: &str, min: u64, max: u64) -> Result<u64, String> {
    let bytes = quantity::parse_bytes(text)?;
    if !(min..=max).contains(&bytes) {
        let (min, max) = (quantity::exact_bytes(min), quantity::exact_bytes(max));
        let unit = typed::whole(text).map_or("", |_| " (without a unit it is in bytes)");
        return Err(format!("`{text}` is not between {min} and {max}{unit}"));
    }
    Ok(bytes)
}

/// `a`, `b` or `c`, each in back quotes.
fn quoted_list(names: &[&str]) -> String {
    let mut text = String::new();
    for (at, name) in names.iter().enumerate() {
        let joint = match at {
            0 => "",
            _ if at + 1 == names.len() => " or ",
            _ => ", ",
        };
        let _ = write!(text, "{joint}`{name}`");
    }
    text
}
