//! Reads the schedules of a cluster, with one request for each page of them.

use std::collections::BTreeMap;
use std::fmt;

use laminarmq_admin::queues;
use laminarmq_control::queues::schedules::ScheduleDescription;

use crate::mirrors::hold::Hold;
use crate::mirrors::names::named;
use crate::mirrors::nodes::Nodes;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::mirrors) struct Key {
    pub(in crate::mirrors) queue: String,
    pub(in crate::mirrors) name: String,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` of `{}`", self.name, self.queue)
    }
}

pub(in crate::mirrors) type Schedules = BTreeMap<Key, ScheduleDescription>;

/// Such as "the schedule `nightly` of `reports`".
pub(in crate::mirrors) fn names_of<'a>(keys: impl IntoIterator<Item = &'a Key>) -> String {
    let names = Vec::from_iter(keys.into_iter().map(Key::to_string));
    let plural = if names.len() == 1 { "" } else { "s" };
    format!("the schedule{plural} {}", named(&names, ", "))
}

/// Those of the selected queues. `None`: the cluster is one of Kafka.
pub(in crate::mirrors) async fn list(
    nodes: &Nodes,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Option<Schedules>, Hold> {
    if !nodes.is_laminarmq {
        return Ok(None);
    }
    let listed = queues::schedules::list(&nodes.client, None).await;
    let mut listed = listed.map_err(|error| Hold::of(error.to_string(), error.is_transient()))?;
    listed.retain(|described| is_selected(&described.queue));
    let with_key = |described: ScheduleDescription| {
        let key = Key {
            queue: described.queue.clone(),
            name: described.name.clone(),
        };
        (key, described)
    };
    Ok(Some(listed.into_iter().map(with_key).collect()))
}
