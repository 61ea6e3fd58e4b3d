//! Reads passwords and tokens from files, from standard input and from the terminal.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use laminarmq_client::SecretSource;
use laminarmq_security::{Secret, SecretFileError};
use laminarmq_text::failure::Failure;
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex};

use super::flags::PASSWORD_VARIABLE;
use super::kafka_file;

/// The longest line of a terminal.
const LINE_BYTES_MAX: usize = 4096;
const CTRL_C: u8 = 3;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Password {
    Text(Secret),
    /// `-` is standard input.
    File(PathBuf),
    /// From a file of Kafka's clients, which a broker replaces at each start.
    OfOperator {
        path: PathBuf,
        first: Secret,
    },
}

/// Asks on the terminal if there is no `password`.
pub(super) fn source(user: &str, password: Option<&Password>) -> Result<SecretSource, Failure> {
    match password {
        Some(Password::Text(secret)) => Ok(SecretSource::Fixed(secret.clone())),
        Some(Password::File(path)) => of_file(path, "password"),
        Some(Password::OfOperator { path, first }) => {
            let path = path.clone();
            Ok(following(first.clone(), move || {
                match kafka_file::read(&path).ok()?.password? {
                    Password::Text(secret) => Some(secret),
                    _ => None,
                }
            }))
        }
        None => ask(user)?.map(SecretSource::Fixed).ok_or_else(|| {
            Failure::usage(format_args!("there is no password for the user `{user}`")).hint(
                format_args!("add --password-file FILE, or set {PASSWORD_VARIABLE}"),
            )
        }),
    }
}

/// The password for a profile. `None`: there is no source, so commands will need one.
pub(crate) fn password_to_save(
    user: &str,
    password: Option<&Password>,
) -> Result<Option<Secret>, Failure> {
    match password {
        Some(Password::Text(first) | Password::OfOperator { first, .. }) => Ok(Some(first.clone())),
        Some(Password::File(path)) => read(path, "password").map(Some),
        None => ask(user),
    }
}

/// A regular file is read again for each login, so that a long command follows its changes.
pub(crate) fn of_file(path: &Path, what: &str) -> Result<SecretSource, Failure> {
    let first = read(path, what)?;
    let path = path.to_owned();
    Ok(if path != Path::new("-") && path.is_file() {
        following(first, move || Secret::read(&path).ok())
    } else {
        SecretSource::Fixed(first)
    })
}

/// While the file is being replaced, or after it was deleted, the last secret stays.
fn following(
    first: Secret,
    read: impl Fn() -> Option<Secret> + Send + Sync + 'static,
) -> SecretSource {
    let last = Mutex::new(first);
    SecretSource::Current(Arc::new(move || {
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(current) = read() {
            *last = current;
        }
        last.clone()
    }))
}

fn read(path: &Path, what: &str) -> Result<Secret, Failure> {
    let read = if path != Path::new("-") {
        Secret::read(path)
    } else if io::stdin().is_terminal() {
        let typed = prompt(&format!("{what}: "))?;
        return typed.ok_or_else(|| Failure::usage("cannot read from the terminal"));
    } else {
        Secret::read_from(io::stdin(), Path::new("standard input"))
    };
    read.map_err(|error| match error {
        // It may be the secret itself, in the place of its file.
        SecretFileError::Read { source, .. } if is_no_path(path) => {
            Failure::usage(format_args!("cannot read the file of the {what}: {source}")).hint(
                format_args!("give the path of a file that contains the {what}"),
            )
        }
        error => Failure::usage(format_args!("no {what}: {error}")),
    })
}

fn is_no_path(path: &Path) -> bool {
    !path.exists() && !path.parent().is_some_and(Path::is_dir)
}

fn ask(user: &str) -> Result<Option<Secret>, Failure> {
    prompt(&format!("password of {}: ", user.escape_debug()))
}

/// Reads a line without echo. `None`: there is no terminal.
fn prompt(question: &str) -> Result<Option<Secret>, Failure> {
    let terminal = if io::stdin().is_terminal() {
        io::stdin()
            .as_fd()
            .try_clone_to_owned()
            .map(File::from)
            .ok()
    } else if io::stderr().is_terminal() {
        // Standard input may have the records of the command.
        File::open("/dev/tty").ok()
    } else {
        None
    };
    let Some(terminal) = terminal else {
        return Ok(None);
    };
    let line = read_hidden(&terminal, question);
    let line = line
        .map_err(|error| Failure::failed(format_args!("cannot read from the terminal: {error}")))?;
    let secret = Secret::read_from(&line[..], Path::new("the input")).ok();
    let secret = secret.filter(|_| line.last() != Some(&CTRL_C));
    secret
        .map(Some)
        .ok_or_else(|| Failure::failed("nothing was entered"))
}

/// Ctrl-C ends the line instead of the process, which would leave the terminal without echo.
fn read_hidden(mut terminal: &File, question: &str) -> io::Result<Vec<u8>> {
    let usual = termios::tcgetattr(terminal)?;
    let mut hidden = usual.clone();
    hidden
        .local_modes
        .remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.local_modes.insert(LocalModes::ICANON);
    hidden.special_codes[SpecialCodeIndex::VEOL] = CTRL_C;
    termios::tcsetattr(terminal, OptionalActions::Now, &hidden)?;
    let _ = write!(io::stderr(), "{question}");
    let mut line = vec![0; LINE_BYTES_MAX];
    let read = terminal.read(&mut line);
    termios::tcsetattr(terminal, OptionalActions::Now, &usual)?;
    let _ = writeln!(io::stderr());
    line.truncate(read?);
    Ok(line)
}
