//! Requests about authentication, authorization and quotas.

use bytes::Bytes;
use laminarmq_kafka::messages::alter_client_quotas::{EntityData, EntryData, OpData};
use laminarmq_kafka::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use laminarmq_kafka::messages::create_acls::AclCreation;
use laminarmq_kafka::messages::create_delegation_token::CreatableRenewers;
use laminarmq_kafka::messages::delete_acls::DeleteAclsFilter;
use laminarmq_kafka::messages::describe_client_quotas::ComponentData;
use laminarmq_kafka::messages::describe_delegation_token::DescribeDelegationTokenOwner;
use laminarmq_kafka::messages::describe_user_scram_credentials::UserName;
use laminarmq_kafka::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    CreateDelegationTokenRequest, DeleteAclsRequest, DescribeAclsRequest,
    DescribeClientQuotasRequest, DescribeDelegationTokenRequest,
    DescribeUserScramCredentialsRequest, ExpireDelegationTokenRequest, RenewDelegationTokenRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use laminarmq_kafka::{AnyRequest, Float64};

const USER: &str = "User:hostile";

pub(super) fn sasl_handshake() -> Vec<AnyRequest> {
    let mechanisms = ["PLAIN", "SCRAM-SHA-256", ""];
    let request = |mechanism: &str| SaslHandshakeRequest {
        mechanism: mechanism.to_owned(),
    };
    mechanisms.map(|one| request(one).into()).into()
}

pub(super) fn describe_acls(topic: &str) -> Vec<AnyRequest> {
    let all = DescribeAclsRequest {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    };
    let one = DescribeAclsRequest {
        resource_type_filter: 2,
        resource_name_filter: Some(topic.to_owned()),
        pattern_type_filter: 3,
        principal_filter: Some(USER.to_owned()),
        host_filter: Some("*".to_owned()),
        operation: 3,
        permission_type: 3,
    };
    vec![all.into(), one.into()]
}

pub(super) fn create_acls(topic: &str) -> Vec<AnyRequest> {
    let acl = AclCreation {
        resource_type: 2,
        resource_name: topic.to_owned(),
        resource_pattern_type: 4,
        principal: USER.to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission_type: 3,
    };
    let creations = vec![acl];
    vec![CreateAclsRequest { creations }.into()]
}

pub(super) fn delete_acls(topic: &str) -> Vec<AnyRequest> {
    let filter = DeleteAclsFilter {
        resource_type_filter: 2,
        resource_name_filter: Some(topic.to_owned()),
        pattern_type_filter: 4,
        principal_filter: Some(USER.to_owned()),
        host_filter: None,
        operation: 1,
        permission_type: 1,
    };
    let filters = vec![filter];
    vec![DeleteAclsRequest { filters }.into()]
}

pub(super) fn create_delegation_token(version: i16) -> Vec<AnyRequest> {
    let renewer = CreatableRenewers {
        principal_type: "User".to_owned(),
        principal_name: "hostile".to_owned(),
    };
    let owner = |text: &str| match version {
        3.. => Some(text.to_owned()),
        _ => CreateDelegationTokenRequest::default().owner_principal_name,
    };
    let request = CreateDelegationTokenRequest {
        owner_principal_type: owner("User"),
        owner_principal_name: owner("hostile"),
        renewers: vec![renewer],
        max_lifetime_ms: -1,
    };
    vec![request.into()]
}

const HMAC: Bytes = Bytes::from_static(&[1, 2, 3, 4]);

pub(super) fn renew_delegation_token() -> Vec<AnyRequest> {
    let request = RenewDelegationTokenRequest {
        hmac: HMAC,
        renew_period_ms: 1000,
    };
    vec![request.into()]
}

pub(super) fn expire_delegation_token() -> Vec<AnyRequest> {
    let request = ExpireDelegationTokenRequest {
        hmac: HMAC,
        expiry_time_period_ms: -1,
    };
    vec![request.into()]
}

pub(super) fn describe_delegation_token() -> Vec<AnyRequest> {
    let owner = DescribeDelegationTokenOwner {
        principal_type: "User".to_owned(),
        principal_name: "hostile".to_owned(),
    };
    let request = |owners| DescribeDelegationTokenRequest { owners };
    vec![request(None).into(), request(Some(vec![owner])).into()]
}

pub(super) fn describe_client_quotas() -> Vec<AnyRequest> {
    let component = |entity_type: &str, match_type, name: Option<&str>| ComponentData {
        entity_type: entity_type.to_owned(),
        match_type,
        match_name: name.map(str::to_owned),
    };
    let request = |components, strict| DescribeClientQuotasRequest { components, strict };
    let one = component("user", 0, Some("hostile"));
    vec![
        request(vec![], false).into(),
        request(vec![one, component("client-id", 1, None)], true).into(),
        request(vec![component("planet", 2, None)], false).into(),
    ]
}

pub(super) fn describe_user_scram_credentials() -> Vec<AnyRequest> {
    let user = |name: &str| UserName {
        name: name.to_owned(),
    };
    let request = |users| DescribeUserScramCredentialsRequest { users };
    vec![
        request(None).into(),
        request(Some(vec![user("hostile"), user("hostile"), user("")])).into(),
    ]
}

pub(super) fn sasl_authenticate() -> Vec<AnyRequest> {
    let auth_bytes = Bytes::from_static(b"\0hostile\0password").into();
    vec![SaslAuthenticateRequest { auth_bytes }.into()]
}

/// For a user who never connects, so that no changed copy of it throttles the test.
pub(super) fn alter_client_quotas() -> Vec<AnyRequest> {
    let entity = vec![EntityData {
        entity_type: "user".to_owned(),
        entity_name: Some("nobody".to_owned()),
    }];
    let op = |key: &str, remove| OpData {
        key: key.to_owned(),
        value: Float64(1e12),
        remove,
    };
    let ops = vec![
        op("producer_byte_rate", false),
        op("consumer_byte_rate", true),
    ];
    let request = AlterClientQuotasRequest {
        entries: vec![EntryData { entity, ops }],
        validate_only: true,
    };
    vec![request.into()]
}

pub(super) fn alter_user_scram_credentials() -> Vec<AnyRequest> {
    let request = AlterUserScramCredentialsRequest {
        deletions: vec![ScramCredentialDeletion {
            name: "nobody".to_owned(),
            mechanism: 2,
        }],
        upsertions: vec![ScramCredentialUpsertion {
            name: "hostile".to_owned(),
            mechanism: 1,
            iterations: 4096,
            salt: vec![1; 16].into(),
            salted_password: vec![2; 32].into(),
        }],
    };
    vec![request.into()]
}
