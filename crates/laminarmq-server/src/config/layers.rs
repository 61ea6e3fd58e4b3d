//! Merges flags, environment, file and defaults, and records the source of each value.

use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

use laminarmq_broker::BrokerConfig;
use laminarmq_cli::values::{suggest, typed};
use laminarmq_text::failure::Failure;

use super::file::SettingsFile;
use super::flags::ServeFlags;
use super::home;
use super::setting::{Kind, Setting};
use super::settings::{SETTINGS, ServeSettings};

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
    /// About values that are valid, but may have been meant otherwise.
    pub(crate) warnings: Vec<String>,
}

impl Resolved {
    /// Reads all sources of this process.
    pub(crate) fn load(flags: &ServeFlags) -> Result<Self, Failure> {
        let named = flags.config.as_deref().map(home::expand).transpose();
        let named = named.map_err(|why| Failure::usage(format_args!("--config: {why}")))?;
        let file = SettingsFile::find(named.as_ref().map(|named| named.path.as_path()))?;
        let environment = |name: &str| {
            // A value that is not valid UTF-8 must fail its check instead of being ignored.
            let value = std::env::var_os(name)?;
            Some(value.to_string_lossy().into_owned())
        };
        let mut resolved = Self::from_layers(flags, &environment, file.as_ref())?;
        let warnings = &mut resolved.warnings;
        warnings.extend(named.and_then(|named| Some(format!("--config: {}", named.warning?))));
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        for (name, meant) in misspelt_variables(names) {
            warnings.push(format!(
                "unknown environment variable {name}; did you mean {meant}?"
            ));
        }
        Ok(resolved)
    }

    /// Reads only the data directory, and whether the user has named it. The working directory may belong to another user, so
    /// its settings file does not count as naming it.
    pub(crate) fn data_dir(flags: &ServeFlags) -> Option<(PathBuf, bool)> {
        let named = flags.config.as_deref().map(home::expand).transpose().ok()?;
        let file = SettingsFile::find(named.as_ref().map(|named| named.path.as_path()));
        let setting = SETTINGS.iter().find(|it| it.name == "data-dir")?;
        let environment = |name: &str| std::env::var(name).ok();
        let Some((text, source)) =
            pick(setting, flags, &environment, file.ok().flatten().as_ref()).ok()?
        else {
            return Some((BrokerConfig::default().data_dir, false));
        };
        let path = home::expand(Path::new(typed::clean(&text))).ok()?.path;
        Some((path, named.is_some() || !matches!(source, Source::File(_))))
    }

    /// Rejects a value that may be a secret instead of its file. The broker would repeat it in an error.
    pub(crate) fn check_secret_files(&self) -> Result<(), Failure> {
        let mut entries = self.entries.iter();
        let Some(Entry { setting, source }) =
            entries.find(|it| it.setting.hides_value(&self.settings))
        else {
            return Ok(());
        };
        Err(Failure::usage(format_args!(
            "`{}` from {source} names no file; the value is not shown, because it may be the secret itself",
            setting.name
        ))
        .hint("write the secret to a file, and give the path of that file"))
    }

    /// Merges the sources; `environment` looks up a variable.
    pub(super) fn from_layers(
        flags: &ServeFlags,
        environment: &dyn Fn(&str) -> Option<String>,
        file: Option<&SettingsFile>,
    ) -> Result<Self, Failure> {
        let mut settings = ServeSettings::default();
        let mut entries = Vec::with_capacity(SETTINGS.len());
        let mut warnings = Vec::new();
        for setting in SETTINGS {
            let source = match pick(setting, flags, environment, file)? {
                None => Source::Default,
                Some((text, source)) => {
                    let about = |what| format!("`{}` from {source}: {what}", setting.name);
                    let stored = store(setting, &mut settings, &text);
                    warnings.extend(stored.map_err(about).map_err(Failure::usage)?.map(about));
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
        let assembled = settings.security.assemble(&mut settings.broker);
        assembled.map_err(Failure::usage)?;
        Ok(Self {
            settings,
            entries,
            warnings,
        })
    }
}

/// Stores a value, and returns the warning about it.
fn store(
    setting: &Setting,
    settings: &mut ServeSettings,
    text: &str,
) -> Result<Option<String>, String> {
    setting.store(settings, text)?;
    let expand = || home::expand(Path::new(typed::clean(text)));
    match setting.kind {
        Kind::Path(set) | Kind::File(set) => {
            let expanded = expand()?;
            set(settings, expanded.path);
            Ok(expanded.warning)
        }
        // The errors and warnings of the expansion repeat the value.
        Kind::SecretFile(set) => {
            expand().into_iter().for_each(|it| set(settings, it.path));
            Ok(None)
        }
        Kind::Location(set) if !text.contains("://") => {
            let expanded = expand()?;
            set(settings, expanded.path.display().to_string());
            Ok(expanded.warning)
        }
        _ => Ok(setting.warning(text)),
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
fn misspelt_variables(names: impl Iterator<Item = String>) -> Vec<(String, String)> {
    const PREFIX: &str = "LAMINARMQ_";
    let known: Vec<String> = SETTINGS.iter().map(Setting::environment).collect();
    let others = [
        "LAMINARMQ_BROKERS",
        "LAMINARMQ_CONFIG",
        "LAMINARMQ_COMMIT",
        "LAMINARMQ_BIN",
        "LAMINARMQ_LONG",
        "LAMINARMQ_PROFILE",
        "LAMINARMQ_USER",
        "LAMINARMQ_PASSWORD",
        "LAMINARMQ_PASSWORD_FILE",
        "LAMINARMQ_TOKEN_FILE",
        "LAMINARMQ_SASL_MECHANISM",
        "LAMINARMQ_TLS_CA",
        "LAMINARMQ_CLIENT_TLS",
        "LAMINARMQ_CLIENT_TLS_CERT",
        "LAMINARMQ_CLIENT_TLS_KEY",
        "LAMINARMQ_CLIENT_SECURITY",
        "LAMINARMQ_COMMAND_CONFIG",
    ];
    names
        .filter(|name| name.starts_with(PREFIX))
        .filter(|name| !known.contains(name) && !others.contains(&name.as_str()))
        .filter_map(|name| {
            let typed = &name[PREFIX.len()..];
            let mut known = known.iter().map(|it| &it[PREFIX.len()..]);
            let meant = suggest::nearest(typed, known.clone())
                .or_else(|| known.find(|it| it.strip_suffix("_FILE") == Some(typed)))?;
            Some((name, format!("{PREFIX}{meant}")))
        })
        .collect()
}

#[cfg(test)]
mod tests {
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
    fn bare_numbers_keep_their_meaning_with_a_warning_in_every_layer() {
        let flags = ServeFlags::from([("idle-timeout", "600000")]);
        let environment =
            |name: &str| (name == "LAMINARMQ_TAIL_CACHE").then(|| String::from("512"));
        let file = file(
            "default-retention = 7\nmax-connections = 10.000\ngroup-initial-rebalance-delay = 0\n\
             node-timeout = -1\noffsets-retention = '7d'\nmemory = 1073741824\nshards = 2\n",
        );
        let resolved = Resolved::from_layers(&flags, &environment, Some(&file)).expect("resolves");
        let retention = resolved.settings.broker.default_retention;
        assert_eq!(retention.map(|time| time.as_secs()), Some(7));
        assert_eq!(resolved.settings.broker.limits.tail_cache_bytes, 512);
        assert_eq!(
            resolved.warnings,
            [
                "`default-retention` from file x.toml: `7` has no unit, and is read as seconds; write 7s for that, or \
                 7ms, 7m, 7h or 7d",
                "`max-connections` from file x.toml: `10.000` is read as 10; write 10 for that, or 10000",
                "`idle-timeout` from flag --idle-timeout: `600000` has no unit, and is read as seconds; write 600000s \
                 for that, or 600000ms, 600000m, 600000h or 600000d",
                "`tail-cache` from environment LAMINARMQ_TAIL_CACHE: `512` has no unit, and is read as bytes; write \
                 512B for that, or 512KiB, 512MiB or 512GiB",
            ]
        );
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
