//! The rights of control requests.

use super::{Right, SECRET, World, allow, deny, has};
use crate::common::Client;
use laminarmq_broker::control::authorities::AuthorityRequest;
use laminarmq_broker::control::backup::{BackupRequest, PointTicket};
use laminarmq_broker::control::explain::{ExplainRequest, Explanation, Question, Reason, Rule};
use laminarmq_broker::control::losses::{ConfigChange, ConfigTarget};
use laminarmq_broker::control::mirrors::MirrorRequest;
use laminarmq_broker::control::queues::schedules::ScheduleAction;
use laminarmq_broker::control::queues::{
    DeadLetters, JobAction, JobSelector, NewQueue, PurgeBounds, QueueAction, QueueRequest,
    RemovedIds,
};
use laminarmq_broker::control::restores::RestoreRequest;
use laminarmq_broker::control::shares::{ShareAction, ShareRequest};
use laminarmq_broker::control::tokens::{PublicKey, TokenRequest, TokenVerifier};
use laminarmq_broker::control::usage::{
    GroupQuery, HistoryRange, HistorySubject, ReplicaQuery, UsageRequest,
};
use laminarmq_broker::control::{ControlError, NodeId, NodeState, Request, Subject};
use laminarmq_types::access::Operation::{Alter, ClusterAction, Delete, Describe, Read, Write};
use laminarmq_types::access::ResourceType::{Cluster, Group, Topic};
use laminarmq_types::access::{Operation, PatternType, Permission};
use laminarmq_types::queues::schedules::{Missed, Overlap, ScheduleSpec, Timing};
use serde_json::{Value, json};

#[derive(Debug, Clone, Copy)]
enum Needs {
    Right(Right),
    TopicAndGroup(Operation),
    /// The rights of a sender and of a worker.
    ToMoveJob,
    /// Read on the topic, and Describe or Read on the group.
    ToInspect,
    Login,
    /// No ACL allows it.
    NodeKey,
}

/// Does not compile if a request has no row. [`requests`] must have one of each.
fn needs(request: &Request) -> Needs {
    Needs::Right(match request {
        Request::Describe
        | Request::Locate
        | Request::Progress(_)
        | Request::Health
        | Request::Mirror(MirrorRequest::List)
        | Request::Backup(BackupRequest::AwaitPoint(_))
        | Request::Connections { .. }
        | Request::Explain(ExplainRequest::StoredFlaws | ExplainRequest::Flaw(_))
        | Request::Token(TokenRequest::List | TokenRequest::Adoption)
        | Request::Explain(ExplainRequest::Decision(Question {
            principal: Some(_), ..
        })) => (Describe, Cluster),
        Request::Join { .. } => (ClusterAction, Cluster),
        Request::SetState { .. }
        | Request::Shrink { .. }
        | Request::Rebalance { .. }
        | Request::DiscardLost { .. }
        | Request::ConfirmTime
        | Request::ConfirmNew
        | Request::Passwords(_)
        | Request::Restore(_)
        | Request::Mirror(_)
        | Request::Backup(
            BackupRequest::Point | BackupRequest::Restart { .. } | BackupRequest::End,
        )
        | Request::AlterReplication { .. }
        | Request::Token(TokenRequest::Add { .. } | TokenRequest::Revoke { .. })
        | Request::Authority(AuthorityRequest::Rotate { .. } | AuthorityRequest::Activate { .. }) => {
            (Alter, Cluster)
        }
        Request::Queue(QueueRequest::On(_, action)) => return needs_for_queue(action),
        Request::Queue(QueueRequest::Receive { .. } | QueueRequest::Wait { .. }) => {
            return Needs::TopicAndGroup(Read);
        }
        Request::Queue(QueueRequest::Schedules { queue: Some(_), .. }) => (Describe, Topic),
        Request::Discard { .. } => (Delete, Topic),
        Request::Usage(request) => return needs_for_usage(request),
        Request::EndSession { .. }
        | Request::ApiAddress
        | Request::ChosenConfigs { .. }
        | Request::Backup(BackupRequest::SuspendedTopics | BackupRequest::MissedPoints { .. })
        | Request::Queue(QueueRequest::List { .. } | QueueRequest::Schedules { queue: None, .. })
        | Request::Authority(AuthorityRequest::List)
        | Request::Explain(ExplainRequest::Decision(Question {
            principal: None, ..
        })) => return Needs::Login,
        Request::Share(_)
        | Request::Authority(AuthorityRequest::Key { .. } | AuthorityRequest::Progress { .. }) => {
            return Needs::NodeKey;
        }
    })
}

/// What each needs before it looks at the queue. `tests/queues` tests the further rights.
fn needs_for_queue(action: &QueueAction) -> Needs {
    Needs::Right(match action {
        QueueAction::Create(_) => (Operation::Create, Topic),
        QueueAction::Find
        | QueueAction::Partitioner
        | QueueAction::Time
        | QueueAction::Schedule(_, ScheduleAction::Describe)
        | QueueAction::Alter(_) => (Describe, Topic),
        QueueAction::Delete(_) => (Delete, Topic),
        QueueAction::Redrive { .. } | QueueAction::RedriveLetter(_) | QueueAction::Schedule(..) => {
            (Write, Topic)
        }
        QueueAction::Move(..) => return Needs::ToMoveJob,
        QueueAction::Peek { .. } | QueueAction::Job(_, JobAction::Show) => {
            return Needs::ToInspect;
        }
        QueueAction::Describe => return Needs::TopicAndGroup(Describe),
        QueueAction::Wait { .. }
        | QueueAction::Receive { .. }
        | QueueAction::Report(_)
        | QueueAction::Job(..)
        | QueueAction::PurgeBefore(..)
        | QueueAction::PurgeWith(_) => return Needs::TopicAndGroup(Read),
    })
}

fn needs_for_usage(request: &UsageRequest) -> Needs {
    match request {
        UsageRequest::Node
        | UsageRequest::Resources
        | UsageRequest::ReadPositions
        | UsageRequest::Replicas(_)
        | UsageRequest::Recording(HistorySubject::Node, _) => Needs::Right((Describe, Cluster)),
        UsageRequest::Partitions(_)
        | UsageRequest::GroupsOfTopic(_)
        | UsageRequest::Gaps(_)
        | UsageRequest::Recording(HistorySubject::Topic(_), _) => Needs::Right((Describe, Topic)),
        UsageRequest::Recording(HistorySubject::Queue(_), _) => Needs::TopicAndGroup(Describe),
        UsageRequest::Stalls(_) | UsageRequest::Recording(HistorySubject::Group(_), _) => {
            Needs::Right((Describe, Group))
        }
        UsageRequest::Topics { .. }
        | UsageRequest::Groups { .. }
        | UsageRequest::SortedGroups(_)
        | UsageRequest::LostBy(_)
        | UsageRequest::FreedBy(_) => Needs::Login,
    }
}

fn usage_requests() -> [Request; 11] {
    let recording = |subject| UsageRequest::Recording(subject, HistoryRange::Day);
    let replicas = ReplicaQuery {
        after: None,
        search: String::new(),
        limit: 9,
    };
    [
        recording(HistorySubject::Node),
        recording(HistorySubject::Topic(SECRET.to_owned())),
        recording(HistorySubject::Queue(SECRET.to_owned())),
        recording(HistorySubject::Group(SECRET.to_owned())),
        UsageRequest::SortedGroups(GroupQuery {
            limit: 9,
            ..GroupQuery::default()
        }),
        UsageRequest::Stalls(SECRET.to_owned()),
        UsageRequest::Resources,
        UsageRequest::ReadPositions,
        UsageRequest::Replicas(replicas),
        UsageRequest::Gaps(SECRET.to_owned()),
        UsageRequest::LostBy(ConfigChange {
            target: ConfigTarget::Defaults(None),
            values: [("log.retention.bytes".to_owned(), Some("1".to_owned()))].into(),
        }),
    ]
    .map(Request::Usage)
}

fn requests() -> Vec<Request> {
    let (node, number) = (NodeId::new(2).unwrap(), 1);
    let state = NodeState::Leaving;
    let verifier = TokenVerifier {
        public: PublicKey([7; 32]),
        confirmation_key: [8; 32],
    };
    vec![
        Request::Describe,
        Request::Locate,
        Request::ApiAddress,
        Request::ChosenConfigs { after: None },
        Request::EndSession { expires_ms: 0 },
        Request::Usage(UsageRequest::GroupsOfTopic(SECRET.to_owned())),
        Request::Join {
            node: None,
            address: "127.0.0.1:1".to_owned(),
            directory: "d".to_owned(),
            level: None,
        },
        Request::SetState { node, state },
        Request::Shrink {
            node,
            state,
            dry_run: true,
        },
        Request::Progress(Subject::Cluster),
        Request::Rebalance {
            dry_run: true,
            includes_pinned: false,
        },
        Request::AlterReplication {
            topic: SECRET.to_owned(),
            replicas: 1,
            dry_run: true,
        },
        Request::Connections { before: None },
        Request::Usage(UsageRequest::Node),
        Request::Usage(UsageRequest::FreedBy(vec![
            laminarmq_broker::control::usage::Deletion::Topic(SECRET.to_owned()),
        ])),
        Request::Usage(UsageRequest::Topics {
            first: String::new(),
            last: "~".to_owned(),
            search: String::new(),
        }),
        Request::Usage(UsageRequest::Partitions(SECRET.to_owned())),
        Request::Usage(UsageRequest::Groups {
            after: None,
            search: String::new(),
            limit: 9,
        }),
        Request::Token(TokenRequest::Add {
            verifier,
            lifetime_ms: 60_000,
        }),
        Request::Token(TokenRequest::List),
        Request::Token(TokenRequest::Revoke { id: "x".to_owned() }),
        Request::Token(TokenRequest::Adoption),
        Request::Authority(AuthorityRequest::List),
        Request::Authority(AuthorityRequest::Rotate { number }),
        Request::Authority(AuthorityRequest::Activate { number }),
        Request::Authority(AuthorityRequest::Key { number }),
        Request::Authority(AuthorityRequest::Progress { number }),
        question(Some("User:admin"), None, Read, "t"),
        question(None, None, Read, "t"),
        Request::Explain(ExplainRequest::StoredFlaws),
        Request::Explain(ExplainRequest::Flaw(denying_rule())),
    ]
}

fn password_requests() -> Vec<Request> {
    let candidate = json!({ "user": SECRET, "mechanism": 2, "stored_key": [1, 2, 3] });
    let salts = json!({ "Salts": [SECRET] });
    let comparison = json!({ "Compare": [candidate] });
    let parse = |it| Request::Passwords(serde_json::from_value(it).unwrap());
    vec![parse(salts), parse(comparison)]
}

fn disk_requests() -> Vec<Request> {
    vec![
        Request::Health,
        Request::Discard {
            topic: SECRET.to_owned(),
            partition: 0,
            fingerprint: 0,
        },
        Request::ConfirmTime,
        Request::ConfirmNew,
        Request::DiscardLost {
            loss: None,
            topic: SECRET.to_owned(),
            partitions: [0].into(),
        },
    ]
}

fn backup_and_mirror_requests() -> Vec<Request> {
    let ticket = PointTicket {
        process: 1,
        number: 1,
    };
    vec![
        Request::Backup(BackupRequest::Point),
        Request::Mirror(MirrorRequest::List),
        Request::Mirror(MirrorRequest::Describe(Vec::new())),
        Request::Mirror(MirrorRequest::Append(Vec::new())),
        Request::Mirror(MirrorRequest::Report),
        Request::Mirror(MirrorRequest::StoreCommits),
        Request::Backup(BackupRequest::End),
        Request::Backup(BackupRequest::SuspendedTopics),
        Request::Backup(BackupRequest::MissedPoints { within_ms: 0 }),
        Request::Backup(BackupRequest::AwaitPoint(ticket)),
        Request::Backup(BackupRequest::Restart {
            previous: None,
            without_tiers: false,
        }),
        Request::Restore(RestoreRequest::Progress([1; 16])),
    ]
}

fn queue_requests() -> Vec<Request> {
    let spec = ScheduleSpec {
        timing: Timing::Every {
            interval_ms: 86_400_000,
        },
        value: "job".to_owned(),
        headers: [].into(),
        missed: Missed::Once,
        overlap: Overlap::Skip,
    };
    let actions = [
        QueueAction::Create(NewQueue::default()),
        QueueAction::Describe,
        QueueAction::Find,
        QueueAction::Wait { wait_ms: 0 },
        QueueAction::Receive {
            jobs_max: 1,
            lease_ms: None,
        },
        QueueAction::Peek { jobs_max: 1 },
        QueueAction::Alter(Default::default()),
        QueueAction::PurgeWith(RemovedIds::Keep),
        QueueAction::Partitioner,
        QueueAction::Time,
        QueueAction::PurgeBefore(
            PurgeBounds {
                id: [1; 16],
                ends: vec![0],
            },
            RemovedIds::Keep,
        ),
        QueueAction::Report(Vec::new()),
        QueueAction::RedriveLetter("0-0".parse().expect("a job")),
        QueueAction::Job(JobSelector::SentAs("id".into()), JobAction::Cancel),
        QueueAction::Job(JobSelector::SentAs("id".into()), JobAction::Show),
        QueueAction::Redrive { cursor: None },
        QueueAction::Move(JobSelector::At("0-0".parse().expect("a job")), 0),
        QueueAction::Schedule("nightly".into(), ScheduleAction::Describe),
        QueueAction::Schedule("nightly".into(), ScheduleAction::Copy(Box::new(spec))),
        QueueAction::Schedule("nightly".into(), ScheduleAction::HandOver),
        QueueAction::Schedule("nightly".into(), ScheduleAction::Resume),
        QueueAction::Schedule("nightly".into(), ScheduleAction::Run),
        QueueAction::Schedule("nightly".into(), ScheduleAction::Delete),
        QueueAction::Delete(DeadLetters::Keep),
    ];
    let mut requests = Vec::from(
        actions.map(|action| Request::Queue(QueueRequest::On(SECRET.to_owned(), action))),
    );
    let queues = || SECRET.parse().expect("a queue");
    let schedules = |queue| QueueRequest::Schedules { queue, after: None };
    let of_several = [
        QueueRequest::List { after: None },
        QueueRequest::Wait {
            queues: queues(),
            wait_ms: 0,
        },
        QueueRequest::Receive {
            queues: queues(),
            jobs_max: 1,
            lease_ms: None,
        },
        schedules(None),
        schedules(Some(SECRET.to_owned())),
    ];
    requests.extend(of_several.map(Request::Queue));
    requests.push(Request::Share(ShareRequest {
        topic_id: [1; 16],
        group: SECRET.to_owned(),
        action: ShareAction::Wait(vec![0]),
    }));
    requests
}

fn denying_rule() -> Rule {
    Rule {
        resource_type: Topic as i8,
        pattern_type: PatternType::Literal as i8,
        name: "t*".to_owned(),
        principal: "User:*".to_owned(),
        host: "*".to_owned(),
        operation: Read as i8,
        permission: Permission::Deny as i8,
    }
}

fn question(
    principal: Option<&str>,
    host: Option<&str>,
    operation: Operation,
    topic: &str,
) -> Request {
    Request::Explain(ExplainRequest::Decision(Question {
        principal: principal.map(str::to_owned),
        host: host.map(|it| it.parse().unwrap()),
        operation: operation as i8,
        resource_type: Topic as i8,
        name: topic.to_owned(),
    }))
}

/// `None`: the node has closed the connection.
async fn call(client: &mut Client, request: &Request) -> Option<Result<Value, ControlError>> {
    client.write(&request.encode()).await;
    let frame = client.receive_frame().await?;
    assert!(!has(&frame, SECRET) || has(&request.encode(), SECRET));
    Some(serde_json::from_slice(&frame).unwrap())
}

async fn denial(client: &mut Client, request: &Request) -> Option<String> {
    match call(client, request).await.unwrap() {
        Err(ControlError::Denied(why)) => Some(why),
        _ => None,
    }
}

#[tokio::test]
async fn each_control_request_needs_a_login_and_its_right() {
    let mut world = World::start().await;
    for request in [
        requests(),
        password_requests(),
        disk_requests(),
        usage_requests().into(),
        backup_and_mirror_requests(),
        queue_requests(),
    ]
    .concat()
    {
        let response = call(&mut world.node.connect().await, &request).await;
        let is_refused = matches!(response, None | Some(Err(ControlError::Denied(_))));
        assert!(is_refused, "{request:?}: {response:?}");
        let rights = match needs(&request) {
            Needs::Right(right) => vec![right],
            Needs::TopicAndGroup(operation) => vec![(operation, Topic), (operation, Group)],
            Needs::ToMoveJob => vec![(Write, Topic), (Read, Topic), (Read, Group)],
            Needs::ToInspect => vec![(Read, Topic), (Describe, Group)],
            Needs::Login => Vec::new(),
            Needs::NodeKey => {
                assert!(
                    denial(&mut world.admin, &request).await.is_some(),
                    "{request:?}"
                );
                continue;
            }
        };
        let inspects = matches!(needs(&request), Needs::ToInspect);
        if inspects {
            world.allow_only(&[(Read, Topic), (Read, Group)]).await;
            assert_eq!(denial(&mut world.shop, &request).await, None, "{request:?}");
        }
        for &right in &rights {
            world.deny_only(right).await;
            if inspects && matches!(right, (_, Group)) {
                world.add_acls(vec![deny((Read, Group), "*")]).await;
            }
            let why = denial(&mut world.shop, &request).await;
            let missing = format!("User:shop lacks the right {:?} on {:?}:", right.0, right.1);
            assert!(
                why.is_some_and(|it| it.starts_with(&missing)),
                "{request:?}"
            );
        }
        world.allow_only(&rights).await;
        if let Request::Queue(QueueRequest::On(name, QueueAction::Create(_))) = &request {
            assert!(denial(&mut world.shop, &request).await.is_some());
            let to_dead_letters = allow((Write, Topic), &format!("dlq.{name}"));
            world.add_acls(vec![to_dead_letters]).await;
        }
        assert_eq!(denial(&mut world.shop, &request).await, None, "{request:?}");
    }
    world.node.stop().await;
}

async fn explain(client: &mut Client, request: Request) -> Explanation {
    serde_json::from_value(call(client, &request).await.unwrap().unwrap()).unwrap()
}

#[tokio::test]
async fn explanation_names_the_rule_that_decides() {
    let mut world = World::start().await;
    let mut from_afar = deny((Write, Topic), "orders");
    from_afar.host = "192.0.2.0/24".to_owned();
    world
        .set_acls(vec![allow((Write, Topic), "*"), from_afar])
        .await;
    let (shop, afar) = (Some("User:shop"), Some("192.0.2.7"));

    let own = explain(&mut world.shop, question(shop, None, Describe, "orders")).await;
    assert!(own.is_allowed && own.is_enforced);
    assert!(
        matches!(own.reason, Reason::Rule(it) if it.name == "*" && it.operation == Write as i8)
    );
    let none = explain(&mut world.shop, question(None, None, Read, "orders")).await;
    assert_eq!((none.is_allowed, none.reason), (false, Reason::NoRule));

    let elsewhere = question(shop, afar, Write, "orders");
    assert!(denial(&mut world.shop, &elsewhere).await.is_some());
    let denied = explain(&mut world.admin, elsewhere).await;
    assert!(!denied.is_allowed);
    assert!(matches!(denied.reason, Reason::Rule(it) if it.permission == Permission::Deny as i8));
    let admin = explain(&mut world.admin, question(None, None, Write, "orders")).await;
    assert_eq!(admin.reason, Reason::SuperUser);
    world.node.stop().await;
}
