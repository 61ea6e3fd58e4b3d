//! The loggers that stand for modules in other crates.
//!
//! Clients can set the levels of a fixed list of loggers, `LOGGERS` of `laminarmq-metadata`. Their names are stored, so they stay when
//! modules move. Each of them that is not the start of its modules' paths has a row here.

/// Each logger, and its modules after `laminarmq_`.
const LOGGERS: [(&str, &[&str]); 8] = [
    // A filter matches the start of a path as text, so this name itself covers the crates `laminarmq_broker_*`.
    ("laminarmq_broker", &["coordinator", "metadata", "shard"]),
    (
        "laminarmq_broker::cluster",
        &["broker_node::cluster", "metadata::cluster"],
    ),
    (
        "laminarmq_broker::compaction",
        &["broker_services::compaction"],
    ),
    (
        "laminarmq_broker::controller",
        &["broker_engine::controller"],
    ),
    (
        "laminarmq_broker::groups",
        &[
            "broker_engine::coordinators::groups",
            "coordinator::groups",
            "coordinator::queues",
        ],
    ),
    (
        "laminarmq_broker::handlers",
        &[
            "broker_kafka::handlers",
            "broker_services::groups",
            "broker_services::queues::groups",
        ],
    ),
    (
        "laminarmq_broker::net",
        &["broker_kafka::connections", "broker_node::net"],
    ),
    ("laminarmq_broker::peer", &["broker_node::cluster::peer"]),
];

/// The modules that the level of a name applies to.
pub(super) fn modules_of(name: &str) -> Vec<String> {
    let mut modules = vec![name.to_owned()];
    if let Some((_, others)) = LOGGERS.iter().find(|(logger, _)| *logger == name) {
        modules.extend(others.iter().map(|module| format!("laminarmq_{module}")));
    }
    modules
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_logger_leads_to_modules_that_exist() {
        let root = laminarmq_testkit::workspace_root().join("crates/broker");
        for module in LOGGERS.into_iter().flat_map(|(_, modules)| modules) {
            let (name, within) = module.split_once("::").unwrap_or((module, ""));
            let sources = root.join(format!("laminarmq-{}/src", name.replace('_', "-")));
            let path = sources.join(within.replace("::", "/"));
            assert!(
                path.is_dir() || path.with_extension("rs").is_file(),
                "{module}"
            );
        }
    }
}
