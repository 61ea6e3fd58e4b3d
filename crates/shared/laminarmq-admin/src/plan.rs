//! A plan as an opaque text, which a client of the HTTP API gets from a dry run and sends back to apply it.
//!
//! The text is not signed. It can only narrow what a request does, and the request needs the same rights with it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::ClientError;

/// The text may be part of a URL, so `bounds` should be small.
pub fn encode(bounds: &impl Serialize) -> String {
    URL_SAFE_NO_PAD
        .encode(serde_json::to_vec(bounds).expect("the keys of its maps are strings or numbers"))
}

pub fn decode<T: DeserializeOwned>(text: &str) -> Result<T, ClientError> {
    let json = URL_SAFE_NO_PAD
        .decode(text)
        .map_err(|_| ClientError::InvalidPlan)?;
    serde_json::from_slice(&json).map_err(|_| ClientError::InvalidPlan)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn only_the_text_of_the_same_type_is_decoded() {
        let bounds = BTreeMap::from([(0, 5_i64), (2, i64::MAX)]);
        let text = encode(&bounds);
        assert_eq!(decode(&text).ok(), Some(bounds));
        for other in [text.as_str(), "", "a b"] {
            assert!(matches!(
                decode::<u64>(other),
                Err(ClientError::InvalidPlan)
            ));
        }
    }
}
