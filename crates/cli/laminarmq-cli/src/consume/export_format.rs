//! The compression of an export, which its file name determines.
//!
//! A compressed export is a sequence of gzip members or zstd frames, each with complete lines. So it can be cut after
//! any of them and continued, and the usual tools read it as one stream.

use std::io::{self, BufRead, Read, Write as _};
use std::path::Path;

use laminarmq_query::quoting::{shell_operand, shell_word};
use laminarmq_text::failure::Failure;

/// Extensions of compressed files that an export does not write, with the program that does.
const COMPRESSORS: [(&str, &str); 5] = [
    ("br", "brotli"),
    ("bz2", "bzip2"),
    ("lz4", "lz4"),
    ("lzma", "lzma"),
    ("xz", "xz"),
];
/// Extensions of tables, which are also the names of formats of `jq`.
const TABLES: [&str; 2] = ["csv", "tsv"];
/// Extensions of other formats that are not JSON.
const OTHERS: [&str; 17] = [
    "7z", "arrow", "avro", "db", "ods", "orc", "parquet", "rar", "snappy", "sql", "sqlite", "tar",
    "tgz", "xls", "xlsx", "xml", "zip",
];

/// How the lines of an export are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExportFormat {
    Plain,
    Gzip,
    Zstd,
}

impl ExportFormat {
    /// The format that `path` stands for. An error names the command that writes the format of this name.
    pub(super) fn of(path: &Path, topic: &str) -> Result<Self, Failure> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let name = name.to_ascii_lowercase();
        let (stem, format, pipe) = match name.rsplit_once('.') {
            Some((stem, "gz" | "gzip")) => (stem, Self::Gzip, " | gzip"),
            Some((stem, "zst" | "zstd")) => (stem, Self::Zstd, " | zstd"),
            _ => (&name[..], Self::Plain, ""),
        };
        let extension = stem.rsplit_once('.').map_or("", |(_, extension)| extension);
        let path = path.display();
        let topic = shell_operand(topic);
        let file = shell_word(&path);
        let compressor = COMPRESSORS.iter().find(|(known, _)| *known == extension);
        let hint = if let Some((_, program)) = compressor {
            format!("use .gz or .zst, or `laminarmq topic export {topic} | {program} > {file}`")
        } else if TABLES.contains(&extension) {
            format!(
                "use a name that ends in .jsonl, or convert the records: `laminarmq topic export {topic} | \
                 jq -r '[.partition, .offset, .timestamp, .key, .value] | @{extension}'{pipe} > {file}`"
            )
        } else if OTHERS.contains(&extension) {
            String::from("use a name that ends in .jsonl, .jsonl.gz or .jsonl.zst")
        } else {
            return Ok(format);
        };
        let what =
            format_args!("an export is JSON Lines, but {path} is the name of a .{extension} file");
        Err(Failure::usage(what).hint(hint))
    }

    /// Returns `lines` as one member or frame; `None`: they are written as they are.
    pub(super) fn compress(self, lines: &[u8]) -> io::Result<Option<Vec<u8>>> {
        match self {
            Self::Plain => Ok(None),
            Self::Gzip => {
                let level = flate2::Compression::default();
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), level);
                encoder.write_all(lines)?;
                encoder.finish().map(Some)
            }
            Self::Zstd => {
                let mut compressor = zstd::bulk::Compressor::new(zstd::DEFAULT_COMPRESSION_LEVEL)?;
                compressor.include_checksum(true)?;
                compressor.compress(lines).map(Some)
            }
        }
    }

    /// The first bytes of a member or frame.
    pub(super) const fn magic(self) -> &'static [u8] {
        match self {
            Self::Plain => b"{",
            Self::Gzip => b"\x1f\x8b",
            Self::Zstd => b"\x28\xb5\x2f\xfd",
        }
    }

    /// Reads the next member or frame of `file`, and nothing after it.
    pub(super) fn member<'a>(self, file: impl BufRead + 'a) -> io::Result<Box<dyn Read + 'a>> {
        Ok(match self {
            Self::Plain => Box::new(file),
            Self::Gzip => Box::new(flate2::bufread::GzDecoder::new(file)),
            Self::Zstd => Box::new(zstd::Decoder::with_buffer(file)?.single_frame()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_gives_its_format_or_the_command_that_writes_it() {
        let of = |name| ExportFormat::of(Path::new(name), "t");
        for (name, format) in [
            ("out", ExportFormat::Plain),
            ("csv", ExportFormat::Plain),
            ("a.csv/out.json", ExportFormat::Plain),
            ("out.json.gz", ExportFormat::Gzip),
            ("OUT.ZST", ExportFormat::Zstd),
        ] {
            assert_eq!(of(name).expect("JSON Lines"), format, "{name}");
        }
        for (name, advice) in [
            ("out.CSV", "@csv' > out.CSV"),
            ("out.tsv.gz", "@tsv' | gzip > out.tsv.gz"),
            ("out.json.xz", "| xz > out.json.xz"),
            ("out.tar.gz", ".jsonl.gz"),
        ] {
            let message = of(name).expect_err("another format").render(false);
            assert!(message.is_some_and(|text| text.contains(advice)), "{name}");
        }
    }
}
