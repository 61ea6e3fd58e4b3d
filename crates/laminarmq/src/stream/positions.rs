//! The durable positions of consumers. Each has a pair of blocks that are written in turn, so a partial write leaves the previous position.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use super::error::Error;
use super::limits::{CONSUMERS_MAX, CONSUMERS_PREALLOCATED};
use super::state_file::{POSITIONS_FILE, StateFile};
use crate::error::Poisoned;
use crate::format::stream_state::{BLOCK_LENGTH, PAIR_LENGTH, Position};
use crate::log::segment_probe::OnDamage;

pub(super) struct Positions {
    file: Box<dyn StateFile>,
    /// The current copy of each pair. A pair without a name is free.
    pairs: Vec<Position>,
    /// The changes whose write has failed. Their futures may have been dropped, and a bounded stream would stay full without them.
    unstored: BTreeMap<String, Option<u64>>,
}

impl Positions {
    pub(super) fn open(mut file: Box<dyn StateFile>, on_damage: OnDamage) -> Result<Self, Error> {
        let failed = || Error::cannot(format!("open {POSITIONS_FILE}"));
        let mut bytes = file.read().map_err(failed())?;
        let stored = bytes.len();
        bytes.resize(
            stored
                .next_multiple_of(PAIR_LENGTH)
                .max(CONSUMERS_PREALLOCATED * PAIR_LENGTH),
            0,
        );
        file.write(stored, &bytes[stored..]).map_err(failed())?;
        let mut pairs = Vec::new();
        for (number, pair) in bytes.chunks(PAIR_LENGTH).enumerate() {
            let current = Position::current_of(pair).map_err(|error| {
                Error::of_kind(ErrorKind::InvalidData, format!("{POSITIONS_FILE}: {error}"))
            })?;
            if current.is_none() {
                if on_damage == OnDamage::Fail {
                    let advice = "restore the file, or open the stream with `allow_corruption`: that consumer then starts again";
                    return Err(Error::of_kind(
                        ErrorKind::InvalidData,
                        format!("a position in {POSITIONS_FILE} is corrupt; {advice}"),
                    ));
                }
                tracing::warn!("removing a consumer whose position is corrupt");
                file.write(number * PAIR_LENGTH, &[0; PAIR_LENGTH])
                    .map_err(failed())?;
            }
            pairs.push(current.unwrap_or_default());
        }
        // Retention relies on the positions, which a killed process may not have synced.
        file.sync().map_err(failed())?;
        Ok(Self {
            file,
            pairs,
            unstored: BTreeMap::new(),
        })
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Position> {
        self.pairs.iter().filter(|pair| !pair.name.is_empty())
    }

    pub(super) fn is_lost(&self) -> bool {
        self.file.is_lost()
    }

    pub(super) fn file(&mut self) -> &mut dyn StateFile {
        &mut *self.file
    }

    pub(super) fn has_unstored(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Stores the changes, and those that have failed earlier, with one sync; `None` removes a consumer. After [`Error::Stopped`], nothing more may be stored.
    pub(super) fn store(&mut self, changes: BTreeMap<String, Option<u64>>) -> Result<(), Error> {
        let mut all = std::mem::take(&mut self.unstored);
        all.extend(changes);
        // Removals are first, so that the file never has more pairs than there can be consumers.
        let (removals, moves): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|(_, position)| position.is_none());
        let mut result = Ok(());
        for step in [removals, moves] {
            let mut has_written = false;
            for (name, position) in step {
                let written = self.write(&name, position);
                if written.is_err() {
                    self.unstored.insert(name, position);
                }
                has_written |= matches!(written, Ok(true));
                result = result.and(written.map(drop));
            }
            if !has_written {
                continue;
            }
            self.file.sync().map_err(|error| Poisoned {
                during: "syncing the positions of consumers",
                kind: error.kind(),
            })?;
        }
        result
    }

    /// Returns false if there is no consumer to remove.
    fn write(&mut self, name: &str, next_index: Option<u64>) -> Result<bool, Error> {
        let find = |name: &str| self.pairs.iter().position(|pair| pair.name == name);
        let number = match (find(name), next_index) {
            (Some(number), _) => number,
            (None, Some(_)) => find("").unwrap_or(self.pairs.len()),
            (None, None) => return Ok(false),
        };
        if number == CONSUMERS_MAX {
            return Err(Error::TooManyConsumers);
        }
        if number == self.pairs.len() {
            self.pairs.push(Position::default());
        }
        let copy = Position {
            sequence: self.pairs[number].sequence + 1,
            next_index: next_index.unwrap_or(0),
            name: next_index.map_or("", |_| name).to_owned(),
        };
        let block = 2 * number + usize::from(!copy.sequence.is_multiple_of(2));
        let written = self.file.write(block * BLOCK_LENGTH, &copy.encode());
        written.map_err(Error::cannot(format_args!(
            "store the position of the consumer {name:?}"
        )))?;
        self.pairs[number] = copy;
        Ok(true)
    }
}
