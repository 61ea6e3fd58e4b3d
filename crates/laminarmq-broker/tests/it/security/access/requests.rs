//! Goes through the [table](super::table), with the first and the last version of each API.

use super::table::{self, Row, Without, rows};
use super::{MISSING, Right, SECRET, World, allow, has, metadata_request};
use crate::common::{Client, fetch_request};
use bytes::Bytes;
use laminarmq_kafka::messages::*;
use laminarmq_kafka::{ApiKey, ApiRange, ErrorCode, supported_apis};
use laminarmq_types::access::{Operation, ResourceType};

fn versions() -> impl Iterator<Item = (ApiKey, i16)> {
    supported_apis().iter().flat_map(|it| {
        let last = Some(last_with_names(it)).filter(|last| *last > it.min_served);
        let ends = [it.min_served].into_iter().chain(last);
        ends.map(|version| (it.api, version))
    })
}

/// The module `topic_ids` has the later versions.
fn last_with_names(range: &ApiRange) -> i16 {
    match range.api {
        ApiKey::Produce | ApiKey::Fetch => 12,
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => 9,
        _ => range.max,
    }
}

fn is_sasl(api: ApiKey) -> bool {
    matches!(api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
}

fn code_for((_, kind): Right) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        _ => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
    }
}

async fn exchange(client: &mut Client, row: &Row) -> Option<Bytes> {
    client.write(&row.frame).await;
    client.receive_frame().await
}

/// The rights of the user besides the one that it lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Others {
    Allowed,
    Denied,
}

impl World {
    /// Another user has an ACL and a quota, which no response may show.
    async fn with_more_secrets() -> Self {
        let mut world = Self::start_with(|it| it.security.failed_logins_per_minute = 10_000).await;
        let mut acl = allow((Operation::Read, ResourceType::Topic), SECRET);
        acl.principal = format!("User:{SECRET}");
        world.add_acls(vec![acl]).await;
        world.admin.ask(1, &table::set_quota(SECRET)).await;
        world
    }

    /// What the requests of the table can change.
    async fn state(&mut self) -> String {
        let admin = &mut self.admin;
        let users = DescribeUserScramCredentialsRequest { users: None };
        let mut acls = table::all_acls();
        acls.principal_filter = Some(format!("User:{SECRET}"));
        let parts: [&dyn std::fmt::Debug; 9] = [
            &admin.ask(12, &metadata_request(None, 12)).await,
            &admin
                .ask(12, &fetch_request(SECRET, &[(0, 0), (1, 0)]))
                .await,
            &admin.ask(4, &table::describe_configs(2, SECRET)).await,
            &admin.ask(4, &table::describe_configs(4, "")).await,
            &admin.ask(4, &ListGroupsRequest::default()).await,
            &admin.ask(8, &table::fetch_offset(SECRET, 8)).await,
            &admin.ask(3, &acls).await,
            &admin.ask(0, &users).await,
            &admin.ask(1, &DescribeClientQuotasRequest::default()).await,
        ];
        format!("{parts:?}")
    }

    /// Asserts that the response is the same whether the resource exists or not, and names nothing but it.
    async fn assert_refused(
        &mut self,
        (api, version): (ApiKey, i16),
        number: usize,
        right: Right,
        others: Others,
    ) {
        let case = format!("{api:?} v{version} #{number} without {right:?}");
        let [existing, missing] = [SECRET, MISSING].map(|it| rows(api, version, it).remove(number));
        let response = exchange(&mut self.shop, &existing).await.expect(&case);
        let other = exchange(&mut self.shop, &missing).await.expect(&case);
        let codes = (existing.codes)(response.clone());
        if existing.without == Without::Error {
            assert!(codes.contains(&code_for(right)), "{case}: {codes:?}");
        }
        assert!(!has(&other, SECRET), "{case}: {other:?}");
        // A user who may describe a resource may know that it is missing.
        let may_know = api == ApiKey::DeleteTopics || right != existing.rights[0];
        if !(may_know && others == Others::Allowed) {
            let text = |it: &Bytes| it.escape_ascii().to_string().replace(MISSING, SECRET);
            assert_eq!(text(&response), text(&other), "{case}");
        }
    }
}

#[tokio::test]
async fn before_a_login_only_versions_and_sasl_are_served() {
    let mut world = World::with_more_secrets().await;
    let before = world.state().await;
    for (api, version) in versions() {
        for row in rows(api, version, SECRET) {
            let response = exchange(&mut world.node.connect().await, &row).await;
            let case = format!("{api:?} v{version}: {response:?}");
            assert!(response.is_some() || api != ApiKey::ApiVersions, "{case}");
            let Some(response) = response else { continue };
            assert!(is_sasl(api) || api == ApiKey::ApiVersions, "{case}");
            assert!(!has(&response, "secret"), "{case}");
        }
    }
    assert_eq!(world.state().await, before);
    world.node.stop().await;
}

#[tokio::test]
async fn without_rights_each_request_is_refused_and_reveals_nothing() {
    let mut world = World::with_more_secrets().await;
    let before = world.state().await;
    for (api, version) in versions().filter(|(api, _)| !is_sasl(*api)) {
        for (number, row) in rows(api, version, MISSING).into_iter().enumerate() {
            if let Some(right) = row.rights.first() {
                world
                    .assert_refused((api, version), number, *right, Others::Denied)
                    .await;
            } else {
                let response = exchange(&mut world.shop, &row).await.unwrap();
                assert!(!has(&response, "secret"), "{api:?} v{version}");
            }
        }
    }
    assert_eq!(world.state().await, before);
    world.node.stop().await;
}

#[tokio::test]
async fn all_other_rights_do_not_replace_the_one_that_a_request_needs() {
    let mut world = World::with_more_secrets().await;
    let before = world.state().await;
    let mut cases = std::collections::BTreeMap::<Right, Vec<_>>::new();
    for (api, version) in versions() {
        for (number, row) in rows(api, version, SECRET).into_iter().enumerate() {
            for right in row.rights {
                cases
                    .entry(*right)
                    .or_default()
                    .push(((api, version), number));
            }
        }
    }
    for (right, cases) in cases {
        world.deny_only(right).await;
        for (request, number) in cases {
            world
                .assert_refused(request, number, right, Others::Allowed)
                .await;
        }
    }
    assert_eq!(world.state().await, before);
    world.node.stop().await;
}

#[tokio::test]
async fn with_exactly_its_rights_each_request_is_served() {
    let mut world = World::start().await;
    let denials = [
        ResourceType::Topic,
        ResourceType::Group,
        ResourceType::Cluster,
        ResourceType::TransactionalId,
    ];
    let denials = denials.map(|it| code_for((Operation::All, it)));
    for (api, version) in versions().filter(|(api, _)| !is_sasl(*api)) {
        for row in rows(api, version, SECRET) {
            world.allow_only(row.rights).await;
            let response = exchange(&mut world.shop, &row).await.unwrap();
            let (case, codes) = (format!("{api:?} v{version}"), (row.codes)(response.clone()));
            assert!(
                !codes.iter().any(|it| denials.contains(it)),
                "{case}: {codes:?}"
            );
            assert!(
                row.without == Without::Error || has(&response, SECRET),
                "{case}"
            );
            if row.rights.iter().any(|it| it.0 == Operation::Delete) {
                world.restore().await;
            }
        }
    }
    world.node.stop().await;
}
