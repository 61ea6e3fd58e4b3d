//! A deterministic simulator: the real replicas and logs run on simulated time, disks and networks. A seed
//! determines a run completely.
//!
//! ```text
//! clock       the queue of events; simulated time advances only here
//! random      random numbers from the seed, one stream per component
//! disk        page cache and media; a power loss keeps any part of the unsynced data
//! network     loss, duplication, delay and reordering of messages, partitions
//! node        a disk, and a replica while the node is running
//! cluster     runs the replicas of one group
//! nodes       runs whole nodes: metadata, partitions, consumer groups, queues, backups, and their clients
//! invariants  checks during a run and at its end
//! faults      selects and injects the faults
//! script      fixed sequences of faults
//! corruption  damages logs, and scrubs them
//! directories data directories that are copies
//! membership  replaces lost replicas; deletes records
//! compaction  compacts the segments of each node
//! liveness    heartbeats between nodes
//! workload    clients that produce and consume
//! producer    the state of a producer
//! sending     the requests of producers, and their results
//! consumer    decodes fetched records
//! history     the results that the clients received, in plain values
//! checkers    checks of a history, of logs and of high watermarks
//! scale       placement and messages in a large cluster
//! scenario    the parameters of a run
//! report      counts of events, and the command that replays a run
//! trace       the events of a run, hashed
//! ```
//!
//! Fault model: a disk keeps all synced data. Of the unsynced data, a power loss keeps any 512-byte sectors,
//! lengths and directory entries, chosen by the seed. A killed process loses no written data. After a failed
//! sync the process exits, and the unsynced data counts as lost. The network loses, duplicates, delays and
//! reorders messages, and blocks one or both directions. Clocks have different speeds, which can change.
//! Disks fill up and have free space again.
//!
//! Permanent faults affect one replica at a time, while the group is complete and every node knows that: a
//! disk is emptied, or a bit of `raft-state` flips, and the node returns with a new replica id. Or its data directory is put back from an
//! older copy, which at least one sign reveals (ADR 0023). With `flush=os` a host crash removes acknowledged entries
//! of one node at a time, while the others know that the group is complete. The node keeps its id and is in
//! doubt (ADR 0015). A disk that drops out and is mounted again is the same fault for a replica; the tests of the broker
//! cover its detection.
//!
//! Bits flip in any file of a log, and files are truncated or deleted, on all nodes at the same time, as long as each committed entry
//! keeps a good copy (ADR 0031). Disks hang. Outside of the model are damage to the last write of a log or of `raft-state`, which
//! cannot be distinguished from a torn write, and Byzantine replicas.
//!
//! # Checks
//!
//! - Per partition, appends are linearizable: acknowledged batches are at their acknowledged offsets, once,
//!   in an order that agrees with real time. Rejected batches are not in the log.
//! - The batches of an idempotent producer are stored once, however often they are sent, in sequence and
//!   without a gap. A leader that knows all acknowledged batches never rejects the next one.
//! - Reads of the latest leader are linearizable with appends. A replaced leader may be stale for a bounded
//!   time, a follower always (ADR 0014). A node returns all records that it has acknowledged.
//! - Every read returns a part of the committed records, in order. With compaction, superseded records may be missing,
//!   at each node different ones; the newest record of a key never is, a deleted key never returns, and offsets do not change.
//! - Whole nodes: committed offsets of groups never go back, a generation is used once, nothing expires because a wall clock
//!   jumps, and at the end all nodes have the same metadata and exactly the partitions that it assigns to them.
//! - Queues: each job is accepted or among the dead letters; none comes before its time, during a lease, after an acknowledged
//!   accept, or out of the order of its key. Replicas with equal logs have equal ledgers.
//! - Schedules and rates: each due time has one job or is skipped, and no second has more deliveries than the rate and the burst.
//! - Backups: each point can be restored until it expires; a complete one has all that was acknowledged before it, and whole transactions.
//! - Tiers: each readable record is local or in an object that exists, and responses equal those of a partition without a tier.
//! - Membership: no voter is deleted; all moves and removals end, and each group then has exactly the assigned members.
//! - At the latest leader deleted records do not reappear, and no records are deleted without a request.
//! - There is one leader per term. Logs with an equal entry are equal up to that entry. Committed entries
//!   never change, and high watermarks never decrease. At the end all nodes are equal.
//!
//! The checkers share no types with the product, except the codec that reads batches. A [`Canary`] shows for
//! each that it can fail: a fault outside of the model, which must be detected.

mod checkers;
mod clock;
mod cluster;
mod compaction;
mod consumer;
mod corruption;
mod directories;
mod disk;
mod faults;
mod history;
mod invariants;
mod liveness;
mod membership;
mod network;
mod node;
mod nodes;
mod producer;
mod random;
mod report;
mod scale;
mod scenario;
mod script;
mod sending;
mod trace;
mod workload;

pub use report::{Counts, Outcome};
pub use scale::scale;
pub use scenario::{Canary, Options, Scenario, run};
pub use script::Script;
