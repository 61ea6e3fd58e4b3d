//! Says why a job waits, or how it has ended.

use super::local::LocalGroup;
use laminarmq_control::queues::{Ending, Explanation, JobId, JobState, Wait};
use laminarmq_replica::Offset;
use laminarmq_replica::queues::Fate;
use laminarmq_shard::queues::Standing;

fn job_at(partition: i32, offset: Offset) -> JobId {
    JobId {
        partition,
        offset: offset.get().cast_signed(),
    }
}

fn ending(fate: Fate) -> Ending {
    match fate {
        Fate::Accepted => Ending::Accepted,
        Fate::Cancelled => Ending::Cancelled,
        Fate::Dead { partition, letter } => Ending::Dead(job_at(partition.cast_signed(), letter)),
    }
}

pub(super) fn explain(
    group: &LocalGroup<'_>,
    partition: i32,
    state: JobState,
    standing: Standing,
) -> Explanation {
    let mut explanation = Explanation::default();
    match standing {
        Standing::Finished(fate) => explanation.ending = fate.map(ending),
        Standing::Held { until_ms } => explanation.held_until_ms = Some(until_ms),
        Standing::Failed => {}
        Standing::Waiting {
            is_in_transaction,
            earlier_with_key,
            held,
            has_credit,
            ahead,
        } => {
            let policy = group.node.image().share_policy(group.topic, &group.name);
            let now_ms = group.node.time.for_queues().wall_ms;
            let settings = &group.topic.settings;
            let until_ms = policy.end_of_pause(now_ms);
            let waits = &mut explanation.waits;
            waits.extend(settings.is_mirror().then_some(Wait::Mirror));
            waits.extend((policy.is_paused_at(now_ms)).then_some(Wait::Pause { until_ms }));
            waits.extend(is_in_transaction.then_some(Wait::Transaction));
            if let Some(earlier) = earlier_with_key {
                let job = job_at(partition, earlier);
                waits.push(Wait::Key { job });
            } else if state == JobState::Ready {
                let rate = settings.queue.rate;
                let is_paced = rate.is_limit() && (!has_credit || ahead > 0);
                waits.extend(
                    (held >= policy.held_max).then_some(Wait::HeldLimit { held: held as u64 }),
                );
                waits.extend(is_paced.then_some(Wait::Rate { rate }));
                waits.extend((ahead > 0).then_some(Wait::Backlog { jobs: ahead }));
                waits.extend(waits.is_empty().then_some(Wait::Worker));
            }
        }
    }
    explanation
}
