//! Moves of partitions, in Kafka's protocol.

use std::collections::BTreeMap;

use laminarmq_kafka::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignableTopic,
};
use laminarmq_kafka::messages::list_partition_reassignments::OngoingPartitionReassignment;
use laminarmq_kafka::messages::{
    AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest,
};

use crate::{Admin, ClientError, Right};

/// The moves in progress, by topic and partition.
pub type Moves = BTreeMap<(String, i32), OngoingPartitionReassignment>;

impl Admin {
    pub async fn moves(&self) -> Result<Moves, ClientError> {
        let request = ListPartitionReassignmentsRequest {
            topics: None,
            ..Default::default()
        };
        let response = match self.ask(&request).await {
            Err(ClientError::Unsupported { .. }) => return Ok(Moves::new()),
            response => response?,
        };
        if !response.error_code.is_none() {
            let error = ClientError::refused(
                "cannot list the moves",
                response.error_code,
                response.error_message,
            );
            return Err(error.needing(Right::OnCluster("describe"), self.options()));
        }
        let topics = response.topics.into_iter();
        Ok(topics
            .flat_map(|topic| {
                topic.partitions.into_iter().map(move |partition| {
                    ((topic.name.clone(), partition.partition_index), partition)
                })
            })
            .collect())
    }

    /// Moves partitions to nodes; `None` cancels the move of a partition.
    pub async fn reassign(
        &self,
        topic: &str,
        partitions: Vec<(i32, Option<Vec<i32>>)>,
    ) -> Result<(), ClientError> {
        let partitions =
            partitions
                .into_iter()
                .map(|(partition_index, replicas)| ReassignablePartition {
                    partition_index,
                    replicas,
                });
        let topics = vec![ReassignableTopic {
            name: topic.to_owned(),
            partitions: partitions.collect(),
        }];
        let response = self
            .ask(&AlterPartitionReassignmentsRequest {
                topics,
                ..Default::default()
            })
            .await?;
        if !response.error_code.is_none() {
            return Err(ClientError::refused(
                format!("cannot move topic `{topic}`"),
                response.error_code,
                response.error_message,
            ));
        }
        let mut results = response.responses.into_iter().flat_map(|it| it.partitions);
        results
            .find(|it| !it.error_code.is_none())
            .map_or(Ok(()), |result| {
                let what = format!(
                    "cannot move partition {} of topic `{topic}`",
                    result.partition_index
                );
                Err(ClientError::refused(
                    what,
                    result.error_code,
                    result.error_message,
                ))
            })
    }
}
