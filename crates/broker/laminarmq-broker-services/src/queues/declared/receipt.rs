//! The text that stands for one delivery of a job. Leases outlast upgrades, so its format must stay readable.
//!
//! ```text
//! base64url of   i32 partition, i64 offset, u64 holder, 4 bytes of their SipHash-2-4 with the topic id as the key   (big-endian)
//! ```
//!
//! The hash detects typing errors and receipts of other queues. It is the random holder that cannot be guessed.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::{Buf, BufMut};
use laminarmq_kafka::Uuid;
use siphasher::sip::SipHasher24;

const HASH_BYTES: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Receipt {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) holder: u64,
}

impl Receipt {
    pub(super) fn encode(self, topic: Uuid) -> String {
        let mut bytes = Vec::new();
        bytes.put_i32(self.partition);
        bytes.put_i64(self.offset);
        bytes.put_u64(self.holder);
        let hash = SipHasher24::new_with_key(&topic.0).hash(&bytes);
        bytes.put_slice(&hash.to_be_bytes()[..HASH_BYTES]);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// `None`: it is no receipt of this topic.
    pub(super) fn decode(text: &str, topic: Uuid) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let mut fields = bytes.as_slice();
        let receipt = Self {
            partition: fields.try_get_i32().ok()?,
            offset: fields.try_get_i64().ok()?,
            holder: fields.try_get_u64().ok()?,
        };
        (receipt.encode(topic) == text).then_some(receipt)
    }
}
