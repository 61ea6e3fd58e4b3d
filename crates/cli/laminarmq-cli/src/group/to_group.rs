//! `laminarmq group seek NEW --to-group OLD`: gives a group the committed offsets of another one in the same cluster.
//!
//! Offsets and their metadata are copied unchanged. Where the source has no offset, the target keeps its own.

use laminarmq_admin::{groups, positions};
use laminarmq_client::{AnnotatedOffsets, Client, ClientError, Committer, Coordinator, Missing};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{Out, human};

use super::seek::{self, Moves};
use super::{warn, warn_without_offset};
use crate::JsonArgs;
use crate::confirm::ConfirmArgs;

/// The offsets to copy.
pub(super) struct OffsetCopy<'a> {
    pub(super) from: &'a str,
    pub(super) to: &'a str,
    /// Empty: all topics in which `from` has offsets.
    pub(super) topics: &'a [String],
    /// Empty: all partitions.
    pub(super) partitions: &'a [i32],
    pub(super) confirm: ConfirmArgs,
    pub(super) json: JsonArgs,
}

/// Lists the offsets, asks, and commits those that it has listed.
pub(super) async fn copy_offsets(client: &Client, copy: &OffsetCopy<'_>) -> Result<(), Failure> {
    let OffsetCopy { from, to, json, .. } = *copy;
    if from == to {
        let what = format_args!("group `{to}` is both the source and the target");
        return Err(Failure::usage(what).hint("`laminarmq group seek NEW --to-group OLD`"));
    }
    let source = Coordinator::of(client, from);
    let target = Coordinator::of(client, to);
    let is_source_active = !source.describe().await?.members.is_empty();
    groups::check_resettable(&target)
        .await
        .map_err(seek::failure)?;
    let offsets = select(client, copy, source.committed_with_metadata(None).await?).await?;
    if is_source_active {
        warn(format_args!(
            "group `{from}` has members: offsets that they commit from now on are not copied"
        ));
    }
    let old = target.committed(None).await?;
    let mut rows = Vec::new();
    for (topic, partitions) in &offsets {
        for (partition, (offset, _)) in partitions {
            let before = old.get(topic).and_then(|old| old.get(partition));
            rows.push((topic, *partition, before.copied(), *offset));
        }
    }
    let count = human::plural(rows.len() as u64, "offset");
    let moves = Moves { group: to, rows };
    let mut plan = Page::default();
    plan.line(format_args!(
        "{count} to copy from group `{from}` to group `{to}`"
    ));
    plan.table(moves.table());
    let mut out = Out::stdout();
    let decision = copy
        .confirm
        .decide(&plan, "Set these offsets?", json, &mut out)?;
    if decision.applies() {
        target
            .commit_with_metadata(&Committer::Outsider, &offsets)
            .await?;
    }
    if json.json {
        let mut document = moves.json(decision.applies());
        document["from_group"] = from.into();
        out.json(&document)?;
    } else if decision.applies() {
        out.line(format_args!("moved group `{to}`"))?;
    }
    decision.finish("set the listed offsets", &mut out)
}

/// The offsets of the selected topics and partitions that exist.
async fn select(
    client: &Client,
    copy: &OffsetCopy<'_>,
    mut committed: AnnotatedOffsets,
) -> Result<AnnotatedOffsets, Failure> {
    let from = copy.from;
    let without_offsets = |which: &str| {
        let what = format_args!("group `{from}` has no offsets {which}");
        Failure::failed(what).hint(super::describe_hint(from))
    };
    if let Some(name) = copy.topics.iter().find(|it| !committed.contains_key(*it)) {
        return Err(without_offsets(&format!("in topic `{name}`")));
    }
    committed.retain(|name, _| copy.topics.is_empty() || copy.topics.contains(name));
    let mut selected = AnnotatedOffsets::new();
    for (name, mut offsets) in committed {
        let topic = match client.topic(&name, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) => {
                warn(format_args!(
                    "topic `{name}` does not exist any more: its offsets are not copied"
                ));
                continue;
            }
            reported => reported?,
        };
        let mut chosen = positions::choose(&topic, copy.partitions)?;
        offsets.retain(|partition, _| chosen.binary_search(partition).is_ok());
        chosen.retain(|partition| !offsets.contains_key(partition));
        warn_without_offset(from, &name, &chosen);
        if !offsets.is_empty() {
            selected.insert(name, offsets);
        }
    }
    if selected.is_empty() {
        return Err(without_offsets("to copy"));
    }
    Ok(selected)
}
