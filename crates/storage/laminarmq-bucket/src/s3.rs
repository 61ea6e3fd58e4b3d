//! Sets up the client of S3 from its usual variables.

use crate::error::OpenError;
use crate::limits::{RETRIES_MAX, RETRY_TIME_MAX};
use crate::transport::Transport;
use laminarmq_security::http::is_loopback;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::{ClientConfigKey, RetryConfig};
use std::collections::BTreeMap;
use ureq::http::Uri;

/// Without one of these sets, the client would ask the metadata address of a cloud.
const SOURCES_OF_CREDENTIALS: [&[Key]; 5] = [
    &[Key::AccessKeyId, Key::SecretAccessKey],
    &[Key::WebIdentityTokenFile, Key::RoleArn],
    &[Key::ContainerCredentialsRelativeUri],
    &[
        Key::ContainerCredentialsFullUri,
        Key::ContainerAuthorizationTokenFile,
    ],
    &[Key::MetadataEndpoint],
];

/// The variables `AWS_*`, without empty ones and surrounding spaces.
pub(crate) fn variables() -> BTreeMap<String, String> {
    let texts = std::env::vars_os().filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_str()?.trim().to_owned()))
    });
    texts
        .filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty())
        .collect()
}

pub(crate) fn client(
    bucket: &str,
    variables: &BTreeMap<String, String>,
) -> Result<AmazonS3, OpenError> {
    let mut builder = AmazonS3Builder::new();
    for (name, value) in variables {
        let Ok(key) = name.to_ascii_lowercase().parse() else {
            continue;
        };
        let is_in_header = matches!(
            key,
            Key::AccessKeyId | Key::Token | Key::Region | Key::DefaultRegion
        );
        if is_in_header
            && !value
                .chars()
                .all(|it| it.is_ascii_graphic() && !"\"'".contains(it))
        {
            return Err(OpenError::Variable(name.clone()));
        }
        builder = builder.with_config(key, value);
    }
    let is_set = |key: &Key| builder.get_config_value(key).is_some();
    if !SOURCES_OF_CREDENTIALS
        .iter()
        .any(|keys| keys.iter().all(is_set))
    {
        return Err(OpenError::NoCredentials);
    }
    check_endpoint(&builder)?;
    builder
        .with_bucket_name(bucket)
        .with_retry(RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_TIME_MAX,
            ..RetryConfig::default()
        })
        .with_http_connector(Transport::new(
            variables.get("AWS_CA_BUNDLE").map(Into::into),
        ))
        .build()
        .map_err(|error| OpenError::Other(error.to_string()))
}

fn check_endpoint(builder: &AmazonS3Builder) -> Result<(), OpenError> {
    let Some(endpoint) = [Key::S3Endpoint, Key::Endpoint]
        .iter()
        .find_map(|key| builder.get_config_value(key))
    else {
        return Ok(());
    };
    let uri: Uri = endpoint.parse().map_err(|_| OpenError::Endpoint)?;
    let allow_http = builder.get_config_value(&Key::Client(ClientConfigKey::AllowHttp));
    let allows_http = allow_http
        .is_some_and(|it| ["true", "1", "yes", "on"].contains(&it.to_ascii_lowercase().as_str()));
    match uri.scheme_str() {
        _ if endpoint.contains('@') => Err(OpenError::Endpoint),
        Some("https") => Ok(()),
        Some("http") if allows_http || is_loopback(&uri) => Ok(()),
        _ => Err(OpenError::Endpoint),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends no request.
    fn error(pairs: &[(&str, &str)]) -> Option<OpenError> {
        let variables = pairs
            .iter()
            .map(|(name, value)| (format!("AWS_{name}"), (*value).to_owned()));
        client("bucket", &variables.collect()).err()
    }

    #[test]
    fn credentials_and_plain_http_are_never_implied() {
        let [id, secret] = [("ACCESS_KEY_ID", "a"), ("SECRET_ACCESS_KEY", "b")];
        let [local, remote] =
            ["http://127.0.0.1:1", "http://store.invalid"].map(|it| ("ENDPOINT_URL", it));
        assert!(error(&[id, secret, local]).is_none());
        assert!(matches!(error(&[local]), Some(OpenError::NoCredentials)));
        assert!(matches!(
            error(&[local, ("ROLE_ARN", "r")]),
            Some(OpenError::NoCredentials)
        ));
        assert!(matches!(
            error(&[id, secret, remote]),
            Some(OpenError::Endpoint)
        ));
        assert!(error(&[id, secret, remote, ("ALLOW_HTTP", "TRUE")]).is_none());
        assert!(matches!(
            error(&[id, secret, local, ("REGION", "a\nb")]),
            Some(OpenError::Variable(_))
        ));
    }
}
