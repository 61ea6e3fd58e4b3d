//! Recovery of a cluster from the data directories that are left, after the loss of a majority of its nodes or from backups.
//!
//! - The old directories are locked and never changed.
//! - Of each partition one log is continued, see `candidate`. It has every entry that any directory knows as committed.
//! - The result is a new cluster with its own id, of one or several nodes. All replicas of a partition start with the same log,
//!   as after a clean shutdown, so they need no special treatment when they start.
//! - Nodes and directories of the old cluster are rejected by the new one, because its id differs. So a lost majority that
//!   returns cannot replace newer entries.
//! - Terms and producer ids start far above all known ones: those of the lost nodes do not occur again.
//! - Transactional producers are fenced, and their open transactions are aborted.
//! - Groups that are ahead of a partition are lowered to its end. Members with the consumer protocol join again.
//!
//! [`RecoveryPlan::prepare`] reads, [`RecoveryPlan::write`] writes the new directories. [`PointRecovery`] makes such a plan from a
//! continuous backup.
//!
//! This crate is internal: its interface may change in any release, except for the items that `laminarmq-broker` exports.

mod candidate;
mod coordinators;
mod copy;
mod error;
mod paths;
mod point;
mod progress;
mod security;
mod sources;
mod write;

pub use error::RecoverError;
use laminarmq_types::restore::term_after;
use paths::{absolute, running};
pub use point::{OffsetGap, PointError, PointRecovery, PointRequest};
use progress::Meter;
pub use progress::{OnProgress, RecoveryProgress};

use candidate::{Candidate, Choice, choose};
use copy::Ownership;
use laminarmq::OpenError;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::node_id::NodeId;
use laminarmq_broker_node::base::parallel::in_parallel;
use laminarmq_broker_node::disk::data_dir::{StoppedDir, UnfinishedDir, recovered_cluster_id};
use laminarmq_metadata::topics::{TopicDefaults, TopicSettings};
use laminarmq_metadata::{NewMetadata, RecoveredMetadata, Topic};
use laminarmq_replica::{FinalEntry, GroupId, Term};
use laminarmq_types::ids::{self, METADATA_GROUP};
use security::Inherited;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The new directories.
#[derive(Debug, Clone)]
pub struct RecoveryTarget {
    /// The new data directory. For a cluster, it gets one subdirectory per node.
    pub directory: PathBuf,
    /// The nodes of the new cluster. Empty: a single node without a cluster.
    pub nodes: Vec<NodeId>,
}

/// A partition of the recovered cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveredPartition {
    /// Name of the topic.
    pub topic: String,
    /// Number of the partition.
    pub partition: u32,
    /// The nodes that get a replica.
    pub nodes: Vec<i32>,
    /// The data directory that has the log; `None`: no directory has it, so the partition is empty.
    pub source: Option<PathBuf>,
    /// First offset.
    pub start_offset: u64,
    /// One past the last offset.
    pub end_offset: u64,
    /// Remarks for the operator: corrupt, diverged or missing copies.
    pub notes: Vec<String>,
}

/// The planned recovery. The old directories stay locked while it exists.
#[derive(Debug)]
pub struct RecoveryPlan {
    target: RecoveryTarget,
    env: Env,
    cluster_id: String,
    /// Keeps them locked.
    _dirs: Vec<StoppedDir>,
    knows_http_api: bool,
    /// The new nodes assign only higher ones.
    last_schema_id: Option<u32>,
    metadata: NewMetadata,
    partitions: Vec<RecoveredPartition>,
    /// The chosen logs, in the order of `partitions`.
    logs: Vec<Option<Candidate>>,
    notes: Vec<String>,
    term: Term,
    owner: Ownership,
    security: Option<Inherited>,
    /// The entries that end each log, in the order of `partitions`.
    appended: Vec<Vec<FinalEntry>>,
}

impl RecoveryPlan {
    /// Reads the old directories and chooses the log of each partition. Changes nothing.
    ///
    /// # Errors
    ///
    /// See [`RecoverError`]. A partition that cannot be read is no error, but has a note.
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    pub fn prepare(
        directories: &[PathBuf],
        target: RecoveryTarget,
        env: Env,
        progress: OnProgress<'_>,
    ) -> Result<Self, RecoverError> {
        let dirs = sources::open(directories, &target.directory)?;
        target.check_unused()?;
        let owner = Ownership::for_new(&target.directory, &dirs[0].root)?;
        let mut notes: Vec<_> = dirs.iter().flat_map(sources::damaged_files).collect();
        let (metadata, remarks) = read_metadata(&dirs)?;
        notes.extend(remarks);
        notes.extend(unknown_partitions(&dirs, &metadata));

        let old: Vec<_> = metadata.topics().cloned().collect();
        let jobs: Vec<(&Topic, u32)> = old
            .iter()
            .flat_map(|topic| (0..).zip(&topic.partitions).map(|(n, _)| (&**topic, n)))
            .collect();
        let found = in_parallel(&jobs, |(topic, partition)| {
            let group = topic.partitions[*partition as usize].group;
            sources::candidates(&dirs, topic.id.0, group)
        });
        let sizes = found.iter().map(|found| found.largest());
        let meter = Meter::new(sizes.sum(), progress);
        let chosen = in_parallel(&found, |found| {
            let choice = choose(found.logs.clone(), &meter);
            let end = choice.as_ref().map(|choice| choice.log.end_offset());
            (choice, end)
        });
        notes.extend(tier_note(&metadata));

        let nodes = target.node_ids();
        let mut metadata = metadata.renew(&nodes);
        let term = dirs.iter().flat_map(|dir| dir.states.values());
        let mut term = term.map(|state| state.term).max().unwrap_or_default();
        let mut partitions = Vec::new();
        let mut logs = Vec::new();
        for (((topic, partition), found), (choice, end)) in jobs.iter().zip(found).zip(chosen) {
            let mut planned = RecoveredPartition {
                notes: found.notes,
                ..RecoveredPartition::empty(&metadata, &topic.name, *partition)
            };
            match (choice, end) {
                (Some(Choice { log, notes }), Some(end)) => {
                    planned.notes.extend(notes);
                    let unreadable = |error: OpenError| RecoverError::Read {
                        path: log.path.clone(),
                        reason: error.to_string(),
                    };
                    let end = end.map_err(unreadable)?;
                    let start = if is_tiered(topic) {
                        log.readable_start().map_err(unreadable)?
                    } else {
                        log.start.offset
                    };
                    let source = dirs.iter().find(|dir| log.path.starts_with(&dir.root));
                    planned.source = source.map(|dir| dir.root.clone());
                    (planned.start_offset, planned.end_offset) = (start.0, end.0);
                    term = term.max(log.last_term());
                    logs.push(Some(log));
                }
                _ => {
                    let note = "none of the directories has its records: it starts empty";
                    planned.notes.push(note.to_owned());
                    logs.push(None);
                }
            }
            partitions.push(planned);
        }
        metadata.set_last_indexes(
            logs.iter()
                .map(|log| log.as_ref().map_or(0, |log| log.end - 1)),
        );
        let now_ms = env.now_ms();
        Ok(Self {
            appended: coordinators::reconcile(&metadata, &mut partitions, &logs, None, now_ms)?,
            security: Inherited::read(&dirs, metadata.security(), &mut notes)?,
            cluster_id: recovered_cluster_id(&dirs[0].meta.cluster_id, &env),
            target,
            env,
            knows_http_api: dirs.iter().any(StoppedDir::knows_http_api),
            last_schema_id: None,
            _dirs: dirs,
            metadata,
            partitions,
            logs,
            notes,
            term: term_after(term, now_ms),
            owner,
        })
    }

    /// The partitions, ordered by topic.
    #[must_use]
    pub fn partitions(&self) -> &[RecoveredPartition] {
        &self.partitions
    }

    /// Remarks for the operator that concern no single partition.
    #[must_use]
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// The flags of `serve` with which the old cluster was secured, if it was. The new nodes need them too.
    #[must_use]
    pub fn security_flags(&self) -> Option<&str> {
        self.security.as_ref().map(|it| it.marker.flags.as_str())
    }

    /// Id of the new cluster. Its nodes must be configured with it.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }
}

impl RecoveredPartition {
    fn empty(metadata: &NewMetadata, topic: &str, partition: u32) -> Self {
        let placed = metadata.topic(topic).expect("it was created again");
        let nodes = &placed.partitions[partition as usize].nodes;
        Self {
            topic: topic.to_owned(),
            partition,
            nodes: nodes
                .iter()
                .filter_map(|node| i32::try_from(*node).ok())
                .collect(),
            source: None,
            start_offset: 0,
            end_offset: 0,
            notes: Vec::new(),
        }
    }
}

impl RecoveryTarget {
    fn check_unused(&self) -> Result<(), RecoverError> {
        UnfinishedDir::check_no_data(&self.directory)?;
        for (_, directory) in self.directories() {
            UnfinishedDir::check(&directory)?;
        }
        Ok(())
    }

    fn node_ids(&self) -> Vec<ids::NodeId> {
        if self.nodes.is_empty() {
            vec![ids::NodeId::ALONE]
        } else {
            self.nodes.iter().map(|node| node.0).collect()
        }
    }

    /// The data directory of each node.
    #[must_use]
    pub fn directories(&self) -> Vec<(NodeId, PathBuf)> {
        if self.nodes.is_empty() {
            return vec![(NodeId::ALONE, self.directory.clone())];
        }
        let directory = |node: &NodeId| (*node, self.directory.join(format!("node-{node}")));
        self.nodes.iter().map(directory).collect()
    }
}

/// Reads the cluster metadata from the best copy of its log.
fn read_metadata(dirs: &[StoppedDir]) -> Result<(RecoveredMetadata, Vec<String>), RecoverError> {
    let found = sources::candidates(dirs, [0; 16], METADATA_GROUP);
    let mut notes = found.notes;
    let Some(Choice { log, notes: more }) = choose(found.logs, &Meter::new(0, &|_| {})) else {
        return Err(RecoverError::NoMetadata { notes });
    };
    notes.extend(more);
    let unreadable = |reason: String| RecoverError::Read {
        path: log.path.clone(),
        reason,
    };
    let mut metadata = RecoveredMetadata::new(log.start.index);
    log.for_each_command(|index, command| {
        metadata
            .apply(index, command)
            .map_err(|reason| RecoverError::Metadata {
                path: log.path.clone(),
                index: index.get(),
                reason,
            })
    })?;
    if !metadata.is_complete() {
        return Err(unreadable("its first commands were deleted, and it has no complete checkpoint: add the directory of another node".to_owned()));
    }
    Ok((metadata, notes))
}

fn is_tiered(topic: &Topic) -> bool {
    TopicSettings::resolve(&topic.settings, TopicDefaults::default())
        .is_ok_and(|settings| settings.tiering.is_enabled)
}

/// The logs keep their tiers, but only the first round of the new backup marks those as borrowed.
fn tier_note(metadata: &RecoveredMetadata) -> Option<String> {
    let location = metadata.backup_location();
    let has_tiers = !location.is_empty() && metadata.topics().any(|topic| is_tiered(topic));
    has_tiers.then(|| {
        format!(
            "the older records of tiered topics are only in {location}: start the new nodes with that --backup and its key, and \
             delete nothing there until they have written a point"
        )
    })
}

/// Names the partition directories that belong to no topic, although no topic of theirs was deleted.
fn unknown_partitions(dirs: &[StoppedDir], metadata: &RecoveredMetadata) -> Vec<String> {
    let topics = metadata.topics().flat_map(|topic| &topic.partitions);
    let known: BTreeSet<GroupId> = topics.map(|partition| partition.group).collect();
    let all = dirs.iter().flat_map(|dir| &dir.partitions);
    let unknown = all.filter(|(group, _)| {
        **group != METADATA_GROUP && !known.contains(group) && !metadata.was_deleted(**group)
    });
    unknown
        .flat_map(|(_, stored)| stored)
        .map(|stored| {
            format!(
                "{} is not recovered: the cluster metadata has no such partition",
                stored.path.display()
            )
        })
        .collect()
}
