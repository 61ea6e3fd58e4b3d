//! Selects a registry and its login. The password or token of the brokers goes only to their own HTTP port, and only with TLS.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use laminarmq_client::{BrokerAddress, Client, ClientOptions, SecretSource, Security, Tls};
use laminarmq_security::http;
use laminarmq_security::tls::{ClientSettings, Pem};
use laminarmq_text::failure::Failure;
use ureq::http::Uri;

use super::client::{Credentials, Registry};
use super::discovery::{self, DEFAULT_PORT};
use crate::BrokerArgs;

use crate::login::{of_file, parse_path, password_to_save};
use crate::values::typed;

const VARIABLE: &str = "LAMINARMQ_REGISTRY";

const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
#[command(next_help_heading = "Schema registry")]
pub(crate) struct RegistryArgs {
    /// The schema registry, which may be another product's [env: LAMINARMQ_REGISTRY] [default: that of the brokers]
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
    /// User for the registry [default: with the default registry and TLS, that of the brokers]
    #[arg(long, value_name = "NAME")]
    registry_user: Option<String>,
    /// File with the password of that user [default: ask]
    #[arg(long, value_name = "FILE", value_parser = parse_path, requires = "registry_user")]
    registry_password_file: Option<PathBuf>,
    /// File with a bearer token for the registry
    #[arg(long, value_name = "FILE", value_parser = parse_path, conflicts_with = "registry_user")]
    registry_token_file: Option<PathBuf>,
    /// PEM file or directory with the authority of the registry's certificate
    #[arg(long, value_name = "FILE", value_parser = parse_path)]
    registry_ca: Option<PathBuf>,
    /// PEM file with a client certificate for the registry [default: without another login, that of --tls-cert]
    #[arg(long, value_name = "FILE", value_parser = parse_path)]
    registry_cert: Option<PathBuf>,
    /// Its key, if that is in another file
    #[arg(long, value_name = "FILE", value_parser = parse_path, requires = "registry_cert")]
    registry_key: Option<PathBuf>,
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
    #[arg(long, value_name = "FILE", value_parser = parse_path, requires = "from_user")]
    from_password_file: Option<PathBuf>,
    /// File with a bearer token for that registry
    #[arg(long, value_name = "FILE", value_parser = parse_path, conflicts_with = "from_user")]
    from_token_file: Option<PathBuf>,
    /// PEM file or directory with the authority of its certificate
    #[arg(long, value_name = "FILE", value_parser = parse_path)]
    from_ca: Option<PathBuf>,
    /// PEM file with a client certificate for that registry
    #[arg(long, value_name = "FILE", value_parser = parse_path)]
    from_cert: Option<PathBuf>,
    /// Its key, if that is in another file
    #[arg(long, value_name = "FILE", value_parser = parse_path, requires = "from_cert")]
    from_key: Option<PathBuf>,
}

/// The registry of the cluster that a mirror or a copy fills.
#[derive(Debug, Args)]
#[command(next_help_heading = "Schema registry")]
pub(crate) struct TargetRegistryArgs {
    /// User for the registry of the destination [default: with TLS, that of its brokers]
    #[arg(long, value_name = "NAME")]
    to_registry_user: Option<String>,
    /// File with the password of that user [default: ask]
    #[arg(long, value_name = "FILE", value_parser = parse_path, requires = "to_registry_user")]
    to_registry_password_file: Option<PathBuf>,
    /// The registry of the destination [default: the address that its brokers name]
    #[arg(long, value_name = "URL")]
    to_registry: Option<String>,
}

impl TargetRegistryArgs {
    pub(crate) fn has_url(&self) -> bool {
        self.to_registry.is_some()
    }

    pub(crate) async fn connect(&self, client: &Client) -> Result<Registry, Failure> {
        let login = credentials(
            self.to_registry_user.as_deref(),
            self.to_registry_password_file.as_deref(),
            None,
        )?;
        let mut tls = tls_settings("--to-registry", [&None; 3]);
        let security = client.options().security.clone();
        if let Some(url) = &self.to_registry {
            if let Some(shared) = security.tls.as_ref().map(Tls::settings) {
                tls = ClientSettings {
                    verify_host: true,
                    flag_prefix: tls.flag_prefix,
                    ..shared.clone()
                };
            }
            return connect(url, login, &tls);
        }
        let open =
            move |address: &_| connect_to_broker(&security, address, login.clone(), tls.clone());
        discovery::find(client, Arc::new(open)).await
    }
}

impl RegistryArgs {
    /// The URL that a flag or the variable names.
    pub(crate) fn url(&self) -> Option<String> {
        self.registry
            .clone()
            .or_else(|| crate::brokers::variable(VARIABLE))
    }

    pub(crate) async fn connect(&self, brokers: &BrokerArgs) -> Result<Registry, Failure> {
        let login = credentials(
            self.registry_user.as_deref(),
            self.registry_password_file.as_deref(),
            self.registry_token_file.as_deref(),
        )?;
        let mut tls = tls_settings(
            "--registry",
            [&self.registry_ca, &self.registry_cert, &self.registry_key],
        );
        let Some(url) = self.url() else {
            let bootstrap = brokers.bootstrap()?;
            let security = bootstrap.security.clone();
            let open = move |address: &_| {
                connect_to_broker(&security, address, login.clone(), tls.clone())
            };
            let client = bootstrap.connect(ClientOptions::default()).await?;
            return discovery::find(&client, Arc::new(open)).await;
        };
        if login.is_none() && tls.certificate.is_none() {
            // Unlike a password, a certificate gives the server nothing that it could use elsewhere.
            let flags = brokers.login.settings()?;
            tls.key = flags.key.filter(|_| flags.certificate.is_some());
            tls.certificate = flags.certificate;
        }
        connect(&url, login, &tls)
    }
}

/// The registry of these brokers, with their login. No flag or variable selects another.
pub(crate) async fn of_brokers(client: &Client) -> Result<Registry, Failure> {
    let security = client.options().security.clone();
    let tls = tls_settings("--registry", [&None; 3]);
    let open = move |address: &_| connect_to_broker(&security, address, None, tls.clone());
    discovery::find(client, Arc::new(open)).await
}

/// What the flags of the registry leave open is as for Kafka's protocol.
fn connect_to_broker(
    security: &Security,
    address: &BrokerAddress,
    login: Option<Credentials>,
    mut tls: ClientSettings,
) -> Result<Registry, Failure> {
    let Some(shared) = security.tls.as_ref().map(Tls::settings) else {
        return connect(&format!("http://{address}"), login, &tls);
    };
    let url = format!("https://{address}");
    let login = login.or_else(|| {
        Some(Credentials {
            user: security.user().map(str::to_owned),
            secret: security.secret()?,
        })
    });
    tls.ca = tls.ca.or_else(|| shared.ca.clone());
    if tls.certificate.is_none() {
        tls.certificate.clone_from(&shared.certificate);
        tls.key.clone_from(&shared.key);
    }
    // Unlike SCRAM, HTTP sends the password itself.
    let exposes_secret = login.is_some() && !url.parse().is_ok_and(|it| http::is_loopback(&it));
    tls.verify_host = shared.verify_host || exposes_secret;
    connect(&url, login, &tls)
}

impl SourceArgs {
    pub(crate) fn connect(&self) -> Result<Registry, Failure> {
        let login = credentials(
            self.from_user.as_deref(),
            self.from_password_file.as_deref(),
            self.from_token_file.as_deref(),
        )?;
        let tls = tls_settings("--from", [&self.from_ca, &self.from_cert, &self.from_key]);
        connect(&self.from, login, &tls)
    }
}

fn tls_settings(flag_prefix: &'static str, files: [&Option<PathBuf>; 3]) -> ClientSettings {
    let [ca, certificate, key] = files.map(|it| it.clone().map(Pem::File));
    ClientSettings {
        ca,
        certificate,
        key,
        verify_host: true,
        flag_prefix,
    }
}

fn credentials(
    user: Option<&str>,
    password_file: Option<&Path>,
    token_file: Option<&Path>,
) -> Result<Option<Credentials>, Failure> {
    let secret = match (user, password_file, token_file) {
        (Some(_), Some(file), _) => of_file(file, "password")?,
        (Some(user), None, _) => {
            SecretSource::Fixed(password_to_save(user, None)?.ok_or_else(|| {
                Failure::usage(format_args!(
                    "there is no password for the user `{user}` of the registry"
                ))
                .hint("name its file; see --help")
            })?)
        }
        (None, _, Some(file)) => of_file(file, "token")?,
        (None, _, None) => return Ok(None),
    };
    Ok(Some(Credentials {
        user: user.map(str::to_owned),
        secret,
    }))
}

/// Errors do not repeat the URL, which may contain a password.
fn connect(
    given: &str,
    login: Option<Credentials>,
    tls: &ClientSettings,
) -> Result<Registry, Failure> {
    let flag = tls.flag_prefix;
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
    let uri = url.parse::<Uri>().ok().filter(|uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.query().is_none()
            && !url.contains(',')
    });
    let uri = uri.ok_or_else(|| {
        Failure::usage(format_args!(
            "{flag} needs one URL, such as http://localhost:{DEFAULT_PORT}"
        ))
    })?;
    let client = http::Client::new(&uri, tls, WAIT_MAX).map_err(Failure::usage)?;
    Ok(Registry {
        client: Arc::new(client),
        url,
        login,
        flag,
        find_again: None,
    })
}
