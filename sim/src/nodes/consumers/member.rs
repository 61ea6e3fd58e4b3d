//! The process of a member. It behaves as Kafka's clients do: one request at a time, and a full heartbeat after any failure.

use laminarmq_coordinator::groups::{
    Answer, Assignor, Commit, ConsumerHeartbeat, GroupError, MemberRef, Membership, NewOffset,
    Partitions, Request,
};
use laminarmq_kafka::Uuid;

use super::classic::Stage;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::topics::TOPIC;
use crate::random::Random;

pub(super) const SESSION_MILLIS: u64 = 6_000;
/// So long that only sessions expire.
pub(super) const REBALANCE_MILLIS: u32 = 120_000;
const RESPONSE_MILLIS: u64 = 2_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Consumer,
    /// Classic; it releases all partitions before it joins.
    Eager,
    /// Classic; it keeps them.
    Cooperative,
}

#[derive(Default)]
pub(super) struct Member {
    /// `None` until the process starts.
    pub(super) protocol: Option<Protocol>,
    pub(super) reference: MemberRef,
    pub(super) topics: Vec<String>,
    rack: Option<String>,
    assignor: Option<Assignor>,
    /// The id of the topic that all members read.
    pub(super) checked: Uuid,
    /// Its epoch or generation; 0 while it is not in the group.
    pub(super) epoch: i32,
    /// What it reads. It releases partitions some time after they were revoked.
    pub(super) owned: Partitions,
    assignment: Partitions,
    pub(super) stage: Stage,
    /// Whether the coordinator has confirmed a full heartbeat, and nothing has failed since.
    is_known: bool,
    must_acknowledge: bool,
    pending: Option<i64>,
    /// It sends nothing until it has a response, or until then.
    pub(super) waits_until: Time,
    /// No coordinator removes it before this time.
    pub(super) session_end: Time,
    /// Whether a suspension may have used up the time of a rebalance that it has not completed yet.
    pub(super) may_be_overdue: bool,
}

impl Member {
    pub(super) fn start(
        protocol: Protocol,
        serial: i64,
        instance: Option<String>,
        random: &mut Random,
    ) -> Self {
        let id = if protocol == Protocol::Consumer {
            format!("{:x}-{serial}", random.below(16))
        } else {
            String::new()
        };
        let mut member = Self {
            protocol: Some(protocol),
            reference: MemberRef { id, instance },
            topics: vec![TOPIC.to_owned()],
            rack: random
                .pick(&[None, Some("even"), Some("odd")])
                .map(str::to_owned),
            assignor: random.pick(&[None, None, Some(Assignor::Uniform), Some(Assignor::Range)]),
            ..Self::default()
        };
        member.subscribe(random);
        member
    }

    pub(super) fn is_running(&self) -> bool {
        self.protocol.is_some()
    }

    fn is_classic(&self) -> bool {
        self.protocol != Some(Protocol::Consumer)
    }

    pub(super) fn is_settled(&self) -> bool {
        if self.is_classic() {
            self.stage == Stage::Stable
        } else {
            self.is_known && !self.must_acknowledge && self.owned == self.assignment
        }
    }

    /// A heartbeat does not restart the timeout of a rebalance.
    pub(super) fn renew_session(&mut self, end: Time) {
        self.may_be_overdue &= !self.is_settled();
        if !self.may_be_overdue {
            self.session_end = self.session_end.max(end);
        }
    }

    /// The topics `a` and `b` are created, extended and deleted all the time.
    pub(super) fn subscribe(&mut self, random: &mut Random) {
        if !self.is_classic() {
            let topics: &[&str] =
                random.pick(&[&[TOPIC][..], &["a", TOPIC], &["a", "b", TOPIC], &["b"]]);
            (self.topics, self.is_known) =
                (topics.iter().map(ToString::to_string).collect(), false);
        }
    }

    /// The last request of the process.
    pub(super) fn leave(&self, random: &mut Random) -> Option<Request> {
        let member = Some(self.reference.clone()).filter(|it| !it.id.is_empty())?;
        if self.is_classic() {
            return Some(Request::Leave {
                members: vec![member],
            });
        }
        let epoch = if member.instance.is_some() {
            random.pick(&[-1, -2, -2])
        } else {
            -1
        };
        Some(Request::ConsumerHeartbeat(Box::new(ConsumerHeartbeat {
            member,
            epoch,
            ..ConsumerHeartbeat::default()
        })))
    }

    pub(super) fn awaits(&self, number: i64) -> bool {
        self.pending == Some(number)
    }

    /// `None` while it is frozen. Without faults it commits nothing, so that the log comes to rest.
    pub(super) fn next_request(
        &mut self,
        number: i64,
        now: Time,
        (checked, is_calm): (Uuid, bool),
        random: &mut Random,
    ) -> Option<Request> {
        if now < self.waits_until {
            return None;
        }
        if self.pending.replace(number).is_some() {
            self.on_error(&GroupError::NotCoordinator);
        }
        (self.checked, self.waits_until) = (checked, now.after_millis(RESPONSE_MILLIS));
        let mine = Vec::from_iter(self.owned.iter().copied().filter(|it| it.topic == checked));
        Some(match random.below(6) {
            0 => Request::Fetch { keys: None },
            1 if !mine.is_empty() && !is_calm => Request::Commit(Commit {
                generation: self.epoch,
                member: self.reference.clone(),
                offsets: vec![NewOffset {
                    key: random.pick(&mine),
                    offset: number,
                    leader_epoch: -1,
                    metadata: None,
                }],
                retention_ms: None,
            }),
            _ if self.is_classic() => self.classic_request(),
            _ => self.heartbeat(random),
        })
    }

    fn heartbeat(&mut self, random: &mut Random) -> Request {
        if self.owned != self.assignment && random.per_mille(400) {
            (self.owned, self.must_acknowledge) = (self.assignment.clone(), true);
        }
        let is_full = !self.is_known;
        Request::ConsumerHeartbeat(Box::new(ConsumerHeartbeat {
            member: self.reference.clone(),
            epoch: self.epoch,
            rack: self.rack.clone().filter(|_| is_full),
            rebalance_timeout_ms: is_full.then_some(REBALANCE_MILLIS),
            topics: is_full.then(|| self.topics.clone()),
            assignor: self.assignor.filter(|_| is_full),
            owned: (is_full || self.must_acknowledge).then(|| self.owned.clone()),
            ..ConsumerHeartbeat::default()
        }))
    }

    /// Returns whether the coordinator has restarted its session.
    pub(super) fn on_response(&mut self, answer: Answer, now: Time) -> Result<bool, Broken> {
        (self.pending, self.waits_until) = (None, now);
        let result = match answer {
            Answer::ConsumerHeartbeat(result) => result.map(|it| self.on_membership(it)),
            Answer::Join(Ok(joined)) => {
                self.on_joined(joined);
                Ok(())
            }
            Answer::Join(Err(refused)) => {
                self.reference.id = refused.member_id;
                Err(refused.error)
            }
            Answer::Sync(result) => result.map(|it| self.on_assignment(&it.assignment)),
            Answer::Heartbeat(result) => result,
            _ => return Ok(false),
        };
        match result {
            Ok(()) => Ok(true),
            // No member of the simulator gives a reason for these.
            Err(
                error @ (GroupError::InvalidHeartbeat(_)
                | GroupError::NotMigratable(_)
                | GroupError::InconsistentProtocol),
            ) => Err(format!(
                "the member {} was rejected: {error}",
                self.reference.id
            )),
            Err(error) => {
                self.on_error(&error);
                Ok(false)
            }
        }
    }

    fn on_membership(&mut self, membership: Membership) {
        (self.epoch, self.is_known, self.must_acknowledge) = (membership.epoch, true, false);
        if let Some(assignment) = membership.assignment {
            self.must_acknowledge = !assignment.is_subset(&self.owned);
            self.owned.extend(&assignment);
            self.assignment = assignment;
        }
    }

    fn on_error(&mut self, error: &GroupError) {
        use GroupError::{FencedEpoch, FencedInstance, IllegalGeneration, UnknownMember};
        self.is_known = false;
        if matches!(
            error,
            UnknownMember | FencedEpoch | FencedInstance | IllegalGeneration
        ) {
            (self.epoch, self.owned, self.assignment) = Default::default();
        }
        if self.is_classic() && matches!(error, UnknownMember | FencedInstance) {
            self.reference.id.clear();
        }
        if self.stage != Stage::Stable
            || !matches!(error, GroupError::NotCoordinator | GroupError::Loading)
        {
            self.stage = Stage::Joining;
        }
    }
}
