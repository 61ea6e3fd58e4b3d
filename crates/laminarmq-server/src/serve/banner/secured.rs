//! What the banner says about security: where the files are, and never what is in them.

use std::path::PathBuf;

use laminarmq_broker::{BrokerConfig, Certificates};
use laminarmq_text::output::shown::{self, Keep};
use serde_json::{Value, json};

#[derive(Debug, Clone)]
pub(super) struct Secured {
    protocols: String,
    has_tls: bool,
    has_sasl: bool,
    is_in_cluster: bool,
    ca: Option<PathBuf>,
    /// `None`: this node has not generated it, or it was changed.
    generated_password: Option<PathBuf>,
    given_password: Option<PathBuf>,
    audit_log: Option<PathBuf>,
}

impl Secured {
    pub(super) fn of(config: &BrokerConfig) -> Option<Self> {
        let security = &config.security;
        let protocol = |name: String| match (security.protocol_of(&name), name.as_str()) {
            (protocol, "") => protocol.to_string(),
            (protocol, name) => format!("{name}={protocol}"),
        };
        let protocols: Vec<_> = config
            .listeners()
            .into_iter()
            .map(|it| protocol(it.name))
            .collect();
        let absolute = |path: PathBuf| std::path::absolute(&path).unwrap_or(path);
        let in_directory = |name| config.security_dir().join(name);
        let is_managed = matches!(security.certificates, Some(Certificates::Managed { .. }));
        let default_log = config.has_logins().then(|| in_directory("audit.log"));
        config.is_secured().then(|| Self {
            protocols: protocols.join(", "),
            has_tls: config.has_tls(),
            has_sasl: config.has_sasl(),
            is_in_cluster: config.cluster.is_some() || config.join.is_some(),
            ca: is_managed.then(|| absolute(in_directory("ca.pem"))),
            generated_password: Some(absolute(config.generated_password_file()))
                .filter(|file| file.exists()),
            given_password: security.admin_password_file.clone().map(absolute),
            audit_log: security.audit_log.clone().or(default_log).map(absolute),
        })
    }

    pub(super) fn scheme(&self) -> &'static str {
        if self.has_tls { "https" } else { "http" }
    }

    /// `command` completes the words of a command for this broker.
    pub(super) fn lines(&self, command: &dyn Fn(&str) -> String) -> String {
        let shown =
            |path: &PathBuf| shown::text(&path.to_string_lossy(), Keep::Nothing).into_owned();
        let admin = match (&self.generated_password, &self.given_password) {
            (Some(path), _) => format!("password in {}", shown(path)),
            (None, Some(path)) => format!("first password from {}", shown(path)),
            (None, None) => format!(
                "no password on this node; a new one: {}",
                command("user password admin")
            ),
        };
        let lines = [
            ("security", Some(self.protocols.clone())),
            ("CA", self.ca.as_ref().map(shown)),
            ("admin", self.has_sasl.then_some(admin)),
            ("audit log", self.audit_log.as_ref().map(shown)),
        ];
        let line =
            |(label, text): (&str, Option<String>)| Some(format!("  {label:<10} {}\n", text?));
        std::iter::once(String::from("\n"))
            .chain(lines.into_iter().filter_map(line))
            .collect()
    }

    /// Each line ends with the indentation of the next.
    pub(super) fn next_steps(&self, command: &dyn Fn(&str) -> String) -> String {
        let steps = [
            (self.has_sasl, "add user", "user create shop --for java"),
            (
                self.has_sasl,
                "allow it",
                "acl create --principal shop --produce --topic-prefix orders",
            ),
            (self.is_in_cluster, "join token", "cluster token"),
        ];
        let line = |(applies, label, words): (bool, &str, &str)| {
            applies.then(|| format!("{label:<10} {}\n  ", command(words)))
        };
        steps.into_iter().filter_map(line).collect()
    }

    pub(super) fn json(&self) -> Value {
        let text = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        json!({
            "protocols": self.protocols,
            "ca_file": text(&self.ca),
            "admin_password_file": text(&self.generated_password).or_else(|| text(&self.given_password)),
            "audit_log": text(&self.audit_log),
        })
    }
}
