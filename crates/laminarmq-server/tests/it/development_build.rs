//! A development build says that it is one. These tests use the binary of their own profile, whatever `LAMINARMQ_BIN` names.

use std::path::Path;
use std::process::Command;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{said, words};
use serde_json::Value;

fn command(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_laminarmq"));
    command.env_clear().current_dir(directory).args(words(line));
    command
}

#[track_caller]
fn assert_notice_matches_the_profile(text: &str) {
    let is_notice =
        |line: &&str| line.contains("development build") && line.contains("cargo build --release");
    let notices = text.lines().filter(is_notice).count();
    assert_eq!(notices, usize::from(cfg!(debug_assertions)), "{text}");
}

#[test]
fn serve_and_bench_name_the_fast_build() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start_with(&mut command(dir.path(), "serve --http off"), "127.0.0.1:0");
    assert_notice_matches_the_profile(&broker.banner);

    let bench = said(command(dir.path(), "bench --records 10 --json -b").arg(&broker.address));
    assert_eq!(bench.code, Some(0), "{bench:?}");
    assert_notice_matches_the_profile(&bench.stderr);
    serde_json::from_str::<Value>(&bench.stdout).expect("the report alone");
}

#[test]
fn json_banner_has_the_notice_as_a_field() {
    let dir = tempfile::tempdir().expect("a directory");
    let serve = "serve --http off --listen 127.0.0.1:0 --data-dir data --log-format json";
    let mut broker = Running::start(&mut command(dir.path(), serve));
    let banner: Value = serde_json::from_str(&broker.line().expect("a line")).expect("JSON");
    assert_notice_matches_the_profile(banner["build_notice"].as_str().unwrap_or_default());
}
