#![doc = include_str!("../README.md")]

#[cfg(not(unix))]
compile_error!("laminarmq needs Linux or macOS. On Windows, build and run your program in WSL 2.");

mod checksum;
pub mod common;
pub mod engine;
mod env;
mod error;
mod format;
pub mod limits;
mod log;
mod record;
pub mod retention;
mod segment;
pub mod storage;
mod stored;
pub mod stream;
#[cfg(feature = "test-util")]
pub mod test_util;

// Programs that were written before `engine` existed name its items at the root. Hiding them would take them out of the public API.
#[doc(no_inline)]
pub use engine::*;
pub use log::Log;
pub use record::Record;
pub use storage::commit_log::segmented_log::SegmentedLog;
pub use stream::builder::StreamBuilder;
pub use stream::committer::Committer;
pub use stream::consumer::Consumer;
pub use stream::error::Error;
pub use stream::follower::Follower;
pub use stream::handle::Stream;
pub use stream::pending::Pending;
pub use stream::reader::Reader;
