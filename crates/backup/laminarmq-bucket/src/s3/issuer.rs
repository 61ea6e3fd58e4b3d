//! Asks a server for temporary credentials: STS for a web identity, the agent of a container, or the metadata service of a machine.
//!
//! No error has a token or a credential.

use super::refusal::{code_and_message, shown};
use super::transport::{reason_of, server, tls_settings};
use super::xml::text_of;
use crate::limits::{CREDENTIALS_LIFETIME_DEFAULT, ISSUER_RESPONSE_BYTES_MAX, ISSUER_TIME_MAX};
use jiff::Timestamp;
use laminarmq_security::http::{Client, RequestError};
use object_store::aws::AwsCredential;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use std::io::Read;
use std::path::{Path, PathBuf};
use ureq::http::{Method, Request, StatusCode, Uri, request};

pub(super) struct Issuer {
    pub(super) uri: Uri,
    pub(super) protocol: Protocol,
    /// `None`: the authorities of the system.
    pub(super) ca: Option<PathBuf>,
}

/// Files are read for each request, because their tokens are replaced.
pub(super) enum Protocol {
    WebIdentity {
        token_file: PathBuf,
        role: String,
        session: String,
    },
    Container {
        /// It takes precedence over `token`.
        token_file: Option<PathBuf>,
        token: Option<String>,
    },
    Machine {
        /// Whether to continue without a session if the service denies one.
        allows_version_1: bool,
    },
}

#[derive(Debug, Clone, thiserror::Error)]
#[error("their issuer {server} has provided none ({cause}); check that server, and {variables}")]
pub(super) struct IssuerError {
    server: String,
    variables: &'static str,
    cause: Cause,
}

#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum Cause {
    #[error("cannot read the token in {}: {reason}", path.display())]
    TokenFile { path: PathBuf, reason: String },
    #[error("{0}")]
    NoResponse(String),
    #[error("{status}{detail}")]
    Rejected { status: StatusCode, detail: String },
    #[error("the response has no valid credentials")]
    Malformed,
}

/// The fields of a response.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Fields {
    access_key_id: String,
    secret_access_key: String,
    token: Option<String>,
    expiration: Option<String>,
}

impl Issuer {
    /// Returns credentials and the time at which they expire. Blocks.
    pub(super) fn fetch(&self, now: Timestamp) -> Result<(AwsCredential, Timestamp), IssuerError> {
        let fetched = self.ask().and_then(|fields| fields.check(now));
        fetched.map_err(|cause| self.error(cause))
    }

    pub(super) fn error(&self, cause: Cause) -> IssuerError {
        let variables = match self.protocol {
            Protocol::WebIdentity { .. } => {
                "AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ROLE_ARN and AWS_ENDPOINT_URL_STS"
            }
            Protocol::Container { .. } => "the variables AWS_CONTAINER_*",
            Protocol::Machine { .. } => "AWS_METADATA_ENDPOINT",
        };
        IssuerError {
            server: server(&self.uri).to_owned(),
            variables,
            cause,
        }
    }

    fn ask(&self) -> Result<Fields, Cause> {
        let client = Client::new(&self.uri, &tls_settings(self.ca.clone()), ISSUER_TIME_MAX)
            .map_err(|error| Cause::NoResponse(reason_of(&RequestError::Tls(error))))?;
        let json = match &self.protocol {
            Protocol::WebIdentity {
                token_file,
                role,
                session,
            } => {
                let token = read_token(token_file)?;
                let [role, session, token] = [role, session, &token]
                    .map(|value| utf8_percent_encode(value, NON_ALPHANUMERIC));
                let url = format!(
                    "{}?Action=AssumeRoleWithWebIdentity&Version=2011-06-15&DurationSeconds=3600\
                     &RoleArn={role}&RoleSessionName={session}&WebIdentityToken={token}",
                    self.uri
                );
                let xml = send(&client, Request::post(url))?;
                return Fields::of_xml(&xml).ok_or(Cause::Malformed);
            }
            Protocol::Container { token_file, token } => {
                let in_file = token_file.as_deref().map(read_token).transpose()?;
                let token = in_file.as_deref().or(token.as_deref());
                get(&client, &self.uri.to_string(), "authorization", token)?
            }
            Protocol::Machine { allows_version_1 } => {
                self.ask_machine(&client, *allows_version_1)?
            }
        };
        serde_json::from_str(&json).map_err(|_| Cause::Malformed)
    }

    fn ask_machine(&self, client: &Client, allows_version_1: bool) -> Result<String, Cause> {
        let root = format!("{}/latest", self.uri.to_string().trim_end_matches('/'));
        let request = Request::put(format!("{root}/api/token"))
            .header("x-aws-ec2-metadata-token-ttl-seconds", "600");
        let session = match send(client, request) {
            Err(Cause::Rejected { status, .. })
                if allows_version_1 && status == StatusCode::FORBIDDEN =>
            {
                None
            }
            session => Some(session?),
        };
        let read = |role: &str| {
            let url = format!("{root}/meta-data/iam/security-credentials/{role}");
            get(client, &url, "x-aws-ec2-metadata-token", session.as_deref())
        };
        read(read("")?.trim())
    }
}

impl Fields {
    fn of_xml(xml: &str) -> Option<Self> {
        let field = |name| text_of(xml, name).map(|text| text.trim().to_owned());
        Some(Self {
            access_key_id: field("AccessKeyId")?,
            secret_access_key: field("SecretAccessKey")?,
            token: field("SessionToken"),
            expiration: field("Expiration"),
        })
    }

    fn check(self, now: Timestamp) -> Result<(AwsCredential, Timestamp), Cause> {
        let token = self.token.filter(|token| !token.is_empty());
        let fits_header = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
        if self.access_key_id.is_empty()
            || !fits_header(&self.access_key_id)
            || !token.as_deref().is_none_or(fits_header)
        {
            return Err(Cause::Malformed);
        }
        let expiry = match self.expiration {
            Some(text) => text.parse().map_err(|_| Cause::Malformed)?,
            None => now + CREDENTIALS_LIFETIME_DEFAULT,
        };
        let credential = AwsCredential {
            key_id: self.access_key_id,
            secret_key: self.secret_access_key,
            token,
        };
        Ok((credential, expiry))
    }
}

fn read_token(path: &Path) -> Result<String, Cause> {
    let token = std::fs::read_to_string(path).map_err(|error| Cause::TokenFile {
        path: path.to_owned(),
        reason: error.to_string(),
    })?;
    Ok(token.trim().to_owned())
}

fn get(client: &Client, url: &str, header: &str, token: Option<&str>) -> Result<String, Cause> {
    let mut request = Request::get(url);
    if let Some(token) = token {
        request = request.header(header, token);
    }
    send(client, request)
}

/// Returns the body of a successful response.
fn send(client: &Client, request: request::Builder) -> Result<String, Cause> {
    let response = if request.method_ref() == Some(&Method::GET) {
        client.send(request, ())
    } else {
        client.send(request, "")
    };
    let response = response.map_err(|error| Cause::NoResponse(reason_of(&error)))?;
    let status = response.status();
    let mut body = String::new();
    let reader = response.into_body().into_reader();
    let read = reader
        .take(ISSUER_RESPONSE_BYTES_MAX)
        .read_to_string(&mut body);
    if !status.is_success() {
        let detail = explanation(&body).map_or_else(String::new, |text| format!(": {text}"));
        return Err(Cause::Rejected { status, detail });
    }
    read.map_err(|error| Cause::NoResponse(error.to_string()))?;
    Ok(body)
}

/// The message of an error in XML or JSON. The rest of a body may repeat a token.
fn explanation(body: &str) -> Option<String> {
    let Ok(json) = serde_json::from_str::<serde_json::Value>(body) else {
        return Some(code_and_message(body)).filter(|text| !text.is_empty());
    };
    let message = json.get("message").or_else(|| json.get("Message"))?;
    message.as_str().map(shown)
}
