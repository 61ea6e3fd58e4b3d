//! The operations on [queues](laminarmq_broker_services::queues::declared). Sending is an [append](super::append::jobs).

mod administration;
mod description;
mod jobs;
mod outcomes;

pub(super) use self::administration::{create, delete, purge, redrive};
pub(super) use self::description::{describe, list};
pub(super) use self::jobs::{peek, receive};
pub(super) use self::outcomes::{accept, acknowledge, extend, reject, release};
