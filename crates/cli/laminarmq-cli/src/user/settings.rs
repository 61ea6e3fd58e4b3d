//! The settings with which a client library logs in, in its own syntax.

use clap::ValueEnum;
use laminarmq_query::quoting::java_property;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::shown;

pub(super) const MECHANISM: &str = "SCRAM-SHA-512";

/// kcat reads each line of its file into a buffer of 512 bytes.
const KCAT_LINE_BYTES_MAX: usize = 510;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Library {
    /// Properties for Kafka's client, its scripts, and --command-config
    #[value(aliases = ["kafka", "properties"])]
    Java,
    /// KEY=VALUE lines for librdkafka and its bindings
    #[value(aliases = ["rdkafka", "rust", "c", "dotnet"])]
    Librdkafka,
    /// A file for `kcat -F`
    #[value(alias = "kafkacat")]
    Kcat,
    /// confluent-kafka
    #[value(alias = "confluent-kafka")]
    Python,
    /// franz-go
    #[value(aliases = ["golang", "franz-go"])]
    Go,
    /// KafkaJS
    #[value(aliases = ["nodejs", "javascript", "js", "kafkajs"])]
    Node,
}

/// It has a password, and so no `Debug`.
pub(super) struct Settings<'a> {
    pub(super) brokers: Vec<String>,
    pub(super) has_tls: bool,
    /// `None`: the authorities of the system.
    pub(super) ca_file: Option<String>,
    pub(super) user: &'a str,
    pub(super) password: &'a str,
}

impl Settings<'_> {
    pub(super) fn protocol(&self) -> &'static str {
        if self.has_tls {
            "SASL_SSL"
        } else {
            "SASL_PLAINTEXT"
        }
    }

    /// Fails if the library has no way to read a value.
    pub(super) fn render(&self, library: Library) -> Result<String, Failure> {
        match library {
            Library::Java => Ok(self.java()),
            Library::Go => Ok(self.go()),
            Library::Node => Ok(self.node()),
            Library::Librdkafka | Library::Kcat | Library::Python => self.librdkafka(library),
        }
    }

    fn java(&self) -> String {
        let jaas = format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username={} password={};",
            jaas_text(self.user),
            jaas_text(self.password)
        );
        let mut pairs = self.common();
        pairs.push(("sasl.jaas.config", jaas));
        if let Some(path) = &self.ca_file {
            pairs.push(("ssl.truststore.type", "PEM".to_owned()));
            pairs.push(("ssl.truststore.location", path.clone()));
        }
        let lines = pairs
            .iter()
            .map(|(key, value)| format!("{key}={}\n", java_property(value)));
        lines.collect()
    }

    fn common(&self) -> Vec<(&'static str, String)> {
        vec![
            ("bootstrap.servers", self.brokers.join(",")),
            ("security.protocol", self.protocol().to_owned()),
            ("sasl.mechanism", MECHANISM.to_owned()),
        ]
    }

    fn librdkafka(&self, library: Library) -> Result<String, Failure> {
        let mut pairs = self.common();
        pairs.push(("sasl.username", self.user.to_owned()));
        pairs.push(("sasl.password", self.password.to_owned()));
        pairs.extend(self.ca_file.clone().map(|it| ("ssl.ca.location", it)));
        let mut lines = String::new();
        for (key, value) in &pairs {
            if let Some(why) = obstacle(library, key, value) {
                let what = format_args!("this client cannot read the setting {key}: {why}");
                return Err(Failure::usage(what).hint("nothing was changed; choose another value"));
            }
            lines += &match library {
                Library::Python => format!("    \"{key}\": {},\n", literal(value, library)),
                _ => format!("{key}={value}\n"),
            };
        }
        Ok(match library {
            Library::Python => {
                format!("# For confluent_kafka.Producer(config)\nconfig = {{\n{lines}}}\n")
            }
            _ => lines,
        })
    }

    fn broker_literals(&self, library: Library) -> String {
        let brokers: Vec<_> = self.brokers.iter().map(|it| literal(it, library)).collect();
        brokers.join(", ")
    }

    fn go(&self) -> String {
        let text = |it| literal(it, Library::Go);
        let (imports, roots, config) = match (&self.ca_file, self.has_tls) {
            (Some(path), _) => {
                let roots = format!(
                    "ca, err := os.ReadFile({})\nif err != nil {{\n\tpanic(err)\n}}\n\
                     roots := x509.NewCertPool()\nroots.AppendCertsFromPEM(ca)\n",
                    text(path)
                );
                (
                    "crypto/tls, crypto/x509, os, ",
                    roots,
                    Some("RootCAs: roots"),
                )
            }
            (None, true) => ("crypto/tls, ", String::new(), Some("")),
            (None, false) => ("", String::new(), None),
        };
        let tls = config.map(|it| format!("\tkgo.DialTLSConfig(&tls.Config{{{it}}}),\n"));
        format!(
            "// For kgo.NewClient(options...)\n\
             // Imports: {imports}github.com/twmb/franz-go/pkg/kgo, github.com/twmb/franz-go/pkg/sasl/scram\n\
             {roots}options := []kgo.Opt{{\n\tkgo.SeedBrokers({}),\n{}\
             \tkgo.SASL(scram.Auth{{User: {}, Pass: {}}}.AsSha512Mechanism()),\n}}\n",
            self.broker_literals(Library::Go),
            tls.unwrap_or_default(),
            text(self.user),
            text(self.password),
        )
    }

    fn node(&self) -> String {
        let text = |it| literal(it, Library::Node);
        let ssl = match &self.ca_file {
            Some(path) => format!(
                "{{ ca: [require(\"fs\").readFileSync({}, \"utf8\")] }}",
                text(path)
            ),
            None => self.has_tls.to_string(),
        };
        format!(
            "// For new Kafka(config) of KafkaJS\nconst config = {{\n  brokers: [{}],\n  ssl: {ssl},\n  \
             sasl: {{ mechanism: \"scram-sha-512\", username: {}, password: {} }},\n}};\n",
            self.broker_literals(Library::Node),
            text(self.user),
            text(self.password),
        )
    }
}

/// librdkafka trims the start of every value. Lines of `KEY=VALUE` have no escapes, and their ends are trimmed too.
fn obstacle(library: Library, key: &str, value: &str) -> Option<&'static str> {
    match library {
        _ if value.starts_with(char::is_whitespace) => Some("it starts with white space"),
        Library::Python => None,
        _ if value.ends_with(char::is_whitespace) => Some("it ends with white space"),
        _ if value.contains(shown::acts) => Some("it has a control character"),
        Library::Kcat if key.len() + 1 + value.len() > KCAT_LINE_BYTES_MAX => {
            Some("it is too long")
        }
        _ => None,
    }
}

/// A quoted text in a JAAS configuration, which has no escapes for Unicode.
fn jaas_text(text: &str) -> String {
    let text = text.replace('\\', r"\\").replace('"', "\\\"");
    format!("\"{}\"", text.replace('\n', r"\n").replace('\r', r"\r"))
}

/// A string literal in the language of the library.
fn literal(text: &str, library: Library) -> String {
    let escaped = text.chars().map(|c| match (c, u32::from(c)) {
        ('"' | '\\', _) => format!("\\{c}"),
        _ if !shown::acts(c) => c.to_string(),
        (_, code @ ..=0xffff) => format!("\\u{code:04x}"),
        (_, code) if library == Library::Node => format!("\\u{{{code:x}}}"),
        (_, code) => format!("\\U{code:08x}"),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(password: &str) -> Settings<'_> {
        Settings {
            brokers: vec!["a:1".to_owned(), "[::1]:2".to_owned()],
            has_tls: true,
            ca_file: Some("/srv/ca ä.pem".to_owned()),
            user: "a\"b",
            password,
        }
    }

    #[test]
    fn every_library_gets_its_own_quoting() {
        let password = "p\\\";'$#= ä😀";
        for (library, lines) in [
            (
                Library::Java,
                [
                    r#"username="a\\"b" password="p\\\\\\";'$#= \u00e4\ud83d\ude00";"#,
                    r"location=/srv/ca \u00e4.pem",
                ],
            ),
            (
                Library::Kcat,
                [
                    "\nsasl.password=p\\\";'$#= ä😀\n",
                    "bootstrap.servers=a:1,[::1]:2\n",
                ],
            ),
            (
                Library::Python,
                [
                    r#""sasl.password": "p\\\";'$#= ä😀","#,
                    r#""ssl.ca.location": "/srv/ca ä.pem","#,
                ],
            ),
            (
                Library::Go,
                [
                    r#"{User: "a\"b", Pass: "p\\\";'$#= ä😀"}"#,
                    r#"SeedBrokers("a:1", "[::1]:2")"#,
                ],
            ),
            (
                Library::Node,
                [
                    r#"username: "a\"b", password: "p\\\";'$#= ä😀" }"#,
                    r#"readFileSync("/srv/ca ä.pem""#,
                ],
            ),
        ] {
            let text = settings(password).render(library).unwrap();
            assert!(lines.iter().all(|it| text.contains(it)), "{text}");
        }
        assert_eq!(
            literal("\x1b\u{e0001}", Library::Go),
            r#""\u001b\U000e0001""#
        );
        assert_eq!(literal("\u{e0001}", Library::Node), r#""\u{e0001}""#);
    }

    #[test]
    fn a_value_that_a_library_would_change_is_rejected() {
        let long = "p".repeat(500);
        for (password, rejecting) in [
            (
                " p",
                &[Library::Librdkafka, Library::Kcat, Library::Python][..],
            ),
            ("p ", &[Library::Librdkafka, Library::Kcat]),
            ("p\x1bp", &[Library::Librdkafka, Library::Kcat]),
            (&long, &[Library::Kcat]),
        ] {
            for library in Library::value_variants() {
                let is_rejected = settings(password).render(*library).is_err();
                assert_eq!(
                    is_rejected,
                    rejecting.contains(library),
                    "{library:?} {password:?}"
                );
            }
        }
    }
}
