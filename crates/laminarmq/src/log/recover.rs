//! Recovery: trusts segments with a valid footer, scans the others, truncates writes that were never durable, and
//! fails on corruption.
//!
//! A partial write is distinguished from corruption by the *durable mark*: all records below it had been synced.
//! The mark is the highest durable index in footers and the start file (which are written after a sync), in file
//! headers (the durable index when the file was created), and in chunks after the position in question (the durable
//! index when they were appended). If the first record that cannot be read is
//!
//! - below the mark, opening the log fails with an error that names segment, index and position, and nothing is
//!   changed. If only deleted records are corrupt, their segment is kept as a damaged one instead;
//! - at or above the mark, the log ends there. Everything after it is truncated, and counted in [`Recovery`].
//!
//! A segment is missing, and not just never written, if the header of the next one names a different predecessor.
//! The names of segments become durable in order, so a crash cannot cause that.

use std::collections::VecDeque;
use std::io;

use super::open::{io as failed, io_in};
use super::open_damaged::keep_damaged;
use super::roll::write_headers;
use super::segment_probe::{OnDamage, SegmentProbe, find};
use super::sync::sync_index;
use crate::env::{LogFile, Part, SegmentEnv};
use crate::error::{Damage, OpenError, ReadError, is_out_of_room};
use crate::record::Recovery;
use crate::segment::{Segment, SegmentEnd};

/// What is known about a log apart from its segments.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Known {
    /// Records below this index are deleted, and had been durable.
    pub(super) start: u64,
    /// Records below this index had been durable.
    pub(super) durable: u64,
}

/// Returns all stored segments, repaired and durable.
pub(super) async fn recover<E: SegmentEnv>(
    env: &mut E,
    bases: &[u64],
    known: Known,
    recovery: &mut Recovery,
) -> Result<VecDeque<Segment<E::File>>, OpenError> {
    let all = probe(env, bases, OnDamage::Fail).await?;
    check_order(&all)?;
    recover_probed(env, all, known, OnDamage::Fail, recovery).await
}

/// Reads the headers and footers of the segments, and completes interrupted merges.
pub(super) async fn probe<E: SegmentEnv>(
    env: &mut E,
    bases: &[u64],
    on_damage: OnDamage,
) -> Result<VecDeque<SegmentProbe<E::File>>, OpenError> {
    let mut all = VecDeque::with_capacity(bases.len());
    let mut rest = bases;
    let mut previous = None;
    while let Some((&base, later)) = rest.split_first() {
        let found = find(env, base, previous, later.first().copied(), on_damage).await?;
        let (absorbed, later) = later.split_at(found.absorbed(later).await?);
        remove_absorbed(env, absorbed).await?;
        all.push_back(found);
        (rest, previous) = (later, Some(base));
    }
    Ok(all)
}

async fn remove_absorbed<E: SegmentEnv>(env: &mut E, bases: &[u64]) -> Result<(), OpenError> {
    for &base in bases {
        // The merged segment may not have its name on disk yet.
        env.sync_names()
            .await
            .map_err(failed("sync the directory"))?;
        let files = env.open(base).await.map_err(io_in("open", base))?;
        env.remove(base, files)
            .await
            .map_err(io_in("remove", base))?;
    }
    Ok(())
}

pub(super) async fn recover_probed<E: SegmentEnv>(
    env: &mut E,
    mut all: VecDeque<SegmentProbe<E::File>>,
    known: Known,
    on_damage: OnDamage,
    recovery: &mut Recovery,
) -> Result<VecDeque<Segment<E::File>>, OpenError> {
    let mark = all
        .iter()
        .map(SegmentProbe::mark)
        .fold(known.start.max(known.durable), u64::max);

    let mut kept: VecDeque<SegmentProbe<E::File>> = VecDeque::with_capacity(all.len());
    while let Some(mut found) = all.pop_front() {
        let mut stop = None;
        let mut proven = mark;
        if !found.trusted {
            let scan = found.scan(on_damage, recovery).await?;
            (stop, proven) = (scan.stop, mark.max(scan.proven));
            found.is_unused = scan.is_unused;
            found.segment.set_scanned(scan);
        }
        let end = found.segment.end();
        let is_whole = match all.front().map(|next| next.segment.base()) {
            None => (stop.is_none() || found.is_unused) && end >= proven,
            // A merged store that is corrupt has not absorbed the next segment, and cannot be truncated.
            Some(next) if found.segment.framing.is_sparse && on_damage == OnDamage::Keep => {
                next == end
            }
            // Records at or after the start of the next segment had been truncated before that was created.
            Some(next) => next <= end,
        };
        if found.has_header && is_whole {
            if let Some(next) = all.front() {
                trim(&mut found.segment, next.segment.base()).await?;
                // Records are truncated as well then.
                found.is_unused &= found.segment.end() == end;
            }
            cut_tail(&mut found, stop, recovery).await?;
            kept.push_back(found);
            continue;
        }
        // Later records cannot be reached. Check whether the log may end here.
        let next = all.front().map_or(u64::MAX, |next| next.segment.base());
        for later in &all {
            if proven >= next {
                break;
            }
            proven = proven.max(later.scan(on_damage, recovery).await?.proven);
        }
        let is_kept = on_damage == OnDamage::Keep && (end < proven || found.has_corrupt_header);
        let damage = damage_at_end(&found, stop);
        if is_kept || (end < known.start && found.has_header) {
            let key = kept.back().map_or(0, |it| it.segment.summary.last_key);
            if keep_damaged(&mut found, key, proven, next).await? {
                if !is_kept {
                    check_only_deleted_are_lost(&found.segment, known.start, damage)?;
                }
                if found.segment.end() < next {
                    drop_later(env, std::mem::take(&mut all), recovery).await?;
                }
                kept.push_back(found);
                continue;
            }
        } else if end < proven {
            return Err(damage.into());
        }
        drop_later(env, all, recovery).await?;
        cut_found(env, found, stop, &mut kept, recovery).await?;
        break;
    }
    finish(env, kept, recovery).await
}

fn damage_at_end<F>(found: &SegmentProbe<F>, stop: Option<&'static str>) -> Damage {
    Damage {
        segment: found.segment.base(),
        index: found.segment.end(),
        position: found.segment.store_length,
        what: stop.unwrap_or("the store ends before the last durable record"),
    }
}

/// Checks a surveyed segment whose `first` corruption is below the start of the log. If its last record is lost, later
/// ones may be lost too.
fn check_only_deleted_are_lost<F: LogFile>(
    segment: &Segment<F>,
    start: u64,
    first: Damage,
) -> Result<(), Damage> {
    let mut lost = segment.damage.iter().flat_map(|damage| &damage.lost);
    match lost.find(|lost| lost.records.end > start || lost.records.end == segment.end()) {
        Some(_) => Err(first),
        None => Ok(()),
    }
}

/// Checks that every segment follows the previous one.
fn check_order<F: LogFile>(all: &VecDeque<SegmentProbe<F>>) -> Result<(), OpenError> {
    for (before, next) in all.iter().zip(all.iter().skip(1)) {
        let base = before.segment.base();
        let named = next.segment.header.previous_base;
        if next.has_header && !before.segment.header.bases().contains(&named) {
            let end = before
                .footer
                .map_or(base, |footer| base.saturating_add(footer.count))
                .max(before.segment.end());
            return Err(OpenError::SegmentMissing {
                before: base,
                end,
                next: next.segment.base(),
            });
        }
    }
    Ok(())
}

/// Removes the segments after the log's end, the last one first.
async fn drop_later<E: SegmentEnv>(
    env: &mut E,
    mut later: VecDeque<SegmentProbe<E::File>>,
    recovery: &mut Recovery,
) -> Result<(), OpenError> {
    while let Some(found) = later.pop_back() {
        drop_segment(env, found, recovery).await?;
    }
    Ok(())
}

async fn drop_segment<E: SegmentEnv>(
    env: &mut E,
    found: SegmentProbe<E::File>,
    recovery: &mut Recovery,
) -> Result<(), OpenError> {
    let base = found.segment.base();
    tracing::warn!(
        segment = base,
        bytes = found.stored,
        "removed a segment that was never durable"
    );
    recovery.bytes_cut += found.stored;
    recovery.segments_dropped += 1;
    env.remove(base, found.segment.files)
        .await
        .map_err(io_in("remove", base))?;
    env.sync_names().await.map_err(failed("sync the directory"))
}

/// Truncates the partial write at the end of the last segment with valid records, which then is the last of `kept`.
async fn cut_found<E: SegmentEnv>(
    env: &mut E,
    mut found: SegmentProbe<E::File>,
    stop: Option<&'static str>,
    kept: &mut VecDeque<SegmentProbe<E::File>>,
    recovery: &mut Recovery,
) -> Result<(), OpenError> {
    let base = found.segment.base();
    if !found.has_header {
        match kept.back() {
            // Its name stays: after a further crash, a sealed segment at the end would look like a loss.
            Some(previous) if previous.trusted && previous.segment.footer == SegmentEnd::Sealed => {
                recovery.segments_dropped += 1;
            }
            Some(_) => return drop_segment(env, found, recovery).await,
            None => {}
        }
        recovery.bytes_cut += found.stored;
        let fresh = Segment::new(
            found.segment.files,
            found.segment.header,
            found.segment.framing.values,
        );
        found = SegmentProbe {
            segment: fresh,
            has_header: true,
            ..found
        };
        write_headers(&mut found.segment)
            .await
            .map_err(io_in("create", base))?;
    } else {
        cut_tail(&mut found, stop, recovery).await?;
    }
    kept.push_back(found);
    Ok(())
}

/// Truncates a segment after its last record.
async fn cut_tail<F: LogFile>(
    found: &mut SegmentProbe<F>,
    stop: Option<&'static str>,
    recovery: &mut Recovery,
) -> Result<(), OpenError> {
    let base = found.segment.base();
    let position = found.segment.store_length;
    let Some(bytes) = found
        .stored
        .checked_sub(position)
        .filter(|bytes| *bytes > 0)
    else {
        return Ok(());
    };
    if found.is_unused {
        tracing::debug!(segment = base, bytes, "released preallocated blocks");
        recovery.zeros_cut += bytes;
    } else {
        let reason = stop.unwrap_or("records that had been truncated");
        tracing::warn!(
            segment = base,
            position,
            bytes,
            reason,
            "truncated a partial write at the end of the log"
        );
        recovery.bytes_cut += bytes;
    }
    found
        .segment
        .files
        .store
        .truncate(position)
        .await
        .map_err(io_in("truncate", base))
}

/// Removes scanned records from index `end` on.
async fn trim<F: LogFile>(segment: &mut Segment<F>, end: u64) -> Result<(), OpenError> {
    if end >= segment.end() {
        return Ok(());
    }
    let base = segment.base();
    let kept = end - segment.base();
    if segment.lacks_entries() {
        segment
            .rebuild_entries()
            .await
            .map_err(io_in("scan", base))?;
    }
    let cut = segment.cut_at(end).await;
    let (position, summary) = cut.map_err(|error| match error {
        ReadError::Damaged(damage) => damage.into(),
        error => io_in("read", base)(io::Error::other(error)),
    })?;
    segment.set_cut(kept, position, summary);
    Ok(())
}

/// Syncs the recovered segments, and completes their indexes.
async fn finish<E: SegmentEnv>(
    env: &mut E,
    kept: VecDeque<SegmentProbe<E::File>>,
    recovery: &mut Recovery,
) -> Result<VecDeque<Segment<E::File>>, OpenError> {
    // Always, because an interrupted truncation may have removed segments without a sync. They must not reappear
    // next to new ones. And a segment gets its sealed footer only once the name of the next one is durable.
    env.sync_names()
        .await
        .map_err(failed("sync the directory"))?;
    let last = kept.len() - 1;
    let mut segments = VecDeque::with_capacity(kept.len());
    for (number, found) in kept.into_iter().enumerate() {
        let mut segment = found.segment;
        if segment.damage.is_some() {
            let synced = env
                .sync(segment.base(), &mut segment.files, Part::Store)
                .await;
            synced.map_err(io_in("sync", segment.base()))?;
        } else if !found.trusted {
            recovery.indexes_rebuilt += 1;
            rebuild(env, &mut segment, number == last)
                .await
                .map_err(io_in("rebuild the index of", segment.base()))?;
        }
        segment.rest();
        segments.push_back(segment);
    }
    Ok(segments)
}

/// A lack of space does not prevent opening a log.
fn later(error: io::Error) -> io::Result<()> {
    if is_out_of_room(&error) {
        Ok(())
    } else {
        Err(error)
    }
}

/// Syncs a scanned store, and writes its index. If there is no space for the index, its entries stay in memory and
/// are written later.
async fn rebuild<E: SegmentEnv>(
    env: &mut E,
    segment: &mut Segment<E::File>,
    is_last: bool,
) -> io::Result<()> {
    env.sync(segment.base(), &mut segment.files, Part::Store)
        .await?;
    if segment.lacks_entries() {
        segment.reindex().await?;
    } else {
        segment.reset_index().await?;
    }
    if is_last && !segment.framing.is_sparse {
        if segment.flush_index().await.is_ok() {
            segment.forget_written();
        }
        return Ok(());
    }
    if let Err(error) = segment.flush_index().await {
        return later(error);
    }
    sync_index(env, segment).await?;
    if let Err(error) = segment.write_footer(SegmentEnd::Sealed).await {
        return later(error);
    }
    segment.entries.forget_all();
    Ok(())
}
