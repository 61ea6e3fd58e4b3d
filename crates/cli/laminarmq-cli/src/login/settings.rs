//! What one source says about TLS and the login, and what follows from several.

use std::path::PathBuf;
use std::sync::Arc;

use laminarmq_client::{Login, Security, Tls};
use laminarmq_control::SecurityProtocol;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::tls::{ClientSettings, Pem};
use laminarmq_text::failure::Failure;

use super::{Password, kafka_file, secrets};
use crate::values::address::{self, Brokers};

/// Each field may be missing.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Settings {
    pub(crate) protocol: Option<SecurityProtocol>,
    pub(crate) wants_tls: bool,
    pub(crate) ca: Option<Pem>,
    pub(crate) certificate: Option<Pem>,
    pub(crate) key: Option<Pem>,
    pub(crate) verify_host: Option<bool>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Password>,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) mechanism: Option<Mechanism>,
    /// A file of Kafka's clients, which is the next source.
    pub(crate) file: Option<PathBuf>,
    /// `bootstrap.servers` of such a file.
    pub(crate) servers: Option<String>,
}

impl Settings {
    pub(super) fn implies_tls(&self) -> bool {
        self.wants_tls || self.ca.is_some() || self.certificate.is_some() || self.key.is_some()
    }

    pub(super) fn has_login(&self) -> bool {
        self.user.is_some() || self.token_file.is_some()
    }

    fn tls(&self) -> Option<bool> {
        let named = self.protocol.map(SecurityProtocol::has_tls);
        named.or(self.implies_tls().then_some(true))
    }

    fn sasl(&self) -> Option<bool> {
        let named = self.protocol.map(SecurityProtocol::has_sasl);
        named.or(self.has_login().then_some(true))
    }

    fn brokers(&self) -> Result<Option<Brokers>, Failure> {
        let Some(servers) = &self.servers else {
            return Ok(None);
        };
        // Kafka's clients ignore a protocol before an address.
        let addresses: Vec<_> = servers
            .split(',')
            .filter_map(|it| it.rsplit("://").next())
            .collect();
        // The reason would quote the line, which may continue with a secret.
        address::parse_brokers(&addresses.join(","))
            .map(Some)
            .map_err(|_| {
                Failure::usage(
                    "`bootstrap.servers` in the file of settings is not a list of HOST:PORT",
                )
                .hint("correct it, or name the brokers with -b HOST:PORT")
            })
    }
}

/// Sources in the order of their precedence.
#[derive(Debug, Default)]
pub(crate) struct Layers(Vec<Settings>);

impl Layers {
    /// Also reads the file that the settings name.
    pub(crate) fn of(settings: Settings) -> Result<Self, Failure> {
        let of_file = settings.file.as_deref().map(kafka_file::read).transpose()?;
        Ok(Self([settings].into_iter().chain(of_file).collect()))
    }

    pub(crate) fn then(mut self, lower: Self) -> Self {
        self.0.extend(lower.0);
        self
    }

    /// The brokers that a file names.
    pub(crate) fn brokers(&self) -> Result<Option<Brokers>, Failure> {
        let named = self.0.iter().find(|it| it.servers.is_some());
        named.map_or(Ok(None), Settings::brokers)
    }

    fn first<T>(&self, field: impl Fn(&Settings) -> Option<T>) -> Option<T> {
        self.0.iter().find_map(field)
    }

    /// Adds what a broker on this machine has left for its operator. A command with any credentials, even incomplete ones,
    /// gets only its CA. Returns the address that the file's protocol and certificate are for, if the command is to use it.
    pub(crate) fn add_local(
        &mut self,
        local: Settings,
        is_default_address: bool,
    ) -> Result<Option<Brokers>, Failure> {
        let has_credentials = |settings: &Settings| {
            let has_password_file = matches!(settings.password, Some(Password::File(_)));
            settings.has_login()
                || has_password_file
                || settings.certificate.is_some()
                || settings.file.is_some()
                || settings.mechanism.is_some()
        };
        let fits = self
            .first(|it| it.protocol)
            .is_none_or(|it| Some(it) == local.protocol);
        let is_operator = fits && !self.0.iter().any(has_credentials);
        let brokers = if is_operator || (fits && is_default_address) {
            local.brokers()?
        } else {
            None
        };
        if is_operator {
            // A variable may have the password of another user.
            self.0.iter_mut().for_each(|it| it.password = None);
            self.0.push(local);
            return Ok(brokers);
        }
        // The other addresses of the command may be on other machines, so only the default one may lack TLS for this reason.
        let protocol = match local.tls() {
            Some(true) => Some(SecurityProtocol::Ssl),
            _ => brokers.is_some().then_some(SecurityProtocol::Plaintext),
        };
        self.0.push(Settings {
            protocol,
            ca: local.ca,
            verify_host: local.verify_host,
            ..Settings::default()
        });
        Ok(brokers)
    }

    /// Checks the files of TLS, for a profile whose commands may add the rest of a login.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self
            .0
            .iter()
            .any(|it| it.ca.is_some() || it.certificate.is_some() || it.key.is_some())
        {
            self.tls().map(drop)
        } else {
            Ok(())
        }
    }

    /// Reads the files, and may ask for the password.
    pub(crate) fn security(&self) -> Result<Security, Failure> {
        let has_sasl = self.first(Settings::sasl).unwrap_or(false);
        let has_password_flag = self.0.first().is_some_and(|it| it.password.is_some());
        if has_password_flag && !has_sasl {
            let what = "a password is given, but no user";
            return Err(Failure::usage(what).hint("name the user with --user NAME"));
        }
        let has_tls = self.first(Settings::tls).unwrap_or(has_sasl);
        Ok(Security {
            tls: has_tls.then(|| self.tls()).transpose()?,
            login: has_sasl.then(|| self.login()).transpose()?.map(Arc::new),
        })
    }

    fn tls(&self) -> Result<Tls, Failure> {
        // A key belongs to the certificate of its own source, or to one further down.
        let with_certificate = self.0.iter().position(|it| it.certificate.is_some());
        let mut with_key = self
            .0
            .iter()
            .take(with_certificate.map_or(usize::MAX, |at| at + 1));
        let settings = ClientSettings {
            ca: self.first(|it| it.ca.clone()),
            certificate: self.first(|it| it.certificate.clone()),
            key: with_key.find_map(|it| it.key.clone()),
            verify_host: self.first(|it| it.verify_host).unwrap_or(true),
            ..ClientSettings::default()
        };
        if settings.key.is_some() && settings.certificate.is_none() {
            let what = "a key is given, but no certificate";
            return Err(Failure::usage(what).hint("name it with --tls-cert FILE"));
        }
        Tls::new(&settings).map_err(Failure::usage)
    }

    fn login(&self) -> Result<Login, Failure> {
        let Some(at) = self.0.iter().position(Settings::has_login) else {
            return Err(
                Failure::usage("the protocol needs a login, but no user is given").hint(
                    "add --user NAME --password-file FILE, or --token-file FILE for OAUTHBEARER",
                ),
            );
        };
        let upper = &self.0[..=at];
        let own = &self.0[at];
        let named = upper.iter().find_map(|it| it.mechanism);
        let user = match (&own.user, &own.token_file, named) {
            (_, Some(file), Some(Mechanism::OAuthBearer)) | (None, Some(file), None) => {
                return Ok(Login::token(secrets::of_file(file, "token")?));
            }
            (_, None, Some(Mechanism::OAuthBearer)) => {
                return Err(
                    Failure::usage("OAUTHBEARER needs a token").hint("add --token-file FILE")
                );
            }
            (None, ..) => {
                let what = "a token works only with the mechanism OAUTHBEARER";
                return Err(Failure::usage(what).hint("leave out --sasl-mechanism"));
            }
            (Some(user), ..) => user,
        };
        let is_for_user =
            |settings: &&Settings| settings.user.as_ref().is_none_or(|other| other == user);
        let password = self
            .0
            .iter()
            .filter(is_for_user)
            .find_map(|it| it.password.as_ref());
        let mechanism = self.first(|settings| {
            settings
                .mechanism
                .filter(|mechanism| *mechanism != Mechanism::OAuthBearer)
        });
        Ok(Login::password(
            user.clone(),
            secrets::source(user, password)?,
            mechanism,
        ))
    }
}
