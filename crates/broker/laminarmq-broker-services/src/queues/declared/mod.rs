//! Declared queues, from any node, for the HTTP API and the command line. A queue is a topic and a share group of the same name,
//! and most requests need a right on both.

mod acknowledge;
mod choice;
mod control;
mod describe;
mod id_search;
mod lifecycle;
mod queue;
mod receipt;
mod receive;
mod recent_keys;
mod redrive;
mod replace;
mod resend;
mod single_jobs;
mod watch;

pub use acknowledge::acknowledge;
pub use choice::QueueChoice;
pub(crate) use control::{handle, name};
pub use describe::{describe, list, peek};
pub(crate) use lifecycle::{Pass, holds_dead_letters, prepare_restore};
pub use lifecycle::{alter, create, delete, purge};
pub use queue::{Inspection, Queue, find};
pub use receive::receive;
pub(crate) use recent_keys::recent_keys;
pub use redrive::{redrive, redrive_letter};
pub use replace::{Content, Due, Revision, replace_job, replace_letter};
pub use single_jobs::{act_on_job, move_job};
pub use watch::wait;
