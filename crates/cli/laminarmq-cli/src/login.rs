//! How a command secures its connections and logs in.
//!
//! Flags, Kafka's files, variables and profiles each give [`Settings`]. The first source that says something about TLS decides
//! that, and likewise about the login. Without credentials, a broker on this machine is reached as its operator.
//!
//! - A login has TLS unless a source names a protocol without it. There is no fallback.
//! - A password that is saved with a user is never sent for another one.

mod flags;
pub mod jaas;
mod kafka_file;
mod properties;
mod secrets;
mod settings;
#[cfg(test)]
mod tests;

use laminarmq_client::{BrokerAddress, Client};
use laminarmq_control::SecurityProtocol;
use laminarmq_text::failure::Failure;

pub(super) use self::flags::{
    LoginArgs, TargetLoginArgs, parse_mechanism, parse_path, parse_protocol, reject_secrets,
};
pub use self::properties::Properties;
pub(super) use self::secrets::{Password, of_file, password_to_save};
pub(super) use self::settings::{Layers, Settings};

/// How a client reaches its brokers, whichever source has said so.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Effective {
    pub(super) protocol: SecurityProtocol,

    /// The user of a login with a password.
    pub(super) user: Option<String>,
}

pub(super) fn effective(client: &Client) -> Effective {
    let security = &client.options().security;
    Effective {
        protocol: match (&security.tls, &security.login) {
            (None, None) => SecurityProtocol::Plaintext,
            (Some(_), None) => SecurityProtocol::Ssl,
            (None, Some(_)) => SecurityProtocol::SaslPlaintext,
            (Some(_), Some(_)) => SecurityProtocol::SaslSsl,
        },

        user: security.user().map(String::from),
    }
}

/// The settings of the operator, if one of the addresses is that of a secured broker on this machine.
pub(super) fn local(addresses: &[BrokerAddress]) -> Result<Option<Settings>, Failure> {
    let Some(path) = addresses.iter().find_map(crate::local_login::find) else {
        return Ok(None);
    };
    let mut settings = kafka_file::read(&path)?;
    if let Some(Password::Text(first)) = settings.password.take() {
        settings.password = Some(Password::OfOperator { path, first });
    }
    Ok(Some(settings))
}
