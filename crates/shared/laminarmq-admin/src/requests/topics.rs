//! Creates topics, adds partitions and deletes topics.

use std::collections::BTreeMap;

use std::time::Duration;

use laminarmq_kafka::messages::create_partitions::CreatePartitionsTopic;
use laminarmq_kafka::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use laminarmq_kafka::messages::delete_topics::DeleteTopicState;
use laminarmq_kafka::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
};
use laminarmq_kafka::{ErrorCode, Uuid};

use crate::{Admin, ClientError, Right};

/// A topic to create.
#[derive(Debug, Clone, Default)]
pub struct NewTopic {
    pub name: String,
    /// `None`: the broker's default.
    pub partitions: Option<i32>,
    /// `None`: the broker's default.
    pub replicas: Option<i16>,
    pub configs: Vec<(String, String)>,
}

/// A created topic.
#[derive(Debug, Clone)]
pub struct Created {
    pub id: Uuid,
    /// `None`: an old broker does not return it.
    pub partitions: Option<i32>,
    /// `None`: an old broker does not return it.
    pub replicas: Option<i16>,
    /// The values of its configs, by name. Empty if the broker does not return them to this client.
    pub configs: BTreeMap<String, String>,
}

impl Admin {
    /// Creates a topic. With `dry_run` the broker only validates the request.
    pub async fn create_topic(
        &self,
        topic: &NewTopic,
        dry_run: bool,
    ) -> Result<Created, ClientError> {
        let configs = topic
            .configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig {
                name: name.clone(),
                value: Some(value.clone()),
            });
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: topic.name.clone(),
                num_partitions: topic.partitions.unwrap_or(-1),
                replication_factor: topic.replicas.unwrap_or(-1),
                configs: configs.collect(),
                ..CreatableTopic::default()
            }],
            timeout_ms: millis(self.options().request_timeout),
            validate_only: dry_run,
        };
        let what = || format!("cannot create topic `{}`", topic.name);
        let response = self.ask(&request).await?;
        let result = response.topics.into_iter().find(|t| t.name == topic.name);
        let result = result.ok_or_else(|| no_answer(what()))?;
        if !result.error_code.is_none() {
            let error = ClientError::refused(what(), result.error_code, result.error_message);
            return Err(error.needing(Right::OnTopic("create", &topic.name), self.options()));
        }
        let configs = result.configs.into_iter().flatten();
        let configs = configs.filter_map(|config| Some((config.name, config.value?)));
        Ok(Created {
            configs: configs.collect(),
            id: result.topic_id,
            partitions: Some(result.num_partitions).filter(|count| *count >= 0),
            replicas: Some(result.replication_factor).filter(|count| *count >= 0),
        })
    }

    /// Increases the number of partitions of a topic to `total`. With `dry_run` the broker only
    /// validates the request.
    pub async fn add_partitions(
        &self,
        name: &str,
        total: i32,
        dry_run: bool,
    ) -> Result<(), ClientError> {
        let request = CreatePartitionsRequest {
            topics: vec![CreatePartitionsTopic {
                name: name.to_owned(),
                count: total,
                assignments: None,
            }],
            timeout_ms: millis(self.options().request_timeout),
            validate_only: dry_run,
        };
        let what = || format!("cannot add partitions to topic `{name}`");
        let response = self.ask(&request).await?;
        let result = response.results.into_iter().next();
        let result = result.ok_or_else(|| no_answer(what()))?;
        self.forget(name);
        match result.error_code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(ClientError::NoSuchTopic(name.to_owned())),
            code => Err(ClientError::refused(what(), code, result.error_message)
                .needing(Right::OnTopic("alter", name), self.options())),
        }
    }

    /// Deletes a topic and all its records.
    pub async fn delete_topic(&self, name: &str) -> Result<(), ClientError> {
        let request = DeleteTopicsRequest {
            // Only one of the two fields is encoded, depending on the version.
            topics: vec![DeleteTopicState {
                name: Some(name.to_owned()),
                topic_id: Uuid::ZERO,
            }],
            topic_names: vec![name.to_owned()],
            timeout_ms: millis(self.options().request_timeout),
        };
        let what = || format!("cannot delete topic `{name}`");
        let by_name = self.any().await?.version::<DeleteTopicsRequest>()? < 6;
        let request = DeleteTopicsRequest {
            topics: if by_name { Vec::new() } else { request.topics },
            ..request
        };
        let response = self.ask(&request).await?;
        let result = response.responses.into_iter().next();
        let result = result.ok_or_else(|| no_answer(what()))?;
        self.forget(name);
        match result.error_code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(ClientError::NoSuchTopic(name.to_owned())),
            code => Err(ClientError::refused(what(), code, result.error_message)
                .needing(Right::OnTopic("delete", name), self.options())),
        }
    }
}

fn no_answer(what: String) -> ClientError {
    let message = String::from("the response of the broker does not contain it");
    ClientError::refused(what, ErrorCode::UNKNOWN_SERVER_ERROR, Some(message))
}

pub(crate) fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
