//! The journal of a group member: one line per event, written by the member's process.
//!
//! ```text
//! A 3,4,17     these partitions are now assigned to it
//! R 3 120      it has read offset 120 of partition 3
//! ```
//!
//! A line without a line feed at the end (after a kill) is ignored.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

/// An event of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberEvent {
    /// The partitions that are assigned to it from now on.
    Assigned(Vec<i32>),
    /// It has read a record.
    Read {
        /// The partition of the record.
        partition: i32,
        /// The offset of the record.
        offset: i64,
    },
}

/// A journal for writing.
#[derive(Debug)]
pub struct MemberJournal(File);

impl MemberJournal {
    /// Creates an empty journal.
    pub fn create(path: &Path) -> io::Result<Self> {
        File::create(path).map(Self)
    }

    /// Appends an event, without buffering it in the process.
    pub fn write(&mut self, event: &MemberEvent) -> io::Result<()> {
        let mut line = String::new();
        match event {
            MemberEvent::Assigned(partitions) => {
                let numbers: Vec<_> = partitions.iter().map(ToString::to_string).collect();
                writeln!(line, "A {}", numbers.join(","))
            }
            MemberEvent::Read { partition, offset } => writeln!(line, "R {partition} {offset}"),
        }
        .expect("writing to a string does not fail");
        self.0.write_all(line.as_bytes())
    }
}

/// Returns all complete events of a journal.
///
/// # Panics
/// If the file cannot be read or is not a journal.
#[must_use]
pub fn read_journal(path: &Path) -> Vec<MemberEvent> {
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{path:?}: {error}"));
    let whole = text.rfind('\n').map_or("", |end| &text[..=end]);
    let event = |line: &str| parse(line).unwrap_or_else(|| panic!("{path:?}: {line:?}"));
    whole.lines().map(event).collect()
}

fn parse(line: &str) -> Option<MemberEvent> {
    let (kind, rest) = line.split_once(' ')?;
    match kind {
        "A" if rest.is_empty() => Some(MemberEvent::Assigned(Vec::new())),
        "A" => {
            let numbers = rest.split(',').map(|number| number.parse().ok());
            Some(MemberEvent::Assigned(numbers.collect::<Option<_>>()?))
        }
        "R" => {
            let (partition, offset) = rest.split_once(' ')?;
            Some(MemberEvent::Read {
                partition: partition.parse().ok()?,
                offset: offset.parse().ok()?,
            })
        }
        _ => None,
    }
}

/// Checks that the members together have read all records: the offsets `0..ends[partition]` of each
/// partition.
///
/// # Errors
/// The first record that no member has read, or that a member has read out of order while it kept the
/// partition.
pub fn judge_readings(members: &[Vec<MemberEvent>], ends: &[i64]) -> Result<u64, String> {
    let length = |end: &i64| usize::try_from(*end).expect("no negative end");
    let mut read: Vec<Vec<bool>> = ends.iter().map(|end| vec![false; length(end)]).collect();
    let mut readings = 0;
    for (number, events) in members.iter().enumerate() {
        let mut next = vec![None; ends.len()];
        for event in events {
            match event {
                MemberEvent::Assigned(partitions) => {
                    // A partition that was revoked can start at any offset if it is assigned again.
                    for (partition, next) in (0..).zip(&mut next) {
                        if !partitions.contains(&partition) {
                            *next = None;
                        }
                    }
                }
                MemberEvent::Read { partition, offset } => {
                    let at = usize::try_from(*partition).map_err(|_| format!("{event:?}"))?;
                    let slot = next.get_mut(at).ok_or(format!("{event:?}"))?;
                    if let Some(expected) = slot.replace(offset + 1)
                        && *offset > expected
                    {
                        return Err(format!(
                            "member {number}, partition {partition}: {offset} read after {}",
                            expected - 1
                        ));
                    }
                    let seen = usize::try_from(*offset)
                        .ok()
                        .and_then(|at_offset| read[at].get_mut(at_offset));
                    *seen.ok_or(format!("{event:?}: past the end"))? = true;
                    readings += 1;
                }
            }
        }
    }
    for (partition, read) in read.iter().enumerate() {
        if let Some(offset) = read.iter().position(|seen| !seen) {
            return Err(format!(
                "partition {partition}: no member read offset {offset}"
            ));
        }
    }
    Ok(readings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reads(partition: i32, offsets: &[i64]) -> Vec<MemberEvent> {
        let read = |&offset| MemberEvent::Read { partition, offset };
        offsets.iter().map(read).collect()
    }

    #[test]
    fn all_must_be_read_and_in_order() {
        let all = [reads(0, &[0, 1, 2]), reads(1, &[0, 1])];
        assert_eq!(judge_readings(&all, &[3, 2]), Ok(5));
        // Reading twice is allowed: a member may be killed before it commits.
        let twice = [reads(0, &[0, 1]), reads(0, &[1, 2])];
        assert_eq!(judge_readings(&twice, &[3]), Ok(4));
        let missing = judge_readings(&[reads(0, &[0, 1])], &[3]);
        assert!(
            missing
                .expect_err("one is missing")
                .contains("no member read offset 2")
        );
        let skipped = [reads(0, &[0, 2]), reads(0, &[1])];
        let skipped = judge_readings(&skipped, &[3]);
        assert!(
            skipped
                .expect_err("one was skipped")
                .contains("2 read after 0")
        );
        assert!(judge_readings(&[reads(0, &[0, 1, 2, 3])], &[3]).is_err());
    }

    #[test]
    fn a_reassigned_partition_can_start_at_a_later_offset() {
        let mut events = reads(0, &[0]);
        events.push(MemberEvent::Assigned(Vec::new()));
        events.push(MemberEvent::Assigned(vec![0]));
        events.extend(reads(0, &[2]));
        assert_eq!(judge_readings(&[events, reads(0, &[1])], &[3]), Ok(3));
    }

    #[test]
    fn events_come_back_and_a_cut_line_does_not() {
        let dir = laminarmq_testkit::TestDir::new("member-journal");
        let path = dir.join("journal");
        let events = [
            MemberEvent::Assigned(vec![1, 12]),
            MemberEvent::Read {
                partition: 12,
                offset: 7,
            },
            MemberEvent::Assigned(Vec::new()),
        ];
        let mut journal = MemberJournal::create(&path).expect("a journal");
        for event in &events {
            journal.write(event).expect("written");
        }
        journal.0.write_all(b"R 3 1").expect("written");
        assert_eq!(read_journal(&path), events);
    }
}
