//! What a runner does after a change of the metadata, while no schedule is due.

use super::authors::is_denied;
use super::changes::{catch_up, change};
use super::leader::Home;
use crate::queues::leaders::concurrently;
use laminarmq_replica::queues::{IdHash, PositionChange};
use laminarmq_types::queues::schedules::{Pause, Schedule, key_of};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns whether all are paused. Those of a mirror follow their source.
pub(super) async fn pause_denied(home: Home<'_>) -> bool {
    let Home { node, image, queue } = home;
    let of_queue = image.schedules().of(queue.topic.id).into_iter();
    let denied = (of_queue.flat_map(|all| all.iter()))
        .filter(|(_, schedule)| is_denied(node, image, home.name(), schedule));
    let names = Vec::from_iter(denied.map(|(name, _)| name));
    if names.is_empty() || queue.settings.is_mirror() {
        return true;
    }
    let decide = |present: Option<&Schedule>| {
        let mut schedule = present.cloned();
        if let Some(schedule) = &mut schedule
            && is_denied(node, &node.image(), home.name(), schedule)
        {
            schedule.pause = Some(Pause::Denied);
        }
        Ok(schedule)
    };
    let changes = names
        .iter()
        .map(|name| change(node, queue.topic.id, name, decide));
    let results = concurrently(changes.collect()).await;
    results.iter().all(Result::is_ok)
}

/// The keys of the positions whose schedules the metadata lacks. `None`: they cannot be read now.
async fn find_orphans(home: Home<'_>) -> Option<BTreeSet<IdHash>> {
    let drop_known = |keys: &mut BTreeSet<_>| {
        let image = home.node.image();
        let of_queue = image.schedules().of(home.queue.topic.id).into_iter();
        for (name, _) in of_queue.flat_map(|all| all.iter()) {
            keys.remove(&key_of(name));
        }
    };
    let mut keys = BTreeSet::from_iter(home.keys().await.ok()?);
    drop_known(&mut keys);
    if !keys.is_empty() {
        // An earlier leader may have known a schedule that this node does not know yet.
        catch_up(home.node).await.ok()?;
        drop_known(&mut keys);
    }
    Some(keys)
}

/// Removes the positions of these deleted schedules, or else of all. `None`: some may be left.
pub(super) async fn remove_orphans(
    home: Home<'_>,
    deleted: Option<&BTreeSet<Arc<str>>>,
) -> Option<()> {
    let is_gone = |name: &&Arc<str>| {
        home.image
            .schedules()
            .get(home.queue.topic.id, name)
            .is_none()
    };
    let keys = match deleted {
        Some(names) => names
            .iter()
            .filter(is_gone)
            .map(|name| key_of(name))
            .collect(),
        None => find_orphans(home).await?,
    };
    let statuses = home.read(keys.iter().copied().collect()).await.ok()?;
    let removals = (keys.into_iter().zip(statuses)).map(|(key, status)| PositionChange {
        key,
        expected: status.position,
        new: None,
    });
    home.make_moves(
        removals
            .filter(|removal| removal.expected.is_some())
            .collect(),
    )
    .await
    .ok()
}
