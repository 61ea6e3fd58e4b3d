//! Each request needs the right that Kafka asks for.

mod control;
mod dead_letters;
mod records;
mod requests;
mod share_consumers;
mod table;
mod topic_ids;
mod visibility;

use super::common::Secured;
use crate::common::{Client, batch, create_request};
use laminarmq_broker::{BrokerConfig, SecurityProtocol};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::*;
use laminarmq_metadata::CLUSTER_RESOURCE;
use laminarmq_types::access::{Operation, Permission, ResourceType};

/// A message with defaults in the other fields.
macro_rules! new {
    ($($path:ident)::+ { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::needless_update, clippy::useless_conversion)]
        let message = $($path)::+ { $($field: $value.into(),)* ..Default::default() };
        message
    }};
}
use new;

/// The name of a topic, of a group with an offset in it, and of a user.
const SECRET: &str = "secret-a";
/// Nothing has this name.
const MISSING: &str = "secret-b";

const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

type Right = (Operation, ResourceType);

/// A broker with secrets, and the user `shop`, who has no rights at first.
struct World {
    node: Secured,
    admin: Client,
    shop: Client,
}

impl World {
    async fn start() -> Self {
        Self::start_with(|_| {}).await
    }

    async fn start_with(change: impl FnOnce(&mut BrokerConfig)) -> Self {
        let node = Secured::start_with(SecurityProtocol::SaslPlaintext, change).await;
        let (mut admin, shop) = (node.admin().await, node.user("shop").await);
        admin.set_password(SECRET, SECRET).await;
        let mut world = Self { node, admin, shop };
        world.restore().await;
        world.admin.produce(SECRET, 0, batch(&["secret"])).await;
        world
    }

    /// Creates the secret topic and group, unless they exist.
    async fn restore(&mut self) {
        self.admin.ask(7, &create_request(SECRET, 2, &[])).await;
        self.commit(SECRET, SECRET).await;
    }

    async fn commit(&mut self, group: &str, topic: &str) {
        let find = new!(FindCoordinatorRequest { key: group });
        let committing = async {
            loop {
                self.admin.ask(3, &find).await;
                let response = self.admin.ask(8, &commit_request(group, topic, 1)).await;
                if response.topics[0].partitions[0].error_code.is_none() {
                    break;
                }
            }
        };
        crate::common::in_time("a commit", committing).await;
    }

    /// Replaces the ACLs of `shop`.
    async fn set_acls(&mut self, creations: Vec<create_acls::AclCreation>) {
        let filter = new!(delete_acls::DeleteAclsFilter {
            resource_type_filter: 1_i8,
            resource_name_filter: None,
            pattern_type_filter: 1_i8,
            principal_filter: "User:shop".to_owned(),
            host_filter: None,
            operation: 1_i8,
            permission_type: 1_i8,
        });
        let filters = vec![filter];
        self.admin.ask(3, &DeleteAclsRequest { filters }).await;
        self.add_acls(creations).await;
    }

    async fn add_acls(&mut self, creations: Vec<create_acls::AclCreation>) {
        let response = self.admin.ask(3, &CreateAclsRequest { creations }).await;
        let mut results = response.results.iter();
        assert!(results.all(|it| it.error_code.is_none()), "{response:?}");
    }

    /// Gives `shop` these rights for what is named [`SECRET`], and no others.
    async fn allow_only(&mut self, rights: &[Right]) {
        let acls = rights.iter().map(|it| allow(*it, SECRET));
        self.set_acls(acls.collect()).await;
    }

    /// Gives `shop` all rights but this one, and those that Kafka accepts in its place.
    async fn deny_only(&mut self, right: Right) {
        use ResourceType::{Cluster, Group, Topic, TransactionalId};
        let types = [Topic, Group, Cluster, TransactionalId];
        let mut acls = types.map(|it| allow((Operation::All, it), "*")).to_vec();
        acls.push(deny(right, "*"));
        acls.extend(match right {
            (operation @ (Operation::Create | Operation::Delete), Topic)
            | (operation @ Operation::Describe, Group) => Some(deny((operation, Cluster), "*")),
            (Operation::IdempotentWrite, _) => Some(deny((Operation::Write, Topic), "*")),
            _ => None,
        });
        self.set_acls(acls).await;
    }
}

fn allow((operation, kind): Right, name: &str) -> create_acls::AclCreation {
    new!(create_acls::AclCreation {
        resource_type: kind as i8,
        resource_name: match kind {
            ResourceType::Cluster => CLUSTER_RESOURCE,
            _ => name,
        },
        principal: "User:shop",
        host: "*",
        operation: operation as i8,
        permission_type: Permission::Allow as i8,
    })
}

fn deny(right: Right, name: &str) -> create_acls::AclCreation {
    create_acls::AclCreation {
        permission_type: Permission::Deny as i8,
        ..allow(right, name)
    }
}

fn commit_request(group: &str, topic: &str, offset: i64) -> OffsetCommitRequest {
    let partition = new!(offset_commit::OffsetCommitRequestPartition {
        committed_offset: offset
    });
    let topic = new!(offset_commit::OffsetCommitRequestTopic {
        name: topic,
        partitions: [partition]
    });
    new!(OffsetCommitRequest {
        group_id: group,
        topics: [topic]
    })
}

/// Without the creation of missing topics, in versions that can say so.
fn metadata_request(name: Option<&str>, version: i16) -> MetadataRequest {
    let topic = |name: &str| {
        vec![new!(metadata::MetadataRequestTopic {
            name: name.to_owned()
        })]
    };
    new!(MetadataRequest {
        topics: name.map(topic).or((version == 0).then(Vec::new)),
        allow_auto_topic_creation: version < 4,
    })
}

fn has(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|it| it == text.as_bytes())
}
