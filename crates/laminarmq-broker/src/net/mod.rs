//! Sockets, listeners, names and buffers, for connections of clients and of other nodes.

mod admission;
mod buf_list;
mod client_info;
mod listen;
pub(crate) mod listeners;
mod names;
mod same_network;
mod timer;
pub(crate) mod tls;

pub(crate) use admission::{Activity, Admission, Counted, PerAddress, Place, Seat, Waiting};
pub(crate) use buf_list::BufList;
pub(crate) use client_info::{ClientInfo, Opening};
pub use laminarmq_control::LocalBrokers;
pub(crate) use laminarmq_control::LocalName;
pub(crate) use listen::{ListenError, OpenForNow, Port, Sockets};
pub(crate) use names::resolve;
pub(crate) use same_network::is_neighbour;
pub(crate) use timer::Timer;
