//! Paths that begin with `~`. A shell expands them on a command line, but not in a file, in a unit's environment or
//! after `--flag=`.

use std::path::{Path, PathBuf};

/// The path to use, and what the user should know about it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Expanded {
    pub(super) path: PathBuf,
    pub(super) warning: Option<String>,
}

/// Replaces a leading `~` by the home directory.
pub(super) fn expand(typed: &Path) -> Result<Expanded, String> {
    expand_in(typed, Path::new("."), std::env::home_dir().as_deref())
}

/// Fails if the path exists below `working` as it was typed: that may be the data of a broker, which would otherwise start empty.
fn expand_in(typed: &Path, working: &Path, home: Option<&Path>) -> Result<Expanded, String> {
    let shown = typed.display();
    let Ok(below) = typed.strip_prefix("~") else {
        let text = typed.to_string_lossy();
        let needs_shell = text.starts_with(['~', '$']) || text.contains("${");
        let warning = needs_shell.then(|| {
            format!("`{shown}` is used as it is written, because only `~/` is expanded; write the full path")
        });
        return Ok(Expanded {
            path: typed.to_owned(),
            warning,
        });
    };
    if working.join(typed).exists() {
        return Err(format!(
            "`{shown}` means the home directory, but `./{shown}` exists in the working directory; \
             write `./{shown}` to use that, or move it to the home directory"
        ));
    }
    let home = home.filter(|home| home.is_absolute()).ok_or_else(|| {
        format!("`{shown}` needs a home directory, and there is none; write the full path")
    })?;
    Ok(Expanded {
        path: home.components().chain(below.components()).collect(),
        warning: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(typed: &str, working: &Path) -> (String, bool) {
        let expanded = expand_in(Path::new(typed), working, Some(Path::new("/home/ada")));
        let Expanded { path, warning } = expanded.expect(typed);
        (path.display().to_string(), warning.is_some())
    }

    #[test]
    fn only_a_leading_tilde_is_expanded() {
        let working = tempfile::tempdir().expect("a directory");
        for (typed, path, warns) in [
            ("~/queue", "/home/ada/queue", false),
            ("~//queue/", "/home/ada/queue", false),
            ("~", "/home/ada", false),
            ("./~/queue", "./~/queue", false),
            ("/srv/~/queue", "/srv/~/queue", false),
            ("~bob/queue", "~bob/queue", true),
            ("$HOME/queue", "$HOME/queue", true),
            ("/srv/${NODE}", "/srv/${NODE}", true),
        ] {
            assert_eq!(expanded(typed, working.path()), (path.to_owned(), warns));
        }
        assert!(expand_in(Path::new("~/queue"), working.path(), None).is_err());
    }

    #[test]
    fn an_existing_directory_below_a_literal_tilde_is_an_error() {
        let working = tempfile::tempdir().expect("a directory");
        std::fs::create_dir_all(working.path().join("~/queue")).expect("created");
        let home = Some(Path::new("/home/ada"));
        let error = expand_in(Path::new("~/queue"), working.path(), home).expect_err("it exists");
        assert!(error.contains("`./~/queue` exists"), "{error}");
        let other = expanded("~/other", working.path());
        assert_eq!(other, (String::from("/home/ada/other"), false));
    }
}
