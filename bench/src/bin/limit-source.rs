//! Sends a cached file over TCP: the machine's limit for consume.

use std::fs::File;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use laminarmq_bench::{exit, serve, source};

/// Sends a file of the given size to every client, in pieces of 1 MiB.
#[derive(Parser)]
struct Options {
    /// Listen address; port 0 selects a free port. Printed as `ready source=ADDRESS`.
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// The file to create and send, on the file system under test.
    #[arg(long)]
    file: PathBuf,
    /// Size of the file in bytes.
    #[arg(long)]
    bytes: u64,
}

fn main() -> ExitCode {
    exit("limit-source", run(&Options::parse()))
}

fn run(options: &Options) -> io::Result<()> {
    let mut file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(&options.file)?;
    source::fill(&mut file, options.bytes)?;
    // Its write-back must not run during the first measurement.
    file.sync_data()?;
    let listener = TcpListener::bind(options.listen)?;
    println!("ready source={}", listener.local_addr()?);
    serve(&listener, move |_number, stream| {
        stream.set_nodelay(true)?;
        source::send(&file, &stream).map(|_bytes| ())
    })
}
