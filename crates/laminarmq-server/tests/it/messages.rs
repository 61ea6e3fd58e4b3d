//! Warnings about settings, and text from users in notes.

use std::path::Path;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{laminarmq, run, said};

/// Starts and stops a broker with `data-dir = "~/queue"`. Returns its log.
fn serve(working: &Path, home: &Path) -> String {
    let settings = "data-dir = '~/queue'\ntail-cache = 512\nlisten = '127.0.0.1:0'\n";
    std::fs::write(working.join("laminarmq.toml"), settings).expect("written");
    let mut process = Running::start(laminarmq(working).arg("serve").env("HOME", home));
    while !process.line().expect("it starts").starts_with("ready") {}
    process.signal(rustix::process::Signal::TERM);
    process.end().2
}

#[test]
fn serve_warns_about_bare_numbers_and_expands_a_tilde() {
    let [working, home] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let (working, home) = (working.path(), home.path());
    let log = serve(working, home);
    assert!(
        log.contains("`512` has no unit, and is read as bytes"),
        "{log}"
    );
    assert!(home.join("queue").is_dir() && !working.join("~").exists());
}

#[test]
fn config_show_reads_the_example_from_the_home_directory_and_warns() {
    let home = tempfile::tempdir().expect("a directory");
    let example = run(home.path(), &["config", "example"]).stdout;
    let changed = format!("tail-cache = 512\n{example}");
    std::fs::write(home.path().join("a.toml"), changed).expect("written");
    let mut command = laminarmq(Path::new("/"));
    let shown = said(
        command
            .args(["config", "show", "--config=~/a.toml"])
            .env("HOME", home.path()),
    );
    assert_eq!(shown.code, Some(0), "{shown:?}");
    assert!(
        shown.stderr.starts_with("warning: `tail-cache` from file "),
        "{shown:?}"
    );
    assert_eq!(shown.stderr.lines().count(), 1, "{shown:?}");
}

#[test]
fn a_name_cannot_add_a_line_to_a_note() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.produce(&["t", "-q"], b"a\n");
    let group = "g\nerror: forged";
    let read = said(&mut broker.command(&["consume", "t", "-g", group, "-e"]));
    assert_eq!(read.code, Some(0), "{read:?}");
    assert!(read.stderr.contains(r"g\nerror: forged"), "{read:?}");
    assert!(!read.stderr.contains(group), "{read:?}");
}

#[test]
fn a_time_before_now_without_a_unit_is_an_error() {
    let stderr = |position| run(Path::new("/"), &["consume", "t", "-n0", "-o", position]).stderr;
    assert!(stderr("@-7").contains("`@-7` is not a time"));
    assert_eq!(stderr("@-7d"), "");
}
