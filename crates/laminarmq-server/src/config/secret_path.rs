//! Tells the path of a file with a secret from a secret that was given in its place.

use std::path::Path;

/// Shown instead of a value that may be a secret.
pub(super) const HIDDEN: &str = "(hidden: no such file)";

const EXTENSIONS: [&str; 6] = ["key", "password", "pem", "secret", "token", "txt"];

/// Whether the file exists, or the value can hardly be anything else than the name of a missing one.
pub(super) fn is_path(value: &Path) -> bool {
    // Base64 may begin with a slash.
    let parent = value.parent().filter(|it| it.parent().is_some());
    let has_extension = value
        .extension()
        .is_some_and(|extension| EXTENSIONS.iter().any(|known| extension == *known));
    value.exists() || parent.is_some_and(Path::is_dir) || has_extension
}
