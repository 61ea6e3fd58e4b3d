//! The requests of share consumers and of their administrators to the coordinator.

use super::*;
use laminarmq_kafka::messages::{
    FindCoordinatorRequest, ListGroupsRequest, ShareGroupDescribeRequest,
    ShareGroupHeartbeatRequest, alter_share_group_offsets as alter,
    delete_share_group_offsets as delete, describe_share_group_offsets as describe,
};

pub(crate) fn heartbeat(name: &str, member_epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: name.to_owned(),
        member_id: "a".to_owned(),
        member_epoch,
        rack_id: None,
        subscribed_topic_names: Some(vec![name.to_owned()]),
    }
}

pub(crate) fn describe_offset(name: &str) -> describe::DescribeShareGroupOffsetsRequest {
    let topics = Some(vec![describe::DescribeShareGroupOffsetsRequestTopic {
        topic_name: name.to_owned(),
        partitions: vec![0],
    }]);
    describe::DescribeShareGroupOffsetsRequest {
        groups: vec![describe::DescribeShareGroupOffsetsRequestGroup {
            group_id: name.to_owned(),
            topics,
        }],
    }
}

pub(crate) fn alter_offset(name: &str, start_offset: i64) -> alter::AlterShareGroupOffsetsRequest {
    let partitions = vec![alter::AlterShareGroupOffsetsRequestPartition {
        partition_index: 0,
        start_offset,
    }];
    alter::AlterShareGroupOffsetsRequest {
        group_id: name.to_owned(),
        topics: vec![alter::AlterShareGroupOffsetsRequestTopic {
            topic_name: name.to_owned(),
            partitions,
        }],
    }
}

pub(crate) fn delete_offsets(name: &str) -> delete::DeleteShareGroupOffsetsRequest {
    delete::DeleteShareGroupOffsetsRequest {
        group_id: name.to_owned(),
        topics: vec![delete::DeleteShareGroupOffsetsRequestTopic {
            topic_name: name.to_owned(),
        }],
    }
}

/// Returns when the member has all three partitions.
async fn join(client: &mut Client) {
    let find = FindCoordinatorRequest {
        key: JOBS.to_owned(),
        ..Default::default()
    };
    let mut epoch = 0;
    loop {
        client.ask(3, &find).await;
        let response = client.ask(1, &heartbeat(JOBS, epoch)).await;
        epoch = response.member_epoch;
        let mut topics = response
            .assignment
            .iter()
            .flat_map(|it| &it.topic_partitions);
        if topics.any(|it| it.partitions == [0, 1, 2]) {
            return;
        }
    }
}

async fn start_and_lag(client: &mut Client) -> (i64, i64) {
    let response = client.ask(1, &describe_offset(JOBS)).await;
    assert_eq!(errors(&response), []);
    let partition = &response.groups[0].topics[0].partitions[0];
    (partition.start_offset, partition.lag)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_starts_at_the_end_and_is_reset_once_it_is_empty() {
    let mut fixture = with_jobs(5).await;
    let mut worker = connect(&fixture, "a").await;
    let client = &mut fixture.client;
    in_time("the assignment", join(client)).await;
    client.produce(JOBS, 0, batch(&["new"])).await;
    assert_eq!(worker.take(1).await, [(5, 1)]);
    assert_eq!(start_and_lag(client).await, (5, 1));

    let request = ShareGroupDescribeRequest {
        group_ids: vec![JOBS.to_owned()],
        ..Default::default()
    };
    let group = client.ask(1, &request).await.groups.remove(0);
    assert_eq!(
        group.members[0].assignment.topic_partitions[0].topic_name,
        JOBS
    );
    for (group_type, count) in [("Share", 1), ("consumer", 0)] {
        let request = ListGroupsRequest {
            types_filter: vec![group_type.to_owned()],
            ..Default::default()
        };
        assert_eq!(client.ask(5, &request).await.groups.len(), count);
    }
    let consumer = crate::consumer_groups::joining(JOBS, &[JOBS], None);
    assert_eq!(
        errors(&client.ask(1, &consumer).await),
        [ErrorCode::GROUP_ID_NOT_FOUND]
    );

    let reset = alter_offset(JOBS, 2);
    assert_eq!(
        errors(&client.ask(0, &reset).await),
        [ErrorCode::NON_EMPTY_GROUP]
    );
    assert_eq!(errors(&client.ask(1, &heartbeat(JOBS, -1)).await), []);
    assert_eq!(errors(&client.ask(0, &reset).await), []);
    assert_eq!(start_and_lag(client).await, (2, 4));
    assert_eq!(errors(&client.ask(0, &delete_offsets(JOBS)).await), []);
    assert_eq!(start_and_lag(client).await, (-1, -1));
    stop(fixture.broker).await;
}
