use super::files::version_1;
use super::{NOW, assert_says, content, identity, load};
use crate::Secret;
use crate::tls::testing::{Ca, FAR_AHEAD, Issued, Subject, connector};
use crate::tls::{
    Acceptor, Authority, ClientAuth, ClientAuthorities, ClientSettings, Clock, Connector, Identity,
    Pem, PrincipalRules, TlsError, explain,
};
use rcgen::{BasicConstraints, IsCa, Issuer, KeyPair};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

fn clients(pem: &str) -> Result<ClientAuthorities, TlsError> {
    let rules = PrincipalRules::parse("RULE:^CN=([^,]+).*$/$1/L").unwrap();
    ClientAuthorities::new(&content(pem), rules)
}

pub(super) fn server(identity: &Identity, auth: ClientAuth, client_ca: &str) -> Acceptor {
    let clients = (auth != ClientAuth::None).then(|| Arc::new(clients(client_ca).unwrap()));
    Acceptor::new(identity, auth, clients, Clock(Arc::new(|| NOW))).unwrap()
}

async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await;
    (client.unwrap(), listener.accept().await.unwrap().0)
}

/// Returns what the server and the client have found, up to the client's first read.
pub(super) async fn meet(
    server: &Acceptor,
    client: &Connector,
) -> (Result<Option<String>, TlsError>, Result<(), TlsError>) {
    let (near, far) = sockets().await;
    let serving = async {
        let mut accepted = server.accept(far).await;
        if let Ok((stream, _)) = &mut accepted {
            stream.write_all(b"!").await.unwrap();
            stream.flush().await.unwrap();
        }
        accepted
    };
    let connecting = async {
        let mut stream = client.connect("a.example", near).await?;
        stream
            .read_u8()
            .await
            .map(drop)
            .map_err(|it| explain(&it).unwrap())
    };
    let (accepted, connected) = tokio::join!(serving, connecting);
    (
        accepted.map(|it| Some(it.1?.user)).map_err(|it| it.error),
        connected,
    )
}

pub(super) async fn connect(identity: &Identity, client: &Connector) -> Result<(), TlsError> {
    meet(&server(identity, ClientAuth::None, ""), client)
        .await
        .1
}

/// Signs a certificate for `CN=admin` with the key of `issuer`.
fn signed_with(issuer: &str, key: &str) -> Issued {
    let issuer = Issuer::from_ca_cert_pem(issuer, KeyPair::from_pem(key).unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let cert = Subject::named("CN=admin").params().signed_by(&key, &issuer);
    Issued {
        cert: cert.unwrap().pem(),
        key: key.serialize_pem(),
    }
}

#[tokio::test]
async fn a_chain_is_served_whatever_its_order() {
    let root = Ca::new("root");
    let upper = root.intermediate("upper");
    let lower = upper.intermediate("lower");
    let Issued { cert, key } = lower.server(&["a.example"]);
    let namesake = root.intermediate("lower");
    let parts = [
        root.pem(),
        lower.pem(),
        namesake.pem(),
        cert.clone(),
        upper.pem(),
    ];
    let client = root.connector(None);
    for start in 0..parts.len() {
        let file = parts[start..].concat() + &parts[..start].concat();
        assert_eq!(connect(&load(file, &key).unwrap(), &client).await, Ok(()));
    }
    assert_says(
        connect(&load(cert, key).unwrap(), &client).await,
        "--tls-ca",
    );
}

#[tokio::test]
async fn a_client_says_why_it_rejects_a_server() {
    let ca = Ca::new("root");
    let (client, elsewhere) = (
        ca.connector(None),
        identity(&ca.server(&["b.example", "10.0.0.1"])),
    );
    assert_says(
        connect(&elsewhere, &client).await,
        "not valid for a.example: it names b.example, 10.0.0.1, and the common name does not count",
    );
    assert_says(
        connect(&identity(&version_1(&ca)), &client).await,
        "version 1",
    );
    let expired = ca.issue(&Subject {
        hosts: &["a.example"],
        not_after: NOW,
        ..Subject::default()
    });
    assert_says(
        connect(&identity(&expired), &client).await,
        "expired at 2026-01-01",
    );

    let settings = ClientSettings {
        ca: Some(Pem::Text(Secret::new(ca.pem()))),
        verify_host: false,
        ..ClientSettings::default()
    };
    let any_host = Connector::new(&settings).unwrap();
    assert_eq!(connect(&elsewhere, &any_host).await, Ok(()));
    let foreign = identity(&Ca::new("root").server(&["a.example"]));
    assert_says(
        connect(&foreign, &any_host).await,
        "not from a trusted authority",
    );

    let (near, mut far) = sockets().await;
    far.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        .await
        .unwrap();
    assert_says(
        client.connect("a.example", near).await,
        "does not respond with TLS",
    );
    let (near, _) = sockets().await;
    let closed = client.connect("a.example", near).await;
    assert!(closed.unwrap_err().is_transient());
}

#[tokio::test]
async fn a_self_signed_certificate_is_trusted_only_if_it_is_listed() {
    let self_signed = |hosts: &[&str]| {
        let mut params = Subject {
            hosts,
            ..Subject::default()
        }
        .params();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let cert = params.self_signed(&key).unwrap().pem();
        (
            load(&cert, key.serialize_pem()).unwrap(),
            connector(&cert, None),
        )
    };
    let ((own, trusting), (other, misdirected)) =
        (self_signed(&["a.example"]), self_signed(&["b.example"]));
    assert_eq!(connect(&own, &trusting).await, Ok(()));
    assert_says(
        connect(&other, &trusting).await,
        "not from a trusted authority",
    );
    assert_says(
        connect(&other, &misdirected).await,
        "not valid for a.example",
    );
}

#[tokio::test]
async fn only_a_valid_certificate_of_a_listed_authority_logs_in() {
    let (ca, second) = (Ca::new("root"), Ca::new("second"));
    let (own, both) = (
        identity(&ca.server(&["a.example"])),
        ca.pem() + &second.pem(),
    );
    let [required, optional] =
        [ClientAuth::Required, ClientAuth::Optional].map(|it| server(&own, it, &both));
    for server in [&required, &optional] {
        let alice = ca.connector(Some(&second.client("CN=Alice,O=shop")));
        assert_eq!(
            meet(server, &alice).await,
            (Ok(Some("alice".to_owned())), Ok(()))
        );
        let rejected = [
            (
                Ca::new("other").client("CN=a"),
                "not from an authority",
                "unknown authority",
            ),
            (
                Ca::new("root").client("CN=a"),
                "not from an authority",
                "rejected the client certificate",
            ),
            (ca.expired_client("CN=a"), "expired at", "as expired"),
            (
                ca.client("O=shop"),
                "matches no rule",
                "rejected the client certificate",
            ),
            (
                ca.server(&["a.example"]),
                "not meant for client",
                "unfit for this use",
            ),
            (
                version_1(&ca),
                "version 1",
                "rejected the client certificate",
            ),
        ];
        for (certificate, logged, told) in rejected {
            let (accepted, connected) = meet(server, &ca.connector(Some(&certificate))).await;
            assert_says(accepted, logged);
            assert_says(connected, told);
        }
    }
    assert_eq!(
        meet(&optional, &ca.connector(None)).await,
        (Ok(None), Ok(()))
    );
    let (accepted, connected) = meet(&required, &ca.connector(None)).await;
    assert_says(accepted, "sent no certificate");
    assert_says(connected, "requires a client certificate");
    assert!(Acceptor::new(&own, ClientAuth::Required, None, Clock(Arc::new(|| NOW))).is_none());
}

#[tokio::test]
async fn neither_the_own_authority_nor_a_listed_client_can_make_a_user() {
    let (ca, own) = (Ca::new("root"), Authority::generate(0..=FAR_AHEAD).unwrap());
    let (bundle, alice) = (own.certificate().pem(), ca.client("CN=alice"));
    assert_says(clients(&bundle), "limited to servers");
    let served = identity(&ca.server(&["a.example"]));
    let server = server(
        &served,
        ClientAuth::Required,
        &format!("{bundle}{}", alice.cert),
    );
    let listed = meet(&server, &ca.connector(Some(&alice))).await;
    assert_eq!(listed.0, Ok(Some("alice".to_owned())));
    for made in [
        signed_with(&bundle, own.key().expose()),
        signed_with(&alice.cert, &alice.key),
    ] {
        assert_says(
            meet(&server, &ca.connector(Some(&made))).await.0,
            "not from an authority",
        );
    }
}

#[tokio::test]
async fn no_session_outlives_the_certificate_of_its_client() {
    let (ca, now) = (Ca::new("root"), Arc::new(AtomicI64::new(NOW)));
    let (own, time) = (identity(&ca.server(&["a.example"])), Arc::clone(&now));
    let clock = Clock(Arc::new(move || time.load(Ordering::Relaxed)));
    let clients = Some(Arc::new(clients(&ca.pem()).unwrap()));
    let server = Acceptor::new(&own, ClientAuth::Required, clients, clock).unwrap();
    let client = ca.connector(Some(&ca.issue(&Subject {
        not_after: NOW + 5,
        ..Subject::default()
    })));
    assert_eq!(meet(&server, &client).await.1, Ok(()));
    now.store(NOW + 6, Ordering::Relaxed);
    assert_says(meet(&server, &client).await.0, "expired");
}
