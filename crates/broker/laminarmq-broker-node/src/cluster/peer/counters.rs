//! Counters per remote node.

use std::sync::atomic::{AtomicU64, Ordering};

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Counters of one remote node since the start of the process.
        #[derive(Debug, Default)]
        pub(super) struct Counters {
            $(pub(super) $name: Counter,)*
        }

        /// Snapshot of the counters.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        pub struct PeerCounts {
            $($(#[$doc])* pub(crate) $name: u64,)*
        }

        impl Counters {
            pub(super) fn read(&self) -> PeerCounts {
                PeerCounts { $($name: self.$name.get(),)* }
            }
        }
    };
}

counters! {
    /// Connections opened to the node.
    links_opened,
    /// Failed connection attempts.
    dials_failed,
    /// Connections accepted from the node.
    links_accepted,
    /// Frames sent.
    frames_sent,
    /// Bytes sent.
    bytes_sent,
    /// Raft messages sent.
    messages_sent,
    /// Raft messages dropped: no connection, a full queue, or queued when the connection was lost.
    messages_dropped,
    /// Frames received.
    frames_received,
    /// Bytes received.
    bytes_received,
    /// Raft messages received and delivered.
    messages_received,
    /// Raft messages received and dropped because the mailbox was full.
    messages_refused,
    /// Calls to the node.
    calls_sent,
    /// Calls from the node.
    calls_received,
}

/// A monotonic counter.
#[derive(Debug, Default)]
pub(super) struct Counter(AtomicU64);

impl Counter {
    pub(super) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
