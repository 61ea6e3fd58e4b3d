//! Checks the records that a broker has kept against the journal of acknowledgements.
//!
//! A producer numbers its records and never sends one twice. So for each partition, in the order of offsets:
//! - The numbers ascend. An equal number is a duplicate; a lower one is out of order.
//! - Each record was sent, with the content that belongs to its number; otherwise it is corrupt.
//! - Each acknowledged batch is at its acknowledged offset; otherwise it is lost.
//!
//! Records without an acknowledgement may exist or not.

use std::collections::BTreeMap;

use laminarmq_testkit::Entry;

use crate::load;

/// A record as it was read back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kept {
    /// Its offset.
    pub offset: i64,
    /// Its key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
}

/// The statistics of a correct partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    /// Number of records sent.
    pub sent: u64,
    /// Number of acknowledged records.
    pub acked: u64,
    /// Number of records in the partition.
    pub kept: u64,
    /// Number of records in the partition that were not acknowledged.
    pub kept_without_ack: u64,
}

/// The journal entries of one partition.
#[derive(Debug, Default)]
struct Expected {
    /// For each batch sent: the number of its first record, and its record count.
    sent: BTreeMap<u64, u32>,
    /// For each acknowledged batch: its base offset, the number of its first record, and its record count.
    acked: BTreeMap<i64, (u64, u32)>,
}

/// Compares the journal of one partition with its records (all from offset 0 on, in order).
///
/// # Errors
/// A description of the first violation.
pub fn judge(partition: i32, journal: &[Entry], kept: &[Kept]) -> Result<Summary, String> {
    let expected = expected(partition, journal)?;
    let mut last = None;
    for (offset, record) in (0..).zip(kept) {
        if record.offset != offset {
            return Err(format!(
                "offset {offset}: missing, {} follows",
                record.offset
            ));
        }
        let number = load::number(&record.key).ok_or(format!("offset {offset}: an unknown key"))?;
        if last.is_some_and(|last| number <= last) {
            return Err(format!(
                "offset {offset}: record {number} after {last:?}: duplicated or out of order"
            ));
        }
        last = Some(number);
        let batch = expected.sent.range(..=number).next_back();
        if batch.is_none_or(|(first, count)| number >= first + u64::from(*count)) {
            return Err(format!("offset {offset}: record {number} was never sent"));
        }
        if record.value != load::value(partition, number) {
            return Err(format!(
                "offset {offset}: record {number} has the wrong value"
            ));
        }
    }
    for (&base, &(first, count)) in &expected.acked {
        for (number, offset) in (first..first + u64::from(count)).zip(base..) {
            let at = usize::try_from(offset)
                .ok()
                .and_then(|index| kept.get(index));
            let found = at.and_then(|record| load::number(&record.key));
            if found != Some(number) {
                return Err(format!(
                    "record {number} was acknowledged at offset {offset}, found {found:?}"
                ));
            }
        }
    }
    let sum = |counts: &mut dyn Iterator<Item = u32>| counts.map(u64::from).sum();
    let acked: u64 = sum(&mut expected.acked.values().map(|&(_, count)| count));
    Ok(Summary {
        sent: sum(&mut expected.sent.values().copied()),
        acked,
        kept: kept.len() as u64,
        kept_without_ack: kept.len() as u64 - acked,
    })
}

fn expected(partition: i32, journal: &[Entry]) -> Result<Expected, String> {
    let mut expected = Expected::default();
    for &entry in journal {
        match entry {
            Entry::Sent {
                partition: p,
                first,
                count,
            } if p == partition => {
                expected.sent.insert(first, count);
            }
            Entry::Acked {
                partition: p,
                first,
                count,
                base_offset,
            } if p == partition => {
                if expected.sent.get(&first) != Some(&count) {
                    return Err(format!("acknowledged but never sent: {entry:?}"));
                }
                if let Some(other) = expected.acked.insert(base_offset, (first, count)) {
                    return Err(format!(
                        "two batches acknowledged at {base_offset}: {other:?}, {entry:?}"
                    ));
                }
            }
            Entry::Sent { .. } | Entry::Acked { .. } | Entry::Broken { .. } => {}
        }
    }
    Ok(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: i32 = 1;

    fn kept(offset: i64, number: u64) -> Kept {
        Kept {
            offset,
            key: load::key(number).to_vec(),
            value: load::value(PARTITION, number),
        }
    }

    /// Batches 0..2, 2..5 and 5..6 sent, the first two acknowledged.
    fn journal() -> Vec<Entry> {
        let sent = |first, count| Entry::Sent {
            partition: PARTITION,
            first,
            count,
        };
        let acked = |first, count, base_offset| Entry::Acked {
            partition: PARTITION,
            first,
            count,
            base_offset,
        };
        vec![
            sent(0, 2),
            sent(2, 3),
            acked(0, 2, 0),
            Entry::Sent {
                partition: 0,
                first: 90,
                count: 9,
            },
            acked(2, 3, 2),
            sent(5, 1),
            Entry::Broken {
                partition: PARTITION,
                in_flight: 1,
            },
        ]
    }

    fn numbers(numbers: &[u64]) -> Vec<Kept> {
        (0..)
            .zip(numbers)
            .map(|(offset, &number)| kept(offset, number))
            .collect()
    }

    #[track_caller]
    fn broken(found: &[Kept], words: &str) {
        let error = judge(PARTITION, &journal(), found).expect_err(words);
        assert!(error.contains(words), "{error}");
    }

    #[test]
    fn unacknowledged_records_may_be_missing() {
        let summary = Summary {
            sent: 6,
            acked: 5,
            kept: 5,
            kept_without_ack: 0,
        };
        assert_eq!(
            judge(PARTITION, &journal(), &numbers(&[0, 1, 2, 3, 4])),
            Ok(summary)
        );
        let summary = Summary {
            kept: 6,
            kept_without_ack: 1,
            ..summary
        };
        assert_eq!(
            judge(PARTITION, &journal(), &numbers(&[0, 1, 2, 3, 4, 5])),
            Ok(summary)
        );
    }

    #[test]
    fn a_missing_record_is_found() {
        broken(
            &numbers(&[0, 1, 2, 3]),
            "record 4 was acknowledged at offset 4",
        );
        broken(
            &numbers(&[2, 3, 4]),
            "record 0 was acknowledged at offset 0",
        );
        broken(&[], "record 0 was acknowledged at offset 0");
        let mut gap = numbers(&[0, 1, 2, 3, 4]);
        gap.remove(1);
        broken(&gap, "offset 1: missing");
    }

    #[test]
    fn a_doubled_or_reordered_record_is_found() {
        broken(&numbers(&[0, 1, 1, 2, 3, 4]), "duplicated or out of order");
        broken(&numbers(&[0, 1, 3, 2, 4]), "duplicated or out of order");
    }

    #[test]
    fn an_invented_or_damaged_record_is_found() {
        broken(&numbers(&[0, 1, 2, 3, 4, 6]), "record 6 was never sent");
        let mut damaged = numbers(&[0, 1, 2, 3, 4]);
        damaged[3].value[0] ^= 1;
        broken(&damaged, "record 3 has the wrong value");
        damaged[3].key.pop();
        broken(&damaged, "an unknown key");
    }

    #[test]
    fn an_inconsistent_journal_is_detected() {
        let mut twice = journal();
        twice.push(Entry::Acked {
            partition: PARTITION,
            first: 5,
            count: 1,
            base_offset: 2,
        });
        assert!(judge(PARTITION, &twice, &numbers(&[0, 1, 2, 3, 4])).is_err());
        let unsent = [Entry::Acked {
            partition: PARTITION,
            first: 7,
            count: 1,
            base_offset: 0,
        }];
        assert!(judge(PARTITION, &unsent, &numbers(&[7])).is_err());
    }
}
