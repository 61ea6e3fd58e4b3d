//! A plan as an opaque text, which a client of the HTTP API gets from a dry run and sends back to apply it.
//!
//! The text has a digest of its request, so that it confirms no other change. It is not signed: the request needs the same rights with it.

use std::hash::{DefaultHasher, Hash, Hasher};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::ClientError;

/// `request` names the operation, its subject and its arguments. The text may be part of a URL, so `bounds` should be small.
pub fn encode(request: &impl Hash, bounds: &impl Serialize) -> String {
    let json = serde_json::to_vec(&(digest(request), bounds));
    URL_SAFE_NO_PAD.encode(json.expect("the keys of its maps are strings or numbers"))
}

/// Fails unless the text was encoded for this `request`.
pub fn decode<T: DeserializeOwned>(request: &impl Hash, text: &str) -> Result<T, ClientError> {
    let json = URL_SAFE_NO_PAD
        .decode(text)
        .map_err(|_| ClientError::InvalidPlan)?;
    match serde_json::from_slice::<(u64, T)>(&json) {
        Ok((planned, bounds)) if planned == digest(request) => Ok(bounds),
        _ => Err(ClientError::InvalidPlan),
    }
}

/// A node of another release or platform may hash differently, and then only rejects the plan.
fn digest(request: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    request.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn only_the_text_of_the_same_request_and_type_is_decoded() {
        let bounds = BTreeMap::from([(0, 5_i64), (2, i64::MAX)]);
        let text = encode(&"trim", &bounds);
        assert_eq!(decode(&"trim", &text).ok(), Some(bounds));
        assert!(decode::<BTreeMap<i32, i64>>(&"purge", &text).is_err());
        for other in [text.as_str(), "", "a b"] {
            assert!(matches!(
                decode::<u64>(&"trim", other),
                Err(ClientError::InvalidPlan)
            ));
        }
    }
}
