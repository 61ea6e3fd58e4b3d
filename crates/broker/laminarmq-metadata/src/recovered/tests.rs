use super::*;

#[test]
fn the_new_cluster_has_the_dynamic_configs_of_its_nodes() {
    let mut old = RecoveredMetadata::new(LogIndex(1));
    let nodes = [None, Some(1), Some(2)].map(Resource::Broker);
    for (index, resource) in (1..).zip(nodes.clone()) {
        let settings = [("log.cleanup.policy".to_owned(), "compact".to_owned())].into();
        old.apply(
            LogIndex(index),
            &Command::AlterResource { resource, settings }.encode(),
        )
        .unwrap();
    }
    let new = old.renew(&[NodeId::new(1).unwrap()]).state;
    assert_eq!(nodes.map(|node| new.configs_of(&node).len()), [1, 1, 0]);
}

#[test]
fn topics_of_a_single_node_get_three_replicas_on_three_nodes() {
    let create = Command::CreateTopic(CreateTopic {
        topic_id: laminarmq_kafka::Uuid([1; 16]),
        name: "orders".to_owned(),
        replicas: vec![vec![1]],
        settings: [].into(),
    });
    let nodes = [1, 2, 3, 4].map(|id| NodeId::new(id).unwrap());
    let replicas = |count| {
        let mut old = RecoveredMetadata::new(LogIndex(1));
        old.apply(LogIndex(1), &create.encode()).unwrap();
        old.renew(&nodes[..count])
            .topic("orders")
            .unwrap()
            .replicas()
    };
    assert_eq!([1, 2, 3, 4].map(replicas), [1, 1, 3, 3]);
}
