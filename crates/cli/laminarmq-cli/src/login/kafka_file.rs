//! The settings of TLS and logins in a file of Kafka's Java client or of librdkafka. Other keys are ignored.

use std::path::{Path, PathBuf};

use laminarmq_security::Secret;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::tls::Pem;
use laminarmq_text::failure::Failure;

use super::{Password, Properties, Settings, jaas, parse_mechanism, parse_protocol};

pub(super) fn read(path: &Path) -> Result<Settings, Failure> {
    let settings = Properties::read(path).and_then(|it| settings(&it));
    settings.map_err(|why| Failure::usage(format_args!("cannot use {}: {why}", path.display())))
}

/// An error names a key, and never its value.
pub(super) fn settings(properties: &Properties) -> Result<Settings, String> {
    let keys = Keys(properties);
    let protocol = keys.parse(&["security.protocol"], parse_protocol)?;
    let mut settings = Settings {
        protocol,
        servers: keys.parse(&["bootstrap.servers", "metadata.broker.list"], text)?,
        ..Settings::default()
    };
    // As in Kafka, keys that the protocol does not need are ignored.
    if protocol.is_none_or(laminarmq_control::SecurityProtocol::has_tls) {
        keys.add_tls(&mut settings)?;
    }
    if protocol.is_none_or(laminarmq_control::SecurityProtocol::has_sasl) {
        keys.add_login(&mut settings)?;
    }
    Ok(settings)
}

struct Keys<'a>(&'a Properties);

impl Keys<'_> {
    /// Parses the first of these keys that has a value.
    fn parse<T>(
        &self,
        keys: &[&str],
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let value = |key| Some((key, self.0.get(key).filter(|value| !value.is_empty())?));
        let Some((key, value)) = keys.iter().copied().find_map(value) else {
            return Ok(None);
        };
        let parsed = if value.contains("${") && self.0.get("config.providers").is_some() {
            Err(String::from(
                "config providers are not supported; write the value itself",
            ))
        } else {
            parse(value)
        };
        parsed.map(Some).map_err(|why| format!("`{key}`: {why}"))
    }

    /// The content of a store shows its type, so `ssl.truststore.type` and `ssl.keystore.type` are not needed.
    fn pem(&self, inline: &[&str], files: &[&str]) -> Result<Option<Pem>, String> {
        // librdkafka searches the system's authorities for `probe`.
        let file = |path: &str| Ok((path != "probe").then(|| Pem::File(PathBuf::from(path))));
        match self.parse(inline, |it| Ok(Pem::Text(Secret::new(it))))? {
            None => Ok(self.parse(files, file)?.flatten()),
            found => Ok(found),
        }
    }

    fn add_tls(&self, to: &mut Settings) -> Result<(), String> {
        to.ca = self.pem(
            &["ssl.truststore.certificates", "ssl.ca.pem"],
            &["ssl.truststore.location", "ssl.ca.location"],
        )?;
        to.certificate = self.pem(
            &["ssl.keystore.certificate.chain", "ssl.certificate.pem"],
            &["ssl.certificate.location", "ssl.keystore.location"],
        )?;
        to.key = self.pem(&["ssl.keystore.key", "ssl.key.pem"], &["ssl.key.location"])?;
        let algorithm = self.0.get("ssl.endpoint.identification.algorithm");
        to.verify_host = algorithm.map(|it| !it.is_empty() && !it.eq_ignore_ascii_case("none"));
        Ok(())
    }

    fn add_login(&self, to: &mut Settings) -> Result<(), String> {
        to.mechanism = self.parse(&["sasl.mechanism", "sasl.mechanisms"], parse_mechanism)?;
        let of_jaas = self.parse(&["sasl.jaas.config"], |it| Ok(jaas::credentials(it)?))?;
        let (user, password) = of_jaas.unwrap_or_default();
        to.user = user.or(self.parse(&["sasl.username"], text)?);
        let password = password.or(self.parse(&["sasl.password"], text)?.map(Secret::new));
        to.password = password.map(Password::Text);
        if to.mechanism == Some(Mechanism::OAuthBearer) {
            let url = self.parse(&["sasl.oauthbearer.token.endpoint.url"], text)?;
            let path = url.as_deref().and_then(|it| it.strip_prefix("file:"));
            to.token_file = path.map(|it| PathBuf::from(it.strip_prefix("//").unwrap_or(it)));
        }
        Ok(())
    }
}

#[expect(clippy::unnecessary_wraps, reason = "it is one of several parsers")]
fn text(value: &str) -> Result<String, String> {
    Ok(value.to_owned())
}
