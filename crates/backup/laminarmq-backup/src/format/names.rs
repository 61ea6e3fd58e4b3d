//! The names of histories and their objects.

use laminarmq_replica::{GroupId, Offset};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

pub(crate) const POINTS: &str = "points";
pub(crate) const DATA: &str = "data";
pub(crate) const KEPT: &str = "kept";
pub(crate) const PRUNED: &str = "pruned";
pub(crate) const SUSPECTS: &str = "suspects";
pub(crate) const TIER: &str = "tier";
pub(crate) const BORROWED: &str = "borrowed";
pub(crate) const ORIGINS: &str = "origins";

/// The points of one cluster, and the name of their folder. It is random.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HistoryId(pub u64);

/// A run, a pack or a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ObjectId {
    /// The point for which it was written. The points that name it are consecutive, and begin with this one.
    pub(crate) point: u64,
    pub(crate) random: u64,
}

/// The absent points between two others. `previous` is 0 at the start of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Gap {
    pub(crate) previous: u64,
    pub(crate) next: u64,
}

impl Gap {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (first, last) = name.split_once('-')?;
        Some(Self {
            previous: parse_point(first)? - 1,
            next: parse_point(last)? + 1,
        })
    }
}

/// An object that was found damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Suspect {
    Data {
        id: ObjectId,
        /// The position of its last block, which is 0 unless it is a pack.
        last_block: u32,
    },
    Point(u64),
}

impl Suspect {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let Some((object, position)) = name.rsplit_once('-') else {
            return parse_point(name).map(Self::Point);
        };
        Some(Self::Data {
            id: ObjectId::parse(object)?,
            last_block: position.parse().ok()?,
        })
    }

    /// The first point that needs the object.
    pub(crate) fn first_point(self) -> u64 {
        match self {
            Self::Data { id, .. } => id.point,
            Self::Point(number) => number,
        }
    }
}

/// The run of a tier that was found damaged, or a page above it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TierSuspect {
    pub group: GroupId,
    /// The first offset of that object, or the start of the tier if that is greater.
    pub offset: Offset,
}

impl TierSuspect {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (group, offset) = name.strip_suffix("-tier")?.split_once('-')?;
        Some(Self {
            group: GroupId(group.parse().ok()?),
            offset: Offset(offset.parse().ok()?),
        })
    }
}

impl HistoryId {
    pub(crate) fn tier_suspect(self, TierSuspect { group, offset }: TierSuspect) -> String {
        format!("{self}/{SUSPECTS}/{}-{}-tier", group.get(), offset.get())
    }

    pub(crate) fn label(self) -> String {
        format!("{self}/label")
    }

    pub(crate) fn point(self, number: u64) -> String {
        format!("{self}/{POINTS}/{}", point_name(number))
    }

    pub(crate) fn kept(self, number: u64) -> String {
        format!("{self}/{KEPT}/{}", point_name(number))
    }

    pub(crate) fn pruned(self, Gap { previous, next }: Gap) -> String {
        format!(
            "{self}/{PRUNED}/{}-{}",
            point_name(previous + 1),
            point_name(next - 1)
        )
    }

    pub(crate) fn data(self, id: ObjectId) -> String {
        format!("{self}/{DATA}/{id}")
    }

    pub(crate) fn borrowed(self, id: ObjectId) -> String {
        format!("{self}/{BORROWED}/{id}")
    }

    pub(crate) fn origin(self, id: ObjectId) -> String {
        format!("{self}/{ORIGINS}/{id}")
    }

    pub(crate) fn suspect(self, suspect: Suspect) -> String {
        match suspect {
            Suspect::Data { id, last_block } => format!("{self}/{SUSPECTS}/{id}-{last_block}"),
            Suspect::Point(number) => format!("{self}/{SUSPECTS}/{}", point_name(number)),
        }
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", point_name(self.point), self.random)
    }
}

impl fmt::Display for HistoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for HistoryId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse_random(&text.to_ascii_lowercase())
            .map(Self)
            .ok_or("the id of a history has 16 hexadecimal digits")
    }
}

impl ObjectId {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (point, random) = name.split_once('-')?;
        Some(Self {
            point: parse_point(point)?,
            random: parse_random(random)?,
        })
    }

    /// A directory writes an object under its name followed by `#` and a number, and a kill leaves that file.
    pub(crate) fn of_unfinished(name: &str) -> Option<Self> {
        let (object, number) = name.split_once('#')?;
        number.parse::<u64>().ok().and(Self::parse(object))
    }
}

pub(crate) fn point_name(number: u64) -> String {
    format!("{number:012}")
}

pub(crate) fn parse_point(name: &str) -> Option<u64> {
    name.parse()
        .ok()
        .filter(|number| *number > 0 && name.len() == 12 && name == point_name(*number))
}

fn parse_random(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16)
        .ok()
        .filter(|random| text == format!("{random:016x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_of_a_tier_has_a_name_that_all_stores_list() {
        let suspect = TierSuspect {
            group: GroupId(7),
            offset: Offset(100),
        };
        let path = HistoryId(1).tier_suspect(suspect);
        let name = path.rsplit('/').next().unwrap();
        assert!(name.starts_with(|first: char| first.is_ascii_hexdigit()));
        assert!(
            name.bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        );
        assert_eq!(TierSuspect::parse(name), Some(suspect));
        assert_eq!(Suspect::parse(name), None);
    }
}
