//! Share groups.

use super::checkpoints::long_commit;
use super::*;
use crate::groups::test_catalog::TestCatalog;
use crate::groups::{ShareHeartbeat, ShareRequest, recovered_command};
use laminarmq_types::limits::{SHARE_CHANGE_TIME_MAX, SHARE_START_TIME_MAX};

const TOPIC: Uuid = Uuid([1; 16]);

fn beating(id: &str, epoch: i32) -> ShareHeartbeat {
    ShareHeartbeat {
        member_id: id.to_owned(),
        epoch,
        ..ShareHeartbeat::default()
    }
}

fn joining(id: &str, topic: &str) -> ShareHeartbeat {
    ShareHeartbeat {
        topics: Some(vec![topic.to_owned()]),
        ..beating(id, 0)
    }
}

fn having_started(id: &str) -> ShareHeartbeat {
    ShareHeartbeat {
        started: vec![TOPIC],
        ..beating(id, 1)
    }
}

fn request(beat: ShareHeartbeat) -> Request {
    Request::Share(ShareRequest::Heartbeat(Box::new(beat)))
}

fn numbers(answer: &ShareMembership) -> Option<Vec<i32>> {
    Some(
        answer
            .membership
            .assignment
            .as_ref()?
            .iter()
            .map(|it| it.partition)
            .collect(),
    )
}

impl Bench {
    /// Waits for the pause of the assignor first.
    fn share_beat(
        &mut self,
        group: &str,
        beat: ShareHeartbeat,
    ) -> Result<ShareMembership, GroupError> {
        self.pass(Duration::from_millis(1));
        match self.ask(group, request(beat)) {
            Answer::ShareHeartbeat(result) => result,
            other => panic!("{other:?}"),
        }
    }

    fn shared(&mut self, beat: ShareHeartbeat) -> Option<Vec<i32>> {
        numbers(&self.share_beat("g", beat).unwrap())
    }

    fn share(
        &mut self,
        group: &str,
        request: ShareRequest,
    ) -> Result<ShareDescription, GroupError> {
        match self.ask(group, Request::Share(request)) {
            Answer::Share(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// The member `a` of `g` has the four partitions of `t`, in epoch 2.
    fn with_worker() -> Self {
        let mut bench = Self::with_topic();
        bench.shared(joining("a", "t"));
        assert_eq!(bench.shared(having_started("a")), Some(vec![0, 1, 2, 3]));
        bench
    }

    fn restart(&mut self) {
        self.crash();
        self.know(TestCatalog::of(&[("t", 4)]));
    }
}

#[test]
fn a_topic_is_assigned_after_its_start_is_committed() {
    let mut bench = Bench::with_topic();
    let first = bench.share_beat("g", joining("a", "t")).unwrap();
    assert_eq!(
        (numbers(&first), first.unstarted),
        (Some(vec![]), vec![TOPIC])
    );
    assert_eq!(
        bench.share_beat("g", beating("a", 1)).unwrap().unstarted,
        []
    );
    bench.pass(SHARE_START_TIME_MAX);
    assert_eq!(
        bench.share_beat("g", beating("a", 1)).unwrap().unstarted,
        [TOPIC]
    );

    bench.commits = false;
    let reply = bench.send("g", request(having_started("a")));
    assert!(bench.waits(reply));
    bench.commits = true;
    bench.restart();
    // A deletion finds the partitions that have started the group.
    assert_eq!(
        bench.share("g", ShareRequest::Describe).unwrap().topics,
        [TOPIC]
    );
    assert_eq!(
        bench.share_beat("g", joining("a", "t")).unwrap().unstarted,
        [TOPIC]
    );
}

#[test]
fn the_assignment_follows_members_and_partitions_without_commands() {
    let mut bench = Bench::with_worker();
    let commands = bench.log.len();
    assert_eq!(bench.shared(beating("a", 2)), None);
    assert_eq!(bench.shared(joining("b", "t")), Some(vec![2, 3]));
    for _lost_response in 0..2 {
        assert_eq!(bench.shared(beating("a", 2)), Some(vec![0, 1]));
    }
    assert_eq!(
        bench.share_beat("g", beating("a", 9)),
        Err(GroupError::FencedEpoch)
    );
    bench.pass(Duration::from_secs(30));
    bench.know(TestCatalog::of(&[("t", 6)]));
    assert_eq!(bench.shared(beating("a", 3)), Some(vec![0, 1, 2]));
    // The session of `b` ends.
    bench.pass(Duration::from_secs(30));
    assert_eq!(bench.shared(beating("a", 4)), Some(Vec::from_iter(0..6)));
    assert_eq!(bench.log.len(), commands);
}

#[test]
fn members_return_to_a_new_coordinator() {
    let mut bench = Bench::with_worker();
    bench.restart();
    assert_eq!(
        bench.share("g", ShareRequest::BeginDeletion),
        Err(GroupError::Loading)
    );
    assert_eq!(
        bench.share_beat("g", beating("a", 2)),
        Err(GroupError::UnknownMember)
    );
    assert_eq!(
        bench.shared(ShareHeartbeat {
            epoch: 2,
            ..joining("a", "t")
        }),
        Some(vec![0, 1, 2, 3])
    );
    assert_eq!(
        bench.share("g", ShareRequest::BeginDeletion),
        Err(GroupError::NotEmpty)
    );

    bench.restart();
    bench.pass(Duration::from_secs(10));
    bench.restart();
    assert!(bench.share("g", ShareRequest::BeginDeletion).is_ok());
}

#[test]
fn no_member_joins_during_a_change_of_offsets() {
    let mut bench = Bench::with_worker();
    bench.shared(beating("a", -1));
    bench.share("g", ShareRequest::BeginDeletion).unwrap();
    assert_eq!(
        bench.share_beat("g", joining("a", "t")),
        Err(GroupError::Loading)
    );
    bench.pass(SHARE_CHANGE_TIME_MAX);
    assert_eq!(
        bench.share("g", ShareRequest::Remove),
        Err(GroupError::Loading)
    );

    bench.share("g", ShareRequest::BeginDeletion).unwrap();
    bench
        .share("g", ShareRequest::EndChange(vec![TOPIC]))
        .unwrap();
    assert_eq!(
        bench.share_beat("g", joining("a", "t")).unwrap().unstarted,
        [TOPIC]
    );
}

#[test]
fn a_share_group_outlasts_expiry_checkpoints_and_recovery() {
    let mut bench = Bench::with_worker();
    bench.pass(2 * config().offsets_retention);
    while bench.trims.is_empty() {
        bench.ask("other", long_commit(100, 100));
    }
    assert_eq!(bench.replayed().state, bench.coordinator.state);
    bench
        .log
        .push((LogIndex(bench.next_index), recovered_command(0).into()));
    bench.next_index += 1;
    bench.restart();
    assert_eq!(
        bench.coordinator.list().unwrap()[0].group_type,
        GroupType::Share
    );
    assert_eq!(bench.shared(joining("a", "t")), Some(vec![0, 1, 2, 3]));
}

#[test]
fn deleted_topics_and_groups_leave_nothing_behind() {
    let mut bench = Bench::with_worker();
    bench.know(TestCatalog::default());
    assert_eq!(bench.replayed().state.topics().count(), 0);
    assert_eq!(bench.shared(beating("a", 2)), Some(vec![]));
    bench.shared(beating("a", -1));
    assert_eq!(
        bench
            .share("g", ShareRequest::BeginDeletion)
            .unwrap()
            .topics,
        []
    );
    bench.share("g", ShareRequest::Remove).unwrap();
    assert_eq!(
        (
            bench.coordinator.memory().bytes,
            bench.coordinator.timers.len()
        ),
        (0, 0)
    );
    assert_eq!(bench.commit("g", -1, "", 5), Ok(()));
}

#[test]
fn a_name_belongs_to_one_kind_of_group() {
    let mut bench = Bench::with_worker();
    assert_eq!(bench.commit("g", -1, "", 5), Err(GroupError::Share));
    assert_eq!(
        bench.heartbeat(consumers::joining("c")),
        Err(GroupError::Share)
    );
    assert_eq!(bench.delete("g"), Err(GroupError::Share));
    let reply = bench.join("g", old_client("c"));
    assert_eq!(bench.join_error(reply), GroupError::InconsistentProtocol);

    bench.commits = false;
    bench.send("readers", long_commit(1, 0));
    assert_eq!(
        bench.share_beat("readers", joining("a", "t")),
        Err(GroupError::NotShare)
    );
}

#[test]
fn a_declared_queue_reserves_its_name_and_needs_no_start() {
    let mut bench = Bench::with_topic();
    assert_eq!(bench.commit("queue", -1, "", 5), Ok(()));
    bench.know(TestCatalog::of(&[("queue", 2)]));
    assert_eq!(
        bench.commit("queue", -1, "", 6),
        Ok(()),
        "the consumer group is older"
    );
    bench.delete("queue").unwrap();
    assert_eq!(bench.commit("queue", -1, "", 7), Err(GroupError::Queue));
    assert_eq!(
        bench.share("queue", ShareRequest::Describe).unwrap().state,
        GroupStateName::Empty
    );
    for id in ["a", "b"] {
        let joined = bench.share_beat("queue", joining(id, "queue")).unwrap();
        assert_eq!(
            (numbers(&joined), joined.unstarted),
            (Some(vec![0, 1]), vec![])
        );
    }
}

#[test]
fn share_groups_need_a_short_id_and_memory() {
    let mut bench = Bench::with(CoordinatorConfig {
        state_bytes: 4096,
        ..config()
    });
    assert_eq!(
        bench.share_beat(&"g".repeat(256), joining("a", "t")),
        Err(GroupError::ShareGroupId)
    );
    assert_eq!(bench.log, []);
    let refusal = (0..20).find_map(|id| bench.share_beat("g", joining(&id.to_string(), "t")).err());
    assert_eq!(refusal, Some(GroupError::Full));
    assert_eq!(
        bench.share("new", ShareRequest::BeginReset(vec![])),
        Err(GroupError::Full)
    );
}
