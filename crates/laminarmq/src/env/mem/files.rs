//! The files of a simulated disk: handles to write, read and sync them.

use std::io::{self, IoSlice};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::disk::{Disk, Node, lock};
use crate::env::disk_ban;
use crate::env::write_buffer::{BufferedFile, Pushed, WriteBuffer};
use crate::env::{BufferWriter, LogFile, ReadAt, SyncNow, WriteBehind};

/// A store or an index in memory.
#[derive(Debug)]
pub struct MemFile {
    pub(super) reader: MemReader,
    pub(super) length: u64,
}

impl Drop for MemFile {
    fn drop(&mut self) {
        // The next sync of the file reports a failure.
        let _ = self.write_buffer();
    }
}

impl LogFile for MemFile {
    type Reader = MemReader;

    fn len(&self) -> u64 {
        self.length
    }

    async fn append(&mut self, pieces: &mut [IoSlice<'_>]) -> io::Result<()> {
        disk_ban::assert_none();
        self.write_buffer()?;
        let mut disk = lock(&self.reader.disk);
        self.reader.check(&disk)?;
        let (written, result) = disk.append(&self.reader.node, self.length, pieces);
        self.length += written as u64;
        result
    }

    fn append_behind(&mut self, pieces: &[IoSlice<'_>], limits: &WriteBehind) -> bool {
        let bytes: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
        let disk = lock(&self.reader.disk);
        let is_taken = self.reader.check(&disk).is_ok()
            && limits.has_room(bytes)
            && disk.allocate(&self.reader.node, self.length + bytes)
            && self
                .reader
                .buffer
                .push(self.length, pieces, u64::MAX, limits)
                == Pushed::Taken;
        if is_taken {
            self.length += bytes;
        }
        is_taken
    }

    fn can_append_behind(&self, bytes: u64, limits: &WriteBehind) -> bool {
        let range = self.length..self.length + bytes;
        let disk = lock(&self.reader.disk);
        self.reader.check(&disk).is_ok()
            && limits.has_room(bytes)
            && disk.free() >= bytes
            && self.reader.buffer.has_room(range, u64::MAX, limits)
    }

    fn write_buffer(&self) -> io::Result<()> {
        self.reader.write_buffer(WriteBuffer::ALL)
    }

    async fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        disk_ban::assert_none();
        ReadAt::read_at(&self.reader, position, length)
    }

    async fn truncate(&mut self, length: u64) -> io::Result<()> {
        disk_ban::assert_none();
        self.write_buffer()?;
        let mut disk = lock(&self.reader.disk);
        self.reader.check(&disk)?;
        disk.call()?;
        let length = usize::try_from(length).map_err(io::Error::other)?;
        let mut content = lock(&self.reader.node);
        assert!(
            length <= content.live.len(),
            "truncation never makes a file longer"
        );
        content.truncate(length);
        self.reader.buffer.forget_end();
        self.length = length as u64;
        Ok(())
    }

    fn reader(&self) -> MemReader {
        self.reader.clone()
    }

    async fn reserve(&mut self, length: u64) -> io::Result<()> {
        disk_ban::assert_none();
        self.write_buffer()?;
        let mut disk = lock(&self.reader.disk);
        self.reader.check(&disk)?;
        let reserved = lock(&self.reader.node).live.len() as u64;
        if length <= reserved {
            return Ok(());
        }
        disk.call()?;
        if disk.free() < length - reserved {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let length = usize::try_from(length).map_err(io::Error::other)?;
        lock(&self.reader.node).live.resize(length, 0);
        Ok(())
    }

    fn reserved(&self) -> u64 {
        (lock(&self.reader.node).live.len() as u64).max(self.length)
    }
}

/// Reads a file in memory concurrently with its writer.
#[derive(Debug, Clone)]
pub struct MemReader {
    pub(super) disk: Arc<Mutex<Disk>>,
    pub(super) generation: u64,
    pub(super) node: Node,
    pub(super) buffer: Arc<WriteBuffer>,
}

impl BufferedFile for MemReader {
    fn write_whole_buffer(self: Arc<Self>) -> io::Result<()> {
        self.write_buffer(WriteBuffer::ALL)
    }
}

impl MemReader {
    fn write_buffer(&self, end: u64) -> io::Result<()> {
        self.buffer.write(end, |piece| {
            disk_ban::assert_none();
            let mut disk = lock(&self.disk);
            self.check(&disk)?;
            disk.append(&self.node, piece.range().start, &piece.appends())
                .1
        })
    }

    fn read_file(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let start = usize::try_from(position).map_err(io::Error::other)?;
        let content = lock(&self.node);
        let bytes = start
            .checked_add(length)
            .and_then(|end| content.live.get(start..end));
        bytes
            .map(Bytes::copy_from_slice)
            .ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    pub(super) fn check(&self, disk: &Disk) -> io::Result<()> {
        check_generation(self.generation, disk)
    }
}

pub(super) fn check_generation(generation: u64, disk: &Disk) -> io::Result<()> {
    if generation == disk.generation {
        Ok(())
    } else {
        Err(io::Error::other(
            "the disk has lost power since this file was opened",
        ))
    }
}

impl ReadAt for MemReader {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let read_file = |length| self.read_file(position, length);
        self.buffer.read(position, length, read_file)
    }
}

/// Syncs a file in memory, or the directory.
#[derive(Debug)]
pub struct MemSync {
    pub(super) disk: Arc<Mutex<Disk>>,
    pub(super) generation: u64,
    /// A file, and its length when this was created.
    pub(super) file: Option<(MemReader, u64)>,
}

impl SyncNow for MemSync {
    fn sync(&self) -> io::Result<()> {
        if let Some((file, end)) = &self.file {
            file.write_buffer(*end)?;
        }
        let mut disk = lock(&self.disk);
        check_generation(self.generation, &disk)?;
        match &self.file {
            Some((file, _)) => disk.sync_file(&file.node),
            None => disk.sync_names(),
        }
    }

    fn buffer_writer(&self) -> Option<BufferWriter> {
        let (file, _) = self.file.clone()?;
        Some(BufferWriter(Arc::new(file)))
    }
}
