//! The old data directories, and the copies of each log in them.

use super::candidate::Candidate;
use super::{RecoverError, absolute, running};
use laminarmq_broker_node::disk::data_dir::{PartitionMeta, StoppedDir};
use laminarmq_replica::GroupId;
use std::path::{Path, PathBuf};

/// Opens and locks the old directories. `new` is the one to be written.
pub(super) fn open(directories: &[PathBuf], new: &Path) -> Result<Vec<StoppedDir>, RecoverError> {
    let new_path = absolute(new);
    let mut dirs: Vec<StoppedDir> = Vec::new();
    for path in directories {
        let same = dirs
            .iter()
            .find(|dir| absolute(&dir.root) == absolute(path));
        if let Some(same) = same {
            return Err(RecoverError::Twice {
                first: same.root.clone(),
                second: path.clone(),
            });
        }
        if new_path.starts_with(absolute(path)) {
            return Err(RecoverError::Inside {
                new: new.to_owned(),
                old: path.clone(),
            });
        }
        let dir = StoppedDir::open(path).map_err(running)?;
        if let Some(first) = dirs.first()
            && first.meta.cluster_id != dir.meta.cluster_id
        {
            return Err(RecoverError::OtherCluster {
                first: first.root.clone(),
                first_id: first.meta.cluster_id.clone(),
                second: dir.root,
                second_id: dir.meta.cluster_id,
            });
        }
        if let Some(first) = dirs.iter().find(|first| has_other_topics(first, &dir)) {
            return Err(RecoverError::OtherHistory {
                first: first.root.clone(),
                second: dir.root,
            });
        }
        dirs.push(dir);
    }
    Ok(dirs)
}

/// Whether a partition of both directories belongs to different topics. Group ids are never reused in a cluster.
fn has_other_topics(first: &StoppedDir, second: &StoppedDir) -> bool {
    second.partitions.iter().any(|(group, seconds)| {
        let firsts = first.partitions.get(group).into_iter().flatten();
        let firsts = firsts.filter(|found| found.is_current);
        let mut pairs = firsts.flat_map(|first| seconds.iter().map(move |second| (first, second)));
        pairs
            .any(|(first, second)| second.is_current && !first.meta.is_same_partition(&second.meta))
    })
}

/// Remarks about the files that all logs of a directory share.
pub(super) fn damaged_files(dir: &StoppedDir) -> impl Iterator<Item = String> {
    let root = dir.root.display();
    let states = dir
        .states_error
        .as_ref()
        .map(|error| format!("{root}: {error}; its logs are used without it"));
    let journal = dir
        .journal
        .corruption()
        .map(|error| format!("{root}: {error}; its logs may lack their latest records"));
    states.into_iter().chain(journal)
}

/// The copies of one log.
#[derive(Debug)]
pub(super) struct Copies {
    pub(super) logs: Vec<Candidate>,
    /// Why others cannot be used.
    pub(super) notes: Vec<String>,
}

impl Copies {
    /// Size of the largest log, in bytes.
    pub(super) fn largest(&self) -> u64 {
        let bytes = |log: &Candidate| log.segments.iter().map(|segment| segment.store_bytes).sum();
        self.logs.iter().map(bytes).max().unwrap_or(0)
    }
}

/// Finds the logs of a group in all directories.
pub(super) fn candidates(dirs: &[StoppedDir], topic_id: [u8; 16], group: GroupId) -> Copies {
    let mut found = Copies {
        logs: Vec::new(),
        notes: Vec::new(),
    };
    let wanted = PartitionMeta::new(topic_id, group.0, 0);
    for dir in dirs {
        let stored = dir.partitions.get(&group).into_iter().flatten();
        for stored in stored.filter(|stored| stored.meta.is_same_partition(&wanted)) {
            // The state belongs to the directory in use.
            let state = dir.states.get(&group).filter(|_| stored.is_current);
            let log = dir.journal.log_in(&stored.path);
            match log.and_then(|log| Candidate::read(&stored.path, log, state)) {
                Ok(log) => found.logs.extend(log),
                Err(error) => {
                    let path = stored.path.display();
                    found.notes.push(format!("{path}: {error}"));
                }
            }
        }
    }
    found
}
