//! A data directory remembers that it was secured, so that a forgotten flag does not open it to everybody.

use super::blocking::blocking;
use crate::base::supervisor::{self, Supervisor};
use crate::config::{
    AclMode, BrokerConfig, Certificates, ConfigError, SecurityConfig, SecurityProtocol,
};
use crate::disk::data_dir::{DataDir, FirstStart, Secured};
use crate::services::NodeContext;
use crate::startup::StartError;
use laminarmq_core::ids::NodeId;
use laminarmq_core::metadata::Image;
use laminarmq_security::Secret;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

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
        if config.is_secured() {
            FirstStart::mark_if_new(&config.data_dir)?;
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

/// The step after the feature level is known to suffice. Until then, the directory may return to an earlier version.
pub(super) async fn prepare(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    let (config, its_dir) = (node.config.clone(), Arc::clone(dir));
    let users = Arc::clone(&node.image().security().users);
    let had_logins = NodeId::new(node.node_id).is_some_and(|it| users.operator(it).is_some());
    blocking(move || {
        let root = its_dir.root();
        // The file may be lost, for example by a backup that leaves out the secrets.
        let before = Secured::read(root)?.or_else(|| had_logins.then(Secured::unknown));
        if let Some(before) = &before {
            check(&config, before)?;
        }
        if before.is_some_and(|it| it.has_logins) && !config.has_logins() {
            tracing::warn!(
                "this data directory was served with logins, and now no listener has any: its ACLs do not apply, and every \
                 client may do everything"
            );
        }
        if config.is_secured() {
            describe(&config).write(root)?;
            its_dir.make_topics_private();
            its_dir.make_metadata_private();
        }
        Ok(FirstStart::finish(root)?)
    })
    .await?;
    if !node.config.is_secured() {
        tasks.spawn(
            "private metadata",
            protect_credentials(Arc::clone(node), Arc::clone(dir)),
        );
    }
    Ok(())
}

/// A node without security stores credentials too: those of its clients, or of a cluster that is being secured.
async fn protect_credentials(node: Arc<NodeContext>, dir: Arc<DataDir>) {
    let has_credentials = |image: &Arc<Image>| {
        let users = &image.security().users;
        users.has_first_admin() || users.iter().len() > 0
    };
    let mut image = node.image.clone();
    if image.wait_for(has_credentials).await.is_ok() {
        supervisor::blocking(move || dir.make_metadata_private()).await;
    }
}

/// A listener may be plaintext only if a setting says so, or if it has been so beside a secured one.
fn check(config: &BrokerConfig, before: &Secured) -> Result<(), ConfigError> {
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
    let (path, flags) = (config.data_dir.display(), &before.flags);
    Err(ConfigError::Security(match config.is_secured() {
        true => format!(
            "the data directory {path} is secured, and the listener `{name}` has no protocol; add --security {name}=sasl_ssl, or \
             --security {name}=plaintext to leave it open"
        ),
        false => format!(
            "the data directory {path} is secured; start it with {flags} as before, or with --security plaintext to open it to \
             every client"
        ),
    }))
}

fn describe(config: &BrokerConfig) -> Secured {
    let names = config.listeners().into_iter().map(|it| it.name);
    let is_open = |name: &String| config.security.protocol_of(name) == SecurityProtocol::Plaintext;
    Secured::new(
        flags(config),
        names.filter(is_open).collect(),
        config.has_logins(),
    )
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
        flags.push(format!("--tls-cert {cert:?} --tls-key {key:?}"));
    }
    flags.extend(
        security
            .client_ca
            .iter()
            .map(|it| format!("--tls-client-ca {it:?}")),
    );
    flags.extend(login_flags(security));
    flags.join(" ")
}

/// The flags that decide who logs in, as whom and with which rights, unless they have their defaults.
fn login_flags(security: &SecurityConfig) -> Vec<String> {
    let (default, mut flags) = (SecurityConfig::default(), Vec::new());
    let mut add = |name: &str, value: &str| flags.push(format!("--{name} {}", quoted(value)));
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
    if security.acl_mode == AclMode::Log {
        add("acl-mode", "log");
    }
    if let Some(oauth) = &security.oauth {
        // The file is readable for all, and a URL may have a password or a key.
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
        oauth
            .ca
            .iter()
            .for_each(|it| add("oauth-ca", &it.to_string_lossy()));
    }
    security
        .audit_log
        .iter()
        .for_each(|it| add("audit-log", &it.to_string_lossy()));
    flags
}

/// Makes one word for a shell.
fn quoted(text: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./:,".contains(it);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
