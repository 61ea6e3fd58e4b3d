//! Checks the system calls of a traced broker.
//!
//! [`responses()`] checks for each response on a socket which data had been synced before. It depends only on
//! the names of the broker's files and the address of its listener.

mod responses;

pub use responses::{Response, Responses, Watch, responses};

/// The strace options for a trace that [`laminarmq_testkit::strace::parse()`] can read, with the calls that
/// [`responses()`] needs. The name of the output file must follow.
///
/// With `-D` the traced program keeps the process id, so that signals reach it. All system calls that sync,
/// write or send are traced: a call that is missing here would be ignored.
pub const STRACE: [&str; 9] = [
    "strace",
    "-D",
    "-f",
    "-yy",
    "-xx",
    "-s32",
    "--quiet=attach,personality",
    "-etrace=write,writev,pwrite64,pwritev,pwritev2,sendfile,splice,copy_file_range,sendto,sendmsg,sendmmsg,\
     fsync,fdatasync,sync,syncfs,sync_file_range,io_uring_enter,io_submit",
    "-o",
];
