//! Configuration of a replica, with the bounds of each setting.

use std::sync::Arc;

use thiserror::Error;

use crate::{GroupId, LogIndex, Membership, MembershipError, ReplicaId};

/// Minimum size in bytes at which a leader rolls a segment.
pub const SEGMENT_BYTES_MIN: u64 = 1 << 10;
/// Upper bound of the maximum entry size, in bytes. An entry is a batch or a command.
pub const ENTRY_BYTES_CEILING: u32 = 256 << 20;
/// Maximum election timeout, in ticks.
pub const ELECTION_TICKS_MAX: u32 = 1 << 16;
/// Maximum size in bytes of the commands in one [`Effects`](crate::Effects); at the limit, `more`
/// is set.
pub(crate) const COMMAND_BYTES_PER_ADVANCE: usize = 4 << 20;
/// Maximum number of appends in flight to one peer.
pub(crate) const INFLIGHT_APPENDS_MAX: usize = 256;
/// Maximum number of entries in a reply to a repair request.
pub(crate) const REPAIR_ENTRIES_MAX: usize = 512;
/// Size in bytes of the stored entries that one read for a peer returns; at least one entry.
pub(crate) const PEER_READ_BYTES: u64 = 1 << 20;
/// Approximate size in bytes of a record in a segment without its value. Only the leader's decisions to roll and to trim depend on it.
pub(crate) const RECORD_OVERHEAD_BYTES: u64 = 64;

/// When a write counts as persisted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Flush {
    /// Once it is synced to disk: it survives a power loss.
    #[default]
    Sync,
    /// Once it is in the page cache: it survives a killed process, but not a host crash. Votes and the markers of
    /// transactions are always synced.
    Os,
}

/// The minimum election timeout, in ticks.
pub const ELECTION_TICKS: u32 = 8;

/// Who deletes the files before the start of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// The replica, which waits for the disk.
    Inline,
    /// The caller: see [`Replica::take_removal`](crate::Replica::take_removal).
    Background,
}

/// Who runs the [`DiskJob`](crate::DiskJob)s of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Jobs {
    /// The replica, which waits for the disk.
    Inline,
    /// The caller: see [`Effects::jobs`](crate::Effects::jobs).
    Background,
}

/// Configuration of one replica.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// The Raft group.
    pub group: GroupId,
    /// The id of this replica in the group; not 0.
    pub replica: ReplicaId,
    /// The initial members, used if there is no saved state. A replica that joins an existing group
    /// is not among them: it takes no part in elections until the log or a snapshot says that it is
    /// a member.
    pub members: Membership,
    /// The log entry that created `members`; membership changes up to it are skipped. 0 for the initial members of the
    /// group.
    pub members_index: LogIndex,
    /// Whether this is the first start of this replica id; the component that assigned the id
    /// knows. Otherwise a replica without a saved state does not open, unless it is the only voter
    /// of its group: its disk may have been emptied, and its votes are lost. Default false.
    pub first_start: bool,
    /// Whether this replica campaigns as soon as the group is created. One of the initial members may do so: it
    /// campaigns at each tick until a first leader is elected, for at most its minimum election timeout, since the
    /// other members may not be running yet. Default false.
    pub campaigns_first: bool,
    /// When an entry counts as persisted on this replica.
    pub flush: Flush,
    /// The name of the log's directory, if its appends may go to the [journal](crate::journal).
    pub journal_name: Option<Arc<str>>,
    /// Lets the appends that go to the journal wait in memory, with [`Flush::Sync`].
    pub write_behind: Option<laminarmq::WriteBehind>,
    /// Whether the group has a state machine. If so, every committed command is returned again
    /// after opening, from the start of the log.
    pub state_machine: bool,
    /// Whether consumers see the log of that state machine as empty.
    pub hides_commands: bool,
    /// Whether the learners of a sole voter are permanent copies, which count as in sync.
    pub has_copies: bool,
    /// The leader rolls the write segment at this size in bytes. At least [`SEGMENT_BYTES_MIN`];
    /// default 1 GiB.
    pub segment_bytes: u64,
    /// Maximum size in bytes of one batch or command. At most [`ENTRY_BYTES_CEILING`]; default 1
    /// MiB + 12, like Kafka's `max.message.bytes`.
    pub entry_bytes_max: u32,
    /// Whether a restore point may have records of the log in a [tier](crate::Tier), even if the log has none. Default: no.
    pub tier_use: TierUse,
    /// Maximum size in bytes of uncommitted entries. Further proposals are rejected with
    /// [`ProposeError::Full`](crate::ProposeError::Full). One entry is always accepted. Default 32
    /// MiB.
    pub uncommitted_bytes_max: u64,
    /// Maximum size in bytes of entries in flight to one peer. One entry is always sent. Default 16
    /// MiB.
    pub inflight_bytes_max: u64,
    /// Approximate size in bytes of entries in flight to a peer that is catching up; at least one entry. It rises up to
    /// `inflight_bytes_max` if the peer would not catch up otherwise. It limits how much old data a disk syncs at once,
    /// so that new entries do not wait long for it. Default 256 KiB.
    pub catch_up_bytes: u64,
    /// Entries that are sent to a peer at the same time share a message while they have fewer bytes than this. The peer keeps
    /// the whole message in memory as long as it caches one of them. 0: one entry per message. Default 32 KiB.
    pub joined_append_bytes: usize,
    /// Size in bytes of the tail cache: recent entries kept in memory for consumers and followers
    /// at the end of the log. Default 4 MiB.
    pub tail_cache_bytes: u64,
    /// Minimum election timeout in ticks: a follower campaigns when it has received nothing from
    /// the leader for this long. The actual timeout is random, from this value to twice as much.
    /// Default [`ELECTION_TICKS`].
    pub election_ticks: u32,
    /// Start with an empty log. For a new member that finds the log of an earlier one, if the topic is compacted: that log may have
    /// records whose tombstones the others have removed since.
    pub discards_log: bool,
    /// Who deletes the files before the start of the log.
    pub removal: Removal,
    /// Who reads stored entries for other replicas, and repairs the log.
    pub jobs: Jobs,
    /// Whether the saved state was lost with the file that has it, and the log was kept. The caller must ensure that the votes
    /// of this replica id are not needed: the id is new, or no leader can have been elected without it.
    pub state_was_lost: bool,
    /// Heartbeat interval in ticks; less than `election_ticks`. Default 2.
    pub heartbeat_ticks: u32,
    /// Minimum time in ticks for which an idle group is quiesced (no heartbeats). 0, the default, disables this. If it
    /// is set, it must be equal on all replicas, and the caller must report unreachable nodes with
    /// [`Replica::unquiesce`](crate::Replica::unquiesce).
    pub quiesce_ticks: u32,
    /// Whether this replica may be missing entries that it acknowledged: the host crashed while [`Flush::Os`] was in
    /// effect, or recovery truncated entries that had been valid. With other voters, the replica is then in doubt: it
    /// does not vote until it has recovered the entries. The caller must set this at every start until it has seen
    /// [`Effects::doubt_resolved`](crate::Effects::doubt_resolved), or detect the condition again.
    pub possible_data_loss: bool,
}

/// Whether a topic is tiered, and what its logs do about the offsets of lost records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierUse {
    /// It is not tiered.
    Off,
    /// Its logs assign the offsets, and skip those of lost records.
    OwnOffsets,
    /// It is a mirror, or is being restored, so it copies lost records again at the same offsets.
    SourceOffsets,
}

/// The settings that can change while a replica is open; see [`ReplicaConfig`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// When an entry counts as persisted on this replica.
    pub flush: Flush,
    /// The leader rolls the write segment at this size in bytes.
    pub segment_bytes: u64,
    /// Maximum size in bytes of one batch or command.
    pub entry_bytes_max: u32,
    /// Whether its topic is tiered.
    pub tier_use: TierUse,
}

/// An invalid setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The replica id is 0; ids start at 1.
    #[error("replica id 0")]
    Replica,
    /// The members are inconsistent.
    #[error("members: {0}")]
    Members(#[from] MembershipError),
    /// A number is out of bounds.
    #[error("{name} is {given}, must be from {min} to {max}")]
    Bounds {
        /// The setting.
        name: &'static str,
        /// The configured value.
        given: u64,
        /// The minimum.
        min: u64,
        /// The maximum.
        max: u64,
    },
}

impl ReplicaConfig {
    /// The default configuration for a replica of a group.
    #[must_use]
    pub fn new(group: GroupId, replica: ReplicaId, members: Membership) -> Self {
        Self {
            group,
            replica,
            members,
            members_index: LogIndex(0),
            first_start: false,
            campaigns_first: false,
            flush: Flush::Sync,
            journal_name: None,
            write_behind: None,
            state_machine: false,
            hides_commands: false,
            has_copies: false,
            segment_bytes: 1 << 30,
            entry_bytes_max: (1 << 20) + 12,
            tier_use: TierUse::Off,
            uncommitted_bytes_max: 32 << 20,
            inflight_bytes_max: 16 << 20,
            catch_up_bytes: 256 << 10,
            joined_append_bytes: 32 << 10,
            tail_cache_bytes: 4 << 20,
            election_ticks: ELECTION_TICKS,
            removal: Removal::Inline,
            jobs: Jobs::Inline,
            state_was_lost: false,
            discards_log: false,
            heartbeat_ticks: 2,
            quiesce_ticks: 0,
            possible_data_loss: false,
        }
    }

    /// Applies the changed settings.
    pub fn tune(&mut self, tuning: Tuning) {
        let Tuning {
            flush,
            segment_bytes,
            entry_bytes_max,
            tier_use,
        } = tuning;
        self.tier_use = tier_use;
        self.flush = flush;
        self.segment_bytes = segment_bytes;
        self.entry_bytes_max = entry_bytes_max;
    }

    /// Checks every setting and returns the first error.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.replica.get() == 0 {
            return Err(ConfigError::Replica);
        }
        self.members.check()?;
        let bounds = |name, given, min, max| {
            if (min..=max).contains(&given) {
                Ok(())
            } else {
                Err(ConfigError::Bounds {
                    name,
                    given,
                    min,
                    max,
                })
            }
        };
        let ceiling = u64::from(ENTRY_BYTES_CEILING);
        bounds(
            "segment_bytes",
            self.segment_bytes,
            SEGMENT_BYTES_MIN,
            u64::MAX,
        )?;
        bounds("entry_bytes_max", self.entry_bytes_max.into(), 1, ceiling)?;
        bounds(
            "election_ticks",
            self.election_ticks.into(),
            2,
            ELECTION_TICKS_MAX.into(),
        )?;
        let below = u64::from(self.election_ticks) - 1;
        bounds("heartbeat_ticks", self.heartbeat_ticks.into(), 1, below)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good() -> ReplicaConfig {
        ReplicaConfig::new(
            GroupId(1),
            ReplicaId(1),
            Membership::of_voters([ReplicaId(1)]),
        )
    }

    #[test]
    fn defaults_are_valid_and_each_bound_is_held() {
        assert_eq!(good().validate(), Ok(()));
        type Break = fn(&mut ReplicaConfig);
        let cases: [(&str, Break); 6] = [
            ("replica id 0", |c| c.replica = ReplicaId(0)),
            ("members: no voter", |c| c.members = Membership::default()),
            ("segment_bytes is 5, must", |c| c.segment_bytes = 5),
            ("entry_bytes_max is 0, must", |c| c.entry_bytes_max = 0),
            ("election_ticks is 1, must", |c| c.election_ticks = 1),
            ("heartbeat_ticks is 10, must", |c| c.heartbeat_ticks = 10),
        ];
        for (words, break_it) in cases {
            let mut config = good();
            break_it(&mut config);
            let error = config.validate().expect_err(words).to_string();
            assert!(error.starts_with(words), "{error}");
        }
    }
}
