//! The disk of a node: the segments and the file `raft-state`, with a common power supply.
//!
//! All syncs are counted, and each can be the one at which the power fails. Then it returns an error, like all
//! later syncs, until [`Disk::crash`] determines the remaining data.

mod capacity;
mod damage;
mod journal;
mod state;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use laminarmq::{
    BufferWriter, InstallError, LogEnv, MemEnv, NewFile, Part, Remover, SegmentEnv, SegmentFiles,
    SyncNow, poll_ready,
};

use crate::random::Random;

pub(crate) use capacity::{Capacity, FiniteDisk};
pub(crate) use damage::Harm;
use state::StateFiles;

/// Size of an atomic write to the media, in bytes.
const SECTOR: usize = 512;

/// Faults outside of the model, for canaries.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskFaults {
    /// Syncs of segments have no effect, and report success.
    pub(crate) segments: bool,
    /// Syncs of the file `raft-state` have no effect, except for the first few, and report success.
    pub(crate) state: bool,
}

#[derive(Debug, Default)]
struct Power {
    syncs: u64,
    cut_at: Option<u64>,
    /// The same, but other faults neither replace nor cancel it.
    planned_cut: Option<u64>,
    is_cut: bool,
    fail_next: bool,
    is_full: bool,
    /// Free space for the file `raft-state`, in bytes, if the disk is full.
    state_space: Option<usize>,
    has_failed: bool,
    faults: DiskFaults,
    /// Number of syncs of the file `raft-state`.
    state_syncs: u64,
}

impl Power {
    /// Returns whether to perform a sync or only to report success. Fails without power.
    fn sync(&mut self, is_faulty: bool) -> io::Result<bool> {
        if self.is_cut {
            return Err(io::Error::other("the power has failed"));
        }
        let number = self.syncs;
        self.syncs += 1;
        if [self.cut_at, self.planned_cut].contains(&Some(number)) {
            self.is_cut = true;
            return Err(io::Error::other("the power failed at this sync"));
        }
        if std::mem::take(&mut self.fail_next) {
            self.has_failed = true;
            return Err(io::Error::other("the sync failed"));
        }
        Ok(!is_faulty)
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .expect("no code panics while it holds this lock")
}

/// Space that a starting process has on a full disk, in bytes: enough to recover the log, to reset it, and to save the state.
const RESERVED_BYTES: u64 = 16_000;

/// The disk of a node. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    segments: MemEnv,
    state: Arc<Mutex<StateFiles>>,
    power: Arc<Mutex<Power>>,
    finite: Option<FiniteDisk>,
}

impl Disk {
    pub(crate) fn new(faults: DiskFaults) -> Self {
        let power = Power {
            faults,
            ..Power::default()
        };
        Self {
            segments: MemEnv::new(),
            state: Arc::default(),
            power: Arc::new(Mutex::new(power)),
            finite: None,
        }
    }

    /// Returns an independent copy, as processes see the disk now, without scheduled faults. It is durable.
    pub(crate) fn copy(&self) -> Self {
        let copy = Self::new(lock(&self.power).faults);
        let copy = Self {
            segments: self.segments.crashed_copy(|_| true),
            ..copy
        };
        *lock(&copy.state) = lock(&self.state).copy();
        copy.fill(None);
        copy
    }

    /// Returns the segments of another log on this disk: none, or a durable copy of those of `like`.
    pub(crate) fn another_log(&self, like: Option<&Self>) -> Self {
        let segments = like.map_or_else(MemEnv::new, |it| it.copy().segments);
        Self {
            finite: (self.finite()).map(|it| FiniteDisk::with_log(&it.capacity, &segments)),
            segments,
            state: Arc::default(),
            power: Arc::clone(&self.power),
        }
    }

    /// Number of syncs.
    pub(crate) fn syncs(&self) -> u64 {
        lock(&self.power).syncs
    }

    /// Schedules a power loss at the sync with this number, counted from 0 over the lifetime of the disk.
    pub(crate) fn cut_at(&self, sync: Option<u64>) {
        lock(&self.power).cut_at = sync;
    }

    /// As [`Self::cut_at`], whatever other faults there are.
    pub(crate) fn plan_cut(&self, sync: Option<u64>) {
        lock(&self.power).planned_cut = sync;
    }

    /// Whether the power has failed at a sync.
    pub(crate) fn is_cut(&self) -> bool {
        lock(&self.power).is_cut
    }

    /// A new process starts: clears the failed syncs of the previous one. On a full disk, a starting broker first releases
    /// a part of the space that it has reserved.
    pub(crate) fn start(&self) {
        lock(&self.power).has_failed = false;
        if self.is_full() {
            self.fill(Some(RESERVED_BYTES));
        }
    }

    /// The process ends, and its appends that wait in memory are lost.
    pub(crate) fn kill(&self) {
        self.segments.kill();
    }

    /// Whether a sync of this process has failed.
    pub(crate) fn has_failed(&self) -> bool {
        lock(&self.power).has_failed
    }

    /// The next sync fails, once.
    pub(crate) fn fail_next_sync(&self) {
        lock(&self.power).fail_next = true;
    }

    /// Cancels all scheduled faults.
    pub(crate) fn cancel_faults(&self) {
        if self.finite.is_none() {
            self.fill(None);
        }
        let mut power = lock(&self.power);
        power.cut_at = None;
        power.fail_next = false;
    }

    /// Limits the free space for segments, and also for `raft-state`, to this number of bytes. `None` removes the limits.
    pub(crate) fn fill(&self, room: Option<u64>) {
        self.segments
            .set_capacity(room.map(|room| self.segment_bytes() + room));
        let mut power = lock(&self.power);
        power.is_full = room.is_some();
        power.state_space = room.map(|room| usize::try_from(room).expect("a few bytes"));
    }

    /// Allocates space for `raft-state`. Returns how many of the bytes fit.
    fn allocate_state(&self, bytes: usize) -> usize {
        let mut power = lock(&self.power);
        let Some(space) = &mut power.state_space else {
            return self.fitting(bytes);
        };
        let fits = bytes.min(*space);
        *space -= fits;
        fits
    }

    /// Whether a write may fail because the disk is full.
    pub(crate) fn is_full(&self) -> bool {
        lock(&self.power).is_full
    }

    fn segment_bytes(&self) -> u64 {
        let bases = poll_ready(self.segments.clone().list()).unwrap_or_default();
        let parts = [Part::Store, Part::Index];
        let files = bases
            .iter()
            .flat_map(|&base| parts.map(|part| (base, part)));
        files
            .filter_map(|(base, part)| Some(self.segments.file(base, part)?.len() as u64))
            .sum()
    }

    pub(crate) fn set_now_ms(&self, now_ms: u64) {
        self.segments
            .set_now_ms(i64::try_from(now_ms).expect("runs are short"));
    }

    /// A power loss and a restart. Returns the numbers of unsynced changes that were lost and kept.
    pub(crate) fn crash(&self, random: &mut Random) -> (u64, u64) {
        let (mut lost, mut kept) = (0, 0);
        // In most cases all or none of the changes are kept, sometimes a mixture.
        let chance = random.pick(&[0, 0, 250, 500, 900, 1000]);
        let mut keep = || {
            let keep = random.per_mille(chance);
            *if keep { &mut kept } else { &mut lost } += 1;
            keep
        };
        self.segments.crash_with(|_| keep());
        let mut power = lock(&self.power);
        // With the canary the file is reset completely: a part of it would be detected as corruption.
        lock(&self.state).crash(&mut || keep() && !power.faults.state);
        power.is_cut = false;
        power.has_failed = false;
        power.cut_at = None;
        power.fail_next = false;
        (lost, kept)
    }

    /// All bytes of these segments and of the file `raft-state`, for the trace.
    pub(crate) fn bytes(&self, bases: &[u64]) -> Vec<u8> {
        let mut all = Vec::new();
        for &base in bases {
            for part in [Part::Store, Part::Index] {
                all.extend(self.segments.file(base, part).unwrap_or_default());
            }
        }
        let state = lock(&self.state);
        for (name, &file) in &state.names {
            all.extend_from_slice(name.as_bytes());
            all.extend_from_slice(&state.files[file].live);
        }
        all
    }
}

impl SegmentEnv for Disk {
    type File = <MemEnv as SegmentEnv>::File;

    async fn list(&mut self) -> io::Result<Vec<u64>> {
        self.segments.list().await
    }

    async fn open(&mut self, base_index: u64) -> io::Result<SegmentFiles<Self::File>> {
        self.segments.open(base_index).await
    }

    async fn remove(&mut self, base_index: u64, files: SegmentFiles<Self::File>) -> io::Result<()> {
        self.segments.remove(base_index, files).await
    }

    async fn remove_index(&mut self, base_index: u64) -> io::Result<()> {
        self.segments.remove_index(base_index).await
    }

    async fn prepare_replace(
        &mut self,
        base_index: u64,
        files: &mut SegmentFiles<Self::File>,
        length: u64,
    ) -> io::Result<()> {
        self.segments
            .prepare_replace(base_index, files, length)
            .await
    }

    async fn replace(
        &mut self,
        base_index: u64,
        files: &mut SegmentFiles<Self::File>,
        length: u64,
    ) -> io::Result<()> {
        // Two of the steps are syncs of names. A faulty sync would break the atomicity of the operation.
        lock(&self.power).sync(false)?;
        self.segments.replace(base_index, files, length).await
    }

    async fn sync(
        &mut self,
        base_index: u64,
        files: &mut SegmentFiles<Self::File>,
        part: Part,
    ) -> io::Result<()> {
        let is_faulty = lock(&self.power).faults.segments;
        if lock(&self.power).sync(is_faulty)? {
            self.segments.sync(base_index, files, part).await?;
        }
        Ok(())
    }

    async fn sync_names(&mut self) -> io::Result<()> {
        if lock(&self.power).sync(false)? {
            self.segments.sync_names().await?;
        }
        Ok(())
    }

    async fn read_start(&mut self) -> io::Result<Option<Bytes>> {
        self.segments.read_start().await
    }

    async fn write_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        // The data is durable when this returns.
        if lock(&self.power).sync(false)? {
            self.segments.write_start(bytes).await?;
        }
        Ok(())
    }

    async fn remove_start(&mut self) -> io::Result<()> {
        self.segments.remove_start().await
    }

    fn now_ms(&self) -> i64 {
        self.segments.now_ms()
    }
}

impl Remover for Disk {
    fn remove_segment(&mut self, base_index: u64) -> io::Result<()> {
        let files = poll_ready(self.open(base_index))?;
        poll_ready(self.remove(base_index, files))
    }

    fn store_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        poll_ready(self.write_start(bytes))
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        poll_ready(self.sync_names())
    }
}

impl LogEnv for Disk {
    type Sync = DiskSync;

    fn sync_handle(&self, file: &Self::File) -> DiskSync {
        DiskSync {
            inner: self.segments.sync_handle(file),
            power: Arc::clone(&self.power),
            of_file: true,
        }
    }

    fn remover(&self) -> Option<Box<dyn Remover>> {
        Some(Box::new(self.clone()))
    }

    fn names_sync_handle(&self) -> DiskSync {
        DiskSync {
            inner: self.segments.names_sync_handle(),
            power: Arc::clone(&self.power),
            of_file: false,
        }
    }

    fn new_file(&self, base_index: u64, part: Part) -> Option<Box<dyn NewFile>> {
        Some(Box::new(NewDiskFile {
            inner: self.segments.new_file(base_index, part)?,
            power: Arc::clone(&self.power),
        }))
    }

    fn install(&mut self, base_index: u64) -> Result<SegmentFiles<Self::File>, InstallError> {
        self.segments.install(base_index)
    }
}

/// A new file of a segment, whose syncs depend on the power supply.
struct NewDiskFile {
    inner: Box<dyn NewFile>,
    power: Arc<Mutex<Power>>,
}

impl NewFile for NewDiskFile {
    fn create(&mut self) -> io::Result<()> {
        self.inner.create()
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.inner.append(bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        lock(&self.power).sync(false)?;
        self.inner.sync()
    }

    fn sync_names(&mut self) -> io::Result<()> {
        lock(&self.power).sync(false)?;
        self.inner.sync_names()
    }

    fn remove(&mut self) {
        self.inner.remove();
    }
}

/// A sync that depends on the power supply.
#[derive(Debug)]
pub(crate) struct DiskSync {
    inner: <MemEnv as LogEnv>::Sync,
    power: Arc<Mutex<Power>>,
    of_file: bool,
}

impl SyncNow for DiskSync {
    fn sync(&self) -> io::Result<()> {
        let is_faulty = self.of_file && lock(&self.power).faults.segments;
        if lock(&self.power).sync(is_faulty)? {
            self.inner.sync()
        } else {
            Ok(())
        }
    }

    fn buffer_writer(&self) -> Option<BufferWriter> {
        self.inner.buffer_writer()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use laminarmq_replica::StateFs;

    use super::*;

    #[test]
    fn synced_data_is_kept_and_unsynced_data_may_be_lost() {
        let mut disk = Disk::new(DiskFaults::default());
        let mut random = Random::new(1, 0);
        StateFs::write(&mut disk, "a", b"old").unwrap();
        StateFs::sync(&mut disk, "a").unwrap();
        StateFs::sync_names(&mut disk).unwrap();
        StateFs::append(&mut disk, "a", b" and new").unwrap();
        let mut seen = BTreeSet::new();
        for _ in 0..200 {
            let mut copy = Disk::new(DiskFaults::default());
            {
                let from = lock(&disk.state);
                let mut to = lock(&copy.state);
                to.files.clone_from(&from.files);
                to.names.clone_from(&from.names);
                to.names_media.clone_from(&from.names_media);
            }
            copy.crash(&mut random);
            seen.insert(
                StateFs::read(&mut copy, "a")
                    .unwrap()
                    .expect("its name was synced"),
            );
        }
        assert!(seen.contains(&b"old"[..]) && seen.contains(&b"old and new"[..]));
        assert!(
            seen.contains(&b"old\0\0\0\0\0\0\0\0"[..]),
            "the new length without the data: {seen:?}"
        );
    }

    #[test]
    fn the_power_fails_at_the_given_sync() {
        let mut disk = Disk::new(DiskFaults::default());
        StateFs::write(&mut disk, "a", b"x").unwrap();
        disk.cut_at(Some(1));
        StateFs::sync(&mut disk, "a").unwrap();
        StateFs::sync_names(&mut disk).unwrap_err();
        assert!(disk.is_cut());
        StateFs::sync(&mut disk, "a").unwrap_err();
        disk.crash(&mut Random::new(1, 0));
        assert!(!disk.is_cut());
        assert_eq!(disk.syncs(), 2);
    }
}
