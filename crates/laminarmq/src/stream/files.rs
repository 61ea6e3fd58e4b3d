//! Opens the files of a stream, and removes a batch that a crash has left incomplete.

use std::hash::{BuildHasher, RandomState};
use std::io::ErrorKind;
use std::path::PathBuf;

use super::error::Error;
use super::group::BATCH_CONTINUES;
use super::positions::Positions;
use super::state_file::{END_FILE, StateFile, is_blank};
use crate::env::{LogEnv, poll_ready};
use crate::error::{Damage, Poisoned};
use crate::format::stream_state::Bounds;
use crate::log::segment_probe::OnDamage;
use crate::log::{Log, LogOptions};
use crate::stored::StoredLog;

/// Where a stream is stored.
pub(super) struct Disk<E> {
    pub(super) env: E,
    /// The same segments, for readers.
    pub(super) stored: StoredLog,
    pub(super) end_file: Box<dyn StateFile>,
    pub(super) positions_file: Box<dyn StateFile>,
    pub(super) dir: PathBuf,
}

pub(super) struct Files<E: LogEnv> {
    pub(super) log: Log<E>,
    pub(super) positions: Positions,
    pub(super) stored: StoredLog,
    pub(super) dir: PathBuf,
    end_file: Box<dyn StateFile>,
    /// The content of the end file.
    published: Bounds,
}

impl<E: LogEnv> Files<E> {
    pub(super) fn open(
        disk: Disk<E>,
        options: LogOptions,
        on_damage: OnDamage,
    ) -> Result<Self, Error> {
        let Disk {
            env,
            stored,
            mut end_file,
            positions_file,
            dir,
        } = disk;
        let failed = || Error::cannot(format!("open {END_FILE}"));
        let block = end_file.read().map_err(failed())?;
        let known = decode_bounds(&block)?;
        let positions = Positions::open(positions_file, on_damage)?;
        // Both files have only indexes up to which the log had been synced.
        let durable = positions
            .iter()
            .map(|position| position.next_index)
            .fold(known.map_or(0, |bounds| bounds.end), u64::max);
        let mut log = open_log(env, options, durable, on_damage)?;
        // Without the file, a `Log` has written the records, whose flags can have any meaning.
        if !is_blank(&block) {
            remove_partial_batch(&mut log, durable)?;
        }
        let published = Bounds {
            id: known.map_or_else(
                || RandomState::new().hash_one(log.now_ms()),
                |bounds| bounds.id,
            ),
            start: log.start_index(),
            end: log.end_index(),
        };
        if known != Some(published) {
            end_file.write(0, &published.encode()).map_err(failed())?;
        }
        end_file.sync().map_err(failed())?;
        Ok(Self {
            log,
            positions,
            stored,
            dir,
            end_file,
            published,
        })
    }

    /// Shows the durable records to other processes, and returns their bounds. The file is not synced: the next open corrects an old end.
    pub(super) fn publish(&mut self) -> Bounds {
        let log = &self.log;
        let (start, end) = if log.is_reset_due() {
            (log.end_index(), log.end_index())
        } else {
            (log.start_index(), log.durable_index())
        };
        let bounds = Bounds {
            start,
            end,
            ..self.published
        };
        if bounds != self.published {
            match self.end_file.write(0, &bounds.encode()) {
                Ok(()) => self.published = bounds,
                Err(error) => {
                    tracing::warn!(%error, dir = %self.dir.display(), "cannot write {END_FILE}; followers see the new records later");
                }
            }
        }
        bounds
    }

    /// Writes and syncs succeed for a file that another program has removed.
    pub(super) fn check_names(&self) -> Result<(), Poisoned> {
        let write = self.log.all_segments().back().expect("a log has a segment");
        if self.end_file.is_lost()
            || self.positions.is_lost()
            || (!self.log.is_reset_due()
                && self.stored.lacks_store(write.base(), write.store_length))
        {
            return Err(Poisoned {
                during: "finding its files",
                kind: ErrorKind::NotFound,
            });
        }
        Ok(())
    }

    pub(super) fn close(mut self) -> Result<(), Error> {
        self.check_names()?;
        self.end_file
            .sync()
            .map_err(Error::cannot(format!("sync {END_FILE}")))?;
        Ok(poll_ready(self.log.close())?)
    }
}

pub(super) fn decode_bounds(block: &[u8]) -> Result<Option<Bounds>, Error> {
    Bounds::decode(block)
        .map_err(|error| Error::of_kind(ErrorKind::InvalidData, format!("{END_FILE}: {error}")))
}

/// Never returns a log that ends below `durable`: consumers would skip the records that get those indexes again.
fn open_log<E: LogEnv>(
    mut env: E,
    options: LogOptions,
    durable: u64,
    on_damage: OnDamage,
) -> Result<Log<E>, Error> {
    let is_missing = durable > 0
        && poll_ready(env.list())?.is_empty()
        && poll_ready(env.read_start())?.is_none();
    let missing = |index| {
        Error::Corrupt(Damage {
            segment: index,
            index,
            position: 0,
            what: "the segments are missing",
        })
    };
    let mut log = match on_damage {
        OnDamage::Fail if is_missing => return Err(missing(0)),
        OnDamage::Fail => poll_ready(Log::open_durable(env, options, durable))?,
        OnDamage::Keep => poll_ready(Log::open_damaged_durable(env, options, None, durable))?,
    };
    if log.end_index() < durable {
        if on_damage == OnDamage::Fail || log.start_index() < log.end_index() {
            return Err(missing(log.end_index()));
        }
        poll_ready(log.reset(durable))?;
    }
    Ok(log)
}

fn remove_partial_batch<E: LogEnv>(log: &mut Log<E>, durable: u64) -> Result<(), Error> {
    let mut end = log.end_index();
    while end > durable.max(log.start_index())
        && poll_ready(log.entry(end - 1))?.flags & BATCH_CONTINUES != 0
    {
        end -= 1;
    }
    if end < log.end_index() {
        tracing::warn!(
            index = end,
            records = log.end_index() - end,
            "removing a batch that was not written completely"
        );
        // A batch is in one segment. Truncating that one, even to nothing, needs no copy of the sealed segment before it.
        let segment = log
            .segments()
            .skip(1)
            .take_while(|segment| segment.base_index <= end)
            .count();
        poll_ready(log.cut_segment(segment, end))?;
    }
    Ok(())
}
