//! The fields of metadata commands and checkpoints.

use crate::topics::Resource;
use laminarmq_replica::wire::{Decode, Short};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::topic_names::{NameError, check_name};
use std::collections::BTreeMap;

/// The version that is written, and the only one that is read.
pub(super) const VERSION: u8 = 1;
pub(super) const ALTER_BROKER: u8 = 9;
pub(super) const ALTER_LOGGERS: u8 = 10;
pub(super) const ALTER_GROUP: u8 = 11;

/// Why an entry of the metadata log cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    #[error(
        "metadata command of version {found}, this program knows version {VERSION}: start the program \
         that wrote it"
    )]
    Newer { found: u8 },
    #[error(
        "metadata command of kind {0}, which a newer program has written: this one supports feature levels up to {supported}; start \
         the newer one",
        supported = FeatureLevel::SUPPORTED
    )]
    Kind(u8),
    #[error("truncated metadata command")]
    Short,
    #[error("metadata command with {0} trailing bytes")]
    Long(usize),
    #[error("metadata command with invalid UTF-8")]
    Text,
    #[error("metadata command with an invalid {0}")]
    Field(&'static str),
    /// The name is also used as a directory name.
    #[error("metadata command that creates topic {name:?}: {error}")]
    Name { name: String, error: NameError },
}

pub(super) struct Encoder(pub(super) Vec<u8>);

impl Encoder {
    pub(super) fn u32(&mut self, value: u32) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn u64(&mut self, value: u64) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn count(&mut self, count: usize) {
        self.u32(u32::try_from(count).expect("requests are far below 2^32 elements"));
    }

    /// Writes the byte that says what follows.
    pub(super) fn kind(&mut self, kind: u8) -> &mut Self {
        self.0.push(kind);
        self
    }

    pub(super) fn id(&mut self, id: &laminarmq_kafka::Uuid) -> &mut Self {
        self.0.extend_from_slice(&id.0);
        self
    }

    pub(super) fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        let length =
            u16::try_from(bytes.len()).expect("names and settings are checked to be short");
        self.0.extend_from_slice(&length.to_le_bytes());
        self.0.extend_from_slice(bytes);
    }

    pub(super) fn resource(&mut self, resource: &Resource) {
        match resource {
            Resource::Broker(node) => {
                self.0.push(ALTER_BROKER);
                self.u32(node.unwrap_or(0));
            }
            Resource::Loggers(node) => {
                self.0.push(ALTER_LOGGERS);
                self.u32(*node);
            }
            Resource::Group(group) => {
                self.0.push(ALTER_GROUP);
                self.text(group);
            }
        }
    }

    pub(super) fn replicas(&mut self, replicas: &[Vec<u32>]) {
        self.count(replicas.len());
        for nodes in replicas {
            self.count(nodes.len());
            nodes.iter().for_each(|node| self.u32(*node));
        }
    }

    pub(super) fn settings(&mut self, settings: &BTreeMap<String, String>) {
        self.count(settings.len());
        for (name, value) in settings {
            self.text(name);
            self.text(value);
        }
    }
}

pub(super) struct Decoder<'a>(pub(super) &'a [u8]);

impl From<Short> for CommandError {
    fn from(Short: Short) -> Self {
        Self::Short
    }
}

impl<'a> Decode<'a> for Decoder<'a> {
    type Error = CommandError;

    fn rest(&mut self) -> &mut &'a [u8] {
        &mut self.0
    }
}

impl Decoder<'_> {
    pub(super) fn text(&mut self) -> Result<String, CommandError> {
        String::from_utf8(self.short_bytes()?.to_vec()).map_err(|_| CommandError::Text)
    }

    /// Reads a byte that is 1 if a value follows, and otherwise 0.
    pub(super) fn optional<T>(
        &mut self,
        value: impl FnOnce(&mut Self) -> Result<T, CommandError>,
    ) -> Result<Option<T>, CommandError> {
        match self.u8()? {
            0 => Ok(None),
            1 => value(self).map(Some),
            _ => Err(CommandError::Field("flag")),
        }
    }

    pub(super) fn resource(&mut self, kind: u8) -> Result<Resource, CommandError> {
        Ok(match kind {
            ALTER_BROKER => Resource::Broker(Some(self.u32()?).filter(|node| *node != 0)),
            ALTER_LOGGERS => Resource::Loggers(self.u32()?),
            ALTER_GROUP => Resource::Group(self.text()?),
            other => return Err(CommandError::Kind(other)),
        })
    }

    pub(super) fn topic_name(&mut self) -> Result<String, CommandError> {
        let name = self.text()?;
        match check_name(&name) {
            Ok(()) => Ok(name),
            Err(error) => Err(CommandError::Name { name, error }),
        }
    }

    pub(super) fn replicas(&mut self) -> Result<Vec<Vec<u32>>, CommandError> {
        self.list(|input| input.list(Decoder::u32))
    }

    pub(super) fn settings(&mut self) -> Result<BTreeMap<String, String>, CommandError> {
        self.list(|input| Ok((input.text()?, input.text()?)))
    }
}
