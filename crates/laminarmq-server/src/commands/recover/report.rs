//! The warnings and the JSON of a recovery, from directories or from a point.

use std::collections::BTreeSet;

use laminarmq_broker::{RecoveredPartition, RecoveryPlan, RecoveryTarget};
use laminarmq_text::output::{self, Harmless};
use serde_json::{Value, json};

/// Maximum number of remarks that are printed about single partitions.
const NOTES_MAX: usize = 50;

pub(super) struct Report<'a> {
    pub(super) partitions: &'a [RecoveredPartition],
    pub(super) notes: &'a [String],
    pub(super) security_flags: Option<&'a str>,
    pub(super) cluster_id: Option<&'a str>,
}

impl<'a> Report<'a> {
    pub(super) fn of(plan: &'a RecoveryPlan) -> Self {
        Self {
            partitions: plan.partitions(),
            notes: plan.notes(),
            security_flags: plan.security_flags(),
            cluster_id: Some(plan.cluster_id()),
        }
    }

    /// Prints the warnings that are not among the `known` ones, and adds them there.
    pub(super) fn warn(&self, known: &mut BTreeSet<String>) {
        for note in self.notes.iter().filter(|it| known.insert((*it).clone())) {
            output::warn(Harmless::Decided, note);
        }
        let noted = self.partitions.iter().flat_map(|partition| {
            let name = format!("{}/{}", partition.topic, partition.partition);
            partition
                .notes
                .iter()
                .map(move |note| format!("{name}: {note}"))
        });
        let noted: Vec<_> = noted.filter(|it| known.insert(it.clone())).collect();
        for note in noted.iter().take(NOTES_MAX) {
            output::warn(Harmless::Decided, note);
        }
        if noted.len() > NOTES_MAX {
            let more = noted.len() - NOTES_MAX;
            output::warn(
                Harmless::Decided,
                format_args!("{more} more warnings; --json shows all"),
            );
        }
    }

    pub(super) fn json(&self, target: &RecoveryTarget, written: bool) -> Value {
        let partitions = self.partitions.iter().map(|partition| {
            json!({
                "topic": partition.topic,
                "partition": partition.partition,
                "nodes": partition.nodes,
                "start_offset": partition.start_offset,
                "end_offset": partition.end_offset,
                "from": partition.source,
                "notes": partition.notes,
            })
        });
        let directories = target.directories();
        let directories = directories
            .iter()
            .map(|(node, path)| json!({ "node": node.get(), "data_dir": path }));
        let cluster = self.cluster_id.filter(|_| !target.nodes.is_empty());
        json!({
            "recovered": written,
            "cluster_id": cluster,
            "security_flags": self.security_flags,
            "directories": directories.collect::<Vec<_>>(),
            "partitions": partitions.collect::<Vec<_>>(),
            "notes": self.notes,
        })
    }
}
