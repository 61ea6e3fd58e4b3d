//! Stops the schedules of the source for a planned promotion. They would keep it busy, and later run in both clusters.
//!
//! A promotion that fails leaves them stopped, and says so. To resume one would replace its author, and drop the times that have
//! passed, for which the next attempt lets the target make a job.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_admin::queues;
use laminarmq_client::clock;
use laminarmq_control::mirrors::MirrorView;
use laminarmq_control::queues::schedules::{Pause, ScheduleAction, ScheduleChange};
use laminarmq_control::queues::{QueueAction, QueueError};
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use crate::mirrors::context::Mirror;
use crate::mirrors::hold::Hold;
use crate::mirrors::limits::{HAND_OVER_WAIT, QUERIES_AT_ONCE};
use crate::mirrors::nodes::patiently;
use crate::mirrors::schedules::{self, Key, Schedules, names_of};

const RESUME: &str =
    "if you abandon the promotion, run `laminarmq queue schedule resume QUEUE NAME` there";

/// The schedules that the source has in the queues of a promotion.
pub(super) struct HandOver(Schedules);

impl HandOver {
    pub(super) async fn read(mirror: &Mirror, views: &[MirrorView]) -> Result<Self, Hold> {
        let queues = views.iter().filter(|view| view.is_queue);
        let queues = BTreeSet::from_iter(queues.map(|view| view.topic.as_str()));
        if queues.is_empty() {
            return Ok(Self(Schedules::new()));
        }
        let is_promoted = |queue: &str| queues.contains(queue);
        let listed = patiently(async || schedules::list(&mirror.source, is_promoted).await).await?;
        Ok(Self(listed.unwrap_or_default()))
    }

    fn with_pause(&self, pause: Option<Pause>) -> Vec<&Key> {
        let all = self.0.iter();
        let matching = all.filter(|(_, described)| described.schedule.pause == pause);
        matching.map(|(key, _)| key).collect()
    }

    /// The queues that get jobs until the schedules are stopped.
    pub(super) fn busy_queues(&self) -> BTreeSet<&String> {
        let running = self.with_pause(None).into_iter();
        running.map(|key| &key.queue).collect()
    }

    /// Fails unless the user may stop the schedules. It changes nothing.
    pub(super) async fn check(&self, mirror: &Mirror) -> Result<(), Failure> {
        let running = self.with_pause(None).into_iter();
        let one_per_queue = BTreeMap::from_iter(running.map(|key| (&key.queue, key)));
        for (queue, key) in one_per_queue {
            let validation = ScheduleAction::Validate(Box::new(self.0[key].schedule.spec.clone()));
            let action = QueueAction::Schedule(key.name.clone(), validation);
            // Its other checks do not concern a pause.
            if let Err(QueueError::Denied(reason)) =
                queues::ask::<()>(&mirror.source.client, queue, action).await
            {
                return Err(Failure::failed(format_args!(
                    "cannot stop the schedules of `{queue}` in the source: {reason}"
                ))
                .hint("give this user the right to write to the queue; or let another user pause its schedules there, and \
                       resume them in the destination after the promotion"));
            }
        }
        Ok(())
    }

    pub(super) fn warning(&self) -> Option<String> {
        let running = self.with_pause(None);
        (!running.is_empty()).then(|| {
            format!(
                "the promotion stops {} in the source, and the destination takes over",
                names_of(running)
            )
        })
    }

    /// Stops those that run. Returns whether there were any.
    pub(super) async fn stop(&mut self, mirror: &Mirror) -> Result<bool, Failure> {
        let running = Vec::from_iter(self.with_pause(None).into_iter().cloned());
        if running.is_empty() {
            return Ok(false);
        }
        // This comes first, because the command may be killed at any time.
        output::note(format_args!(
            "stopping {} in the source; {RESUME}",
            names_of(&running)
        ));
        // A request that fails may have taken effect.
        for described in self.0.values_mut() {
            described.schedule.pause.get_or_insert(Pause::Moved);
        }
        let requests = stream::iter(&running).map(|key| stop_one(mirror, key));
        let stopped = requests.buffered(QUERIES_AT_ONCE).try_collect::<()>();
        stopped.await?;
        clock::pause(HAND_OVER_WAIT).await;
        Ok(true)
    }

    /// Adds the schedules that run in no cluster to the failure of a promotion that has not changed the phase.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let moved = self.with_pause(Some(Pause::Moved));
        if moved.is_empty() {
            return failure;
        }
        failure.also(format_args!(
            "a promotion has stopped {} in the source; {RESUME}",
            names_of(moved)
        ))
    }
}

async fn stop_one(mirror: &Mirror, key: &Key) -> Result<(), Failure> {
    let action = QueueAction::Schedule(key.name.clone(), ScheduleAction::HandOver);
    match queues::ask::<ScheduleChange>(&mirror.source.client, &key.queue, action).await {
        Ok(_) | Err(QueueError::UnknownSchedule) => Ok(()),
        Err(error) => Err(Failure::failed(format_args!(
            "cannot stop the schedule {key} in the source: {error}"
        ))
        .hint("run the same command again")),
    }
}
