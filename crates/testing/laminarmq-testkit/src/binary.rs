//! Locates the `laminarmq` binary under test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// Names the binary to test. It takes precedence over the one that cargo has built.
const BINARY_VARIABLE: &str = "LAMINARMQ_BIN";

/// The root directory of this workspace.
#[must_use]
pub fn workspace_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(3)
        .expect("this crate is three levels below the workspace root")
}

/// The `laminarmq` binary: `$LAMINARMQ_BIN`, or else the one of the same profile as the running program. Cargo builds that one
/// before the tests of `laminarmq-server`, and `ci/test` before all others.
///
/// # Panics
/// If there is no binary.
#[must_use]
pub fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| {
        let named = [BINARY_VARIABLE, "CARGO_BIN_EXE_laminarmq"].into_iter().find_map(std::env::var_os);
        let binary = named.map_or_else(
            || beside(&std::env::current_exe().expect("the path of this program")),
            PathBuf::from,
        );
        assert!(
            binary.is_file(),
            "there is no binary at {}; build it with `cargo build`, or name another in {BINARY_VARIABLE}",
            binary.display()
        );
        binary
    })
}

/// Cargo puts binaries into the directory of their profile, and tests into `build/PACKAGE/HASH/out` there.
fn beside(program: &Path) -> PathBuf {
    let is_test = program.parent().is_some_and(|it| it.ends_with("out"));
    program
        .ancestors()
        .nth(if is_test { 5 } else { 1 })
        .expect("a program is in a directory")
        .join("laminarmq")
}

/// The `laminarmq` command, to which the caller adds arguments. The `LAMINARMQ_*` variables of the test's
/// environment are not passed on.
#[must_use]
pub fn laminarmq() -> Command {
    let mut command = Command::new(binary());
    remove_settings(&mut command);
    command
}

/// Removes the variables from which `laminarmq` would read settings from the command's environment, and hides the user's profiles.
pub(crate) fn remove_settings(command: &mut Command) {
    command.env("XDG_CONFIG_HOME", "/dev/null");
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"LAMINARMQ_") {
            command.env_remove(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_binary_is_found_from_tests_and_from_programs() {
        for program in [
            "/t/release/build/p/1234/out/it-1234",
            "/t/release/disk-drill",
        ] {
            assert_eq!(
                beside(Path::new(program)),
                Path::new("/t/release/laminarmq")
            );
        }
    }

    #[test]
    fn the_workspace_root_holds_the_workspace_manifest() {
        let manifest =
            std::fs::read_to_string(workspace_root().join("Cargo.toml")).expect("a manifest");
        assert!(manifest.contains("[workspace]"));
    }
}
