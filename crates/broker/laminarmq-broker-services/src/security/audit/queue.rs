//! The lines that wait for the writer, and the counts of events without a line of their own.
//!
//! - An administrative event always gets a line, unless the writer is far behind.
//! - Other events get one the first time that they occur between two summaries, while their class and their source have bytes
//!   left. The summary has the counts of the rest. So a flood adds a bounded size per summary, and hides no other source.

use super::line::{Fields, Stamp};
use crate::security::limits::throttles::{
    AUDIT_CLASS_BYTES_MAX, AUDIT_QUEUE_BYTES_MAX, AUDIT_SOURCE_BYTES_MAX,
};
use std::collections::{BTreeMap, VecDeque};
use std::mem::take;

/// Events that clients can cause without any right.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Login,
    FailedLogin,
    Denial,
}

#[derive(Debug)]
pub(super) struct Entry {
    /// The principal and its IP address.
    pub(super) source: Fields,
    pub(super) port: Option<u16>,
    pub(super) fields: Fields,
    /// `None` for an administrative event.
    pub(super) class: Option<Class>,
}

/// The events of one class since the last summary.
#[derive(Debug, Default)]
struct Tally {
    /// Each has got a line.
    sources: BTreeMap<Fields, Source>,
    bytes: usize,
    /// Number of the events of other sources.
    unlisted: u64,
}

#[derive(Debug, Default)]
struct Source {
    /// The events that have got a line, and how often they have occurred since.
    repeats: BTreeMap<Fields, u64>,
    bytes: usize,
    unlisted: u64,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    lines: VecDeque<String>,
    bytes: usize,
    tallies: BTreeMap<Class, Tally>,
    /// Number of the events that did not fit since the writer last took the lines.
    dropped: u64,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped
    }

    pub(super) fn add(&mut self, stamp: Stamp, entry: Entry) {
        let line = |entry: &Entry| {
            let port = (entry.port).map(|port| Fields::default().number("port", port.into()));
            stamp.line(&[&entry.source, &port.unwrap_or_default(), &entry.fields])
        };
        let Some(class) = entry.class else {
            return self.push(line(&entry), 1, AUDIT_QUEUE_BYTES_MAX);
        };
        let tally = self.tallies.entry(class).or_default();
        let is_full = tally.bytes >= AUDIT_CLASS_BYTES_MAX;
        match tally.sources.get_mut(&entry.source) {
            Some(source) => match source.repeats.get_mut(&entry.fields) {
                Some(repeats) => return *repeats += 1,
                None if is_full || source.bytes >= AUDIT_SOURCE_BYTES_MAX => {
                    return source.unlisted += 1;
                }
                None => {}
            },
            None if is_full => return tally.unlisted += 1,
            None => {}
        }
        let line = line(&entry);
        let source = tally.sources.entry(entry.source).or_default();
        source.repeats.insert(entry.fields, 0);
        source.bytes += line.len();
        tally.bytes += line.len();
        self.push(line, 1, AUDIT_QUEUE_BYTES_MAX / 2);
    }

    /// Queues the counts as lines, and forgets which events have occurred.
    pub(super) fn summarize(&mut self, stamp: Stamp) {
        for (class, tally) in take(&mut self.tallies) {
            let mut push = |source: &Fields, fields: &Fields, count| {
                if count > 0 {
                    let number = Fields::default().number("count", count);
                    let line = stamp.line(&[source, fields, &number]);
                    self.push(line, count, AUDIT_QUEUE_BYTES_MAX / 2);
                }
            };
            let unlisted = about_the_log("summarized").detail(match class {
                Class::Login => "further logins, too many to list",
                Class::FailedLogin => "further failed logins, too many to list",
                Class::Denial => "further denials, too many to list",
            });
            for (name, source) in &tally.sources {
                for (fields, repeats) in &source.repeats {
                    push(name, fields, *repeats);
                }
                push(name, &unlisted, source.unlisted);
            }
            push(&Fields::default(), &unlisted, tally.unlisted);
        }
    }

    fn push(&mut self, line: String, events: u64, bytes_max: usize) {
        if self.bytes + line.len() > bytes_max {
            self.dropped += events;
        } else {
            self.bytes += line.len();
            self.lines.push_back(line);
        }
    }

    /// Returns the lines, and one about those that were dropped.
    pub(super) fn take(&mut self, stamp: Stamp) -> VecDeque<String> {
        if self.dropped > 0 {
            let fields = about_the_log("dropped")
                .detail("events are missing, because the audit log could not be written in time")
                .number("count", take(&mut self.dropped));
            self.lines.push_back(stamp.line(&[&fields]));
        }
        self.bytes = 0;
        take(&mut self.lines)
    }
}

fn about_the_log(outcome: &str) -> Fields {
    (Fields::default().text("request", "Audit")).text("outcome", outcome)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    const STAMP: Stamp = Stamp {
        time_ms: 0,
        node: 1,
    };

    fn add(queue: &mut Queue, class: Option<Class>, source: &str, resource: &str) {
        let entry = Entry {
            source: Fields::default().text("principal", source),
            port: Some(1),
            fields: Fields::default().text("resource", resource),
            class,
        };
        queue.add(STAMP, entry);
    }

    fn lines(queue: &mut Queue) -> Vec<Value> {
        queue.summarize(STAMP);
        let lines = queue.take(STAMP).into_iter();
        lines.map(|it| serde_json::from_str(&it).unwrap()).collect()
    }

    fn events(lines: &[Value]) -> u64 {
        let counts = lines.iter().map(|it| it["count"].as_u64().unwrap_or(1));
        counts.sum()
    }

    #[test]
    fn only_administrative_events_are_repeated() {
        for (class, expected) in [(None, 100), (Some(Class::Denial), 2)] {
            let mut queue = Queue::default();
            (0..100).for_each(|_| add(&mut queue, class, "shop", "orders"));
            let lines = lines(&mut queue);
            assert_eq!((lines.len(), events(&lines)), (expected, 100));
        }
    }

    #[test]
    fn flood_is_counted_and_hides_no_other_source_or_class() {
        let mut queue = Queue::default();
        for n in (0..10_000).map(|it| it.to_string()) {
            add(&mut queue, Some(Class::Denial), "flood", &n);
            add(&mut queue, Some(Class::FailedLogin), &n, "");
        }
        add(&mut queue, Some(Class::Denial), "shop", "orders");
        assert!(queue.bytes < 2 * AUDIT_CLASS_BYTES_MAX);
        let lines = lines(&mut queue);
        assert_eq!(events(&lines), 20_001);
        assert!(lines.iter().any(|it| it["resource"] == "orders"));
    }

    #[test]
    fn without_a_writer_denials_leave_space_and_losses_are_reported() {
        let (mut queue, mut added) = (Queue::default(), 0);
        let long = "x".repeat(500);
        for class in [Some(Class::Denial), None] {
            let dropped = queue.dropped();
            let before = queue.lines.len();
            while queue.dropped() == dropped {
                add(&mut queue, class, "shop", &long);
                queue.summarize(STAMP);
                added += 1;
            }
            assert!(queue.lines.len() > before + 1000, "{class:?}");
        }
        let lines = lines(&mut queue);
        assert_eq!(lines.last().unwrap()["outcome"], "dropped");
        assert_eq!(events(&lines), added);
    }
}
