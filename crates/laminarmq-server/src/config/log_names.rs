//! The modules that a name in a log filter stands for. Released versions logged under other module paths, and filters keep using them.
//!
//! A filter matches the start of a path as text, so `laminarmq_broker` alone covers all crates whose names begin with that.

const CRATE_PREFIX: &str = "laminarmq_";
const BROKER: &str = "laminarmq_broker";
const CORE: &str = "laminarmq_core";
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

/// The modules of version 0.3.0 that log and have moved, and their present paths. Both follow `laminarmq_`.
const MOVED_MODULES: [(&str, &str); 19] = [
    ("core::cluster", "metadata::cluster"),
    ("core::groups", "coordinator::groups"),
    (
        "core::groups::coordinator::shares",
        "coordinator::queues::coordinator",
    ),
    ("core::groups::share::step", "coordinator::queues::step"),
    ("core::host::life_cycle", "coordinator::life_cycle"),
    ("core::queues::dispatcher", "shard::queues::dispatcher"),
    ("core::shard::partition", "shard::partition"),
    ("core::shard::partition::tier", "shard::tiering::partition"),
    ("core::shard::share_groups", "shard::queues::share_groups"),
    ("core::transactions", "coordinator::transactions"),
    (
        "broker_services::partitions::key_placement",
        "broker_services::queues::key_placement",
    ),
    ("backup::history::origins", "backup::tiering::origins"),
    ("backup::node::tier_damage", "backup::tiering::node::damage"),
    (
        "backup::node::tier_origins",
        "backup::tiering::node::origins",
    ),
    (
        "backup::node::tier_records",
        "backup::tiering::node::records",
    ),
    ("backup::node::tier_round", "backup::tiering::node::round"),
    ("backup::node::tier_space", "backup::tiering::node::space"),
    ("backup::node::tier_upload", "backup::tiering::node::upload"),
    ("replica::replica::tier_losses", "replica::tiering::losses"),
];

/// The crates that have taken the place of [`CORE`].
const CORE_PARTS: [&str; 3] = [
    "laminarmq_coordinator",
    "laminarmq_metadata",
    "laminarmq_shard",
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
    if modules.iter().any(|module| CORE.starts_with(module)) {
        modules.extend(CORE_PARTS.map(str::to_owned));
    }
    let moved = modules.iter().flat_map(|module| present_paths(module));
    // A level of its own would override that of a closer parent which the filter names too.
    let uncovered: Vec<_> = moved
        .filter(|path| !modules.iter().any(|parent| path.starts_with(parent)))
        .collect();
    modules.extend(uncovered);
    modules
}

/// Where the modules are that this name matched before they moved.
fn present_paths(name: &str) -> impl Iterator<Item = String> {
    MOVED_MODULES
        .into_iter()
        .filter_map(move |(former, present)| {
            let path = name.strip_prefix(CRATE_PREFIX)?;
            let rest = if former.starts_with(path) {
                ""
            } else {
                below(former, path)?
            };
            Some(format!("{CRATE_PREFIX}{present}{rest}"))
        })
}

/// The module that makes the decisions for a module of the broker, by its name in [`MOVED_MODULES`].
fn in_core(name: &str) -> Option<String> {
    let path = below(BROKER, name).or_else(|| below(ENGINE, name))?;
    Some(format!("{CORE}{}", path.replace("::engine::", "::")))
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

    /// `module` follows `laminarmq_`.
    fn exists(module: &str) -> bool {
        let (name, within) = module.split_once("::").unwrap_or((module, ""));
        let sources = format!("laminarmq-{}/src", name.replace('_', "-"));
        ["crates/broker", "crates/storage"].iter().any(|directory| {
            let root = laminarmq_testkit::workspace_root().join(directory);
            let path = root.join(&sources).join(within.replace("::", "/"));
            path.is_dir() || path.with_extension("rs").is_file()
        })
    }

    #[test]
    fn each_name_leads_to_a_module_that_exists() {
        for (name, module) in LAYER_NAMES {
            assert!(exists(&format!("broker_{module}")), "{name}: {module}");
        }
        for (name, module) in MOVED_MODULES {
            assert!(exists(module), "{name}: {module}");
        }
    }
}
