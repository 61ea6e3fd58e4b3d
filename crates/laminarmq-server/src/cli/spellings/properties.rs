//! Settings of Kafka clients that are given as `KEY=VALUE`: `-X` of kcat, `--producer-property` of Kafka's scripts.

use super::flags::Command;
use super::tables::{ISOLATION, OFFSET};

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

fn any(to: &mut Command, name: &str, value: &str) -> Result<(), String> {
    match name {
        // The last one is a setting of `rpk`.
        "bootstrap.servers" | "metadata.broker.list" | "brokers" => to.push(["-b", value]),
        "security.protocol" if value.eq_ignore_ascii_case("plaintext") => Ok(()),
        "security.protocol" => Err(format!(
            "laminarmq speaks neither TLS nor SASL, which `{value}` asks for"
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
