//! The decisions about mirrors that need no I/O (`docs/adr/0047-mirrors.md`).

mod freshness;
mod source;

pub use freshness::Freshness;
pub use source::{Direction, MIRROR_SOURCE, MirrorSource, Phase};
