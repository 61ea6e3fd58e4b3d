//! Reads the journal of an earlier process, and writes its copies back to the stores.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use laminarmq::TailPosition;

use super::format::{
    BadHeader, FRAME_HEADER_BYTES, Header, Record, SECTOR, VERSION, frame_header, records_length,
};
use super::{JOURNAL_FILES, JournalFile, JournalFs};
use crate::wire::{Cursor, Decode, Short};
use crate::{GroupId, GroupState, RaftStateFile, StateFs};

/// Consecutive copies are restored together, up to about this many bytes.
const RUN_BYTES: u64 = 512 << 10;

/// The copies in a journal that are not revoked. Only their positions are in memory.
#[derive(Debug)]
pub struct JournalContents<F> {
    /// Oldest first.
    files: Vec<(&'static str, F)>,
    logs: BTreeMap<GroupId, JournaledLog>,
    corruption: Option<String>,
    is_cut_short: bool,
}

/// The copies of one log.
#[derive(Debug)]
pub struct JournaledLog {
    /// Its group.
    pub group: GroupId,
    /// Its [name](crate::ReplicaConfig::journal_name), not validated.
    pub name: String,
    /// The base index of the segment that they belong to.
    pub segment: u64,
    runs: Vec<Run>,
}

#[derive(Debug)]
struct Run {
    at: TailPosition,
    length: u64,
    pieces: Vec<Piece>,
}

/// The bytes of one copy.
#[derive(Debug)]
struct Piece {
    file: u8,
    position: u32,
    length: u32,
}

/// The result of a replay for one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replayed {
    /// The store has all copies, or the records that have replaced them.
    Whole,
    /// The store lacks what a copy followed: it is damaged, or the crash came between a truncation and its revocation.
    Incomplete,
}

impl<F: JournalFile> JournalContents<F> {
    /// Reads and verifies the journal. Corruption is no error.
    pub fn read(fs: &impl JournalFs<File = F>) -> io::Result<Self> {
        let mut contents = Self {
            files: Vec::new(),
            logs: BTreeMap::new(),
            corruption: None,
            is_cut_short: false,
        };
        let mut parts = Vec::new();
        for name in JOURNAL_FILES {
            if let Some(file) = fs.open(name)? {
                parts.push((contents.read_header(name, &file)?, name, file));
            }
        }
        parts.sort_by_key(|(header, ..)| header.generation);
        for (number, (header, name, file)) in (0..).zip(&parts) {
            if *header != Header::RELEASED {
                let end = contents.read_frames(number, name, file, header.salt)?;
                if parts
                    .get(usize::from(number) + 1)
                    .is_some_and(|(next, ..)| next.previous_end != end)
                {
                    contents.corrupt(name, end);
                }
            }
        }
        contents
            .files
            .extend(parts.into_iter().map(|(_, name, file)| (name, file)));
        Ok(contents)
    }

    /// Where synced bytes are corrupt, if any are. Each log may then lack acknowledged entries.
    pub fn corruption(&self) -> Option<&str> {
        self.corruption.as_deref()
    }

    /// Whether a file ends in or directly after a frame. Only an earlier version leaves it so without a loss.
    pub fn is_cut_short(&self) -> bool {
        self.is_cut_short
    }

    /// The logs with copies.
    pub fn logs(&self) -> impl Iterator<Item = &JournaledLog> {
        self.logs.values()
    }

    /// Writes the copies of a log to the store of their segment, also if it seems to have them, and syncs it.
    pub fn replay(&self, log: &JournaledLog, store: &mut impl JournalFile) -> io::Result<Replayed> {
        let mut replayed = Replayed::Whole;
        let mut copy = Vec::new();
        for run in &log.runs {
            copy.clear();
            for piece in &run.pieces {
                let (_, file) = &self.files[usize::from(piece.file)];
                copy.extend_from_slice(
                    &file.read_at(piece.position.into(), piece.length as usize)?,
                );
            }
            let Some(length) = run.at.restorable(&copy, store, store.length()?)? else {
                replayed = Replayed::Incomplete;
                continue;
            };
            store.write_at(run.at.position, &copy[..length])?;
            if length < copy.len() {
                break;
            }
        }
        store.sync()?;
        Ok(replayed)
    }

    /// Ends a replay: saves that the replicas for which `may_lack` is true are in doubt, and then empties the journal.
    pub fn finish(
        self,
        fs: &mut impl JournalFs,
        states: &mut RaftStateFile<impl StateFs>,
        may_lack: impl Fn(GroupId) -> bool,
    ) -> io::Result<()> {
        let doubted = states.groups().filter(|state| may_lack(state.group));
        let doubted: Vec<_> = doubted
            .map(|state| GroupState {
                in_doubt: true,
                ..state.clone()
            })
            .collect();
        states.save(doubted).map_err(io::Error::other)?;
        // The newer part has revocations of the older one, so it goes last.
        let names: Vec<_> = self.files.into_iter().map(|(name, _)| name).collect();
        names.iter().try_for_each(|name| fs.clear(name))?;
        for name in JOURNAL_FILES.iter().filter(|name| !names.contains(name)) {
            fs.create(name)?;
        }
        Ok(())
    }

    fn corrupt(&mut self, name: &str, position: u64) {
        self.corruption
            .get_or_insert_with(|| format!("{name} is corrupt at byte {position}"));
    }

    fn read_header(&mut self, name: &str, file: &F) -> io::Result<Header> {
        let length = usize::try_from(file.length()?).unwrap_or(usize::MAX);
        let start = file.read_at(0, length.min(2 * SECTOR))?;
        match Header::decode(&start) {
            Ok(header) => return Ok(header),
            Err(BadHeader::Version(found)) => {
                return Err(io::Error::other(format!(
                    "{name} has format version {found}, this program knows version {VERSION}: use the one that wrote it"
                )));
            }
            // A crash has interrupted its creation: no frame follows.
            Err(BadHeader::Corrupt) if start.iter().skip(SECTOR).all(|byte| *byte == 0) => {}
            Err(BadHeader::Corrupt) => self.corrupt(name, 0),
        }
        Ok(Header::RELEASED)
    }

    /// Returns the end of the last valid frame.
    fn read_frames(&mut self, number: u8, name: &str, file: &F, salt: u64) -> io::Result<u64> {
        let length = file.length()?;
        let mut position = SECTOR as u64;
        let mut end = SECTOR as u64;
        while position < length {
            let Some(records) = frame_at(file, salt, position)? else {
                position += SECTOR as u64;
                continue;
            };
            let is_valid = self.add_frame(number, position, &records).is_ok();
            if !is_valid || position > end {
                self.corrupt(name, end);
            }
            position += (FRAME_HEADER_BYTES + records.len()).next_multiple_of(SECTOR) as u64;
            end = position;
        }
        self.is_cut_short |= lacks_sector_after(file, salt, end)?;
        Ok(end)
    }

    fn add_frame(&mut self, file: u8, position: u64, records: &[u8]) -> Result<(), Short> {
        let mut cursor = Cursor::new(records);
        let end = position + (FRAME_HEADER_BYTES + records.len()) as u64;
        while cursor.remaining() > 0 {
            match Record::decode(&mut cursor)? {
                Record::Revocation(group) => drop(self.logs.remove(&group)),
                Record::Copy {
                    group,
                    name,
                    at,
                    bytes,
                } => {
                    let position = end - (cursor.remaining() + bytes.len()) as u64;
                    let piece = Piece {
                        file,
                        position: u32::try_from(position).map_err(|_| Short)?,
                        length: u32::try_from(bytes.len()).map_err(|_| Short)?,
                    };
                    let new = || JournaledLog {
                        group,
                        name: name.to_owned(),
                        segment: at.segment,
                        runs: Vec::new(),
                    };
                    self.logs.entry(group).or_insert_with(new).add(at, piece);
                }
            }
        }
        Ok(())
    }
}

impl JournaledLog {
    fn add(&mut self, at: TailPosition, piece: Piece) {
        if at.segment != self.segment {
            // Their revocation was in a corrupt frame.
            self.runs.clear();
            self.segment = at.segment;
        }
        let length = u64::from(piece.length);
        match self.runs.last_mut() {
            Some(run)
                if run.length < RUN_BYTES
                    && run.at.position.checked_add(run.length) == Some(at.position) =>
            {
                run.length += length;
                run.pieces.push(piece);
            }
            _ => self.runs.push(Run {
                at,
                length,
                pieces: vec![piece],
            }),
        }
    }
}

/// Whether the file ends before the sector at `end`, or before the end of a frame that begins there.
fn lacks_sector_after(file: &impl JournalFile, salt: u64, end: u64) -> io::Result<bool> {
    let length = file.length()?;
    if length < end + SECTOR as u64 {
        return Ok(true);
    }
    let records = records_length(salt, &file.read_at(end, FRAME_HEADER_BYTES)?);
    Ok(records.is_some_and(|records| end + (FRAME_HEADER_BYTES + records) as u64 > length))
}

/// The records of the frame at this position, if there is a valid one.
fn frame_at(file: &impl JournalFile, salt: u64, position: u64) -> io::Result<Option<Bytes>> {
    let read = |position, length| match file.read_at(position, length) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Bytes::new()),
        read => read,
    };
    let header = read(position, FRAME_HEADER_BYTES)?;
    let Some(length) = records_length(salt, &header) else {
        return Ok(None);
    };
    let records = read(position + FRAME_HEADER_BYTES as u64, length)?;
    Ok((*header == frame_header(salt, position, &records)).then_some(records))
}
