//! The flags with which a move goes on without something that belongs to its topic.

use clap::Args;
use laminarmq_control::topic_parts::TopicPart;

#[derive(Debug, Clone, Default, Args)]
pub(crate) struct PartArgs {
    /// Leave out these parts of the topic: configs, schemas, queue-settings, dead-letters, schedules or due-times
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    pub(crate) without: Vec<TopicPart>,
}

impl PartArgs {
    pub(crate) fn has(&self, part: TopicPart) -> bool {
        !self.without.contains(&part)
    }

    /// For the dead letters of a queue, whose target has the configs and the settings that its own queue needs.
    pub(crate) fn of_dead_letters(&self) -> Self {
        let is_left_out = |part: &TopicPart| *part != TopicPart::Schemas || !self.has(*part);
        Self {
            without: TopicPart::ALL.into_iter().filter(is_left_out).collect(),
        }
    }
}

/// The flags of the commands that read a topic in order to move it.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct LossArgs {
    /// Continue although the topic has deleted records or tombstones that no earlier run has read
    #[arg(long)]
    pub(super) accept_gaps: bool,
    /// Replace the bytes in names of headers that are not UTF-8 with U+FFFD
    #[arg(long)]
    pub(super) replace_invalid_headers: bool,
}
