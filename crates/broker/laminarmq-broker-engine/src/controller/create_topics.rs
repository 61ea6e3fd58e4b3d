//! Executes CreateTopics and DeleteTopics requests.

use super::publish::Failed;
use super::service::Controller;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{
    Applied, Command, CreateError, CreatePolicy, DeleteError, NewTopic, TierCapacity, Topic,
    TopicImage, TopicRef, flatten, plan_create, plan_delete,
};
use laminarmq_shard::space::{DiskSpace, Level};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The command to propose for a requested topic, and the expected topic without its group ids.
type Plan = Result<(Command, Arc<TopicImage>), CreateError>;

impl Controller {
    pub(super) async fn create(
        &mut self,
        requests: Vec<NewTopic>,
        validate_only: bool,
    ) -> Vec<Result<Arc<TopicImage>, CreateError>> {
        let mut results = self.create_once(requests.clone(), validate_only).await;
        // A guard may have rejected the plan. The next one avoids the node that has left, or has the exact error.
        let is_outdated = |it: &Result<_, _>| matches!(it, Err(CreateError::Assignment(_)));
        let outdated = requests.into_iter().zip(&mut results);
        let (again, slots): (Vec<_>, Vec<_>) = outdated.filter(|(_, it)| is_outdated(it)).unzip();
        if !again.is_empty() {
            let repeated = self.create_once(again, validate_only).await;
            for (slot, result) in slots.into_iter().zip(repeated) {
                *slot = result;
            }
        }
        results
    }

    async fn create_once(
        &mut self,
        requests: Vec<NewTopic>,
        validate_only: bool,
    ) -> Vec<Result<Arc<TopicImage>, CreateError>> {
        self.update_policy();
        let ignoring_case = self.ignoring_case(&requests).await;
        let assigned: Vec<_> = requests
            .iter()
            .map(|it| !it.assignments.is_empty())
            .collect();
        let plans = self.plan_creates(requests, &ignoring_case);
        if validate_only {
            return plans
                .into_iter()
                .map(|plan| plan.map(|(_, image)| image))
                .collect();
        }
        let commands = plans
            .iter()
            .flatten()
            .map(|(command, _)| command.clone())
            .collect();
        let mut outcomes = self.propose(commands).await.into_iter();
        let mut next = || outcomes.next().expect("one per command");
        let mut made = |(_, planned): (Command, Arc<TopicImage>)| match next()? {
            Applied::TopicCreated(topic) => Ok(Arc::new(TopicImage {
                topic,
                settings: planned.settings.clone(),
            })),
            Applied::Rejected(reason) => Err(CreateError::Assignment(reason.to_string())),
            _ => Err(CreateError::Exists),
        };
        let mut results: Vec<_> = plans
            .into_iter()
            .map(|plan| plan.and_then(&mut made))
            .collect();
        let failed = self.publish_changes().await;
        self.roll_back(&mut results, failed).await;
        for (result, _) in results
            .iter()
            .zip(assigned)
            .filter(|(_, is_assigned)| *is_assigned)
        {
            if let Ok(image) = result {
                self.pin(&image.topic).await;
            }
        }
        let made = results
            .iter()
            .flatten()
            .flat_map(|image| &image.topic.partitions);
        self.wiring
            .local
            .wait_for_leaders(made.map(|p| p.group))
            .await;
        results
    }

    /// Updates the nodes that get new partitions.
    pub(super) fn update_policy(&mut self) {
        self.wiring.policy.follow(self.metadata.state().registry());
        let cluster = &self.wiring.cluster;
        self.wiring.policy.without_directory = cluster.leaders.offline.nodes(cluster.me);
    }

    /// Returns the nodes on which two names that differ only in case cannot both be used. Empty if the request leads to no
    /// such names.
    async fn ignoring_case(&self, requests: &[NewTopic]) -> Vec<NodeId> {
        let mut named = BTreeMap::new();
        let mut is_alike = |NewTopic { name, .. }: &NewTopic| {
            let first = named.entry(name.to_ascii_lowercase());
            *first.or_insert_with(|| name.clone()) != *name
                || self.metadata.state().differs_in_case(name).is_some()
        };
        if !requests.iter().any(&mut is_alike) {
            return Vec::new();
        }
        let CreatePolicy { node, nodes, .. } = &self.wiring.policy;
        let others: Vec<_> = nodes
            .iter()
            .copied()
            .filter(|other| other != node)
            .collect();
        let mut ignoring = self.wiring.cluster.ignoring_case(&others).await;
        if self.wiring.local.opener.dir().ignores_case() {
            ignoring.push(*node);
        }
        ignoring
    }

    fn plan_creates(&self, requests: Vec<NewTopic>, ignoring_case: &[NodeId]) -> Vec<Plan> {
        let mut seen = BTreeMap::<String, usize>::new();
        for requested in &requests {
            *seen.entry(requested.name.clone()).or_default() += 1;
        }
        let mut reserved = 0;
        let mut tiers = self.tier_capacity();
        let mut lookalikes = BTreeMap::<String, String>::new();
        let mut in_lower_case = BTreeMap::<String, String>::new();
        let mut plan = |requested: NewTopic| {
            if seen[&requested.name] > 1 {
                return Err(CreateError::Twice);
            }
            self.check_room(&requested.name)?;
            let before = lookalikes.entry(flatten(&requested.name));
            let before = before.or_insert_with(|| requested.name.clone());
            if *before != requested.name {
                return Err(CreateError::Lookalike(before.clone()));
            }
            let id = self.fresh_topic_id();
            let name = requested.name.clone();
            let plan = plan_create(
                self.metadata.state(),
                &self.wiring.policy,
                requested,
                reserved,
                id,
            )?;
            let first = in_lower_case.entry(name.to_ascii_lowercase());
            let first = first.or_insert_with(|| name.clone());
            let other = self
                .metadata
                .state()
                .differs_in_case(&name)
                .map(|topic| &topic.name);
            let other = other.or_else(|| Some(&*first).filter(|first| **first != name));
            let replicas = plan.command.replicas.iter().flatten();
            let ignores = |node: &&u32| {
                ignoring_case
                    .iter()
                    .any(|id| id.get().unsigned_abs() == **node)
            };
            if let (Some(other), Some(node)) = (other, replicas.into_iter().find(ignores)) {
                return Err(CreateError::SameButForCase {
                    topic: other.clone(),
                    node: *node,
                });
            }
            tiers.admit_topic(&plan.command)?;
            reserved += plan.command.replicas.len();
            let topic = Arc::new(Topic::planned(&plan.command));
            let image = TopicImage {
                topic,
                settings: plan.settings,
            };
            Ok((Command::CreateTopic(plan.command), Arc::new(image)))
        };
        requests.into_iter().map(&mut plan).collect()
    }

    /// Checks that this node has disk space for another topic. The topic of the consumer groups is still created on an
    /// almost full disk: without it no client could read as a member of a group.
    pub(super) fn check_room(&self, topic: &str) -> Result<(), ShardError> {
        let most = if topic == GROUPS_TOPIC {
            Level::Stopped
        } else {
            Level::Open
        };
        if self.wiring.local.opener.dir().space().level() > most {
            return Err(ShardError::NoRoom);
        }
        Ok(())
    }

    pub(super) fn tier_capacity(&self) -> TierCapacity<'_> {
        let disk = self.wiring.local.opener.dir().space().numbers().measure;
        TierCapacity::new(self.metadata.state(), self.wiring.policy.node, disk.total)
    }

    /// A random UUID (version 4).
    fn fresh_topic_id(&self) -> Uuid {
        let mut bytes = self.wiring.env.next_bytes16();
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Uuid(bytes)
    }

    /// Deletes the topics whose partitions could not be opened on this node.
    async fn roll_back(
        &mut self,
        results: &mut [Result<Arc<TopicImage>, CreateError>],
        mut failed: Failed,
    ) {
        let ours = |image: &Arc<TopicImage>| failed.contains_key(&image.topic.id);
        let ids: Vec<_> = results
            .iter()
            .flatten()
            .filter(|image| ours(image))
            .collect();
        let ids: Vec<_> = ids.into_iter().map(|image| image.topic.id).collect();
        if ids.is_empty() {
            return;
        }
        // If this fails too, the broker has failed or is shutting down.
        let _ = self.delete_by_id(ids).await;
        for result in results {
            let reason = result
                .as_ref()
                .ok()
                .and_then(|image| failed.remove(&image.topic.id));
            if let Some(reason) = reason {
                *result = Err(CreateError::Open(reason));
            }
        }
    }

    pub(super) async fn delete(
        &mut self,
        topics: Vec<TopicRef>,
    ) -> Vec<Result<Arc<Topic>, DeleteError>> {
        let plan =
            |topic: &TopicRef| plan_delete(self.metadata.state(), topic).map(|topic| topic.id);
        let plans: Vec<_> = topics.iter().map(plan).collect();
        let mut outcomes = self
            .delete_by_id(plans.iter().flatten().copied().collect())
            .await
            .into_iter();
        let mut next = |_id| match outcomes.next().expect("one per command")? {
            Applied::TopicDeleted(topic) => Ok(topic),
            // The topic was listed twice in this request.
            _ => Err(DeleteError::Unknown),
        };
        plans
            .into_iter()
            .map(|plan| plan.and_then(&mut next))
            .collect()
    }

    /// Deletes topics, removes them from the image, and removes their partitions.
    async fn delete_by_id(&mut self, ids: Vec<Uuid>) -> Vec<Result<Applied, ShardError>> {
        let command = |topic_id| Command::DeleteTopic { topic_id };
        let outcomes = self.propose(ids.into_iter().map(command).collect()).await;
        self.publish_changes().await;
        outcomes
    }
}
