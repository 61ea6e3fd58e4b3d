//! Renders names as Java's `X500Principal::getName` does (RFC 2253), because Kafka's rules and ACLs are written for that form.

use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// Other attributes are written with their identifiers.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The last part of the name comes first.
pub(super) fn render(name: &X509Name<'_>) -> String {
    let mut parts: Vec<String> = (name.iter())
        .map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+"))
        .collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let oid = attribute.attr_type().to_id_string();
    let value = attribute.attr_value();
    let keyword = keyword(&oid);
    if let Some((keyword, text)) = keyword.zip(text(value.tag(), value.data)) {
        return format!("{keyword}={}", escape(&text));
    }
    let encoded = value.to_der_vec().unwrap_or_else(|_| value.data.to_vec());
    format!("{}=#{}", keyword.unwrap_or(&oid), hex::encode(encoded))
}

fn keyword(oid: &str) -> Option<&'static str> {
    KEYWORDS.iter().find(|it| it.0 == oid).map(|it| it.1)
}

/// Invalid text is not repaired, so that two names never become one.
fn text(tag: Tag, bytes: &[u8]) -> Option<String> {
    match tag {
        Tag::Utf8String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::PrintableString | Tag::Ia5String | Tag::T61String | Tag::GeneralString => {
            Some(bytes.iter().copied().map(char::from).collect())
        }
        Tag::BmpString => match bytes.as_chunks() {
            (pairs, []) => char::decode_utf16(pairs.iter().copied().map(u16::from_be_bytes))
                .collect::<Result<_, _>>()
                .ok(),
            _ => None,
        },
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let blank = [' ', '\r'];
    let inner =
        text.len() - text.trim_start_matches(blank).len()..text.trim_end_matches(blank).len();
    let mut escaped = String::new();
    for (at, character) in text.char_indices() {
        if character == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        if ",=+<>#;\"\\".contains(character) || !inner.contains(&at) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// How the subjects that keytool and OpenSSL print differ from those of logins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SubjectFlaw {
    #[error("the subject of a certificate has no spaces around `,` and `=`")]
    Spaces,
    #[error("the subject of a certificate has commas between its parts, with the last part first")]
    Slashes,
    #[error(
        "the subject of a certificate has no quotes, and a `\\` before each comma within a value"
    )]
    Quoting,
    #[error(
        "the subject of a certificate has only the keywords CN, OU, O, L, ST, C, STREET, DC and UID, and numbers for others"
    )]
    Keyword,
}

/// `None`: a certificate can have this subject, or the name does not look like one.
pub fn subject_flaw(name: &str) -> Option<SubjectFlaw> {
    let is_keyword = |word: &str| KEYWORDS.iter().any(|keyword| keyword.1 == word);
    // The names in some tokens are Base64.
    let (before_last_value, _) = name.trim_end_matches('=').rsplit_once('=')?;
    let mut keys = before_last_value
        .split('=')
        .filter_map(|it| it.trim_end().rsplit([',', '/', ' ', '"']).next());
    if !keys.any(|it| is_keyword(&it.to_ascii_uppercase())) {
        return None;
    }
    if name.starts_with('/') {
        return Some(SubjectFlaw::Slashes);
    }
    without_escapes(name)
        .split([',', '+'])
        .find_map(|part| match part.split_once('=') {
            _ if part.contains('"') => Some(SubjectFlaw::Quoting),
            None => Some(SubjectFlaw::Quoting),
            Some((key, value)) if key.trim() != key || value.trim() != value => {
                Some(SubjectFlaw::Spaces)
            }
            Some((key, _)) if is_keyword(key) || key.starts_with(|c: char| c.is_ascii_digit()) => {
                None
            }
            Some(_) => Some(SubjectFlaw::Keyword),
        })
}

/// Replaces each escaped character with one that has no meaning.
fn without_escapes(name: &str) -> String {
    let mut characters = name.chars();
    std::iter::from_fn(|| match characters.next()? {
        '\\' => characters.next().map(|_| '_'),
        other => Some(other),
    })
    .collect()
}
