//! Writes the data directories of the recovered cluster.

use super::candidate::Candidate;
use super::copy::{can_link, copy_log, create_empty_log, open_log, segment_file};
use super::paths::free_bytes;
use super::{Meter, OnProgress, RecoverError, RecoveryPlan};
use laminarmq::{Append, LogOptions, poll_ready};
use laminarmq_broker_node::base::parallel::in_parallel;
use laminarmq_broker_node::disk::authority_files::AuthorityFiles;
use laminarmq_broker_node::disk::data_dir::{
    Meta, Owner, PartitionMeta, PartitionName, UnfinishedDir,
};
use laminarmq_kafka::batch::NO_TIMESTAMP;
use laminarmq_metadata::TopicPartition;
use laminarmq_replica::{
    EntryKind, GroupState, LogIndex, LogStart, Membership, MembershipAt, Offset, RaftStateFile,
    ReplicaId, StateDir,
};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

/// Free space that must remain on the disk, in bytes.
pub(super) const SPACE_LEFT: u64 = 64 << 20;

/// Whether two directories are on the same file system.
fn shares_files(a: &Path, b: &Path) -> io::Result<bool> {
    Ok(fs::metadata(a)?.dev() == fs::metadata(b)?.dev())
}

/// A directory that is being written.
struct NewNode {
    node: NodeId,
    dir: UnfinishedDir,
    meta: Meta,
}

impl RecoveryPlan {
    /// Writes the new data directories. They cannot be used before all of them are complete; if this is interrupted, it can be
    /// repeated.
    ///
    /// # Errors
    ///
    /// After an error everything that was written is removed.
    pub fn write(&self, progress: OnProgress<'_>) -> Result<(), RecoverError> {
        let mut nodes = Vec::new();
        for (node, path) in self.target.directories() {
            let node = node.0;
            nodes.push(NewNode {
                node,
                dir: UnfinishedDir::create(&path)?,
                meta: Meta::new(&self.env, &self.owner_of(node)),
            });
        }
        if let Err(error) = self.fill(&nodes, progress) {
            for node in nodes {
                if self.security.is_some() {
                    let _ = fs::remove_dir_all(AuthorityFiles::of(node.dir.root()).directory());
                }
                if let Err(error) = node.dir.discard() {
                    tracing::warn!(%error, "cannot remove the unfinished data directory");
                }
            }
            return Err(error);
        }
        let ids = nodes.iter().filter_map(|new| {
            let id = new.meta.directory_id.clone()?;
            Some((new.node.get(), id))
        });
        let ids: BTreeMap<i32, String> = ids.collect();
        let failed = |error| RecoverError::io("change the owner of", &self.target.directory, error);
        for new in &nodes {
            self.owner.apply(new.dir.root()).map_err(failed)?;
        }
        self.owner.give(&self.target.directory).map_err(failed)?;
        for mut new in nodes {
            new.meta.directories = ids.clone();
            new.meta.directories.remove(&new.node.get());
            let path = new.dir.root().to_owned();
            new.dir.finish(&self.env, &new.meta, self.last_schema_id)?;
            self.owner.give_files(&path).map_err(failed)?;
        }
        Ok(())
    }

    fn owner_of(&self, node: NodeId) -> Owner {
        Owner {
            node,
            cluster_id: (!self.target.nodes.is_empty()).then(|| self.cluster_id.clone()),
        }
    }

    fn fill(&self, nodes: &[NewNode], progress: OnProgress<'_>) -> Result<(), RecoverError> {
        let stored = self.logs.iter().flatten().flat_map(|log| &log.segments);
        let meter = Meter::new(stored.map(|segment| segment.store_bytes).sum(), progress);
        self.check_space()?;
        if let Some(security) = &self.security {
            nodes
                .iter()
                .try_for_each(|new| security.write(new.dir.root()))?;
        }
        if self.knows_http_api {
            nodes.iter().try_for_each(|new| new.dir.mark_http_api())?;
        }
        let all: Vec<usize> = (0..self.partitions.len()).collect();
        let written = in_parallel(&all, |number| self.write_partition(*number, nodes, &meter));
        let mut states: BTreeMap<NodeId, Vec<GroupState>> = BTreeMap::new();
        for written in written {
            for (node, state) in written? {
                states.entry(node).or_default().push(state);
            }
        }
        for new in nodes {
            let mut states = states.remove(&new.node).unwrap_or_default();
            states.push(self.write_metadata(new)?);
            let root = new.dir.root();
            let failed = |reason: String| RecoverError::Write {
                path: root.to_owned(),
                reason,
            };
            let file = RaftStateFile::open(StateDir::new(root));
            let mut file = file.map_err(|error| failed(error.to_string()))?;
            file.save(states)
                .map_err(|error| failed(error.to_string()))?;
        }
        Ok(())
    }

    /// Checks that the copies will fit on the disk.
    fn check_space(&self) -> Result<(), RecoverError> {
        let path = &self.target.directory;
        let failed = |error| RecoverError::io("look at", path, error);
        let free = free_bytes(path)?;
        let mut needed = SPACE_LEFT;
        for (log, planned) in self.logs.iter().zip(&self.partitions) {
            let Some(log) = log else { continue };
            let is_near = shares_files(&log.path, path).map_err(failed)?;
            let copies = planned.nodes.len() as u64;
            for segment in &log.segments {
                let store = log.path.join(segment_file(segment.base_index, "log"));
                let links = is_near && can_link(&store, self.owner).unwrap_or(false);
                needed += match (log.can_share(segment), links) {
                    (true, true) => 0,
                    (true, false) => segment.store_bytes,
                    (false, _) => segment.store_bytes * copies,
                };
            }
        }
        if needed > free {
            return Err(RecoverError::Space {
                path: path.clone(),
                needed,
                free,
            });
        }
        Ok(())
    }

    /// Writes the replicas of a partition, and returns their Raft states.
    fn write_partition(
        &self,
        number: usize,
        nodes: &[NewNode],
        meter: &Meter<'_>,
    ) -> Result<Vec<(NodeId, GroupState)>, RecoverError> {
        let planned = &self.partitions[number];
        let topic = self.metadata.topic(&planned.topic);
        let topic = topic.expect("the plan has the topics of the metadata");
        let placed = &topic.partitions[planned.partition as usize];
        let name = PartitionName::new(&planned.topic, planned.partition);
        let mut states = Vec::new();
        let mut from = self.logs[number].clone();
        for new in nodes.iter().filter(|new| placed.is_on(new.node)) {
            let replica = new.node.first_replica();
            let meta = PartitionMeta::new(topic.id.0, placed.group.0, replica.get());
            let path = new.dir.create_partition(&name, &meta)?;
            let mut state = self.state(placed, replica, from.as_ref());
            if self.appended[number].iter().any(|it| it.kind.has_offsets()) {
                // A gap follows a committed log. If a leader committed it, rates would count it as new records.
                state.commit.0 += self.appended[number].len() as u64;
            }
            states.push((new.node, state));
            let Some(log) = &from else {
                create_empty_log(&path)?;
                continue;
            };
            let values = Vec::from_iter(self.appended[number].iter().map(|it| [&it.value[..]]));
            let last = self.appended[number]
                .iter()
                .zip(&values)
                .map(|(it, value)| self.entry(it.kind, it.offset, value))
                .collect();
            copy_log(log, &path, last, self.owner, meter)?;
            // The other replicas share the files of the first one, which may be the only one on this file system.
            from = Some(log.copied_to(&path).map_err(|error| RecoverError::Read {
                path: path.clone(),
                reason: error.to_string(),
            })?);
        }
        Ok(states)
    }

    fn state(
        &self,
        partition: &TopicPartition,
        replica: ReplicaId,
        log: Option<&Candidate>,
    ) -> GroupState {
        let members = partition.members.members.clone();
        let new = GroupState {
            // Also without a log: clients ignore leaders with a lower term than the last known one.
            term: self.term,
            ..GroupState::first(partition.group, replica, members.clone())
        };
        let Some(log) = log else { return new };
        let last = log.end - 1;
        GroupState {
            // The rest is committed by the first leader, and then applied: it may contain a deletion of records.
            commit: LogIndex(log.commit.clamp(log.start.index.get() - 1, last)),
            membership: MembershipAt {
                // Earlier changes concern replicas of the old cluster.
                index: LogIndex(last),
                members,
            },
            start: log.start,
            ..new
        }
    }

    /// Writes the log of the metadata group.
    fn write_metadata(&self, new: &NewNode) -> Result<GroupState, RecoverError> {
        let replica = new.node.first_replica();
        let meta = PartitionMeta::metadata(replica.get());
        let path = new
            .dir
            .create_partition(&PartitionName::metadata(), &meta)?;
        let written = self.write_commands(&path);
        written.map_err(|reason| RecoverError::Write { path, reason })?;
        let replicas = self.target.node_ids();
        let replicas = replicas.iter().map(|node| node.first_replica());
        Ok(GroupState {
            term: self.term,
            commit: LogIndex(self.metadata.commands.len() as u64),
            start: LogStart::default(),
            ..GroupState::first(METADATA_GROUP, replica, Membership::of_voters(replicas))
        })
    }

    /// An entry of the first term of the new cluster.
    fn entry<'a>(&self, kind: EntryKind, offset: Offset, value: &'a [&'a [u8]]) -> Append<'a> {
        Append {
            term: self.term.get(),
            kind: kind.as_u8(),
            key: offset.get(),
            timestamp: NO_TIMESTAMP,
            value,
            ..Append::default()
        }
    }

    fn write_commands(&self, path: &Path) -> Result<(), String> {
        let options = LogOptions {
            initial_index: 1,
            ..LogOptions::default()
        };
        let mut log = open_log(path, options).map_err(|error| error.to_string())?;
        for command in &self.metadata.commands {
            poll_ready(log.append(self.entry(EntryKind::Command, Offset(0), &[command])))
                .map_err(|error| error.to_string())?;
        }
        poll_ready(log.close()).map_err(|error| error.to_string())
    }
}
