//! Writes the journal, and releases its parts.

use std::collections::VecDeque;
use std::io;

use laminarmq::{DeferredSync, FailedSync, LogEnv};

use super::format::{
    COPY_HEADER_BYTES, FRAME_BYTES_MAX, Header, REVOCATION_BYTES, SECTOR, put_copy, put_revocation,
};
use super::frame::Frame;
use super::group_map::GroupMap;
use super::part_file::{GROWTH_BYTES, PartFile};
use super::{
    Checkpoint, Extended, Extension, JOURNAL_FILES, JournalFs, PieceLimits, PieceSchedule, Written,
    failed,
};
use crate::persist_job::JournalUse;
use crate::{GroupId, PersistJob, PersistStep, RandomSource, StateWriteError};

/// Once a part has filled half of its file, the other file is extended to this multiple of its length.
const GROWTH_FACTOR: u64 = 4;

/// The limits of a journal.
#[derive(Clone, Copy, Debug)]
pub struct JournalLimits {
    /// The size of each of the two parts.
    pub part_bytes: u64,
    /// The size of one copy; at most 1 MiB.
    pub copy_bytes: usize,
    /// When the stores of its copies are written.
    pub pieces: PieceLimits,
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
    /// The length to which the unused file is being extended.
    wanted_length: Option<u64>,
    /// An [`Extension`] has that file.
    is_extending: bool,
    /// An erasure was asked for while an [`Extension`] had that file.
    must_erase_extended: bool,
    generation: u64,
    /// The logs with copies. `None`: the checkpoint in progress covers all of them.
    logs: GroupMap<Option<DeferredSync<E>>>,
    pieces: PieceSchedule,
    /// The next frame of the newest part.
    frame: Frame,
    /// A checkpoint that has begun, until [`Self::take_checkpoint`].
    checkpoint: Option<Checkpoint<E>>,
    /// The checkpoint that was taken, until [`Self::release`].
    running_checkpoint: Option<Checkpoint<E>>,
    failed: Option<StateWriteError>,
}

impl<F: JournalFs, E: LogEnv> Journal<F, E> {
    /// An empty journal, which creates its files when it needs them. Those of an earlier process must have been
    /// [emptied](super::JournalContents::finish).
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
            wanted_length: None,
            is_extending: false,
            must_erase_extended: false,
            generation: 0,
            logs: GroupMap::default(),
            pieces: PieceSchedule::new(limits.pieces),
            frame: Frame::default(),
            checkpoint: None,
            running_checkpoint: None,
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

    /// Its directory.
    pub fn fs(&self) -> &F {
        &self.fs
    }

    /// The size of the parts that a start would replay, in bytes.
    pub fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.end).sum()
    }

    /// Begins a checkpoint, unless the journal is empty or one is in progress. A full part begins one by itself.
    pub fn begin_checkpoint(&mut self) {
        if let Some(part) = self.parts.front_mut().filter(|part| !part.is_closed) {
            part.is_closed = true;
            let mut logs = Vec::from_iter(&mut self.logs);
            logs.sort_unstable_by_key(|(group, _)| **group);
            let stores = logs.into_iter().filter_map(|(_, sync)| sync.take());
            self.checkpoint = Some(Checkpoint::new(stores.collect()));
        }
    }

    /// Begins to remove all present copies from the files, as after a deletion of records. Each part is erased after its checkpoint,
    /// by an [`Extension`].
    pub fn erase(&mut self) {
        let parts = self.parts.iter_mut().map(|part| &mut part.stored);
        for stored in parts.chain(&mut self.unused) {
            stored.must_erase = stored.written > 0;
        }
        self.must_erase_extended = self.is_extending;
        self.continue_erasure();
    }

    /// Whether a file may have copies, which an erasure would remove.
    pub fn has_frames(&self) -> bool {
        self.is_extending
            || !self.parts.is_empty()
            || self.unused.iter().any(|stored| stored.written > 0)
    }

    /// The next part needs the other file, so that is erased before the present part is closed.
    fn continue_erasure(&mut self) {
        let is_other_clean =
            !self.is_extending && !self.unused.iter().any(|stored| stored.must_erase);
        if is_other_clean && self.parts.iter().any(|part| part.stored.must_erase) {
            self.begin_checkpoint();
        }
    }

    /// Returns a checkpoint that has begun, once.
    pub fn take_checkpoint(&mut self) -> Option<Checkpoint<E>> {
        let checkpoint = self.checkpoint.take()?;
        self.running_checkpoint = Some(checkpoint.share());
        Some(checkpoint)
    }

    /// Ends the checkpoint with the result of its last step.
    pub fn release(&mut self, synced: io::Result<()>) -> Written {
        self.unless_failed(|journal| {
            synced
                .map_err(FailedSync::mark)
                .map_err(failed("syncing the segments of a checkpoint"))?;
            journal.running_checkpoint = None;
            journal.release_closed_part()?;
            journal.continue_erasure();
            Ok(())
        })
    }

    /// How full the next part is, in percent, during a checkpoint. At 100, the journal takes no more copies.
    pub fn pressure(&self) -> u64 {
        self.parts
            .get(1)
            .map_or(0, |part| part.end * 100 / self.limits.part_bytes)
    }

    /// Says when the appends that wait in memory must be written. Without it, only checkpoints write them.
    pub fn pieces(&self) -> &PieceSchedule {
        &self.pieces
    }

    /// Returns the next step of extending the unused file. If nobody runs these, commits write the zeros.
    pub fn take_extension(&mut self) -> Written<Option<Extension<F::File>>> {
        let mut extension = None;
        self.unless_failed(|journal| {
            extension = journal.next_extension()?;
            Ok(())
        })?;
        Ok(extension)
    }

    /// Takes the file back.
    pub fn extended(
        &mut self,
        Extended {
            mut stored,
            had_room,
        }: Extended<F::File>,
    ) -> Written {
        self.is_extending = false;
        stored.must_erase = std::mem::take(&mut self.must_erase_extended) && stored.written > 0;
        self.unused.push(stored);
        self.continue_erasure();
        self.unless_failed(|journal| {
            if !had_room? {
                journal.wanted_length = None;
            }
            Ok(())
        })
    }

    /// Empties the files that have no copies, to free their space.
    pub fn clear_unused(&mut self) -> Written {
        self.unless_failed(|journal| {
            let mut unused = journal.unused.drain(..);
            unused
                .try_for_each(|stored| journal.fs.clear(stored.name))
                .map_err(failed("emptying a file"))
        })
    }

    fn unless_failed(&mut self, work: impl FnOnce(&mut Self) -> Written) -> Written {
        if self.failed.is_none() {
            self.failed = work(self).err();
        }
        self.failed.clone().map_or(Ok(()), Err)
    }

    /// Releases the part whose checkpoint has ended, unless a full disk has caused that already.
    fn release_closed_part(&mut self) -> Written {
        let Some(Part { mut stored, .. }) = self.parts.pop_front_if(|part| part.is_closed) else {
            return Ok(());
        };
        stored.release(&mut self.fs)?;
        self.unused.push(stored);
        for (group, _) in self.logs.extract_if(|_, sync| sync.is_none()) {
            self.pieces.lock().forget(group);
        }
        Ok(())
    }

    /// Takes the place of a frame that the disk has no space for. The syncs of the stores make its copies unnecessary, and the release of
    /// all parts does the same for its revocations.
    fn release_all_parts(&mut self) -> Written {
        let mut running = self.running_checkpoint.as_ref().map(Checkpoint::share);
        while !self.parts.is_empty() {
            self.begin_checkpoint();
            let checkpoint = running.take().or_else(|| self.checkpoint.take());
            let mut checkpoint = checkpoint.expect("a closed part has a checkpoint");
            checkpoint
                .step(usize::MAX)
                .map_err(FailedSync::mark)
                .map_err(failed("syncing the segments on a full disk"))?;
            self.release_closed_part()?;
        }
        Ok(())
    }

    fn next_extension(&mut self) -> Written<Option<Extension<F::File>>> {
        if !self.is_extending
            && let Some(index) = self.unused.iter().position(|stored| stored.must_erase)
        {
            self.is_extending = true;
            let stored = self.unused.remove(index);
            return Ok(Some(Extension {
                end: stored.allocated,
                stored,
            }));
        }
        let has_unused = self.parts.len() == 1 && !self.is_extending;
        let Some(length) = self.wanted_length.take_if(|_| has_unused) else {
            return Ok(None);
        };
        let Some(stored) = self.unused_file(SECTOR as u64)? else {
            return Ok(None);
        };
        let end = length.min(stored.allocated + GROWTH_BYTES);
        if end <= stored.allocated || !self.fs.has_room(end - stored.allocated) {
            self.unused.push(stored);
            return Ok(None);
        }
        (self.wanted_length, self.is_extending) = (Some(length), true);
        Ok(Some(Extension { stored, end }))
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
            && let Some(ticket) = (job.ticket)
                .take_if(|ticket| put_copy(self.frame.records(), job.group, name, ticket))
        {
            let (done, sync) = ticket.journaled();
            job.synced = Some(done);
            self.pieces.lock().add(job.group, length, &sync);
            self.logs.insert(job.group, Some(sync));
        }
        Ok(())
    }

    fn stage_revocation(&mut self, group: GroupId) -> Written {
        if self.logs.remove(&group).is_some() {
            self.pieces.lock().forget(group);
            self.limit_frame(REVOCATION_BYTES)?;
            // A full disk may just have released the copies.
            if !self.parts.is_empty() {
                put_revocation(self.frame.records(), group);
            }
        }
        Ok(())
    }

    fn limit_frame(&mut self, record: usize) -> Written {
        if self.frame.length() + record > FRAME_BYTES_MAX {
            self.write_frame()?;
        }
        Ok(())
    }

    /// The space for the frame with a further record of a further log, and for one frame per revocation.
    fn needed(&self, record: usize) -> u64 {
        ((self.frame.length() + record).next_multiple_of(SECTOR) + (self.logs.len() + 1) * SECTOR)
            as u64
    }

    /// Returns whether the frame can take a record of this size.
    fn make_room(&mut self, record: usize) -> Written<bool> {
        self.limit_frame(record)?;
        let needed = self.needed(record);
        if let Some(part) = self.parts.back_mut().filter(|part| !part.is_closed) {
            let allocated = part.stored.allocated;
            // It continues in a file that is ready, rather than writing zeros while clients wait.
            let has_longer = self.unused.iter().any(|it| it.allocated >= 2 * allocated);
            let limit = if has_longer {
                allocated
            } else {
                self.limits.part_bytes
            };
            if part.stored.allocate(part.end + needed, limit, &self.fs)? {
                return Ok(true);
            }
        }
        if self.parts.len() == JOURNAL_FILES.len() {
            return Ok(false);
        }
        self.write_frame()?;
        self.begin_checkpoint();
        self.begin_part(SECTOR as u64 + self.needed(record))
    }

    fn begin_part(&mut self, length: u64) -> Written<bool> {
        // The end of a checkpoint whose part is gone must not release a new one.
        if self.parts.is_empty() && self.running_checkpoint.is_some() {
            return Ok(false);
        }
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
        let encoded = header.encode();
        if !stored.write_durably(0, &encoded)? {
            self.unused.push(stored);
            return Ok(false);
        }
        self.frame.follow(&encoded);
        self.parts.push_back(Part {
            stored,
            header,
            end: SECTOR as u64,
            is_closed: false,
        });
        Ok(true)
    }

    fn unused_file(&mut self, length: u64) -> Written<Option<PartFile<F::File>>> {
        if !self.unused.is_empty() || self.is_extending || !self.fs.has_room(length) {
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
            written: 0,
            must_erase: false,
        }))
    }

    fn write_frame(&mut self) -> Written {
        if !self.frame.has_records() {
            return Ok(());
        }
        let part = self
            .parts
            .back_mut()
            .expect("there are copies, or room was made for one");
        let end = part.end + self.frame.length().next_multiple_of(SECTOR) as u64;
        assert!(end <= part.stored.allocated, "the space was reserved");
        let room = usize::try_from(part.stored.allocated - part.end).unwrap_or(usize::MAX);
        let had_space = self
            .frame
            .finish((part.header.salt, part.end), room, |blocks, head| {
                part.stored.write_frame(part.end, blocks, head)
            })?;
        if !had_space {
            return self.release_all_parts();
        }
        if end > part.stored.allocated / 2 {
            let length = part.stored.allocated * GROWTH_FACTOR;
            self.wanted_length = Some(length.min(self.limits.part_bytes));
        }
        part.end = end;
        Ok(())
    }
}
