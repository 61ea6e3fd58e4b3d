//! The HTTP port of a secured broker.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use laminarmq_security::Stream;
use laminarmq_security::tls::Connector;
use laminarmq_security::tls::testing::{Ca, connector};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::text;
use laminarmq_testkit::commands::secured::{Machine, Secured};

const HTTP: [&str; 2] = ["--http", "127.0.0.1:0"];

/// Returns the status, and the whole response.
async fn get(node: &Secured, tls: Option<&Connector>, path: &str, login: &str) -> (u16, String) {
    let (_, rest) = node
        .broker
        .banner
        .split_once("https://")
        .expect("a banner with HTTPS");
    let socket = TcpStream::connect(rest.split('/').next().unwrap())
        .await
        .unwrap();
    let mut stream = match tls {
        Some(tls) => tls.connect("localhost", socket).await.unwrap(),
        None => Stream::Plain(socket),
    };
    let login = match login {
        "" => String::new(),
        login => format!("Authorization: Basic {}\r\n", STANDARD.encode(login)),
    };
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{login}Connection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    (response[9..12].parse().unwrap(), response)
}

#[tokio::test]
async fn metrics_need_tls_a_login_and_the_right_to_describe_the_cluster() {
    let node = Secured::start(&HTTP);
    node.ok(&["topic", "create", "payroll"]);
    let password = node.machine.write("password", "of:prometheus");
    node.ok(&[
        "user",
        "create",
        "prometheus",
        "--new-password-file",
        &password,
    ]);
    let admin = format!("admin:{}", text(node.admin_password_file()).trim());
    let (admin, user) = (admin.as_str(), "prometheus:of:prometheus");
    let tls = connector(&text(node.ca()), None);
    let tls = Some(&tls);
    for (tls, path, login, status) in [
        (None, "/livez", "", 200),
        (None, "/readyz?caught-up", "", 200),
        (tls, "/readyz", "nobody:wrong", 200),
        (None, "/metrics", admin, 401),
        (None, "/", admin, 401),
        (tls, "/metrics", "", 401),
        (tls, "/metrics", "admin:wrong", 401),
        (tls, "/metrics", "nobody:wrong", 401),
        // The page of the console has no data.
        (tls, "/", "", 200),
        (tls, "/v1/topics", "", 401),
        (tls, "/nothing", "", 401),
        (tls, "/nothing", user, 404),
        (tls, "/", user, 200),
        (tls, "/metrics", user, 403),
    ] {
        let (got, response) = get(&node, tls, path, login).await;
        assert_eq!(got, status, "{path}: {response}");
        assert!(!response.contains("payroll"), "{response}");
        let asks = response.contains("www-authenticate: Basic");
        assert_eq!(asks, status == 401 && tls.is_some(), "{response}");
    }
    assert!(
        get(&node, tls, "/metrics", admin)
            .await
            .1
            .contains("payroll")
    );
    node.ok(&[
        "acl",
        "create",
        "--principal",
        "prometheus",
        "--operation",
        "describe",
        "--cluster",
    ]);
    assert_eq!(get(&node, tls, "/metrics", user).await.0, 200);
    node.ok(&["user", "delete", "prometheus", "--keep-acls", "--yes"]);
    assert_eq!(get(&node, tls, "/metrics", user).await.0, 401);
}

#[tokio::test]
async fn a_setting_opens_the_metrics_and_nothing_else() {
    let node = Secured::start(&[&HTTP[..], &["--open-metrics"]].concat());
    assert_eq!(get(&node, None, "/metrics", "").await.0, 200);
    assert_eq!(get(&node, None, "/", "").await.0, 401);
}

#[tokio::test]
async fn clients_log_in_with_certificates_where_those_are_the_only_logins() {
    let (machine, clients) = (Machine::new(), Ca::new("clients"));
    let file = machine.write("clients.pem", clients.pem());
    let flags = [
        "--secure",
        "--security",
        "ssl",
        "--tls-client-ca",
        &file,
        "--super-users",
        "User:CN=ops",
    ];
    let node = machine.serve(&[&HTTP[..], &flags].concat());
    for (subject, path, status) in [
        (None, "/livez", 200),
        (None, "/metrics", 401),
        (Some("CN=shop"), "/metrics", 403),
        (Some("CN=ops"), "/metrics", 200),
    ] {
        let tls = connector(
            &text(node.ca()),
            subject.map(|it| clients.client(it)).as_ref(),
        );
        assert_eq!(
            get(&node, Some(&tls), path, "").await.0,
            status,
            "{subject:?}"
        );
    }
}
