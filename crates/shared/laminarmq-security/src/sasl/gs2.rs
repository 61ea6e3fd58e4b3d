//! The header and the names that SCRAM and OAUTHBEARER share (RFC 5801).

use super::SaslError;

/// The header of a client without channel binding and authorization id.
pub(super) const HEADER: &str = "n,,";

pub(super) struct Header<'a> {
    /// With its last comma.
    pub(super) text: &'a str,
    pub(super) authorization_id: Option<String>,
}

/// Returns the header of `message`, and the rest.
pub(super) fn split(message: &str) -> Result<(Header<'_>, &str), SaslError> {
    let mut parts = message.splitn(3, ',');
    // `y`: the client could bind to the channel, and sees that the server cannot.
    let (Some("n" | "y"), Some(id), Some(rest)) = (parts.next(), parts.next(), parts.next()) else {
        return Err(SaslError::Malformed("it does not start with \"n,\""));
    };
    let authorization_id = match id.strip_prefix("a=") {
        Some("") => None,
        Some(name) => Some(unescape(name)?),
        None if id.is_empty() => None,
        None => return Err(SaslError::Malformed("the authorization id has no \"a=\"")),
    };
    let header = Header {
        text: &message[..message.len() - rest.len()],
        authorization_id,
    };
    Ok((header, rest))
}

pub(super) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

pub(super) fn unescape(escaped: &str) -> Result<String, SaslError> {
    let mut parts = escaped.split('=');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (character, rest) = match part.split_at_checked(2) {
            Some(("2C", rest)) => (',', rest),
            Some(("3D", rest)) => ('=', rest),
            _ => return Err(SaslError::Malformed("\"=\" in a name is not escaped")),
        };
        name.push(character);
        name.push_str(rest);
    }
    if name.is_empty() || name.contains('\0') {
        return Err(SaslError::Malformed("a name is empty or has a zero byte"));
    }
    Ok(name)
}
