//! A user who directs dead letters needs the rights to copy their records.

use super::*;
use crate::share_consumers::membership::alter_offset;
use crate::share_consumers::worker::errors;
use crate::share_groups::{GROUP_RESOURCE, JOBS, QUEUE, settled, visit};
use Operation::{All, AlterConfigs, Create, Delete, Read, Write};
use ResourceType::{Group, Topic};

const TOPIC_RESOURCE: i8 = 2;
const DESTINATION: &str = "errors.deadletterqueue.topic.name";

impl World {
    /// Checks that a request fails without any one of these rights for topics, and succeeds with all.
    async fn assert_needs(
        &mut self,
        rights: &[(Operation, &str)],
        request: impl AsyncFn(&mut Client) -> ErrorCode,
    ) {
        for missing in rights.iter().map(Some).chain([None]) {
            let given = rights.iter().filter(|it| Some(*it) != missing);
            let given = given.map(|(operation, topic)| allow((*operation, Topic), topic));
            self.set_acls(given.chain([allow((All, Group), JOBS)]).collect())
                .await;
            let want = missing.map_or(ErrorCode::NONE, |_| TOPIC_DENIED);
            assert_eq!(request(&mut self.shop).await, want, "without {missing:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn configs_that_send_dead_letters_need_read_and_write() {
    let mut world = World::start().await;
    world.admin.create(JOBS, 1, &[]).await;
    visit(&mut world.admin, 1).await;
    let (group, topic) = ((GROUP_RESOURCE, JOBS), (TOPIC_RESOURCE, JOBS));
    let (read, named, default) = ((Read, JOBS), (Write, "dlq.named"), (Write, "dlq.jobs"));
    for (resource, name, value, rights) in [
        (group, "share.delivery.count.limit", Some("3"), &[][..]),
        (group, DESTINATION, Some(" dlq.named "), &[read, named]),
        (
            group,
            "errors.deadletterqueue.copy.record.enable",
            Some("true"),
            &[read, named],
        ),
        (
            topic,
            "queue.enable",
            Some("TRUE"),
            &[(AlterConfigs, JOBS), read, named, default],
        ),
        (topic, "retention.ms", Some("5000"), &[(AlterConfigs, JOBS)]),
        (group, DESTINATION, None, &[read, default]),
    ] {
        world
            .assert_needs(rights, async |it| {
                it.set_config(resource, name, value).await
            })
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_needs_further_rights_to_be_created_and_reset() {
    let mut world = World::start().await;
    let create = async |it: &mut Client| {
        it.ask(7, &create_request(JOBS, 1, &QUEUE)).await.topics[0].error_code
    };
    world
        .assert_needs(&[(Create, JOBS), (Write, "dlq.jobs")], create)
        .await;
    let reset = async |it: &mut Client| {
        errors(&settled(it, 0, &alter_offset(JOBS, 0)).await)
            .pop()
            .unwrap_or(ErrorCode::NONE)
    };
    world
        .assert_needs(&[(Read, JOBS), (Delete, JOBS)], reset)
        .await;
}
