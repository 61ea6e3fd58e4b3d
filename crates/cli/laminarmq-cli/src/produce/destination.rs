//! What differs between `produce` and `queue send`.

use laminarmq_client::Missing;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum Destination {
    #[default]
    Topic,
    Queue(Option<Due>),
}

/// The time before which no worker gets a job.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Due {
    /// Milliseconds from the time at which each job is read, since the input may be a pipe that stays open. They include the
    /// difference between the broker's clock and this one.
    After(i64),
    /// Milliseconds since the Unix epoch.
    At(i64),
}

impl Destination {
    pub(super) fn if_missing(self) -> Missing {
        match self {
            Self::Topic => Missing::Create,
            // A topic that a producer creates is no queue, and would not keep its jobs.
            Self::Queue(_) => Missing::Refuse,
        }
    }

    pub(super) fn noun(self) -> &'static str {
        match self {
            Self::Topic => "record",
            Self::Queue(_) => "job",
        }
    }

    /// The value of the header that delays a record which is read at `now_ms`.
    pub(super) fn due_header(self, now_ms: i64) -> Option<String> {
        match self {
            Self::Topic | Self::Queue(None) => None,
            Self::Queue(Some(due)) => Some(due.time_ms(now_ms).to_string()),
        }
    }
}

impl Due {
    pub(crate) fn time_ms(self, now_ms: i64) -> i64 {
        match self {
            Self::After(delay_ms) => now_ms.saturating_add(delay_ms),
            Self::At(time_ms) => time_ms,
        }
    }
}
