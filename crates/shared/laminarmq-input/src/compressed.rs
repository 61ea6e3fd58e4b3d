//! Decompresses gzip and zstd, and names other binary formats. The crate `file-format` recognizes them by their first bytes.

use std::io::{self, Read};

use file_format::FileFormat;
use flate2::read::MultiGzDecoder;
use zstd::zstd_safe::MAGIC_SKIPPABLE_START;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Codec {
    Gzip,
    Zstd,
}

/// Whether a file that starts with `head` is compressed with gzip or zstd.
pub fn is_compressed(head: &[u8]) -> bool {
    Codec::of(head).is_some()
}

/// The name of the binary format that starts with `head`, and the way to get records out of it.
pub(super) fn unsupported(head: &[u8]) -> Option<(String, &'static str)> {
    // Text can start with a signature too, such as `PAR1`.
    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    if !head.iter().any(is_control) {
        return None;
    }
    let format = FileFormat::from_bytes(head);
    let advice = match format {
        FileFormat::Zip | FileFormat::OpendocumentSpreadsheet | FileFormat::CompoundFileBinary => {
            "save a spreadsheet as CSV, or extract the file from an archive"
        }
        FileFormat::SevenZip | FileFormat::TapeArchive => "extract the file from the archive",
        FileFormat::Bzip2
        | FileFormat::Gzip
        | FileFormat::Lz4
        | FileFormat::Xz
        | FileFormat::Zstandard => "decompress it",
        FileFormat::ApacheArrowColumnar
        | FileFormat::ApacheAvro
        | FileFormat::ApacheParquet
        | FileFormat::Sqlite3 => "convert it to JSON Lines or CSV",
        _ => return None,
    };
    Some((format.name().to_owned(), advice))
}

impl Codec {
    pub(super) fn of(head: &[u8]) -> Option<Self> {
        let magic = head.first_chunk()?;
        match FileFormat::from_bytes(magic) {
            FileFormat::Gzip => Some(Self::Gzip),
            FileFormat::Zstandard => Some(Self::Zstd),
            // `pzstd` starts a file with a skippable frame.
            _ => (u32::from_le_bytes(*magic) == MAGIC_SKIPPABLE_START).then_some(Self::Zstd),
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Zstd => "zstd",
        }
    }

    /// Decompresses all members or frames of `source`. zstd takes up to 2 to the power of `window_log_max` bytes of memory.
    pub(super) fn decoder<'a>(
        self,
        source: impl Read + 'a,
        window_log_max: u32,
    ) -> io::Result<Box<dyn Read + 'a>> {
        Ok(match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(source)),
            Self::Zstd => {
                let mut decoder = zstd::Decoder::new(source)?;
                decoder.window_log_max(window_log_max)?;
                Box::new(decoder)
            }
        })
    }
}
