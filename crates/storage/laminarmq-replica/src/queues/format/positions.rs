//! The bytes of the positions of schedules.

use super::{Invalid, REMOVED, Reader, require, write_list};
use crate::queues::{EarlyTimes, IdHash, Move, SchedulePosition, ScheduledJob};
use crate::wire::Decode;

const PRESENT: u8 = 1;
const WITH_JOB: u8 = 2;
const WITH_EARLY_TIMES: u8 = 4;

pub(in crate::queues) const POSITION_BYTES_MAX: usize = 16 + 1 + 3 * 8 + 2 * 16;

pub(super) fn write_moves(out: &mut Vec<u8>, moves: impl IntoIterator<Item = Move>) {
    write_list(out, moves, |out, (key, position)| {
        out.extend(key.0);
        let Some(position) = position else {
            return out.push(REMOVED);
        };
        let with_job = position.last_job.map_or(0, |_| WITH_JOB);
        out.push(PRESENT | with_job | position.early.map_or(0, |_| WITH_EARLY_TIMES));
        out.extend(position.since_ms.to_le_bytes());
        out.extend(position.done_ms.to_le_bytes());
        out.extend(position.skipped.to_le_bytes());
        if let Some(job) = position.last_job {
            out.extend(job.offset.get().to_le_bytes());
            out.extend(job.due_ms.to_le_bytes());
        }
        if let Some(early) = position.early {
            out.extend(early.first_ms.to_le_bytes());
            out.extend(early.last_ms.to_le_bytes());
        }
    });
}

impl Reader<'_> {
    pub(super) fn moves(&mut self) -> Result<Vec<Move>, Invalid> {
        self.list(|reader| Ok((IdHash(reader.array()?), reader.position()?)))
    }

    fn position(&mut self) -> Result<Option<SchedulePosition>, Invalid> {
        let flags = self.u8()?;
        if flags == REMOVED {
            return Ok(None);
        }
        require(flags & !(WITH_JOB | WITH_EARLY_TIMES) == PRESENT)?;
        let mut position = SchedulePosition {
            since_ms: self.i64()?,
            done_ms: self.i64()?,
            skipped: self.u64()?,
            last_job: None,
            early: None,
        };
        if flags & WITH_JOB != 0 {
            position.last_job = Some(ScheduledJob {
                offset: self.offset()?,
                due_ms: self.i64()?,
            });
        }
        if flags & WITH_EARLY_TIMES != 0 {
            position.early = Some(EarlyTimes {
                first_ms: self.i64()?,
                last_ms: self.i64()?,
            });
        }
        Ok(Some(position))
    }
}
