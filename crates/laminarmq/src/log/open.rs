//! Opens or creates a log.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::flush_scheduler::FlushScheduler;
use super::reader::Shared;
use super::recover::{Known, recover};
use super::roll::{Failed, create};
use super::truncate_prefix::Begin;
use super::{Log, LogOptions};
use crate::env::{FileEnv, Part, SegmentEnv, poll_ready};
use crate::error::OpenError;
use crate::format::FileHeader;
use crate::record::Recovery;
use crate::segment::{Segment, SegmentEnd};

impl Log<FileEnv> {
    /// Opens the log in a directory with the default options. Creates the directory and the log if they
    /// do not exist.
    ///
    /// # Errors
    ///
    /// See [`OpenError`]. Nothing is changed if durable records cannot be read.
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, OpenError> {
        Self::open_dir(dir, LogOptions::default())
    }

    /// As [`Log::open`], with options.
    ///
    /// # Errors
    ///
    /// See [`OpenError`].
    pub fn open_dir(dir: impl AsRef<Path>, options: LogOptions) -> Result<Self, OpenError> {
        let env = lock_dir(dir.as_ref())?;
        poll_ready(Self::open_with(env, options))
    }
}

impl<E: SegmentEnv> Log<E> {
    /// Opens the log in an environment, or creates it if there is none. When this returns, all existing
    /// records are durable.
    ///
    /// # Errors
    ///
    /// See [`OpenError`].
    pub async fn open_with(env: E, options: LogOptions) -> Result<Self, OpenError> {
        Self::open_durable(env, options, 0).await
    }

    /// As [`Log::open_with`], if the caller knows that the records below `durable` had been synced.
    pub(crate) async fn open_durable(
        mut env: E,
        options: LogOptions,
        durable: u64,
    ) -> Result<Self, OpenError> {
        options.validate()?;
        let begin = Begin::find(&mut env).await?;
        let floor = begin.floor;
        let initial = options.initial_index;
        let mut recovery = Recovery::default();
        let segments = match begin.bases.first().map(|base| floor.max(*base)) {
            None => {
                let segment = first_segment(&mut env, begin.first_base(initial)).await?;
                begin.end_reset(&mut env).await?;
                VecDeque::from([segment])
            }
            Some(base) if base < initial => {
                return Err(OpenError::BelowInitialIndex { base, initial });
            }
            Some(_) => {
                let known = Known {
                    start: floor,
                    durable,
                };
                recover(&mut env, &begin.bases, known, &mut recovery).await?
            }
        };
        Self::of_segments(env, options, segments, floor, recovery).await
    }

    /// The log of recovered segments, which starts at `floor` or with the first one.
    pub(super) async fn of_segments(
        env: E,
        options: LogOptions,
        segments: VecDeque<Segment<E::File>>,
        floor: u64,
        recovery: Recovery,
    ) -> Result<Self, OpenError> {
        let initial = options.initial_index;
        let durable = segments.back().map_or(initial, Segment::end);
        // Some footers may be missing for lack of space.
        let sealed = segments.iter().take(segments.len().saturating_sub(1));
        let unsealed = sealed
            .map(|segment| segment.footer)
            .any(|end| end == SegmentEnd::Open);
        let start = segments.front().map_or(initial, Segment::base).max(floor);
        let truncations = Arc::default();
        let installs = Arc::default();
        let mut log = Self {
            flush_scheduler: FlushScheduler::starting(env.now_ms()),
            removals: None,
            journaling: Default::default(),
            env,
            options,
            recovery,
            segments,
            start,
            durable,
            changes: 0,
            synced: 0,
            names_changed_at: 0,
            installed_at: 0,
            truncated_at: 0,
            truncated_from: None,
            unsealed,
            sealed_for: 0,
            shared: Arc::new(Shared::new(&truncations, &installs, start, durable)),
            truncations,
            installs,
            lookups: AtomicU64::new(0),
            unfinished: false,
            poisoned: None,
            is_reset_due: false,
            short_record: Vec::new(),
            buffer: Vec::new(),
        };
        let last = log.write_segment();
        if last.footer == SegmentEnd::Sealed || last.framing.is_sparse {
            // A crash removed the segment that followed. A sealed segment is never changed again.
            log.roll().await.map_err(|error| {
                io("create a segment after a sealed one")(std::io::Error::other(error))
            })?;
        }
        Ok(log)
    }
}

/// Opens and locks a directory, and creates it if it is missing.
pub(crate) fn lock_dir(dir: &Path) -> Result<FileEnv, OpenError> {
    FileEnv::new(dir).map_err(lock_failed(dir))
}

pub(crate) fn lock_failed(dir: &Path) -> impl FnOnce(std::io::Error) -> OpenError {
    |source| match source.kind() {
        std::io::ErrorKind::WouldBlock => OpenError::InUse {
            dir: dir.to_path_buf(),
        },
        _ => OpenError::Io {
            what: format!("open the directory {}", dir.display()),
            source,
        },
    }
}

pub(crate) fn io(what: &str) -> impl FnOnce(std::io::Error) -> OpenError + use<> {
    let what = what.to_owned();
    move |source| OpenError::Io { what, source }
}

pub(crate) fn io_in(what: &str, base: u64) -> impl FnOnce(std::io::Error) -> OpenError + use<> {
    io(&format!("{what} segment {base:020}"))
}

/// Opens a stand-alone segment and recovers it as if none followed it, or creates it.
pub(crate) async fn open_segment<E: SegmentEnv>(
    env: &mut E,
    base: u64,
) -> Result<Segment<E::File>, OpenError> {
    let stored = env.list().await.map_err(io("list the segments"))?;
    if !stored.contains(&base) {
        return first_segment(env, base).await;
    }
    let mut segments = recover(env, &[base], Known::default(), &mut Recovery::default()).await?;
    Ok(segments
        .pop_back()
        .expect("recovery leaves at least one segment"))
}

/// Creates the first segment of a new log, durably, so that a missing file header always means
/// corruption.
async fn first_segment<E: SegmentEnv>(
    env: &mut E,
    base: u64,
) -> Result<Segment<E::File>, OpenError> {
    let header = FileHeader {
        base_index: base,
        created_ms: env.now_ms(),
        durable_index: base,
        previous_base: base,
        checksum: env.value_checksum().kind(),
        compacted: 0,
        sparse: 0,
    };
    let mut segment = match create(env, header).await {
        Ok(segment) => segment,
        Err(Failed::Undone(error) | Failed::Stuck(error)) => {
            return Err(io_in("create", base)(error));
        }
    };
    env.sync(base, &mut segment.files, Part::Store)
        .await
        .map_err(io_in("sync", base))?;
    env.sync_names().await.map_err(io("sync the directory"))?;
    Ok(segment)
}
