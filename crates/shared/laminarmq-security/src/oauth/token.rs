//! Verifies a token. No claim is read before the signature is verified.

use super::KeySet;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use serde_json::{Map, Value};

/// How far the provider's clock may be ahead. It does not apply to the expiry: a session ends with its token.
const CLOCK_SKEW_MS: i64 = 30_000;

/// Among the audiences, it stands for a token that names none.
const NO_AUDIENCE: &str = "none";

type Object = Map<String, Value>;

/// What a token must have.
#[derive(Debug, Clone)]
pub struct Rules {
    pub issuer: String,
    /// One or more, separated by commas.
    pub audience: String,
    /// A name, or a path with dots.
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
    #[error(
        "the token is not signed with RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or EdDSA"
    )]
    Algorithm,
    #[error("no key of the provider matches the signature of the token (see --oauth-jwks)")]
    Signature,
    #[error("the token has the issuer {0} (see --oauth-issuer)")]
    Issuer(Value),
    #[error("the token has the audience {0} (see --oauth-audience)")]
    Audience(Value),
    #[error("the token has no audience; to accept such tokens, add `none` to --oauth-audience")]
    NoAudience,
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
        self.check_audience(claim("aud"))?;
        let time = |name| milliseconds(claim(name)).ok_or(TokenError::Time(name));
        let expires_ms = time("exp")?;
        if expires_ms <= now_ms {
            return Err(TokenError::Expired);
        }
        if claims.contains_key("nbf") && time("nbf")? > now_ms.saturating_add(CLOCK_SKEW_MS) {
            return Err(TokenError::Early);
        }
        let user = text_at(&claims, &self.user_claim).map(str::to_owned);
        let user = user.ok_or_else(|| TokenError::User(self.user_claim.clone()))?;
        Ok(Token { user, expires_ms })
    }

    fn check_audience(&self, claim: &Value) -> Result<(), TokenError> {
        // A single audience may contain commas.
        let is_ours = |name: &str| {
            name == self.audience
                || (!name.is_empty()
                    && self
                        .audience
                        .split(',')
                        .any(|audience| audience.trim() == name))
        };
        let named = match claim {
            Value::Null => &[][..],
            Value::Array(all) => all,
            one => std::slice::from_ref(one),
        };
        match named {
            [] if is_ours(NO_AUDIENCE) => Ok(()),
            [] => Err(TokenError::NoAudience),
            _ if named.iter().filter_map(Value::as_str).any(is_ours) => Ok(()),
            _ => Err(TokenError::Audience(claim.clone())),
        }
    }
}

/// Names may have dots themselves, as the first one of `kubernetes.io.serviceaccount.name` does.
fn text_at<'a>(claims: &'a Object, path: &str) -> Option<&'a str> {
    if let Some(value) = claims.get(path) {
        return value.as_str();
    }
    path.rmatch_indices('.')
        .find_map(|(dot, _)| text_at(claims.get(&path[..dot])?.as_object()?, &path[dot + 1..]))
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
