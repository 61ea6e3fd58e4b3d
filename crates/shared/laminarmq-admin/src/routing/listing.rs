//! Lists what the nodes coordinate: groups or transactions.
//!
//! A node lists only the partitions of the internal topic that it leads. So a list can be incomplete although all nodes
//! respond, and complete although one does not.

use std::collections::BTreeMap;

use laminarmq_kafka::ErrorCode;
use tokio::task::JoinSet;

use crate::{Admin, Attempts, ClientError, Missing, Node};

/// What a list lacks.
#[derive(Debug, Clone)]
pub struct Coverage {
    /// The internal topic whose leaders are the coordinators.
    pub topic: &'static str,
    /// Nodes that did not respond, with the error.
    pub silent: BTreeMap<i32, ClientError>,
    /// The partitions that are led by none of the nodes that responded; `None`: the user may not describe the topic, or the
    /// cluster does not show it.
    pub uncoordinated: Option<Vec<i32>>,
}

impl Coverage {
    pub fn is_complete(&self) -> bool {
        match &self.uncoordinated {
            Some(partitions) => partitions.is_empty(),
            None => self.silent.is_empty(),
        }
    }
}

/// Items with the node that has listed each.
type Items<T> = Vec<(i32, T)>;

impl Admin {
    /// Asks all nodes, and again for the time of an election while a coordinator of `topic` is missing or loading.
    pub(crate) async fn list_coordinated<T, F>(
        &self,
        topic: &'static str,
        ask: impl Fn(Self, Node) -> F,
    ) -> Result<(Items<T>, Coverage), ClientError>
    where
        T: Send + 'static,
        F: Future<Output = Result<Vec<T>, ClientError>> + Send + 'static,
    {
        let mut attempts = Attempts::quietly_within(self.options().election_timeout);
        loop {
            let mut nodes = self.cluster().await?.nodes;
            let (mut items, mut coverage) = self.list_once(topic, &nodes, &ask).await?;
            if !coverage.is_complete() && !coverage.silent.is_empty() {
                // A node that hangs can use up the time of all attempts, while the others take over from it.
                let (silent, is_known) = (coverage.silent, coverage.uncoordinated.is_some());
                nodes.retain(|node| !silent.contains_key(&node.id));
                (items, coverage) = self.list_once(topic, &nodes, &ask).await?;
                coverage.silent.extend(silent);
                coverage.uncoordinated.take_if(|_| !is_known);
            }
            let mut codes = coverage.silent.values().filter_map(ClientError::code);
            let is_final = coverage.is_complete() && !codes.any(ErrorCode::retriable);
            let no_leader = ClientError::NoLeader {
                topic: topic.to_owned(),
                partition: 0,
            };
            if is_final || attempts.again(no_leader).await.is_err() {
                return Ok((items, coverage));
            }
        }
    }

    /// A node may become a coordinator after it has responded, so the leaders are looked up before and after.
    async fn list_once<T, F>(
        &self,
        topic: &'static str,
        nodes: &[Node],
        ask: impl Fn(Self, Node) -> F,
    ) -> Result<(Items<T>, Coverage), ClientError>
    where
        T: Send + 'static,
        F: Future<Output = Result<Vec<T>, ClientError>> + Send + 'static,
    {
        let before = self.coordinators(topic).await?;
        let (items, silent) = self.list_nodes(nodes, ask).await;
        let has_responded =
            |id| nodes.iter().any(|node| node.id == id) && !silent.contains_key(&id);
        let uncoordinated = match before {
            Some(before) => {
                let after = self.coordinators(topic).await?;
                // Some services show no such topic, and each of their nodes may be a coordinator.
                let is_hidden = !silent.is_empty() && self.feature_levels().await?.is_none();
                let after = after.filter(|after| !after.is_empty() || !is_hidden);
                after.map(|after| uncoordinated(&before, &after, has_responded))
            }
            None => None,
        };
        Ok((
            items,
            Coverage {
                topic,
                silent,
                uncoordinated,
            },
        ))
    }

    /// Asks these nodes once, concurrently. Also returns the errors by node.
    pub(crate) async fn list_nodes<T, F>(
        &self,
        nodes: &[Node],
        ask: impl Fn(Self, Node) -> F,
    ) -> (Items<T>, BTreeMap<i32, ClientError>)
    where
        T: Send + 'static,
        F: Future<Output = Result<Vec<T>, ClientError>> + Send + 'static,
    {
        let mut asking = JoinSet::new();
        for node in nodes {
            let id = node.id;
            let response = ask(self.clone(), node.clone());
            asking.spawn(async move { (id, response.await) });
        }
        let mut items = Vec::new();
        let mut silent = BTreeMap::new();
        for (node, result) in asking.join_all().await {
            match result {
                Ok(found) => items.extend(found.into_iter().map(|item| (node, item))),
                Err(error) => drop(silent.insert(node, error)),
            }
        }
        (items, silent)
    }

    /// The leader of each partition of `topic`, if the user may describe it.
    async fn coordinators(&self, topic: &str) -> Result<Option<Vec<Option<i32>>>, ClientError> {
        match self.topic(topic, Missing::Refuse).await {
            Ok(topic) => Ok(Some(topic.partitions.iter().map(|it| it.leader).collect())),
            // It is created on first use.
            Err(ClientError::NoSuchTopic(_)) => Ok(Some(Vec::new())),
            Err(error) if error.is_denied() => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// The partitions that did not have the same leader before and after a query, or whose leader did not respond to it.
fn uncoordinated(
    before: &[Option<i32>],
    after: &[Option<i32>],
    has_responded: impl Fn(i32) -> bool,
) -> Vec<i32> {
    let mut before = before.iter();
    let mut missing = Vec::new();
    for (partition, leader) in (0..).zip(after) {
        if before.next() != Some(leader) || !leader.is_some_and(&has_responded) {
            missing.push(partition);
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coordinator_that_takes_over_during_the_query_does_not_count() {
        let missing =
            |before, after| uncoordinated(&[Some(1), before], &[Some(1), after], |id| id != 2);
        assert!(missing(Some(3), Some(3)).is_empty());
        assert_eq!(missing(Some(2), Some(3)), [1]);
        assert_eq!(missing(None, Some(3)), [1]);
        assert_eq!(missing(Some(2), Some(2)), [1]);
        assert_eq!(missing(None, None), [1]);
        assert_eq!(uncoordinated(&[], &[Some(1)], |_| true), [0]);
    }
}
