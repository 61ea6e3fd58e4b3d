//! Request and response headers.
//!
//! If the request's version is flexible, the request header has version 2 (with tagged fields), otherwise
//! version 1. Likewise, the response header has version 1 or 0. The response to ApiVersions always has
//! header version 0, because the client does not know yet which versions the broker supports. The client
//! id has a 16-bit length in every version.

use crate::ApiKey;
use crate::api;
use crate::primitives::reader::{DecodeError, DecodeReason, Reader};
use crate::primitives::writer::{EncodeError, Writer};

/// The header of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API key.
    pub api_key: ApiKey,
    /// The request's version; this codec may not support it.
    pub api_version: i16,
    /// Identifies the request; the response contains the same id.
    pub correlation_id: i32,
    /// Name of the client, for logs and quotas.
    pub client_id: Option<String>,
}

impl RequestHeader {
    /// Decodes the header at the start of a frame and leaves the body in the reader.
    ///
    /// The version may be unknown: the header of a later version is assumed to have the layout of the last
    /// known one. Fails if the API key is unknown, because the rest cannot be decoded then.
    pub fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        let at = |field: &'static str| move |e: DecodeError| e.or_at("RequestHeader", field);
        let number = r.i16().map_err(at("api_key"))?;
        let api_key = ApiKey::try_from(number)
            .map_err(|_| r.error(DecodeReason::UnknownApi(number)))
            .map_err(at("api_key"))?;
        let api_version = r.i16().map_err(at("api_version"))?;
        let correlation_id = r.i32().map_err(at("correlation_id"))?;
        let client_id = match r.string_len(false).map_err(at("client_id"))? {
            Some(len) => Some(r.text(len).map_err(at("client_id"))?),
            None => None,
        };
        if is_flexible(api_key, api_version) {
            r.tagged(&mut |_, _| Ok(false))
                .map_err(at("tagged fields"))?;
        }
        Ok(Self {
            api_key,
            api_version,
            correlation_id,
            client_id,
        })
    }

    /// Encodes the header.
    pub fn encode(&self, w: &mut Writer) -> Result<(), EncodeError> {
        put_request_header(
            w,
            self.api_key,
            self.api_version,
            self.correlation_id,
            self.client_id.as_deref(),
        )
    }
}

pub(crate) fn put_request_header(
    w: &mut Writer,
    api_key: ApiKey,
    api_version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
) -> Result<(), EncodeError> {
    w.i16(api_key.number());
    w.i16(api_version);
    w.i32(correlation_id);
    w.string_len(client_id.map(str::len), false)
        .map_err(|e| e.or_at("RequestHeader", "client_id"))?;
    w.put(client_id.map_or(&[], str::as_bytes));
    if is_flexible(api_key, api_version) {
        w.uvarint(0);
    }
    Ok(())
}

/// The header of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResponseHeader {
    /// Correlation id of the request.
    pub correlation_id: i32,
}

impl ResponseHeader {
    /// Decodes the header of a response to this API and version at the start of a frame.
    pub fn decode(r: &mut Reader, api_key: ApiKey, api_version: i16) -> Result<Self, DecodeError> {
        let at = |field: &'static str| move |e: DecodeError| e.or_at("ResponseHeader", field);
        let correlation_id = r.i32().map_err(at("correlation_id"))?;
        if has_tags(api_key, api_version) {
            r.tagged(&mut |_, _| Ok(false))
                .map_err(at("tagged fields"))?;
        }
        Ok(Self { correlation_id })
    }

    /// Encodes the header of a response to this API and version.
    pub fn encode(self, w: &mut Writer, api_key: ApiKey, api_version: i16) {
        w.i32(self.correlation_id);
        if has_tags(api_key, api_version) {
            w.uvarint(0);
        }
    }
}

fn is_flexible(api_key: ApiKey, api_version: i16) -> bool {
    api::flexible_from(api_key).is_some_and(|first| api_version >= first)
}

fn has_tags(api_key: ApiKey, api_version: i16) -> bool {
    api_key != ApiKey::ApiVersions && is_flexible(api_key, api_version)
}
