//! The environment of `serve`.

use std::collections::BTreeMap;

use laminarmq_cli::values::suggest;
use laminarmq_text::failure::Failure;

use super::critical::is_critical;
use super::file::meant_setting;
use super::setting::Setting;
use super::settings::{SETTINGS, named};

const PREFIX: &str = "LAMINARMQ_";
const LIST_HINT: &str = "`laminarmq config show` lists the settings";
/// An unknown name within this number of edits of a known one counts as its misspelling.
const EDITS_MAX: usize = 2;

/// The variables that are no settings: those of other commands, of the workers of queues, and of builds and tests.
const OTHERS: &str = "BROKERS PROFILE USER PASSWORD PASSWORD_FILE TOKEN_FILE SASL_MECHANISM TLS_CA CLIENT_TLS \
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

    /// Names and values, without those that describe services and linked containers.
    pub(super) fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.0.iter();
        all.filter(|(name, value)| !is_of_service(name, value) && !self.is_of_link(name))
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// As [`Self::settings`]. The names have lost the prefix.
    pub(super) fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = (&str, &str)> {
        let settings = self.settings();
        settings.filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value)))
    }

    /// Docker repeats each variable of a linked container as `ALIAS_ENV_VARIABLE`, and sets `ALIAS_NAME`.
    fn is_of_link(&self, name: &str) -> bool {
        name.split_once("_ENV_")
            .is_some_and(|(alias, _)| self.0.contains_key(&format!("{alias}_NAME")))
    }

    /// Fails if a variable without the exact prefix resembles a critical setting. Other programs may own any other name.
    fn check_prefixes(&self) -> Result<(), Failure> {
        let critical = Vec::from_iter(known_names().filter(|known| is_critical(known)));
        for (name, value) in self.settings() {
            if !name.starts_with(PREFIX)
                && !value.is_empty()
                && let Some(meant) = suggest::nearest(name, critical.iter().map(String::as_str))
            {
                return Err(misspelt(name, meant));
            }
        }
        Ok(())
    }

    /// Returns a warning for each unknown variable that resembles no setting, because other programs may own such names.
    ///
    /// # Errors
    ///
    /// If one was probably meant for the broker, which would run with a default that the user has tried to change.
    pub(super) fn check_unknown(&self) -> Result<Vec<String>, Failure> {
        self.check_prefixes()?;
        let mut warnings = Vec::new();
        for (name, value) in self.with_prefix(PREFIX) {
            let variable = format!("{PREFIX}{}", name.escape_debug());
            let is_known = known_names().any(|known| known == variable)
                || OTHERS.split(' ').any(|other| other == name);
            if is_known || value.is_empty() {
                continue;
            }
            let problem = format!("unknown environment variable {variable}");
            let meant = meant_variables(name);
            if !meant.is_empty() {
                return Err(misspelt(&format!("{PREFIX}{name}"), &meant.join(" or ")));
            }
            if is_critical(name) {
                let hint = format_args!("correct the name, or unset it; {LIST_HINT}");
                return Err(Failure::usage(problem).hint(hint));
            }
            warnings.push(format!("{problem}; {LIST_HINT}"));
        }
        Ok(warnings)
    }
}

/// The error for the variable `name`, which probably stands for `meant`.
pub(super) fn misspelt(name: &str, meant: &str) -> Failure {
    Failure::usage(format_args!(
        "unknown environment variable {}",
        name.escape_debug()
    ))
    .hint(format_args!(
        "did you mean {meant}? Correct the name, or unset it"
    ))
}

/// The variables that `serve` reads.
fn known_names() -> impl Iterator<Item = String> {
    let settings = SETTINGS.iter().map(Setting::environment);
    settings.chain([format!("{PREFIX}CONFIG")])
}

/// The known variables that an unknown one may stand for. `name` lacks the prefix.
fn meant_variables(name: &str) -> Vec<String> {
    if let Some(setting) = meant_setting(&name.to_ascii_lowercase().replace('_', "-")) {
        return vec![named(setting).environment()];
    }
    let name = name.to_ascii_uppercase();
    let last_words = format!("_{name}");
    let is_meant = |known: &String| {
        known.ends_with(&last_words)
            || suggest::edits(&name, &known[PREFIX.len()..], EDITS_MAX).is_some()
    };
    known_names().filter(is_meant).collect()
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

    fn check(name: &str) -> Result<Vec<String>, String> {
        let variables = Variables::from_iter([(format!("{PREFIX}{name}"), "tcp://secret")]);
        let checked = variables.check_unknown();
        checked.map_err(|failure| failure.render(false).expect("a text"))
    }

    #[test]
    fn a_variable_that_resembles_a_setting_is_an_error() {
        for (name, advice) in [
            ("LISTN", "LAMINARMQ_LISTEN?"),
            ("listen", "LAMINARMQ_LISTEN?"),
            ("BAKUPS", "LAMINARMQ_BACKUP?"),
            ("CONFIGS", "LAMINARMQ_CONFIG?"),
            ("RETENTION", "LAMINARMQ_DEFAULT_RETENTION?"),
            ("LOG_RETENTION_HOURS", "LAMINARMQ_DEFAULT_RETENTION?"),
            ("INSYNC_REPLICAS", "LAMINARMQ_DEFAULT_MIN_INSYNC_REPLICAS?"),
            ("DIR", "LAMINARMQ_DATA_DIR?"),
            ("KEY", "LAMINARMQ_TLS_KEY or LAMINARMQ_OAUTH_KEY?"),
            ("RETENTION_DAYS", "lists the settings"),
            ("SECUR", "LAMINARMQ_SECURE"),
            ("TLS_CRT", "LAMINARMQ_TLS_CERT"),
            ("ENABLE_TLS", "unset it"),
            ("AUTH", "unset it"),
            ("REQUIRE_LOGINS", "unset it"),
            ("SECURTY_MODE", "unset it"),
        ] {
            let error = check(name).expect_err(name);
            assert!(error.contains(&format!("{PREFIX}{name}")), "{error}");
            assert!(
                error.contains(advice) && !error.contains("secret"),
                "{error}"
            );
        }
    }

    #[test]
    fn variables_of_services_commands_and_workers_pass() {
        let of_services = [
            "SERVICE_HOST",
            "PORT",
            "CLUSTER_PORT",
            "NODES_PORT_9094_TCP_ADDR",
        ];
        for name in OTHERS
            .split(' ')
            .chain(of_services)
            .chain(["LISTEN", "CONFIG"])
        {
            assert_eq!(check(name), Ok(Vec::new()), "{name}");
        }
    }

    #[test]
    fn a_wrong_prefix_is_an_error_only_for_a_critical_setting() {
        let passes = |name: &str| Variables::from_iter([(name, "1")]).check_unknown().is_ok();
        for name in [
            "laminarmq_secure",
            "LAMINAR_MQ_SECURE",
            "LAMINARQM_TLS_CERT",
            "LAMINAR_SECURITY",
            "LAMINARMQSECURE",
        ] {
            assert!(!passes(name), "{name}");
        }
        for name in [
            "SECURE",
            "LAMINAR_CONFIG",
            "LAMINAR_API_KEY",
            "laminarmq_password",
            "LAMINARMQ_TLS_SERVICE_HOST",
        ] {
            assert!(passes(name), "{name}");
        }
    }

    #[test]
    fn variables_of_a_linked_container_pass() {
        let link = [
            ("LAMINARMQ_NAME", "/a/laminarmq"),
            ("LAMINARMQ_ENV_LAMINARMQ_SECURE", "1"),
        ];
        assert!(Variables::from_iter(link).check_unknown().is_ok());
    }

    #[test]
    fn another_variable_gets_a_warning() {
        for name in ["ZEBRA", "VERSION", "IMAGE", "AUTO_UPDATE", "AUTHOR"] {
            let warning = format!("unknown environment variable {PREFIX}{name}; {LIST_HINT}");
            assert_eq!(check(name), Ok(vec![warning]));
        }
    }
}
