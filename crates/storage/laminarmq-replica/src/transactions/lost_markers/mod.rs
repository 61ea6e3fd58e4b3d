//! Finds the transactions whose markers are among the lost entries of a log, and plans the markers that replace them.
//!
//! - A transaction commits only if every entry that can have been its marker is known to be one that does not abort.
//! - Its new marker is after its intact batches, before the first offset of the producer's next transaction, and before any marker
//!   that counts it as ended. The lost one met these conditions too, but may have been at another index.
//! - A transaction of which nothing proves the end stays open, and its coordinator decides, unless it is *ambiguous*.

mod scan;

use std::ops::Range;

use laminarmq::{Log, LogEnv};
use laminarmq_kafka::batch::Outcome;

use crate::losses::Losses;
use crate::{Ending, Offset, OpenError, OpenTransaction};

#[derive(Debug, Default)]
pub(crate) struct LostMarkers {
    /// In log order.
    pub(crate) replacements: Vec<LostMarker>,
    /// The transactions that are aborted by a discard, and by no intact marker.
    pub(crate) aborts: Vec<LostAbort>,
    /// Open transactions that no coordinator can decide: they may consist of two, or have lost both their begin and their marker.
    pub(crate) ambiguous: Vec<OpenTransaction>,
}

/// The marker that replaces a lost entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LostMarker {
    pub(crate) index: u64,
    pub(crate) offset: Offset,
    pub(crate) first_offset: Offset,
    /// Its number is 0 if the entry may have been the marker of another transaction.
    pub(crate) ending: Ending,
}

#[derive(Debug)]
pub(crate) struct LostAbort {
    /// They include all of its intact records.
    pub(crate) offsets: Range<Offset>,
    /// Whether it may have been committed.
    pub(crate) is_undecided: bool,
    /// False if other transactions have taken all entries that can hold its marker.
    pub(crate) has_replacement: bool,
}

/// Consecutive entries that may have been markers.
struct Place {
    index: u64,
    offset: Offset,
    /// The number of markers that fit, and of those that were put there.
    capacity: u64,
    used: u64,
    /// `None` if the flags are lost too.
    outcome: Option<Outcome>,
}

/// Intact entries of a producer that certainly belong to one transaction.
#[derive(Clone, Copy)]
struct Fragment {
    open: OpenTransaction,
    /// Above the base offsets of its batches, and at most the offset of its marker.
    end: Offset,
}

/// Consecutive fragments of a producer that have ended without an intact marker, as one transaction or as several.
struct Unmarked {
    earlier: Vec<Fragment>,
    last: Fragment,
    /// The lost markers were below this offset.
    ended_before: Offset,
    /// The new ones must be below this one, which is not higher.
    limit: Offset,
}

impl Unmarked {
    fn first(&self) -> &Fragment {
        self.earlier.first().unwrap_or(&self.last)
    }
}

impl LostMarkers {
    /// The index and the producer id of each replacement.
    pub(crate) fn endings(&self) -> impl Iterator<Item = (u64, i64)> {
        self.replacements
            .iter()
            .map(|it| (it.index, it.ending.producer_id))
    }

    /// Reads the entries between the checkpoints around each loss that may include a marker.
    pub(crate) fn find<E: LogEnv>(log: &Log<E>, losses: &Losses) -> Result<Self, OpenError> {
        let mut found = Self::default();
        let mut scanned = log.start_index();
        for lost in &losses.ranges {
            if lost.entries.start >= scanned && scan::may_have_marker(log, losses, lost)? {
                scanned = scan::around(log, losses, lost.entries.start, &mut found)?;
            }
        }
        found.replacements.sort_unstable_by_key(|it| it.index);
        Ok(found)
    }

    /// The last replacement at or before an index.
    pub(crate) fn up_to(&self, index: u64) -> Option<&LostMarker> {
        let after = self.replacements.partition_point(|it| it.index <= index);
        self.replacements[..after].last()
    }

    fn assign(&mut self, mut unmarked: Vec<Unmarked>, places: &mut [Place]) {
        // The lowest limit takes the first free entry: this finds an entry for each, if that is possible.
        unmarked.sort_by_key(|it| it.limit);
        let take_last = |it: &Unmarked| take(places, it.last.end..it.limit);
        let taken: Vec<_> = unmarked.iter().map(take_last).collect();
        for (ended, entry) in unmarked.iter().zip(taken) {
            if between(places, ended.last.end..ended.limit).is_empty() {
                // Its marker is not among the entries that are lost now.
                continue;
            }
            let known = common_outcome(between(places, ended.first().end..ended.ended_before));
            let outcome = known.unwrap_or(Outcome::Abort);
            if outcome == Outcome::Abort {
                self.aborts.push(LostAbort {
                    offsets: ended.first().open.first_offset..ended.last.end,
                    is_undecided: known.is_none(),
                    has_replacement: entry.is_some(),
                });
            }
            let rest = self.end_earlier(ended, outcome, places);
            self.replacements
                .extend(entry.map(|at| LostMarker::new(at, &rest, outcome)));
        }
    }

    /// Gives the earlier fragments their own markers where entries are free, because segments are replaced one at a time, and the
    /// next search would not see the boundary otherwise. Returns what remains for the last marker.
    fn end_earlier(
        &mut self,
        ended: &Unmarked,
        outcome: Outcome,
        places: &mut [Place],
    ) -> OpenTransaction {
        let mut rest = ended.first().open;
        let followers = ended.earlier.iter().skip(1).chain([&ended.last]);
        for (fragment, next) in ended.earlier.iter().zip(followers) {
            if let Some(at) = take(places, fragment.end..next.open.first_offset) {
                self.replacements.push(LostMarker::new(at, &rest, outcome));
                rest = next.open;
            }
        }
        rest
    }
}

impl LostMarker {
    fn new((index, offset): (u64, Offset), open: &OpenTransaction, outcome: Outcome) -> Self {
        Self {
            index,
            offset,
            first_offset: open.first_offset,
            ending: unnumbered_ending(open, outcome),
        }
    }
}

/// An ending that no coordinator has sent.
pub(crate) fn unnumbered_ending(open: &OpenTransaction, outcome: Outcome) -> Ending {
    Ending {
        producer_id: open.transaction.producer_id,
        producer_epoch: open.transaction.producer_epoch,
        number: 0,
        outcome,
        decided_ms: open.transaction.started_ms,
    }
}

/// The places that begin among the offsets.
fn between(places: &mut [Place], offsets: Range<Offset>) -> &mut [Place] {
    let start = places.partition_point(|it| it.offset < offsets.start);
    let end = places.partition_point(|it| it.offset < offsets.end);
    &mut places[start..end.max(start)]
}

fn common_outcome(places: &[Place]) -> Option<Outcome> {
    let first = places.first()?.outcome;
    first.filter(|_| places.iter().all(|place| place.outcome == first))
}

/// Takes the first free entry among the offsets, and returns its index and its offset.
fn take(places: &mut [Place], offsets: Range<Offset>) -> Option<(u64, Offset)> {
    let limit = offsets.end;
    let place = between(places, offsets)
        .iter_mut()
        .find(|it| it.used < it.capacity)?;
    let index = place.index + place.used;
    let offset = Offset(place.offset.get() + place.used);
    if offset >= limit {
        return None;
    }
    place.used += 1;
    Some((index, offset))
}
