//! Frames: a 32-bit length, a header, and a body.

use bytes::Bytes;

use crate::header::{RequestHeader, ResponseHeader, put_request_header};
use crate::primitives::reader::{DecodeError, Reader};
use crate::primitives::writer::{EncodeError, EncodeReason, Writer};
use crate::schema::{Message, Request};

/// Size of the length field before a frame; the length does not include it.
pub const LEN_BYTES: usize = 4;

/// Minimum length of a request: API key, version, correlation id, null client id.
pub const REQUEST_BYTES_MIN: usize = 10;

/// The reason why the length of a frame is rejected. The connection cannot be used after that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The length is negative.
    #[error("negative frame length {0}")]
    Negative(i32),
    /// The length exceeds the reader's limit.
    #[error("the frame length of {len} bytes exceeds the limit of {max}")]
    TooLong {
        /// The declared length in bytes.
        len: usize,
        /// The limit in bytes.
        max: usize,
    },
}

/// Decodes the length field before a frame, and checks that it is at most `max`.
pub fn parse_len(prefix: [u8; LEN_BYTES], max: usize) -> Result<usize, FrameError> {
    let raw = i32::from_be_bytes(prefix);
    match usize::try_from(raw) {
        Ok(len) if len <= max => Ok(len),
        Ok(len) => Err(FrameError::TooLong { len, max }),
        Err(_) => Err(FrameError::Negative(raw)),
    }
}

/// Encodes the frame of a request, including its length field, as buffers for a vectored write.
pub fn encode_request<R: Request>(
    api_version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
    request: &R,
) -> Result<Vec<Bytes>, EncodeError> {
    let mut w = Writer::frame();
    put_request_header(&mut w, R::API, api_version, correlation_id, client_id)?;
    request.encode(&mut w, api_version)?;
    w.finish_frame()
}

/// Encodes the frame of the response to the request with this header, including its length field, as buffers
/// for a vectored write.
pub fn encode_response<M: Message>(
    request: &RequestHeader,
    response: &M,
) -> Result<Vec<Bytes>, EncodeError> {
    if request.api_key != M::API {
        return Err(EncodeError::new(EncodeReason::WrongApi).or_at(M::NAME, "api_key"));
    }
    write_response_as(request.correlation_id, request.api_version, response)?.finish_frame()
}

fn write_response_as<M: Message>(
    correlation_id: i32,
    api_version: i16,
    response: &M,
) -> Result<Writer, EncodeError> {
    let mut w = Writer::frame();
    ResponseHeader { correlation_id }.encode(&mut w, M::API, api_version);
    response.encode(&mut w, api_version)?;
    Ok(w)
}

/// As [`encode_response`], in a version that may differ from the request's. Used for the response to an
/// ApiVersions request with an unsupported version.
pub fn encode_response_as<M: Message>(
    correlation_id: i32,
    api_version: i16,
    response: &M,
) -> Result<Vec<Bytes>, EncodeError> {
    write_response_as(correlation_id, api_version, response)?.finish_frame()
}

/// Decodes the frame (without its length field) of the response to a request of this version: the
/// correlation id and the body. Bytes after the body are an error.
pub fn decode_response<R: Request>(
    frame: Bytes,
    api_version: i16,
) -> Result<(i32, R::Response), DecodeError> {
    let mut r = Reader::new(frame);
    let header = ResponseHeader::decode(&mut r, R::API, api_version)?;
    let response = R::Response::decode(&mut r, api_version)?;
    r.finish().map_err(|e| e.or_at(R::Response::NAME, "end"))?;
    Ok((header.correlation_id, response))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths() {
        assert_eq!(parse_len([0, 0, 1, 0], 256), Ok(256));
        assert_eq!(parse_len([0; 4], 256), Ok(0));
        assert_eq!(
            parse_len([0, 0, 1, 1], 256),
            Err(FrameError::TooLong { len: 257, max: 256 })
        );
        assert_eq!(parse_len([0xff; 4], 256), Err(FrameError::Negative(-1)));
    }
}
