//! The example file and the table of `docs/reference/serve-flags.md`, both generated from the table of settings. Neither has a value
//! that depends on the machine.

use super::setting::{Kind, Setting};
use super::settings::SETTINGS;

/// Width of the comments in the example file.
const COLUMNS: usize = 100;

const HEADER: &str = "\
# Settings of `laminarmq serve`, each with its default. Remove the `#` before a setting to change it.
# `laminarmq serve` reads ./laminarmq.toml, or the file that --config names; `laminarmq config show`
# checks it. Flags and environment variables take precedence.
#
# Times have a unit (250ms, 30s, 10m, 12h, 7d), and so have sizes (512KiB, 64MiB, 4GiB).
";

/// Values for the settings that have no default, or one that depends on the machine.
const EXAMPLES: [(&str, &str); 40] = [
    ("http-api", "true"),
    ("http-hosts", "broker.example.com"),
    ("http-origins", "https://shop.example.com"),
    ("advertise", "broker.example.com:9092"),
    ("join", "10.0.0.1:9094"),
    ("offsets-retention", "7d"),
    ("cluster", "1@10.0.0.1:9094,2@10.0.0.2:9094,3@10.0.0.3:9094"),
    ("node-id", "1"),
    ("cluster-listen", "10.0.0.1:9094"),
    ("cluster-advertise", "node1.example.com:9094"),
    ("rack", "zone-a"),
    ("cluster-id", "production"),
    ("security", "sasl_ssl,internal=plaintext"),
    ("tls-cert", "/etc/laminarmq/certificate.pem"),
    ("tls-key", "/etc/laminarmq/key.pem"),
    ("tls-client-ca", "/etc/laminarmq/clients.pem"),
    ("certificate-names", "kafka.example.com"),
    ("certificate-lifetime", "30d"),
    ("admin-password-file", "/etc/laminarmq/admin.password"),
    ("oauth-jwks", "https://login.example.com/jwks"),
    ("oauth-issuer", "https://login.example.com"),
    ("oauth-audience", "laminarmq"),
    ("oauth-user-claim", "client_id"),
    ("oauth-ca", "/etc/laminarmq/provider.pem"),
    ("oauth-token-file", "/etc/laminarmq/provider.token"),
    ("oauth-cert", "/etc/laminarmq/client.pem"),
    ("oauth-key", "/etc/laminarmq/client.key"),
    ("apply", "base.toml"),
    ("audit-log", "/var/log/laminarmq/audit.log"),
    ("join-token-file", "/etc/laminarmq/join.token"),
    ("cluster-secret-file", "/etc/laminarmq/cluster.secret"),
    ("connections-per-address", "1000"),
    ("default-replication", "3"),
    ("backup", "s3://backups/laminarmq"),
    ("backup-key-file", "/etc/laminarmq/backup.key"),
    ("kafka-config", "/etc/kafka/server.properties"),
    (
        "topic-defaults",
        "compression.type=zstd,message.max.bytes=8388608",
    ),
    ("topic", "orders:3,payments"),
    ("shards", "4"),
    ("memory", "4GiB"),
];

/// A settings file in which every setting is a comment.
pub(crate) fn example_file() -> String {
    let mut file = String::from(HEADER);
    for setting in SETTINGS {
        file.push('\n');
        file.push_str(&comment(setting.help));
        let example = EXAMPLES.iter().find(|(name, _)| *name == setting.name);
        // Examples exclude each other (`join` and `cluster`), so they differ from the lines that can all be enabled.
        let line = match (setting.fixed_default(), example) {
            (Some(default), _) => format!("#{}\n", assignment(setting, &default)),
            (None, Some((_, value))) => format!("# Example: {}\n", assignment(setting, value)),
            (None, None) => panic!("`{}` has neither a default nor an example", setting.name),
        };
        file.push_str(&line);
    }
    file
}

fn assignment(setting: &Setting, value: &str) -> String {
    match setting.kind {
        Kind::Switch(_) | Kind::Count { .. } => format!("{} = {value}", setting.name),
        _ => format!("{} = {}", setting.name, toml::Value::from(value)),
    }
}

fn comment(text: &str) -> String {
    let mut lines = String::new();
    let mut line = String::from("#");
    for word in format!("{text}.").split_whitespace() {
        if line.len() + 1 + word.len() > COLUMNS {
            lines.push_str(&line);
            lines.push('\n');
            line.truncate(1);
        }
        line.push(' ');
        line.push_str(word);
    }
    lines + &line + "\n"
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::file::SettingsFile;
    use crate::config::kafka::table::{Row, TABLE};
    use crate::config::{Resolved, ServeFlags, ServeSettings};

    const UPDATE: &str = "UPDATE_DOCS";
    const TABLE_HEAD: &str = "| setting | default | meaning |\n|---|---|---|\n";

    fn table() -> String {
        let row = |setting: &Setting| {
            let Setting { name, help, .. } = setting;
            let default = match (setting.fixed_default(), help.split_once("; unset: ")) {
                (Some(text), _) => format!("`{text}`"),
                (None, Some((_, text))) => format!("unset: {text}"),
                (None, None) => String::from("unset"),
            };
            // The details after the first semicolon are left to `--help`.
            let meaning = help.split("; ").next().unwrap_or_default();
            format!("| `{name}` | {default} | {meaning}. |\n")
        };
        SETTINGS.iter().map(row).collect()
    }

    /// Compares a file of the repository with what `generate` makes of it.
    fn check(name: &str, generate: impl Fn(&str) -> String) {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../..")
            .join(name);
        let stored = std::fs::read_to_string(&path).expect(name);
        let generated = generate(&stored);
        if std::env::var_os(UPDATE).is_some() {
            return std::fs::write(&path, generated).expect(name);
        }
        assert!(
            stored == generated,
            "{name} is outdated; regenerate it with: {UPDATE}=1 cargo test --bin laminarmq reference"
        );
    }

    #[test]
    fn the_documents_match_the_table_of_settings() {
        check("docs/laminarmq.example.toml", |_| example_file());
        check("docs/reference/serve-flags.md", |page| {
            let (introduction, _) = page.split_once(TABLE_HEAD).expect("a table at the end");
            format!("{introduction}{TABLE_HEAD}{}", table())
        });
    }

    fn kafka_row(row: &Row) -> String {
        let names = row.names.replace(' ', "`, `");
        let harmless = Vec::from_iter(row.treatment.harmless_values());
        let exception = match harmless.join("` or `") {
            none if none.is_empty() => none,
            values => format!(", except `{values}`"),
        };
        format!(
            "| `{names}` | {}{exception} | {} |\n",
            row.treatment.word(),
            row.explanation()
        )
    }

    #[test]
    fn the_page_of_kafka_settings_matches_their_table() {
        let head = "| Kafka's setting | treatment | details |\n|---|---|---|\n";
        check("docs/reference/kafka-properties.md", |page| {
            let (introduction, _) = page.split_once(head).expect("a table at the end");
            format!(
                "{introduction}{head}{}",
                String::from_iter(TABLE.iter().map(kafka_row))
            )
        });
    }

    #[test]
    fn the_uncommented_file_gives_the_defaults_without_warnings() {
        let example = example_file();
        let enabled = example.lines().filter_map(|line| line.strip_prefix('#'));
        let enabled: Vec<_> = enabled
            .filter(|line| line.starts_with(char::is_alphabetic))
            .collect();
        assert_eq!(enabled.len() + EXAMPLES.len(), SETTINGS.len());
        let file = SettingsFile::parse(Path::new("x.toml"), &enabled.join("\n")).expect("TOML");
        let load = |file| {
            Resolved::from_layers(&ServeFlags::default(), &Default::default(), file).expect("valid")
        };
        let (loaded, defaults) = (load(Some(&file)), load(None));
        assert_eq!(loaded.warnings, [""; 0]);
        for setting in SETTINGS {
            assert_eq!(
                setting.text(&loaded.settings),
                setting.text(&defaults.settings)
            );
        }
    }

    #[test]
    fn every_example_is_a_valid_value() {
        for (name, value) in EXAMPLES {
            let setting = SETTINGS
                .iter()
                .find(|setting| setting.name == name)
                .expect(name);
            let file = SettingsFile::parse(Path::new("x.toml"), &assignment(setting, value));
            let text = file.expect(name).text(name).expect(name).expect(name);
            let mut settings = ServeSettings::default();
            assert_eq!(setting.store(&mut settings, &text), Ok(()));
            assert_eq!(setting.text(&settings).as_deref(), Some(value));
        }
    }
}
