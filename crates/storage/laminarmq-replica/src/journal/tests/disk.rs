//! Files in memory that lose their unsynced writes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use bytes::Bytes;
use laminarmq::ReadAt;

use crate::journal::{JournalFile, JournalFs};

#[derive(Clone, Default)]
pub(super) struct Dir {
    pub(super) files: Rc<RefCell<BTreeMap<String, File>>>,
    pub(super) is_full: Rc<Cell<bool>>,
    pub(super) is_broken: Rc<Cell<bool>>,
    /// The number of writes that succeed before even overwrites find no space, as on btrfs. `None`: all.
    pub(super) writes_left: Rc<Cell<Option<u64>>>,
}

/// Each clone has a page cache of its own.
#[derive(Clone, Default)]
pub(super) struct File {
    cached: Vec<u8>,
    pub(super) synced: Rc<RefCell<Vec<u8>>>,
    is_broken: Rc<Cell<bool>>,
    writes_left: Rc<Cell<Option<u64>>>,
}

impl File {
    pub(super) fn with(content: Vec<u8>) -> Self {
        Self {
            cached: content.clone(),
            synced: Rc::new(content.into()),
            ..Self::default()
        }
    }
}

impl ReadAt for File {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let rest = self.cached.get(usize::try_from(position).unwrap()..);
        let bytes = rest
            .and_then(|rest| rest.get(..length))
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(Bytes::copy_from_slice(bytes))
    }
}

impl JournalFile for File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.cached.len() as u64)
    }

    fn write_at(&mut self, position: u64, bytes: &[u8]) -> io::Result<()> {
        if let Some(left) = self.writes_left.get() {
            let left = left.checked_sub(1).ok_or(io::ErrorKind::StorageFull)?;
            self.writes_left.set(Some(left));
        }
        let mut cursor = io::Cursor::new(&mut self.cached);
        cursor.set_position(position);
        io::Write::write_all(&mut cursor, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.is_broken.get() {
            return Err(io::Error::other("the disk is gone"));
        }
        self.synced.replace(self.cached.clone());
        Ok(())
    }
}

impl JournalFs for Dir {
    type File = File;

    fn open(&self, name: &str) -> io::Result<Option<File>> {
        Ok(self
            .files
            .borrow()
            .get(name)
            .map(|file| File::with(file.synced.borrow().clone())))
    }

    fn create(&mut self, name: &str) -> io::Result<Option<File>> {
        let file = File {
            is_broken: Rc::clone(&self.is_broken),
            writes_left: Rc::clone(&self.writes_left),
            ..File::default()
        };
        self.files
            .borrow_mut()
            .insert(name.to_owned(), file.clone());
        Ok(Some(file))
    }

    fn clear(&mut self, name: &str) -> io::Result<()> {
        self.create(name).map(drop)
    }

    fn erase_header(&mut self, file: &mut File) -> io::Result<()> {
        file.cached[..1024].fill(0);
        file.sync()
    }

    fn has_room(&self, _bytes: u64) -> bool {
        !self.is_full.get()
    }
}
