//! Sockets, listeners, names and buffers, for connections of clients and of other nodes.

mod admission;
mod buf_list;
mod client_info;
mod gate;
mod held_jobs;
mod listen;
pub mod listeners;
mod names;
mod same_network;
mod timer;
pub mod tls;

pub use admission::{Activity, Admission, Counted, PerAddress, Place, Seat, Waiting};
pub use buf_list::BufList;
pub use client_info::{ClientInfo, Opening};
pub use gate::{Gate, HOW_TO_OPEN};
pub use held_jobs::HeldJobs;
pub use laminarmq_control::LocalBrokers;
pub use laminarmq_control::LocalName;
pub use listen::{ListenError, OpenForNow, Port, Sockets};
pub use names::resolve;
pub use same_network::is_neighbour;
pub use timer::Timer;
