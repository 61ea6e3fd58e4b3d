//! The modules that a name in a log filter stands for. Released versions logged under other module paths, and filters keep using them.
//!
//! A filter matches the start of a path as text, so `laminarmq_broker` alone covers all crates of the broker.

const BROKER: &str = "laminarmq_broker";
const ENGINE: &str = "laminarmq_broker_engine";

/// Names below `laminarmq_broker::` without their layer, and the same with it.
const SHORT_NAMES: [(&str, &str); 28] = [
    ("broker", "startup::broker"),
    ("broker", "startup::running"),
    ("clock_checks", "tasks::clock_checks"),
    ("compaction", "tasks::compaction"),
    ("controller", "engine::controller"),
    ("data_dir", "disk::data_dir"),
    ("discovery", "startup::discovery"),
    ("failure", "base::failure"),
    ("features", "tasks::features"),
    ("flusher", "engine::flusher"),
    ("groups", "engine::groups"),
    ("handlers", "kafka::handlers"),
    ("handlers", "services::groups"),
    ("membership", "services::membership"),
    ("membership", "tasks::balancer"),
    ("net", "kafka::connections"),
    ("parallel", "base::parallel"),
    ("partitions", "services::partitions"),
    ("peer", "cluster::peer"),
    ("preferred_leaders", "tasks::preferred_leaders"),
    ("recover", "disk::recover"),
    ("retention", "tasks::retention"),
    ("routing", "base::routing"),
    ("runtime", "engine::shards"),
    ("scrub", "tasks::scrub"),
    ("sockets", "net"),
    ("space", "disk::space"),
    ("timekeeping", "disk::timekeeping"),
];

/// Names with a layer, and their modules after `laminarmq_broker_`.
const LAYER_NAMES: [(&str, &str); 35] = [
    ("base", "node::base"),
    ("cluster", "node::cluster"),
    ("config", "node::config"),
    ("disk", "node::disk"),
    ("metrics", "node::metrics"),
    ("net", "node::net"),
    ("disk::recover", "recover"),
    ("engine", "engine"),
    ("http", "http"),
    ("kafka", "kafka"),
    ("services", "services"),
    ("services::backup_state", "services::backup::state"),
    ("services::backups", "services::backup"),
    ("services::disk", "services::disks"),
    ("services::groups::shares", "services::queues::groups"),
    ("services::internal_topics", "services::topics::internal"),
    ("services::membership::control", "services::control"),
    ("services::restore", "services::reconciliation"),
    ("services::restores", "services::topic_restore"),
    ("services::shares", "services::queues::leaders"),
    ("tasks::backup", "services::backup::task"),
    ("tasks::balancer", "services::membership::balancer"),
    ("tasks::certificates", "services::security::certificates"),
    ("tasks::clock_checks", "services::clock_checks"),
    ("tasks::compaction", "services::compaction"),
    ("tasks::errands", "services::transactions::errands"),
    ("tasks::features", "services::membership::feature_levels"),
    ("tasks::free_space", "services::disks::free_space"),
    ("tasks::preferred_leaders", "services::leaders::task"),
    ("tasks::producers", "services::producers::task"),
    ("tasks::queues", "services::queues::tasks"),
    ("tasks::restores", "services::topic_restore::task"),
    ("tasks::retention", "services::retention"),
    ("tasks::scrub", "services::disks::scrub"),
    ("tasks::watchdog", "services::disks::watchdog"),
];

/// The modules that the level of a name applies to.
pub(super) fn modules_of(name: &str) -> Vec<String> {
    let mut modules = vec![name.to_owned()];
    modules.extend(in_core(name));
    if let Some(path) = below(BROKER, name).and_then(|path| path.strip_prefix("::")) {
        for with_layer in with_layers(path) {
            modules.extend(in_crates(&with_layer));
            modules.push(format!("{BROKER}::{with_layer}"));
        }
    }
    modules
}

/// The module of the core that makes the decisions for a module of the broker.
fn in_core(name: &str) -> Option<String> {
    let path = below(BROKER, name).or_else(|| below(ENGINE, name))?;
    let path = path
        .replace("::engine::", "::")
        .replace("::controller", "::metadata");
    Some(format!("laminarmq_core{path}"))
}

/// The path itself, and what it means if it is a short name.
fn with_layers(path: &str) -> impl Iterator<Item = String> {
    let expand = move |(short, with_layer)| Some(format!("{with_layer}{}", below(short, path)?));
    SHORT_NAMES
        .into_iter()
        .filter_map(expand)
        .chain([path.to_owned()])
}

/// The present modules of a path with a layer, and those of its submodules that have moved elsewhere.
fn in_crates(path: &str) -> Vec<String> {
    let translate = |(name, module)| Some(format!("{BROKER}_{module}{}", below(name, path)?));
    let mut modules: Vec<_> = LAYER_NAMES.into_iter().filter_map(translate).collect();
    for (name, module) in LAYER_NAMES {
        let module = format!("{BROKER}_{module}");
        // A level of its own would override that of a parent which the filter names too.
        let is_covered = modules
            .iter()
            .any(|parent| below(parent, &module).is_some());
        if below(path, name).is_some() && !is_covered {
            modules.push(module);
        }
    }
    modules
}

/// The rest of `path`, if that is the module `parent` or one within it.
fn below<'a>(parent: &str, path: &'a str) -> Option<&'a str> {
    let rest = path.strip_prefix(parent)?;
    (rest.is_empty() || rest.starts_with("::")).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_leads_to_a_module_that_exists() {
        let crates = laminarmq_testkit::workspace_root().join("crates/broker");
        for (name, module) in LAYER_NAMES {
            let (part, within) = module.split_once("::").unwrap_or((module, ""));
            let path = crates.join(format!(
                "laminarmq-broker-{part}/src/{}",
                within.replace("::", "/")
            ));
            assert!(
                path.is_dir() || path.with_extension("rs").is_file(),
                "{name}: {module}"
            );
        }
    }
}
