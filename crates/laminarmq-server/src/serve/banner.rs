//! The banner of a broker that is ready: its addresses, its data directory and example commands.

mod secured;

use std::io::{self, IsTerminal as _};
use std::net::{IpAddr, SocketAddr};

use laminarmq_broker::{BrokerConfig, FlushMode, ListenerConfig, Running};
use laminarmq_cli::backup::Location;
use laminarmq_cli::values::address::KAFKA_PORT;
use laminarmq_cli::values::quantity;
use laminarmq_query::quoting::shell_word;
use laminarmq_text::{development_build, output};
use serde_json::json;

use super::log_queue::{self, Kind};
use crate::commands;
use crate::config::{LogFormat, ServeSettings};
use secured::Secured;

/// The contents of the banner.
#[derive(Debug, Clone)]
struct Facts<'a> {
    /// The first address is used in the ready line and in the example commands.
    addresses: &'a [SocketAddr],
    /// The advertised addresses.
    advertised: Vec<String>,
    http: Option<SocketAddr>,
    has_console: bool,
    is_temporary: bool,
    data_dir: String,
    backup: Option<String>,
    cluster: &'a str,
    node: i32,
    flush: FlushMode,
    /// The path of this program as it was called, for commands that can be pasted.
    program: String,
    /// No profile or variable sends commands without `-b` to another cluster.
    is_default_selected: bool,
    security: Option<Secured>,
    build_notice: Option<&'a str>,
}

/// Prints the banner or one JSON line. Errors are ignored: stdout may be closed.
pub(super) fn print(settings: &ServeSettings, broker: &Running) {
    let data_dir = broker.data_dir();
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    let facts = Facts {
        addresses: broker.kafka_addrs(),
        advertised: advertised(&settings.broker),
        http: broker.http_addr(),
        is_temporary: settings.is_temporary,
        has_console: broker.has_http_api(),
        data_dir: data_dir.display().to_string(),
        backup: backup(&settings.broker),
        cluster: broker.cluster_id(),
        node: broker.node_id(),
        flush: settings.broker.default_flush,
        program: std::env::args().next().unwrap_or_default(),
        is_default_selected: laminarmq_cli::uses_default_address(),
        security: Secured::of(&settings.broker),
        build_notice: development_build::NOTICE,
    };
    let styled = output::styled(io::stdout().is_terminal());
    let text = match settings.log_format {
        LogFormat::Text => facts.text(styled),
        LogFormat::Json => facts.json(),
    };
    log_queue::write(Kind::Banner, text.into());
}

/// The addresses that clients receive, if they are configured. With several listeners, each has its name.
fn advertised(config: &BrokerConfig) -> Vec<String> {
    let address = |listener: ListenerConfig| {
        let address = listener.advertise?;
        Some(match listener.name.as_str() {
            "" => address.to_string(),
            name => format!("{name}://{address}"),
        })
    };
    config.listeners().into_iter().filter_map(address).collect()
}

fn backup(config: &BrokerConfig) -> Option<String> {
    let backup = &config.backup;
    let location: Location = backup.location.as_ref()?.parse().ok()?;
    let interval = quantity::exact_duration(backup.interval);
    let encryption = backup
        .key_file
        .as_ref()
        .map_or("not encrypted", |_| "encrypted");
    Some(format!("{location}, every {interval}, {encryption}"))
}

impl Facts<'_> {
    fn text(&self, styled: bool) -> String {
        let bold = |text: &str| output::bold(text, styled);
        let ack = match self.flush {
            FlushMode::Sync => "acknowledged when synced to disk",
            FlushMode::Os => "acknowledged in the page cache, lost on power failure",
        };
        let security = self.security.as_ref();
        let scheme = security.map_or("http", Secured::scheme);
        let command = |words: &str| bold(&format!("{} {words}{}", self.program(), self.brokers()));
        let files = security.map(|it| it.lines(&command)).unwrap_or_default();
        let next = security
            .map(|it| it.next_steps(&command))
            .unwrap_or_default();
        let http = match self.http {
            Some(http) if self.has_console => {
                format!("{scheme}://{http}/ (console, API, metrics, livez, readyz)")
            }
            Some(http) => format!("{scheme}://{http}/ (metrics, livez, readyz)"),
            None => String::from("off"),
        };
        let advertised = match &self.advertised[..] {
            [] => String::new(),
            all => format!("advertised {}\n  ", all.join(", ")),
        };
        let backup = self
            .backup
            .as_ref()
            .map(|it| format!("backup     {it}\n  "))
            .unwrap_or_default();
        let listening: Vec<_> = self.addresses.iter().map(SocketAddr::to_string).collect();
        let listening = listening.join(", ");
        let Self { cluster, node, .. } = self;
        let data = self.data();
        let ready = self.ready_line();
        let title = bold(&format!("laminarmq {}", commands::long_version()));
        let notice = self
            .build_notice
            .map(|notice| format!("{notice}\n"))
            .unwrap_or_default();
        let produce = bold(&self.produce());
        let consume = bold(&self.consume());
        format!(
            "{title}\n\
             {notice}\
             \n  \
             listening  {listening} (Kafka protocol)\n  \
             {advertised}\
             http       {http}\n  \
             data       {data}\n  \
             {backup}\
             cluster    {cluster}, node {node}\n  \
             records    {ack}\n\
             {files}\
             \n  \
             write      {produce}\n  \
             read       {consume}\n  \
             {next}\
             stop       Ctrl-C\n\
             \n\
             {ready}\n"
        )
    }

    fn data(&self) -> String {
        if self.is_temporary {
            format!("{} (deleted when the broker stops)", self.data_dir)
        } else {
            self.data_dir.clone()
        }
    }

    /// Scripts take the rest of the line after `kafka=` for the address, so only a temporary broker adds to it.
    fn ready_line(&self) -> String {
        match self.http.filter(|_| self.is_temporary) {
            Some(http) => format!("ready kafka={} http={http}", self.address()),
            None => format!("ready kafka={}", self.address()),
        }
    }

    fn json(&self) -> String {
        let mut object = json!({
            "ready": {
                "kafka": self.address().to_string(),
                "http": self.http.map(|http| http.to_string()),
            },
            "version": env!("CARGO_PKG_VERSION"),
            "commit": env!("LAMINARMQ_BUILD_COMMIT"),
            "data_dir": self.data_dir,
            "cluster_id": self.cluster,
            "node_id": self.node,
            "default_flush": self.flush.as_str(),
        });
        if let Some(security) = &self.security {
            object["security"] = security.json();
        }
        if let Some(notice) = self.build_notice {
            object["build_notice"] = notice.into();
        }
        format!("{object}\n")
    }

    fn address(&self) -> SocketAddr {
        self.addresses[0]
    }

    fn produce(&self) -> String {
        format!(
            "echo hello | {} produce greetings{}",
            self.program(),
            self.brokers()
        )
    }

    fn consume(&self) -> String {
        format!(
            "{} consume greetings -o start{}",
            self.program(),
            self.brokers()
        )
    }

    /// The shell command for this program: its path, if it was started by path.
    fn program(&self) -> String {
        if self.program.contains('/') {
            shell_word(&self.program)
        } else {
            String::from("laminarmq")
        }
    }

    /// The `-b` flag for this broker, unless commands find it without one.
    fn brokers(&self) -> String {
        let ip = match self.address().ip() {
            ip if !ip.is_unspecified() => ip,
            IpAddr::V4(_) => IpAddr::from([127, 0, 0, 1]),
            IpAddr::V6(_) => IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1]),
        };
        let address = SocketAddr::new(ip, self.address().port());
        if self.is_default_selected && address == SocketAddr::from(([127, 0, 0, 1], KAFKA_PORT)) {
            String::new()
        } else {
            format!(" -b {}", shell_word(address))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(address: &str, program: &str) -> Facts<'static> {
        let address = address.parse().expect("an address");
        Facts {
            addresses: Vec::leak(vec![address]),
            advertised: vec![String::from("internal://b:1")],
            has_console: false,
            is_temporary: false,
            http: Some(SocketAddr::from(([127, 0, 0, 1], 8080))),
            data_dir: String::from("/data"),
            backup: None,
            cluster: "c",
            node: 1,
            flush: FlushMode::Sync,
            program: program.to_owned(),
            is_default_selected: true,
            security: None,
            build_notice: None,
        }
    }

    #[test]
    fn the_commands_can_be_pasted() {
        let usual = facts("127.0.0.1:9092", "laminarmq");
        assert_eq!(usual.produce(), "echo hello | laminarmq produce greetings");
        assert_eq!(usual.consume(), "laminarmq consume greetings -o start");
        let built = facts("127.0.0.1:9093", "target/release/laminarmq");
        assert_eq!(
            built.consume(),
            "target/release/laminarmq consume greetings -o start -b 127.0.0.1:9093"
        );
        assert_eq!(facts("0.0.0.0:9092", "laminarmq").brokers(), "");
        assert_eq!(
            facts("[::]:9092", "laminarmq").brokers(),
            " -b '[::1]:9092'"
        );
        let with_profile = Facts {
            is_default_selected: false,
            ..usual
        };
        assert_eq!(with_profile.brokers(), " -b 127.0.0.1:9092");
    }

    #[test]
    fn the_last_line_is_for_programs() {
        let text = facts("127.0.0.1:9092", "laminarmq").text(false);
        assert_eq!(text.lines().last(), Some("ready kafka=127.0.0.1:9092"));
        assert!(text.contains("http://127.0.0.1:8080/"), "{text}");
        assert!(
            text.contains("\n  advertised internal://b:1\n  http"),
            "{text}"
        );
        let json = facts("127.0.0.1:9092", "laminarmq").json();
        let value: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
        assert_eq!(value["ready"]["kafka"], "127.0.0.1:9092");
        assert_eq!(value["ready"]["http"], "127.0.0.1:8080");
    }
}
