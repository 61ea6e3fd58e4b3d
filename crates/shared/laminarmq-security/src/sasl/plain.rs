//! PLAIN (RFC 4616): one message, `authorization id NUL user NUL password`.

use super::{SaslError, text};
use crate::Secret;

#[derive(Debug, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: Secret,
}

pub fn encode(user: &str, password: &Secret) -> Vec<u8> {
    ["", user, password.expose()].join("\0").into_bytes()
}

pub fn decode(message: &[u8]) -> Result<Login, SaslError> {
    let parts: Vec<&str> = text(message)?.splitn(4, '\0').collect();
    match parts[..] {
        [_, "", _] => Err(SaslError::Malformed("the user is empty")),
        [_, _, ""] => Err(SaslError::Malformed("the password is empty")),
        [id, user, _] if !id.is_empty() && id != user => Err(SaslError::OtherAuthorizationId),
        [_, user, password] => Ok(Login {
            user: user.to_owned(),
            password: Secret::new(password),
        }),
        _ => Err(SaslError::Malformed("PLAIN needs three parts")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_has_a_user_a_password_and_no_other_identity() {
        let (user, password) = ("tim".to_owned(), Secret::new("pä ss"));
        let encoded = encode(&user, &password);
        assert_eq!(encoded, "\0tim\0pä ss".as_bytes());
        assert_eq!(decode(&encoded), Ok(Login { user, password }));
        assert!(decode(b"tim\0tim\0pass").is_ok());
        let other = decode(b"admin\0tim\0pass");
        assert_eq!(other, Err(SaslError::OtherAuthorizationId));
        for message in [
            &b""[..],
            b"tim\0pass",
            b"\0\0pass",
            b"\0tim\0",
            b"\0tim\0pass\0",
            b"\0tim\0\xff",
        ] {
            assert!(matches!(decode(message), Err(SaslError::Malformed(_))));
        }
    }
}
