//! The kinds of faults.

use std::fmt;

/// The fault of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// SIGKILL to the leader of the first partition.
    LeaderKilled,
    /// SIGKILL to any node.
    Killed,
    /// SIGSTOP, and SIGCONT a while later.
    Frozen,
    /// SIGTERM.
    Stopped,
    /// SIGKILL to two: no majority is left.
    TwoKilled,
    /// All packets from one node to one other are dropped. Responses are lost as well if they need a connection.
    OneWay,
    /// Two nodes cannot reach each other; both reach the third one.
    TwoApart,
    /// One node is isolated from both others; the client can reach it.
    Isolated,
    /// One node is isolated from both others and from the client.
    Unreachable,
    /// No node can reach another one; the client can reach all.
    AllApart,
    /// The disk of one node is full for some time.
    DiskFull,
    /// The disk of one node is full for so short a time that the broker may not notice it.
    DiskFullForAMoment,
    /// The disks of two nodes are full: no majority is left.
    TwoDisksFull,
}

impl Kind {
    /// The faults that need only signals.
    pub const OF_PROCESSES: &[Self] = &[
        Self::LeaderKilled,
        Self::Killed,
        Self::Frozen,
        Self::Stopped,
        Self::TwoKilled,
    ];

    /// All faults.
    pub const ALL: &[Self] = &[
        Self::LeaderKilled,
        Self::Killed,
        Self::Frozen,
        Self::Stopped,
        Self::TwoKilled,
        Self::OneWay,
        Self::TwoApart,
        Self::Isolated,
        Self::Unreachable,
        Self::AllApart,
        Self::DiskFull,
        Self::DiskFullForAMoment,
        Self::TwoDisksFull,
    ];
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LeaderKilled => "leader killed",
            Self::Killed => "killed",
            Self::Frozen => "frozen",
            Self::Stopped => "stopped",
            Self::TwoKilled => "two killed",
            Self::OneWay => "one way lost",
            Self::TwoApart => "two apart",
            Self::Isolated => "isolated",
            Self::Unreachable => "unreachable",
            Self::AllApart => "all apart",
            Self::DiskFull => "disk full",
            Self::DiskFullForAMoment => "disk full for a moment",
            Self::TwoDisksFull => "two disks full",
        })
    }
}
