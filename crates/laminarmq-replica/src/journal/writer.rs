//! Writes the journal, and releases its parts.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use laminarmq::{DeferredSync, LogEnv, SyncNow, is_out_of_room};

use super::format::{
    COPY_HEADER_BYTES, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, Header, REVOCATION_BYTES, Record,
    SECTOR, frame_header,
};
use super::{JOURNAL_FILES, JournalFile, JournalFs};
use crate::persist_job::JournalUse;
use crate::{GroupId, PersistJob, PersistStep, RandomSource, StateWriteError};

/// A file grows by this many zeros at a time. A sync of blocks that exist takes half as long (ADR 0006).
const GROWTH_BYTES: u64 = 1 << 20;
/// A checkpoint writes about this many bytes at a time, to at most this many stores. More would delay the syncs that clients wait for.
const CHECKPOINT_STEP_BYTES: u64 = 1 << 20;
const CHECKPOINT_STEP_LEN: u64 = 16;

/// The sizes of a journal, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct JournalLimits {
    /// Of each of the two parts.
    pub part_bytes: u64,
    /// Of one copy; at most 1 MiB.
    pub copy_bytes: usize,
}

/// The syncs after which the oldest part can be [released](Journal::release). Run them on another thread.
#[must_use = "the journal fills up"]
pub struct Checkpoint<E: LogEnv> {
    stores: Vec<DeferredSync<E>>,
    step_len: usize,
}

impl<E: LogEnv> Checkpoint<E> {
    fn new(stores: Vec<DeferredSync<E>>, bytes: u64) -> Self {
        let step_len =
            (CHECKPOINT_STEP_BYTES * stores.len() as u64 / bytes).clamp(1, CHECKPOINT_STEP_LEN);
        Self {
            stores,
            step_len: usize::try_from(step_len).expect("it was limited"),
        }
    }

    /// Syncs a few stores, and returns whether there are more. An error is fatal.
    pub fn step(&mut self) -> io::Result<bool> {
        let stores = self
            .stores
            .split_off(self.stores.len().saturating_sub(self.step_len));
        stores.iter().for_each(SyncNow::start_write_back);
        stores.iter().try_for_each(SyncNow::sync)?;
        Ok(!self.stores.is_empty())
    }
}

/// A file that the journal has created.
struct PartFile<F> {
    name: &'static str,
    file: F,
    allocated: u64,
}

/// A part that is not released.
struct Part<F> {
    stored: PartFile<F>,
    header: Header,
    /// The position of the next frame.
    end: u64,
    /// Its checkpoint has begun, and it takes only revocations.
    is_closed: bool,
}

/// The journal of a running node; see the [module](super).
pub struct Journal<F: JournalFs, E: LogEnv> {
    fs: F,
    limits: JournalLimits,
    random: Box<dyn RandomSource + Send>,
    /// Oldest first.
    parts: VecDeque<Part<F::File>>,
    unused: Vec<PartFile<F::File>>,
    generation: u64,
    /// The logs with copies. `None`: the checkpoint in progress covers all of them.
    logs: BTreeMap<GroupId, Option<DeferredSync<E>>>,
    /// The next frame, beginning with space for its header.
    frame: Vec<u8>,
    checkpoint: Option<Checkpoint<E>>,
    failed: Option<StateWriteError>,
}

type Written<T = ()> = Result<T, StateWriteError>;

fn failed(action: &'static str) -> impl FnOnce(io::Error) -> StateWriteError {
    move |cause| StateWriteError::new(action, cause).in_file("journal")
}

impl<F: JournalFile> PartFile<F> {
    fn write_durably(&mut self, position: u64, bytes: &[u8]) -> Written {
        self.file
            .write_at(position, bytes)
            .map_err(failed("writing"))?;
        self.file.sync().map_err(failed("syncing"))
    }

    /// Returns whether the file has `length` bytes afterwards.
    fn allocate(&mut self, length: u64, limit: u64, fs: &impl JournalFs) -> Written<bool> {
        static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
        if length <= self.allocated {
            return Ok(true);
        }
        let end = length.next_multiple_of(GROWTH_BYTES).min(limit);
        if length > end || !fs.has_room(end - self.allocated) {
            return Ok(false);
        }
        while self.allocated < end {
            let left = usize::try_from(end - self.allocated).unwrap_or(usize::MAX);
            let zeros = &ZEROS[..left.min(ZEROS.len())];
            match self.file.write_at(self.allocated, zeros) {
                Err(error) if is_out_of_room(&error) => return Ok(false),
                written => written.map_err(failed("extending"))?,
            }
            self.allocated += zeros.len() as u64;
        }
        Ok(true)
    }
}

impl<F: JournalFs, E: LogEnv> Journal<F, E> {
    /// An empty journal, which creates its files when it needs them. Those of an earlier process must have been
    /// [removed](super::JournalContents::finish).
    pub fn new(fs: F, limits: JournalLimits, random: Box<dyn RandomSource + Send>) -> Self {
        assert!(
            limits.copy_bytes <= FRAME_BYTES_MAX / 2,
            "a copy fits into a frame"
        );
        Self {
            fs,
            limits,
            random,
            parts: VecDeque::new(),
            unused: Vec::new(),
            generation: 0,
            logs: BTreeMap::new(),
            frame: vec![0; FRAME_HEADER_BYTES],
            checkpoint: None,
            failed: None,
        }
    }

    /// Performs [`PersistStep::Log`] for the jobs whose appends it can take, and [`PersistStep::Revoke`] for all, with one sync.
    /// The others keep their step. After an error, all are done, and have that error.
    pub fn commit<J: AsMut<PersistJob<E>>>(&mut self, jobs: &mut [J]) -> Written {
        let written = self.unless_failed(|journal| {
            jobs.iter_mut()
                .try_for_each(|job| journal.stage(job.as_mut()))?;
            journal.write_frame()
        });
        written.inspect_err(|error| {
            jobs.iter_mut()
                .for_each(|job| job.as_mut().fail(error.clone()));
        })
    }

    /// Revokes the copies of logs that are about to be deleted, durably.
    pub fn revoke(&mut self, groups: &[GroupId]) -> Written {
        self.unless_failed(|journal| {
            groups
                .iter()
                .try_for_each(|group| journal.stage_revocation(*group))?;
            journal.write_frame()
        })
    }

    /// The size of the parts that a start would replay, in bytes.
    pub fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.end).sum()
    }

    /// Begins a checkpoint, unless the journal is empty or one is in progress. A full part begins one by itself.
    pub fn begin_checkpoint(&mut self) {
        if let Some(part) = self.parts.front_mut().filter(|part| !part.is_closed) {
            part.is_closed = true;
            self.checkpoint = Some(Checkpoint::new(
                self.logs.values_mut().filter_map(Option::take).collect(),
                part.end,
            ));
        }
    }

    /// Returns a checkpoint that has begun, once.
    pub fn take_checkpoint(&mut self) -> Option<Checkpoint<E>> {
        self.checkpoint.take()
    }

    /// Ends the checkpoint with the result of its last step.
    pub fn release(&mut self, synced: io::Result<()>) -> Written {
        self.unless_failed(|journal| {
            synced.map_err(failed("syncing the segments of a checkpoint"))?;
            let part = journal.parts.pop_front_if(|part| part.is_closed);
            let mut stored = part.expect("a checkpoint is in progress").stored;
            stored.write_durably(0, &Header::RELEASED.encode())?;
            journal.unused.push(stored);
            journal.logs.retain(|_, sync| sync.is_some());
            Ok(())
        })
    }

    /// Removes the files that have no copies, to free their space.
    pub fn remove_unused(&mut self) -> Written {
        self.unless_failed(|journal| {
            let mut unused = journal.unused.drain(..);
            unused
                .try_for_each(|stored| journal.fs.remove(stored.name))
                .map_err(failed("removing a file"))
        })
    }

    fn unless_failed(&mut self, work: impl FnOnce(&mut Self) -> Written) -> Written {
        if self.failed.is_none() {
            self.failed = work(self).err();
        }
        self.failed.clone().map_or(Ok(()), Err)
    }

    fn stage(&mut self, job: &mut PersistJob<E>) -> Written {
        if job.next_step() == PersistStep::Revoke {
            job.journal = JournalUse::None;
            return self.stage_revocation(job.group);
        }
        let length = job
            .copy_bytes()
            .filter(|length| *length <= self.limits.copy_bytes);
        let (JournalUse::Copy(name), Some(length)) = (&job.journal, length) else {
            return Ok(());
        };
        if self.make_room(COPY_HEADER_BYTES + name.len() + length)?
            && let Some((at, bytes)) = job.ticket.as_ref().and_then(|ticket| ticket.read_tail())
        {
            Record::Copy {
                group: job.group,
                name,
                at,
                bytes: &bytes,
            }
            .encode(&mut self.frame);
            let (done, sync) = job.ticket.take().expect("it was just read").journaled();
            job.synced = Some(done);
            self.logs.insert(job.group, Some(sync));
        }
        Ok(())
    }

    fn stage_revocation(&mut self, group: GroupId) -> Written {
        if self.logs.remove(&group).is_some() {
            self.limit_frame(REVOCATION_BYTES)?;
            Record::Revocation(group).encode(&mut self.frame);
        }
        Ok(())
    }

    fn limit_frame(&mut self, record: usize) -> Written {
        if self.frame.len() + record > FRAME_BYTES_MAX {
            self.write_frame()?;
        }
        Ok(())
    }

    /// The space for the frame with a further record of a further log, and for one frame per revocation.
    fn needed(&self, record: usize) -> u64 {
        ((self.frame.len() + record).next_multiple_of(SECTOR) + (self.logs.len() + 1) * SECTOR)
            as u64
    }

    /// Returns whether the frame can take a record of this size.
    fn make_room(&mut self, record: usize) -> Written<bool> {
        self.limit_frame(record)?;
        let needed = self.needed(record);
        if let Some(part) = self.parts.back_mut().filter(|part| !part.is_closed)
            && part
                .stored
                .allocate(part.end + needed, self.limits.part_bytes, &self.fs)?
        {
            return Ok(true);
        }
        if self.parts.len() == JOURNAL_FILES.len() {
            return Ok(false);
        }
        self.write_frame()?;
        self.begin_checkpoint();
        self.begin_part(SECTOR as u64 + self.needed(record))
    }

    fn begin_part(&mut self, length: u64) -> Written<bool> {
        let Some(mut stored) = self.unused_file(length)? else {
            return Ok(false);
        };
        if !stored.allocate(length, self.limits.part_bytes, &self.fs)? {
            self.unused.push(stored);
            return Ok(false);
        }
        self.generation += 1;
        let header = Header {
            generation: self.generation,
            salt: self.random.next_u64(),
            previous_end: self.parts.back().map_or(0, |part| part.end),
        };
        stored.write_durably(0, &header.encode())?;
        self.parts.push_back(Part {
            stored,
            header,
            end: SECTOR as u64,
            is_closed: false,
        });
        Ok(true)
    }

    fn unused_file(&mut self, length: u64) -> Written<Option<PartFile<F::File>>> {
        if !self.unused.is_empty() || !self.fs.has_room(length) {
            return Ok(self.unused.pop());
        }
        let is_free = |name: &&str| self.parts.iter().all(|part| part.stored.name != *name);
        let name = JOURNAL_FILES
            .into_iter()
            .find(is_free)
            .expect("at most one part is in use");
        let file = self.fs.create(name).map_err(failed("creating a file"))?;
        Ok(file.map(|file| PartFile {
            name,
            file,
            allocated: 0,
        }))
    }

    fn write_frame(&mut self) -> Written {
        let (header, records) = self.frame.split_at_mut(FRAME_HEADER_BYTES);
        if records.is_empty() {
            return Ok(());
        }
        let part = self
            .parts
            .back_mut()
            .expect("there are copies, or room was made for one");
        header.copy_from_slice(&frame_header(part.header.salt, part.end, records));
        self.frame
            .resize(self.frame.len().next_multiple_of(SECTOR), 0);
        let end = part.end + self.frame.len() as u64;
        assert!(end <= part.stored.allocated, "the space was reserved");
        part.stored.write_durably(part.end, &self.frame)?;
        part.end = end;
        self.frame.truncate(FRAME_HEADER_BYTES);
        Ok(())
    }
}
