//! Quiesced groups, at the level of a shard.

use super::tests::{ONE, Test, config};
use super::*;
use crate::envelope::Lane;
use laminarmq::{Log, LogOptions, MemEnv, SyncTicket, poll_ready};
use laminarmq_replica::{LogIndex, Membership, PeerBody, PeerMessage, ReplicaConfig};

const ELECTION_TICKS: u32 = 10;
const QUIESCE_TICKS: u32 = 100;

/// A quiesced follower on node 2, with its shard.
struct Follower {
    shard: Shard<Test>,
}

impl Follower {
    fn at_rest() -> Self {
        let voters = [1, 2, 3].map(ReplicaId);
        let config = ReplicaConfig {
            members: Membership::of_voters(voters),
            first_start: true,
            election_ticks: ELECTION_TICKS,
            quiesce_ticks: QUIESCE_TICKS,
            ..config(ONE)
        };
        let options = LogOptions {
            initial_index: 1,
            auto_roll: false,
            ..LogOptions::default()
        };
        let log = poll_ready(Log::open_with(MemEnv::new(), options)).unwrap();
        let assigned = Box::new(AssignedPartition {
            doubt: None,
            answer: Readiness::Taken,
            replica: Replica::open(config, log, None, Box::new(|| 7)).unwrap(),
            group: ONE,
            reply: 1,
        });
        let mut follower = Self {
            shard: Shard::new(),
        };
        follower.step(Input::Assign(assigned));
        // An empty group with an active leader: its replicas are in sync from the start.
        let commit = LogIndex(0);
        follower.hear(PeerBody::Heartbeat { commit });
        let answers = follower.hear(PeerBody::Quiesce { commit });
        let rests = |message: &PeerMessage| matches!(message.body, PeerBody::QuiesceReply { .. });
        assert!(answers.iter().any(rests), "{answers:?}");
        follower
    }

    fn hear(&mut self, body: PeerBody) -> Vec<PeerMessage> {
        self.step(Input::Peer(Box::new(Envelope {
            group: ONE,
            from: ReplicaId(2),
            to: ReplicaId(1),
            lane: Lane::Live,
            message: PeerMessage {
                term: Term(1),
                body,
            },
        })))
    }

    /// The messages that it sends, after all pending writes are synced.
    fn step(&mut self, input: Input<Test>) -> Vec<PeerMessage> {
        let (mut said, mut ticks) = (Vec::new(), 0);
        let is_tick = matches!(input, Input::Tick { .. });
        let mut inputs = vec![input];
        while !inputs.is_empty() {
            let mut out = Vec::new();
            self.shard.step(inputs.drain(..), &mut out);
            for output in out {
                match output {
                    Output::Send(envelope) => said.push(envelope.message),
                    Output::Persist { group, job, .. } => {
                        let id = job.id();
                        let log = job.ticket.map(SyncTicket::run);
                        let done = PersistDone::new(id, log, Ok(()));
                        inputs.push(Input::Persisted { group, done });
                    }
                    Output::Ticked => ticks += 1,
                    Output::Misbehaved { what, .. } => panic!("{what}"),
                    _ => {}
                }
            }
        }
        assert_eq!(ticks, u32::from(is_tick), "each tick is answered");
        said
    }

    /// Number of ticks until it requests votes.
    fn until_it_stands(&mut self, unreachable: &[u32]) -> u32 {
        let nodes = unreachable
            .iter()
            .map(|node| NodeId::of(ReplicaId((*node).into())));
        let unreachable: Arc<[NodeId]> = nodes.map(|node| node.expect("a node")).collect();
        (1..=10 * QUIESCE_TICKS)
            .find(|_| {
                let unreachable = Arc::clone(&unreachable);
                let said = self.step(Input::Tick { unreachable });
                let asks = |it: &PeerMessage| matches!(it.body, PeerBody::PreVote { .. });
                said.iter().any(asks)
            })
            .expect("it stands for election in the end")
    }
}

#[test]
fn quiesced_follower_campaigns_soon_if_a_node_is_unreachable() {
    for unreachable in [2, 3] {
        let ticks = Follower::at_rest().until_it_stands(&[unreachable]);
        // The ticks during which the node was unreachable count.
        let least = ELECTION_TICKS - laminarmq_types::limits::NODE_TIMEOUT_TICKS;
        assert!(
            (least..2 * ELECTION_TICKS).contains(&ticks),
            "{ticks} ticks"
        );
    }
}

#[test]
fn quiesced_follower_does_not_campaign_while_nodes_are_reachable() {
    for unreachable in [&[][..], &[4]] {
        let ticks = Follower::at_rest().until_it_stands(unreachable);
        assert!(ticks > 2 * QUIESCE_TICKS, "{ticks} ticks");
    }
}

#[test]
fn unreachable_node_unquiesces_its_groups() {
    let mut follower = Follower::at_rest();
    let node = NodeId::of(ReplicaId(2)).expect("a node");
    follower.step(Input::Unreachable { node });
    let ticks = follower.until_it_stands(&[]);
    assert!(ticks < 2 * ELECTION_TICKS, "{ticks} ticks");
}
