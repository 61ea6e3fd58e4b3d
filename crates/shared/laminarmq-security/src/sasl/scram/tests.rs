use super::*;
use crate::Secret;

// The example of RFC 7677, section 3.
const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";
const PROOF: &str = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const SIGNATURE: &[u8] = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

fn example_salted() -> Vec<u8> {
    salted_password(Hash::Sha256, "pencil", &from_base64(SALT).unwrap(), 4096).to_vec()
}

fn example() -> (Client, Server) {
    let (password, nonce) = (Secret::new("pencil"), CLIENT_NONCE.to_owned());
    let (client, first) = Client::with_nonce(Hash::Sha256, "user", &password, nonce);
    assert_eq!(first, format!("n,,n=user,r={CLIENT_NONCE}").as_bytes());
    let salt = from_base64(SALT).unwrap();
    let credential = Credential::from_salted_password(Hash::Sha256, &example_salted(), &salt, 4096);
    let first = ClientFirst::parse(&first).unwrap();
    (client, Server::with_nonce(first, credential, SERVER_NONCE))
}

#[test]
fn both_sides_send_the_messages_of_the_rfc() {
    let (mut client, server) = example();
    let nonce = format!("{CLIENT_NONCE}{SERVER_NONCE}");
    let challenge = format!("r={nonce},s={SALT},i=4096");
    assert_eq!(server.challenge(), challenge.as_bytes());
    let last = client.step(server.challenge()).unwrap().unwrap();
    assert_eq!(last, format!("c=biws,r={nonce},p={PROOF}").as_bytes());
    assert_eq!(server.finish(&last).unwrap(), SIGNATURE);
    assert_eq!(client.step(b"v=AAAA"), Err(SaslError::WrongServerSignature));
    assert_eq!(client.step(SIGNATURE), Ok(None));
}

#[test]
fn only_the_correct_and_the_repeated_nonce_are_accepted() {
    let (_, server) = example();
    let (hash, salted) = (Hash::Sha256, example_salted());
    let accepts = |last: String| {
        let challenge = str::from_utf8(server.challenge()).unwrap();
        let signed = format!("n=user,r={CLIENT_NONCE},{challenge},{last}");
        let signature = hash.hmac(&server.credential().stored_key, signed.as_bytes());
        let proof = to_base64(&xor(&hash.client_key(&salted), &signature));
        let message = format!("{last},p={proof}");
        server.finish(message.as_bytes()).is_ok()
    };
    let (c, s) = (CLIENT_NONCE, SERVER_NONCE);
    assert!(accepts(format!("c=biws,r={c}{s}")));
    assert!(accepts(format!("c=biws,r={c}{c}{s}")));
    assert!(accepts(format!("c=biws,r={c}{s},x=extension")));
    assert!(!accepts(format!("c=eSws,r={c}{s}")));
    for nonce in [
        c.to_owned(),
        s.to_owned(),
        format!("x{c}{s}"),
        format!("{c}{s}x"),
        format!("{c}{c}{c}{s}"),
    ] {
        assert!(!accepts(format!("c=biws,r={nonce}")), "{nonce}");
    }
}

#[test]
fn names_are_escaped_and_passwords_are_not_normalized() {
    let (user, composed, decomposed) = ("ü=2C,=", "\u{e4}", "a\u{308}");
    for hash in Hash::ALL {
        let credential = Credential::from_password(hash, composed, ITERATIONS_DEFAULT);
        let cache = SaltedCache::default();
        for (password, is_right) in [(composed, true), (composed, true), (decomposed, false)] {
            let (client, first) = Client::start(hash, user, &Secret::new(password));
            let mut client = client.with_cache(&cache);
            let server = Server::new(ClientFirst::parse(&first).unwrap(), credential.clone());
            assert_eq!(server.user(), user);
            let last = client.step(server.challenge()).unwrap().unwrap();
            assert_eq!(server.finish(&last).is_ok(), is_right);
            assert_eq!(credential.verify_password(password), is_right);
        }
    }
}

#[test]
fn a_first_message_names_one_user() {
    let parse =
        |message: &str| ClientFirst::parse(message.as_bytes()).map(|it| it.user().to_owned());
    for message in ["n,a=u,n=u,r=x", "y,,n=u,r=x", "n,,n=u,r=x,tokenauth=false"] {
        assert_eq!(parse(message).unwrap(), "u");
    }
    let other = parse("n,a=admin,n=u,r=x");
    assert_eq!(other, Err(SaslError::OtherAuthorizationId));
    for message in [
        "",
        "n,,n=u",
        "n,,n=,r=x",
        "n,,n=u,r=",
        "n,,n=u=,r=x",
        "n,,n=u=ü,r=x",
        "n,,m=required,n=u,r=x",
        "p=tls-unique,,n=u,r=x",
        "n,,n=u,r=x,tokenauth=true",
        &format!("n,,n=u,r={}", "x".repeat(3000)),
    ] {
        let is_malformed = matches!(parse(message), Err(SaslError::Malformed(_)));
        assert!(is_malformed, "{message}");
    }
}

#[test]
fn a_client_sends_no_proof_for_a_doubtful_challenge() {
    for challenge in [
        format!("r={CLIENT_NONCE}x,s={SALT},i=4095"),
        format!("r={CLIENT_NONCE}x,s={SALT},i=16385"),
        format!("r={CLIENT_NONCE},s={SALT},i=4096"),
        format!("r=x{CLIENT_NONCE},s={SALT},i=4096"),
        String::from_utf8(SIGNATURE.to_vec()).unwrap(),
        String::new(),
    ] {
        assert!(
            example().0.step(challenge.as_bytes()).is_err(),
            "{challenge}"
        );
    }
}

#[test]
fn a_decoy_has_a_stable_salt_that_looks_real() {
    let salt = |hash, key, user| Credential::decoy(hash, &[key; 32], user).salt;
    let decoy = salt(Hash::Sha256, 1, "a");
    assert_eq!(decoy, salt(Hash::Sha256, 1, "a"));
    assert_ne!(decoy, salt(Hash::Sha256, 1, "b"));
    assert_ne!(decoy, salt(Hash::Sha256, 2, "a"));
    assert_ne!(decoy, salt(Hash::Sha512, 1, "a"));
    assert_eq!(decoy.len(), generate_salt().len());
}
