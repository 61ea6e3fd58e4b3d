//! OAUTHBEARER (RFC 7628).
//!
//! ```text
//! client: n,,^Aauth=Bearer TOKEN^A[key=value^A]..^A
//! server: nothing if it accepts the token, else a JSON object with the reason
//! client: ^A, after a reason; the server then fails the login
//! ```

use super::{SaslError, gs2, text};
use crate::Secret;

const SEPARATOR: char = '\x01';

/// The server's message about a token that it does not accept.
pub const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// The client's message after the server's reason.
pub const ACKNOWLEDGMENT: &[u8] = b"\x01";

#[derive(Debug, PartialEq, Eq)]
pub struct Login {
    pub token: Secret,
    /// If there is one, it must be the user of the token.
    pub authorization_id: Option<String>,
}

pub fn encode(token: &Secret) -> Vec<u8> {
    let header = gs2::HEADER;
    let token = token.expose();
    format!("{header}{SEPARATOR}auth=Bearer {token}{SEPARATOR}{SEPARATOR}").into_bytes()
}

/// Ignores extensions.
pub fn decode(message: &[u8]) -> Result<Login, SaslError> {
    let (header, rest) = gs2::split(text(message)?)?;
    let pairs = (rest.strip_prefix(SEPARATOR))
        .and_then(|it| it.strip_suffix(SEPARATOR))
        .ok_or(SaslError::Malformed("a separator is missing"))?;
    let mut values = (pairs.split(SEPARATOR)).filter_map(|it| it.strip_prefix("auth="));
    let (Some(value), None) = (values.next(), values.next()) else {
        return Err(SaslError::Malformed("it needs exactly one key \"auth\""));
    };
    match value.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(Login {
            token: Secret::new(token.trim_start_matches(' ')),
            authorization_id: header.authorization_id,
        }),
        _ => Err(SaslError::Malformed("the scheme is not \"Bearer\"")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_found_among_extensions() {
        let token = Secret::new("a.b.c");
        assert_eq!(encode(&token), b"n,,\x01auth=Bearer a.b.c\x01\x01");
        assert_eq!(decode(&encode(&token)).unwrap().token, token);
        let login = decode(b"n,a=x=2Cy,\x01host=h\x01auth=bearer  a.b.c\x01port=1\x01\x01");
        let authorization_id = Some("x,y".to_owned());
        let expected = Login {
            token,
            authorization_id,
        };
        assert_eq!(login, Ok(expected));
        for message in [
            &b"\x01"[..],
            b"n,,\x01",
            b"n,,\x01\x01",
            b"n,,auth=Bearer t\x01\x01",
            b"n,,\x01auth=Basic t\x01\x01",
            b"n,,\x01auth=Bearer t\x01auth=Bearer u\x01\x01",
            b"p=tls-unique,,\x01auth=Bearer t\x01\x01",
        ] {
            assert!(matches!(decode(message), Err(SaslError::Malformed(_))));
        }
    }
}
