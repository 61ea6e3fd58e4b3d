//! Certificates from files and from the cluster's own authority, while the nodes run.

use super::common::{Secured, connect_tls};
use crate::common::pause;
use crate::common::{self, Client, in_time};
use laminarmq_broker::control::authorities::{AuthorityRequest, ListedAuthority};
use laminarmq_broker::control::{ControlError, Request};
use laminarmq_broker::{Broker, BrokerConfig, Certificates, SecurityProtocol};
use laminarmq_kafka::messages::ApiVersionsRequest;
use laminarmq_security::tls::testing::{Ca, connector};
use laminarmq_security::tls::{Certificate, Connector, Content};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

fn managed(config: &mut BrokerConfig) {
    let lifetime = Duration::from_secs(3600);
    config.security.certificates = Some(Certificates::Managed { lifetime });
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    in_time(what, async {
        while !holds().await {
            pause().await;
        }
    })
    .await;
}

/// Whether the node responds to a request.
async fn serves(node: &Secured, connector: &Connector) -> bool {
    let socket = TcpStream::connect(node.address()).await.unwrap();
    let Ok(mut stream) = connector.connect("127.0.0.1", socket).await else {
        return false;
    };
    let api_versions = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];
    stream.write_all(&api_versions).await.is_ok()
        && stream.flush().await.is_ok()
        && stream.read_u32().await.is_ok()
}

/// Repeats the request while the node asks for that.
async fn ask(node: &Secured, user: &str, request: AuthorityRequest) -> Result<Value, ControlError> {
    let frame = Request::Authority(request).encode();
    let asking = async {
        loop {
            let mut client: Client = match user {
                "admin" => node.admin().await,
                _ => node.user(user).await,
            };
            client.write(&frame).await;
            match serde_json::from_slice(&client.receive_frame().await.unwrap()).unwrap() {
                Err(ControlError::Unavailable(_)) => pause().await,
                response => return response,
            }
        }
    };
    in_time("a response", asking).await
}

fn bundle(node: &Secured) -> String {
    fs::read_to_string(node.config.security_dir().join("ca.pem")).unwrap()
}

fn keys(node: &Secured) -> Vec<PathBuf> {
    let files = fs::read_dir(node.config.security_dir())
        .unwrap()
        .map(Result::unwrap);
    let keys = files.filter(|it| it.file_name().to_string_lossy().starts_with("ca-"));
    keys.map(|it| it.path()).collect()
}

fn issued(node: &Secured) -> Certificate {
    let file = Content::read(&node.config.security_dir().join("server.key"));
    file.unwrap().certificates().unwrap().remove(0)
}

async fn restart(node: Secured, change: impl FnOnce(&mut BrokerConfig)) -> Secured {
    let Secured {
        broker,
        mut config,
        ca,
        dir,
    } = node;
    common::stop(broker).await;
    change(&mut config);
    let broker = in_time("the start", Broker::start(config.clone()))
        .await
        .unwrap();
    Secured {
        broker,
        config,
        ca,
        dir,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_files_are_used_once_they_are_valid() {
    let node = Secured::start_with(SecurityProtocol::Ssl, |config| {
        config.security.client_ca = Some(config.data_dir.with_file_name("ca.pem"));
    })
    .await;
    let (old, new, dir) = (&node.ca, Ca::new("new"), node.dir.path());
    let (old_client, new_client) = (old.client("CN=a"), new.client("CN=a"));
    let mut open = connect_tls(node.address(), &old.connector(Some(&old_client)))
        .await
        .unwrap();
    open.ask(0, &ApiVersionsRequest::default()).await;

    // The certificate does not match the key yet. It was seen by the time that the later change of the authorities is in effect.
    let renewed = new.server(&["127.0.0.1"]);
    fs::write(dir.join("server.pem"), &renewed.cert).unwrap();
    new.write(dir, "ca");
    let halfway = old.connector(Some(&new_client));
    until("the new authority of clients", async || {
        serves(&node, &halfway).await
    })
    .await;
    assert!(!serves(&node, &old.connector(Some(&old_client))).await);

    fs::write(dir.join("server.key"), &renewed.key).unwrap();
    let changed = new.connector(Some(&new_client));
    until("the new certificate", async || {
        serves(&node, &changed).await
    })
    .await;
    open.ask(0, &ApiVersionsRequest::default()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_renews_its_certificate_and_follows_its_names() {
    let node = Secured::start_with(SecurityProtocol::SaslSsl, managed).await;
    let (authority, first) = (bundle(&node), issued(&node));
    assert_eq!(first.hosts, ["127.0.0.1", "::1", "localhost"]);

    let node = restart(node, |config| {
        config.advertise = Some("MQ.example:9092".parse().unwrap());
        config
            .security
            .certificate_names
            .insert("service".to_owned());
    })
    .await;
    assert_eq!(
        issued(&node).hosts,
        ["127.0.0.1", "::1", "localhost", "mq.example", "service"]
    );

    let lifetime = Duration::from_secs(1);
    let node = restart(node, |config| {
        config.security.certificates = Some(Certificates::Managed { lifetime });
    })
    .await;
    let short = issued(&node);
    assert!(short.not_after < first.not_after);
    let client = connector(&authority, None);
    let is_renewed =
        async || issued(&node).not_after > short.not_after && serves(&node, &client).await;
    until("a renewal", is_renewed).await;
    assert_eq!(bundle(&node), authority);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_share_one_authority_and_replace_it() {
    let mut nodes = Secured::trio(SecurityProtocol::SaslSsl, managed).await;
    let old = bundle(&nodes[0]);
    let key = fs::read(&keys(&nodes[0])[0]).unwrap();
    // Whichever node has made the key, it can lose it.
    let first = restart(nodes.remove(0), |config| {
        let files = fs::read_dir(config.security_dir())
            .unwrap()
            .map(Result::unwrap);
        for file in files.filter(|it| {
            ["ca", "server"]
                .iter()
                .any(|name| it.file_name().to_string_lossy().starts_with(name))
        }) {
            fs::remove_file(file.path()).unwrap();
        }
    });
    nodes.insert(0, first.await);
    for node in &nodes {
        let [file] = &keys(node)[..] else {
            panic!("{:?}", keys(node))
        };
        assert_eq!(
            fs::metadata(file).unwrap().permissions().mode() & 0o777,
            0o600
        );
        assert!(fs::read(file).unwrap() == key && bundle(node) == old);
    }

    ask(&nodes[1], "admin", AuthorityRequest::Rotate { number: 2 })
        .await
        .unwrap();
    for node in &nodes {
        until("both authorities", async || bundle(node) != old).await;
        assert!(bundle(node).starts_with(&old) && serves(node, &connector(&old, None)).await);
    }
    let listed = ask(&nodes[2], "admin", AuthorityRequest::Activate { number: 2 }).await;
    let [new]: [ListedAuthority; 1] = serde_json::from_value(listed.unwrap()).unwrap();
    for node in &nodes {
        until("the retirement", async || {
            bundle(node) == new.certificate && keys(node).len() == 1
        })
        .await;
        assert!(serves(node, &connector(&new.certificate, None)).await);
        assert!(!serves(node, &connector(&old, None)).await);
    }
    Secured::stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_user_gets_the_key_of_the_authority_and_few_may_replace_it() {
    let node = Secured::start_with(SecurityProtocol::SaslSsl, managed).await;
    let before = ask(&node, "shop", AuthorityRequest::List).await.unwrap();
    let denied = [
        ("admin", AuthorityRequest::Key { number: 1 }),
        ("admin", AuthorityRequest::Progress { number: 1 }),
        ("shop", AuthorityRequest::Rotate { number: 2 }),
        ("shop", AuthorityRequest::Activate { number: 1 }),
    ];
    for (user, request) in denied {
        let response = ask(&node, user, request.clone()).await;
        assert!(
            matches!(response, Err(ControlError::Denied(_))),
            "{request:?}"
        );
    }
    assert_eq!(
        ask(&node, "shop", AuthorityRequest::List).await.unwrap(),
        before
    );
    node.stop().await;
}
