//! The tables `[queues.NAME.schedules.SCHEDULE]`.

use std::collections::BTreeMap;

use laminarmq_control::queues::schedules::{ScheduleSpec, check_name};
use laminarmq_text::failure::Failure;

use super::document::{Entry, Place};
use super::flags::Flags;
use crate::queues::schedules::spec::{CRON, EVERY, SpecArgs, ZONE};

/// The key of a queue that has its schedules.
pub(in crate::apply) const KEY: &str = "schedules";

/// A header that no file can declare, because these characters end a name there. The HTTP API takes any name.
pub(in crate::apply) fn inexpressible_header(spec: &ScheduleSpec) -> Option<&String> {
    (spec.headers.keys()).find(|header| header.contains([':', '=']))
}

/// A schedule, as all files together declare it.
#[derive(Debug)]
pub(in crate::apply) struct DeclaredSchedule {
    /// Its last table.
    pub(in crate::apply) place: Place,
    /// In the form that the broker stores.
    pub(in crate::apply) spec: ScheduleSpec,
}

struct Merged {
    place: Place,
    /// By the id of their flag.
    arguments: BTreeMap<String, Vec<String>>,
}

#[derive(Default)]
pub(super) struct Schedules {
    /// By queue and name.
    merged: BTreeMap<String, BTreeMap<String, Merged>>,
    flags: Flags<SpecArgs>,
}

impl Schedules {
    /// `tables` is the value of [`KEY`] in the table of `queue`.
    pub(super) fn add(&mut self, queue: &str, tables: &Entry) -> Result<(), Failure> {
        let section = format!("queues.\"{queue}\".{KEY}");
        for table in tables.table()? {
            if table.table().is_err() {
                let why = format_args!("each schedule needs a table [{section}.NAME]");
                return Err(table.invalid(why));
            }
            check_name(&table.key).map_err(|error| table.invalid(error))?;
            table.check_quotes(&section, &[], |key| self.flags.find(key).is_some())?;
            let mut arguments = self.read(table)?;
            let of_queue = self.merged.entry(queue.to_owned()).or_default();
            if let Some(earlier) = of_queue.remove(&table.key) {
                arguments = overridden(earlier.arguments, arguments);
            }
            let place = table.place.clone();
            of_queue.insert(table.key.clone(), Merged { place, arguments });
        }
        Ok(())
    }

    fn read(&mut self, table: &Entry) -> Result<BTreeMap<String, Vec<String>>, Failure> {
        let mut by_flag = BTreeMap::new();
        for entry in table.table()? {
            let arguments = self.flags.arguments(entry)?;
            let flag = self.flags.find(&entry.name()).expect("it has arguments");
            if (by_flag.insert(flag.get_id().to_string(), arguments)).is_some() {
                return Err(entry.invalid("another key sets the same"));
            }
        }
        Ok(by_flag)
    }

    /// Removes those of a queue, and returns them by name.
    pub(super) fn finish(
        &mut self,
        queue: &str,
    ) -> Result<BTreeMap<String, DeclaredSchedule>, Failure> {
        let mut schedules = BTreeMap::new();
        for (name, Merged { place, arguments }) in self.merged.remove(queue).unwrap_or_default() {
            let arguments = Vec::from_iter(arguments.into_values().flatten());
            let spec = self.flags.parse(&place, &arguments)?.spec();
            let spec = spec.map_err(|error| place.error(format_args!("`{name}`: {error}")))?;
            schedules.insert(name, DeclaredSchedule { place, spec });
        }
        Ok(schedules)
    }
}

/// A later timing also replaces an earlier one of the other kind, because a file cannot remove a key.
fn overridden(
    mut earlier: BTreeMap<String, Vec<String>>,
    later: BTreeMap<String, Vec<String>>,
) -> BTreeMap<String, Vec<String>> {
    if later.contains_key(CRON) {
        earlier.remove(EVERY);
    }
    if later.contains_key(EVERY) {
        earlier.remove(CRON);
        earlier.remove(ZONE);
    }
    earlier.extend(later);
    earlier
}
