//! Parses the header `Authorization`: Basic (RFC 7617) and Bearer (RFC 6750).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use laminarmq_security::Secret;

#[derive(Debug, PartialEq, Eq)]
pub enum Authorization {
    Basic { user: String, password: Secret },
    Bearer(Secret),
}

impl Authorization {
    /// `None`: another scheme, or invalid. The limit of a request's head bounds the value.
    pub fn parse(value: &[u8]) -> Option<Self> {
        let (scheme, rest) = str::from_utf8(value).ok()?.trim().split_once(' ')?;
        let rest = rest.trim_start();
        if scheme.eq_ignore_ascii_case("bearer") {
            let is_token = rest.bytes().all(|it| it.is_ascii_graphic());
            return is_token.then(|| Self::Bearer(Secret::new(rest)));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let decoded = STANDARD_NO_PAD.decode(rest.trim_end_matches('=')).ok()?;
        let decoded = Secret::new(String::from_utf8(decoded).ok()?);
        let (user, password) = decoded.expose().split_once(':')?;
        let user = user.to_owned();
        let password = Secret::new(password);
        Some(Self::Basic { user, password })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_keep_their_colons_and_other_forms_are_rejected() {
        let (user, password) = ("jö".to_owned(), Secret::new("a:b c"));
        let basic = Some(Authorization::Basic { user, password });
        assert_eq!(Authorization::parse(b"Basic asO2OmE6YiBj"), basic);
        assert_eq!(Authorization::parse(b"bASIC   asO2OmE6YiBj "), basic);
        assert!(Authorization::parse(b"Basic YTpiYw==").is_some());
        let bearer = Some(Authorization::Bearer(Secret::new("a.b-c")));
        assert_eq!(Authorization::parse(b"bearer a.b-c"), bearer);
        for value in [
            "",
            "Basic",
            "Bearer ",
            "Bearer a b",
            "Basic YWJj",
            "Basic /zph",
            "Basic a:b",
            "Digest YTpi",
        ] {
            assert_eq!(Authorization::parse(value.as_bytes()), None, "{value}");
        }
    }
}
