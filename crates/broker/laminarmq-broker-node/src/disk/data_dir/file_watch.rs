//! Notices files that another program removes or replaces while the node runs (`docs/adr/0044-lost-files.md`).

use super::names::{RAFT_STATE, TOPICS};
use super::{DataDir, DataDirError, PartitionMeta, meta};
use crate::base::failure::{BrokerFailure, FailureKind};
use laminarmq::{LostFile, OpenFiles, StoreLoss};
use laminarmq_replica::journal::JOURNAL_FILES;
use laminarmq_replica::{GroupId, GroupState, RaftStateFile, StateDir};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

/// The files of a data directory that must keep their names.
#[derive(Debug, Clone)]
pub struct FileWatch {
    dir: Arc<DataDir>,
    logs: OpenFiles,
    /// It stands for the data directory, also if only the content of that is removed.
    topics: Arc<File>,
    /// The node never replaces these, and writes them in place.
    fixed: Vec<(PathBuf, Arc<File>)>,
    /// The time of the last change of `topics` after which all directories of logs were found.
    complete_at: Option<SystemTime>,
    /// The greatest lengths of the journal's files. They only grow until the node stops.
    journal_bytes: [u64; 2],
    is_stopping: Arc<AtomicBool>,
    /// What the last check has missed. The node's own renames and a removal that is in progress take less time than two checks.
    suspects: BTreeSet<PathBuf>,
}

impl FileWatch {
    /// Call it after the replay of the journal, which creates its files.
    pub fn new(dir: Arc<DataDir>, logs: OpenFiles) -> Result<Self, DataDirError> {
        let path = dir.root.join(TOPICS);
        let topics = File::open(&path).map_err(|error| DataDirError::io("open", &path, error))?;
        let paths = JOURNAL_FILES.into_iter().chain(["LOCK"]);
        // A full disk may have prevented the creation of the journal, which is then not used.
        let open = |path: PathBuf| Some((path.clone(), Arc::new(File::open(path).ok()?)));
        let fixed = paths.filter_map(|name| open(dir.root.join(name))).collect();
        Ok(Self {
            dir,
            logs,
            topics: Arc::new(topics),
            fixed,
            complete_at: None,
            journal_bytes: [0; 2],
            is_stopping: Arc::default(),
            suspects: BTreeSet::new(),
        })
    }

    /// Returns the failure with which the node must stop, if a file is lost. Blocks.
    pub fn check(&mut self) -> Option<BrokerFailure> {
        // A shutdown replaces the files of the journal.
        if self.is_stopping.load(Ordering::SeqCst) {
            return None;
        }
        let root = self.dir.root.clone();
        if LostFile::check(&root.join(TOPICS), &self.topics).is_some() {
            return Some(self.dir.lost_directory());
        }
        let files = self.logs.lost_stores().into_iter().chain(self.lost_fixed());
        let mut missing = BTreeSet::from_iter(files.map(|file| file.path().to_owned()));
        missing.extend(
            self.logs
                .lost_last_stores()
                .into_iter()
                .map(|(path, _)| path),
        );
        missing.extend(self.lost_directories());
        missing.extend(self.shortened_journal());
        missing.extend(Some(root.join(RAFT_STATE)).filter(|path| is_missing(path)));
        let confirmed = missing.intersection(&self.suspects).next().cloned();
        self.suspects = missing;
        let Some(path) = confirmed else {
            self.rewrite_meta();
            return None;
        };
        Some(BrokerFailure {
            reason: format!(
                "{} was removed, replaced or changed by another program",
                path.display()
            ),
            kind: FailureKind::LostFile,
        })
    }

    /// Keeps the files that are lost open for [`DataDir::put_back_lost_files`]. Call it before the logs are closed, for any reason: a
    /// failed roll or SIGTERM can come before the next check. Blocks.
    pub fn keep_lost_files(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        let mut files = self.logs.lost_stores();
        // The journal creates its files by name, so another one may be newer. The segments get all records when they are closed.
        files.extend(self.lost_fixed().filter(|file| is_missing(file.path())));
        let mut stores = self.logs.lost_last_stores();
        // A file that was replaced while it was open is written back.
        stores.retain(|(path, loss)| {
            *loss == StoreLoss::Altered && files.iter().all(|file| file.path() != path)
        });
        let altered = stores.into_iter().map(|(path, _)| path).collect();
        *self.dir.lost_files.lock().expect("no holder panics") = files;
        *self.dir.altered_stores.lock().expect("no holder panics") = altered;
    }

    fn lost_fixed(&self) -> impl Iterator<Item = LostFile> {
        let fixed = self.fixed.iter();
        fixed.filter_map(|(path, file)| LostFile::check(path, file))
    }

    fn shortened_journal(&mut self) -> Option<PathBuf> {
        let mut shortened = None;
        for (name, greatest) in JOURNAL_FILES.iter().zip(&mut self.journal_bytes) {
            let path = self.dir.root.join(name);
            match path.metadata() {
                Ok(file) if file.len() < *greatest => shortened = Some(path),
                Ok(file) => *greatest = file.len(),
                Err(_) => {}
            }
        }
        shortened
    }

    fn lost_directories(&mut self) -> Vec<PathBuf> {
        let changed_at = self.topics.metadata().and_then(|topics| topics.modified());
        let changed_at = changed_at.ok();
        if changed_at.is_some() && changed_at == self.complete_at {
            return Vec::new();
        }
        let lost = self.logs.lost_directories();
        self.complete_at = changed_at.filter(|_| lost.is_empty());
        lost
    }

    /// Without this file and its copy the node could not start again.
    fn rewrite_meta(&self) {
        let DataDir { root, meta, .. } = &*self.dir;
        let path = root.join(meta::FILE);
        if !self.suspects.is_empty() || !is_missing(&path) {
            return;
        }
        if meta.write(root).is_ok() {
            tracing::warn!(path = %path.display(), "another program has removed this file, and it was written again; keep that program out of the data directory");
        }
    }
}

fn is_missing(path: &Path) -> bool {
    path.try_exists().is_ok_and(|exists| !exists)
}

impl DataDir {
    /// Saves the content of the lost files that were still open. All logs must be closed. Blocks.
    ///
    /// Returns a failure if the whole directory is gone by now. Its removal may have been noticed at the first file.
    pub fn put_back_lost_files(&self) -> Option<BrokerFailure> {
        let files = std::mem::take(&mut *self.lost_files.lock().expect("no holder panics"));
        if is_missing(&self.topics()) {
            return Some(self.lost_directory());
        }
        let altered = std::mem::take(&mut *self.altered_stores.lock().expect("no holder panics"));
        for store in &altered {
            if let Err(error) = self.save_doubt(store) {
                tracing::error!(path = %store.display(), %error, "cannot save that a segment was shortened or overwritten, so the next start may not notice it");
            }
        }
        for file in files {
            let path = file.path().display();
            match file.put_back() {
                Ok(true) => {
                    tracing::warn!(%path, "wrote a lost file again, from its open descriptor");
                }
                Ok(false) => {}
                Err(error) => tracing::error!(%path, %error, "cannot write a lost file again"),
            }
        }
        None
    }

    /// The next start would take a shorter store for the result of a crash, and would not read one that has a footer in its index.
    fn save_doubt(&self, store: &Path) -> Result<(), Box<dyn std::error::Error>> {
        if let Ok(index) = File::options()
            .write(true)
            .open(store.with_extension("index"))
        {
            index.set_len(0)?;
            index.sync_data()?;
        }
        let meta = store
            .parent()
            .map(PartitionMeta::read_valid)
            .transpose()?
            .flatten();
        // Opening `raft-state` would create it, and hide its own loss.
        let Some(meta) = meta.filter(|_| self.root.join(RAFT_STATE).exists()) else {
            return Ok(());
        };
        let mut states = RaftStateFile::open(StateDir::new(&self.root))?;
        let saved = states
            .groups()
            .filter(|state| state.group == GroupId(meta.group_id));
        let doubted = Vec::from_iter(saved.map(|state| GroupState {
            in_doubt: true,
            ..state.clone()
        }));
        Ok(states.save(doubted)?)
    }

    fn lost_directory(&self) -> BrokerFailure {
        BrokerFailure {
            reason: format!(
                "{} is no longer the data directory of this node: it was removed, moved or emptied",
                self.root.display()
            ),
            kind: FailureKind::LostDirectory,
        }
    }
}
