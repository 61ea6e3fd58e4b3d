//! Verifies a token. No claim is read before the signature is verified.

use super::KeySet;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use serde_json::{Map, Value};

/// How far the provider's clock may be ahead. It does not apply to the expiry: a session ends with its token.
const CLOCK_SKEW_MS: i64 = 30_000;

type Object = Map<String, Value>;

/// What a token must have.
#[derive(Debug, Clone)]
pub struct Rules {
    pub issuer: String,
    pub audience: String,
    pub user_claim: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    pub user: String,
    /// In milliseconds since the epoch.
    pub expires_ms: i64,
}

/// For the operator of the broker. It quotes only what the provider has signed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("the token is not a signed JSON Web Token")]
    Malformed,
    #[error("the token is not signed with RSA, ECDSA (P-256, P-384) or Ed25519")]
    Algorithm,
    #[error("no key of the provider matches the signature of the token (see --oauth-jwks)")]
    Signature,
    #[error("the token has the issuer {0} (see --oauth-issuer)")]
    Issuer(Value),
    #[error("the token has the audience {0} (see --oauth-audience)")]
    Audience(Value),
    #[error("the token has no valid claim `{0}`")]
    Time(&'static str),
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet; compare the clocks of the broker and the provider")]
    Early,
    #[error("the token has no text in the claim {0:?} (see --oauth-user-claim)")]
    User(String),
}

impl Rules {
    pub fn verify(&self, keys: &KeySet, token: &str, now_ms: i64) -> Result<Token, TokenError> {
        let claims = signed_claims(keys, token)?;
        let claim = |name: &str| claims.get(name).unwrap_or(&Value::Null);
        if *claim("iss") != *self.issuer {
            return Err(TokenError::Issuer(claim("iss").clone()));
        }
        let is_for_us = match claim("aud") {
            Value::Array(all) => all.iter().any(|it| *it == *self.audience),
            one => *one == *self.audience,
        };
        if !is_for_us {
            return Err(TokenError::Audience(claim("aud").clone()));
        }
        let time = |name| milliseconds(claim(name)).ok_or(TokenError::Time(name));
        let expires_ms = time("exp")?;
        if expires_ms <= now_ms {
            return Err(TokenError::Expired);
        }
        if claims.contains_key("nbf") && time("nbf")? > now_ms.saturating_add(CLOCK_SKEW_MS) {
            return Err(TokenError::Early);
        }
        let user = claim(&self.user_claim).as_str().map(str::to_owned);
        let user = user.ok_or_else(|| TokenError::User(self.user_claim.clone()))?;
        Ok(Token { user, expires_ms })
    }
}

fn signed_claims(keys: &KeySet, token: &str) -> Result<Object, TokenError> {
    let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
    let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
    let header = object(header)?;
    // It lists extensions that a verifier must understand.
    if header.contains_key("crit") {
        return Err(TokenError::Malformed);
    }
    let text = |name| header.get(name).and_then(Value::as_str);
    let algorithm = (text("alg").and_then(|it| it.parse::<Algorithm>().ok()))
        .filter(|it| it.family() != AlgorithmFamily::Hmac)
        .ok_or(TokenError::Algorithm)?;
    let has_signed = |key| {
        jsonwebtoken::crypto::verify(signature, signed.as_bytes(), key, algorithm).unwrap_or(false)
    };
    if !keys.candidates(text("kid"), algorithm).any(has_signed) {
        return Err(TokenError::Signature);
    }
    object(claims)
}

fn object(part: &str) -> Result<Object, TokenError> {
    let json = URL_SAFE_NO_PAD.decode(part).ok();
    let object = json.and_then(|it| serde_json::from_slice(&it).ok());
    object.ok_or(TokenError::Malformed)
}

/// Times are seconds, and may have a fraction.
#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn milliseconds(seconds: &Value) -> Option<i64> {
    Some((seconds.as_f64()? * 1000.0) as i64)
}
