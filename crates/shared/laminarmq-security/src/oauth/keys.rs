//! The public keys with which a provider signs.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde::Deserialize;
use serde_json::Value;
use std::ops::RangeInclusive;

/// A token without a key id is tried with each key. Providers have a few.
const KEYS_MAX: usize = 64;

/// The sizes that `aws-lc-rs` verifies: 2048 to 8192 bits.
const RSA_MODULUS_BYTES: RangeInclusive<usize> = 256..=1024;

#[derive(Debug, Default)]
pub struct KeySet(Vec<Key>);

#[derive(Debug)]
struct Key {
    id: Option<String>,
    /// They follow from the key, never from a token.
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

#[derive(Deserialize)]
struct Document {
    keys: Vec<Value>,
}

#[derive(Deserialize)]
struct Members {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    key_ops: Option<Vec<String>>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

impl KeySet {
    /// Skips keys that are symmetric, for encryption, or of unknown types.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
        // The parser's message can quote the content, and a wrong file may hold a secret.
        let document: Document = serde_json::from_slice(json).map_err(|_| {
            "it is not a JSON Web Key Set, which is an object with the list \"keys\"; \
             a provider names its address as `jwks_uri`"
        })?;
        let keys: Vec<Key> = document.keys.into_iter().filter_map(Key::of).collect();
        if keys.len() > KEYS_MAX {
            return Err(format!("it has more than {KEYS_MAX} keys"));
        }
        Ok(Self(keys))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The keys that may have signed a token with this header.
    pub(super) fn candidates(
        &self,
        id: Option<&str>,
        algorithm: Algorithm,
    ) -> impl Iterator<Item = &DecodingKey> {
        let fits = move |key: &&Key| {
            let is_other = id.zip(key.id.as_deref()).is_some_and(|(a, b)| a != b);
            !is_other && key.algorithms.contains(&algorithm)
        };
        self.0.iter().filter(fits).map(|it| &it.key)
    }
}

impl Key {
    fn of(value: Value) -> Option<Self> {
        let it: Members = serde_json::from_value(value).ok()?;
        if !it.is_for_signatures() {
            return None;
        }
        // Some providers pad these numbers, although the standard forbids it.
        let [n, e, x, y] = [&it.n, &it.e, &it.x, &it.y]
            .map(|number| number.as_deref().map(|text| text.trim_end_matches('=')));
        let (key, algorithms) = match (it.kty.as_str(), it.crv.as_deref()) {
            ("RSA", _) => (Ok(rsa_key(n?, e?)?), AlgorithmFamily::Rsa.algorithms()),
            ("EC", Some("P-256")) => (
                DecodingKey::from_ec_components(x?, y?),
                &[Algorithm::ES256][..],
            ),
            ("EC", Some("P-384")) => (
                DecodingKey::from_ec_components(x?, y?),
                &[Algorithm::ES384][..],
            ),
            ("OKP", Some("Ed25519")) => {
                (DecodingKey::from_ed_components(x?), &[Algorithm::EdDSA][..])
            }
            _ => return None,
        };
        let mut algorithms = algorithms.to_vec();
        if let Some(name) = it.alg {
            let only: Algorithm = name.parse().ok()?;
            algorithms.retain(|it| *it == only);
        }
        (!algorithms.is_empty()).then_some(Self {
            id: it.kid,
            algorithms,
            key: key.ok()?,
        })
    }
}

impl Members {
    fn is_for_signatures(&self) -> bool {
        let signs = |operations: &Vec<String>| {
            operations
                .iter()
                .any(|operation| operation == "verify" || operation == "sign")
        };
        self.purpose.as_ref().is_none_or(|it| it == "sig")
            && self.key_ops.as_ref().is_none_or(signs)
    }
}

fn rsa_key(modulus: &str, exponent: &str) -> Option<DecodingKey> {
    let modulus = unsigned(modulus).filter(|it| RSA_MODULUS_BYTES.contains(&it.len()))?;
    Some(DecodingKey::from_rsa_raw_components(
        &modulus,
        &unsigned(exponent)?,
    ))
}

/// Providers in Java write a zero before a number whose highest bit is set, and some use the other alphabet of Base64.
fn unsigned(number: &str) -> Option<Vec<u8>> {
    let bytes = URL_SAFE_NO_PAD
        .decode(number.replace('+', "-").replace('/', "_"))
        .ok()?;
    Some(bytes.into_iter().skip_while(|it| *it == 0).collect())
}
