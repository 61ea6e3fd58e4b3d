//! Selects a registry and its login. The login of the brokers goes only to their own HTTP port, and only with TLS.

use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use laminarmq_client::Tls;
use laminarmq_security::{Secret, http};
use laminarmq_text::failure::Failure;
use ureq::http::Uri;

use super::client::Registry;
use crate::BrokerArgs;
use crate::login::{Password, password_to_save};
use crate::values::typed;

const VARIABLE: &str = "LAMINARMQ_REGISTRY";
const HTTP_PORT: u16 = 8080;
const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
#[command(next_help_heading = "Schema registry")]
pub(crate) struct RegistryArgs {
    /// The schema registry, which may be another product's [env: LAMINARMQ_REGISTRY] [default: port 8080 of the first broker]
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
    /// User for the registry [default: with the default registry and TLS, that of the brokers]
    #[arg(long, value_name = "NAME")]
    registry_user: Option<String>,
    /// File with the password of that user [default: ask]
    #[arg(long, value_name = "FILE", requires = "registry_user")]
    registry_password_file: Option<PathBuf>,
    /// File with a bearer token for the registry
    #[arg(long, value_name = "FILE", conflicts_with = "registry_user")]
    registry_token_file: Option<PathBuf>,
    /// PEM file with the authority of the registry's certificate
    #[arg(long, value_name = "FILE")]
    registry_ca: Option<PathBuf>,
}

/// The registry that `schema copy` reads.
#[derive(Debug, Args)]
pub(crate) struct SourceArgs {
    /// The registry to copy from
    #[arg(long, value_name = "URL")]
    from: String,
    /// User for that registry
    #[arg(long, value_name = "NAME")]
    from_user: Option<String>,
    /// File with the password of that user [default: ask]
    #[arg(long, value_name = "FILE", requires = "from_user")]
    from_password_file: Option<PathBuf>,
    /// File with a bearer token for that registry
    #[arg(long, value_name = "FILE", conflicts_with = "from_user")]
    from_token_file: Option<PathBuf>,
    /// PEM file with the authority of its certificate
    #[arg(long, value_name = "FILE")]
    from_ca: Option<PathBuf>,
}

impl RegistryArgs {
    pub(crate) fn connect(&self, brokers: &BrokerArgs) -> Result<Registry, Failure> {
        let own = authorization(
            self.registry_user.as_deref(),
            self.registry_password_file.as_deref(),
            self.registry_token_file.as_deref(),
        )?;
        if let Some(url) = self.registry.clone().or_else(|| {
            std::env::var(VARIABLE)
                .ok()
                .filter(|it| !typed::clean(it).is_empty())
        }) {
            return connect(&url, "--registry", own, self.registry_ca.as_deref());
        }
        let bootstrap = brokers.bootstrap()?;
        let (host, security) = (&bootstrap.addresses[0].host, &bootstrap.security);
        let host = if host.contains(':') {
            format!("[{host}]")
        } else {
            host.clone()
        };
        let url = format!(
            "{}://{host}:{HTTP_PORT}",
            if security.tls.is_some() {
                "https"
            } else {
                "http"
            }
        );
        let shared = || {
            Some(header(
                security.user(),
                &security.tls.as_ref().and(security.secret())?,
            ))
        };
        connect(
            &url,
            "--registry",
            own.or_else(shared),
            self.registry_ca
                .clone()
                .or_else(|| security.tls.as_ref().and_then(Tls::ca_file))
                .as_deref(),
        )
    }
}

impl SourceArgs {
    pub(crate) fn connect(&self) -> Result<Registry, Failure> {
        let authorization = authorization(
            self.from_user.as_deref(),
            self.from_password_file.as_deref(),
            self.from_token_file.as_deref(),
        )?;
        connect(&self.from, "--from", authorization, self.from_ca.as_deref())
    }
}

fn header(user: Option<&str>, secret: &Secret) -> String {
    match user {
        Some(user) => format!(
            "Basic {}",
            STANDARD.encode(format!("{user}:{}", secret.expose()))
        ),
        None => format!("Bearer {}", secret.expose()),
    }
}

fn authorization(
    user: Option<&str>,
    password_file: Option<&Path>,
    token_file: Option<&Path>,
) -> Result<Option<String>, Failure> {
    let secret = match (user, token_file) {
        (Some(user), _) => {
            let password = password_to_save(
                user,
                password_file
                    .map(|it| Password::File(it.to_owned()))
                    .as_ref(),
            )?;
            password.ok_or_else(|| {
                Failure::usage(format_args!(
                    "there is no password for the user `{user}` of the registry"
                ))
                .hint("name its file; see --help")
            })?
        }
        (None, Some(file)) => {
            Secret::read(file).map_err(|error| Failure::usage(format_args!("no token: {error}")))?
        }
        (None, None) => return Ok(None),
    };
    Ok(Some(header(user, &secret)))
}

/// Errors do not repeat the URL, which may contain a password.
fn connect(
    given: &str,
    flag: &'static str,
    authorization: Option<String>,
    ca: Option<&Path>,
) -> Result<Registry, Failure> {
    let given = typed::clean(given).trim_end_matches('/');
    let url = if given.contains("://") {
        given.to_owned()
    } else {
        format!("http://{given}")
    };
    if url.contains('@') {
        return Err(
            Failure::usage(format_args!("the URL of {flag} contains a login"))
                .hint(format_args!("use {flag}-user and {flag}-password-file")),
        );
    }
    let uri = url.parse::<Uri>().ok().filter(|it| {
        matches!(it.scheme_str(), Some("http" | "https"))
            && it.query().is_none()
            && !url.contains(',')
    });
    let uri = uri.ok_or_else(|| {
        Failure::usage(format_args!(
            "{flag} needs one URL, such as http://localhost:{HTTP_PORT}"
        ))
    })?;
    let agent = http::agent(&uri, (ca, &format!("{flag}-ca")), WAIT_MAX).map_err(Failure::usage)?;
    Ok(Registry {
        agent,
        url,
        authorization,
        flag,
    })
}
