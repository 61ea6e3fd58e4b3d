//! Declared queues, from any node, for the HTTP API and the command line. A queue is a topic and a share group of the same name,
//! and most requests need a right on both.

mod acknowledge;
mod control;
mod describe;
mod lifecycle;
mod queue;
mod receipt;
mod receive;
mod redrive;
mod resend;
mod watch;

pub(crate) use acknowledge::acknowledge;
pub(crate) use control::{handle, name};
pub(crate) use describe::{describe, list, peek};
pub(crate) use lifecycle::{Pass, alter, create, delete, prepare_restore, purge};
pub(crate) use queue::{Queue, find};
pub(crate) use receive::receive;
pub(crate) use redrive::redrive;
pub(crate) use watch::wait;
