//! An operator who replaces jobs, as the broker does: a request prepares the replacement, and a batch completes it.

use laminarmq_kafka::batch::ProducerStamp;
use laminarmq_replica::Offset;
use laminarmq_shard::queues::Request;
use laminarmq_types::queues::JobAction;
use laminarmq_types::queues::replacement::producer_for_job;

use super::checker::Content;
use super::host::{Caller, Sender, Target};
use super::records::{encode_stamped, true_wall_ms};
use super::setup::DELAYED;
use crate::nodes::world::World;

impl World {
    pub(super) fn prepare_replacement(&mut self, target: Target) {
        let share = &self.queues.shares[target.share];
        let unfinished = share.checker.unfinished();
        if share.topic != DELAYED || unfinished.is_empty() {
            return;
        }
        let offset = self.random.pick(&unfinished);
        let request = Request::Job(Offset(offset), JobAction::PrepareReplacement);
        self.ask_share(target, request, Caller::Replacer(offset));
    }

    pub(super) fn send_replacement(&mut self, target: Target, old: u64) {
        self.counts.replacements += 1;
        let number = self.counts.replacements;
        let job = Content {
            value: format!("replacement {number}"),
            ..Content::default()
        };
        self.note(format_args!(
            "an operator replaces job {old} of g{} with {job:?}",
            target.group
        ));
        let checker = &mut self.queues.shares[target.share].checker;
        checker.replacement_requested(old, &job);
        let stamp = ProducerStamp {
            id: producer_for_job(old.cast_signed()),
            epoch: i16::try_from(number % (1 << 14)).expect("14 bits"),
            base_sequence: 0,
        };
        let batch = encode_stamped(&job, true_wall_ms(self.clock.now()), stamp);
        let share = target.share;
        self.append_to_queue(DELAYED, batch, Sender::Replacer { share, old, job });
    }
}
