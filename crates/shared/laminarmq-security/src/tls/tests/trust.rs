use super::handshakes::{connect, meet, server};
use super::{assert_says, content, identity, load};
use crate::tls::testing::{Ca, Issued, Subject};
use crate::tls::{Anchor, ClientAuth, ClientSettings, Connector, Pem};
use rcgen::{BasicConstraints, CertificateParams, CustomExtension, IsCa, KeyPair};
use std::fs;

#[tokio::test]
async fn a_client_follows_the_renewal_of_its_certificate() {
    let (ca, directory) = (Ca::new("root"), tempfile::tempdir().unwrap());
    let (cert, key) = ca.client("CN=old").write(directory.path(), "client");
    let settings = ClientSettings {
        ca: Some(Pem::File(ca.write(directory.path(), "ca"))),
        certificate: Some(Pem::File(cert.clone())),
        key: Some(Pem::File(key.clone())),
        ..ClientSettings::default()
    };
    let client = Connector::new(&settings).unwrap();
    let server = server(
        &identity(&ca.server(&["a.example"])),
        ClientAuth::Required,
        &ca.pem(),
    );
    let user = async || meet(&server, &client).await.0.unwrap().unwrap();
    assert_eq!(user().await, "old");

    let renewed = ca.client("CN=the-renewed-one");
    fs::write(cert, renewed.cert).unwrap();
    assert_eq!(user().await, "old", "the key does not match yet");
    fs::write(key, renewed.key).unwrap();
    assert_eq!(user().await, "the-renewed-one");
}

#[tokio::test]
async fn a_client_trusts_the_current_files_of_a_directory() {
    let directory = tempfile::tempdir().unwrap();
    let settings = ClientSettings {
        ca: Some(Pem::File(directory.path().to_owned())),
        ..ClientSettings::default()
    };
    assert_says(Connector::new(&settings), "it has no files");
    fs::write(directory.path().join("README"), "text").unwrap();
    assert_says(Connector::new(&settings), "README has no certificate");

    let (old, new) = (Ca::new("old"), Ca::new("new"));
    let [of_old, of_new] = [&old, &new].map(|it| identity(&it.server(&["a.example"])));
    let old_file = old.write(directory.path(), "old");
    let client = Connector::new(&settings).unwrap();
    assert_eq!(connect(&of_old, &client).await, Ok(()));
    assert_says(
        connect(&of_new, &client).await,
        "not from a trusted authority",
    );
    new.write(directory.path(), "new");
    fs::remove_file(old_file).unwrap();
    assert_eq!(connect(&of_new, &client).await, Ok(()));
    assert_says(
        connect(&of_old, &client).await,
        "not from a trusted authority",
    );
}

#[tokio::test]
async fn an_unusual_certificate_is_rejected_in_words() {
    let ca = Ca::new("root");
    let server = server(
        &identity(&ca.server(&["a.example"])),
        ClientAuth::Required,
        &ca.pem(),
    );
    let rejection = async |params: CertificateParams| {
        let key = KeyPair::generate().unwrap();
        let issued = Issued {
            cert: params.signed_by(&key, &ca.issuer).unwrap().pem(),
            key: key.serialize_pem(),
        };
        meet(&server, &ca.connector(Some(&issued))).await.0
    };
    let mut authority = Subject::default().params();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    assert_says(rejection(authority).await, "`basicConstraints=CA:FALSE`");

    let mut extension = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
    extension.set_criticality(true);
    let mut critical = Subject::default().params();
    critical.custom_extensions.push(extension);
    assert_says(rejection(critical).await, "without `critical`");
}

#[tokio::test]
async fn the_best_anchor_of_a_chain_is_found() {
    let root = Ca::new("root");
    let middle = root.intermediate("middle");
    let Issued { cert, key } = middle.server(&["a.example"]);
    let client = root.connector(None);
    connect(&load(cert.clone() + &middle.pem(), key).unwrap(), &client)
        .await
        .unwrap();
    let chain = client.server_chain().unwrap();
    let anchor = |pem: String| chain.anchor_in(&content(pem).certificates().unwrap());
    assert_eq!(anchor(cert.clone() + &root.pem()), Some(Anchor::Root));
    assert_eq!(
        anchor(cert.clone() + &middle.pem()),
        Some(Anchor::Intermediate)
    );
    assert_eq!(anchor(cert), Some(Anchor::Pinned));
    assert_eq!(anchor(Ca::new("root").pem()), None);
    assert_eq!(chain.last_issuer(), "CN=root");
    assert!(chain.is_valid_for("a.example") && !chain.is_valid_for("b.example"));
}

#[test]
fn a_key_is_noticed_in_any_form() {
    let Issued { cert, key } = Ca::new("root").client("CN=a");
    let der = content(&cert).certificates().unwrap()[0].der().to_vec();
    assert!(!content(&cert).has_private_key() && !content(&der).has_private_key());
    let wide_key = key.encode_utf16().flat_map(u16::to_le_bytes);
    let mixed = cert.bytes().chain(wide_key).collect();
    let both = cert + &key;
    let encrypted = both.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let utf16 = both.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let binary = [der, KeyPair::from_pem(&key).unwrap().serialize_der()].concat();
    for file in [
        both.into_bytes(),
        encrypted.into_bytes(),
        utf16,
        mixed,
        binary,
    ] {
        assert!(content(file).has_private_key());
    }
}
