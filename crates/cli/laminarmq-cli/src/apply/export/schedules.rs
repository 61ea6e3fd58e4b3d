//! The tables of the schedules of a queue, without their pauses.

use laminarmq_control::queues::schedules::ScheduleDescription;
use laminarmq_text::output;

use super::{Document, quoted};
use crate::apply::file::schedules::KEY;
use crate::apply::state::State;
use crate::queues::schedules::spec::{HEADER, flags_of};

/// Follows the last key of the queue.
pub(super) fn add(document: &mut Document, state: &State, queue: &str) {
    let Some(schedules) = state.schedules.get(queue) else {
        return;
    };
    if schedules.values().any(|description| !description.has_job) {
        return output::warn(format_args!(
            "the schedules of `{queue}` are left out: their values need the right to read or write the queue"
        ));
    }
    let section = format!("queues.{}.{KEY}", quoted(queue));
    for description in schedules.values() {
        add_one(document, &section, description);
    }
}

fn add_one(document: &mut Document, section: &str, description: &ScheduleDescription) {
    let ScheduleDescription { queue, name, .. } = description;
    let spec = &description.schedule.spec;
    // In a file, these characters end the name. The HTTP API takes any name.
    if let Some(header) = (spec.headers.keys()).find(|header| header.contains([':', '='])) {
        return output::warn(format_args!(
            "the schedule `{name}` of `{queue}` is left out: a file cannot declare its header `{header}`"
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
