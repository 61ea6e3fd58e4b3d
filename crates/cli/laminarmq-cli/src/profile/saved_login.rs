//! The keys of a profile for TLS and the login. They have the names of the flags; paths are absolute.

use std::path::{Path, PathBuf};

use laminarmq_security::Secret;
use laminarmq_security::tls::Pem;
use laminarmq_text::failure::Failure;
use toml::{Table, Value};

use crate::login::{self, Layers, Password, Settings};

const KEYS: [&str; 11] = [
    "security",
    "tls",
    "tls-ca",
    "tls-cert",
    "tls-key",
    "user",
    "password",
    "password-file",
    "token-file",
    "sasl-mechanism",
    "command-config",
];

/// Checks the flags of `profile create`, and reads or asks for the password. The profile keeps the password itself, since
/// its file may be a pipe.
pub(super) fn complete(mut settings: Settings) -> Result<Settings, Failure> {
    if let Some(user) = &settings.user {
        let given = match settings.password.take() {
            None => Settings::of_environment().map(|settings| {
                settings
                    .password
                    .filter(|_| settings.user.is_none_or(|other| other == *user))
            })?,
            given => given,
        };
        settings.password = login::password_to_save(user, given.as_ref())?.map(Password::Text);
    }
    let mut files = settings.file.iter().chain(&settings.token_file);
    if let Some(path) = files.find(|it| !it.is_file()) {
        return Err(
            Failure::usage(format_args!("{} is not a file", path.display()))
                .hint("a profile keeps the path, so the file must stay"),
        );
    }
    if settings.user.is_none() && settings.password.is_some() {
        return Err(Failure::usage("a password is given, but no user")
            .hint("name the user with --user NAME"));
    }
    Layers::of(settings.clone())?.check()?;
    Ok(settings)
}

/// The error names a key, and never its value.
pub(super) fn read(profile: &Table) -> Result<Settings, String> {
    let text = |key: &str| match profile.get(key) {
        Some(Value::String(text)) => Ok(Some(text.as_str())),
        Some(_) => Err(format!("`{key}` must be a text in quotes")),
        None => Ok(None),
    };
    let path = |key| text(key).map(|path| path.map(PathBuf::from));
    let password = text("password")?.map(|it| Password::Text(Secret::new(it)));
    let protocol = text("security")?.map(login::parse_protocol).transpose();
    let mechanism = text("sasl-mechanism")?
        .map(login::parse_mechanism)
        .transpose();
    let wants_tls = profile.get("tls").map_or(Some(false), Value::as_bool);
    Ok(Settings {
        protocol: protocol.map_err(|why| format!("`security`: {why}"))?,
        wants_tls: wants_tls.ok_or("`tls` must be true or false")?,
        ca: path("tls-ca")?.map(Pem::File),
        certificate: path("tls-cert")?.map(Pem::File),
        key: path("tls-key")?.map(Pem::File),
        user: text("user")?.map(String::from),
        password: password.or(path("password-file")?.map(Password::File)),
        token_file: path("token-file")?,
        mechanism: mechanism.map_err(|why| format!("`sasl-mechanism`: {why}"))?,
        file: path("command-config")?,
        ..Settings::default()
    })
}

pub(super) fn keys_of(settings: &Settings) -> Table {
    let path = |path: &Path| {
        let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        Value::from(absolute.to_string_lossy().into_owned())
    };
    let file = |pem: &Option<Pem>| match pem {
        Some(Pem::File(file)) => Some(path(file)),
        _ => None,
    };
    let password = match &settings.password {
        Some(Password::Text(secret)) => Some(secret.expose().into()),
        _ => None,
    };
    let keys = [
        (
            "security",
            settings.protocol.map(|it| it.to_string().into()),
        ),
        ("tls", settings.wants_tls.then(|| true.into())),
        ("tls-ca", file(&settings.ca)),
        ("tls-cert", file(&settings.certificate)),
        ("tls-key", file(&settings.key)),
        ("user", settings.user.as_deref().map(Value::from)),
        ("password", password),
        ("token-file", settings.token_file.as_deref().map(path)),
        (
            "sasl-mechanism",
            settings.mechanism.map(|it| it.name().into()),
        ),
        ("command-config", settings.file.as_deref().map(path)),
    ];
    let given = keys
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?)));
    given.collect()
}

/// Removes these keys from a profile, and returns them.
pub(super) fn take(profile: &mut Table) -> Table {
    let take = |key: &str| Some((key.to_owned(), profile.remove(key)?));
    KEYS.into_iter().filter_map(take).collect()
}

/// For `profile list`; it has no secret. `None`: the profile has neither TLS nor a login.
pub(super) fn describe(settings: &Settings) -> Option<String> {
    let file = settings
        .file
        .as_ref()
        .map(|it| format!("file {}", it.display()));
    (settings.user.as_ref().map(|user| format!("user {user}")))
        .or(settings.token_file.as_ref().map(|_| String::from("token")))
        .or(settings
            .certificate
            .as_ref()
            .map(|_| String::from("certificate")))
        .or(file)
        .or((settings.wants_tls || settings.ca.is_some()).then(|| String::from("only TLS")))
}
