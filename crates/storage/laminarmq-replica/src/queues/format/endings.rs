//! The bytes of the endings of jobs.

use super::{Invalid, REMOVED, Reader, require, write_list};
use crate::Offset;
use crate::queues::{EndedRun, EndingChanges, Fate};
use crate::wire::Decode;

const ACCEPTED: u8 = 1;
const CANCELLED: u8 = 2;
const DEAD: u8 = 3;

pub(in crate::queues) const ENDING_BYTES_MAX: usize = 8 + 1 + (4 + 8) + 8 + 8;

pub(super) fn write_endings(out: &mut Vec<u8>, changes: &EndingChanges) {
    out.extend(changes.known_from.get().to_le_bytes());
    write_list(out, &changes.runs, |out, (first, run)| {
        out.extend(first.get().to_le_bytes());
        let Some(run) = run else {
            return out.push(REMOVED);
        };
        match run.fate {
            Fate::Accepted => out.push(ACCEPTED),
            Fate::Cancelled => out.push(CANCELLED),
            Fate::Dead { partition, letter } => {
                out.push(DEAD);
                out.extend(partition.to_le_bytes());
                out.extend(letter.get().to_le_bytes());
            }
        }
        out.extend(run.end.get().to_le_bytes());
        out.extend(run.at_ms.to_le_bytes());
    });
}

impl Reader<'_> {
    pub(super) fn endings(&mut self) -> Result<EndingChanges, Invalid> {
        let known_from = self.offset()?;
        let runs: Vec<_> = self.list(|reader| {
            let first = reader.offset()?;
            let run = reader.ended_run()?;
            require(run.is_none_or(|run| first < run.end)).map(|()| (first, run))
        })?;
        require(runs.is_sorted_by(|(first, _), (next, _)| first < next))?;
        Ok(EndingChanges { known_from, runs })
    }

    fn ended_run(&mut self) -> Result<Option<EndedRun>, Invalid> {
        let fate = match self.u8()? {
            REMOVED => return Ok(None),
            ACCEPTED => Fate::Accepted,
            CANCELLED => Fate::Cancelled,
            DEAD => Fate::Dead {
                partition: self.u32()?,
                letter: self.offset()?,
            },
            _ => return Err(Invalid),
        };
        let end: Offset = self.offset()?;
        Ok(Some(EndedRun {
            fate,
            end,
            at_ms: self.i64()?,
        }))
    }
}
