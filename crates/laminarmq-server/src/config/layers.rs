//! Merges flags, environment, file and defaults, and records the source of each value.

use std::fmt::{self, Display};
use std::path::PathBuf;

use super::file::SettingsFile;
use super::flags::ServeFlags;
use super::setting::Setting;
use super::settings::{SETTINGS, ServeSettings};
use super::{suggest, typed};
use crate::failure::Failure;

/// The source of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    Flag(&'static str),
    Environment(String),
    File(PathBuf),
    Default,
}

impl Source {
    /// The machine-readable name of the source.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Self::Flag(_) => "flag",
            Self::Environment(_) => "environment",
            Self::File(_) => "file",
            Self::Default => "default",
        }
    }
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(name) => write!(f, "flag --{name}"),
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::File(path) => write!(f, "file {}", path.display()),
            Self::Default => f.write_str("default"),
        }
    }
}

/// A setting and the source of its value.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) setting: &'static Setting,
    pub(crate) source: Source,
}

/// All settings with their values.
#[derive(Debug)]
pub(crate) struct Resolved {
    pub(crate) settings: ServeSettings,
    /// In the order of the settings table.
    pub(crate) entries: Vec<Entry>,
}

impl Resolved {
    /// Reads all sources of this process.
    pub(crate) fn load(flags: &ServeFlags) -> Result<Self, Failure> {
        let file = SettingsFile::find(flags.config.as_deref())?;
        let environment = |name: &str| {
            // A value that is not valid UTF-8 must fail its check instead of being ignored.
            let value = std::env::var_os(name)?;
            Some(value.to_string_lossy().into_owned())
        };
        Self::from_layers(flags, &environment, file.as_ref())
    }

    /// Merges the sources; `environment` looks up a variable.
    fn from_layers(
        flags: &ServeFlags,
        environment: &dyn Fn(&str) -> Option<String>,
        file: Option<&SettingsFile>,
    ) -> Result<Self, Failure> {
        let mut settings = ServeSettings::default();
        let mut entries = Vec::with_capacity(SETTINGS.len());
        for setting in SETTINGS {
            let source = match pick(setting, flags, environment, file)? {
                None => Source::Default,
                Some((text, source)) => {
                    setting.store(&mut settings, &text).map_err(|reason| {
                        Failure::usage(format_args!("`{}` from {source}: {reason}", setting.name))
                    })?;
                    source
                }
            };
            entries.push(Entry { setting, source });
        }
        settings.broker.cluster = settings.cluster.assemble().map_err(Failure::usage)?;
        let has_default_listener = entries
            .iter()
            .any(|it| it.setting.name == "listen" && matches!(it.source, Source::Default));
        settings.broker.join = settings.cluster.assemble_join(has_default_listener);
        let listeners = settings.listeners.clone();
        let assembled = listeners.assemble(&mut settings.broker);
        assembled.map_err(Failure::usage)?;
        Ok(Self { settings, entries })
    }
}

/// The value from the source with the highest precedence.
fn pick(
    setting: &Setting,
    flags: &ServeFlags,
    environment: &dyn Fn(&str) -> Option<String>,
    file: Option<&SettingsFile>,
) -> Result<Option<(String, Source)>, Failure> {
    if let Some(text) = flags.text(setting.name) {
        return Ok(Some((text.to_owned(), Source::Flag(setting.name))));
    }
    let variable = setting.environment();
    // An empty variable counts as unset: unit files and containers often cannot unset one.
    if let Some(text) = environment(&variable).filter(|text| !typed::clean(text).is_empty()) {
        return Ok(Some((text, Source::Environment(variable))));
    }
    if let Some(file) = file
        && let Some(text) = file.text(setting.name)?
    {
        return Ok(Some((text, Source::File(file.path.clone()))));
    }
    Ok(None)
}

/// Returns variables that look like misspelt settings, with the probable names.
///
/// They only cause a warning: other programs may own such names (an orchestrator sets
/// `LAMINARMQ_SERVICE_HOST` and the like for a service of that name).
pub(crate) fn misspelt_variables(names: impl Iterator<Item = String>) -> Vec<(String, String)> {
    const PREFIX: &str = "LAMINARMQ_";
    let known: Vec<String> = SETTINGS.iter().map(Setting::environment).collect();
    let others = [
        "LAMINARMQ_BROKERS",
        "LAMINARMQ_CONFIG",
        "LAMINARMQ_COMMIT",
        "LAMINARMQ_BIN",
        "LAMINARMQ_LONG",
    ];
    names
        .filter(|name| name.starts_with(PREFIX))
        .filter(|name| !known.contains(name) && !others.contains(&name.as_str()))
        .filter_map(|name| {
            let meant = suggest::nearest(
                &name[PREFIX.len()..],
                known.iter().map(|it| &it[PREFIX.len()..]),
            )?;
            Some((name, format!("{PREFIX}{meant}")))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn file(text: &str) -> SettingsFile {
        SettingsFile::parse(Path::new("x.toml"), text).expect("a good file")
    }

    fn source(resolved: &Resolved, name: &str) -> String {
        let entry = resolved.entries.iter().find(|e| e.setting.name == name);
        entry.expect("a known setting").source.to_string()
    }

    #[test]
    fn each_layer_wins_over_the_ones_below() {
        let flags = ServeFlags::from([("listen", "127.0.0.1:1")]);
        let environment = |name: &str| match name {
            "LAMINARMQ_LISTEN" => Some(String::from("127.0.0.1:2")),
            "LAMINARMQ_SHARDS" => Some(String::from("2")),
            "LAMINARMQ_DATA_DIR" => Some(String::new()),
            _ => None,
        };
        let file = file("listen = '127.0.0.1:3'\nshards = 3\ndefault-partitions = 3\n");
        let resolved = Resolved::from_layers(&flags, &environment, Some(&file)).expect("resolves");

        assert_eq!(resolved.settings.broker.listen.port, 1);
        assert_eq!(source(&resolved, "listen"), "flag --listen");
        assert_eq!(resolved.settings.broker.shards, 2);
        assert_eq!(source(&resolved, "shards"), "environment LAMINARMQ_SHARDS");
        assert_eq!(resolved.settings.broker.default_partitions, 3);
        assert_eq!(source(&resolved, "default-partitions"), "file x.toml");
        assert_eq!(
            resolved.settings.broker.data_dir,
            Path::new("./laminarmq-data")
        );
        assert_eq!(source(&resolved, "data-dir"), "default");
    }

    #[test]
    fn a_bad_value_is_blamed_on_its_layer() {
        let environment = |name: &str| (name == "LAMINARMQ_SHARDS").then(|| String::from("lots"));
        let failure = Resolved::from_layers(&ServeFlags::default(), &environment, None)
            .expect_err("no number");
        assert_eq!(
            failure.render(false).as_deref(),
            Some(
                "error: `shards` from environment LAMINARMQ_SHARDS: \
                 `lots` is not a number from 1 to 256"
            )
        );
    }

    #[test]
    fn misspelt_variable_is_detected_and_others_are_ignored() {
        let names = [
            "LAMINARMQ_LISTN",
            "LAMINARMQ_SERVICE_HOST",
            "LAMINARMQ_LISTEN",
            "LAMINARMQ_PORT",
            "PATH",
        ];
        let misspelt = misspelt_variables(names.into_iter().map(String::from));
        assert_eq!(
            misspelt,
            [(
                String::from("LAMINARMQ_LISTN"),
                String::from("LAMINARMQ_LISTEN")
            )]
        );
    }
}
