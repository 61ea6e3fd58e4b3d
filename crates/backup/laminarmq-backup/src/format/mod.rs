//! The objects of a backup, as `docs/formats/backup.md` describes them.

pub(crate) mod block;
pub(crate) mod catalog;
pub(crate) mod document;
pub(crate) mod entries;
pub(crate) mod names;
pub(crate) mod point;
