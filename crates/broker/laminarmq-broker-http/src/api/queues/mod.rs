//! The operations on [queues](laminarmq_broker_services::queues::declared). Sending is an [append](super::queues::send).

mod administration;
mod description;
mod explanation;
mod failure_detail;
pub(crate) mod job_ids;
mod letters;
mod outcomes;
mod peek;
mod receive;
mod removal;
mod replace;
pub(super) mod schedules;
pub(super) mod send;
mod single_jobs;

pub(super) use self::administration::{alter, create, pause, redrive, resume};
pub(super) use self::description::{describe, list};
pub(super) use self::outcomes::{accept, acknowledge, extend, postpone, reject, release};
pub(super) use self::peek::peek;
pub(super) use self::receive::{receive, receive_from_any};
pub(super) use self::removal::{delete, purge};
pub(super) use self::replace::{replace_job, replace_letter};
pub(super) use self::single_jobs::{cancel, run_now, show};
