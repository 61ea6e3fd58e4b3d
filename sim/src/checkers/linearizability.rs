//! Checks that appends and fetches of one partition are linearizable (ADR 0014).
//!
//! The offsets give the order of the operations: an append is at the offset of its first record, a read at
//! its high watermark. The history is linearizable if this order agrees with real time. For two operations of
//! which one ended before the other began, there are four rules:
//!
//! - append, append: the later one has the higher offset (checked by [`super::partition`])
//! - append, read: the high watermark of the read is past the append
//! - read, append: the append is not below the high watermark of the read
//! - read, read: the high watermark does not decrease
//!
//! The third rule applies to all reads. The second and fourth apply to reads *of the latest leader*: no
//! client has received a response from a leader with a higher term. A leader with a lower term may be stale
//! for `stale_micros_max` after the first response from a higher term; a follower may always be stale.
//! Deletions follow the same rules: the log start offset of the latest leader does not decrease, and includes
//! all deletions. Only a start from an early trim (ADR 0016) is no promise: the next leader may have those records.
//!
//! Operations at the same time can have any order.

use std::collections::BTreeMap;

use crate::checkers::Broken;
use crate::clock::Time;
use crate::history::{Answer, History, Read, Seen};

/// Number of reads by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Views {
    pub(crate) newest: u64,
    pub(crate) stale: u64,
    pub(crate) followers: u64,
    /// The longest time during which a replaced leader returned stale reads.
    pub(crate) stale_micros: u64,
}

/// Compares the reads of the consumers with the responses to the producers. `records` has all records of the
/// partition, from offset 0 on. A replaced leader may return stale reads for `stale_micros_max`.
pub(crate) fn linearizable(
    history: &History,
    records: &[Read],
    stale_micros_max: u64,
) -> Result<Views, Broken> {
    let mut views = Views::default();
    let terms = first_heard(history);
    let mut appends = Passed::new(appended(history));
    let deletions = history.deletions.iter();
    let mut deletions = Passed::new(deletions.map(|it| (it.at, it.before)).collect());
    // (log start offset, high watermark) of the latest leader's reads before a time, and at that time.
    let mut shown = (0, 0);
    let mut shown_now = (Time::default(), shown);
    for seen in &history.seen {
        if seen.at > shown_now.0 {
            shown = shown_now.1;
            shown_now.0 = seen.at;
        }
        if !seen.leads {
            views.followers += 1;
            continue;
        }
        let replaced = replaced_at(&terms, seen.by.2);
        if let Some(replaced) = replaced.filter(|replaced| *replaced < seen.at) {
            views.stale += 1;
            let late = seen.at.0 - replaced.0;
            views.stale_micros = late.max(views.stale_micros);
            if late > stale_micros_max {
                return Err(format!(
                    "{seen:?}: {late} us after the first response from a newer term, the limit is {stale_micros_max}"
                ));
            }
            continue;
        }
        views.newest += 1;
        let (appended, deleted) = (appends.before(seen.at), deletions.before(seen.at));
        if appended > seen.end {
            return Err(format!(
                "{seen:?}, but records up to {appended} were acknowledged before"
            ));
        }
        if deleted > seen.start {
            return Err(format!(
                "{seen:?}, but records before {deleted} were deleted before"
            ));
        }
        if shown.1 > seen.end || shown.0 > seen.start {
            return Err(format!("{seen:?}, but {shown:?} was returned before"));
        }
        let (start, end) = shown_now.1;
        let is_early = history.early_starts.contains(&seen.start);
        let promised_start = if is_early { start } else { seen.start };
        shown_now.1 = (start.max(promised_start), end.max(seen.end));
    }
    nothing_below_what_was_seen(history, records)?;
    Ok(views)
}

/// Acknowledged appends: the time of the response, and one past the last offset.
fn appended(history: &History) -> Vec<(Time, u64)> {
    let answers = history.requests.iter();
    let appended = answers.filter_map(|request| match request.answer {
        Answer::Acknowledged {
            base_offset, at, ..
        } => Some((at, base_offset + request.values.len() as u64)),
        Answer::None | Answer::Refused => None,
    });
    appended.collect()
}

/// The time of the first response from a leader of each term: an acknowledgement, a deletion or a read.
fn first_heard(history: &History) -> BTreeMap<u32, Time> {
    let mut terms: BTreeMap<u32, Time> = BTreeMap::new();
    let answers = history.requests.iter();
    let appends = answers.filter_map(|request| match request.answer {
        Answer::Acknowledged { at, by, .. } => Some((by.2, at)),
        Answer::None | Answer::Refused => None,
    });
    let led = history.seen.iter().filter(|seen| seen.leads);
    let deleted = history.deletions.iter().map(|it| (it.by.2, it.at));
    let led = led.map(|seen: &Seen| (seen.by.2, seen.at));
    for (term, at) in appends.chain(deleted).chain(led) {
        let first = terms.entry(term).or_insert(at);
        *first = at.min(*first);
    }
    terms
}

/// The time of the first response from a leader of a newer term.
fn replaced_at(terms: &BTreeMap<u32, Time>, term: u32) -> Option<Time> {
    terms.range(term + 1..).map(|(_, at)| *at).min()
}

/// No record is at an offset below a high watermark that was returned before the record was sent.
fn nothing_below_what_was_seen(history: &History, records: &[Read]) -> Result<(), Broken> {
    let values = records.iter();
    let offsets: BTreeMap<_, _> = values
        .map(|read| (read.value.as_str(), read.offset))
        .collect();
    let mut sent: Vec<_> = history.requests.iter().collect();
    sent.sort_by_key(|request| request.sent);
    let mut ends = Passed::new(history.seen.iter().map(|it| (it.at, it.end)).collect());
    for request in sent {
        let seen = ends.before(request.sent);
        let first = request.values.first();
        if let Some(&offset) = first.and_then(|value| offsets.get(value.as_str()))
            && offset < seen
        {
            return Err(format!(
                "{:?} is at offset {offset}; before it was sent, a read returned the high watermark {seen}",
                request.values[0]
            ));
        }
    }
    Ok(())
}

/// The highest value of the operations that ended before a time. Calls must be in the order of time.
struct Passed {
    rest: std::iter::Peekable<std::vec::IntoIter<(Time, u64)>>,
    highest: u64,
}

impl Passed {
    fn new(mut all: Vec<(Time, u64)>) -> Self {
        all.sort_unstable();
        Self {
            rest: all.into_iter().peekable(),
            highest: 0,
        }
    }

    fn before(&mut self, time: Time) -> u64 {
        while let Some((_, value)) = self.rest.next_if(|(at, _)| *at < time) {
            self.highest = value.max(self.highest);
        }
        self.highest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Deletion, Request};

    const STALE_MAX: u64 = 50;

    fn append(value: &str, sent: u64, base_offset: u64, (at, term): (u64, u32)) -> Request {
        Request {
            client: 0,
            connection: (1, 1),
            values: vec![value.to_owned()],
            sent: Time(sent),
            answer: Answer::Acknowledged {
                base_offset,
                at: Time(at),
                by: (u64::from(term), 1, term),
            },
            stamp: None,
        }
    }

    fn read(at: u64, term: u32, end: u64) -> Seen {
        Seen {
            at: Time(at),
            by: (u64::from(term), 1, term),
            leads: true,
            start: 0,
            end,
        }
    }

    fn follower(at: u64, end: u64) -> Seen {
        Seen {
            leads: false,
            ..read(at, 1, end)
        }
    }

    /// "a" at offset 0 in term 1, and "b" at offset 1 in term 2; each sent 10 us before its acknowledgement,
    /// at 20 and at 120.
    fn check(seen: &[Seen], deletions: &[(u64, u64)]) -> Result<Views, Broken> {
        let history = History {
            requests: vec![append("a", 10, 0, (20, 1)), append("b", 110, 1, (120, 2))],
            seen: seen.to_vec(),
            deletions: deletions
                .iter()
                .map(|(at, before)| Deletion {
                    at: Time(*at),
                    by: (2, 1, 2),
                    before: *before,
                })
                .collect(),
            ..History::default()
        };
        let values = ["a", "b"].into_iter().enumerate();
        let records: Vec<_> = values
            .map(|(offset, value)| Read {
                node: 1,
                offset: offset as u64,
                value: value.to_owned(),
            })
            .collect();
        linearizable(&history, &records, STALE_MAX)
    }

    #[track_caller]
    fn broken(seen: &[Seen], words: &str) {
        let broken = check(seen, &[]).expect_err(words);
        assert!(broken.contains(words), "{broken}");
    }

    #[test]
    fn concurrent_appends_may_be_visible_or_not() {
        // At 15 the first append is not acknowledged; at 20 it is acknowledged at the same time.
        for end in [0, 1] {
            let views = check(&[read(15, 1, end), read(20, 1, 1)], &[]);
            assert_eq!(views.map(|views| views.newest), Ok(2));
        }
    }

    #[test]
    fn the_latest_leader_returns_acknowledged_records() {
        broken(&[read(21, 1, 0)], "records up to 1 were acknowledged");
        broken(&[read(121, 2, 1)], "records up to 2 were acknowledged");
        // No response from this term came before, so it is the latest leader.
        broken(&[read(121, 3, 1)], "records up to 2 were acknowledged");
    }

    #[test]
    fn records_read_from_the_latest_leader_stay_visible() {
        broken(&[read(112, 2, 2), read(113, 2, 1)], "was returned before");
        assert!(check(&[read(112, 2, 2), read(112, 2, 1)], &[]).is_ok());
    }

    #[test]
    fn a_replaced_leader_is_stale_for_a_bounded_time() {
        let views = check(&[read(121, 1, 1), read(170, 1, 1)], &[]).expect("within the limit");
        assert_eq!((views.newest, views.stale, views.stale_micros), (0, 2, 50));
        broken(
            &[read(171, 1, 1)],
            "51 us after the first response from a newer term",
        );
        // A read from a newer leader also counts as a response.
        broken(&[read(30, 2, 1), read(81, 1, 1)], "51 us after");
    }

    #[test]
    fn reads_do_not_return_offsets_that_are_appended_later() {
        for seen in [read(105, 1, 2), follower(105, 2)] {
            broken(&[seen], "\"b\" is at offset 1; before it was sent");
        }
        assert!(check(&[follower(110, 2)], &[]).is_ok());
    }

    #[test]
    fn a_follower_may_lag() {
        let views = check(&[follower(500, 0)], &[]).expect("a follower");
        assert_eq!((views.followers, views.newest, views.stale), (1, 0, 0));
    }

    #[test]
    fn deleted_records_do_not_reappear() {
        let after = |at, start| Seen {
            start,
            ..read(at, 2, 2)
        };
        assert!(check(&[after(140, 0), after(151, 1)], &[(140, 1)]).is_ok());
        let words = check(&[after(141, 0)], &[(140, 1)]).expect_err("deleted");
        assert!(words.contains("records before 1 were deleted"), "{words}");
        // A deletion also counts as a response.
        let before = read(45, 1, 1);
        assert!(check(&[before], &[(40, 1)]).is_ok());
        let words = check(&[after(141, 1), after(142, 0)], &[]).expect_err("seen");
        assert!(words.contains("was returned before"), "{words}");
    }
}
