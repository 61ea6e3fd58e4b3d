//! The crash matrix: images of a log's disk that were truncated, flipped, torn, or left by a power loss or a
//! failing call. Each one is opened in memory and on real files, and checked against the records that were
//! written.
//!
//! ```text
//! below the durable mark   every record is there, or an error names the segment, index and position of one
//!                          whose bytes are really missing
//! above it                 the end may be truncated, at a record that is really incomplete, and exactly the
//!                          bytes that the stores lost are reported
//! everywhere               no record is invented or misplaced, nothing panics, and records that are appended
//!                          after the recovery read back correctly, before and after one more opening
//! ```
//!
//! [`judge`] knows the appended records and their indices, the durable index, and the bytes of the image. It
//! computes from the lengths of the records, by the documented format, which bytes of the image belong to
//! which record; it uses no code of the engine for that.
//!
//! Each test prints the number of images and their outcomes (`--nocapture` shows it), and fails if there were
//! fewer than expected.

mod ahead;
mod chunks;
mod cuts;
mod faults;
mod flips;
mod ground;
mod indexes;
mod judge;
mod loss;
mod lost;
mod script;
mod tally;
mod torn;
mod written;
