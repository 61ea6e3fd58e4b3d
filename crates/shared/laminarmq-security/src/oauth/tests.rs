use super::testing::{Signer, part};
use super::*;
use crate::tls::testing::Ca;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair, KeySize};
use aws_lc_rs::signature::{KeyPair as _, RSA_PKCS1_SHA256};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;

const NOW_MS: i64 = 1_000_000;

fn claims() -> Value {
    json!({"iss": "provider", "aud": "kafka", "sub": "shop", "exp": 1001})
}

fn rules(audience: &str, user_claim: &str) -> Rules {
    Rules {
        issuer: "provider".to_owned(),
        audience: audience.to_owned(),
        user_claim: user_claim.to_owned(),
    }
}

fn verify(jwks: &str, token: &str) -> Result<Token, TokenError> {
    rules("kafka", "sub").verify(&KeySet::parse(jwks.as_bytes()).unwrap(), token, NOW_MS)
}

fn user_with(rules: &Rules, name: &str, value: Value) -> Result<String, TokenError> {
    let (signer, mut claims) = (Signer::new("one"), claims());
    claims[name] = value;
    let keys = KeySet::parse(signer.jwks().as_bytes()).unwrap();
    Ok(rules.verify(&keys, &signer.sign(&claims), NOW_MS)?.user)
}

#[test]
fn a_token_needs_one_of_the_audiences() {
    let check = |setting, claim| user_with(&rules(setting, "sub"), "aud", claim).map(drop);
    for (setting, claim) in [
        ("a, kafka", json!("kafka")),
        ("a,b", json!(["c", "a"])),
        ("a,b", json!("a,b")),
        ("none", Value::Null),
        ("a,none", json!([])),
    ] {
        assert_eq!(check(setting, claim), Ok(()), "{setting}");
    }
    for (setting, claim) in [
        ("none", json!("other")),
        ("a,", json!("")),
        ("kafka", json!(["other"])),
        ("none", json!(7)),
    ] {
        assert_eq!(
            check(setting, claim.clone()),
            Err(TokenError::Audience(claim))
        );
    }
    assert_eq!(check("a,", Value::Null), Err(TokenError::NoAudience));
}

#[test]
fn the_user_may_be_in_a_nested_claim() {
    let account = json!({"serviceaccount": {"name": "billing"}});
    let user = |path, name, value| user_with(&rules("kafka", path), name, value).ok();
    let billing = Some("billing".to_owned());
    assert_eq!(
        user(
            "kubernetes.io.serviceaccount.name",
            "kubernetes.io",
            account.clone()
        ),
        billing
    );
    assert_eq!(
        user(
            "https://shop.example/user",
            "https://shop.example/user",
            json!("billing")
        ),
        billing
    );
    assert_eq!(
        user("kubernetes.io.serviceaccount", "kubernetes.io", account),
        None
    );
}

#[test]
fn each_claim_is_checked() {
    let signer = Signer::new("one");
    let with = |name: &str, value: Value| {
        let mut claims = claims();
        claims[name] = value;
        claims
            .as_object_mut()
            .unwrap()
            .retain(|_, it| !it.is_null());
        verify(&signer.jwks(), &signer.sign(&claims))
    };
    let (user, expires_ms) = ("shop".to_owned(), 1_000_500);
    assert_eq!(with("exp", json!(1000.5)), Ok(Token { user, expires_ms }));
    assert!(with("aud", json!(["other", "kafka"])).is_ok());
    assert!(with("nbf", json!(1030)).is_ok());
    assert_eq!(with("nbf", json!(1031)), Err(TokenError::Early));
    assert_eq!(with("nbf", json!("soon")), Err(TokenError::Time("nbf")));
    assert_eq!(with("exp", json!(1000)), Err(TokenError::Expired));
    assert_eq!(with("exp", Value::Null), Err(TokenError::Time("exp")));
    for wrong in [Value::Null, json!("other"), json!(["other"]), json!([])] {
        let issuer = with("iss", wrong.clone());
        assert_eq!(issuer, Err(TokenError::Issuer(wrong.clone())));
        assert!(with("aud", wrong).is_err());
    }
    assert_eq!(with("sub", json!(7)), Err(TokenError::User("sub".into())));
}

#[test]
fn only_the_key_decides_how_a_token_is_signed() {
    let signer = Signer::new("one");
    let with = |header| verify(&signer.jwks(), &signer.sign_with(&header, &claims()));
    assert!(with(json!({"alg": "ES256"})).is_ok());
    assert_eq!(with(json!({"alg": "none"})), Err(TokenError::Algorithm));
    assert_eq!(with(json!({"alg": "HS256"})), Err(TokenError::Algorithm));
    assert_eq!(with(json!({"alg": "RS256"})), Err(TokenError::Signature));
    let other_id = with(json!({"alg": "ES256", "kid": "two"}));
    assert_eq!(other_id, Err(TokenError::Signature));
    let critical = with(json!({"alg": "ES256", "crit": ["b64"]}));
    assert_eq!(critical, Err(TokenError::Malformed));
    let foreign = Signer::new("one").sign(&claims());
    assert_eq!(verify(&signer.jwks(), &foreign), Err(TokenError::Signature));
    for token in ["", "a.b", "..", "a.b.c.d"] {
        assert_eq!(verify(&signer.jwks(), token), Err(TokenError::Malformed));
    }
}

#[test]
fn an_rsa_key_is_found_among_unusable_ones() {
    let pair = KeyPair::generate(KeySize::Rsa2048).unwrap();
    let public = pair.public_key();
    let n = part(public.modulus().big_endian_without_leading_zero());
    let jwks = |name: &str, value: &str| {
        let key = json!({"kty": "RSA", "n": n, "e": "AQAB", name: value});
        let keys = json!({"keys": [{"kty": "oct", "k": "AAAA"}, {"kty": "new"}, 7, key]});
        format!("\u{feff}{keys}\r\n")
    };
    let header = part(r#"{"alg":"RS256","kid":"one"}"#);
    let signed = format!("{header}.{}", part(claims().to_string()));
    let (mut signature, random) = (vec![0; 256], SystemRandom::new());
    (pair.sign(
        &RSA_PKCS1_SHA256,
        &random,
        signed.as_bytes(),
        &mut signature,
    ))
    .unwrap();
    let token = format!("{signed}.{}", part(signature));
    assert!(verify(&jwks("alg", "RS256"), &token).is_ok());
    for (name, value) in [("alg", "PS256"), ("use", "enc")] {
        let verified = verify(&jwks(name, value), &token);
        assert_eq!(verified, Err(TokenError::Signature));
    }
}

#[test]
fn keys_do_not_cross_a_network_unprotected() {
    // Nothing is loaded here.
    let is_valid = |location| KeySource::new(location, UrlFiles::default()).is_ok();
    for location in [
        "keys.json",
        "file:///keys.json",
        "https://provider.example/keys",
        "http://localhost:1/keys",
        "http://[::1]/keys",
    ] {
        assert!(is_valid(location), "{location}");
    }
    for location in [
        "http://provider.example/keys",
        "http://localhost.example/keys",
        "https://user:password@provider.example/keys",
        "ftp://127.0.0.1/keys",
    ] {
        assert!(!is_valid(location), "{location}");
    }
}

#[test]
fn a_download_is_bounded_and_follows_no_redirect() {
    let load = |response: String| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut lines = BufReader::new(&stream).lines();
            lines.find(|line| line.as_ref().unwrap().is_empty());
            let _ = stream.write_all(response.as_bytes());
        });
        KeySource::new(&url, UrlFiles::default()).unwrap().load()
    };
    let ok = |body: String| {
        format!(
            "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
    };
    let jwks = Signer::new("one").jwks();
    assert_eq!(load(ok(jwks.clone())).unwrap().len(), 1);
    let large = load(ok(jwks + &" ".repeat(1 << 20)));
    assert!(large.unwrap_err().contains("larger"));
    let page = load(ok("<html>".to_owned()));
    assert!(page.unwrap_err().contains("jwks_uri"));
    let moved = load("HTTP/1.1 302 Found\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n".into());
    assert!(moved.unwrap_err().contains("redirects"));
}

#[test]
fn a_download_with_tls_trusts_only_the_configured_authority() {
    let (ca, directory) = (Ca::new("provider"), tempfile::tempdir().unwrap());
    let issued = ca.server(&["127.0.0.1"]);
    let chain = vec![CertificateDer::from_pem_slice(issued.cert.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let builder = ServerConfig::builder_with_provider(crate::tls::provider());
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    let config = Arc::new((builder.with_no_client_auth().with_single_cert(chain, key)).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/keys", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for socket in listener.incoming().take(2) {
            let tls = ServerConnection::new(Arc::clone(&config)).unwrap();
            let mut stream = StreamOwned::new(tls, socket.unwrap());
            let mut lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
            if lines.any(|line| line.is_empty()) {
                let _ =
                    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 11\r\n\r\n{\"keys\":[]}");
            }
        }
    });
    let load = |ca: &Ca| {
        let files = UrlFiles {
            ca: Some(ca.write(directory.path(), "ca")),
            ..UrlFiles::default()
        };
        KeySource::new(&url, files).unwrap().load()
    };
    assert!(load(&ca).unwrap().is_empty());
    let error = load(&Ca::new("other")).unwrap_err();
    assert!(error.contains("with --oauth-ca"), "{error}");
}
