//! Periodic work. The [supervisor](crate::base::supervisor) cancels a task when the node stops.

pub(crate) mod backup;
pub(crate) mod balancer;
pub(crate) mod certificates;
pub(crate) mod clock_checks;
pub(crate) mod compaction;
pub(crate) mod errands;
pub(crate) mod features;
pub(crate) mod free_space;
pub(crate) mod preferred_leaders;
pub(crate) mod producers;
pub(crate) mod queues;
pub(crate) mod restores;
pub(crate) mod retention;
pub(crate) mod scrub;
pub(crate) mod watchdog;
