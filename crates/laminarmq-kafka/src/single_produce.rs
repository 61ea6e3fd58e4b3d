//! Fast path for produce requests with one batch, decoded in place.
//!
//! Most produce requests have one topic, one partition and one batch. [`SingleProduce::parse`] reads the fields of
//! such a request from its frame without building the structures around them, and [`ResponseTo::put_appended`]
//! encodes the response for a batch that was appended. In every version, both have the same result as the schemas.

use bytes::{BufMut, Bytes};

use crate::api::{flexible_from, supported_range};
use crate::primitives::reader::{DecodeError, Reader};
use crate::primitives::varint;
use crate::{ApiKey, RequestHeader, Uuid};

/// First version with the id of the topic instead of its name.
const TOPIC_ID_FROM: i16 = 13;

/// A produce request with one batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SingleProduce {
    /// Fields of the request that the response needs.
    pub to: ResponseTo,
    /// As in [`crate::messages::ProduceRequest`].
    pub acks: i16,
    /// As in [`crate::messages::ProduceRequest`].
    pub timeout_ms: i32,
    /// The batch, a slice of the frame.
    pub records: Bytes,
}

/// Fields of a produce request with one batch that its response needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResponseTo {
    api_version: i16,
    correlation_id: i32,
    /// The id of the topic, or its name, which is valid UTF-8 and not longer than the protocol allows.
    topic: Copied,
    partition: i32,
}

/// Bytes that do not keep their frame in memory while its response waits. Most need no allocation.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Copied {
    Short(u8, [u8; Self::SHORT_BYTES_MAX]),
    Long(Box<[u8]>),
}

impl Copied {
    const SHORT_BYTES_MAX: usize = 46;

    fn new(bytes: &[u8]) -> Self {
        match u8::try_from(bytes.len()) {
            Ok(length) if bytes.len() <= Self::SHORT_BYTES_MAX => {
                let mut short = [0; Self::SHORT_BYTES_MAX];
                short[..bytes.len()].copy_from_slice(bytes);
                Self::Short(length, short)
            }
            _ => Self::Long(bytes.into()),
        }
    }
}

impl std::ops::Deref for Copied {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(length, bytes) => &bytes[..usize::from(*length)],
            Self::Long(bytes) => bytes,
        }
    }
}

impl SingleProduce {
    /// Decodes a frame (without its length field). Returns `None` if it is a different request, or an invalid one.
    #[must_use]
    pub fn parse(frame: &Bytes) -> Option<Self> {
        let key = ApiKey::Produce.number().to_be_bytes();
        if !frame.starts_with(&key) {
            return None;
        }
        Self::read(&mut Reader::new(frame.clone())).ok()?
    }

    /// The client id in a frame that [`Self::parse`] has accepted. It is borrowed, because most requests do not need it.
    #[must_use]
    pub fn client_id(frame: &[u8]) -> Option<&str> {
        // After the API key, the version and the correlation id; a negative length means null.
        let (length, rest) = frame.get(8..)?.split_first_chunk()?;
        let length = usize::try_from(i16::from_be_bytes(*length)).ok()?;
        std::str::from_utf8(rest.get(..length)?).ok()
    }

    fn read(r: &mut Reader) -> Result<Option<Self>, DecodeError> {
        let _api_key = r.i16()?;
        let api_version = r.i16()?;
        if !supported_range(ApiKey::Produce).is_some_and(|range| range.serves(api_version)) {
            return Ok(None);
        }
        let flexible = is_flexible(api_version);
        let skip_tags = |r: &mut Reader| {
            if flexible {
                r.tagged(&mut |_, _| Ok(false))
            } else {
                Ok(())
            }
        };
        let correlation_id = r.i32()?;
        if let Some(length) = r.string_len(false)? {
            r.skip_text(length)?;
        }
        skip_tags(r)?;
        let is_transactional = r.string_len(flexible)?.is_some();
        let acks = r.i16()?;
        let timeout_ms = r.i32()?;
        if is_transactional || r.long_len(flexible)? != Some(1) {
            return Ok(None);
        }
        let topic = if api_version >= TOPIC_ID_FROM {
            r.shared(size_of::<Uuid>() as u64)?
        } else {
            let Some(length) = r.string_len(flexible)? else {
                return Ok(None);
            };
            r.shared_text(length)?
        };
        if r.long_len(flexible)? != Some(1) {
            return Ok(None);
        }
        let partition = r.i32()?;
        let Some(length) = r.long_len(flexible)? else {
            return Ok(None);
        };
        let records = r.shared(length)?;
        // Tagged fields of the partition, the topic and the request.
        for _ in 0..3 {
            skip_tags(r)?;
        }
        Ok(Some(Self {
            to: ResponseTo {
                api_version,
                correlation_id,
                topic: Copied::new(&topic),
                partition,
            },
            acks,
            timeout_ms,
            records,
        }))
    }
}

impl ResponseTo {
    /// Name of the topic; empty if the request has its [id](Self::topic_id).
    #[must_use]
    pub fn topic(&self) -> &str {
        if self.api_version >= TOPIC_ID_FROM {
            return "";
        }
        std::str::from_utf8(&self.topic).expect("checked by `parse`")
    }

    /// Id of the topic, in the versions that have no name.
    #[must_use]
    pub fn topic_id(&self) -> Option<Uuid> {
        let id = self
            .topic
            .first_chunk()
            .filter(|_| self.api_version >= TOPIC_ID_FROM);
        id.copied().map(Uuid)
    }

    /// Number of the partition within the topic.
    #[must_use]
    pub fn partition(&self) -> i32 {
        self.partition
    }

    /// The header of the request, without the client id.
    #[must_use]
    pub fn header(&self) -> RequestHeader {
        RequestHeader {
            api_key: ApiKey::Produce,
            api_version: self.api_version,
            correlation_id: self.correlation_id,
            client_id: None,
        }
    }

    /// Appends the frame of a successful response to `out`, including its length field. The arguments are fields of
    /// [`crate::messages::produce::PartitionProduceResponse`].
    pub fn put_appended(
        &self,
        out: &mut Vec<u8>,
        base_offset: i64,
        log_append_time_ms: i64,
        log_start_offset: i64,
    ) {
        let version = self.api_version;
        let flexible = is_flexible(version);
        // An empty list of tagged fields at the end of a structure.
        let no_tags = |out: &mut Vec<u8>| {
            if flexible {
                out.push(0);
            }
        };
        let array_of = |out: &mut Vec<u8>, count: u8| {
            if flexible {
                out.push(count + 1);
            } else {
                out.put_u32(count.into());
            }
        };
        let start = out.len();
        out.put_u32(0);
        out.put_i32(self.correlation_id);
        no_tags(out);
        array_of(out, 1);
        let topic_length = u16::try_from(self.topic.len()).expect("checked by `parse`");
        if !flexible {
            out.put_u16(topic_length);
        } else if version < TOPIC_ID_FROM {
            varint::put_u32(out, u32::from(topic_length) + 1);
        }
        out.put_slice(&self.topic);
        array_of(out, 1);
        out.put_i32(self.partition);
        out.put_i16(0);
        out.put_i64(base_offset);
        out.put_i64(log_append_time_ms);
        if version >= 5 {
            out.put_i64(log_start_offset);
        }
        if version >= 8 {
            array_of(out, 0);
            // No error message.
            if flexible {
                out.push(0);
            } else {
                out.put_i16(-1);
            }
        }
        no_tags(out);
        no_tags(out);
        // Not throttled.
        out.put_i32(0);
        no_tags(out);
        let length = u32::try_from(out.len() - start - 4).expect("a short frame");
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

fn is_flexible(api_version: i16) -> bool {
    flexible_from(ApiKey::Produce).is_some_and(|first| api_version >= first)
}
