//! The reason why an input cannot be read any further.

use std::fmt::{self, Display};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadError {
    pub what: String,
    /// The next step for the user.
    pub hint: Option<String>,
    pub cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Input,
    Options,
    /// The input may be valid, but it exceeds a limit of reading in parts.
    Size,
}

impl ReadError {
    pub(crate) fn new(what: impl Display) -> Self {
        Self {
            what: what.to_string(),
            hint: None,
            cause: Cause::Input,
        }
    }

    pub(crate) fn of_options(what: impl Display) -> Self {
        Self {
            cause: Cause::Options,
            ..Self::new(what)
        }
    }

    pub(crate) fn of_size(what: impl Display) -> Self {
        Self {
            cause: Cause::Size,
            ..Self::new(what).hint("use `laminarmq produce`")
        }
    }

    pub(crate) fn hint(self, hint: impl Display) -> Self {
        Self {
            hint: Some(hint.to_string()),
            ..self
        }
    }

    /// Appends another hint.
    pub(crate) fn also(mut self, hint: impl Display) -> Self {
        match self.hint.take() {
            Some(known) => self.hint(format_args!("{known}; {hint}")),
            None => self.hint(hint),
        }
    }
}

impl Display for ReadError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.hint {
            Some(hint) => write!(formatter, "{}: {hint}", self.what),
            None => formatter.write_str(&self.what),
        }
    }
}

impl std::error::Error for ReadError {}
