//! Recognizes the names of settings that must not be ignored, because that could lose records or leave the broker open.

use laminarmq_cli::values::suggest;

const WORDS: &str = "RETENTION \
    SECURE SECURITY INSECURE PLAINTEXT ENCRYPT ENCRYPTION AUDIT \
    TLS TSL MTLS SSL SLL HTTPS CA CERT CRT CERTIFICATE KEY KEYSTORE TRUSTSTORE \
    SASL SCRAM JAAS LOGIN PASSWORD PASSWD PASS SECRET TOKEN OAUTH OIDC JWKS JWT \
    AUTH AUTHENTICATION AUTHORIZATION AUTHORIZER ACL SUPER SUPERUSER";

/// In a shorter word, one edit makes another word: `AUTO` of `AUTH`.
const MISSPELT_LETTERS_MIN: usize = 5;

/// Whether a word of the name is critical, also in the plural or with one wrong letter. `HTTP` is no misspelt `HTTPS`.
pub(super) fn is_critical(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let mut words = name.split(|letter: char| !letter.is_ascii_alphabetic());
    words.any(|word| word != "HTTP" && WORDS.split(' ').any(|critical| resembles(word, critical)))
}

fn resembles(word: &str, critical: &str) -> bool {
    let edits_max = usize::from(critical.len() >= MISSPELT_LETTERS_MIN);
    word.strip_suffix('S') == Some(critical) || suggest::edits(word, critical, edits_max).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_is_not_critical_but_https_is() {
        assert!(!is_critical("HTTP_PROXY"));
        assert!(is_critical("HTTPS_PORT"));
    }
}
