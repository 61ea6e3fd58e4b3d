//! Shares a connection to another node, so that load delays only itself (`docs/adr/0051-full-links.md`). The broker and the simulator
//! move the bytes.
//!
//! A connection delivers in order, so nothing passes what was written. The [`Window`] keeps that little, and the [`SendQueue`]
//! decides what is written next.

mod send_queue;
mod window;

pub use send_queue::{Full, Item, QueueLimits, SendQueue, Slice};
pub use window::Window;

use std::time::Duration;

/// The unconfirmed bytes of a connection to another node take about this time, which is how long a heartbeat waits behind them.
pub const PEER_WINDOW_PERIOD: Duration = Duration::from_millis(100);

/// Minimum of those bytes. A link of 10 Mbit/s carries them in that time.
pub const PEER_WINDOW_BYTES_MIN: usize = 128 << 10;
