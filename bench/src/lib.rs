//! Benchmarks that compare the broker and the library with the machine's limit.
//!
//! The limit programs are simple on purpose: blocking calls, no reordering, and nothing
//! that a broker could not do as well. They receive (or serve) the same bytes from the same generator, so the
//! ratio shows the overhead of the broker.

pub mod fan;
pub mod floor;
pub mod fresh;
pub mod generator;
pub mod log;
pub mod machine;
pub mod program;
pub mod report;
pub mod shared_sink;
pub mod sink;
pub mod source;

use std::net::{TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, thread};

/// Maximum number of connections that a limit program serves at the same time.
pub const CONNECTIONS_MAX: usize = 64;

/// Accepts connections forever and serves each one in a separate thread.
///
/// # Errors
/// If the listener fails; errors of a connection are printed.
pub fn serve(
    listener: &TcpListener,
    work: impl Fn(usize, TcpStream) -> io::Result<()> + Send + Sync + 'static,
) -> io::Result<()> {
    let work = Arc::new(work);
    let active = Arc::new(AtomicUsize::new(0));
    for (number, stream) in listener.incoming().enumerate() {
        let stream = stream?;
        if active.load(Ordering::Relaxed) >= CONNECTIONS_MAX {
            eprintln!("refused a connection: limit of {CONNECTIONS_MAX} reached");
            continue;
        }
        active.fetch_add(1, Ordering::Relaxed);
        let (work, active) = (Arc::clone(&work), Arc::clone(&active));
        thread::spawn(move || {
            if let Err(error) = work(number, stream) {
                eprintln!("connection {number}: {error}");
            }
            active.fetch_sub(1, Ordering::Relaxed);
        });
    }
    Ok(())
}

/// The exit code for the result of a program; prints the error.
pub fn exit(program: &str, outcome: Result<(), impl std::fmt::Display>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{program}: {error}");
            ExitCode::FAILURE
        }
    }
}
