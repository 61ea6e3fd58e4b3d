//! Power-loss tests on real files: can the broker recover after a power loss at any moment?
//!
//! - A [`Recording`] is made once: the real broker runs under strace and load, and is stopped, killed, or
//!   loses power. All its system calls are recorded, with their data.
//! - A model of the disk (`disk`) replays the recording. For each moment it has the synced data, and creates
//!   disk images with a random part of the unsynced changes.
//! - The real broker is started on such an image, and all its data is compared with the guarantees that it
//!   gave before that moment (`judge`). The guarantees are read from the responses that it sent, on the same
//!   time line as its writes and syncs.
//!
//! The test does not depend on the file layout of the broker. A system call that the recording lacks or the
//! model does not support is an error, never ignored (`calls`).
//!
//! An image is determined by the recording, the seed and its number, so each one can be recreated.

mod calls;
mod check;
mod content;
mod crash_state;
mod disk;
mod expected_state;
mod image;
mod journal;
mod judge;
mod load;
mod recording;
mod run;
mod supply;

pub use calls::SyncBug;
pub use crash_state::Faults;
pub use judge::{Broken, Kind};
pub use recording::Recording;
pub use run::{Failure, Plan, Totals, check_images};
pub use supply::PowerSupply;
