//! Base64 (RFC 4648, with padding), for bytes in JSON output that are not valid UTF-8.

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, STANDARD};

/// Decodes digits without padding, and ignores the unused bits of the last one, as RFC 4648 allows.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    NO_PAD.with_decode_allow_trailing_bits(true),
);

pub fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes `text`; `None`: it is not valid base64. The padding is optional.
pub fn decode(text: &str) -> Option<Vec<u8>> {
    LENIENT.decode(text.trim_end_matches('=')).ok()
}

#[cfg(test)]
mod tests {
    use super::{decode, encode};

    #[test]
    fn agrees_with_the_vectors_of_the_rfc() {
        for (bytes, text) in [
            ("", ""),
            ("f", "Zg=="),
            ("fo", "Zm8="),
            ("foo", "Zm9v"),
            ("foob", "Zm9vYg=="),
            ("fooba", "Zm9vYmE="),
            ("foobar", "Zm9vYmFy"),
        ] {
            assert_eq!(encode(bytes.as_bytes()), text);
            assert_eq!(decode(text).as_deref(), Some(bytes.as_bytes()));
        }
        assert_eq!(encode(&[0xff, 0xfe, 0xfd]), "//79");
        assert_eq!(decode("//79"), Some(vec![0xff, 0xfe, 0xfd]));
        for text in ["Zg", "Zg=", "Zh=="] {
            assert_eq!(decode(text), Some(b"f".to_vec()), "{text}");
        }
        for text in ["a", "Zm9v\n", "Zm 9v", "Z=m9"] {
            assert_eq!(decode(text), None, "{text:?}");
        }
    }
}
