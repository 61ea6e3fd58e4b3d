//! Recognizes compressed and other binary files by their first bytes, and decompresses gzip and zstd.

use std::io::{self, Read};

use flate2::read::MultiGzDecoder;

/// The format of a file that is not text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Binary {
    Compressed(Codec),
    /// A format that cannot be read, and the way to get records out of it.
    Unsupported {
        name: &'static str,
        advice: &'static str,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Codec {
    Gzip,
    Zstd,
}

const fn unsupported(name: &'static str, advice: &'static str) -> Binary {
    Binary::Unsupported { name, advice }
}

const CONVERT: &str = "convert it to JSON Lines or CSV";

/// The first bytes of each format; `?` stands for any byte. They are long enough that no text starts with them.
const SIGNATURES: &[(&[u8], Binary)] = &[
    (b"\x1f\x8b\x08", Binary::Compressed(Codec::Gzip)),
    (b"\x28\xb5\x2f\xfd", Binary::Compressed(Codec::Zstd)),
    // A skippable frame, with which `pzstd` starts a file.
    (b"\x50\x2a\x4d\x18", Binary::Compressed(Codec::Zstd)),
    (
        b"PK\x03\x04",
        unsupported(
            "a ZIP archive or a spreadsheet (.xlsx, .ods)",
            "save a spreadsheet as CSV, or pipe an archive through `unzip -p`",
        ),
    ),
    (
        b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1",
        unsupported("an Office file (.xls)", "save it as CSV"),
    ),
    (
        b"BZh?1AY&SY",
        unsupported("compressed with bzip2", "pipe it through `bzip2 -dc`"),
    ),
    (
        b"\xfd7zXZ\0",
        unsupported("compressed with xz", "pipe it through `xz -dc`"),
    ),
    (
        b"\x04\x22\x4d\x18",
        unsupported("compressed with lz4", "pipe it through `lz4 -dc`"),
    ),
    (
        b"7z\xbc\xaf\x27\x1c",
        unsupported("a 7-Zip archive", "extract the file from it"),
    ),
    (b"PAR1\x15", unsupported("a Parquet file", CONVERT)),
    (b"Obj\x01", unsupported("an Avro file", CONVERT)),
    (b"ARROW1\0\0", unsupported("an Arrow file", CONVERT)),
    (
        b"SQLite format 3\0",
        unsupported("an SQLite database", CONVERT),
    ),
];

/// Number of bytes that are examined: the header of a tar archive.
pub const HEAD_BYTES: usize = 512;

/// Whether a file that starts with `head` is compressed with gzip or zstd.
pub fn is_compressed(head: &[u8]) -> bool {
    matches!(Binary::of(head), Some(Binary::Compressed(_)))
}

/// Whether `head` and `signature` agree as far as both go.
fn agree(head: &[u8], signature: &[u8]) -> bool {
    let mut pairs = head.iter().zip(signature);
    pairs.all(|(byte, wanted)| byte == wanted || *wanted == b'?')
}

impl Binary {
    pub(super) fn of(head: &[u8]) -> Option<Self> {
        if matches!(head.get(257..263), Some(b"ustar\0" | b"ustar ")) && head[..100].contains(&0) {
            return Some(unsupported("a tar archive", "pipe it through `tar -xO`"));
        }
        let starts = |signature: &[u8]| head.len() >= signature.len() && agree(head, signature);
        let found = SIGNATURES.iter().find(|(signature, _)| starts(signature));
        found.map(|(_, binary)| *binary)
    }
}

/// Returns the format of `source`, and a reader of all its bytes.
///
/// It waits for more bytes only while they may complete a signature, so that a short line in a pipe is not delayed.
pub(super) fn peek(
    mut source: impl Read,
    bytes_max: usize,
) -> io::Result<(Option<Binary>, impl Read)> {
    let mut head = vec![0; bytes_max];
    let mut length = 0;
    let is_at_end = loop {
        match source.read(&mut head[length..]) {
            Ok(0) => break true,
            Ok(count) => length += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        }
        let is_open =
            |signature: &[u8]| length < signature.len() && agree(&head[..length], signature);
        if !SIGNATURES.iter().any(|(signature, _)| is_open(signature)) {
            break false;
        }
    };
    head.truncate(length);
    // After Ctrl-D, another read of a terminal would wait again.
    let rest = source.take(if is_at_end { 0 } else { u64::MAX });
    Ok((Binary::of(&head), io::Cursor::new(head).chain(rest)))
}

impl Codec {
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
