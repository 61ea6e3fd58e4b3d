//! The tables of the schedules of a queue, without their pauses.

use laminarmq_control::queues::schedules::ScheduleDescription;
use laminarmq_text::failure::Failure;

use super::{Document, quoted};
use crate::apply::file::schedules::{KEY, inexpressible_header};
use crate::apply::state::State;
use crate::queues::schedules::spec::{HEADER, flags_of};

/// Follows the last key of the queue. Fails if the caller may not read the schedules, because an export that lacks them would look complete.
pub(super) fn add(document: &mut Document, state: &State, queue: &str) -> Result<(), Failure> {
    let Some(schedules) = state.schedules.get(queue) else {
        return Ok(());
    };
    if schedules.values().any(|description| !description.has_job) {
        let what = format_args!("you may not read the schedules of `{queue}`");
        return Err(Failure::failed(what)
            .hint("an export needs the right to read or write each queue that has schedules"));
    }
    let section = format!("queues.{}.{KEY}", quoted(queue));
    for description in schedules.values() {
        add_one(document, &section, description);
    }
    Ok(())
}

fn add_one(document: &mut Document, section: &str, description: &ScheduleDescription) {
    let ScheduleDescription { queue, name, .. } = description;
    let spec = &description.schedule.spec;
    if let Some(header) = inexpressible_header(spec) {
        return document.omit(format_args!(
            "the schedule `{name}` of `{queue}` with its header `{header}`"
        ));
    }
    document.table(section, name);
    for (key, values) in flags_of(spec) {
        if key == HEADER {
            document.set(key, values);
        } else {
            document.set(key, values.concat());
        }
    }
}
