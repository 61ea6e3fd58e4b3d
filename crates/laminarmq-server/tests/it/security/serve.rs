//! `serve --secure` as its operator meets it.

mod http;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use laminarmq_security::tls::testing::Ca;
use laminarmq_testkit::free_addresses;

use laminarmq_testkit::commands::said;
use laminarmq_testkit::commands::secured::{Machine, Secured};

fn text(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).expect("a file")
}

fn mode(path: impl AsRef<Path>) -> u32 {
    fs::metadata(path).expect("a file").permissions().mode() & 0o777
}

fn logs_in(node: &Secured, password_file: &str) -> bool {
    said(&mut node.as_user("admin", password_file, &["topic", "list"])).code == Some(0)
}

#[test]
fn one_flag_secures_a_broker_and_shows_no_secret() {
    let node = Secured::start(&["--log-level", "debug"]);
    node.ok(&["topic", "create", "orders"]);
    assert!(logs_in(&node, &node.admin_password_file()));
    let stranger = said(&mut node.stranger(&["topic", "list", "--tls-ca", &node.ca()]));
    assert!(
        stranger.code != Some(0) && !stranger.stdout.contains("orders"),
        "{stranger:?}"
    );

    let banner = node.broker.banner.clone();
    for path in [
        node.ca(),
        node.admin_password_file(),
        "audit.log".to_owned(),
    ] {
        assert!(banner.contains(&path), "{banner}");
    }
    let file = |name| node.machine.security_file(name);
    for name in ["admin.password", "operator.properties"] {
        assert_eq!(mode(file(name)), 0o600, "{name}");
    }
    let rights_of_others =
        ["../topics", "../meta.json", "..", ".", "ca.pem"].map(|name| mode(file(name)) & 0o007);
    assert_eq!(rights_of_others, [0, 0, 1, 1, 4]);
    let (admin, operator) = (
        text(file("admin.password")),
        text(file("operator.properties")),
    );
    let operator_password = operator.rsplit('"').nth(1).unwrap();
    let address = node.address().to_owned();
    let (machine, log) = node.stop();
    for secret in [admin.trim(), operator_password] {
        assert!(secret.len() >= 24 && !log.contains(secret) && !banner.contains(secret));
    }

    // Commands that are running keep their login.
    let node = machine.serve_at(&address, &["--secure"]);
    assert_eq!(
        text(node.machine.security_file("operator.properties")),
        operator
    );
    assert_eq!(text(node.admin_password_file()), admin);
    assert!(node.ok(&["topic", "list"]).contains("orders"));
}

#[test]
fn a_secured_directory_opens_only_on_request() {
    let (machine, _) = Machine::new()
        .serve(&["--security", "SASL-PLAINTEXT"])
        .stop();
    let is_refused = |machine: &Machine, flags: &str| {
        let refused = machine.refused(&[]);
        assert_eq!(refused.code, Some(2), "{refused:?}");
        assert!(refused.stderr.contains(flags), "{refused:?}");
    };
    is_refused(
        &machine,
        "start it with --security sasl_plaintext as before",
    );
    let node = machine.serve(&["--security", "plaintext"]);
    assert_eq!(said(&mut node.stranger(&["topic", "list"])).code, Some(0));
    let (machine, log) = node.stop();
    assert!(log.contains("its ACLs do not apply"), "{log}");
    is_refused(&machine, "--security sasl_plaintext");
    machine.write("data/security/secured.json", "{");
    is_refused(&machine, "--secure");
    fs::remove_dir_all(machine.security_file("")).unwrap();
    is_refused(&machine, "--secure");
}

#[test]
fn a_listener_that_was_secured_needs_a_protocol() {
    let listen = ["--listen", "new://127.0.0.1:0"];
    let serve = |machine: Machine, security: &str| {
        let flags = [&listen[..], &["--security", security]].concat();
        machine.serve_at("old://127.0.0.1:0", &flags).stop().0
    };
    let machine = serve(
        serve(Machine::new(), "new=sasl_plaintext"),
        "new=sasl_plaintext",
    );
    let flags = [
        "serve",
        "--data-dir",
        "data",
        "--listen",
        "old://127.0.0.1:0",
        "--security",
        "old=sasl_plaintext",
    ];
    let refused =
        laminarmq_testkit::commands::broker::Running::start(machine.command(&flags).args(listen));
    let (status, _, stderr) = refused.end();
    assert!(
        status.code() == Some(2) && stderr.contains("--security new=sasl_ssl"),
        "{stderr}"
    );
}

#[test]
fn a_given_password_counts_once_and_an_outdated_one_is_removed() {
    let machine = Machine::new();
    let first = machine.write("first", "\u{feff}first pass:word\r\n");
    let second = machine.write("second", "second password");
    let refused = machine.refused(&["--secure", "--admin-password-file", "~/missing"]);
    assert!(
        refused.stderr.contains("missing: No such file"),
        "{refused:?}"
    );
    let node = machine.serve(&["--secure", "--admin-password-file", "~/first"]);
    assert!(!Path::new(&node.admin_password_file()).exists());
    let (machine, _) = node.stop();
    // As after a crash of a node that has lost the race for the first password.
    let lost = machine.write("data/security/admin.password", "lost");
    let node = machine.serve(&["--secure", "--admin-password-file", &second]);
    assert!(logs_in(&node, &first) && !logs_in(&node, &second));
    assert!(!Path::new(&lost).exists());
    let (_, log) = node.stop();
    assert!(log.contains("ignoring --admin-password-file"), "{log}");
}

#[test]
fn data_of_the_first_release_is_secured_at_its_first_start() {
    let machine = Machine::new();
    laminarmq_testkit::unpack_data_v1("broker", &machine.path().join("data"));
    let node = machine.serve(&["--secure"]);
    node.ok(&["topic", "list"]);
    assert_eq!(mode(node.machine.path().join("data/topics")) & 0o007, 0);
}

#[test]
fn a_new_cluster_is_secured_without_its_highest_level() {
    let peer = free_addresses(1)[0].to_string();
    let flags = [
        "--secure",
        "--cluster-listen",
        &peer,
        "--finalize-upgrade-delay",
        "none",
    ];
    let node = Machine::new().serve(&flags);
    node.ok(&["topic", "create", "orders"]);
}

#[test]
fn commands_find_a_broker_with_its_own_certificate_only_while_it_runs() {
    let machine = Machine::new();
    let (cert, key) = Ca::new("own")
        .server(&["broker.example"])
        .write(machine.path(), "dätä");
    let [cert, key] = [cert, key].map(|it| it.display().to_string());
    let node = machine.serve(&["--secure", "--tls-cert", &cert, "--tls-key", &key]);
    node.ok(&["topic", "create", "orders"]);
    // As in a container.
    let mut without_home = node.stranger(&["topic", "list"]);
    without_home
        .env_remove("HOME")
        .env("LAMINARMQ_DATA_DIR", node.machine.path().join("data"));
    assert!(said(&mut without_home).stdout.contains("orders"));

    let address = node.address().to_owned();
    node.broker.process.signal(rustix::process::Signal::KILL);
    let (_, _, log) = node.broker.process.end();
    assert!(
        log.contains("the certificate does not name the address"),
        "{log}"
    );
    let other = Machine::new().serve_at(&address, &[]);
    let listed = said(
        &mut node
            .machine
            .command(&["topic", "list", "-b", other.address()]),
    );
    assert_eq!(listed.code, Some(0), "{listed:?}");
}

#[test]
fn unprotected_ports_and_unenforced_acls_get_warnings() {
    let log = |flags: &[&str]| Machine::new().serve_at("0.0.0.0:0", flags).stop().1;
    let open = log(&[
        "--cluster-listen",
        "0.0.0.0:0",
        "--cluster-advertise",
        "127.0.0.1:0",
        "--advertise",
        "127.0.0.1:0",
    ]);
    assert!(
        open.contains("Start with --secure") && open.contains("remove nodes; --secure"),
        "{open}"
    );
    let partly = log(&["--security", "sasl_plaintext", "--acl-mode", "log"]);
    assert!(
        partly.contains("PLAIN") && partly.contains("NOT ENFORCED"),
        "{partly}"
    );
    let secure = log(&["--secure"]);
    assert!(!secure.contains("open to the network"), "{secure}");
}
