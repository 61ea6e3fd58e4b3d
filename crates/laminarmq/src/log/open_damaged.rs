//! Opens a log whose files are corrupt or missing, and keeps every record that can be read.

use std::collections::VecDeque;

use super::open::{io, io_in};
use super::recover::{Known, probe, recover_probed};
use super::segment_probe::{OnDamage, SegmentProbe, find};
use super::truncate_prefix::Begin;
use super::{Log, LogOptions};
use crate::env::{LogFile, SegmentEnv};
use crate::error::OpenError;
use crate::record::Recovery;
use crate::segment::{Segment, SegmentEnd, Survey, Surveyor};

impl<E: SegmentEnv> Log<E> {
    /// As [`Log::open_with`], but corrupt and missing records are no error. They keep their indexes, and reading one fails; see
    /// [`Log::damaged_segments`]. As after any open, records that are not known to have been durable are truncated.
    ///
    /// `start` is where the log must start, if the caller has stored that elsewhere. Missing records after it count as lost. If the
    /// start file is corrupt, it is removed, and the log starts with its first segment.
    ///
    /// # Errors
    ///
    /// See [`OpenError`].
    pub async fn open_damaged(
        env: E,
        options: LogOptions,
        start: Option<u64>,
    ) -> Result<Self, OpenError> {
        Self::open_damaged_durable(env, options, start, 0).await
    }

    /// As [`Log::open_damaged`], if the caller knows that the records below `durable` had been synced.
    pub(crate) async fn open_damaged_durable(
        mut env: E,
        options: LogOptions,
        start: Option<u64>,
        durable: u64,
    ) -> Result<Self, OpenError> {
        options.validate()?;
        let begin = find_begin(&mut env, start).await?;
        if begin.bases.is_empty() {
            let mut log = Self::open_with(env, options).await?;
            log.recovery.lacks_last_segment = !begin.resetting;
            return Ok(log);
        }
        let mut all = probe(&mut env, &begin.bases, OnDamage::Keep).await?;
        add_missing(&mut env, &mut all, start).await?;
        // A crash during a roll can leave an empty store, but never as the only one.
        let was_alone = all.len() == 1 && begin.removed == 0;
        let is_emptied = was_alone && all[0].stored == 0 && !begin.resetting;
        let footer = all.back().and_then(|last| last.footer);
        let mut recovery = Recovery {
            lacks_last_segment: footer.map_or(is_emptied, |footer| footer.is_sealed),
            ..Recovery::default()
        };
        let known = Known {
            start: begin.floor,
            durable,
        };
        let segments = recover_probed(&mut env, all, known, OnDamage::Keep, &mut recovery).await?;
        Self::of_segments(env, options, segments, begin.floor, recovery).await
    }
}

/// Reads the start file, and removes one that is corrupt or contradicts `start`.
async fn find_begin<E: SegmentEnv>(env: &mut E, start: Option<u64>) -> Result<Begin, OpenError> {
    match Begin::find(env).await {
        Ok(begin) if begin.bases.is_empty() || start.is_none_or(|start| begin.floor <= start) => {
            return Ok(begin);
        }
        Ok(_) | Err(OpenError::StartDamaged) => {}
        Err(error) => return Err(error),
    }
    tracing::warn!(
        "removing the start file of a log: it is corrupt, or has another start than expected"
    );
    env.remove_start()
        .await
        .map_err(io("remove the start file"))?;
    Begin::find(env).await
}

/// Adds empty files for the segments that later ones name as their predecessors, and for the start of the log.
async fn add_missing<E: SegmentEnv>(
    env: &mut E,
    all: &mut VecDeque<SegmentProbe<E::File>>,
    start: Option<u64>,
) -> Result<(), OpenError> {
    let mut number = 0;
    while let Some(found) = all.get(number) {
        let base = found.segment.base();
        let named = found.segment.header.previous_base;
        let previous = number.checked_sub(1).map(|it| all[it].segment.base());
        let missing = match previous {
            Some(previous) if previous < named && named < base => {
                (!has_absorbed(&all[number - 1], named).await?).then_some(named)
            }
            Some(_) => None,
            None if named < base => start.filter(|start| *start < base).map(|_| named),
            // A segment has fewer than 2^32 lost records.
            None => start
                .filter(|start| *start < base)
                .map(|start| start.max(base.saturating_sub(u32::MAX.into()))),
        };
        let Some(missing) = missing else {
            number += 1;
            continue;
        };
        all.insert(
            number,
            find(env, missing, previous, Some(base), OnDamage::Keep).await?,
        );
    }
    Ok(())
}

/// Whether the later segment with this base index was merged into `found`.
async fn has_absorbed<F: LogFile>(found: &SegmentProbe<F>, base: u64) -> Result<bool, OpenError> {
    if found.has_header {
        return Ok(found.segment.header.bases().contains(&base));
    }
    // In a rewritten store, each record proves that all before it were durable.
    let scan = found.scan(OnDamage::Keep, &mut Recovery::default()).await?;
    Ok(scan.proven >= base)
}

/// Turns a scanned segment into a damaged one. `key` is that of the record before it, `durable` the durable mark, and `next`
/// the base index of the next segment. Returns false if it has no records, not even lost ones.
pub(super) async fn keep_damaged<F: LogFile>(
    found: &mut SegmentProbe<F>,
    key: u64,
    durable: u64,
    next: u64,
) -> Result<bool, OpenError> {
    let base = found.segment.base();
    let has_index = use_index(&mut found.segment, found.footer, found.has_header).await;
    let surveyor = Surveyor {
        store: &found.lenient(),
        framing: found.segment.framing,
        index: has_index.then(|| found.segment.view()),
        durable,
        limit: next,
    };
    let survey = surveyor.run(Survey::new(base, key)).await;
    let survey = survey.map_err(io_in("scan", base))?;
    if survey.end() == base {
        found.segment.restart(found.segment.header);
        found.segment.footer = SegmentEnd::Open;
        return Ok(false);
    }
    found.segment.set_damaged(survey);
    Ok(true)
}

/// Lets lookups use the index file, if a footer shows that it is complete and its form is known.
async fn use_index<F: LogFile>(
    segment: &mut Segment<F>,
    footer: Option<crate::format::Footer>,
    has_header: bool,
) -> bool {
    let Some(footer) = footer.filter(|it| it.count > 0) else {
        return false;
    };
    segment.set_sealed(&footer);
    // Only the file header says whether the segment is sparse. The entries of a sparse one have a number in their length.
    let last = segment.view().entry(segment.end() - 1).await;
    has_header || last.is_ok_and(|it| u32::try_from(it.length).is_ok())
}
