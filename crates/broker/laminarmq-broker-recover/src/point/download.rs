//! Downloads what the logs in the download folder lack.

use super::error::PointError;
use super::staged_log::{CHUNK_HEADER_BYTES, INDEX_ENTRY_BYTES, StageError, StagedLog};
use super::{PlannedLog, PointRecovery};
use crate::candidate::Candidate;
use crate::paths::free_bytes;
use crate::write::SPACE_LEFT;
use crate::{Meter, OnProgress};
use laminarmq::OpenFiles;
use laminarmq_backup::Download;
use laminarmq_broker_node::base::parallel::in_parallel;
use laminarmq_broker_node::disk::data_dir::DownloadDir;
use laminarmq_broker_node::limits::RECOVERY_DOWNLOAD_BYTES;
use laminarmq_kafka::batch::HEAD_BYTES;
use laminarmq_replica::LogIndex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;

/// About the space in bytes of the directory and the small files of a log.
const LOG_FILES_BYTES: u64 = 32 << 10;

impl PlannedLog {
    fn entry_count(&self) -> u64 {
        self.entries.end.index.get() - self.entries.start.index.get()
    }

    /// An empty log has a folder of its own, because an earlier attempt may have skipped other topics.
    fn folder_in(&self, dir: &DownloadDir) -> PathBuf {
        match self.entry_count() {
            0 => dir.log(self.group).with_extension("empty"),
            _ => dir.log(self.group),
        }
    }

    /// About the size of the download before this entry.
    fn bytes_before(&self, index: LogIndex) -> u64 {
        let count = index.get().saturating_sub(self.entries.start.index.get());
        let bytes =
            u128::from(self.bytes) * u128::from(count) / u128::from(self.entry_count().max(1));
        u64::try_from(bytes).unwrap_or(self.bytes)
    }

    /// About the space that it takes. The replicas and the download share their segments, but not their indexes.
    fn disk_bytes(&self, replicas: usize) -> u64 {
        // Any further ones are fillers.
        let entries = self.entry_count().min(self.bytes / HEAD_BYTES as u64);
        let unshared = entries * INDEX_ENTRY_BYTES + LOG_FILES_BYTES;
        self.bytes + entries * CHUNK_HEADER_BYTES + unshared * (replicas as u64 + 1)
    }
}

impl PointRecovery {
    /// Checks that the rest of the download and the new directories fit on the disk.
    pub fn check_space(&self) -> Result<(), PointError> {
        let path = &self.request.target.directory;
        let sizes = self
            .logs
            .iter()
            .zip(&self.partitions)
            .map(|(log, it)| log.disk_bytes(it.nodes.len()));
        let needed = SPACE_LEFT
            + sizes
                .sum::<u64>()
                .saturating_sub(DownloadDir::bytes_in(path));
        let free = free_bytes(path)?;
        if needed > free {
            return Err(PointError::Space {
                path: path.clone(),
                needed,
                free,
            });
        }
        Ok(())
    }

    /// Returns the complete logs, in the order of the partitions.
    pub(super) async fn download(
        &self,
        dir: &DownloadDir,
        progress: OnProgress<'_>,
    ) -> Result<Vec<Candidate>, PointError> {
        let files = OpenFiles::within(self.request.open_files);
        let meter = Meter::new(self.logs.iter().map(|it| it.bytes).sum(), progress);
        let opened = in_parallel(&self.logs, |log| {
            StagedLog::open(&log.folder_in(dir), log.entries.start.index, &files)
        });
        let mut logs = BTreeMap::new();
        for (planned, log) in self.logs.iter().zip(opened) {
            let log = log.map_err(failed(planned.folder_in(dir)))?;
            meter.add(planned.bytes_before(log.end()));
            logs.insert(planned.group, (planned, log));
        }

        let ends = logs
            .iter()
            .filter(|(_, (planned, _))| planned.entry_count() > 0)
            .map(|(group, (_, log))| (*group, log.end()))
            .collect();
        let mut download = Download::new(
            &self.request.history,
            &self.request.point,
            &ends,
            RECOVERY_DOWNLOAD_BYTES,
        );
        let unreadable = |error| PointError::of_download(&self.request.point, error);
        while let Some((group, entries)) = download.next().await.map_err(unreadable)? {
            let (planned, log) = logs
                .get_mut(&group)
                .expect("only these logs are downloaded");
            let before = planned.bytes_before(log.end());
            log.append(&entries)
                .map_err(failed(planned.folder_in(dir)))?;
            meter.add(planned.bytes_before(log.end()) - before);
        }

        let open = Mutex::new(logs);
        let closed = in_parallel(&self.logs, |planned| {
            let taken = open
                .lock()
                .expect("no code panics with this lock")
                .remove(&planned.group);
            let (_, log) = taken.expect("each partition has its own group");
            let path = planned.folder_in(dir);
            let closed = log
                .close()
                .and_then(|()| Ok(Candidate::downloaded(&path, &planned.entries)?));
            closed.map_err(failed(path))
        });
        // It reports the syncs of the files that it had to close.
        files
            .tend()
            .map_err(StageError::from)
            .map_err(failed(dir.path().to_owned()))?;
        closed.into_iter().collect()
    }
}

fn failed(path: PathBuf) -> impl FnOnce(StageError) -> PointError {
    |error| PointError::Download {
        path,
        reason: error.to_string(),
    }
}
