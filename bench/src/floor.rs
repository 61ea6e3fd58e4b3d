//! The least that a broker with our guarantee can do for many partitions.
//!
//! One thread computes the checksum of each frame, and copies it to the next round and to the piece of the next partition. A second
//! one writes and syncs the rounds as a journal, and responds. A third one writes the full pieces, and syncs their files after each
//! half of the journal. There is no Raft, no index, no cache and no limit.

use std::fs::File;
use std::hash::Hasher;
use std::hint::black_box;
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{mem, thread};

use laminarmq::{Crc32cHasher, DirectFile};

use crate::shared_sink::{Responses, Store, respond};

const JOURNAL_BYTES: usize = 128 << 20;
const PIECE_BYTES: usize = 128 << 10;
/// The rounds or pieces that may wait for their thread.
const WAITING_MAX: usize = 256;
/// The journal takes no further round into a write of this size.
const WRITE_BYTES: usize = 8 << 20;

/// See the module documentation.
pub struct Floor {
    round: Vec<u8>,
    pieces: Vec<Vec<u8>>,
    /// The partition of the next frame.
    next: usize,
    rounds: SyncSender<(Vec<u8>, Responses)>,
    full_pieces: SyncSender<(usize, Vec<u8>)>,
}

impl Floor {
    /// Creates the files, and starts the threads. Each of them ends with its first error, which it prints.
    ///
    /// # Errors
    /// If a file cannot be created.
    pub fn start(directory: &Path, partitions: usize) -> io::Result<Self> {
        let mut journal = Target::create(&directory.join("journal"))?;
        // A sync of blocks that are overwritten needs no change of the file system's metadata.
        journal.write(&mut Aligned::default(), &[vec![0; JOURNAL_BYTES]])?;
        journal.file.sync_all()?;
        let segment = |number| Target::create(&directory.join(format!("segment-{number}")));
        let segments = (0..partitions).map(segment).collect::<io::Result<_>>()?;
        let (rounds, unwritten_rounds) = sync_channel(WAITING_MAX);
        let (full_pieces, unwritten_pieces) = sync_channel(WAITING_MAX);
        thread::spawn(move || crate::exit("journal", write_rounds(journal, &unwritten_rounds)));
        thread::spawn(move || crate::exit("pieces", write_pieces(segments, &unwritten_pieces)));
        Ok(Self {
            round: Vec::new(),
            pieces: vec![Vec::new(); partitions],
            next: 0,
            rounds,
            full_pieces,
        })
    }
}

impl Store for Floor {
    fn take(&mut self, part: &[u8], is_last: bool) -> io::Result<()> {
        let mut checksum = Crc32cHasher::default();
        checksum.write(part);
        black_box(checksum.finish());
        self.round.extend_from_slice(part);
        let piece = &mut self.pieces[self.next];
        if piece.len() + part.len() > PIECE_BYTES {
            let full = mem::replace(piece, Vec::with_capacity(PIECE_BYTES));
            (self.full_pieces.send((self.next, full))).map_err(io::Error::other)?;
        }
        piece.extend_from_slice(part);
        self.next = (self.next + usize::from(is_last)) % self.pieces.len();
        Ok(())
    }

    fn end_round(&mut self, responses: Responses) -> io::Result<()> {
        let next = Vec::with_capacity(self.round.len());
        let round = (mem::replace(&mut self.round, next), responses);
        self.rounds.send(round).map_err(io::Error::other)
    }
}

fn write_rounds(mut journal: Target, rounds: &Receiver<(Vec<u8>, Responses)>) -> io::Result<()> {
    let mut buffer = Aligned::default();
    while let Ok((first, mut responses)) = rounds.recv() {
        let mut bytes = first.len();
        let mut parts = vec![first];
        while bytes < WRITE_BYTES
            && let Ok((part, more)) = rounds.try_recv()
        {
            bytes += part.len();
            parts.push(part);
            responses.extend(more);
        }
        if journal.end + bytes > JOURNAL_BYTES {
            journal.end = 0;
        }
        journal.write(&mut buffer, &parts)?;
        journal.file.sync_data()?;
        respond(responses)?;
    }
    Ok(())
}

fn write_pieces(mut segments: Vec<Target>, pieces: &Receiver<(usize, Vec<u8>)>) -> io::Result<()> {
    let mut buffer = Aligned::default();
    let mut unsynced_bytes = 0;
    for (partition, piece) in pieces {
        unsynced_bytes += piece.len();
        segments[partition].write(&mut buffer, &[piece])?;
        if unsynced_bytes >= JOURNAL_BYTES / 2 {
            unsynced_bytes = 0;
            segments.iter().try_for_each(|it| it.file.sync_data())?;
        }
    }
    Ok(())
}

/// A file that is written past the page cache.
struct Target {
    file: File,
    direct: DirectFile,
    end: usize,
}

impl Target {
    fn create(path: &Path) -> io::Result<Self> {
        let file = File::create(path)?;
        let direct = DirectFile::open(path, &file);
        Ok(Self {
            file,
            direct,
            end: 0,
        })
    }

    fn write(&mut self, buffer: &mut Aligned, parts: &[Vec<u8>]) -> io::Result<()> {
        let blocks = buffer.join(parts);
        let position = self.end as u64;
        self.end += blocks.len();
        (self.direct).write_at(&self.file, position, &mut [IoSlice::new(blocks)])
    }
}

#[derive(Default)]
struct Aligned(Vec<u8>);

impl Aligned {
    /// Returns the parts as whole blocks, at an address that a direct write accepts.
    fn join(&mut self, parts: &[Vec<u8>]) -> &[u8] {
        let length: usize = parts.iter().map(Vec::len).sum();
        let padded = length.next_multiple_of(DirectFile::ALIGNMENT);
        self.0.clear();
        self.0.reserve(padded + DirectFile::ALIGNMENT);
        let start = self.0.as_ptr().addr().wrapping_neg() % DirectFile::ALIGNMENT;
        self.0.resize(start, 0);
        parts.iter().for_each(|part| self.0.extend_from_slice(part));
        self.0.resize(start + padded, 0);
        &self.0[start..]
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};
    use std::sync::Arc;

    use super::*;

    #[test]
    fn response_follows_the_write_of_its_round() {
        let directory = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let stream = Arc::new(listener.accept().unwrap().0);
        let mut floor = Floor::start(directory.path(), 2).unwrap();
        floor.take(b"first", true).unwrap();
        floor.take(b"second", true).unwrap();
        floor.end_round(vec![(stream, vec![7])]).unwrap();
        client.read_exact(&mut [0]).unwrap();
        let mut stored = [0; 11];
        let mut journal = File::open(directory.path().join("journal")).unwrap();
        journal.read_exact(&mut stored).unwrap();
        assert_eq!(&stored, b"firstsecond");
        assert_eq!(floor.pieces, [&b"first"[..], b"second"]);
    }
}
