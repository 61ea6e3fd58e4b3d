//! The machine's limit for small requests and many connections: one thread, one file, and group commit.
//!
//! Each round reads from all connections that are ready, appends their bytes with one write, syncs if requested, and responds to
//! the frames that are complete. The frames are those of [`crate::sink`].

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};

use rustix::event::{PollFd, PollFlags, poll};

use crate::sink::CHUNK_BYTES;

/// Finds the ends of frames in a stream of bytes.
#[derive(Debug, Default)]
struct Framing {
    /// The part of the current frame's length field that has arrived.
    head: Vec<u8>,
    /// The number of its bytes that have arrived after that field.
    received: usize,
}

impl Framing {
    /// Appends the response to each frame that `bytes` complete.
    fn feed(&mut self, mut bytes: &[u8], responses: &mut Vec<u8>) {
        while !bytes.is_empty() {
            let (head, rest) = bytes.split_at(bytes.len().min(4 - self.head.len()));
            self.head.extend_from_slice(head);
            let Some(head) = self.head.first_chunk() else {
                return;
            };
            let missing = u32::from_be_bytes(*head) as usize - self.received;
            if rest.len() < missing {
                self.received += rest.len();
                return;
            }
            responses.append(&mut self.head);
            (self.received, bytes) = (0, &rest[missing..]);
        }
    }
}

struct Connection {
    stream: TcpStream,
    framing: Framing,
    responses: Vec<u8>,
}

/// Serves connections forever.
///
/// # Errors
/// If the listener, a connection or the file fails.
pub fn serve(listener: &TcpListener, file: &mut File, sync: bool) -> io::Result<()> {
    let mut connections: Vec<Connection> = Vec::new();
    let (mut chunk, mut round) = (vec![0; CHUNK_BYTES], Vec::new());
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
                stream,
                framing: Framing::default(),
                responses: Vec::new(),
            });
            continue;
        }
        // From the end, so that a removal moves no connection that is still to be read.
        for number in (0..ready.len()).rev().filter(|number| ready[*number]) {
            let it = &mut connections[number];
            let count = it.stream.read(&mut chunk)?;
            it.framing.feed(&chunk[..count], &mut it.responses);
            round.extend_from_slice(&chunk[..count]);
            if count == 0 {
                connections.swap_remove(number);
            }
        }
        file.write_all(&round)?;
        round.clear();
        if sync && connections.iter().any(|it| !it.responses.is_empty()) {
            file.sync_data()?;
        }
        for it in &mut connections {
            it.stream.write_all(&it.responses)?;
            it.responses.clear();
        }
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
            for chunk in stream.chunks(size) {
                framing.feed(chunk, &mut responses);
            }
            assert_eq!(responses, [0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1], "{size}");
        }
    }
}
