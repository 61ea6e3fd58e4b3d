//! The machine's limit for small requests and many connections: one thread, and group commit.
//!
//! Each round reads from all connections that are ready, and gives their bytes to a [`Store`], which responds to the frames that are
//! complete. The frames are those of [`crate::sink`].

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, poll};

use crate::sink::CHUNK_BYTES;

/// The bytes that each client is to get once a round is stored.
pub type Responses = Vec<(Arc<TcpStream>, Vec<u8>)>;

/// Where the frames go.
pub trait Store {
    /// Takes a part of a frame.
    ///
    /// # Errors
    /// If a file fails.
    fn take(&mut self, part: &[u8], is_last: bool) -> io::Result<()>;

    /// Writes the requests of this round to the files, and then sends their responses.
    ///
    /// # Errors
    /// If a file or a connection fails.
    fn end_round(&mut self, responses: Responses) -> io::Result<()>;
}

/// Appends each round to one file with one write.
pub struct OneFile {
    file: File,
    syncs: bool,
    round: Vec<u8>,
}

impl OneFile {
    /// With `syncs`, a response follows the sync of its frame.
    #[must_use]
    pub fn new(file: File, syncs: bool) -> Self {
        let round = Vec::new();
        Self { file, syncs, round }
    }
}

impl Store for OneFile {
    fn take(&mut self, part: &[u8], _is_last: bool) -> io::Result<()> {
        self.round.extend_from_slice(part);
        Ok(())
    }

    fn end_round(&mut self, responses: Responses) -> io::Result<()> {
        self.file.write_all(&self.round)?;
        self.round.clear();
        if self.syncs && !responses.is_empty() {
            self.file.sync_data()?;
        }
        respond(responses)
    }
}

pub(crate) fn respond(responses: Responses) -> io::Result<()> {
    let mut responses = responses.into_iter();
    responses.try_for_each(|(stream, bytes)| (&*stream).write_all(&bytes))
}

/// Finds the ends of frames in a stream of bytes.
#[derive(Debug, Default)]
struct Framing {
    /// The part of the current frame's length field that has arrived.
    head: Vec<u8>,
    /// The number of its bytes that have arrived after that field.
    received: usize,
}

impl Framing {
    /// Passes the bytes to the store. Returns the responses to the frames that they complete.
    fn feed(&mut self, mut bytes: &[u8], store: &mut impl Store) -> io::Result<Vec<u8>> {
        let mut responses = Vec::new();
        while !bytes.is_empty() {
            let (head, rest) = bytes.split_at(bytes.len().min(4 - self.head.len()));
            self.head.extend_from_slice(head);
            let Some(head) = self.head.first_chunk() else {
                break;
            };
            let missing = u32::from_be_bytes(*head) as usize - self.received;
            if rest.len() < missing {
                self.received += rest.len();
                break;
            }
            responses.append(&mut self.head);
            let (part, next) = bytes.split_at(bytes.len() - rest.len() + missing);
            store.take(part, true)?;
            (self.received, bytes) = (0, next);
        }
        store.take(bytes, false).map(|()| responses)
    }
}

struct Connection {
    stream: Arc<TcpStream>,
    framing: Framing,
}

/// Serves connections forever.
///
/// # Errors
/// If the listener, a connection or the store fails.
pub fn serve(listener: &TcpListener, mut store: impl Store) -> io::Result<()> {
    let mut connections: Vec<Connection> = Vec::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let streams = connections
            .iter()
            .map(|it| PollFd::new(&it.stream, PollFlags::IN));
        let mut sockets: Vec<_> = streams
            .chain([PollFd::new(listener, PollFlags::IN)])
            .collect();
        poll(&mut sockets, None)?;
        let mut ready: Vec<_> = sockets.iter().map(|it| !it.revents().is_empty()).collect();
        if ready.pop() == Some(true) {
            let (stream, _) = listener.accept()?;
            stream.set_nodelay(true)?;
            connections.push(Connection {
                stream: Arc::new(stream),
                framing: Framing::default(),
            });
            continue;
        }
        let mut responses = Responses::new();
        // From the end, so that a removal moves no connection that is still to be read.
        for number in (0..ready.len()).rev().filter(|number| ready[*number]) {
            let it = &mut connections[number];
            let count = (&*it.stream).read(&mut chunk)?;
            let bytes = it.framing.feed(&chunk[..count], &mut store)?;
            if !bytes.is_empty() {
                responses.push((Arc::clone(&it.stream), bytes));
            }
            if count == 0 {
                connections.swap_remove(number);
            }
        }
        store.end_round(responses)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_frames_get_a_response_however_they_arrive() {
        let stream = [
            0, 0, 0, 2, 7, 7, 0, 0, 0, 0, 0, 0, 0, 1, 7, 0, 0, 0, 3, 7, 7,
        ];
        for size in 1..=stream.len() {
            let (mut framing, mut responses) = (Framing::default(), Vec::new());
            let mut store = OneFile::new(tempfile::tempfile().unwrap(), false);
            for chunk in stream.chunks(size) {
                responses.extend(framing.feed(chunk, &mut store).unwrap());
            }
            assert_eq!(store.round, stream);
            assert_eq!(responses, [0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1], "{size}");
        }
    }
}
