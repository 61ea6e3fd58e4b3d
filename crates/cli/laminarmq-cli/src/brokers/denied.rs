//! Lets a command go on without a part of its result, for which the user has no right.

use laminarmq_client::ClientError;
use laminarmq_text::output::{self, Harmless};

/// Turns a denial into a warning that begins with `consequence`, and an empty value.
pub(crate) fn or_nothing<T: Default>(
    result: Result<T, ClientError>,
    consequence: &str,
) -> Result<T, ClientError> {
    match result {
        Err(error) if error.is_denied() => {
            let hint = error.hint().unwrap_or_default();
            output::warn(
                Harmless::Found,
                format_args!("{consequence}: {error}: {hint}"),
            );
            Ok(T::default())
        }
        other => other,
    }
}
