//! Merges flags, environment, file, Kafka's settings and defaults, and records the source of each value.

use std::io::ErrorKind;
use std::net::{TcpListener, ToSocketAddrs};
use std::path::{Path, PathBuf};

use laminarmq_broker::BrokerConfig;
use laminarmq_cli::values::typed;
use laminarmq_text::failure::Failure;

use super::file::SettingsFile;
use super::flags::ServeFlags;
use super::home;
use super::kafka::{self, Given, Translation};
use super::setting::{Kind, Setting};
use super::settings::{SETTINGS, ServeSettings, named};
use super::sources::{Source, Sources};
use super::variables::Variables;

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
    pub(crate) kafka: Translation,
}

impl Resolved {
    /// Reads all sources of this process.
    pub(crate) fn load(flags: &ServeFlags) -> Result<Self, Failure> {
        let config = flags.config.as_deref().map(home::expand).transpose();
        let config = config.map_err(|why| Failure::usage(format_args!("--config: {why}")))?;
        let variables = &Variables::of_process();
        let unknown_variables = variables.check_unknown()?;
        let without_file = Sources {
            flags,
            variables,
            file: None,
        };
        let file = match &config {
            // The file in the working directory belongs to the real broker.
            None if without_file.has(named("temp")) => None,
            _ => SettingsFile::find(config.as_ref().map(|it| it.path.as_path()))?,
        };
        let mut resolved = Self::from_layers(flags, variables, file.as_ref())?;
        let warnings = &mut resolved.warnings;
        warnings.extend(config.and_then(|it| Some(format!("--config: {}", it.warning?))));
        warnings.extend(unknown_variables);
        if resolved.settings.reads_kafka_variables {
            kafka::check_prefixes(variables)?;
        } else if let Some(doubt) = kafka::doubt_of_unread(variables) {
            let is_ignored = resolved.settings.is_temporary
                || *resolved.source_of("kafka-env") != Source::Default;
            let warning = doubt
                .resolve(is_ignored)
                .map_err(|doubt| Failure::usage(&doubt).hint(doubt.hint()))?;
            resolved.warnings.push(warning);
        }
        Ok(resolved)
    }

    /// Fails if one of Kafka's settings is invalid, or cannot be ignored safely.
    pub(crate) fn check_kafka_settings(&self) -> Result<(), Failure> {
        if self.kafka.refusals.is_empty() {
            return Ok(());
        }
        let failure = Failure::usage(format_args!(
            "cannot apply Kafka's settings. {}",
            self.kafka.refusals.join(". ")
        ));
        Err(failure
            .hint("correct or remove them; docs/reference/kafka-properties.md says what becomes of each one"))
    }

    /// Kafka has no HTTP port, so its settings cannot keep several brokers of one machine from the same one.
    pub(crate) fn avoid_busy_http_port(&mut self) {
        let is_unasked = !self.kafka.rows.is_empty() && *self.source_of("http") == Source::Default;
        let Some(http) = self
            .settings
            .broker
            .http
            .as_mut()
            .filter(|http| is_unasked && http.port != 0)
        else {
            return;
        };
        let mut addresses = (http.host.as_str(), http.port)
            .to_socket_addrs()
            .into_iter()
            .flatten();
        if addresses.any(|address| {
            TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
        }) {
            self.warnings.push(format!("another program listens on {http}, so HTTP gets a free port; choose one with --http"));
            http.port = 0;
        }
    }

    /// Reads only the data directory, and whether the user has named it. The working directory may belong to another user, so
    /// its settings file does not count as naming it.
    pub(crate) fn data_dir(flags: &ServeFlags) -> Option<(PathBuf, bool)> {
        let named = flags.config.as_deref().map(home::expand).transpose().ok()?;
        let file = SettingsFile::find(named.as_ref().map(|named| named.path.as_path()));
        let setting = SETTINGS.iter().find(|it| it.name == "data-dir")?;
        let file = file.ok().flatten();
        let sources = Sources {
            flags,
            variables: &Variables::of_process(),
            file: file.as_ref(),
        };
        let Some((text, source)) = sources.pick(setting).ok()? else {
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

    pub(super) fn from_layers(
        flags: &ServeFlags,
        variables: &Variables,
        file: Option<&SettingsFile>,
    ) -> Result<Self, Failure> {
        let sources = Sources {
            flags,
            variables,
            file,
        };
        let mut kafka = read_kafka_settings(sources)?;
        let mut resolved = Self {
            settings: if sources.has(named("temp")) {
                ServeSettings::temporary()
            } else {
                ServeSettings::default()
            },
            entries: Vec::with_capacity(SETTINGS.len()),
            warnings: std::mem::take(&mut kafka.warnings),
            kafka,
        };
        for setting in SETTINGS {
            resolved.resolve(setting, sources)?;
        }
        // After a refusal the translation is incomplete, so that further errors would mislead.
        if resolved.kafka.refusals.is_empty() {
            resolved.assemble().map_err(Failure::usage)?;
        }
        Ok(resolved)
    }

    fn resolve(&mut self, setting: &'static Setting, sources: Sources<'_>) -> Result<(), Failure> {
        let of_kafka = self.kafka.values_of(setting.name);
        // The last one has the highest precedence.
        let mut values =
            Vec::from_iter(of_kafka.map(|it| (it.text.clone(), Source::Kafka(it.origin.clone()))));
        values.extend(sources.pick(setting)?);
        if !setting.is_additive() {
            values = Vec::from_iter(values.pop());
        }
        for (text, source) in &values {
            let about = |what| format!("`{}` from {source}: {what}", setting.name);
            let stored = store(setting, &mut self.settings, text);
            self.warnings
                .extend(stored.map_err(about).map_err(Failure::usage)?.map(about));
        }
        let source = values.pop().map_or(Source::Default, |(_, source)| source);
        self.entries.push(Entry { setting, source });
        Ok(())
    }

    fn source_of(&self, name: &str) -> &Source {
        let entry = self.entries.iter().find(|it| it.setting.name == name);
        &entry.expect("the name of a setting").source
    }

    /// Combines the settings that depend on each other.
    fn assemble(&mut self) -> Result<(), String> {
        if self.settings.is_temporary {
            self.warnings
                .extend(unused_data_dir(self.source_of("data-dir"))?);
        }
        self.settings.has_retention_of_kafka =
            matches!(self.source_of("default-retention"), Source::Kafka(_));
        let has_default_listener = *self.source_of("listen") == Source::Default;
        let settings = &mut self.settings;
        settings.broker.cluster = settings.cluster.assemble()?;
        settings.broker.join = settings.cluster.assemble_join(has_default_listener);
        settings.broker.security.users = self.kafka.users.clone();
        settings.listeners.assemble(&mut settings.broker)?;
        settings.security.assemble(&mut settings.broker)
    }
}

/// Returns the warning. A user who names a directory expects to keep its records, but images have a variable for it.
fn unused_data_dir(source: &Source) -> Result<Option<String>, String> {
    let problem = format!(
        "`temp` has a directory of its own, which it deletes, and does not use `data-dir` from {source}"
    );
    match source {
        Source::Default => Ok(None),
        Source::Environment(_) | Source::Kafka(_) => Ok(Some(problem)),
        Source::Flag(_) | Source::File(_) => Err(format!(
            "{problem}; remove one of them; TMPDIR selects the place of that directory"
        )),
    }
}

fn read_kafka_settings(sources: Sources<'_>) -> Result<Translation, Failure> {
    let mut given = Given::default();
    if let Some((text, source)) = sources.pick(named("kafka-config"))? {
        let expanded = home::expand(Path::new(typed::clean(&text)));
        let added = expanded.and_then(|it| given.add_file(&it.path));
        added.map_err(|why| Failure::usage(format_args!("`kafka-config` from {source}: {why}")))?;
    }
    if sources.has(named("kafka-env")) {
        given.add_variables(sources.variables);
    }
    if given.is_empty() && sources.has(named("kafka-config")) {
        let failure = Failure::usage("the file of `kafka-config` has no settings");
        return Err(failure.hint("check what has written it, or start without it"));
    }
    Ok(kafka::translate(&given, &|name| sources.has(named(name))))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> SettingsFile {
        SettingsFile::parse(Path::new("x.toml"), text).expect("a good file")
    }

    fn source(resolved: &Resolved, name: &str) -> String {
        resolved.source_of(name).to_string()
    }

    #[test]
    fn each_layer_wins_over_the_ones_below() {
        let flags = ServeFlags::from([("listen", "127.0.0.1:1")]);
        let environment = Variables::from_iter([
            ("LAMINARMQ_LISTEN", "127.0.0.1:2"),
            ("LAMINARMQ_SHARDS", "2"),
            ("LAMINARMQ_DATA_DIR", ""),
        ]);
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
    fn a_duration_without_a_unit_is_an_error_in_every_layer() {
        let is_duration = |setting: &&Setting| {
            matches!(
                setting.kind,
                Kind::Period(_) | Kind::Delay(_) | Kind::PeriodOrNone(_)
            )
        };
        for setting in SETTINGS.iter().filter(is_duration) {
            let flags = ServeFlags::from([(setting.name, "7")]);
            let variables = Variables::from_iter([(setting.environment(), "7")]);
            let file = file(&format!("{} = 7", setting.name));
            for resolved in [
                Resolved::from_layers(&flags, &Variables::default(), None),
                Resolved::from_layers(&ServeFlags::default(), &variables, None),
                Resolved::from_layers(&ServeFlags::default(), &Variables::default(), Some(&file)),
            ] {
                let error = resolved
                    .expect_err(setting.name)
                    .render(false)
                    .expect("a text");
                assert!(error.contains("`7` has no unit; write 7ms, 7s"), "{error}");
            }
        }
    }

    #[test]
    fn doubtful_sizes_and_counts_get_a_warning() {
        let flags = ServeFlags::default();
        let environment = Variables::from_iter([("LAMINARMQ_TAIL_CACHE", "512")]);
        let file = file(
            "max-connections = 10.000\ngroup-initial-rebalance-delay = 0\n\
             node-timeout = -1\noffsets-retention = '7d'\nmemory = 1073741824\nshards = 2\n",
        );
        let resolved = Resolved::from_layers(&flags, &environment, Some(&file)).expect("resolves");
        assert_eq!(resolved.settings.broker.limits.tail_cache_bytes, 512);
        assert_eq!(
            resolved.warnings,
            [
                "`max-connections` from file x.toml: `10.000` is read as 10; write 10 for that, or 10000",
                "`tail-cache` from environment LAMINARMQ_TAIL_CACHE: `512` has no unit, and is read as bytes; write \
                 512B for that, or 512KiB, 512MiB or 512GiB",
            ]
        );
    }

    #[test]
    fn a_bad_value_is_blamed_on_its_layer() {
        let environment = Variables::from_iter([("LAMINARMQ_SHARDS", "lots")]);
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
}
