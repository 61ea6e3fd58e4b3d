//! Reads the one record of a request that stores it in another way than an append does.

use super::draft::{Common, Number};
use super::encoding::{self, Encoded, Values};
use super::{Records, lines};
use crate::api::call::Call;
use crate::api::problem::Problem;
use bytes::Bytes;
use laminarmq_broker_services::queues::declared::Content;
use laminarmq_kafka::batch::Header;
use laminarmq_metadata::QuotaKey;
use std::borrow::Cow;

impl Records {
    /// The body is one JSON object, with the fields of a line of `format=records`. `None`: the body is empty.
    pub(in crate::api) async fn single(
        &self,
        call: &Call,
        topic: &str,
        encoded: Option<Encoded>,
        message: Option<&str>,
    ) -> Result<Option<Content>, Problem> {
        let text = self.body.text();
        call.quota(QuotaKey::Produce).admit(text.len()).await?;
        if text.trim_ascii().is_empty() {
            return Ok(None);
        }
        let common = Common {
            partition: None,
            timestamp: 0,
            key: None,
            key_field: None,
            has_format: true,
        };
        let mut draft = lines::parse(text, Number::Line(1), &common)
            .map_err(|why| Problem::invalid(format!("invalid body: {why}")))?;
        draft.number = None;
        if let Some(encoded) = encoded {
            let values = Values {
                message,
                rows: None,
            };
            let drafts = std::slice::from_mut(&mut draft);
            Box::pin(encoding::encode(call, topic, encoded, values, drafts)).await?;
        }
        let bytes = |part: Cow<'_, [u8]>| Bytes::from(part.into_owned());
        let headers = draft.headers.into_iter().map(|(key, value)| Header {
            key: key.into(),
            value: value.map(Bytes::from),
        });
        Ok(Some(Content {
            key: draft.key.map(bytes),
            value: draft.value.map(bytes),
            headers: headers.collect(),
        }))
    }
}
