use super::*;
use laminarmq_replica::ReplicaId;

fn create(id: u8, name: &str, partitions: usize) -> Command {
    Command::CreateTopic(CreateTopic {
        topic_id: Uuid([id; 16]),
        name: name.to_owned(),
        replicas: vec![vec![1]; partitions],
        settings: BTreeMap::new(),
    })
}

fn groups(applied: &Applied) -> Vec<u64> {
    match applied {
        Applied::TopicCreated(topic) => topic.partitions.iter().map(|p| p.group.0).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn group_ids_are_never_reused() {
    let mut state = MetadataState::new();
    assert_eq!(groups(&state.apply(create(1, "a", 2))), [1, 2]);
    assert_eq!(groups(&state.apply(create(2, "b", 1))), [3]);
    let deleted = state.apply(Command::DeleteTopic {
        topic_id: Uuid([2; 16]),
    });
    assert!(matches!(deleted, Applied::TopicDeleted(topic) if topic.name == "b"));
    assert_eq!(groups(&state.apply(create(3, "b", 1))), [4]);
    assert_eq!(state.partitions(), 3);
}

#[test]
fn topic_with_existing_name_or_id_is_rejected() {
    let mut state = MetadataState::new();
    state.apply(create(1, "a", 1));
    assert_eq!(state.apply(create(2, "a", 5)), Applied::TopicExists);
    assert_eq!(state.apply(create(1, "b", 5)), Applied::TopicExists);
    assert_eq!(groups(&state.apply(create(3, "b", 1))), [2]);
    assert_eq!(
        state.topics().map(|t| t.name.as_str()).collect::<Vec<_>>(),
        ["a", "b"]
    );
}

#[test]
fn altering_a_topic_replaces_all_configs() {
    let mut state = MetadataState::new();
    state.apply(create(1, "a", 1));
    let before = Arc::clone(state.topic("a").unwrap());
    let settings = BTreeMap::from([("flush".to_owned(), "os".to_owned())]);
    let alter = |id, settings: &BTreeMap<_, _>| Command::AlterTopic {
        topic_id: Uuid([id; 16]),
        settings: settings.clone(),
    };
    match state.apply(alter(1, &settings)) {
        Applied::TopicAltered(topic) => assert_eq!(topic.settings, settings),
        other => panic!("{other:?}"),
    }
    assert_eq!(state.topic("a").unwrap().settings, settings);
    assert!(
        before.settings.is_empty(),
        "what others hold stays as it is"
    );
    state.apply(alter(1, &BTreeMap::new()));
    assert!(state.topic("a").unwrap().settings.is_empty());
    assert_eq!(state.apply(alter(2, &settings)), Applied::TopicUnknown);
}

#[test]
fn added_partitions_get_new_groups_and_repeated_command_has_no_effect() {
    let mut state = MetadataState::new();
    state.apply(create(1, "a", 2));
    state.apply(create(2, "b", 1));
    let add = |id, present| Command::AddPartitions {
        topic_id: Uuid([id; 16]),
        present,
        replicas: vec![vec![1], vec![7]],
    };
    let added = state.apply(add(1, 2));
    let Applied::PartitionsAdded(topic) = &added else {
        panic!("{added:?}");
    };
    let all: Vec<_> = topic.partitions.iter().map(|p| p.group.0).collect();
    assert_eq!(all, [1, 2, 4, 5]);
    assert_eq!(topic.partitions[3].nodes, [7]);
    assert_eq!(state.partitions(), 5);
    assert_eq!(state.apply(add(1, 2)), Applied::OtherPartitions);
    assert_eq!(state.apply(add(9, 2)), Applied::TopicUnknown);
    assert_eq!(state.partitions(), 5);
    assert_eq!(groups(&state.apply(create(3, "c", 1))), [6]);
    state.apply(Command::DeleteTopic {
        topic_id: Uuid([1; 16]),
    });
    assert_eq!(state.partitions(), 2);
}

#[test]
fn similar_topic_names_are_found() {
    let mut state = MetadataState::new();
    state.apply(create(1, "a.b_c", 1));
    // The log may contain names that are rejected today.
    state.apply(create(2, "a_b.c", 1));
    let found = |state: &MetadataState, name: &str| {
        let topic = state.lookalike(name);
        topic.map(|topic| topic.name.clone())
    };
    assert_eq!(found(&state, "a.b.c").as_deref(), Some("a.b_c"));
    assert_eq!(found(&state, "a-b.c"), None);
    assert_eq!(found(&state, "A.b.c"), None);
    let cased = |name: &str| state.differs_in_case(name).map(|topic| topic.name.as_str());
    assert_eq!(cased("A.B_C"), Some("a.b_c"));
    assert_eq!(
        (cased("a.b_c"), cased("A.B.C"), cased("b")),
        (None, None, None)
    );
    for (id, left) in [(1, Some("a_b.c")), (2, None)] {
        state.apply(Command::DeleteTopic {
            topic_id: Uuid([id; 16]),
        });
        assert_eq!(found(&state, "a.b.c").as_deref(), left);
    }
}

#[test]
fn node_is_replaced_once_per_directory() {
    let mut state = MetadataState::new();
    state.apply(create(1, "a", 1));
    let replace = |incarnation, directory: &str| Command::ReplaceNode {
        node: 1,
        incarnation,
        directory: directory.to_owned(),
    };
    for wrong in [0, 2, u32::MAX] {
        let applied = state.apply(replace(wrong, "x"));
        assert_eq!(applied, Applied::OtherIncarnation, "{wrong}");
    }
    assert_eq!(state.apply(replace(1, "b")), Applied::NodeReplaced(1));
    assert_eq!(state.apply(replace(1, "c")), Applied::OtherIncarnation);
    assert_eq!(state.replaced()[&1].directory, "b");
    assert_eq!(state.apply(replace(2, "c")), Applied::NodeReplaced(1));
    state.apply(create(2, "b", 1));
    let founders = |name| {
        state.topic(name).unwrap().partitions[0]
            .members
            .members
            .voters
            .clone()
    };
    assert_eq!(founders("a"), [ReplicaId(1)]);
    assert_eq!(founders("b"), [ReplicaId(2 << 32 | 1)]);
    // An invalid node id.
    let unknown_node = Command::ReplaceNode {
        node: u32::MAX,
        incarnation: 1,
        directory: String::new(),
    };
    state.apply(unknown_node);
    let node = NodeId::ALONE;
    assert_eq!(state.incarnations(), [(node, 2)].into_iter().collect());
}

#[test]
fn topic_is_deleted_once() {
    let mut state = MetadataState::new();
    state.apply(create(1, "a", 1));
    let id = Uuid([1; 16]);
    assert_eq!(state.topic_by_id(id).map(|t| t.name.as_str()), Some("a"));
    assert!(matches!(
        state.apply(Command::DeleteTopic { topic_id: id }),
        Applied::TopicDeleted(_)
    ));
    assert_eq!(
        state.apply(Command::DeleteTopic { topic_id: id }),
        Applied::TopicUnknown
    );
    assert!(state.topic_by_id(id).is_none() && state.topic("a").is_none());
    assert_eq!(state.partitions(), 0);
}

#[test]
fn producer_ids_are_consecutive_and_saturate() {
    let mut state = MetadataState::new();
    let mut take = |count| state.apply(Command::AllocateProducerIds { node: 1, count });
    assert_eq!(take(1000), Applied::ProducerIds(0..1000));
    assert_eq!(take(10), Applied::ProducerIds(1000..1010));
    let last = i64::MAX.unsigned_abs();
    assert_eq!(take(u64::MAX), Applied::ProducerIds(1010..last));
    assert_eq!(take(5), Applied::ProducerIds(last..last));
}
