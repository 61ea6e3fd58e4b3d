//! With two nodes, the offsets of groups have one voter, and a copy on the other node.

use super::*;

const OFFSETS: &str = "__consumer_offsets";

impl Trio {
    /// Waits until no partition moves, and all of the offsets have these in-sync replicas; of two, the first one leads.
    async fn until_offsets_on(&self, nodes: &[i32]) {
        until("the replicas of the offsets", async || {
            let mut client = self.client(nodes[0]).await;
            let request = ListPartitionReassignmentsRequest {
                topics: None,
                ..Default::default()
            };
            let is_moving = !client.ask(0, &request).await.topics.is_empty();
            let is_placed = |it: &MetadataResponsePartition| {
                let has_all = nodes.iter().all(|node| it.isr_nodes.contains(node));
                has_all
                    && it.replica_nodes.len() == nodes.len()
                    && (nodes.len() > 2 || it.replica_nodes == nodes && it.leader_id == nodes[0])
            };
            !is_moving && describe(&mut client, OFFSETS).await.iter().all(is_placed)
        })
        .await;
    }

    async fn commit(&self, asked: i32, offset: i64) {
        let request = OffsetCommitRequest {
            group_id: "g".to_owned(),
            generation_id_or_member_epoch: -1,
            topics: vec![OffsetCommitRequestTopic {
                name: "t".to_owned(),
                partitions: vec![OffsetCommitRequestPartition {
                    committed_offset: offset,
                    ..OffsetCommitRequestPartition::default()
                }],
                ..OffsetCommitRequestTopic::default()
            }],
            ..OffsetCommitRequest::default()
        };
        until("a commit", async || {
            let mut client = self.client(self.coordinator(asked, "g").await).await;
            client.ask(8, &request).await.topics[0].partitions[0].error_code == ErrorCode::NONE
        })
        .await;
    }

    async fn committed(&self, asked: i32) -> i64 {
        let request = OffsetFetchRequest {
            group_id: "g".to_owned(),
            topics: None,
            ..OffsetFetchRequest::default()
        };
        in_time("the offset", async {
            loop {
                let mut client = self.client(self.coordinator(asked, "g").await).await;
                let response = client.ask(5, &request).await;
                if response.error_code == ErrorCode::NONE {
                    return response.topics[0].partitions[0].committed_offset;
                }
                pause().await;
            }
        })
        .await
    }

    /// Two nodes, with the offset 1. The topic `t` has one replica.
    async fn pair(first: &TempDir, second: &TempDir) -> Self {
        let mut all = Self::without_nodes();
        all.add(joining(first, &[])).await;
        create(&mut all.client(1).await, "t", 1, 1).await;
        all.add(joining(second, &[all.contact(1)])).await;
        all.commit(1, 1).await;
        all.until_offsets_on(&[1, 2]).await;
        all
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_continue_without_the_second_node_which_returns_empty() {
    let [first, second, empty] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut all = Trio::pair(&first, &second).await;
    all.stop(2).await;
    all.commit(1, 2).await;
    until("the ISR", async || {
        let partitions = describe(&mut all.client(1).await, OFFSETS).await;
        partitions.iter().all(|it| it.isr_nodes == [1])
    })
    .await;

    let mut config = joining(&empty, &[all.contact(1)]);
    config.join.as_mut().unwrap().node = NodeId::new(2);
    all.add(config).await;
    all.until_offsets_on(&[1, 2]).await;
    // The new copy is complete: it takes over from the voter.
    all.remove(1).await.unwrap();
    all.until_registry(2, |it| it.nodes.len() == 1).await;
    drop(all.running.remove(&1));
    all.until_offsets_on(&[2]).await;
    assert_eq!(all.committed(2).await, 2);
    all.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vote_returns_to_the_node_of_the_metadata_and_the_other_stays_in_sync() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let all = Trio::pair(&first, &second).await;
    let code = all.reassign_topic(OFFSETS, Some(&[2, 1])).await;
    assert_eq!(code, ErrorCode::NONE);
    all.until_offsets_on(&[1, 2]).await;
    assert_eq!(all.committed(1).await, 1);
    all.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_get_three_voters_and_return_to_one() {
    let [first, second, third] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut all = Trio::pair(&first, &second).await;
    // Without this choice, `t` would grow too, and the removal would need a confirmation.
    let one_replica = Request::AlterReplication {
        topic: "t".to_owned(),
        replicas: 1,
        dry_run: false,
    };
    let chosen = control::call::<Vec<control::PartitionMove>>(&all.contact(1), &one_replica).await;
    assert!(chosen.unwrap().0.is_empty());
    all.add(joining(&third, &[all.contact(1)])).await;
    all.until_offsets_on(&[1, 2, 3]).await;
    all.stop(1).await;
    all.commit(2, 2).await;
    all.add(joining(&first, &[])).await;

    until("the request", async || all.remove(1).await.is_ok()).await;
    let voters = all.until_registry(2, |it| it.nodes.len() == 2).await.voters;
    drop(all.running.remove(&1));
    let voter = voters[0].get();
    let other = 2 + 3 - voter;
    all.until_offsets_on(&[voter, other]).await;
    all.stop(other).await;
    assert_eq!(all.committed(voter).await, 2);
    all.commit(voter, 3).await;
    all.stop_all().await;
}
