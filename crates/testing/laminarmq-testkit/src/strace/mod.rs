//! The system calls of a traced program, in order.
//!
//! [`parse()`] converts the output of `strace -f -yy -xx` to a [`Trace`], for any program.
//!
//! The order of lines is the order of events: strace writes a line while the traced thread is stopped at the
//! entry or the exit of a call. So a call takes effect after its entry has been written and before its exit
//! is written, and everything that the program does after the call comes after that exit.

mod parse;

pub use parse::parse;

use std::fmt;

/// All system calls, and the order in which they began and returned.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trace {
    /// The calls, in the order in which they began.
    pub calls: Vec<Call>,
    /// The entries and exits of the calls.
    pub steps: Vec<Step>,
}

/// One step of a trace. The number is the index of the call in [`Trace::calls`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The call begins.
    Enter(usize),
    /// The call has returned. This step is missing if the thread was killed during the call.
    Exit(usize),
}

/// A system call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The line of the trace on which it begins, starting at 1.
    pub line: usize,
    /// The calling thread.
    pub thread: u32,
    /// The name of the call.
    pub name: String,
    /// Its arguments.
    pub arguments: Vec<Argument>,
    /// The return value (negative on an error); `None` if the call never returned.
    pub result: Option<i64>,
}

/// One argument of a call.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Argument {
    /// The text that strace writes, without the strings.
    pub text: String,
    /// The bytes of all strings in it, joined; truncated at the limit of strace.
    pub bytes: Vec<u8>,
    /// The open file, if the argument is a descriptor.
    pub descriptor: Option<Descriptor>,
}

/// An open file, socket or directory of the traced program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Descriptor {
    /// Its number; `None` for the current directory (`AT_FDCWD`).
    pub number: Option<i32>,
    /// The path when the call begins, or `TCP:[local->peer]` for a socket.
    pub target: String,
}

impl Call {
    /// The path or address of the first argument; empty if it is not a descriptor.
    #[must_use]
    pub fn target(&self) -> &str {
        let descriptor = self
            .arguments
            .first()
            .and_then(|first| first.descriptor.as_ref());
        descriptor.map_or("", |descriptor| &descriptor.target)
    }

    /// The data of the call, in order.
    #[must_use]
    pub fn data(&self) -> Vec<u8> {
        let strings = self
            .arguments
            .iter()
            .map(|argument| argument.bytes.as_slice());
        strings.collect::<Vec<_>>().concat()
    }

    /// Whether it returned without an error.
    #[must_use]
    pub fn succeeded(&self) -> bool {
        self.result.is_some_and(|result| result >= 0)
    }
}

/// A line that is not valid output of `strace -f -yy -xx`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    /// The line number, starting at 1.
    pub line: usize,
    /// The text of the line; truncated if it is long.
    pub text: String,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "line {} is not a valid line of a trace: {}",
            self.line, self.text
        )
    }
}

impl std::error::Error for ParseError {}
