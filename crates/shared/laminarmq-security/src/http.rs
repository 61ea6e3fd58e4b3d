//! A blocking HTTP client that trusts and presents certificates as the clients of Kafka's protocol do.

mod early_response;
mod proxy;
mod transport;

pub use self::proxy::is_loopback;

use self::early_response::EarlyResponseLayer;
use self::transport::TlsLayer;
use crate::tls::{ClientSettings, Connector, TlsError};
use std::time::Duration;
use ureq::http::{Response, Uri, request};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector as _, TcpConnector};
use ureq::{Agent, AsSendBody, Body};

/// A client for one server. It follows no redirects.
#[derive(Debug)]
pub struct Client {
    agent: Agent,
    flag_prefix: &'static str,
    /// The variable that names the proxy, if one is used.
    proxy_variable: Option<&'static str>,
}

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(transparent)]
    Tls(TlsError),
    #[error("{0}")]
    Other(String),
}

/// How long a client waits.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// For a whole request, from resolving the name to the last byte.
    pub total: Duration,
    /// For a connection, and for each read and write.
    pub silence: Option<Duration>,
}

impl Client {
    /// `wait` is for a whole request.
    pub fn new(uri: &Uri, tls: &ClientSettings, wait: Duration) -> Result<Self, TlsError> {
        Self::with_timeouts(
            uri,
            tls,
            Timeouts {
                total: wait,
                silence: None,
            },
        )
    }

    pub fn with_timeouts(
        uri: &Uri,
        tls: &ClientSettings,
        timeouts: Timeouts,
    ) -> Result<Self, TlsError> {
        let (proxy_variable, proxy) = proxy::select(uri, |name| std::env::var(name).ok()).unzip();
        let early_responses = EarlyResponseLayer {
            proxy: proxy.as_ref().map(|proxy| proxy.uri().clone()),
        };
        let config = Agent::config_builder()
            .timeout_global(Some(timeouts.total))
            .timeout_resolve(timeouts.silence)
            .timeout_connect(timeouts.silence)
            .timeout_per_read(timeouts.silence)
            .timeout_per_write(timeouts.silence)
            .http_status_as_error(false)
            .max_redirects(0)
            .proxy(proxy);
        // Reading the authorities of the system takes longer than a request.
        let needs_tls = uri.scheme_str() == Some("https") || proxy_variable.is_some();
        let connector = needs_tls.then(|| Connector::new(tls)).transpose()?;
        let layers =
            ().chain(ConnectProxyConnector::default())
                .chain(TcpConnector::default())
                .chain(TlsLayer(connector))
                .chain(early_responses);
        Ok(Self {
            agent: Agent::with_parts(config.build(), layers, DefaultResolver::default()),
            flag_prefix: tls.flag_prefix,
            proxy_variable,
        })
    }

    pub fn send(
        &self,
        head: request::Builder,
        body: impl AsSendBody,
    ) -> Result<Response<Body>, RequestError> {
        let request = head.body(body).map_err(|error| {
            RequestError::Other(format!("the URL or the token is invalid: {error}"))
        })?;
        self.agent
            .run(request)
            .map_err(|error| self.explain(&error.into_io()))
    }

    fn explain(&self, error: &std::io::Error) -> RequestError {
        match (
            TlsError::explain(error, self.flag_prefix),
            self.proxy_variable,
        ) {
            (Some(error), _) => RequestError::Tls(error),
            (None, Some(variable)) => {
                RequestError::Other(format!("{error} (through the proxy of {variable})"))
            }
            (None, None) => RequestError::Other(error.to_string()),
        }
    }
}
