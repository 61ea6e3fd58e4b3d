//! The file of an export, which can be continued.
//!
//! - Records are written to `FILE.part`, which is synced and renamed to `FILE` once it has all of them. So an
//!   incomplete export is never mistaken for a complete one.
//! - The lines have the partition and the offset of each record. So the file itself determines where to continue, and
//!   a partial last line is removed. From a compressed file, a partial last member is removed.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufRead, BufReader, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use laminarmq_client::Landmark;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

use super::export_format::ExportFormat;
use super::export_line;
use crate::topic_config::TopicConfig;

const BUFFER_BYTES: usize = 1 << 20;

/// The records that a file has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Content {
    /// The offset after the last record of each partition, or the offset at which its export began.
    pub(super) next: BTreeMap<i32, i64>,
    /// The last record of each partition.
    pub(super) landmarks: BTreeMap<i32, Landmark>,
    pub(super) records: u64,
    /// The size of all complete lines or members.
    pub(super) bytes: u64,
    /// The time of the last write, in milliseconds since the epoch.
    pub(super) modified_ms: i64,
    /// The topic as the first line describes it.
    pub(super) first: Option<Arc<TopicConfig>>,
}

impl Content {
    fn set_landmark(&mut self, partition: Option<i32>, line: &[u8]) {
        self.landmarks
            .extend(partition.zip(export_line::landmark(line)));
    }
}

/// An export that is being written.
#[derive(Debug)]
pub(super) struct ExportFile {
    path: PathBuf,
    part: PathBuf,
    file: File,
    format: ExportFormat,
    was_complete: bool,
    /// The time of the last write before this run.
    modified: SystemTime,
}

impl ExportFile {
    /// Opens or creates the file for the records of `topic`, which has this config.
    pub(super) fn open(
        path: &Path,
        topic: &str,
        config: &TopicConfig,
    ) -> Result<(Self, Content), Failure> {
        if path.exists() && !path.is_file() {
            let what = format_args!("{} is not a regular file", path.display());
            return Err(Failure::failed(what).hint("export to standard output, and redirect it"));
        }
        let mut part = path.as_os_str().to_owned();
        part.push(".part");
        let part = PathBuf::from(part);
        let is_complete = path.exists();
        if is_complete && part.exists() {
            let path = path.display();
            let part = part.display();
            let what = format_args!("both {path} and {part} exist");
            return Err(Failure::failed(what).hint("delete one of them"));
        }
        let existing = if is_complete { path } else { &part };
        let format = format(path, existing, topic)?;
        let cannot = |error| cannot("open", existing, &error);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(!is_complete);
        let mut file = options.open(existing).map_err(cannot)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let what = format_args!("another process writes to {}", existing.display());
                return Err(Failure::failed(what).hint("wait until it ends, or use another file"));
            }
            // The file system has no locks.
            Err(TryLockError::Error(_)) => {}
        }
        let content = scan(&file, format, is_complete, topic, config);
        let content = content.map_err(|error| match error {
            Unusable::Read(error) => cannot(error).hint("use another file, or delete this one"),
            Unusable::Line(line) => {
                let existing = existing.display();
                let what = format_args!("line {line} of {existing} is not an export of `{topic}`");
                Failure::failed(what)
                    .hint("use another file; this one may have an earlier topic with that name")
            }
            Unusable::Partitions(count) => {
                let now = config.partitions;
                let what = format_args!(
                    "`{topic}` has {now} partitions now, and had {count} in {}",
                    existing.display()
                );
                Failure::failed(what).hint("export it to another file")
            }
        })?;
        let modified = file
            .metadata()
            .and_then(|found| found.modified())
            .map_err(cannot)?;
        let cut = file.set_len(content.bytes);
        cut.and_then(|()| file.seek(SeekFrom::End(0)))
            .map_err(cannot)?;
        if is_complete {
            fs::rename(path, &part).map_err(cannot)?;
        }
        let path = path.to_owned();
        Ok((
            Self {
                path,
                part,
                file,
                format,
                was_complete: is_complete,
                modified,
            },
            content,
        ))
    }

    /// Appends complete lines. Returns the number of bytes that they take in the file.
    pub(super) fn write(&mut self, lines: &[u8]) -> Result<usize, Failure> {
        let written = self.format.compress(lines).and_then(|compressed| {
            let bytes = compressed.as_deref().unwrap_or(lines);
            self.file.write_all(bytes).map(|()| bytes.len())
        });
        written.map_err(|error| cannot("write", &self.part, &error))
    }

    /// The name of the incomplete file.
    pub(super) fn part(&self) -> &Path {
        &self.part
    }

    /// The time of the file says when the topic was last read to its end, so an incomplete run does not count.
    pub(super) fn keep_time(&self) -> Result<(), Failure> {
        let kept = self.file.set_modified(self.modified);
        kept.map_err(|error| cannot("write", &self.part, &error))
    }

    /// Leaves a file to which nothing was written as it was found.
    pub(super) fn abandon(self) -> Result<(), Failure> {
        self.keep_time()?;
        if self.was_complete {
            self.finish()
        } else {
            Ok(())
        }
    }

    /// Syncs the complete file, and gives it its name.
    pub(super) fn finish(self) -> Result<(), Failure> {
        let Self {
            path, part, file, ..
        } = self;
        let directory = match path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        let finished = file
            .sync_all()
            .and_then(|()| fs::rename(&part, &path))
            .and_then(|()| File::open(directory)?.sync_all());
        finished.map_err(|error| cannot("write", &part, &error))
    }
}

/// The format for `path`, whose records so far are in `existing`.
fn format(path: &Path, existing: &Path, topic: &str) -> Result<ExportFormat, Failure> {
    let named = ExportFormat::of(path, topic);
    let start = line_start(topic);
    let mut first = vec![0; start.len()];
    let read = File::open(existing).and_then(|mut file| file.read_exact(&mut first));
    let is_plain = read.is_ok() && first == start.as_bytes();
    if !is_plain || matches!(named, Ok(ExportFormat::Plain)) {
        return named;
    }
    output::warn(
        Harmless::Cautious,
        format_args!(
            "{} is an export in uncompressed JSON Lines, despite its name, and is continued as such",
            existing.display()
        ),
    );
    Ok(ExportFormat::Plain)
}

fn cannot(what: &str, path: &Path, error: &io::Error) -> Failure {
    let path = path.display();
    Failure::failed(format_args!("cannot {what} {path}: {error}"))
}

#[derive(Debug)]
enum Unusable {
    Read(io::Error),
    /// The number of a line that is no record of the topic.
    Line(u64),
    /// The topic had this number of partitions: an import would distribute its keys differently.
    Partitions(i32),
}

/// The text with which each line of an export of `topic` begins.
fn line_start(topic: &str) -> String {
    let name = serde_json::to_string(topic).expect("text becomes JSON");
    format!("{{\"topic\":{name},\"partition\":")
}

/// Reads the positions of all complete lines or members. Only a file that is not complete may end in a damaged member.
fn scan(
    file: &File,
    format: ExportFormat,
    is_complete: bool,
    topic: &str,
    config: &TopicConfig,
) -> Result<Content, Unusable> {
    let start = line_start(topic);
    let modified = file.metadata().map_err(Unusable::Read)?;
    let mut content = Content {
        modified_ms: modified.mtime().saturating_mul(1000) + modified.mtime_nsec() / 1_000_000,
        ..Content::default()
    };
    let mut reader = BufReader::with_capacity(BUFFER_BYTES, file);
    if format == ExportFormat::Plain {
        scan_lines(reader, &start, config, &mut content)?;
        return Ok(content);
    }
    let first = reader.fill_buf().map_err(Unusable::Read)?;
    let common = first.len().min(format.magic().len());
    if first[..common] != format.magic()[..common] && first[0] != 0 {
        return Err(Unusable::Line(1));
    }
    while !reader.fill_buf().map_err(Unusable::Read)?.is_empty() {
        let mut longer = content.clone();
        let member = format.member(&mut reader).map_err(Unusable::Read)?;
        match scan_lines(BufReader::new(member), &start, config, &mut longer) {
            Ok(Ending::Line) => {}
            Ok(Ending::Partial) => return Err(Unusable::Line(longer.records + 1)),
            // An error of the decoder, not of the disk.
            Err(Unusable::Read(error)) if !is_complete && error.raw_os_error().is_none() => break,
            Err(unusable) => return Err(unusable),
        }
        longer.bytes = reader.stream_position().map_err(Unusable::Read)?;
        content = longer;
    }
    Ok(content)
}

/// What is at the end of some lines.
enum Ending {
    Line,
    Partial,
}

/// Adds the complete lines of `reader`, which begin with `start`, to `content`.
fn scan_lines(
    mut reader: impl BufRead,
    start: &str,
    config: &TopicConfig,
    content: &mut Content,
) -> Result<Ending, Unusable> {
    let mut line = Vec::new();
    // The lines of a partition come in long runs, and only the last of each run is parsed.
    let mut previous_line = Vec::new();
    let mut previous_partition = None;
    let ending = loop {
        line.clear();
        let read = reader.read_until(b'\n', &mut line);
        let length = read.map_err(Unusable::Read)?;
        if length == 0 {
            break Ending::Line;
        }
        // After a power failure the end of a file may consist of zeros.
        if line[0] == 0 {
            break Ending::Partial;
        }
        let position = position(&line, start.as_bytes());
        let Some((partition, offset)) = position.filter(|_| line.ends_with(b"}\n")) else {
            let common = line.len().min(start.len());
            let is_partial = !line.ends_with(b"\n") && line[..common] == start.as_bytes()[..common];
            if is_partial {
                break Ending::Partial;
            }
            return Err(Unusable::Line(content.records + 1));
        };
        if content.records == 0
            && let Some(first) = TopicConfig::from_line(&line)
        {
            if first.id != config.id {
                return Err(Unusable::Line(1));
            }
            if first.partitions != config.partitions {
                return Err(Unusable::Partitions(first.partitions));
            }
            content
                .next
                .extend((0..).zip(first.start_offsets.iter().copied()));
            content.first = Some(Arc::new(first));
        }
        let next = content.next.entry(partition).or_insert(0);
        if offset < *next {
            return Err(Unusable::Line(content.records + 1));
        }
        *next = offset + 1;
        content.records += 1;
        content.bytes += length as u64;
        if previous_partition != Some(partition) {
            content.set_landmark(previous_partition, &previous_line);
        }
        previous_partition = Some(partition);
        std::mem::swap(&mut line, &mut previous_line);
    };
    content.set_landmark(previous_partition, &previous_line);
    Ok(ending)
}

/// The partition and offset of a line that begins with `start`.
fn position(line: &[u8], start: &[u8]) -> Option<(i32, i64)> {
    let rest = line.strip_prefix(start)?;
    let (partition, rest) = digits(rest)?;
    let (offset, _) = digits(rest.strip_prefix(b",\"offset\":")?)?;
    Some((partition.parse().ok()?, offset.parse().ok()?))
}

fn digits(text: &[u8]) -> Option<(&str, &[u8])> {
    let end = text.iter().position(|byte| !byte.is_ascii_digit())?;
    Some((std::str::from_utf8(&text[..end]).ok()?, &text[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(path: &Path) -> Result<(ExportFile, Content), Failure> {
        let config = TopicConfig {
            id: String::from("7"),
            partitions: 3,
            ..TopicConfig::default()
        };
        ExportFile::open(path, "t", &config)
    }

    fn line(partition: i32, offset: i64) -> String {
        format!(
            "{{\"topic\":\"t\",\"partition\":{partition},\"offset\":{offset},\"value\":\"a\"}}\n"
        )
    }

    #[test]
    fn a_file_cut_anywhere_continues_after_its_last_whole_line() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("t.json");
        let part = directory.path().join("t.json.part");
        let lines = [line(0, 5), line(2, 0), line(0, 6)];
        let all = lines.concat();
        for cut in 0..=all.len() {
            for zeros in [0, 3] {
                let text = [&all.as_bytes()[..cut], &[0; 3][..zeros]].concat();
                fs::write(&part, &text).expect("written");
                if zeros > 0 && !text[..cut].ends_with(b"\n") && cut > 0 {
                    continue;
                }
                let whole = all[..cut].matches('\n').count();
                let (_, content) = open(&path).expect("an export");
                assert_eq!(content.records, whole as u64, "{cut}");
                let bytes: usize = lines[..whole].iter().map(String::len).sum();
                assert_eq!(content.bytes, bytes as u64, "{cut}");
                assert_eq!(fs::read(&part).expect("read"), all.as_bytes()[..bytes]);
            }
        }
        fs::write(&part, &all).expect("written");
        let (file, content) = open(&path).expect("an export");
        assert_eq!(content.next, BTreeMap::from([(0, 7), (2, 1)]));
        file.finish().expect("renamed");
        assert!(path.exists() && !part.exists());
    }

    #[test]
    fn a_compressed_file_cut_anywhere_continues_after_its_last_whole_member() {
        let directory = tempfile::tempdir().expect("a directory");
        for name in ["t.json.gz", "t.json.zst"] {
            let path = directory.path().join(name);
            let (mut file, _) = open(&path).expect("a new file");
            let part = file.part().to_owned();
            let first = file.write((line(0, 5) + &line(2, 0)).as_bytes());
            let first = first.expect("written");
            file.write(line(0, 6).as_bytes()).expect("written");
            drop(file);
            let all = fs::read(&part).expect("read");
            for cut in 0..=all.len() {
                fs::write(&part, &all[..cut]).expect("written");
                let ends = [(all.len(), 3), (first, 2), (0, 0)];
                let whole = ends.into_iter().find(|(end, _)| *end <= cut);
                let (bytes, records) = whole.expect("0 is an end");
                let (_, content) = open(&path).expect("an export");
                assert_eq!(content.records, records, "{name} {cut}");
                assert_eq!(fs::read(&part).expect("read"), all[..bytes]);
            }
            // A complete file is never cut.
            fs::remove_file(&part).expect("there");
            fs::write(&path, &all[..all.len() - 1]).expect("written");
            open(&path).expect_err("damaged");
            // Earlier versions ignored the name.
            fs::write(&path, line(0, 5)).expect("written");
            let (file, content) = open(&path).expect("an export");
            assert_eq!((file.format, content.records), (ExportFormat::Plain, 1));
        }
    }

    #[test]
    fn files_of_others_are_not_changed() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notes");
        for text in [
            String::from("my notes"),
            String::from("my notes\n"),
            line(0, 5) + &line(0, 5),
            line(0, 5).replace("\"t\"", "\"u\""),
            line(0, 5).replace('}', ",\"topic_config\":{\"id\":\"8\",\"partitions\":3}}"),
            line(0, 5).replace('}', ",\"topic_config\":{\"id\":\"7\",\"partitions\":1}}"),
        ] {
            fs::write(&path, &text).expect("written");
            open(&path).expect_err("no export of `t`");
            assert_eq!(fs::read_to_string(&path).expect("still there"), text);
        }
    }
}
