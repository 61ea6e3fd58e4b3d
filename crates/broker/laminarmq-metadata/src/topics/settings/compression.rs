//! `compression.type` and the levels of the codecs.

use super::values::int;
use laminarmq_kafka::batch::Compression;

/// How the batches of a topic are compressed in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompressionSettings {
    /// `None`: as the producer sent them.
    codec: Option<Compression>,
    pub(super) gzip_level: i32,
    pub(super) zstd_level: i32,
}

impl Default for CompressionSettings {
    fn default() -> Self {
        Self {
            codec: None,
            gzip_level: -1,
            zstd_level: 3,
        }
    }
}

impl CompressionSettings {
    /// The codec and level to which a batch with the codec `sent` must be converted, if any.
    pub fn target(&self, sent: Compression) -> Option<(Compression, Option<i32>)> {
        let codec = self.codec.filter(|codec| *codec != sent)?;
        let level = match codec {
            Compression::Gzip => Some(self.gzip_level),
            Compression::Zstd => Some(self.zstd_level),
            Compression::None | Compression::Snappy | Compression::Lz4 => None,
        };
        Some((codec, level))
    }

    pub(super) fn type_name(&self) -> &'static str {
        name_of(self.codec)
    }

    pub(super) fn set_type(&mut self, value: &str) -> Result<(), String> {
        let mut codecs = Compression::ALL.into_iter().map(Some).chain([None]);
        let codec = codecs.find(|codec| name_of(*codec).eq_ignore_ascii_case(value));
        self.codec = codec.ok_or("producer, uncompressed, gzip, snappy, lz4 or zstd")?;
        Ok(())
    }

    pub(super) fn set_gzip_level(&mut self, value: &str) -> Result<(), String> {
        let level = int(value, -1, 9).ok().filter(|level| *level != 0);
        self.gzip_level = level.ok_or("-1, or a number from 1 to 9")?;
        Ok(())
    }

    pub(super) fn set_zstd_level(&mut self, value: &str) -> Result<(), String> {
        self.zstd_level = int(value, -131_072, 22)?;
        Ok(())
    }
}

fn name_of(codec: Option<Compression>) -> &'static str {
    match codec {
        None => "producer",
        Some(Compression::None) => "uncompressed",
        Some(codec) => codec.name(),
    }
}
