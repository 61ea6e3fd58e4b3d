use super::{NOW, assert_says, content, identity, load};
use crate::tls::testing::{Ca, Issued, Subject};
use crate::tls::{Authority, Content};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{CertificateParams, KeyPair};
use x509_parser::asn1_rs::{Any, FromDer};

fn pem(label: &str, der: &[u8]) -> String {
    format!(
        "-----BEGIN {label}-----\n{}\n-----END {label}-----\n",
        STANDARD.encode(der)
    )
}

/// The PKCS#1 or SEC1 key in a PKCS#8 one, where it is the third field.
fn inner_key(pkcs8: &[u8]) -> &[u8] {
    let fields = Any::from_der(pkcs8).unwrap().1.data;
    let skip = |bytes| Any::from_der(bytes).unwrap().0;
    Any::from_der(skip(skip(fields))).unwrap().1.data
}

pub(super) fn version_1(ca: &Ca) -> Issued {
    let key = KeyPair::generate().unwrap();
    let signed = CertificateParams::default().signed_by(&key, &ca.issuer);
    let mut der = signed.unwrap().der().to_vec();
    let version = der.windows(5).position(|it| it == [0xa0, 3, 2, 1, 2]);
    der[version.unwrap() + 4] = 0;
    Issued {
        cert: pem("CERTIFICATE", &der),
        key: key.serialize_pem(),
    }
}

#[test]
fn every_form_of_the_text_gives_the_same_identity() {
    let issued = Ca::new("root").server(&["a.example"]);
    let both = format!("{}{}", issued.key, issued.cert);
    let utf16 = format!("\u{feff}{both}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let texts = [
        both.replace('\n', "\r\n"),
        format!("\u{feff}{both}\n\n"),
        both.replace('\n', "\n    "),
        both.replace('\n', " "),
        both.replace('\n', "\n\n"),
        format!(
            "Bag Attributes\n  friendlyName: müller\n{}subject=CN = x\n{}",
            issued.cert, issued.key
        ),
        both.repeat(2),
    ];
    for bytes in texts.map(String::into_bytes).into_iter().chain([utf16]) {
        assert_eq!(load(&bytes, &bytes), Ok(identity(&issued)));
    }
}

#[test]
fn keys_load_as_pkcs8_pkcs1_sec1_and_der() {
    let ca = Ca::new("root");
    let kinds = [
        (&rcgen::PKCS_RSA_SHA256, Some("RSA PRIVATE KEY")),
        (&rcgen::PKCS_ECDSA_P256_SHA256, Some("EC PRIVATE KEY")),
        (&rcgen::PKCS_ED25519, None),
    ];
    for (algorithm, label) in kinds {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let cert = Subject::default()
            .params()
            .signed_by(&key, &ca.issuer)
            .unwrap();
        load(cert.pem(), key.serialize_pem()).unwrap();
        load(cert.der(), key.serialized_der()).unwrap();
        let Some(label) = label else { continue };
        let inner = inner_key(key.serialized_der());
        load(
            cert.pem(),
            pem("EC PARAMETERS", &[6, 1, 0]) + &pem(label, inner),
        )
        .unwrap();
        load(cert.pem(), inner).unwrap();
    }
}

#[test]
fn unusable_files_are_named_with_their_remedy() {
    let ca = Ca::new("root");
    let Issued { cert, key } = ca.server(&["a.example"]);
    let other = ca.server(&["a.example"]).key;
    let request = CertificateParams::default().serialize_request(&KeyPair::generate().unwrap());
    let request = request.unwrap();
    let pkcs12 =
        b"\x30\x82\x01\x00\x02\x01\x03\x30\x81\xf0\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
    let certs: [(&[u8], &str); 12] = [
        (b"\xfe\xed\xfe\xed\0\0\0\x02", "keytool -importkeystore"),
        (pkcs12, "openssl pkcs12"),
        (request.der(), "signing request"),
        (&request.pem().unwrap().into_bytes(), "signing request"),
        (key.as_bytes(), "swapped"),
        (b"\n", "is empty"),
        (&cert.as_bytes()[..200], "incomplete"),
        (
            &[cert.as_bytes(), &cert.as_bytes()[..200]].concat(),
            "incomplete",
        ),
        (&[cert.as_bytes(), b"-\0-\0"].concat(), "UTF-16"),
        (&cert.replace('\n', "\\n").into_bytes(), "escapes"),
        (&cert.replacen("MII", "M!I", 1).into_bytes(), "corrupt"),
        (&STANDARD.encode(&cert).into_bytes(), "base64 -d"),
    ];
    for (bytes, words) in certs {
        assert_says(load(bytes, &key), words);
    }
    let keys = [
        (pem("ENCRYPTED PRIVATE KEY", b"x"), "openssl pkey"),
        (
            key.replacen("-\n", "-\nProc-Type: 4,ENCRYPTED\n\n", 1),
            "openssl pkey",
        ),
        (
            key.replacen("-\n", "- Proc-Type: 4,ENCRYPTED ", 1),
            "openssl pkey",
        ),
        (format!("{key}{other}"), "several private keys"),
        (other, "does not match"),
        (cert.clone(), "no private key"),
    ];
    for (text, words) in keys {
        assert_says(load(&cert, text), words);
    }
    let error = Content::read(key.as_ref()).unwrap_err().to_string();
    assert!(!error.contains(key.lines().nth(1).unwrap()), "{error}");
}

#[test]
fn only_a_valid_certificate_loads_and_flaws_are_named() {
    let ca = Ca::new("root");
    let expired = ca.expired_client("CN=old");
    assert_says(
        load(expired.cert, expired.key),
        "expired at 2001-01-02 00:00:00 UTC",
    );
    let early = ca.issue(&Subject {
        not_before: NOW + 1,
        ..Subject::default()
    });
    assert_says(
        load(early.cert, early.key),
        "not valid before 2026-01-01 00:00:01",
    );
    assert_eq!(identity(&ca.server(&["a.example"])).flaw_as_server(), None);
    let flaw = identity(&version_1(&ca)).flaw_as_server().unwrap();
    assert!(flaw.contains("version 1"), "{flaw}");
}

#[test]
fn an_authority_takes_only_its_own_key_and_names_any_valid_host() {
    let [own, other] = [(); 2].map(|()| Authority::generate(0..=NOW * 2).unwrap());
    let key = |it: &Authority| content(it.key().expose());
    assert_says(
        Authority::new(own.certificate(), &key(&other)),
        "is not the key",
    );
    let read = Authority::new(own.certificate(), &key(&own)).unwrap();
    let given = [
        "[::1]",
        "fe80::1%eth0",
        "MQ_1.Example.",
        "10.0.0.1",
        "a b",
        "",
    ];
    let hosts: Vec<_> = given.into_iter().filter_map(Authority::host).collect();
    assert_eq!(hosts, ["::1", "fe80::1", "mq_1.example", "10.0.0.1"]);
    let (issued, _) = read.issue("node", &hosts, NOW..=NOW + 1).unwrap();
    assert_eq!(issued.leaf().hosts, hosts);
    assert!(issued.leaf().names_as_issuer(own.certificate()));
    assert!(!issued.leaf().names_as_issuer(other.certificate()));
}
