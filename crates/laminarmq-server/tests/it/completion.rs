//! The completion script of bash, sourced and used by a real bash.

use std::process::{Command, Stdio};

use laminarmq_testkit::commands::said;

/// What bash suggests after `typed`.
fn suggested(typed: &str) -> Vec<String> {
    let script = r#"
        set -eu
        source <("$0" completion bash)
        function=$(complete -p laminarmq | sed 's/.* -F \([^ ]*\) .*/\1/')
        read -ra COMP_WORDS <<<"$1"
        case $1 in *' ') COMP_WORDS+=('') ;; esac
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        COMP_LINE=$1 COMP_POINT=${#1} COMPREPLY=()
        set +eu
        "$function" laminarmq "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
        printf '%s\n' "${COMPREPLY[@]}"
    "#;
    let said = said(
        Command::new("bash")
            .args([
                "--norc",
                "-c",
                script,
                laminarmq_testkit::binary().to_str().expect("text"),
                typed,
            ])
            .stdin(Stdio::null()),
    );
    assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""), "{typed}");
    said.stdout.lines().map(str::to_owned).collect()
}

#[test]
fn bash_completes_commands_and_flags() {
    for (typed, expected) in [
        ("laminarmq ser", &["serve"][..]),
        ("laminarmq topic cr", &["create"]),
        ("laminarmq topic create --part", &["--partitions"]),
        ("laminarmq serve --data", &["--data-dir"]),
        ("laminarmq completion z", &["zsh"]),
    ] {
        assert_eq!(suggested(typed), expected, "{typed}");
    }
    let all = suggested("laminarmq group ");
    for command in ["list", "describe", "seek", "delete"] {
        assert!(all.iter().any(|name| name == command), "{all:?}");
    }
}
