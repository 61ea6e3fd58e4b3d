//! Sets up the client of S3 from its usual variables.

use super::credentials::{self, is_true};
use super::transport::Transport;
use crate::error::OpenError;
use crate::limits::{RETRIES_MAX, RETRY_TIME_MAX};
use laminarmq_security::http::is_loopback;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::{ClientConfigKey, RetryConfig};
use std::collections::BTreeMap;
use ureq::http::Uri;

/// Two clients of the same bucket.
pub(super) struct Clients {
    /// It sends checksums, which Object Lock needs, and deletes many objects with one request.
    pub(super) full: AmazonS3,
    /// For stores that reject those.
    pub(super) basic: AmazonS3,
}

/// The variables `AWS_*`, without empty ones and surrounding spaces.
pub(super) fn variables() -> BTreeMap<String, String> {
    let texts = std::env::vars_os().filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_str()?.trim().to_owned()))
    });
    texts
        .filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty())
        .collect()
}

pub(super) fn clients(
    bucket: &str,
    variables: &BTreeMap<String, String>,
) -> Result<Clients, OpenError> {
    let builder = configure(variables)?;
    let provider = credentials::provider(&builder, variables)?;
    let builder = builder
        .with_credentials(provider)
        .with_bucket_name(bucket)
        .with_retry(RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_TIME_MAX,
            ..RetryConfig::default()
        })
        .with_http_connector(Transport::new(
            variables.get("AWS_CA_BUNDLE").map(Into::into),
        ));
    let build = |builder: AmazonS3Builder| {
        builder
            .build()
            .map_err(|error| OpenError::Other(error.to_string()))
    };
    let basic = build(builder.clone().with_disable_bulk_delete(true))?;
    // The signature needs the same digest.
    let builder = match builder.get_config_value(&Key::Checksum) {
        None => builder.with_checksum_algorithm(Checksum::SHA256),
        Some(_) => builder,
    };
    let full = build(builder)?;
    Ok(Clients { full, basic })
}

fn configure(variables: &BTreeMap<String, String>) -> Result<AmazonS3Builder, OpenError> {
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
    let endpoint = [Key::S3Endpoint, Key::Endpoint]
        .iter()
        .find_map(|key| builder.get_config_value(key));
    let store = endpoint
        .as_deref()
        .map(|endpoint| check_endpoint(&builder, endpoint, "AWS_ENDPOINT_URL"));
    let is_private = store.transpose()?.is_some_and(|uri| !is_of_amazon(&uri));
    match (builder.get_config_value(&Key::StsEndpoint), endpoint) {
        (Some(sts), _) => drop(check_endpoint(&builder, &sts, "AWS_ENDPOINT_URL_STS")?),
        // The client would send the token of a web identity to Amazon.
        (None, Some(endpoint)) if is_private => {
            builder = builder.with_config(Key::StsEndpoint, endpoint);
        }
        (None, _) => {}
    }
    Ok(builder)
}

fn is_of_amazon(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().to_ascii_lowercase();
    [".amazonaws.com", ".amazonaws.com.cn"]
        .iter()
        .any(|domain| host.ends_with(domain))
}

fn check_endpoint(
    builder: &AmazonS3Builder,
    endpoint: &str,
    variable: &'static str,
) -> Result<Uri, OpenError> {
    let uri: Uri = endpoint
        .parse()
        .map_err(|_| OpenError::Endpoint(variable))?;
    let allow_http = builder.get_config_value(&Key::Client(ClientConfigKey::AllowHttp));
    let allows_http = allow_http.is_some_and(|text| is_true(&text));
    match uri.scheme_str() {
        _ if endpoint.contains('@') => Err(OpenError::Endpoint(variable)),
        Some("https") => Ok(uri),
        Some("http") if allows_http || is_loopback(&uri) => Ok(uri),
        _ => Err(OpenError::Endpoint(variable)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(name, value)| (format!("AWS_{name}"), (*value).to_owned()))
            .collect()
    }

    /// Sends no request.
    fn error(pairs: &[(&str, &str)]) -> Option<OpenError> {
        clients("bucket", &variables(pairs)).err()
    }

    #[test]
    fn token_of_a_private_store_goes_to_that_unless_another_server_is_named() {
        let server = |pairs: &[(&str, &str)]| {
            let identity = [("WEB_IDENTITY_TOKEN_FILE", "token"), ("ROLE_ARN", "role")];
            let builder = configure(&variables(&[&identity, pairs].concat())).unwrap();
            builder.get_config_value(&Key::StsEndpoint)
        };
        let (store, sts) = ("https://store.invalid", "https://sts.invalid");
        assert_eq!(server(&[("ENDPOINT_URL", store)]).unwrap(), store);
        assert_eq!(server(&[("ENDPOINT_URL_S3", store)]).unwrap(), store);
        assert_eq!(
            server(&[("ENDPOINT_URL", store), ("ENDPOINT_URL_STS", sts)]).unwrap(),
            sts
        );
        assert_eq!(server(&[]), None);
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
            Some(OpenError::Endpoint(_))
        ));
        assert!(error(&[id, secret, remote, ("ALLOW_HTTP", "TRUE")]).is_none());
        assert!(matches!(
            error(&[id, secret, local, ("REGION", "a\nb")]),
            Some(OpenError::Variable(_))
        ));
    }
}
