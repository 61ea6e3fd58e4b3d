//! Lists the configs that clients have chosen for topics, for `laminarmq apply` and `cluster export`.

use crate::RequestContext;
use crate::security::access::{Group, Topic, op};
use laminarmq_control::chosen::{Chosen, ChosenPage, TOPICS_MAX};
use laminarmq_metadata::topics::{ReplicationOrigin, Resource, TopicSettings};
use laminarmq_metadata::{Image, TopicImage};

pub(crate) fn page(context: RequestContext<'_>, after: Option<&str>) -> ChosenPage {
    let image = context.node.image();
    let mut topics = Vec::from_iter(image.topics().filter(|topic| {
        let name = topic.topic.name.as_str();
        let may_describe = || context.may_in(&image, op::DescribeConfigs, Topic(name));
        after < Some(name) && may_describe().is_some()
    }));
    topics.sort_by(|one, other| one.topic.name.cmp(&other.topic.name));
    let has_more = topics.len() > TOPICS_MAX;
    topics.truncate(TOPICS_MAX);
    let last = topics.last().filter(|_| has_more);
    let mut page = ChosenPage {
        next: last.map(|topic| topic.topic.name.clone()),
        ..ChosenPage::default()
    };
    for topic in topics {
        let name = topic.topic.name.clone();
        page.topics.insert(name, chosen(context, &image, topic));
    }
    page
}

fn chosen(context: RequestContext<'_>, image: &Image, topic: &TopicImage) -> Chosen {
    let name = topic.topic.name.as_str();
    let dynamic = image.dynamic_configs();
    let defaults = dynamic.over(context.node.config.topic_defaults());
    let may_describe_group = || context.may_in(image, op::DescribeConfigs, Group(name));
    let shows_group = topic.settings.queue.is_declared && may_describe_group().is_some();
    let group = Resource::Group(name.to_owned());
    let first = topic.topic.partitions.first();
    let cleanup = topic.settings.cleanup;
    Chosen {
        configs: TopicSettings::chosen(&topic.topic.settings, defaults),
        of_group: shows_group.then(|| (*image.configs_of(&group)).clone()),
        replicas: first.map_or(0, |partition| partition.target_nodes().len()),
        has_default_replicas: ReplicationOrigin::of(&topic.topic)
            .is_some_and(|origin| origin != ReplicationOrigin::Client),
        has_default_cleanup: !cleanup.deletes() && cleanup == dynamic.default_cleanup(),
    }
}
