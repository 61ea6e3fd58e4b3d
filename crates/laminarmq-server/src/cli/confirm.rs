//! Asks before a command deletes or overwrites what it has listed.

use std::io::{self, IsTerminal as _};

use crate::output;

/// Whether standard input is a terminal.
pub(super) fn can_ask() -> bool {
    io::stdin().is_terminal()
}

/// Asks on the terminal. Without one, the answer is no.
pub(super) fn ask(question: &str) -> bool {
    if !can_ask() {
        return false;
    }
    output::note(format_args!("{question} Type yes to continue."));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).is_ok() && answer.trim().eq_ignore_ascii_case("yes")
}
