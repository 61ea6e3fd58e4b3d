//! The content of the file of profiles.
//!
//! ```toml
//! current = "prod"
//!
//! [profiles.prod]
//! brokers = ["10.0.0.1:9092", "10.0.0.2:9092"]
//! user = "shop"
//! password = "..."
//! tls-ca = "/etc/shop/ca.pem"
//! ```
//!
//! - Unknown keys are kept, because later versions add some. They may be secrets, so errors do not quote lines.
//! - Invalid brokers are an error only for commands that use their profile.

use std::collections::BTreeMap;
use std::path::Path;

use laminarmq_client::BrokerAddress;
use laminarmq_query::quoting::shell_word;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};
use serde::Deserialize;
use toml::{Spanned, Table, Value};

use super::{saved_login, store};
use crate::login::{Password, Settings};
use crate::values::address::{self, Brokers};

/// The profiles of the user.
#[derive(Debug, Default)]
pub(crate) struct Profiles {
    /// All keys of the file.
    document: Table,
    /// The brokers of each profile, or the error with its file and line.
    brokers: BTreeMap<String, Result<Vec<BrokerAddress>, String>>,
}

/// The known keys, with their positions.
#[derive(Deserialize)]
struct Layout {
    #[serde(rename = "current")]
    _current: Option<String>,
    #[serde(default)]
    profiles: BTreeMap<Spanned<String>, ProfileLayout>,
}

#[derive(Deserialize)]
#[serde(expecting = "a table, as in [profiles.NAME]")]
struct ProfileLayout {
    brokers: Option<Spanned<Value>>,
    /// A line that is appended to the file belongs to its last table.
    current: Option<Spanned<Value>>,
}

impl Profiles {
    /// Reads the file. Without a file or a home directory there are no profiles.
    pub(crate) fn load() -> Result<Self, Failure> {
        match store::path() {
            Some(path) => {
                let profiles = Self::parse(&path, &store::read(&path)?)?;
                let has_password = |name| {
                    profiles
                        .login(name)
                        .is_ok_and(|login| matches!(login.password, Some(Password::Text(_))))
                };
                if profiles.names().any(has_password) {
                    store::warn_if_readable(&path);
                }
                Ok(profiles)
            }
            None => Ok(Self::default()),
        }
    }

    /// Applies `change` to the file, while other writers wait. After an error the file is unchanged.
    pub(super) fn update<T>(
        change: impl FnOnce(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let path = store::path().ok_or_else(|| {
            Failure::failed("there is no directory for profiles")
                .hint("set HOME or XDG_CONFIG_HOME to an absolute path")
        })?;
        let writer = store::Writer::lock(&path)?;
        let text = store::read(&path)?;
        let mut profiles = Self::parse(&path, &text)?;
        let before = profiles.document.to_string();
        let result = change(&mut profiles)?;
        let after = profiles.document.to_string();
        if after != before {
            // Formatting keeps the `#` of strings, and drops those of comments.
            if text.matches('#').count() > before.matches('#').count() {
                let backup = writer.back_up(&text)?;
                output::warn(
                    Harmless::Advice,
                    format_args!(
                        "comments are not kept; the previous file is {}",
                        backup.display()
                    ),
                );
            }
            writer.write(&after)?;
        }
        Ok(result)
    }

    fn parse(path: &Path, text: &str) -> Result<Self, Failure> {
        let line_ends: Vec<_> = text.match_indices('\n').map(|(at, _)| at).collect();
        let place = |at: usize| {
            let line = line_ends.partition_point(|end| *end < at) + 1;
            format!("{}:{line}", path.display())
        };
        let invalid = |error: toml::de::Error| {
            let place = place(error.span().map_or(0, |span| span.start));
            let why = error.message().trim_end().replace('\n', ", ");
            Failure::usage(format_args!("{place}: {why}"))
                .hint("correct the file of profiles, or name the brokers with -b HOST:PORT")
        };
        let document = text.parse().map_err(invalid)?;
        let layout: Layout = toml::from_str(text).map_err(invalid)?;
        let mut brokers = BTreeMap::new();
        for (name, profile) in layout.profiles {
            let at = name.span().start;
            let name = name.into_inner();
            if let Some(current) = profile.current {
                let place = place(current.span().start);
                let what = format_args!("{place}: `current` is inside profile `{name}`");
                return Err(Failure::usage(what)
                    .hint("write current = \"NAME\" in the first line of the file"));
            }
            let (at, parsed) = match &profile.brokers {
                Some(value) => (value.span().start, parse_brokers(value.get_ref())),
                None => (at, Err(String::from("the key `brokers` is missing"))),
            };
            let parsed = parsed.map_err(|why| format!("{}: profile `{name}`: {why}", place(at)));
            brokers.insert(name, parsed);
        }
        Ok(Self { document, brokers })
    }

    /// The name of the current profile. A file that was edited by hand may not have that profile.
    pub(crate) fn current(&self) -> Option<&str> {
        self.document
            .get("current")?
            .as_str()
            .filter(|name| !name.is_empty())
    }

    /// In ascending order.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.brokers.keys().map(String::as_str)
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.brokers.contains_key(name)
    }

    /// Returns at least one address.
    pub(crate) fn brokers(&self, name: &str) -> Result<Vec<BrokerAddress>, Failure> {
        let brokers = self.brokers.get(name).ok_or_else(|| self.unknown(name))?;
        brokers.clone().map_err(|what| {
            Failure::usage(what).hint(format_args!(
                "correct it with `laminarmq profile create {} -b HOST:PORT --replace`",
                shell_word(name)
            ))
        })
    }

    /// The default for an unknown profile.
    pub(crate) fn login(&self, name: &str) -> Result<Settings, Failure> {
        let profile = self
            .document
            .get("profiles")
            .and_then(|it| it.get(name)?.as_table());
        let settings = profile.map_or_else(|| Ok(Settings::default()), saved_login::read);
        settings.map_err(|why| {
            Failure::usage(format_args!("profile `{name}`: {why}"))
                .hint("correct the file of profiles")
        })
    }

    /// Replaces the keys of TLS and the login, and returns the previous ones.
    pub(super) fn replace_login(&mut self, name: &str, keys: Table) -> Table {
        let profile = table(table(&mut self.document, "profiles"), name);
        let previous = saved_login::take(profile);
        profile.extend(keys);
        previous
    }

    pub(super) fn set_current(&mut self, name: Option<&str>) {
        match name {
            Some(name) => self.document.insert(String::from("current"), name.into()),
            None => self.document.remove("current"),
        };
    }

    /// Creates the profile if it is missing, and keeps its other keys.
    pub(super) fn set_brokers(&mut self, name: &str, addresses: &[BrokerAddress]) {
        let texts: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        let profile = table(table(&mut self.document, "profiles"), name);
        profile.insert(String::from("brokers"), texts.into());
        self.brokers.insert(name.to_owned(), Ok(addresses.to_vec()));
    }

    /// If it was the current profile, there is none afterwards.
    pub(super) fn remove(&mut self, name: &str) -> Result<(), Failure> {
        if self.brokers.remove(name).is_none() {
            return Err(self.unknown(name));
        }
        table(&mut self.document, "profiles").remove(name);
        if self.current() == Some(name) {
            self.set_current(None);
        }
        Ok(())
    }

    /// No similar name is suggested: `prod-1` and `prod-2` are different clusters.
    fn unknown(&self, name: &str) -> Failure {
        let failure = Failure::usage(format_args!("there is no profile `{name}`"));
        failure.hint(if self.brokers.is_empty() {
            "`laminarmq profile create NAME -b HOST:PORT` creates one"
        } else {
            "`laminarmq profile list` lists all profiles"
        })
    }
}

/// Returns the table of this key, which is created if the key has none.
fn table<'a>(parent: &'a mut Table, key: &str) -> &'a mut Table {
    let value = parent.entry(key).or_insert_with(|| Table::new().into());
    if !value.is_table() {
        *value = Table::new().into();
    }
    value.as_table_mut().expect("it was checked or replaced")
}

/// Parses a list of addresses, or one text as `-b` takes it.
fn parse_brokers(value: &Value) -> Result<Vec<BrokerAddress>, String> {
    let items = match value {
        Value::Array(items) => items.iter().map(Value::as_str).collect(),
        other => other.as_str().map(|text| vec![text]),
    };
    let items: Vec<_> = items.ok_or("want brokers = [\"HOST:PORT\", ...]")?;
    address::parse_brokers(&items.join(",")).map(|Brokers(addresses)| addresses)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::join;

    /// Returns the brokers of the profile `a`, or the error.
    fn brokers(text: &str) -> String {
        let brokers = Profiles::parse(Path::new("p.toml"), text).and_then(|it| it.brokers("a"));
        brokers.map_or_else(|failure| failure.render(false).unwrap(), |it| join(&it))
    }

    #[test]
    fn brokers_are_a_list_or_one_text() {
        for text in [
            "[profiles.a]\nbrokers = ['x:1', 'y']",
            "[profiles.a]\r\nbrokers = 'x:1, y:9092'\r\n",
            "profiles.a.brokers = 'x:1,y'\nprofiles.invalid.brokers = 3",
            "profiles = { a = { brokers = 'x:1,y', later = true } }",
        ] {
            assert_eq!(brokers(text), "x:1,y:9092", "{text}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        for (text, says) in [
            ("[profiles.a]\nbrokers = x:1", "p.toml:2: "),
            ("\ncurrent = 3", "p.toml:2: invalid type"),
            ("[profiles]\na = 'x:1'", "p.toml:2: invalid type"),
            (
                "\n[profiles.a]\nbroker = 'x:1'",
                "p.toml:2: profile `a`: the key `brokers` is missing",
            ),
            ("[profiles.a]\n\nbrokers = 'x:y'", "p.toml:3: profile `a`: "),
            (
                "[profiles.a]\nbrokers = []",
                "p.toml:2: profile `a`: it names no broker",
            ),
            (
                "[profiles.a]\nbrokers = [9092]",
                "p.toml:2: profile `a`: want brokers",
            ),
            (
                "[profiles.a]\nbrokers = 'x'\ncurrent = 'a'",
                "p.toml:3: `current` is inside profile `a`",
            ),
        ] {
            assert!(brokers(text).contains(says), "{text}: {}", brokers(text));
        }
    }
}
