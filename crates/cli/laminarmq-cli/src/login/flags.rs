//! The flags and variables of TLS and logins. No secret is among the arguments, which every user of a machine can read.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use laminarmq_control::SecurityProtocol;
use laminarmq_security::Secret;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::tls::Pem;
use laminarmq_text::failure::Failure;

use super::{Password, Settings};
use crate::values::typed;

const HEADING: &str = "Security";
pub(super) const PASSWORD_VARIABLE: &str = "LAMINARMQ_PASSWORD";

/// Settings of Kafka's clients and of `rpk` whose values are secret.
const SECRET_SETTINGS: [&str; 9] = [
    "pass",
    "sasl.jaas.config",
    "sasl.oauthbearer.client.secret",
    "sasl.password",
    "ssl.key.password",
    "ssl.key.pem",
    "ssl.keystore.key",
    "ssl.keystore.password",
    "ssl.truststore.password",
];

#[derive(Debug, Clone, Default, PartialEq, Args)]
pub(crate) struct LoginArgs {
    /// Log in as this user [env: LAMINARMQ_USER]
    #[arg(long, alias = "username", value_name = "NAME", help_heading = HEADING, value_parser = parse_user)]
    user: Option<String>,
    /// File with the password, or - for stdin [default: LAMINARMQ_PASSWORD, or a prompt]
    #[arg(long, value_name = "FILE", help_heading = HEADING, value_parser = parse_path)]
    password_file: Option<PathBuf>,
    /// Use TLS, and trust the authorities in this PEM file or directory [env: LAMINARMQ_TLS_CA]
    #[arg(long, value_name = "FILE", help_heading = HEADING, value_parser = parse_path)]
    tls_ca: Option<PathBuf>,
    /// Read TLS and login from a file of Kafka's clients [env: LAMINARMQ_COMMAND_CONFIG]
    #[arg(
        long,
        aliases = ["consumer.config", "producer.config"],
        value_name = "FILE",
        help_heading = HEADING,
        value_parser = parse_path
    )]
    command_config: Option<PathBuf>,
    /// Use TLS, and trust the authorities of the system [env: LAMINARMQ_CLIENT_TLS]
    #[arg(long, help_heading = HEADING, hide_short_help = true)]
    tls: bool,
    /// Log in with the certificate in this PEM file [env: LAMINARMQ_CLIENT_TLS_CERT]
    #[arg(long, value_name = "FILE", help_heading = HEADING, hide_short_help = true, value_parser = parse_path)]
    tls_cert: Option<PathBuf>,
    /// Its key, if that is in another file [env: LAMINARMQ_CLIENT_TLS_KEY]
    #[arg(long, value_name = "FILE", help_heading = HEADING, hide_short_help = true, value_parser = parse_path)]
    tls_key: Option<PathBuf>,
    /// Log in with the OAuth token in this file [env: LAMINARMQ_TOKEN_FILE]
    #[arg(
        long,
        value_name = "FILE",
        help_heading = HEADING,
        hide_short_help = true,
        conflicts_with_all = ["user", "password_file"],
        value_parser = parse_path
    )]
    token_file: Option<PathBuf>,
    /// SCRAM-SHA-512 (default), SCRAM-SHA-256 or PLAIN [env: LAMINARMQ_SASL_MECHANISM]
    #[arg(long, value_name = "NAME", help_heading = HEADING, hide_short_help = true, value_parser = parse_mechanism)]
    sasl_mechanism: Option<Mechanism>,
    /// plaintext, ssl, sasl_plaintext or sasl_ssl (default with a login) [env: LAMINARMQ_CLIENT_SECURITY]
    #[arg(long, value_name = "PROTOCOL", help_heading = HEADING, hide_short_help = true, value_parser = parse_protocol)]
    security: Option<SecurityProtocol>,
}

/// For the second cluster of a command that copies. No variable applies to it.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[expect(clippy::struct_field_names, reason = "they are the names of the flags")]
pub(crate) struct TargetLoginArgs {
    /// As --user, for the destination cluster
    #[arg(long, value_name = "NAME", help_heading = HEADING, value_parser = parse_user)]
    to_user: Option<String>,
    /// As --password-file, for the destination cluster
    #[arg(long, value_name = "FILE", help_heading = HEADING, value_parser = parse_path)]
    to_password_file: Option<PathBuf>,
    /// As --tls-ca, for the destination cluster
    #[arg(long, value_name = "FILE", help_heading = HEADING, value_parser = parse_path)]
    to_tls_ca: Option<PathBuf>,
    /// As --command-config, for the destination cluster
    #[arg(long, value_name = "FILE", help_heading = HEADING, value_parser = parse_path)]
    to_command_config: Option<PathBuf>,
    /// As --security, for the destination cluster
    #[arg(long, value_name = "PROTOCOL", help_heading = HEADING, hide_short_help = true, value_parser = parse_protocol)]
    to_security: Option<SecurityProtocol>,
}

impl LoginArgs {
    pub(crate) fn has_password_file(&self) -> bool {
        self.password_file.is_some()
    }

    /// Whether a secret is read from standard input.
    pub(crate) fn reads_stdin(&self) -> bool {
        let files = [&self.password_file, &self.token_file, &self.command_config];
        let is_stdin = |path: &PathBuf| {
            ["-", "/dev/stdin"]
                .iter()
                .any(|stdin| path == Path::new(stdin))
        };
        files.into_iter().flatten().any(is_stdin)
    }

    pub(crate) fn settings(&self) -> Result<Settings, Failure> {
        let settings = self.clone().into_settings();
        let Some(protocol) = self.security else {
            return Ok(settings);
        };
        let lacking = match (settings.implies_tls(), settings.has_login()) {
            (true, _) if !protocol.has_tls() => "TLS",
            (_, true) if !protocol.has_sasl() => "login with a password or token",
            _ => return Ok(settings),
        };
        let what =
            format_args!("the protocol {protocol} has no {lacking}, which other flags ask for");
        Err(Failure::usage(what).hint("use --security sasl_ssl, or leave those flags out"))
    }

    fn into_settings(self) -> Settings {
        Settings {
            protocol: self.security,
            wants_tls: self.tls,
            ca: self.tls_ca.map(Pem::File),
            certificate: self.tls_cert.map(Pem::File),
            key: self.tls_key.map(Pem::File),
            user: self.user,
            password: self.password_file.map(Password::File),
            token_file: self.token_file,
            mechanism: self.sasl_mechanism,
            file: self.command_config,
            ..Settings::default()
        }
    }
}

impl TargetLoginArgs {
    pub(crate) fn settings(&self) -> Result<Settings, Failure> {
        let flags = LoginArgs {
            user: self.to_user.clone(),
            password_file: self.to_password_file.clone(),
            tls_ca: self.to_tls_ca.clone(),
            command_config: self.to_command_config.clone(),
            security: self.to_security,
            ..LoginArgs::default()
        };
        flags.settings()
    }
}

impl Settings {
    /// The names differ from those of `serve`, whose variables may be set in the same container. An empty one counts as unset.
    pub(crate) fn of_environment() -> Result<Self, Failure> {
        let flags = LoginArgs {
            user: variable("LAMINARMQ_USER", parse_user)?,
            password_file: variable("LAMINARMQ_PASSWORD_FILE", parse_path)?,
            tls_ca: variable("LAMINARMQ_TLS_CA", parse_path)?,
            command_config: variable("LAMINARMQ_COMMAND_CONFIG", parse_path)?,
            tls: variable("LAMINARMQ_CLIENT_TLS", parse_switch)?.unwrap_or(false),
            tls_cert: variable("LAMINARMQ_CLIENT_TLS_CERT", parse_path)?,
            tls_key: variable("LAMINARMQ_CLIENT_TLS_KEY", parse_path)?,
            token_file: variable("LAMINARMQ_TOKEN_FILE", parse_path)?,
            sasl_mechanism: variable("LAMINARMQ_SASL_MECHANISM", parse_mechanism)?,
            security: variable("LAMINARMQ_CLIENT_SECURITY", parse_protocol)?,
        };
        if flags.reads_stdin() {
            let what = "a variable names standard input as the file of a secret";
            return Err(Failure::usage(what).hint("name a file, or use --password-file -"));
        }
        let mut settings = flags.into_settings();
        if settings.password.is_none() {
            // Kubernetes keeps the line end of the file from which a secret was made.
            let secret = |text: &str| Ok(Secret::new(text.trim_end_matches(['\r', '\n'])));
            settings.password = variable(PASSWORD_VARIABLE, secret)?.map(Password::Text);
        }
        Ok(settings)
    }
}

fn variable<T>(
    name: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<T>, Failure> {
    let invalid = |why: String| Failure::usage(format_args!("{name}: {why}"));
    match std::env::var_os(name).map(OsString::into_string) {
        Some(Ok(text)) if !text.trim().is_empty() => parse(&text).map(Some).map_err(invalid),
        Some(Err(_)) => Err(invalid(String::from("it is not UTF-8"))),
        Some(Ok(_)) | None => Ok(None),
    }
}

fn parse_user(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err(String::from("the name is empty")),
        name => Ok(name.to_owned()),
    }
}

/// A shell does not expand `~` in `--flag=~/file`.
pub(crate) fn parse_path(text: &str) -> Result<PathBuf, String> {
    let text = typed::clean(text);
    match (text.strip_prefix("~/"), std::env::var_os("HOME")) {
        _ if text.is_empty() => Err(String::from("the path is empty")),
        (Some(rest), Some(home)) => Ok(Path::new(&home).join(rest)),
        _ => Ok(PathBuf::from(text)),
    }
}

fn parse_switch(text: &str) -> Result<bool, String> {
    typed::switch(text).ok_or_else(|| String::from("want true or false"))
}

/// The error does not repeat the text: in a damaged file, it may continue with the next line.
pub(crate) fn parse_protocol(text: &str) -> Result<SecurityProtocol, String> {
    let parsed = typed::clean(text).parse();
    parsed.map_err(|_| String::from("want plaintext, ssl, sasl_plaintext or sasl_ssl"))
}

pub(crate) fn parse_mechanism(text: &str) -> Result<Mechanism, String> {
    let name = typed::clean(text).to_ascii_uppercase().replace('_', "-");
    Mechanism::from_name(&name).ok_or_else(|| {
        String::from("want SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER; Kerberos and AWS IAM are not supported")
    })
}

/// Fails if an argument has a password, before any message can repeat it. `verbatim` are the flags whose values are data.
pub(crate) fn reject_secrets(words: &[OsString], verbatim: &[&str]) -> Result<(), Failure> {
    let mut previous = String::new();
    for word in words.iter().take_while(|word| *word != "--") {
        let word = word.to_string_lossy();
        if !verbatim.contains(&&*previous)
            && let Some(name) = secret_name(&previous, &word)
        {
            let what = format_args!(
                "`{name}` is not accepted, because other users of a machine can read the arguments of a command"
            );
            return Err(Failure::usage(what).hint(match words[0].to_str() {
                Some("user" | "users") => {
                    "put the password into a file; `--help` shows the flags that name one"
                }
                _ => "use --password-file FILE, LAMINARMQ_PASSWORD or --command-config FILE",
            }));
        }
        previous = word.into_owned();
    }
    Ok(())
}

fn secret_name(previous: &str, word: &str) -> Option<&'static str> {
    let (flag, value) = word.split_once('=').unwrap_or((word, ""));
    let flags = [
        "--password",
        "--to-password",
        "--sasl-password",
        "--new-password",
        "--pass",
    ];
    if let Some(flag) = flags.into_iter().find(|it| *it == flag) {
        return Some(flag);
    }
    let (setting, is_of_client) = match word.strip_prefix("-X") {
        Some(attached) => (attached.trim_start_matches('='), true),
        None if flag.starts_with("--") => (value, false),
        None => (word, previous == "-X"),
    };
    let name = setting.split_once('=')?.0.trim();
    // `pass=` alone may be any text.
    let is_meant = |it: &&str| *it == name && (is_of_client || name.contains('.'));
    SECRET_SETTINGS.into_iter().find(is_meant)
}
