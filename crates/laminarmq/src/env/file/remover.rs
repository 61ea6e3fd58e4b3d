//! Deletes files of a log's directory on another thread than the owner's.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use super::directory::sync_directory;
use super::names;
use super::open_files::OpenFiles;
use crate::env::{Part, Remover};

pub(super) struct DirRemover {
    pub(super) dir: PathBuf,
    pub(super) files: OpenFiles,
}

impl DirRemover {
    fn store_and_index(&self, base_index: u64) -> [PathBuf; 2] {
        [Part::Store, Part::Index].map(|part| self.dir.join(names::file_name(base_index, part)))
    }
}

impl Remover for DirRemover {
    fn paths(&self, base_index: u64) -> Vec<PathBuf> {
        self.store_and_index(base_index).into()
    }

    fn remove_segment(&mut self, base_index: u64) -> io::Result<()> {
        let [store, index] = self.store_and_index(base_index);
        // A rewrite of the segment may have been in progress, and an operator may have removed files.
        let rewritten = [names::new_name(&store), names::new_name(&index)];
        let mut paths = [store, index].into_iter().chain(rewritten);
        paths.try_for_each(|path| names::remove_if_there(&path))
    }

    fn store_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.files
            .with_room(|| names::write_start(&self.dir, bytes))
    }

    // Not through the owner's handle, whose count of changes has a single writer.
    fn sync_directory(&mut self) -> io::Result<()> {
        sync_directory(&self.files.with_room(|| File::open(&self.dir))?)
    }
}
