//! Makes the data directory of a single node from a point, as `cluster recover` does. But it lowers no group: none may be ahead.

use std::collections::BTreeMap;
use std::error::Error;

use laminarmq::{Append, Log, LogOptions, poll_ready};
use laminarmq_backup::{BackupError, Catalog, Download, Entry, History, HistoryId, Point};
use laminarmq_coordinator::{groups, transactions};
use laminarmq_kafka::Uuid;
use laminarmq_kafka::batch::NO_TIMESTAMP;
use laminarmq_metadata::{LocalReplicas, RecoveredMetadata};
use laminarmq_replica::{
    EntryKind, FLAG_ROLL, GroupId, GroupState, LogIndex, LogStart, Membership, RaftStateFile, Term,
};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::restore::{ORIGIN_MS, term_after};
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};

use crate::corruption::Marks;
use crate::nodes::directory::{Directory, PartitionDirectory};
use crate::nodes::world::START_MS;

pub(super) type Logs = BTreeMap<GroupId, DownloadedLog>;

#[derive(Default)]
pub(super) struct DownloadedLog {
    start: LogStart,
    end: LogStart,
    pub(super) entries: Vec<Entry>,
}

struct NewDirectory<'a> {
    directory: &'a mut Directory,
    node: NodeId,
    term: Term,
    states: Vec<GroupState>,
}

pub(super) async fn download(
    history: &History,
    point: &Point,
    memory: usize,
) -> Result<Logs, BackupError> {
    let mut logs = Logs::new();
    for (group, log) in &point.catalog.logs {
        logs.insert(
            *group,
            DownloadedLog {
                start: log.head.start,
                end: log.head.end,
                entries: Vec::new(),
            },
        );
    }
    let firsts = logs.keys().map(|group| (*group, LogIndex(0))).collect();
    let mut download = Download::new(history, point, &firsts, memory);
    while let Some((group, entries)) = download.next().await? {
        logs.entry(group).or_default().entries.extend(entries);
    }
    Ok(logs)
}

/// A cluster that borrows tiers begins with the `history` that has its mark.
pub(super) fn recover(
    catalog: &Catalog,
    history: Option<HistoryId>,
    mut logs: Logs,
    node: NodeId,
    directory: &mut Directory,
) -> Result<(), Box<dyn Error>> {
    let known = logs
        .values()
        .map(|it| it.end.prev_term)
        .max()
        .unwrap_or_default();
    let old = read_metadata(logs.get(&METADATA_GROUP).ok_or("it has no metadata")?)?;
    let topics = BTreeMap::from_iter(old.topics().map(|topic| {
        (
            topic.name.clone(),
            Vec::from_iter(topic.partitions.iter().map(|it| it.group)),
        )
    }));
    // The metadata may also have a topic that came and went during the cut.
    for (name, it) in &catalog.topics {
        if topics.get(name) != Some(&it.groups) {
            return Err(format!(
                "its catalog has {name} as {it:?}, but its metadata has {topics:?}"
            )
            .into());
        }
    }
    let location = old.backup_location().to_owned();
    let mut metadata = old.renew(&[node]);
    if let Some(history) = history {
        metadata.begin_history(history.0, location);
    }
    let mut new = NewDirectory {
        directory,
        node,
        term: term_after(known, ORIGIN_MS),
        states: Vec::new(),
    };
    for (name, old_groups) in &topics {
        let topic = metadata
            .topic(name)
            .ok_or("a topic was not created again")?;
        let commands = match name.as_str() {
            TRANSACTIONS_TOPIC => vec![transactions::recovered_command()],
            GROUPS_TOPIC => vec![groups::recovered_command(START_MS)],
            _ => Vec::new(),
        };
        for (old, placed) in old_groups.iter().zip(&topic.partitions) {
            new.write(
                topic.id,
                placed.group,
                &logs.remove(old).unwrap_or_default(),
                &commands,
            )?;
        }
    }
    metadata.set_last_indexes(new.states.iter().map(|it| it.commit.get()));
    new.write(
        Uuid([0; 16]),
        METADATA_GROUP,
        &DownloadedLog::default(),
        &metadata.commands,
    )?;
    Ok(RaftStateFile::open(new.directory.root.clone())?.save(new.states)?)
}

fn read_metadata(log: &DownloadedLog) -> Result<RecoveredMetadata, String> {
    let mut metadata = RecoveredMetadata::new(log.start.index);
    for Entry { record, .. } in &log.entries {
        if record.kind == EntryKind::Command.as_u8() {
            metadata.apply(LogIndex(record.index), &record.value)?;
        }
    }
    if !metadata.is_complete() {
        return Err("its metadata has no complete checkpoint".to_owned());
    }
    Ok(metadata)
}

impl NewDirectory<'_> {
    /// The commands follow the entries, and the first leader commits them.
    fn write(
        &mut self,
        topic: Uuid,
        group: GroupId,
        from: &DownloadedLog,
        commands: &[Vec<u8>],
    ) -> Result<(), Box<dyn Error>> {
        let disk = self.directory.root.another_log(None);
        let options = LogOptions {
            initial_index: from.start.index.get(),
            ..LocalReplicas::log_options()
        };
        let mut log = poll_ready(Log::open_with(disk.clone(), options))?;
        for record in from
            .entries
            .iter()
            .flat_map(|it| (0..it.count).map(|_| &it.record))
        {
            if record.flags & FLAG_ROLL != 0 {
                poll_ready(log.roll())?;
            }
            poll_ready(log.append(Append {
                term: record.term,
                kind: record.kind,
                flags: record.flags,
                key: record.key,
                timestamp: record.timestamp,
                value: &[&record.value],
            }))?;
        }
        let last = LogIndex(log.end_index() - 1);
        for command in commands {
            poll_ready(log.append(Append {
                term: self.term.get(),
                kind: EntryKind::Command.as_u8(),
                timestamp: NO_TIMESTAMP,
                value: &[command],
                ..Append::default()
            }))?;
        }
        poll_ready(log.close())?;
        let replica = self.node.first_replica();
        let mut state = GroupState {
            term: self.term,
            commit: last,
            start: from.start,
            ..GroupState::first(group, replica, Membership::of_voters([replica]))
        };
        // Earlier changes concern replicas of the old cluster.
        state.membership.index = last;
        self.states.push(state);
        let partition = PartitionDirectory {
            topic,
            replica,
            log: disk,
            marks: Marks::default(),
            promises: None,
        };
        self.directory.partitions.insert(group, partition);
        Ok(())
    }
}
