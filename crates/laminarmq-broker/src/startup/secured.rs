//! A data directory remembers that it was secured, so that a forgotten flag does not open it to everybody.

use super::blocking::blocking;
use crate::startup::StartError;
use laminarmq_broker_node::config::{
    AclMode, BrokerConfig, Certificates, ConfigError, SecurityConfig, SecurityProtocol,
};
use laminarmq_broker_node::disk::data_dir::{DataDir, DataDirError, Secured};
use laminarmq_broker_services::NodeContext;
use laminarmq_query::quoting::{shell_flag, shell_word};
use laminarmq_security::Secret;
use laminarmq_types::ids::NodeId;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// The flags whose removal leaves the logins on, and so may be intended.
const CONSEQUENCES_OF_REMOVAL: [(&str, &str); 3] = [
    ("--oauth-jwks", "clients with tokens cannot log in"),
    (
        "--super-users",
        "those users have only the rights of their ACLs",
    ),
    (
        "--audit-log",
        "the audit log continues in the data directory",
    ),
];

/// The step before any port is bound.
pub(super) async fn before_start(config: &BrokerConfig) -> Result<(), StartError> {
    let config = config.clone();
    blocking(move || {
        match (
            Secured::read(&config.data_dir)?,
            &config.security.admin_password_file,
        ) {
            (Some(before), _) => check(&config, &before)?,
            // Otherwise a mistake would show only after the other nodes have started.
            (None, Some(path)) if !is_pipe(path) => drop(read_admin_password(path)?),
            (None, _) => {}
        }
        Ok(())
    })
    .await
}

/// Such a file can be read only once: `--admin-password-file <(command)`.
pub(super) fn is_pipe(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|it| !it.is_file() && !it.is_dir())
}

pub(super) fn read_admin_password(path: &Path) -> Result<Secret, StartError> {
    Secret::read(path).map_err(|error| {
        StartError::Security(format!(
            "--admin-password-file: {error}; correct the file, or remove the flag for a generated password"
        ))
    })
}

/// The step after the metadata is replayed.
pub(super) async fn prepare(node: &Arc<NodeContext>, dir: &Arc<DataDir>) -> Result<(), StartError> {
    let config = node.config.clone();
    let its_dir = Arc::clone(dir);
    let users = Arc::clone(&node.image().security().users);
    let had_logins = NodeId::new(node.node_id).is_some_and(|it| users.operator(it).is_some());
    blocking(move || {
        let root = its_dir.root();
        // The file may be lost, for example by a backup that leaves out the secrets.
        let before = Secured::read(root)?.or_else(|| had_logins.then(Secured::unknown));
        if let Some(before) = &before {
            check(&config, before)?;
            warn_about_changes(&config, before);
        }
        Ok(remember(&config, before, root)?)
    })
    .await
}

fn warn_about_changes(config: &BrokerConfig, before: &Secured) {
    if before.has_logins && !config.has_logins() {
        tracing::warn!(
            "this data directory was served with logins, and now no listener has any: its ACLs do not apply, and every \
             client may do everything"
        );
        return;
    }
    let current = flags(config);
    for (flag, consequence) in CONSEQUENCES_OF_REMOVAL {
        if config.is_secured() && has_flag(&before.flags, flag) && !has_flag(&current, flag) {
            tracing::warn!(
                last_start = before.flags,
                "the last start had {flag}, and without it {consequence}; if that is a mistake, restart with it"
            );
        }
    }
}

fn remember(
    config: &BrokerConfig,
    before: Option<Secured>,
    root: &Path,
) -> Result<(), DataDirError> {
    let current = match &before {
        _ if config.is_secured() => describe(config),
        Some(it) if !it.login_listeners.is_empty() => {
            it.clone().with_login_listeners(BTreeSet::new())
        }
        _ => return Ok(()),
    };
    let written = current.write(root);
    let is_same_otherwise = before
        .is_some_and(|it| it.with_login_listeners(current.login_listeners.clone()) == current);
    match written {
        // An upgrade must start with a full disk too.
        Err(error) if is_same_otherwise => {
            tracing::warn!(%error, "cannot record which listeners have logins; the next start tries again");
            Ok(())
        }
        written => written,
    }
}

fn has_flag(flags: &str, flag: &str) -> bool {
    flags.split(' ').any(|word| word == flag)
}

/// Without its rules, a certificate logs in under another name, to which no denial applies.
fn check_principal_rules(config: &BrokerConfig, before: &Secured) -> Result<(), ConfigError> {
    const FLAG: &str = "--tls-principal-rules";
    let security = &config.security;
    let is_forgotten = security.client_ca.is_some()
        && !security.confirms_principal_rules
        && has_flag(&before.flags, FLAG)
        && !has_flag(&flags(config), FLAG);
    if !is_forgotten {
        return Ok(());
    }
    Err(ConfigError::Security(format!(
        "the last start had {FLAG}, and without it certificates would log in under other names, to which the present ACLs and denials \
         do not apply; start with {} as before, or add {FLAG} DEFAULT once",
        before.flags
    )))
}

fn check(config: &BrokerConfig, before: &Secured) -> Result<(), ConfigError> {
    check_protocols(config, before)?;
    check_principal_rules(config, before)?;
    if config.security.end_logins || !ends_logins(config, before) {
        return Ok(());
    }
    Err(ConfigError::Security(format!(
        "the data directory {} was served with logins, and with these settings its clients would need none; start it with {} as \
         before, or add --end-logins once",
        config.data_dir.display(),
        before.flags
    )))
}

/// Whether the whole node or a listener loses its logins, other than by a setting that says `plaintext` for it.
fn ends_logins(config: &BrokerConfig, before: &Secured) -> bool {
    let security = &config.security;
    let is_opened = security.protocol == Some(SecurityProtocol::Plaintext) && !config.is_secured();
    if before.login_listeners.is_empty() || is_opened {
        return false;
    }
    let has_lost_its_ca = |name: &String| {
        before.login_listeners.contains(name)
            && security.protocol_of(name) == SecurityProtocol::Ssl
            && security.client_ca.is_none()
    };
    !config.has_logins()
        || config
            .listeners()
            .iter()
            .any(|it| has_lost_its_ca(&it.name))
}

/// A listener may be plaintext only if a setting says so, or if it has been so beside a secured one.
fn check_protocols(config: &BrokerConfig, before: &Secured) -> Result<(), ConfigError> {
    let security = &config.security;
    let is_intended = |name: &String| {
        security.protocol.is_some()
            || security.listener_protocols.contains_key(name)
            || (config.is_secured() && before.plaintext_listeners.contains(name))
    };
    let mut names = config.listeners().into_iter().map(|it| it.name);
    let Some(name) = names.find(|name| !is_intended(name)) else {
        return Ok(());
    };
    let path = config.data_dir.display();
    let flags = &before.flags;
    Err(ConfigError::Security(if config.is_secured() {
        format!(
            "the data directory {path} is secured, and the listener `{name}` has no protocol; add --security {name}=sasl_ssl, or \
             --security {name}=plaintext to leave it open"
        )
    } else {
        format!(
            "the data directory {path} is secured; start it with {flags} as before, or with --security plaintext to open it to \
             every client"
        )
    }))
}

fn describe(config: &BrokerConfig) -> Secured {
    let listeners_with = |test: &dyn Fn(SecurityProtocol) -> bool| {
        let names = config.listeners().into_iter().map(|listener| listener.name);
        names
            .filter(|name| test(config.security.protocol_of(name)))
            .collect()
    };
    let plaintext = listeners_with(&|it| it == SecurityProtocol::Plaintext);
    Secured::new(flags(config), plaintext, config.has_logins())
        .with_login_listeners(listeners_with(&|it| config.has_logins_with(it)))
}

fn flags(config: &BrokerConfig) -> String {
    let security = &config.security;
    let is_managed = matches!(security.certificates, Some(Certificates::Managed { .. }));
    let is_implied = |it: &SecurityProtocol| is_managed && *it == SecurityProtocol::SaslSsl;
    let default = security.protocol.filter(|it| !is_implied(it));
    let named = security.listener_protocols.iter();
    let protocols: Vec<_> = (default.iter().map(ToString::to_string))
        .chain(named.map(|(name, protocol)| format!("{name}={protocol}")))
        .collect();
    let mut flags = Vec::new();
    flags.extend(is_managed.then(|| "--secure".to_owned()));
    if !protocols.is_empty() {
        flags.push(format!("--security {}", protocols.join(",")));
    }
    if let Some(Certificates::Files { cert, key }) = &security.certificates {
        let cert = shell_word(cert.display());
        let key = shell_word(key.display());
        flags.push(format!("--tls-cert {cert} --tls-key {key}"));
    }
    flags.extend(
        security
            .client_ca
            .iter()
            .map(|it| format!("--tls-client-ca {}", shell_word(it.display()))),
    );
    flags.extend(login_flags(security));
    if security.external_admin {
        flags.push("--external-admin".to_owned());
    }
    flags.join(" ")
}

/// The flags that decide who logs in, as whom and with which rights, unless they have their defaults.
fn login_flags(security: &SecurityConfig) -> Vec<String> {
    let default = SecurityConfig::default();
    let mut flags = Vec::new();
    let mut add = |name: &str, value: &str| flags.push(shell_flag(&format!("--{name}"), value));
    let list = |names: &BTreeSet<String>, separator| {
        Vec::from_iter(names.iter().map(String::as_str)).join(separator)
    };
    if security.principal_rules != default.principal_rules {
        add("tls-principal-rules", &security.principal_rules);
    }
    if !security.certificate_names.is_empty() {
        add("certificate-names", &list(&security.certificate_names, ","));
    }
    if security.super_users != default.super_users {
        // The names of users with certificates have commas.
        let users = security
            .super_users
            .iter()
            .map(|it| format!("User:{it}"))
            .collect();
        add("super-users", &list(&users, ";"));
    }
    if security.acl_mode != AclMode::Enforce {
        add("acl-mode", security.acl_mode.name());
    }
    if let Some(oauth) = &security.oauth {
        // Errors and the log repeat the flags, and a URL may have a password or a key.
        add(
            "oauth-jwks",
            if oauth.jwks.contains(['@', '?']) {
                "URL"
            } else {
                &oauth.jwks
            },
        );
        add("oauth-issuer", &oauth.issuer);
        add("oauth-audience", &oauth.audience);
        add("oauth-user-claim", &oauth.user_claim);
        let login = &security.jwks_login;
        for (name, file) in [
            ("oauth-ca", &oauth.ca),
            ("oauth-token-file", &login.token_file),
            ("oauth-cert", &login.cert),
            ("oauth-key", &login.key),
        ] {
            file.iter().for_each(|it| add(name, &it.to_string_lossy()));
        }
    }
    security
        .audit_log
        .iter()
        .for_each(|it| add("audit-log", &it.to_string_lossy()));
    flags
}
