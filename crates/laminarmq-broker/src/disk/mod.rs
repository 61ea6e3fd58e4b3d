//! The data directory, its free space and its recovery.

pub(crate) mod authority_files;
pub(crate) mod data_dir;
pub(crate) mod recover;
pub(crate) mod space;
pub(crate) mod timekeeping;
