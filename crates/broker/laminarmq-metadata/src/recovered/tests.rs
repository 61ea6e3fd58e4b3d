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
