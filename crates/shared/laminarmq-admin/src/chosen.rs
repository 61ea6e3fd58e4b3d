//! Reads the configs that clients have chosen for all topics, a page at a time.

use std::collections::BTreeMap;

use laminarmq_control::chosen::{Chosen, ChosenPage, TOPICS_MAX};
use laminarmq_control::messages::Request;
use laminarmq_control::queues::configs::ENABLE;

use crate::{Admin, ClientError, Resource, Setting, Topic};

/// It lacks the topics whose configs the caller may not describe, and may have others than `topics`.
pub async fn read(
    admin: &Admin,
    topics: &[Topic],
) -> Result<BTreeMap<String, Chosen>, ClientError> {
    match pages(admin).await {
        Err(error) if error.is_unsupported() => describe(admin, topics).await,
        result => result,
    }
}

async fn pages(admin: &Admin) -> Result<BTreeMap<String, Chosen>, ClientError> {
    let mut attempts = admin.attempts(admin.options().delivery_timeout);
    let mut all = BTreeMap::new();
    let mut after = None;
    loop {
        let request = Request::ChosenConfigs {
            after: after.clone(),
        };
        match admin.control_any::<ChosenPage>(&request).await {
            Ok(page) => {
                all.extend(page.topics);
                if page.next <= after {
                    return Ok(all);
                }
                after = page.next;
            }
            Err(error) => attempts.after(error).await?,
        }
    }
}

async fn describe(
    admin: &Admin,
    topics: &[Topic],
) -> Result<BTreeMap<String, Chosen>, ClientError> {
    let mut all = BTreeMap::new();
    for some in topics.chunks(TOPICS_MAX) {
        let resources = Vec::from_iter(some.iter().map(|topic| Resource::Topic(&topic.name)));
        let mut of_topics = admin.visible_settings(&resources).await?;
        let queues = of_topics.iter().filter(|(_, settings)| is_queue(settings));
        let groups = Vec::from_iter(queues.map(|(name, _)| Resource::Group(name)));
        let mut of_groups = admin.visible_settings(&groups).await?;
        for topic in some {
            let Some(settings) = of_topics.remove(&topic.name) else {
                continue;
            };
            let replicas = topic
                .partitions
                .iter()
                .map(|partition| partition.replicas.len());
            let chosen = Chosen {
                configs: set_values(settings),
                of_group: of_groups.remove(&topic.name).map(set_values),
                // A partition that moves has more.
                replicas: replicas.min().unwrap_or(0),
                ..Chosen::default()
            };
            all.insert(topic.name.clone(), chosen);
        }
    }
    Ok(all)
}

fn is_queue(settings: &[Setting]) -> bool {
    let mut settings = settings.iter();
    settings.any(|setting| setting.name == ENABLE && setting.value.as_deref() == Some("true"))
}

fn set_values(settings: Vec<Setting>) -> BTreeMap<String, String> {
    let set = settings.into_iter().filter(|setting| setting.is_set);
    set.filter_map(|setting| Some((setting.name, setting.value?)))
        .collect()
}
