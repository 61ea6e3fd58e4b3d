//! Settings of Kafka clients that are given as `KEY=VALUE`: `-X` of kcat, `--producer-property` of Kafka's scripts.

use std::path::Path;

use super::flags::Command;
use super::tables::{ISOLATION, OFFSET};
use crate::login::Properties;

/// The beginnings of names that only tune a client, or name it.
const TUNING: [&str; 14] = [
    "api.version.",
    "broker.version.",
    "client.",
    "debug",
    "enable.auto.",
    "enable.partition.eof",
    "fetch.",
    "isolation.level",
    "log_level",
    "max.partition.fetch.",
    "max.poll.",
    "request.timeout.",
    "session.timeout.",
    "socket.",
];

/// A setting of a consumer.
pub(super) fn consumer(to: &mut Command, text: &str) -> Result<(), String> {
    let (name, value) = split(text)?;
    match name {
        "auto.offset.reset" => {
            let place = match value {
                "earliest" | "smallest" | "beginning" => "start",
                "latest" | "largest" | "end" => "end",
                _ => return Err(format!("`{value}` is neither earliest nor latest")),
            };
            to.unless_given(OFFSET, &["-o", place]);
            Ok(())
        }
        "isolation.level" => {
            to.unless_given(ISOLATION, &["--isolation-level", value]);
            Ok(())
        }
        "enable.auto.commit" => {
            to.never_commits = value.eq_ignore_ascii_case("false");
            Ok(())
        }
        "group.id" => to.push(["-g", value]),
        _ => any(to, name, value),
    }
}

/// A setting of a producer.
pub(super) fn producer(to: &mut Command, text: &str) -> Result<(), String> {
    let (name, value) = split(text)?;
    match name {
        "acks" | "request.required.acks" => to.push(["--acks", value]),
        "compression.type" | "compression.codec" => to.push(["-z", value]),
        "linger.ms" | "queue.buffering.max.ms" => to.push(["--linger", &format!("{value}ms")]),
        "batch.size" => to.push(["--batch-bytes", value]),
        // Every producer is idempotent if its acks allow it.
        "enable.idempotence" | "retries" | "delivery.timeout.ms" | "message.timeout.ms" => Ok(()),
        _ => any(to, name, value),
    }
}

/// A setting of Kafka's performance test.
pub(super) fn bench(to: &mut Command, text: &str) -> Result<(), String> {
    match split(text)? {
        ("acks", value) => to.push(["--acks", value]),
        (name, value) => any(to, name, value),
    }
}

/// A setting of an administrative client.
pub(super) fn admin(to: &mut Command, text: &str) -> Result<(), String> {
    let (name, value) = split(text)?;
    any(to, name, value)
}

/// Takes from the file of Kafka's console consumer or producer what changes their result, unless a flag sets it. Reading
/// the file for the login reports its errors; a pipe is left to that.
pub(super) fn of_file(to: &mut Command, first: &str) -> Result<(), String> {
    let flags = ["--command-config", "--consumer.config", "--producer.config"];
    let path = flags
        .into_iter()
        .find_map(|flag| to.value(flag))
        .map(Path::new);
    let Some(Ok(file)) = path.filter(|it| it.is_file()).map(Properties::read) else {
        return Ok(());
    };
    let keys: &[(&str, &[&str])] = match first {
        "consume" => &[
            ("group.id", &["-g", "--group"]),
            ("auto.offset.reset", OFFSET),
            ("isolation.level", ISOLATION),
            ("enable.auto.commit", &[]),
        ],
        "produce" => &[
            ("acks", &["--acks"]),
            ("compression.type", &["-z", "--compression"]),
        ],
        _ => &[],
    };
    let add = if first == "consume" {
        consumer
    } else {
        producer
    };
    for (key, flags) in keys {
        if let Some(value) = file.get(key).filter(|it| !it.is_empty() && !to.has(flags)) {
            add(to, &format!("{key}={value}"))?;
        }
    }
    Ok(())
}

fn any(to: &mut Command, name: &str, value: &str) -> Result<(), String> {
    match name {
        // The last one is a setting of `rpk`.
        "bootstrap.servers" | "metadata.broker.list" | "brokers" => to.push(["-b", value]),
        "security.protocol" => to.push(["--security", value]),
        "sasl.mechanism" | "sasl.mechanisms" => to.push(["--sasl-mechanism", value]),
        "sasl.username" | "user" => to.push(["--user", value]),
        "ssl.ca.location" if value == "probe" => to.push(["--tls"]),
        "ssl.ca.location" | "ssl.truststore.location" | "tls.ca" => to.push(["--tls-ca", value]),
        "ssl.certificate.location" | "ssl.keystore.location" | "tls.cert" => {
            to.push(["--tls-cert", value])
        }
        "ssl.key.location" | "tls.key" => to.push(["--tls-key", value]),
        "tls.enabled" if value.eq_ignore_ascii_case("true") => to.push(["--tls"]),
        "tls.enabled" | "ssl.truststore.type" | "ssl.keystore.type" => Ok(()),
        "ssl.endpoint.identification.algorithm" if value.eq_ignore_ascii_case("https") => Ok(()),
        "ssl.endpoint.identification.algorithm" => Err(format!(
            "`{name}` works only in the file of --command-config"
        )),
        _ if TUNING.iter().any(|start| name.starts_with(start)) => Ok(()),
        _ => Err(format!("laminarmq has no setting `{name}`; leave it out")),
    }
}

fn split(text: &str) -> Result<(&str, &str), String> {
    let (name, value) = text
        .split_once('=')
        .ok_or_else(|| format!("`{text}` is not KEY=VALUE"))?;
    let name = name.trim();
    Ok((name.strip_prefix("topic.").unwrap_or(name), value.trim()))
}
