//! Errors in the encoding of commands.

/// The version that is written, and the newest that can be read.
pub(super) const VERSION: u8 = 1;

/// Why bytes from the log are not a valid command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CommandError {
    #[error(
        "group command of version {found}, this program knows version {VERSION}: start the program that \
         wrote it"
    )]
    Newer { found: u8 },
    #[error("group command of kind {0}, which version {VERSION} does not have")]
    Kind(u8),
    #[error("group of type {0}, which version {VERSION} does not have")]
    GroupType(u8),
    #[error("assignor number {0}, which version {VERSION} does not have")]
    Assignor(u8),
    #[error("group command ends early")]
    Short,
    #[error("group command with {0} bytes too many")]
    Long(usize),
    #[error("group command with text that is not UTF-8")]
    Text,
    #[error("group command with an invalid option tag: {0} instead of 0 or 1")]
    Option(u8),
}
