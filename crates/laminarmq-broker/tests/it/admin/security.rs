//! Requests of Kafka's administration client about features that this broker does not have: they get the responses of a
//! Kafka broker on which these are not configured.

use crate::common::*;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_acls::AclCreation;
use laminarmq_kafka::messages::delete_acls::DeleteAclsFilter;
use laminarmq_kafka::messages::describe_user_scram_credentials::UserName;
use laminarmq_kafka::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
    DescribeDelegationTokenRequest, DescribeTransactionsRequest,
    DescribeUserScramCredentialsRequest, ListConfigResourcesRequest, ListTransactionsRequest,
    SaslHandshakeRequest,
};

const NONE: ErrorCode = ErrorCode::NONE;

#[tokio::test(flavor = "multi_thread")]
async fn security_requests_report_that_nothing_is_configured() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    let disabled = ErrorCode::SECURITY_DISABLED;
    let described = client.ask(3, &DescribeAclsRequest::default()).await;
    assert_eq!(described.error_code, disabled);
    let creations = vec![AclCreation::default(); 2];
    let created = client.ask(3, &CreateAclsRequest { creations }).await;
    assert_eq!(created.results.len(), 2);
    assert_eq!(created.results[0].error_code, disabled);
    let filters = vec![DeleteAclsFilter::default()];
    let deleted = client.ask(3, &DeleteAclsRequest { filters }).await;
    assert_eq!(deleted.filter_results[0].error_code, disabled);

    let mechanism = "PLAIN".to_owned();
    let sasl = client.ask(1, &SaslHandshakeRequest { mechanism }).await;
    assert_eq!(sasl.error_code, ErrorCode::ILLEGAL_SASL_STATE);
    let request = DescribeDelegationTokenRequest::default();
    let not_allowed = ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
    assert_eq!(client.ask(3, &request).await.error_code, not_allowed);

    let user = |name: &str| UserName {
        name: name.to_owned(),
    };
    let users = Some(vec![user("a"), user("b"), user("a")]);
    let request = DescribeUserScramCredentialsRequest { users };
    let results = client.ask(0, &request).await.results;
    let results: Vec<_> = results
        .iter()
        .map(|it| (it.user.as_str(), it.error_code))
        .collect();
    let twice = ("a", ErrorCode::DUPLICATE_RESOURCE);
    assert_eq!(results, [twice, ("b", ErrorCode::RESOURCE_NOT_FOUND)]);
    let quotas = client.ask(1, &DescribeClientQuotasRequest::default()).await;
    assert_eq!((quotas.error_code, quotas.entries), (NONE, Some(vec![])));
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_transactions_are_not_found() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    let transactional_ids = vec!["tx".to_owned()];
    let request = DescribeTransactionsRequest { transactional_ids };
    let state = client.ask(0, &request).await.transaction_states.remove(0);
    assert_eq!(state.transactional_id, "tx");
    assert_eq!(state.error_code, ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
    let request = ListTransactionsRequest {
        state_filters: vec!["Ongoing".to_owned(), "Gone".to_owned()],
        ..ListTransactionsRequest::default()
    };
    let listed = client.ask(2, &request).await;
    assert_eq!(
        (listed.error_code, listed.transaction_states),
        (NONE, vec![])
    );
    assert_eq!(listed.unknown_state_filters, ["Gone"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn config_resources_are_listed_by_type() {
    const TOPIC: i8 = 2;
    const NODE: i8 = 4;
    const LOGGERS: i8 = 8;
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    for (version, resource_types, want) in [
        (1, vec![], vec![(TOPIC, "t"), (NODE, "1"), (LOGGERS, "1")]),
        (1, vec![NODE, 16], vec![(NODE, "1")]),
        (0, vec![], vec![]),
    ] {
        let request = ListConfigResourcesRequest { resource_types };
        let listed = client.ask(version, &request).await.config_resources;
        let listed = listed.iter();
        let listed: Vec<_> = listed
            .map(|it| (it.resource_type, it.resource_name.as_str()))
            .collect();
        assert_eq!(listed, want);
    }
    let resource_types = vec![7];
    let request = ListConfigResourcesRequest { resource_types };
    let response = client.ask(1, &request).await;
    assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_VERSION);
}
