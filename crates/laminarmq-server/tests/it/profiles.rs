//! Profiles, and the brokers of a command without `-b`.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;
use std::process::Command;
use std::thread;

use serde_json::{Value, json};
use tempfile::TempDir;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{Said, laminarmq, run, said};

/// A home directory with its own profiles.
struct User(TempDir);

impl User {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn file(&self) -> PathBuf {
        self.0.path().join(".config/laminarmq/profiles.toml")
    }

    fn write(&self, text: &str) {
        fs::create_dir_all(self.file().with_file_name("")).expect("created");
        fs::write(self.file(), text).expect("written");
    }

    /// Words such as `NAME=VALUE` set variables.
    fn command(&self, line: &str) -> Command {
        let mut command = laminarmq(self.0.path());
        command
            .env_remove("XDG_CONFIG_HOME")
            .env("HOME", self.0.path());
        for word in line.split(' ') {
            match word.split_once('=') {
                Some((name, value)) => command.env(name, value),
                None => command.arg(word),
            };
        }
        command
    }

    #[track_caller]
    fn exits(&self, code: i32, line: &str) -> Said {
        let said = said(&mut self.command(line));
        assert_eq!(said.code, Some(code), "{line}: {said:?}");
        said
    }

    #[track_caller]
    fn list(&self) -> Value {
        serde_json::from_str(&self.exits(0, "profile list --json").stdout).expect("JSON")
    }
}

/// Addresses on which nothing listens. The error of a command shows which one it has chosen.
fn unused_addresses<const N: usize>() -> [String; N] {
    let first = laminarmq_testkit::free_port_block(N.try_into().expect("few"));
    std::array::from_fn(|at| format!("127.0.0.1:{}", usize::from(first) + at))
}

#[test]
fn commands_connect_to_the_brokers_of_a_profile() {
    let user = User::new();
    let broker = Broker::start(user.0.path());
    user.exits(0, &format!("profile create a -b {}", broker.address));
    user.exits(0, "topic create first --profile a");
    user.exits(0, "profile use a");
    assert_eq!(user.exits(0, "topic create second").stderr, "");
    let topics = broker.ok(&["topic", "list"]);
    assert!(
        topics.contains("first") && topics.contains("second"),
        "{topics}"
    );
}

#[test]
fn sources_have_an_order_and_conflicts_are_reported() {
    let user = User::new();
    let [a, b, c, d] = unused_addresses();
    user.exits(0, &format!("profile create a -b {a} --use"));
    user.exits(0, &format!("profile create b -b {b}"));
    let (brokers, profile) = (format!("LAMINARMQ_BROKERS={c}"), "LAMINARMQ_PROFILE=b");
    for (line, chosen, warning) in [
        (
            String::from("LAMINARMQ_PROFILE="),
            format!("{a} (the current profile `a`)"),
            "",
        ),
        (
            profile.to_owned(),
            format!("{b} (profile `b`, from LAMINARMQ_PROFILE)"),
            "",
        ),
        (brokers.clone(), format!("{c} (from LAMINARMQ_BROKERS)"), ""),
        (
            format!("{brokers} {profile}"),
            format!("{c} (from LAMINARMQ_BROKERS)"),
            "LAMINARMQ_BROKERS overrides LAMINARMQ_PROFILE",
        ),
        (
            format!("{brokers} {profile} --profile a"),
            format!("{a} (profile `a`)"),
            "",
        ),
        (
            format!("{brokers} --profile b -b {d}"),
            d,
            "-b overrides --profile",
        ),
        (format!("--profile b -b {b}"), b, ""),
    ] {
        let stderr = user.exits(1, &format!("topic list {line}")).stderr;
        assert!(
            stderr.contains(&format!("error: cannot reach {chosen}: ")),
            "{line}: {stderr}"
        );
        let warned = stderr
            .strip_prefix("warning: ")
            .and_then(|it| it.split(':').next());
        assert_eq!(warned.unwrap_or(""), warning, "{line}");
    }
    assert!(
        user.exits(1, "bench")
            .stderr
            .contains("the current profile `a`")
    );
    for line in [
        "topic list --profile c",
        "topic list LAMINARMQ_PROFILE=c",
        "profile use c",
    ] {
        assert!(
            user.exits(2, line)
                .stderr
                .contains("there is no profile `c`")
        );
    }
    let stderr = user.exits(0, &format!("profile use b {brokers}")).stderr;
    assert!(stderr.contains("`unset LAMINARMQ_BROKERS`"), "{stderr}");
}

#[test]
fn profiles_are_created_replaced_selected_and_deleted() {
    let user = User::new();
    let only = |brokers: &[&str], current| json!([{ "profile": "a", "brokers": brokers, "current": current }]);
    user.exits(2, "profile create x:1 -b x:1");
    user.exits(0, "profile create a -b x:1,y -b [::1]:2");
    assert!(
        user.exits(1, "profile create a -b z:1 --use")
            .stderr
            .contains("--replace")
    );
    assert_eq!(user.list(), only(&["x:1", "y:9092", "[::1]:2"], false));
    user.exits(0, "profile create a -b z:1 --replace --use");
    assert_eq!(user.list(), only(&["z:1"], true));
    user.exits(0, "profile use --none");
    assert_eq!(user.list(), only(&["z:1"], false));
    user.exits(0, "profile use a");
    user.exits(0, "profile delete a");
    assert_eq!(user.list(), json!([]));
    user.exits(0, "profile create a -b z:1");
    assert_eq!(user.list(), only(&["z:1"], false));
    let mode = |path: &std::path::Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(
        [mode(&user.file()), mode(user.file().parent().unwrap())],
        [0o600, 0o700]
    );
}

#[test]
fn concurrent_writers_lose_no_profile() {
    let user = &User::new();
    thread::scope(|scope| {
        for number in 0..12 {
            scope.spawn(move || user.exits(0, &format!("profile create p{number} -b x:1")));
        }
    });
    assert_eq!(user.list().as_array().unwrap().len(), 12);
}

#[test]
fn an_edited_file_keeps_its_unknown_keys_and_its_link() {
    let user = User::new();
    let text =
        "\u{feff}# mine\r\nlater = 1\r\n[profiles.a]\r\nbrokers = 'x:1'\r\nfuture = 'p#'\r\n";
    user.write(text);
    let target = user.0.path().join("dotfile");
    fs::rename(user.file(), &target).unwrap();
    symlink(&target, user.file()).unwrap();
    let stderr = user.exits(0, "profile create a -b y:2 --replace").stderr;
    assert!(stderr.contains("comments are not kept"), "{stderr}");
    assert_eq!(user.exits(0, "profile use a").stderr, "");
    let want = "current = \"a\"\nlater = 1\n\n[profiles.a]\nbrokers = [\"y:2\"]\nfuture = \"p#\"\n";
    assert_eq!(fs::read_to_string(target).unwrap(), want);
    let backup = fs::read_to_string(user.file().with_added_extension("bak")).unwrap();
    assert!(backup.starts_with("# mine"), "{backup}");
}

#[test]
fn an_invalid_file_stops_only_commands_that_need_it() {
    let user = User::new();
    let [unused] = unused_addresses();
    let text = "[profiles.a]\npassword = secret\n";
    user.write(text);
    for line in ["topic list --profile a", "profile create b -b x:1"] {
        let stderr = user.exits(2, line).stderr;
        assert!(
            stderr.contains("profiles.toml:2: ") && !stderr.contains("secret"),
            "{stderr}"
        );
    }
    assert_eq!(fs::read_to_string(user.file()).unwrap(), text);
    for source in ["-b ", "LAMINARMQ_BROKERS="] {
        let stderr = user
            .exits(1, &format!("topic list {source}{unused}"))
            .stderr;
        assert!(stderr.starts_with("error: cannot reach"), "{stderr}");
    }
    for home in ["HOME=", "HOME=/dev/null", "XDG_CONFIG_HOME=/dev/null"] {
        assert_eq!(
            user.exits(0, &format!("profile list --json {home}")).stdout,
            "[]\n"
        );
        assert!(
            user.exits(1, &format!("profile create b -b x:1 {home}"))
                .stderr
                .contains("XDG_CONFIG_HOME")
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_broker_on_another_address_of_the_machine_is_named_and_not_used() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [guess] = unused_addresses();
    let actual = guess.replace("127.0.0.1", "127.0.0.2");
    let broker = Broker::start_with(laminarmq(dir.path()).arg("serve"), &actual);
    let create = || run(dir.path(), &["topic", "create", "t", "-b", &guess]).stderr;
    let want = format!(
        "error: cannot reach {guess}: a broker of this machine has the address {actual}; use `-b {actual}`\n"
    );
    assert_eq!(create(), want);
    broker.stop();
    assert!(create().contains("`laminarmq serve`"));
}
