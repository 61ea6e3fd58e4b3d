//! What a stranger presents to log in. No input knows a secret, so none may pass; what is parsed must survive encoding.
//!
//! Input: the number of a parser in [`PARSERS`], and its bytes.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use laminarmq_broker::test_util::http_credentials;
use laminarmq_security::Secret;
use laminarmq_security::node::{Greeting, Verdict};
use laminarmq_security::oauth::testing::Signer;
use laminarmq_security::oauth::{KeySet, Rules};
use laminarmq_security::sasl::scram::{ClientFirst, Credential, Hash, Server};
use laminarmq_security::sasl::{oauth_bearer, plain};
use laminarmq_security::tls::testing::Ca;
use laminarmq_security::tls::{Certificate, Content, PrincipalRules};

/// A check, and its seeds.
type Parser = (fn(&[u8]), fn() -> Vec<Vec<u8>>);

/// New ones go to the end, so that the corpus keeps its meaning.
const PARSERS: [Parser; 6] = [
    (check_plain, plain_seeds),
    (check_scram, scram_seeds),
    (check_token, token_seeds),
    (check_certificate, certificate_seeds),
    (check_header, header_seeds),
    (check_node, node_seeds),
];

const KEY_ID: &str = "key";
const SERVER_NONCE: &str = "server";

/// Runs the parser that the first byte selects.
pub fn check(input: &[u8]) {
    if let [parser, bytes @ ..] = input {
        (PARSERS[usize::from(*parser) % PARSERS.len()].0)(bytes);
    }
}

/// Well-formed inputs for each parser.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for (number, (_, seeds)) in (0u8..).zip(PARSERS) {
        all.extend(seeds().iter().map(|it| [&[number][..], it].concat()));
    }
    all
}

fn check_plain(message: &[u8]) {
    if let Ok(login) = plain::decode(message) {
        assert!(!login.user.is_empty() && !login.password.expose().is_empty());
        assert!(message.ends_with(&plain::encode(&login.user, &login.password)));
    }
}

fn plain_seeds() -> Vec<Vec<u8>> {
    vec![b"\0shop\0secret".to_vec(), b"shop\0shop\0secret".to_vec()]
}

/// The client's two messages, with a line end between them.
fn check_scram(messages: &[u8]) {
    let mut messages = messages.splitn(2, |it| *it == b'\n');
    let Ok(first) = ClientFirst::parse(messages.next().unwrap_or_default()) else {
        return;
    };
    let credential = Credential::from_salted_password(Hash::Sha256, &[7; 32], b"salt", 4096);
    let server = Server::with_nonce(first, credential, SERVER_NONCE);
    // The client's nonce adds no attribute.
    assert_eq!(server.challenge().split(|it| *it == b',').count(), 3);
    assert!(server.finish(messages.next().unwrap_or_default()).is_err());
}

fn scram_seeds() -> Vec<Vec<u8>> {
    let proof = STANDARD.encode([1; 32]);
    vec![
        format!("n,,n=shop,r=abc\nc=biws,r=abc{SERVER_NONCE},p={proof}").into(),
        format!("n,a=a=2Cb,n=a=2Cb,r=abc,x=y\nc=biws,r=abcabc{SERVER_NONCE},p={proof}").into(),
    ]
}

fn check_token(message: &[u8]) {
    static KEYS: LazyLock<KeySet> = LazyLock::new(|| {
        KeySet::parse(Signer::new(KEY_ID).jwks().as_bytes()).expect("the key is valid")
    });
    let Ok(login) = oauth_bearer::decode(message) else {
        return;
    };
    let again = oauth_bearer::decode(&oauth_bearer::encode(&login.token));
    assert!(again.is_ok_and(|it| it.token == login.token));
    let rules = Rules {
        issuer: "provider".to_owned(),
        audience: "broker".to_owned(),
        user_claim: "sub".to_owned(),
    };
    assert!(rules.verify(&KEYS, login.token.expose(), 0).is_err());
}

/// Tokens that lack only the right signature.
fn token_seeds() -> Vec<Vec<u8>> {
    let claims = r#"{"iss":"provider","aud":"broker","sub":"shop","exp":3600}"#;
    let token = |algorithm| {
        let header = format!(r#"{{"alg":"{algorithm}","kid":"{KEY_ID}"}}"#);
        let parts = [header.as_bytes(), claims.as_bytes(), &[1; 64][..]];
        let parts = parts.map(|it| URL_SAFE_NO_PAD.encode(it));
        oauth_bearer::encode(&Secret::new(parts.join(".")))
    };
    ["ES256", "RS256", "HS256", "none"].map(token).into()
}

fn check_certificate(der: &[u8]) {
    static RULES: LazyLock<PrincipalRules> = LazyLock::new(|| {
        PrincipalRules::parse("RULE:^CN=([^,]*),O=(.*)$/$1@$2/L,DEFAULT").expect("they are valid")
    });
    let Some(certificate) = Certificate::parse(der) else {
        return;
    };
    assert!(der.starts_with(certificate.der()));
    if let Ok(user) = RULES.user(&certificate.subject) {
        assert!((1..=1024).contains(&user.len()));
    }
}

fn certificate_seeds() -> Vec<Vec<u8>> {
    let authority = Ca::new("authority");
    let pems = [
        authority.client("CN=Jörg,O=shop").cert,
        authority.server(&["localhost", "127.0.0.1"]).cert,
        authority.pem(),
    ];
    let der = |pem: String| {
        let certificates = Content::new("seed", pem.as_bytes()).certificates();
        certificates.expect("it is valid")[0].der().to_vec()
    };
    pems.map(der).into()
}

fn header(user: Option<&str>, secret: &str) -> Vec<u8> {
    match user {
        Some(user) => format!("Basic {}", STANDARD.encode(format!("{user}:{secret}"))).into(),
        None => format!("Bearer {secret}").into(),
    }
}

fn check_header(value: &[u8]) {
    if let Some((user, secret)) = http_credentials(value) {
        let again = http_credentials(&header(user.as_deref(), &secret));
        assert_eq!(again, Some((user, secret)));
    }
}

fn header_seeds() -> Vec<Vec<u8>> {
    vec![header(Some("shop"), "se:cret"), header(None, "a.b.c")]
}

/// The two messages on the nodes' port before a key or a token is proved.
fn check_node(bytes: &[u8]) {
    if let Some(greeting) = Greeting::decode(bytes) {
        assert_eq!(greeting.encode(), bytes);
    }
    if let Some(verdict) = Verdict::decode(bytes) {
        assert_eq!(verdict.encode(), bytes);
    }
}

/// Greetings with up to two proofs, and verdicts.
fn node_seeds() -> Vec<Vec<u8>> {
    let greetings = [0, 1, 2].map(|proofs| vec![1; 4 + 96 * proofs]);
    let verdicts = [Verdict::Accepted(None), Verdict::Replaced(7)].map(|it| it.encode());
    greetings.into_iter().chain(verdicts).collect()
}
