//! Follows the schedules of queues between laminarmq clusters.
//!
//! - The target runs none before its promotion.
//! - It takes their positions from the headers of the copied jobs. Skipped times and deleted jobs have no headers, so a copy also
//!   has the position of the source, as the time since which it runs.
//! - A schedule that has moved away from the source is not paused in the target. One that has moved away from the target follows
//!   the source again on the way back, because its pause is a difference.

mod listing;
mod plan;

use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::{StreamExt, stream};
use laminarmq_client::clock;
use laminarmq_control::mirrors::{MirrorRequest, Phase, Remark};
use laminarmq_control::queues::schedules::Schedule;

use super::context::{Mirror, Role};
use super::hold::Hold;
use super::lanes::topics_by_name;
use super::limits::QUERIES_AT_ONCE;
use super::partition::MirroredTopic;
pub(super) use listing::{Key, Schedules, list, names_of};
use plan::Plan;
pub(super) use plan::{Pass, copy_of};

/// The mirrored queues, by name.
type Queues = BTreeMap<String, Rc<MirroredTopic>>;

pub(super) async fn follow(mirror: &Mirror, pass: Pass) -> Result<Vec<Remark>, Hold> {
    let topics = mirror.live_topics().into_iter();
    let queues = topics.filter(|topic| topic.is_queue);
    let mut queues = Queues::from_iter(queues.map(|topic| (topic.name.clone(), topic)));
    if queues.is_empty() {
        return Ok(Vec::new());
    }
    let is_mirrored = |queue: &str| queues.contains_key(queue);
    let Some(wanted) = list(&mirror.source, is_mirrored).await? else {
        return Ok(Vec::new());
    };
    let present = list(&mirror.target, is_mirrored).await?.unwrap_or_default();
    let plan = Plan::of(&wanted, &present, pass, clock::wall_ms());
    let mut remarks = Vec::from_iter(remark_on_hidden(&plan.hidden));
    if mirror.role == Role::Promoter {
        remarks.extend(remark_on_running(&wanted));
    }
    if !plan.changes.is_empty() {
        drop_lost(mirror, &mut queues).await?;
        remarks.extend(apply(mirror, &queues, plan.changes, pass).await?);
    }
    if remarks.is_empty() && !plan.waiting.is_empty() {
        return Err(Hold::Unavailable(format!(
            "no leader in the source reports the position of {}",
            names_of(&plan.waiting)
        )));
    }
    Ok(remarks)
}

fn remark_on_hidden(hidden: &[Key]) -> Option<Remark> {
    (!hidden.is_empty()).then(|| {
        Remark::problem(format!(
            "cannot copy {}: the user of the mirror needs the right to read their queues in both clusters",
            names_of(hidden)
        ))
    })
}

/// The promotion has stopped all schedules that it has found.
fn remark_on_running(of_source: &Schedules) -> Option<Remark> {
    let running = of_source
        .iter()
        .filter(|(_, described)| described.schedule.pause.is_none());
    let running = Vec::from_iter(running.map(|(key, _)| key));
    (!running.is_empty()).then(|| {
        Remark::problem(format!(
            "the source has started {} during the promotion",
            names_of(running)
        ))
    })
}

/// The source may have deleted or replaced a queue since the last search for topics. Its mirror then keeps its schedules.
async fn drop_lost(mirror: &Mirror, queues: &mut Queues) -> Result<(), Hold> {
    let source = &mirror.source.client;
    let cluster_id = source.cluster().await?.id.unwrap_or_default();
    let topics = topics_by_name(source).await?;
    queues.retain(|name, queue| {
        let id = topics.get(name).map(|topic| topic.id.0);
        Hold::of_identity(&queue.source, &cluster_id, id).is_none()
    });
    Ok(())
}

/// A change that the target rejects does not hold back the others. The remark names the first one.
async fn apply(
    mirror: &Mirror,
    queues: &Queues,
    changes: Vec<(Key, Option<Schedule>)>,
    pass: Pass,
) -> Result<Option<Remark>, Hold> {
    let node = &mirror.target.any_node().await?;
    let requests = changes.into_iter().filter_map(|(key, schedule)| {
        let queue = queues.get(&key.queue)?;
        let request = MirrorRequest::CopySchedule {
            topic_id: queue.target_id,
            source: match pass {
                Pass::Ordinary => queue.source.clone(),
                Pass::Last => queue.source.in_phase(Phase::Promoting),
            },
            name: key.name.clone(),
            schedule: schedule.map(Box::new),
        };
        Some(async move { (key, mirror.target.call::<()>(node, request, &[]).await) })
    });
    let mut results = stream::iter(requests).buffered(QUERIES_AT_ONCE);
    let mut problem = None;
    while let Some((key, result)) = results.next().await {
        let Err(hold) = result else {
            continue;
        };
        let text = format!("cannot copy the schedule {key}: {hold}");
        if hold.is_transient() {
            return Err(Hold::Unavailable(text));
        }
        problem.get_or_insert(Remark::problem(text));
    }
    Ok(problem)
}
