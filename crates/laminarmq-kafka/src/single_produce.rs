//! Fast path for produce requests with one batch, decoded in place.
//!
//! Most produce requests have one topic, one partition and one batch. [`SingleProduce::parse`] reads the fields of
//! such a request from its frame without building the structures around them, and [`ResponseTo::put_appended`]
//! encodes the response for a batch that was appended. In every version, both have the same result as the schemas.

use bytes::BufMut;

use crate::api::{flexible_from, supported_range};
use crate::primitives::varint;
use crate::{ApiKey, RequestHeader, Uuid};

/// First version with the id of the topic instead of its name.
const TOPIC_ID_FROM: i16 = 13;

/// A produce request with one batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SingleProduce<'a> {
    /// Fields of the request that the response needs.
    pub to: ResponseTo,
    /// As in [`RequestHeader`].
    pub client_id: Option<&'a str>,
    /// Empty if the request has the [id](ResponseTo::topic_id) of the topic.
    pub topic_name: &'a str,
    /// As in [`crate::messages::ProduceRequest`].
    pub acks: i16,
    /// As in [`crate::messages::ProduceRequest`].
    pub timeout_ms: i32,
    /// The batch.
    pub records: &'a [u8],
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

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(length, bytes) => &bytes[..usize::from(*length)],
            Self::Long(bytes) => bytes,
        }
    }
}

impl<'a> SingleProduce<'a> {
    /// Decodes a frame (without its length field). Returns `None` if it is a different request, or an invalid one.
    #[must_use]
    pub fn parse(frame: &'a [u8]) -> Option<Self> {
        let mut r = Cursor(frame.strip_prefix(&ApiKey::Produce.number().to_be_bytes())?);
        let api_version = r.i16()?;
        if !supported_range(ApiKey::Produce)?.serves(api_version) {
            return None;
        }
        let flexible = is_flexible(api_version);
        let correlation_id = r.i32()?;
        let client_id = match r.string_length(false)? {
            NULL => None,
            length => Some(r.text(length)?),
        };
        r.skip_tags(flexible)?;
        let is_transactional = r.string_length(flexible)? != NULL;
        let acks = r.i16()?;
        let timeout_ms = r.i32()?;
        if is_transactional || r.long_length(flexible)? != 1 {
            return None;
        }
        let (topic_name, topic) = if api_version >= TOPIC_ID_FROM {
            ("", r.0.split_off(..size_of::<Uuid>())?)
        } else {
            let length = r.string_length(flexible)?;
            r.text(length).map(|name| (name, name.as_bytes()))?
        };
        if r.long_length(flexible)? != 1 {
            return None;
        }
        let partition = r.i32()?;
        let length = r.long_length(flexible)?;
        let records = r.bytes(length)?;
        // Tagged fields of the partition, the topic and the request.
        for _ in 0..3 {
            r.skip_tags(flexible)?;
        }
        Some(Self {
            to: ResponseTo {
                api_version,
                correlation_id,
                topic: Copied::new(topic),
                partition,
            },
            client_id,
            topic_name,
            acks,
            timeout_ms,
            records,
        })
    }
}

/// The length that stands for null.
const NULL: i64 = -1;

/// The unread part of a frame. Unlike a [`Reader`](crate::Reader), it borrows the frame, and does not say why bytes are invalid.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    #[inline(always)]
    fn uvarint(&mut self) -> Option<i64> {
        let (number, used) = match *self.0 {
            [byte @ ..0x80, ..] => (byte.into(), 1),
            _ => varint::get_u32(self.0).ok()?,
        };
        self.0.split_off(..used).map(|_| number.into())
    }

    #[inline(always)]
    fn string_length(&mut self, flexible: bool) -> Option<i64> {
        if !flexible {
            return self.i16().map(i64::from);
        }
        Some(self.uvarint()? - 1).filter(|length| *length <= i16::MAX.into())
    }

    /// The length of bytes or of an array.
    #[inline(always)]
    fn long_length(&mut self, flexible: bool) -> Option<i64> {
        if flexible {
            Some(self.uvarint()? - 1)
        } else {
            self.i32().map(i64::from)
        }
    }

    fn bytes(&mut self, length: i64) -> Option<&'a [u8]> {
        self.0.split_off(..usize::try_from(length).ok()?)
    }

    #[inline(always)]
    fn text(&mut self, length: i64) -> Option<&'a str> {
        str::from_utf8(self.bytes(length)?).ok()
    }

    #[inline(always)]
    fn skip_tags(&mut self, flexible: bool) -> Option<()> {
        let count = if flexible { self.uvarint()? } else { 0 };
        // Each iteration consumes at least two bytes or fails, so a wrong count does no harm.
        for _ in 0..count {
            let _tag = self.uvarint()?;
            let length = self.uvarint()?;
            self.bytes(length)?;
        }
        Some(())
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
    #[inline]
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
        // The length of an array of one; and the errors of records, the error message, the throttle time and the tagged fields,
        // which are all empty.
        let (one, end): (&[u8], &[u8]) = match version {
            _ if flexible => (&[2], &[1, 0, 0, 0, 0, 0, 0, 0, 0]),
            8.. => (&[0, 0, 0, 1], &[0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0]),
            _ => (&[0, 0, 0, 1], &[0, 0, 0, 0]),
        };
        let start = out.len();
        // With four bytes for the length.
        out.put_u64(self.correlation_id.cast_unsigned().into());
        let topic_length = u16::try_from(self.topic.len()).expect("checked by `parse`");
        if !flexible {
            out.put_slice(one);
            out.put_u16(topic_length);
        } else {
            // The header has no tagged fields.
            out.put_slice(&[0, one[0]]);
            if version < TOPIC_ID_FROM {
                varint::put_u32(out, u32::from(topic_length) + 1);
            }
        }
        out.put_slice(&self.topic);
        out.put_slice(one);
        // The error code after the partition stays 0.
        let mut partition = [0; 30];
        partition[..4].copy_from_slice(&self.partition.to_be_bytes());
        partition[6..14].copy_from_slice(&base_offset.to_be_bytes());
        partition[14..22].copy_from_slice(&log_append_time_ms.to_be_bytes());
        partition[22..].copy_from_slice(&log_start_offset.to_be_bytes());
        out.put_slice(&partition);
        if version < 5 {
            out.truncate(out.len() - size_of::<i64>());
        }
        out.put_slice(end);
        let length = u32::try_from(out.len() - start - 4).expect("a short frame");
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

fn is_flexible(api_version: i16) -> bool {
    flexible_from(ApiKey::Produce).is_some_and(|first| api_version >= first)
}
