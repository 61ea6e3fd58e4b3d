//! Removes repeated elements from the lists whose results can be of any size, such as the partitions of a topic or the members of a
//! group. A response then has each part of the node's state once, however often its request names it.

use laminarmq_kafka::{AnyRequest, Uuid};
use std::collections::BTreeSet;

pub(super) fn remove(request: &mut AnyRequest) {
    match request {
        AnyRequest::Metadata(request) => {
            if let Some(topics) = &mut request.topics {
                // An id takes precedence over the name beside it.
                keep_first(topics, |topic| {
                    let name = topic.name.as_ref().filter(|_| topic.topic_id == Uuid::ZERO);
                    (topic.topic_id, name.cloned())
                });
            }
        }
        AnyRequest::DescribeConfigs(request) => keep_first(&mut request.resources, |resource| {
            let name = resource.resource_name.clone();
            (
                resource.resource_type,
                name,
                resource.configuration_keys.clone(),
            )
        }),
        AnyRequest::DescribeGroups(request) => keep_first(&mut request.groups, String::clone),
        AnyRequest::ConsumerGroupDescribe(request) => {
            keep_first(&mut request.group_ids, String::clone);
        }
        AnyRequest::ShareGroupDescribe(request) => {
            keep_first(&mut request.group_ids, String::clone);
        }
        AnyRequest::DescribeTransactions(request) => {
            keep_first(&mut request.transactional_ids, String::clone);
        }
        AnyRequest::OffsetFetch(request) => {
            let mut whole = BTreeSet::new();
            request
                .groups
                .retain(|group| group.topics.is_some() || whole.insert(group.group_id.clone()));
            // Each committed offset can have 4 KiB of metadata.
            let mut seen = BTreeSet::new();
            for topic in request.topics.iter_mut().flatten() {
                let key = ("", topic.name.as_str(), Uuid::ZERO);
                topic
                    .partition_indexes
                    .retain(|partition| seen.insert((key, *partition)));
            }
            for group in &mut request.groups {
                for topic in group.topics.iter_mut().flatten() {
                    let key = (group.group_id.as_str(), topic.name.as_str(), topic.topic_id);
                    topic
                        .partition_indexes
                        .retain(|partition| seen.insert((key, *partition)));
                }
            }
        }
        AnyRequest::DescribeShareGroupOffsets(request) => {
            let mut whole = BTreeSet::new();
            request
                .groups
                .retain(|group| group.topics.is_some() || whole.insert(group.group_id.clone()));
        }
        _ => {}
    }
}

fn keep_first<T, K: Ord>(elements: &mut Vec<T>, key: impl Fn(&T) -> K) {
    if elements.len() > 1 {
        let mut seen = BTreeSet::new();
        elements.retain(|element| seen.insert(key(element)));
    }
}
