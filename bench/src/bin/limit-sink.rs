//! Receives frames over TCP and writes them to files: the machine's limit for produce.

use std::fs::File;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::{fs, io};

use clap::Parser;
use laminarmq_bench::floor::Floor;
use laminarmq_bench::shared_sink::{self, OneFile};
use laminarmq_bench::{exit, fan, serve, sink};

/// Accepts connections and writes the frames of each connection to a file.
///
/// A frame is a length (four bytes, big-endian) and that number of bytes; the response is the length.
#[derive(Parser)]
struct Options {
    /// Listen address; port 0 selects a free port. Printed as `ready sink=ADDRESS`.
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// The directory for the files, on the file system under test.
    #[arg(long)]
    dir: PathBuf,
    /// Call fdatasync before each response.
    #[arg(long)]
    sync: bool,
    /// Forward all frames to two other instances, and respond when two of the three have synced the frame.
    #[arg(long, num_args = 2, value_name = "ADDRESS", requires = "sync")]
    to: Vec<SocketAddr>,
    /// Serve all connections with one thread and one file, and sync their frames together.
    #[arg(long, conflicts_with = "to")]
    shared: bool,
    /// Checksum each frame, sync it in a journal, and write it later to the file of one of this many partitions.
    #[arg(long, conflicts_with_all = ["to", "shared"], requires = "sync")]
    partitions: Option<NonZeroUsize>,
}

fn main() -> ExitCode {
    exit("limit-sink", run(Options::parse()))
}

fn run(options: Options) -> io::Result<()> {
    fs::create_dir_all(&options.dir)?;
    let listener = TcpListener::bind(options.listen)?;
    let Options { dir, sync, to, .. } = options;
    let floor = options.partitions.map(|it| Floor::start(&dir, it.get()));
    let floor = floor.transpose()?;
    println!("ready sink={}", listener.local_addr()?);
    if let Some(floor) = floor {
        return shared_sink::serve(&listener, floor);
    }
    if options.shared {
        let file = File::create(dir.join("sink.bin"))?;
        return shared_sink::serve(&listener, OneFile::new(file, sync));
    }
    serve(&listener, move |number, mut stream| {
        stream.set_nodelay(true)?;
        let mut file = File::create(dir.join(format!("sink-{number}.bin")))?;
        let [second, third] = to[..] else {
            return sink::receive(&mut stream, &mut file, sync).map(|_bytes| ());
        };
        fan::receive(stream, &mut file, [connect(second)?, connect(third)?])
    })
}

fn connect(to: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(to)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}
