//! The environment of `serve`.

use std::collections::BTreeMap;

use super::file::meant_setting;
use super::settings::SETTINGS;

const PREFIX: &str = "LAMINARMQ_";

/// The variables that are no settings: those of other commands, of the workers of queues, and of builds and tests.
const OTHERS: &str = "CONFIG BROKERS PROFILE USER PASSWORD PASSWORD_FILE TOKEN_FILE SASL_MECHANISM TLS_CA CLIENT_TLS \
    CLIENT_TLS_CERT CLIENT_TLS_KEY CLIENT_SECURITY COMMAND_CONFIG REGISTRY URL \
    QUEUE JOB_ID JOB_DELIVERIES \
    BIN BUILD_COMMIT CHAOS_BIN COMMIT LONG MODEL_CASES SEED TEST_DIR TEST_MAPPED_DIR";

/// It has no `Debug`, because some values are secrets.
#[derive(Default)]
pub(super) struct Variables(BTreeMap<String, String>);

impl<N: Into<String>, V: Into<String>> FromIterator<(N, V)> for Variables {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        Self(
            pairs
                .into_iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }
}

impl Variables {
    pub(super) fn of_process() -> Self {
        // A value that is not valid UTF-8 must fail its check instead of being ignored.
        let text = |it: std::ffi::OsString| it.to_string_lossy().into_owned();
        std::env::vars_os()
            .map(|(name, value)| (text(name), text(value)))
            .collect()
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The names have lost the prefix. The addresses of services are left out.
    pub(super) fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = (&str, &str)> {
        let settings = self
            .0
            .iter()
            .filter(|(name, value)| !is_of_service(name, value));
        settings.filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    }

    /// They are no errors, because other programs may own such names.
    pub(super) fn warnings_of_unknown(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, value) in self.with_prefix(PREFIX) {
            let variable = format!("{PREFIX}{}", name.escape_debug());
            let is_known = SETTINGS.iter().any(|it| it.environment() == variable)
                || OTHERS.split(' ').any(|it| it == name);
            if is_known || value.is_empty() {
                continue;
            }
            let meant = meant_setting(&name.to_ascii_lowercase().replace('_', "-"));
            let advice = match SETTINGS.iter().find(|it| Some(it.name) == meant) {
                Some(setting) => format!("did you mean {}?", setting.environment()),
                None => String::from("`laminarmq config show` lists the settings"),
            };
            warnings.push(format!("unknown environment variable {variable}; {advice}"));
        }
        warnings
    }
}

/// Kubernetes sets such variables for each service of a namespace, and Docker for each link.
fn is_of_service(name: &str, value: &str) -> bool {
    let mut after_ports = name.split("_PORT_").skip(1);
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || (name.ends_with("_PORT") && value.contains("://"))
        || after_ports.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_variables_are_named_and_those_of_services_are_not() {
        let names = [
            "LISTN",
            "RETENTION",
            "ZEBRA",
            "LISTEN",
            "BROKERS",
            "SERVICE_HOST",
            "PORT",
            "NODES_PORT_9094_TCP_ADDR",
        ];
        let variables =
            Variables::from_iter(names.map(|it| (format!("{PREFIX}{it}"), "tcp://secret")));
        assert_eq!(
            variables.warnings_of_unknown(),
            [
                "unknown environment variable LAMINARMQ_LISTN; did you mean LAMINARMQ_LISTEN?",
                "unknown environment variable LAMINARMQ_RETENTION; did you mean LAMINARMQ_DEFAULT_RETENTION?",
                "unknown environment variable LAMINARMQ_ZEBRA; `laminarmq config show` lists the settings",
            ]
        );
    }
}
