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

pub use acknowledge::acknowledge;
pub(crate) use control::{handle, name};
pub use describe::{describe, list, peek};
pub(crate) use lifecycle::{Pass, prepare_restore};
pub use lifecycle::{alter, create, delete, purge};
pub use queue::{Queue, find};
pub use receive::receive;
pub use redrive::redrive;
pub use watch::wait;
