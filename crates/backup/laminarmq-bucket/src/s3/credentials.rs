//! Chooses the source of credentials from the variables, in the order of Amazon's libraries. It sends no request.
//!
//! Only a server that a variable names is asked. Left to itself, `object_store` would fall back to the metadata address of a cloud.

use super::issuer::{Issuer, Protocol};
use super::renewal::TemporaryCredentials;
use crate::error::OpenError;
use laminarmq_security::http::is_loopback;
use object_store::StaticCredentialProvider;
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use ureq::http::Uri;

const ECS_AGENT: &str = "169.254.170.2";

/// The link-local hosts of the agents of ECS and EKS, which have no TLS.
const CONTAINER_AGENTS: [&str; 3] = [ECS_AGENT, "169.254.170.23", "[fd00:ec2::23]"];

pub(super) fn provider(
    builder: &AmazonS3Builder,
    variables: &BTreeMap<String, String>,
) -> Result<AwsCredentialProvider, OpenError> {
    let value = |key| builder.get_config_value(&key);
    match (value(Key::AccessKeyId), value(Key::SecretAccessKey)) {
        (Some(key_id), Some(secret_key)) => {
            Ok(Arc::new(StaticCredentialProvider::new(AwsCredential {
                key_id,
                secret_key,
                token: value(Key::Token),
            })))
        }
        (None, None) => {
            let (uri, protocol) = issuer(builder, variables)?;
            let ca = variables.get("AWS_CA_BUNDLE").map(Into::into);
            let issuer = Issuer { uri, protocol, ca };
            Ok(Arc::new(TemporaryCredentials::new(issuer)))
        }
        _ => Err(OpenError::NoCredentials),
    }
}

fn issuer(
    builder: &AmazonS3Builder,
    variables: &BTreeMap<String, String>,
) -> Result<(Uri, Protocol), OpenError> {
    let value = |key| builder.get_config_value(&key);
    if let Some(token_file) = value(Key::WebIdentityTokenFile)
        && let Some(role) = value(Key::RoleArn)
    {
        let region = value(Key::Region).unwrap_or_else(|| "us-east-1".to_owned());
        let url = value(Key::StsEndpoint)
            .unwrap_or_else(|| format!("https://sts.{region}.amazonaws.com"));
        let protocol = Protocol::WebIdentity {
            token_file: token_file.into(),
            role,
            session: value(Key::RoleSessionName).unwrap_or_else(|| "WebIdentitySession".to_owned()),
        };
        // The endpoint was checked with that of the store.
        return Ok((parse(&url, "AWS_REGION")?, protocol));
    }
    if let Some(uri) = container_uri(builder)? {
        let protocol = Protocol::Container {
            token_file: value(Key::ContainerAuthorizationTokenFile).map(Into::into),
            token: variables.get("AWS_CONTAINER_AUTHORIZATION_TOKEN").cloned(),
        };
        return Ok((uri, protocol));
    }
    let url = value(Key::MetadataEndpoint).ok_or(OpenError::NoCredentials)?;
    let allows_version_1 = value(Key::ImdsV1Fallback).is_some_and(|text| is_true(&text));
    let protocol = Protocol::Machine { allows_version_1 };
    Ok((parse(&url, "AWS_METADATA_ENDPOINT")?, protocol))
}

pub(super) fn is_true(text: &str) -> bool {
    ["true", "1", "yes", "on"].contains(&text.to_ascii_lowercase().as_str())
}

fn container_uri(builder: &AmazonS3Builder) -> Result<Option<Uri>, OpenError> {
    if let Some(path) = builder.get_config_value(&Key::ContainerCredentialsRelativeUri) {
        // The slash keeps the path from changing the host.
        let url = format!("http://{ECS_AGENT}/{}", path.trim_start_matches('/'));
        return parse(&url, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map(Some);
    }
    let Some(url) = builder.get_config_value(&Key::ContainerCredentialsFullUri) else {
        return Ok(None);
    };
    let uri = url.parse().ok().filter(may_serve_containers);
    uri.map(Some).ok_or(OpenError::ContainerEndpoint)
}

/// Without TLS, the token and the credentials must not leave the machine.
fn may_serve_containers(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().to_ascii_lowercase();
    match uri.scheme_str() {
        _ if has_login(uri) => false,
        Some("https") => true,
        Some("http") => is_loopback(uri) || CONTAINER_AGENTS.contains(&host.as_str()),
        _ => false,
    }
}

/// Errors name the server, and would show a login.
fn has_login(uri: &Uri) -> bool {
    uri.authority()
        .is_some_and(|authority| authority.as_str().contains('@'))
}

fn parse(url: &str, variable: &str) -> Result<Uri, OpenError> {
    let uri = url.parse().ok().filter(|uri| !has_login(uri));
    uri.ok_or_else(|| OpenError::Variable(variable.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_of_containers_need_tls_beyond_the_machine() {
        let is_accepted = |url: &str| may_serve_containers(&url.parse().unwrap());
        for host in ["localhost", "127.0.0.2:1", "[::1]"]
            .iter()
            .chain(&CONTAINER_AGENTS)
        {
            assert!(is_accepted(&format!("http://{host}/a")), "{host}");
            assert!(!is_accepted(&format!("http://{host}@issuer.invalid/a")));
        }
        assert!(is_accepted("https://issuer.invalid"));
        for url in ["http://localhost.invalid", "ftp://localhost", "/path"] {
            assert!(!is_accepted(url), "{url}");
        }
    }
}
