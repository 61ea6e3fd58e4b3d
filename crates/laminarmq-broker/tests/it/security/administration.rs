//! Kafka's requests about users and ACLs.

use super::common::{SCRAM, Secured};
use crate::common::{self, Client};
use laminarmq_broker::SecurityProtocol;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use laminarmq_kafka::messages::create_acls::AclCreation;
use laminarmq_kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsFilterResult};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest,
    DescribeUserScramCredentialsRequest,
};
use laminarmq_security::sasl::scram::{Hash, salted_password};

const NONE: ErrorCode = ErrorCode::NONE;
const INVALID: ErrorCode = ErrorCode::INVALID_REQUEST;
const UNACCEPTABLE: ErrorCode = ErrorCode::UNACCEPTABLE_CREDENTIAL;
const ANY: i8 = 1;
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

async fn start() -> Secured {
    Secured::start_with(SecurityProtocol::SaslPlaintext, |_| {}).await
}

fn with<T>(mut value: T, change: impl FnOnce(&mut T)) -> T {
    change(&mut value);
    value
}

/// Allows `shop` to read a topic.
fn acl(resource_pattern_type: i8, name: &str) -> AclCreation {
    AclCreation {
        resource_type: 2,
        resource_name: name.to_owned(),
        resource_pattern_type,
        principal: "User:shop".to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission_type: 3,
    }
}

fn filter(pattern_type_filter: i8, name: Option<&str>) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: name.map(str::to_owned),
        pattern_type_filter,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    }
}

async fn create(client: &mut Client, creations: Vec<AclCreation>) -> Vec<ErrorCode> {
    let results = client
        .ask(3, &CreateAclsRequest { creations })
        .await
        .results;
    results.iter().map(|it| it.error_code).collect()
}

async fn delete(
    client: &mut Client,
    filters: Vec<DeleteAclsFilter>,
) -> Vec<DeleteAclsFilterResult> {
    client
        .ask(3, &DeleteAclsRequest { filters })
        .await
        .filter_results
}

/// Each ACL as `NAME@HOST`.
async fn describe(client: &mut Client, it: DeleteAclsFilter) -> Result<Vec<String>, ErrorCode> {
    let request = DescribeAclsRequest {
        resource_type_filter: it.resource_type_filter,
        resource_name_filter: it.resource_name_filter,
        pattern_type_filter: it.pattern_type_filter,
        principal_filter: it.principal_filter,
        host_filter: it.host_filter,
        operation: it.operation,
        permission_type: it.permission_type,
    };
    let response = client.ask(1, &request).await;
    response.error_code.ok()?;
    let acls = response.resources.iter().flat_map(|resource| {
        let acls = resource.acls.iter();
        acls.map(|it| format!("{}@{}", resource.resource_name, it.host))
    });
    Ok(acls.collect())
}

fn upsertion(name: &str, mechanism: i8) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion {
        name: name.to_owned(),
        mechanism,
        iterations: 4096,
        salt: b"pepper".to_vec().into(),
        salted_password: vec![7; if mechanism == 1 { 32 } else { 64 }].into(),
    }
}

async fn alter(
    client: &mut Client,
    deletions: &[(&str, i8)],
    upsertions: Vec<ScramCredentialUpsertion>,
) -> Vec<ErrorCode> {
    let deletion = |(name, mechanism): &(&str, i8)| ScramCredentialDeletion {
        name: (*name).to_owned(),
        mechanism: *mechanism,
    };
    let deletions = deletions.iter().map(deletion).collect();
    let request = AlterUserScramCredentialsRequest {
        deletions,
        upsertions,
    };
    let results = client.ask(0, &request).await.results;
    results.iter().map(|it| it.error_code).collect()
}

/// Each credential as `USER:MECHANISM:ITERATIONS`.
async fn credentials(client: &mut Client) -> Vec<String> {
    let request = DescribeUserScramCredentialsRequest { users: None };
    let users = client.ask(0, &request).await.results;
    let all = users.iter().flat_map(|user| {
        let infos = user.credential_infos.iter();
        infos.map(|it| format!("{}:{}:{}", user.user, it.mechanism, it.iterations))
    });
    all.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_that_could_never_match_are_rejected_one_by_one() {
    let node = start().await;
    let admin = &mut node.admin().await;
    let changes: [fn(&mut AclCreation); 13] = [
        |it| it.resource_type = ANY,
        |it| it.resource_type = 4,
        |it| it.resource_name.clear(),
        |it| it.resource_name = "t".repeat(1025),
        |it| it.resource_pattern_type = MATCH,
        |it| it.principal = "shop".to_owned(),
        |it| it.principal = "user:shop".to_owned(),
        |it| it.principal = "User:".to_owned(),
        |it| it.principal += &"p".repeat(30_000),
        |it| it.host = "localhost".to_owned(),
        |it| it.operation = ANY,
        |it| it.operation = 99,
        |it| it.permission_type = 0,
    ];
    let mut acls = Vec::from(changes.map(|it| with(acl(LITERAL, "t"), it)));
    acls.extend([acl(LITERAL, "t"), acl(LITERAL, "t")]);
    assert_eq!(
        create(admin, acls).await,
        [&[INVALID; 13][..], &[NONE; 2]].concat()
    );
    assert_eq!(describe(admin, filter(ANY, None)).await.unwrap(), ["t@*"]);
    assert_eq!(describe(admin, filter(0, None)).await, Err(INVALID));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_find_and_delete_acls_by_any_spelling_of_their_host() {
    let node = start().await;
    let admin = &mut node.admin().await;
    let local = with(acl(LITERAL, "ab"), |it| {
        it.host = "0:0:0:0:0:0:0:1".to_owned();
    });
    let acls = vec![
        acl(LITERAL, "*"),
        local,
        acl(LITERAL, "b"),
        acl(PREFIXED, "a"),
    ];
    assert_eq!(create(admin, acls).await, [NONE; 4]);
    let applying = describe(admin, filter(MATCH, Some("ab"))).await;
    assert_eq!(applying.unwrap(), ["*@*", "ab@::1", "a@*"]);

    let by_host = with(filter(ANY, None), |it| {
        it.host_filter = Some("::0001/128".to_owned());
    });
    let unknown = with(filter(ANY, None), |it| it.operation = 0);
    let filters = vec![
        by_host,
        unknown,
        filter(LITERAL, Some("a")),
        filter(ANY, Some("ab")),
    ];
    let results = delete(admin, filters).await;
    let results: Vec<_> = results
        .iter()
        .map(|it| (it.error_code, it.matching_acls.len()))
        .collect();
    assert_eq!(results, [(NONE, 1), (INVALID, 0), (NONE, 0), (NONE, 1)]);
    assert_eq!(
        describe(admin, filter(ANY, None)).await.unwrap(),
        ["*@*", "b@*", "a@*"]
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_larger_than_a_command_work_and_unbounded_ones_do_not() {
    let node = start().await;
    let admin = &mut node.admin().await;
    let names: Vec<_> = (0..1500).map(|it| format!("{it:01000}")).collect();
    let acls = names.iter().map(|it| acl(LITERAL, it)).collect();
    assert_eq!(create(admin, acls).await, [NONE; 1500]);
    let too_many = create(admin, vec![acl(LITERAL, "t"); 10_001]).await;
    assert_eq!(too_many, [ErrorCode::POLICY_VIOLATION; 10_001]);
    let overlapping = delete(admin, vec![filter(ANY, None); 1000]).await;
    assert!(overlapping.iter().all(|it| it.error_code == INVALID));
    assert_eq!(
        describe(admin, filter(ANY, None)).await.unwrap().len(),
        1500
    );
    delete(
        admin,
        names.iter().map(|it| filter(LITERAL, Some(it))).collect(),
    )
    .await;
    assert_eq!(describe(admin, filter(ANY, None)).await.unwrap().len(), 0);

    let users = (0..3000).map(|it| upsertion(&format!("{it:0256}"), 2));
    assert_eq!(alter(admin, &[], users.collect()).await, [NONE; 3000]);
    assert_eq!(credentials(admin).await.len(), 3000 + 2);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unacceptable_credentials_change_nothing_of_their_user() {
    let mut fixture = common::fixture().await;
    let client = &mut fixture.client;
    let changes: [fn(&mut ScramCredentialUpsertion); 6] = [
        |it| it.iterations = 4095,
        |it| it.iterations = 16_385,
        |it| it.iterations = -1,
        |it| it.salt = Vec::new().into(),
        |it| it.salt = vec![1; 70_000].into(),
        |it| it.salted_password = Vec::new().into(),
    ];
    for change in changes {
        let both = vec![upsertion("u", 1), with(upsertion("u", 2), change)];
        assert_eq!(alter(client, &[], both).await, [UNACCEPTABLE]);
    }
    let names = [
        "",
        "*",
        "ANONYMOUS",
        "laminarmq-node-1",
        "a\0b",
        &"n".repeat(257),
    ];
    let reserved = names.map(|it| upsertion(it, 1)).into();
    assert_eq!(alter(client, &[], reserved).await, [UNACCEPTABLE; 6]);
    let strong = with(upsertion("c", 2), |it| it.iterations = 16_384);
    let users = vec![
        upsertion("a", 3),
        upsertion("b", 1),
        upsertion("b", 1),
        upsertion("c", 1),
        strong,
    ];
    let (twice, missing) = (ErrorCode::DUPLICATE_RESOURCE, ErrorCode::RESOURCE_NOT_FOUND);
    let expected = [ErrorCode::UNSUPPORTED_SASL_MECHANISM, twice, NONE, missing];
    assert_eq!(alter(client, &[("d", 1)], users).await, expected);
    assert_eq!(
        alter(client, &[("c", 1)], vec![upsertion("c", 2)]).await,
        [twice]
    );
    assert_eq!(credentials(client).await, ["c:1:4096", "c:2:16384"]);
    assert_eq!(alter(client, &[("c", 1)], Vec::new()).await, [NONE]);
    assert_eq!(
        alter(client, &[("c", 2), ("c", 1)], Vec::new()).await,
        [missing]
    );
    assert_eq!(credentials(client).await, ["c:2:16384"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_audited_and_survive_a_restart() {
    let mut node = start().await;
    let admin = &mut node.admin().await;
    let salted = salted_password(Hash::Sha512, "secret", b"pepper", 4096).to_vec();
    let user = with(upsertion("shop", 2), |it| {
        it.salted_password = salted.into();
    });
    assert_eq!(alter(admin, &[], vec![user]).await, [NONE]);
    assert_eq!(create(admin, vec![acl(PREFIXED, "orders")]).await, [NONE]);
    common::stop(node.broker).await;
    let log = std::fs::read_to_string(node.config.security_dir().join("audit.log")).unwrap();
    for parts in [
        ["User:shop", "set SCRAM-SHA-512"],
        ["Topic:orders", "create ACL: Allow Read"],
    ] {
        assert!(
            log.lines()
                .any(|line| parts.iter().all(|it| line.contains(it))),
            "{log}"
        );
    }
    assert!(!log.contains("pepper"));

    node.broker = laminarmq_broker::Broker::start(node.config.clone())
        .await
        .unwrap();
    assert!(
        node.connect()
            .await
            .log_in(SCRAM, "shop", "secret")
            .await
            .is_ok()
    );
    let acls = describe(&mut node.admin().await, filter(ANY, None)).await;
    assert_eq!(acls.unwrap(), ["orders@*"]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_catches_up_for_an_empty_request_and_for_a_deletion() {
    let nodes = Secured::trio(SecurityProtocol::SaslPlaintext, |_| {}).await;
    let mut admins = Vec::new();
    for node in &nodes {
        admins.push(node.admin().await);
    }
    for round in 0..12 {
        let (here, there, name) = (round % 3, (round + 1) % 3, format!("u{round}"));
        assert_eq!(
            alter(&mut admins[here], &[], vec![upsertion(&name, 1)]).await,
            [NONE]
        );
        alter(&mut admins[there], &[], Vec::new()).await;
        assert!(
            credentials(&mut admins[there])
                .await
                .contains(&format!("{name}:1:4096"))
        );
        assert_eq!(
            create(&mut admins[here], vec![acl(LITERAL, &name)]).await,
            [NONE]
        );
        let deleted = delete(&mut admins[there], vec![filter(ANY, None)]).await;
        assert_eq!(deleted[0].matching_acls.len(), 1);
    }
    Secured::stop_all(nodes).await;
}
