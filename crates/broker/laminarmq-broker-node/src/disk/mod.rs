//! The data directory, its free space, and the budget of its background work.

pub mod attachments;
pub mod authority_files;
#[cfg(target_os = "linux")]
mod btrfs;
pub mod budget;
pub mod data_dir;
pub mod holders;
pub mod removals;
pub mod shared;
pub mod space;
pub mod timekeeping;
