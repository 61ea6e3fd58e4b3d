//! The TOML file: flat keys, each the name of a setting.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use laminarmq_cli::values::suggest;
use laminarmq_text::encoding;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::shown;
use toml::{Spanned, Table, Value};

use super::kafka::table::{Treatment, row_of};
use super::setting::Setting;
use super::settings::SETTINGS;

/// The settings file in the working directory that is read by default.
pub(crate) const DEFAULT_FILE: &str = "laminarmq.toml";
/// Limit of a settings file. A larger one was probably named by mistake.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// Names of Kafka's topics and clients that people take for settings.
const OTHER_NAMES: [(&str, &str); 3] = [
    ("retention.ms", "default-retention"),
    ("max.message.bytes", "topic-defaults"),
    ("security.protocol", "security"),
];

/// A settings file without unknown keys.
#[derive(Debug)]
pub(crate) struct SettingsFile {
    pub(crate) path: PathBuf,
    values: Table,
}

impl SettingsFile {
    /// Reads the file `path`, or else `./laminarmq.toml` if it exists.
    pub(crate) fn find(path: Option<&Path>) -> Result<Option<Self>, Failure> {
        if let Some(path) = path {
            let bytes = read(path).map_err(|error| cannot_read(path, &error))?;
            return Self::decode(path, &bytes).map(Some);
        }
        let path = Path::new(DEFAULT_FILE);
        match read(path) {
            Ok(bytes) => Self::decode(path, &bytes).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(cannot_read(path, &error)),
        }
    }

    fn decode(path: &Path, bytes: &[u8]) -> Result<Self, Failure> {
        let text = encoding::decode_file(bytes)
            .map_err(|why| Failure::usage(format_args!("cannot read {}: {why}", path.display())))?;
        // TOML has no line end of a single carriage return, and none within a string.
        Self::parse(path, &text.replace("\r\n", "\n").replace('\r', "\n"))
    }

    /// Parses `text`, the content of `path`.
    pub(crate) fn parse(path: &Path, text: &str) -> Result<Self, Failure> {
        let shown = path.display();
        let mut values: Table = text.parse().map_err(|error: toml::de::Error| {
            let at = error.span().map_or(0, |span| span.start.min(text.len()));
            let line = text[..at].matches('\n').count() + 1;
            let failure = Failure::usage(format_args!(
                "{shown}:{line}: {}",
                error.message().trim_end().replace('\n', ", ")
            ));
            match text.lines().nth(line - 1).and_then(hint) {
                Some(hint) => failure.hint(hint),
                None => failure,
            }
        })?;
        if let Some((key, value)) = values.iter().find(|(key, _)| !is_setting(key)) {
            return Err(unknown(path, key, value));
        }
        // The digits of a float are kept as they were written: `10.000` may be meant as ten thousand.
        let spanned: BTreeMap<String, Spanned<Value>> = toml::from_str(text).unwrap_or_default();
        for (key, value) in spanned {
            let written = text
                .get(value.span())
                .filter(|_| value.get_ref().is_float());
            if let Some(written) = written {
                values.insert(key, Value::from(written.trim_start_matches('+')));
            }
        }
        Ok(Self {
            path: path.to_owned(),
            values,
        })
    }

    /// The value of `name`, as the text of the equivalent flag.
    pub(crate) fn text(&self, name: &str) -> Result<Option<String>, Failure> {
        match self.values.get(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(Value::Integer(number)) => Ok(Some(number.to_string())),
            Some(Value::Boolean(on)) => Ok(Some(on.to_string())),
            Some(Value::Array(items)) if is_list(name) && items.iter().all(Value::is_str) => {
                let items: Vec<_> = items.iter().filter_map(Value::as_str).collect();
                Ok(setting(name).map(|it| items.join(it.separator())))
            }
            Some(other) => Err(Failure::usage(format_args!(
                "{}: `{name}` is a {}",
                self.path.display(),
                other.type_str()
            ))
            .hint("want a string, a whole number, true or false")),
        }
    }
}

fn setting(name: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name == name)
}

fn is_setting(name: &str) -> bool {
    setting(name).is_some()
}

/// The setting that an unknown name stands for.
pub(crate) fn meant_setting(name: &str) -> Option<&'static str> {
    let names = || SETTINGS.iter().map(|setting| setting.name);
    let dotted = name.replace(['-', '_'], ".");
    if let Treatment::Translated(ours, _) = row_of(&dotted).treatment {
        return Some(ours);
    }
    let of_kafka = OTHER_NAMES.iter().find(|(known, _)| *known == dotted);
    (of_kafka.map(|(_, ours)| *ours))
        .or_else(|| suggest::nearest(name, names()))
        .or_else(|| names().find(|known| known.strip_suffix("-file") == Some(name)))
        .or_else(|| suggest::nearest(dotted.strip_suffix(".ms")?, names()))
        .or_else(|| names().find(|known| known.strip_prefix("default-") == Some(name)))
}

fn unknown(path: &Path, key: &str, mut value: &Value) -> Failure {
    // TOML reads `log.retention.hours` and `[log]` as tables.
    let mut name = key.to_owned();
    let mut last = key;
    while let Some((key, inner)) = value.as_table().and_then(|table| table.iter().next()) {
        name = format!("{name}.{key}");
        (last, value) = (key, inner);
    }
    let failure = Failure::usage(format_args!("{}: unknown setting `{name}`", path.display()));
    match meant_setting(&name) {
        Some(meant) => failure.hint(format_args!("did you mean `{meant}`?")),
        None if is_setting(last) || value.is_table() => failure.hint(format_args!(
            "the file has no sections; remove the line `[{key}]`"
        )),
        None => failure.hint("`laminarmq config example` prints a file with every setting"),
    }
}

fn is_list(name: &str) -> bool {
    setting(name).is_some_and(Setting::is_list)
}

/// A hint for a common mistake in a line that is not valid TOML.
fn hint(line: &str) -> Option<String> {
    if line.contains(['\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}']) {
        return Some(String::from(
            "the quotes must be straight ones (\"), as a plain text editor writes them",
        ));
    }
    if line.trim_start().starts_with("```") {
        return Some(String::from(
            "remove this line and the closing one: they mark a code block in Markdown",
        ));
    }
    let is_odd_space = |c: &char| !c.is_ascii() && (c.is_whitespace() || shown::acts(*c));
    if let Some(space) = line.chars().find(is_odd_space) {
        let code = u32::from(space);
        return Some(format!(
            "the line has the invisible character U+{code:04X}, as copied text may; type the line again"
        ));
    }
    let (name, value) = line.split_once(['=', ':'])?;
    let name = name.trim();
    let value = value.trim();
    if !is_setting(name) {
        return meant_setting(name).map(|meant| format!("write the setting as {meant} = \"...\""));
    }
    let shown = if setting(name).is_some_and(Setting::is_sensitive) {
        "..."
    } else {
        value
    };
    (!value.is_empty() && !value.contains(['"', '\'', '[', '=']))
        .then(|| format!("text needs quotes: {name} = \"{shown}\""))
}

pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let length = std::fs::File::open(path)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    if length as u64 > FILE_BYTES_MAX {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            "larger than 1 MiB, so it is not a settings file",
        ));
    }
    Ok(bytes)
}

fn cannot_read(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format_args!("cannot read {}: {error}", path.display()))
        .hint("give a readable TOML file with --config FILE")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<SettingsFile, String> {
        SettingsFile::parse(Path::new("x.toml"), text)
            .map_err(|failure| failure.render(false).unwrap_or_default())
    }

    #[test]
    fn strings_numbers_and_switches() {
        let file = parse("listen = '0.0.0.0:1'\nshards = 3\nauto-create-topics = false\n")
            .expect("a good file");
        let text = |name| file.text(name).expect("a plain value");
        assert_eq!(text("listen").as_deref(), Some("0.0.0.0:1"));
        assert_eq!(text("shards").as_deref(), Some("3"));
        assert_eq!(text("auto-create-topics").as_deref(), Some("false"));
        assert_eq!(text("data-dir"), None);
    }

    #[test]
    fn editors_may_add_a_mark_and_line_ends_of_their_own() {
        let text = "# caf\u{e9}\r\nlisten = 'a:1'\r\nshards = 3\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe", &utf16[..]].concat(),
            text.replace('\n', "").into_bytes(),
        ] {
            let file = SettingsFile::decode(Path::new("x.toml"), &bytes).expect("a good file");
            let text = |name| file.text(name).expect("a plain value");
            assert_eq!(text("listen").as_deref(), Some("a:1"));
            assert_eq!(text("shards").as_deref(), Some("3"));
        }
    }

    #[test]
    fn an_unknown_key_is_refused_by_name() {
        assert_eq!(
            parse("data_dir = 'x'").expect_err("an unknown key"),
            "error: x.toml: unknown setting `data_dir`: did you mean `data-dir`?"
        );
        for (text, says) in [
            ("[serve]\nlisten = 'x'", "remove the line `[serve]`"),
            (
                "log.retention.hours = 168",
                "`log.retention.hours`: did you mean `default-retention`?",
            ),
            (
                "group.min.session.timeout.ms = 1",
                "`group-min-session-timeout`",
            ),
            ("partitions = 3", "`default-partitions`"),
            ("log.dirs=/var/lib/kafka", "data-dir = "),
            ("colour = true", "config example"),
        ] {
            let error = parse(text).expect_err(text);
            assert!(error.contains(says), "{error}");
        }
    }

    #[test]
    fn a_broken_file_names_its_line() {
        let error = parse("listen = 'a:1'\nshards = = 2\n").expect_err("no TOML");
        assert!(error.starts_with("error: x.toml:2: "), "{error}");
        for (text, says) in [
            ("listen = \u{201c}a:1\u{201d}", "straight"),
            ("\r\nlisten = 0.0.0.0:9092\r\n", "listen = \"0.0.0.0:9092\""),
            ("```toml\nshards = 1", "Markdown"),
            ("shards =\u{a0}1", "U+00A0"),
            ("idle-timeout: 10m", "idle-timeout = \"10m\""),
        ] {
            let error = parse(text).expect_err("no TOML");
            assert!(error.contains(says), "{error}");
        }
    }

    #[test]
    fn only_some_values_are_lists() {
        let file = parse("listen = ['a://b:1', 'c://d:2']\nhttp = ['a:1']\ncluster = [1]");
        let file = file.expect("the keys are known");
        let listen = file.text("listen").expect("a list of addresses");
        assert_eq!(listen.as_deref(), Some("a://b:1,c://d:2"));
        assert!(file.text("http").is_err() && file.text("cluster").is_err());
    }

    #[test]
    fn a_named_file_must_be_there() {
        let missing = Path::new("/nonexistent/laminarmq.toml");
        assert!(SettingsFile::find(Some(missing)).is_err());
    }
}
