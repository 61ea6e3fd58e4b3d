//! How commands log in, with the real binary on both sides.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use laminarmq_security::tls::testing::Ca;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::secured::{Machine, Secured};
use laminarmq_testkit::commands::{said, words};

/// Returns stdout.
#[track_caller]
fn ok(mut command: Command) -> String {
    let said = said(&mut command);
    assert_eq!(said.code, Some(0), "{command:?}: {said:?}");
    said.stdout
}

/// Returns stderr.
#[track_caller]
fn fails(mut command: Command, says: &str) -> String {
    let said = said(&mut command);
    assert!(matches!(said.code, Some(1 | 2)), "{command:?}: {said:?}");
    assert!(
        said.stderr.contains(says) && !said.stderr.contains("retrying"),
        "{command:?}: {said:?}"
    );
    said.stderr
}

/// Creates a user without rights, and returns the file with the password.
fn create_user(node: &Secured, name: &str) -> String {
    let file = node.machine.write(name, format!("{name}-has-a-secret\r\n"));
    node.ok(&["user", "create", name, "--new-password-file", &file]);
    file
}

#[test]
fn the_user_of_the_broker_needs_no_flags_also_after_a_restart() {
    let node = Secured::start(&[]);
    node.ok(&words("produce orders --value first"));
    node.ok(&words("cluster health"));
    assert!(node.ok(&words("cluster connections")).contains("PRINCIPAL"));
    let mut consumer = Running::start(&mut node.command(&words("consume orders -o start")));
    assert_eq!(consumer.line().as_deref(), Some("first"));
    let address = node.address().to_owned();
    let node = node.stop().0.serve_at(&address, &["--secure"]);
    node.ok(&words("produce orders --value second"));
    assert_eq!(consumer.line().as_deref(), Some("second"));
}

#[test]
fn bench_and_consumers_outlive_their_sessions() {
    let node = Secured::start(&["--session-max", "2s"]);
    node.ok(&words("produce orders --value first"));
    let mut member =
        Running::start(&mut node.command(&words("consume orders -g readers -o start")));
    assert_eq!(member.line().as_deref(), Some("first"));
    for load in [
        "bench --mode both --duration 3s --rate 2000 --batch-size 10 --producers 2 --flush os",
        "bench --records 6000 --batch-size 2000 --flush os",
        "bench --records 3000 --batch-size 1 --in-flight 1000 --flush os",
    ] {
        let said = said(&mut node.command(&words(load)));
        assert_eq!(said.code, Some(0), "{load}: {said:?}");
    }
    node.ok(&words("produce orders --value second"));
    assert_eq!(member.line().as_deref(), Some("second"));
}

#[test]
fn others_log_in_by_flags_variables_and_files() {
    let node = Secured::start(&[]);
    let (ca, file) = (node.ca(), node.admin_password_file());
    let password = fs::read_to_string(&file).unwrap().trim().to_owned();
    let list = |flags: &[&str]| node.stranger(&[&["topic", "list"], flags].concat());
    fails(list(&[]), "requires TLS: add --tls-ca");
    fails(list(&["--tls-ca", &ca]), "requires a login");
    fails(
        list(&["--tls-ca", &ca, "--user", "admin"]),
        "--password-file",
    );
    let wrong = node.machine.write("wrong", "hunter2");
    let error = fails(
        node.as_user("admin", &wrong, &["topic", "list"]),
        "rejected the login of `admin`",
    );
    assert!(!error.contains("hunter2"), "{error}");
    let foreign = node.machine.write("foreign.pem", Ca::new("foreign").pem());
    fails(
        list(&["--tls-ca", &foreign]),
        "not from a trusted authority",
    );
    let store = node
        .machine
        .write("trust.jks", b"\xfe\xed\xfe\xed\0\0\0\x02");
    let jks = node.machine.write(
        "jks.properties",
        format!("security.protocol=SSL\nssl.truststore.location={store}"),
    );
    fails(list(&["--command-config", &jks]), "keytool -importkeystore");
    let error = fails(list(&["--password", "hunter2"]), "--password-file");
    assert!(!error.contains("hunter2"), "{error}");

    let mut by_variables = list(&["--sasl-mechanism", "plain"]);
    by_variables
        .env("LAMINARMQ_USER", "admin")
        .env("LAMINARMQ_PASSWORD", &password);
    by_variables
        .env("LAMINARMQ_TLS_CA", &ca)
        .env("LAMINARMQ_TLS_CERT", "of-the-server.pem");
    ok(by_variables);
    let mut by_stdin = node.as_user("admin", "-", &["topic", "list"]);
    by_stdin.stdin(File::open(&file).unwrap());
    ok(by_stdin);
    fails(
        node.as_user("admin", "-", &["produce", "orders"]),
        "both a secret and the records",
    );
    let java = format!(
        "security.protocol=SASL_SSL\r\nsasl.mechanism=SCRAM-SHA-256\r\nssl.truststore.location={ca}\r\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\r\n  \
         username=\"admin\" password=\"{password}\";\r\n"
    );
    let java = node.machine.write("client.properties", java);
    ok(node.stranger(&["kafka-topics", "--list", "--command-config", &java]));
    let kcat = format!(
        "bootstrap.servers={}\nsasl.username=admin\nsasl.password={password}\nssl.ca.location={ca}",
        node.address()
    );
    let elsewhere = Machine::new();
    ok(elsewhere.command(&["kcat", "-L", "-F", &elsewhere.write("kcat.conf", kcat)]));
}

#[test]
fn the_rights_of_an_application_suffice_and_missing_ones_are_named() {
    let node = Secured::start(&[]);
    let file = create_user(&node, "shop");
    node.ok(&words("topic create orders"));
    // The CA is found, and the operator's login is not used.
    let shop = |text| {
        node.command(
            &[
                &words(text)[..],
                &["--user", "shop", "--password-file", &file],
            ]
            .concat(),
        )
    };
    for command in [
        "produce orders --value paid",
        "consume orders -g readers -o start -e",
    ] {
        // Runs the commands that the errors name, until none is left.
        for turn in 0.. {
            let said = said(&mut shop(command));
            if said.code == Some(0) {
                assert!(turn > 0, "{command} needs no right");
                break;
            }
            let advice = said
                .stderr
                .split("`laminarmq ")
                .last()
                .and_then(|it| it.split('`').next());
            let advice =
                advice.filter(|it| turn < 3 && it.starts_with("acl create --principal shop"));
            node.ok(&words(
                advice.unwrap_or_else(|| panic!("{command}: {said:?}")),
            ));
        }
    }
    assert_eq!(ok(shop("consume orders -o start -e")), "paid\n");
    for command in [
        "topic list",
        "topic describe orders",
        "group list",
        "group describe readers",
        "cluster info",
    ] {
        ok(shop(command));
    }
    fails(
        shop("topic delete orders"),
        "--principal shop --operation delete --topic orders",
    );
}

#[test]
fn the_login_of_a_profile_goes_only_to_its_brokers() {
    let (node, home) = (Secured::start(&[]), Machine::new());
    let (address, ca, file) = (node.address(), node.ca(), node.admin_password_file());
    let password = fs::read_to_string(&file).unwrap().trim().to_owned();
    let run = |text: &str| home.command(&words(text));
    ok(run(&format!(
        "profile create prod -b {address} --use --user admin --password-file {file} --tls-ca {ca}"
    )));
    let saved = fs::metadata(home.path().join(".config/laminarmq/profiles.toml")).unwrap();
    assert_eq!(saved.permissions().mode() & 0o777, 0o600);
    let listed = ok(run("profile list")) + &ok(run("profile list --json"));
    assert!(
        listed.contains("user admin") && !listed.contains(&password),
        "{listed}"
    );
    ok(run("produce orders --value paid"));
    ok(run(&format!("topic list --profile prod -b {address}")));
    fails(
        run("topic list --user other"),
        "no password for the user `other`",
    );

    // This broker would fail any command that tried TLS or a login.
    let directory = tempfile::tempdir().unwrap();
    let open = Broker::start(directory.path());
    let other = &open.address;
    fails(
        run(&format!("topic list -b {other} --tls-ca {ca}")),
        "does not speak TLS",
    );
    ok(run(&format!("topic list -b {other}")));
    ok(run(&format!("topic list -b {other} --profile prod")));
    let mut copy = run(&format!("topic copy orders orders --to-brokers {other}"));
    copy.env("LAMINARMQ_USER", "admin")
        .env("LAMINARMQ_PASSWORD", &password)
        .env("LAMINARMQ_TLS_CA", &ca);
    ok(copy);
    let back = format!("topic copy orders back -b {other} --to-brokers {address}");
    fails(run(&back), "--to-user");
    ok(run(&format!(
        "{back} --to-user admin --to-password-file {file} --to-tls-ca {ca}"
    )));
    ok(run(&format!(
        "topic copy orders again -b {other} --to-profile prod"
    )));
    assert_eq!(ok(run("consume back -o start -e")), "paid\n");
    ok(run(&format!("profile create prod -b {other} --replace")));
    ok(run("topic list"));
}

#[test]
fn a_certificate_logs_in() {
    let (machine, ca) = (Machine::new(), Ca::new("ca"));
    let text = |path: std::path::PathBuf| path.display().to_string();
    let write = |issued: laminarmq_security::tls::testing::Issued, stem| {
        let (cert, key) = issued.write(machine.path(), stem);
        format!("--tls-cert {} --tls-key {}", text(cert), text(key))
    };
    let server = write(ca.server(&["localhost", "127.0.0.1"]), "server");
    let (shop, foreign) = (
        write(ca.client("CN=shop"), "shop"),
        write(Ca::new("other").client("CN=shop"), "foreign"),
    );
    let ca = text(ca.write(machine.path(), "ca"));
    let node = machine.serve(&words(&format!(
        "--security ssl {server} --tls-client-ca {ca} --super-users User:CN=shop"
    )));
    let run = |text: &str| node.stranger(&words(&format!("{text} --tls-ca {ca}")));
    fails(run("topic list"), "--tls-cert");
    fails(run(&format!("topic list {foreign}")), "--tls-cert");
    assert!(ok(run(&format!("cluster connections {shop}"))).contains("User:CN=shop"));
    ok(run(&format!(
        "bench --records 100 --batch-size 10 --acks 0 {shop}"
    )));
}
