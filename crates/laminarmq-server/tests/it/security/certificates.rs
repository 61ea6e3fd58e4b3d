//! `cluster ca`, what becomes of the authority after a loss, and the authority in the settings for clients.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use laminarmq_security::tls::testing::{Ca, Issued};

use laminarmq_testkit::commands::said;
use laminarmq_testkit::commands::secured::{Machine, Secured};

fn mode(path: impl AsRef<Path>) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

fn keys(data: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(data.join("security"))
        .unwrap()
        .map(Result::unwrap);
    let keys = files.filter(|it| it.file_name().to_string_lossy().starts_with("ca-"));
    keys.map(|it| it.path()).collect()
}

#[test]
fn the_authority_is_replaced_in_two_steps() {
    let node = Secured::start(&[]);
    let old = node.ok(&["cluster", "ca"]);
    assert_eq!(
        (&old, mode(node.ca())),
        (&fs::read_to_string(node.ca()).unwrap(), 0o644)
    );
    assert!(
        node.fails(&["cluster", "ca", "activate", "--yes"])
            .contains("cluster ca rotate")
    );

    assert!(node.ok(&["cluster", "ca", "rotate"]).contains("next"));
    let discarded = node.ok(&["cluster", "ca"]);
    assert!(
        node.fails(&["cluster", "ca", "rotate"])
            .contains("--replace")
    );
    node.ok(&["cluster", "ca", "rotate", "--replace"]);
    assert!(node.fails(&["cluster", "ca", "activate"]).contains("--yes"));
    let both = node.ok(&["cluster", "ca"]);
    assert_ne!(both, discarded);

    node.ok(&["cluster", "ca", "activate", "--yes"]);
    assert_eq!(old + &node.ok(&["cluster", "ca"]), both);
}

#[test]
fn a_node_starts_after_the_key_of_the_authority_is_lost() {
    let node = Secured::start(&[]);
    let old = node.ok(&["cluster", "ca"]);
    let (machine, _) = node.stop();
    let key = keys(&machine.path().join("data")).remove(0);
    fs::remove_file(&key).unwrap();

    let node = machine.serve(&["--secure"]);
    assert_eq!(node.ok(&["cluster", "ca"]), old);
    let (machine, log) = node.stop();
    assert!(log.contains("cannot renew its certificate"), "{log}");
    fs::remove_file(machine.security_file("server.key")).unwrap();

    let node = machine.serve(&["--secure"]);
    assert!(node.ok(&["cluster", "ca"]).starts_with(&old));
    node.ok(&["cluster", "ca", "activate", "--yes"]);
    assert!(!node.ok(&["cluster", "ca"]).contains(&old));
    let (_, log) = node.stop();
    assert!(log.contains("cluster ca activate"), "{log}");
}

#[test]
fn a_recovery_keeps_users_acls_and_the_authority() {
    let node = Secured::start(&[]);
    let password = node.machine.write("password", "the password of shop");
    node.ok(&["user", "create", "shop", "--new-password-file", &password]);
    node.ok(&[
        "acl",
        "create",
        "--principal",
        "shop",
        "--produce",
        "--topic",
        "orders",
    ]);
    let state = |node: &Secured| [node.ok(&["cluster", "ca"]), node.ok(&["acl", "list"])];
    let before = state(&node);
    let (old, _) = node.stop();

    let (new, from) = (Machine::new(), old.path().join("data"));
    let recover = |flags: &[&str]| {
        let mut command = new.command(&["cluster", "recover", "--yes"]);
        let said = said(command.arg(&from).args(flags));
        assert_eq!((said.code, &*said.stderr), (Some(0), ""));
        said.stdout
    };
    let next = recover(&["--data-dir", "nodes", "--nodes", "1,2"]);
    assert!(next.contains("--secure --cluster-secret-file"), "{next}");
    assert!(recover(&["--data-dir", "data"]).contains("--data-dir data --secure"));
    for data in ["data", "nodes/node-1", "nodes/node-2"].map(|it| new.path().join(it)) {
        assert_eq!(keys(&data).iter().map(mode).collect::<Vec<_>>(), [0o600]);
        assert_eq!(mode(data.join("topics")) & 0o007, 0);
    }
    assert!(new.refused(&[]).stderr.contains("--secure"));

    let node = new.serve(&["--secure"]);
    assert_eq!(state(&node), before);
    let listed = said(&mut node.as_user("shop", &password, &["topic", "list"]));
    assert_eq!(listed.code, Some(0), "{listed:?}");
}

/// Its key is in the file of its certificate, with these authorities.
fn with_own_certificate(issuer: &Ca, authorities: &str) -> Secured {
    let (machine, Issued { cert, key }) = (Machine::new(), issuer.server(&["127.0.0.1"]));
    let store = machine.write("store.pem", [&key, &cert, authorities].concat());
    machine.serve(&["--secure", "--tls-cert", &store, "--tls-key", &store])
}

#[test]
fn settings_for_clients_name_no_private_key() {
    let root = Ca::new("root");
    let node = with_own_certificate(&root, &root.pem());
    let settings = node.ok(&["user", "create", "shop", "--for", "kcat"]);
    let named = settings.split_once("ssl.ca.location=").unwrap().1.trim();
    let content = fs::read_to_string(named).unwrap();
    assert!(content.contains(&root.pem()) && !content.contains("PRIVATE KEY"));
    for flag in ["--ca-file", "--tls-ca"] {
        let error = node.fails(&["user", "create", "till", "--for", "java", flag, "store.pem"]);
        assert!(
            error.contains("--ca-file") && error.contains(" key"),
            "{error}"
        );
    }
}

#[test]
fn a_root_that_the_broker_lacks_comes_from_the_system_or_the_user() {
    let root = Ca::new("root");
    let middle = root.intermediate("middle");
    let node = with_own_certificate(&middle, &middle.pem());
    let create = ["user", "create", "shop", "--for", "kcat"];
    assert!(node.fails(&create).contains("--ca-file"));
    let other = node.machine.write("other.pem", Ca::new("other").pem());
    let error = node.fails(&[&create[..], &["--ca-file", &other]].concat());
    assert!(error.contains("CN=root"), "{error}");

    let file = node.machine.write("root.pem", root.pem());
    assert!(
        node.ok(&[&create[..], &["--ca-file", &file]].concat())
            .contains(&file)
    );
    let public = said(
        node.command(&["user", "password", "shop", "--for", "kcat"])
            .env("SSL_CERT_FILE", &file),
    );
    assert!(
        public.code == Some(0) && !public.stdout.contains("ssl.ca"),
        "{public:?}"
    );
}
