//! Nodes plan changes on states of different ages. Their appends arrive late, twice or never, and checkpoints trim the log.

use super::*;
use crate::{Definition, Reference, SchemaId};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::{BTreeMap, VecDeque};

const SUBJECTS: [&str; 3] = ["a", "b", "c"];

struct Node {
    catalog: Catalog,
    follower: Follower,
}

impl Node {
    fn new() -> Self {
        Self {
            catalog: Catalog::new(1 << 30),
            follower: Follower::default(),
        }
    }

    fn read(&mut self, log: &[Vec<u8>], start: i64, entries: usize) {
        for _ in 0..entries {
            if self.follower.position() < start {
                self.follower.restart(&mut self.catalog.write(), start);
            }
            let at = self.follower.position();
            let Some(entry) = log.get(usize::try_from(at).unwrap()) else {
                return;
            };
            self.follower
                .feed(&mut self.catalog.write(), at, entry)
                .unwrap();
        }
    }
}

/// A reader of an enum needs all symbols of the writer, so a schema is backward compatible with those of no higher size.
fn registration(subject: &str, size: usize, variant: usize) -> Registration {
    let symbols = Vec::from_iter((0..=size).map(|it| format!("S{it}")));
    let text = serde_json::json!({ "type": "enum", "name": "E", "doc": variant.to_string(), "symbols": symbols }).to_string();
    Registration {
        subject: subject.to_owned(),
        definition: Definition {
            text,
            ..Definition::default()
        },
        ..Registration::default()
    }
}

fn command(plan: Result<Plan, Error>, cluster: &str) -> Option<Vec<u8>> {
    let Ok(Plan::Append { seen, change }) = plan else {
        return None;
    };
    Some(
        Entry::Command(Command {
            token: 0,
            seen,
            cluster: cluster.to_owned(),
            change,
        })
        .encode(),
    )
}

fn random_plan(catalog: &Catalog, random: &mut ChaCha8Rng) -> Result<Plan, Error> {
    let subject = SUBJECTS[random.random_range(0..3)];
    let deletion = if random.random() {
        Deletion::Soft
    } else {
        Deletion::Permanent
    };
    let mut request = registration(
        subject,
        random.random_range(0..5),
        random.random_range(0..3),
    );
    match random.random_range(0..10) {
        0..3 => return catalog.read().plan_deletion(subject, None, deletion),
        3 => {
            return catalog.read().plan_deletion(
                subject,
                Some(Which::Number(random.random_range(1..4))),
                deletion,
            );
        }
        4 => {
            request.definition.references = vec![Reference {
                name: "r".to_owned(),
                subject: SUBJECTS[random.random_range(0..3)].to_owned(),
                version: -1,
            }];
        }
        5 => {
            let metadata = serde_json::json!({ "properties": { "owner": "billing" } });
            let extended = ExtendedSettings {
                default_metadata: random.random::<bool>().then(|| metadata.into()),
                ..ExtendedSettings::default()
            };
            let settings = Settings::default().with_extended(extended);
            return catalog
                .read()
                .plan_settings(Some(subject), settings, usize::MAX);
        }
        _ => {}
    }
    catalog.plan_registration(&request)
}

/// Uses only the queries that clients have.
fn check(registry: &Registry, ids: &mut BTreeMap<u32, Definition>, seed: u64) {
    let mut present = BTreeMap::new();
    for subject in SUBJECTS {
        let mut sizes = Vec::new();
        for version in registry
            .versions(subject, Deleted::Include)
            .unwrap_or_default()
        {
            let definition = &registry
                .schema(SchemaId::Number(version.id))
                .unwrap()
                .definition;
            assert_eq!(
                *ids.entry(version.id)
                    .or_insert_with(|| Definition::clone(definition)),
                **definition,
                "seed {seed}: an id has two schemas"
            );
            let other = present.insert(format!("{definition:?}"), version.id);
            assert!(
                other.is_none_or(|it| it == version.id),
                "seed {seed}: a schema has two ids"
            );
            assert!(
                registry.source(definition.clone()).is_ok(),
                "seed {seed}: a reference is lost"
            );
            sizes.extend((!version.is_deleted).then(|| definition.text.matches("\"S").count()));
        }
        assert!(
            sizes.is_sorted(),
            "seed {seed}: {subject} has incompatible versions"
        );
    }
}

/// Returns the numbers of ids and of trims.
fn simulate(seed: u64) -> (usize, usize) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut nodes = [Node::new(), Node::new(), Node::new()];
    let mut whole = Node::new();
    let mut log = Vec::new();
    let mut start = 0;
    let mut ids = BTreeMap::new();
    let mut trims = 0;
    // The entries that each writer has left, and where it trims afterwards.
    let mut writers = Vec::<(VecDeque<Vec<u8>>, i64)>::new();
    for step in 0..600 {
        let node = &mut nodes[random.random_range(0..3)];
        match random.random_range(0..100) {
            0 => *node = Node::new(),
            1 => {
                let checkpoint = Checkpoint::of(&node.catalog.read(), step);
                writers.push((
                    checkpoint.entries.iter().map(Entry::encode).collect(),
                    checkpoint.at,
                ));
            }
            2..25 => node.read(&log, start, random.random_range(0..100)),
            25..50 => writers.extend(
                command(random_plan(&node.catalog, &mut random), "one").map(|it| ([it].into(), 0)),
            ),
            _ if writers.is_empty() => {}
            _ => {
                let at = random.random_range(0..writers.len());
                let fault = random.random_range(0..40);
                let (entries, trim) = &mut writers[at];
                log.extend(if fault == 0 {
                    None
                } else if fault < 5 {
                    entries.front().cloned()
                } else {
                    entries.pop_front()
                });
                if entries.is_empty() && *trim > start {
                    (start, trims) = (*trim, trims + 1);
                }
                if entries.is_empty() || fault == 0 {
                    writers.swap_remove(at);
                }
                whole.read(&log, 0, 1);
                check(&whole.catalog.read(), &mut ids, seed);
            }
        }
    }
    for node in &mut nodes {
        node.read(&log, start, usize::MAX);
        assert_eq!(
            *node.catalog.read(),
            *whole.catalog.read(),
            "seed {seed}: the states differ"
        );
    }
    (ids.len(), trims)
}

#[test]
fn nodes_agree_and_keep_ids_references_and_compatibility() {
    let seeds = std::env::var("LAMINARMQ_SEED").map_or(
        0..if std::env::var_os("LAMINARMQ_LONG").is_some() {
            2000
        } else {
            60
        },
        |it| it.parse().map(|it| it..it + 1).unwrap(),
    );
    let is_replay = seeds.end - seeds.start == 1;
    let (ids, trims) = seeds
        .map(simulate)
        .fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
    // A single seed need not have both.
    assert!(is_replay || (ids > 0 && trims > 0));
}

/// Returns the id.
fn register(node: &mut Node, log: &mut Vec<Vec<u8>>, request: &Registration, cluster: &str) -> u32 {
    log.extend(command(node.catalog.plan_registration(request), cluster));
    node.read(log, 0, usize::MAX);
    node.catalog.look_up(request, Deleted::Hide).unwrap().id
}

#[test]
fn a_recovered_cluster_skips_the_ids_of_its_lost_entries() {
    let mut old = Node::new();
    let mut log = Vec::new();
    let assigned =
        [0, 1, 2].map(|it| register(&mut old, &mut log, &registration("a", it, 0), "old"));
    log.truncate(1);
    let mut new = Node::new();
    new.read(&log, 0, usize::MAX);
    let later = [3, 4].map(|it| register(&mut new, &mut log, &registration("a", it, 0), "new"));
    assert_eq!((assigned, later), ([1, 2, 3], [100_002, 100_003]));
}

#[test]
fn two_restores_of_one_backup_assign_different_ids() {
    let id_after = |skips: Vec<Command>| {
        let mut node = Node::new();
        let mut log = Vec::new();
        register(&mut node, &mut log, &registration("a", 0, 0), "same");
        log.extend(skips.into_iter().map(|it| Entry::Command(it).encode()));
        node.read(&log, 0, usize::MAX);
        register(&mut node, &mut log, &registration("a", 1, 0), "same")
    };
    let times = [5_000, 6_000];
    assert_eq!(
        times.map(|ms| id_after(vec![Command::skip_ids("same", ms)])),
        [100_502, 100_602]
    );
    // Logs below feature level 13 have stale commands of other clusters instead. Each counts as a recovery.
    let stale = |number| Command {
        token: 0,
        seen: i64::MIN,
        cluster: format!("same/{number}"),
        change: Change::Configure {
            subject: None,
            settings: Settings::default(),
        },
    };
    assert_eq!(id_after((0..6).map(stale).collect()), 700_002);
    assert!(id_after(vec![Command::skip_ids("same", 99_000_000); 1000]) < 1 << 31);
}
