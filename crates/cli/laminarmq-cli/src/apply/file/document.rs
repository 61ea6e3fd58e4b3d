//! Finds and parses the TOML files. Each key keeps its file and line, and each value becomes the text of the equivalent flag.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::{self, Display};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use laminarmq_text::encoding::decode_file;
use laminarmq_text::failure::Failure;
use toml::de::{DeTable, DeValue};

use crate::values::suggest;

/// A larger file was probably named by mistake.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// Bounds the search below a directory, whose links may form a cycle.
const SEARCHED_ENTRIES_MAX: usize = 100_000;
/// The tables in which other programs have the configs of a topic.
const CONFIG_TABLES: [&str; 6] = [
    "config",
    "configs",
    "configuration",
    "options",
    "properties",
    "settings",
];
/// As a path, it stands for standard input.
const STDIN: &str = "-";

#[derive(Debug, Clone)]
pub(in crate::apply) struct Place {
    file: Arc<Path>,
    line: usize,
}

impl Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file.display(), self.line)
    }
}

impl Place {
    pub(super) fn error(&self, what: impl Display) -> Failure {
        Failure::usage(format_args!("{self}: {what}"))
    }

    /// A relative path starts at the directory of the file.
    pub(super) fn path(&self, text: &str) -> PathBuf {
        self.file.parent().unwrap_or(Path::new("")).join(text)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) place: Place,
    /// Whether the key is written in brackets, and not before `=`.
    pub(super) is_header: bool,
    pub(super) value: Value,
}

#[derive(Debug, Clone)]
pub(super) enum Value {
    Text(String),
    List(Vec<Entry>),
    Table(Vec<Entry>),
}

impl Entry {
    /// The key as the name of a flag.
    pub(super) fn name(&self) -> String {
        self.key.trim().to_ascii_lowercase().replace('_', "-")
    }

    pub(super) fn invalid(&self, why: impl Display) -> Failure {
        self.place.error(format_args!("`{}`: {why}", self.key))
    }

    pub(super) fn unknown<'a>(&self, known: impl IntoIterator<Item = &'a str>) -> Failure {
        let failure = self.place.error(format_args!("unknown key `{}`", self.key));
        match suggest::nearest(&self.key, known) {
            Some(meant) => failure.hint(format_args!("did you mean `{meant}`?")),
            None => failure.hint("`laminarmq apply --json-schema` lists all keys"),
        }
    }

    pub(super) fn text(&self) -> Result<&str, Failure> {
        match &self.value {
            Value::Text(text) => Ok(text),
            _ => Err(self.invalid("it takes one value")),
        }
    }

    /// One value is a list too.
    pub(super) fn texts(&self) -> Result<Vec<&str>, Failure> {
        match &self.value {
            Value::List(items) => items.iter().map(Self::text).collect(),
            _ => Ok(vec![self.text()?]),
        }
    }

    pub(super) fn table(&self) -> Result<&[Self], Failure> {
        match &self.value {
            Value::Table(entries) => Ok(entries),
            _ => Err(self.invalid("it must be a table with keys")),
        }
    }

    pub(super) fn tables(&self) -> Result<&[Self], Failure> {
        match &self.value {
            Value::List(items) => Ok(items),
            _ => Err(self.invalid(format_args!("start each entry with [[{}]]", self.key))),
        }
    }

    /// Returns a copy of this table without a key, and the entry of that key.
    pub(super) fn split_off(&self, key: &str) -> Result<(Self, Option<&Self>), Failure> {
        let entries = self.table()?;
        let others = entries.iter().filter(|entry| entry.key != key);
        let rest = Self {
            key: self.key.clone(),
            place: self.place.clone(),
            is_header: self.is_header,
            value: Value::Table(others.cloned().collect()),
        };
        Ok((rest, entries.iter().find(|entry| entry.key == key)))
    }

    /// The values in this table and in those within it, with the keys of their paths joined by dots.
    pub(super) fn leaves(&self) -> Result<Vec<Self>, Failure> {
        let mut leaves = Vec::new();
        for entry in self.table()? {
            if !matches!(&entry.value, Value::Table(inner) if !inner.is_empty()) {
                leaves.push(entry.clone());
                continue;
            }
            for mut leaf in entry.leaves()? {
                leaf.key = format!("{}.{}", entry.key, leaf.key);
                leaves.push(leaf);
            }
        }
        Ok(leaves)
    }

    /// For the table of a resource in `section`. TOML reads `[topics.a.b]` as a table `b` within `a`. `is_key` knows the keys of
    /// such a resource, and `inner` are the tables that it may have.
    pub(super) fn check_quotes(
        &self,
        section: &str,
        inner: &[&str],
        is_key: impl Fn(&str) -> bool,
    ) -> Result<(), Failure> {
        for entry in self.table()? {
            let Value::Table(_) = entry.value else {
                continue;
            };
            let leaves = entry.leaves()?;
            let is_misplaced =
                |leaf: &Self| is_key(&leaf.key) && !is_key(&format!("{}.{}", entry.key, leaf.key));
            let is_name = entry.is_header || leaves.iter().any(is_misplaced);
            if CONFIG_TABLES.contains(&entry.name().as_str()) {
                let failure = entry
                    .place
                    .error(format_args!("there is no table `{}`", entry.key));
                return Err(failure.hint(format_args!(
                    "put its keys directly into the table of `{}`",
                    self.key
                )));
            }
            if is_name && !inner.contains(&entry.key.as_str()) {
                let mut name = format!("{}.{}", self.key, entry.key);
                let mut last = entry;
                while let Some(next) = last.table()?.iter().find(|next| next.is_header) {
                    name = format!("{name}.{}", next.key);
                    last = next;
                }
                let failure = entry.place.error("a name with a dot needs quotes");
                return Err(failure.hint(format_args!("write [{section}.\"{name}\"]")));
            }
        }
        Ok(())
    }
}

/// Replaces each directory by its files `*.toml`, in the order of their names.
pub(super) fn files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for path in paths {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let mut found = visible_entries(path).map_err(|error| unreadable(path, error))?;
        found.retain(|file| is_toml(file));
        if found.is_empty() {
            return Err(unreadable(path, "the directory has no file *.toml"));
        }
        files.append(&mut found);
    }
    Ok(files)
}

/// In the order of their names. Editors and Kubernetes keep hidden copies in a directory.
fn visible_entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

fn is_toml(file: &Path) -> bool {
    file.extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case("toml"))
}

/// A file `*.toml` below one of the directories in `paths` that is not among the `read` ones. The nearest entries are searched first.
pub(super) fn unread_file(paths: &[PathBuf], read: &[PathBuf]) -> Option<PathBuf> {
    let read = BTreeSet::from_iter(read.iter().filter_map(|file| file.canonicalize().ok()));
    let mut pending = VecDeque::from_iter(paths.iter().filter(|path| path.is_dir()).cloned());
    for _ in 0..SEARCHED_ENTRIES_MAX {
        let path = pending.pop_front()?;
        if path.is_dir() {
            pending.extend(visible_entries(&path).unwrap_or_default());
        } else if is_toml(&path) && path.canonicalize().is_ok_and(|file| !read.contains(&file)) {
            return Some(path);
        }
    }
    None
}

fn unreadable(path: &Path, why: impl Display) -> Failure {
    Failure::usage(format_args!("cannot read {}: {why}", path.display()))
}

/// Returns the entries at the top of a file.
pub(super) fn read(path: &Path) -> Result<Vec<Entry>, Failure> {
    let mut bytes = Vec::new();
    let read = if path == Path::new(STDIN) {
        io::stdin().take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)
    } else {
        File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
    };
    if read.map_err(|error| unreadable(path, error))? as u64 > FILE_BYTES_MAX {
        return Err(unreadable(path, "it is larger than 16 MiB"));
    }
    let text = decode_file(&bytes).map_err(|why| unreadable(path, why))?;
    // TOML has no line end of a single carriage return.
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let source = Source {
        file: Arc::from(path),
        line_ends: text.match_indices('\n').map(|(at, _)| at).collect(),
        lines: text.split('\n').collect(),
    };
    match DeTable::parse(&text) {
        Ok(table) => Ok(source.entries(table.get_ref())),
        Err(error) => Err(source.syntax_error(&error)),
    }
}

struct Source<'a> {
    file: Arc<Path>,
    /// In bytes from the start.
    line_ends: Vec<usize>,
    lines: Vec<&'a str>,
}

impl Source<'_> {
    fn place(&self, offset: usize) -> Place {
        Place {
            file: Arc::clone(&self.file),
            line: self.line_ends.partition_point(|end| *end < offset) + 1,
        }
    }

    /// It does not repeat the line, which may have a password by mistake.
    fn syntax_error(&self, error: &toml::de::Error) -> Failure {
        let place = self.place(error.span().map_or(0, |span| span.start));
        let failure = place.error(error.message().trim_end().replace('\n', ", "));
        let line = self.lines[place.line - 1];
        match line.split_once('=') {
            _ if line.contains(['\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}']) => {
                failure.hint("replace the typographic quotes by \"")
            }
            _ if line.contains('\u{a0}') => failure.hint("replace the no-break space by a space"),
            Some((key, _)) if key.contains('.') => failure.hint(
                "text needs quotes, and so does a key with a dot if its first part is a key too",
            ),
            Some(_) => failure.hint("text and numbers with units need quotes, such as \"30d\""),
            None => failure.hint("the file must be TOML, with lines such as [topics.orders]"),
        }
    }

    fn entries(&self, table: &DeTable<'_>) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (key, value) in table {
            entries.push(self.entry(key.get_ref(), key.span().start, value.get_ref()));
        }
        entries.sort_by_key(|entry| entry.place.line);
        entries
    }

    fn entry(&self, key: &str, offset: usize, value: &DeValue<'_>) -> Entry {
        let value = match value {
            DeValue::String(text) => Value::Text(text.to_string()),
            DeValue::Integer(number) => {
                let parsed = i64::from_str_radix(number.as_str(), number.radix());
                Value::Text(parsed.map_or_else(|_| number.to_string(), |whole| whole.to_string()))
            }
            DeValue::Float(number) => Value::Text(number.as_str().to_owned()),
            DeValue::Boolean(is_on) => Value::Text(is_on.to_string()),
            DeValue::Datetime(time) => Value::Text(time.to_string()),
            DeValue::Array(items) => Value::List(Vec::from_iter(
                (items.iter()).map(|item| self.entry(key, item.span().start, item.get_ref())),
            )),
            DeValue::Table(table) => Value::Table(self.entries(table)),
        };
        let place = self.place(offset);
        Entry {
            key: key.to_owned(),
            is_header: self.lines[place.line - 1].trim_start().starts_with('['),
            place,
            value,
        }
    }
}
