//! The tables `[topics.NAME]` and `[queues.NAME]`.

use std::collections::BTreeMap;

use laminarmq_control::backup::EXPIRY_SUSPENDED;
use laminarmq_control::messages::is_internal;
use laminarmq_control::mirrors::GRANTS_TOPIC;
use laminarmq_control::queues::{NewQueue, configs};
use laminarmq_schema::Definition;
use laminarmq_text::failure::Failure;

use super::document::{Entry, Place};
use super::flags::Flags;
use super::schedules::{self, DeclaredSchedule, Schedules};
use crate::queues::create::SettingArgs;
use crate::schema::file as schema_file;
use crate::topic::typed_setting;
use crate::topic_config::Configs;
use crate::values::typed;

/// The keys for schemas, each with the end of the name of its subject.
pub(in crate::apply) const SCHEMAS: [(&str, &str); 2] =
    [("schema", "-value"), ("key-schema", "-key")];
const COUNTS: [&str; 2] = ["partitions", "replicas"];
/// The unit of their value selects the config.
pub(super) const SHORT_CONFIGS: [&str; 2] = ["retention", "local.retention"];

const ONLY_IN_QUEUES: &str = "only a queue has this key; declare it under [queues]";

/// State that the broker or an operational command sets.
const OPERATIONAL: [&str; 7] = [
    EXPIRY_SUSPENDED,
    "queue.former.names",
    configs::LEARNED_PARTITIONER,
    configs::PAUSED,
    configs::PAUSED_UNTIL,
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
];

pub(in crate::apply) fn is_operational(config: &str) -> bool {
    OPERATIONAL.contains(&config)
}

/// Whether files decide about a config. They leave alone what they cannot name, such as a config of a later version.
pub(in crate::apply) fn is_managed(config: &str) -> bool {
    !is_operational(config) && typed_setting::all_names().any(|name| name == config)
}

/// A topic or a queue, as all files together declare it.
#[derive(Debug)]
pub(in crate::apply) struct DeclaredTopic {
    /// Its last table.
    pub(in crate::apply) place: Place,
    pub(in crate::apply) partitions: Option<i32>,
    pub(in crate::apply) replicas: Option<i16>,
    /// In a queue, they include those that each queue has.
    pub(in crate::apply) configs: Configs,
    pub(in crate::apply) queue: Option<NewQueue>,
    /// By subject.
    pub(in crate::apply) schemas: BTreeMap<String, Definition>,
    pub(in crate::apply) schedules: BTreeMap<String, DeclaredSchedule>,
}

enum Setting {
    Partitions(i32),
    Replicas(i16),
    /// With the end of its subject.
    Schema(&'static str, Definition),
    Config(String),
    Flag(Vec<String>),
}

/// One key of a table.
struct Given {
    key: String,
    /// The same for all keys that mean the same: the name of the config, if it is one.
    meaning: String,
    setting: Setting,
}

struct Merged {
    place: Place,
    is_queue: bool,
    given: Vec<Given>,
}

#[derive(Default)]
pub(super) struct Topics {
    merged: BTreeMap<String, Merged>,
    flags: Flags<SettingArgs>,
    schedules: Schedules,
}

impl Topics {
    pub(super) fn add(&mut self, table: &Entry, is_queue: bool) -> Result<(), Failure> {
        let name = &table.key;
        if is_internal(name) || name == GRANTS_TOPIC {
            return Err(table.invalid("this topic belongs to the broker or to a mirror"));
        }
        let (table, schedules) = table.split_off(schedules::KEY)?;
        if let Some(schedules) = schedules {
            if !is_queue {
                return Err(schedules.invalid(ONLY_IN_QUEUES));
            }
            self.schedules.add(name, schedules)?;
        }
        if let Some(single) = table.table()?.iter().find(|entry| entry.key == "schedule") {
            return Err(single.unknown([schedules::KEY]));
        }
        let section = if is_queue { "queues" } else { "topics" };
        table.check_quotes(section, &[], |key| {
            self.keys(is_queue).any(|known| known == key)
        })?;
        let mut given = Vec::<Given>::new();
        for entry in table.leaves()? {
            let new = self.read(&entry, is_queue)?;
            if let Some(same) = given.iter().find(|other| other.meaning == new.meaning) {
                return Err(entry.invalid(format_args!("`{}` sets the same", same.key)));
            }
            given.push(new);
        }
        if let Some(earlier) = self.merged.remove(name) {
            if earlier.is_queue != is_queue {
                let why = format_args!("it cannot be a topic and a queue; see {}", earlier.place);
                return Err(table.invalid(why));
            }
            let mut kept = earlier.given;
            kept.retain(|old| {
                (given.iter()).all(|new| new.key != old.key && new.meaning != old.meaning)
            });
            given.append(&mut kept);
        }
        let merged = Merged {
            place: table.place,
            is_queue,
            given,
        };
        self.merged.insert(name.clone(), merged);
        Ok(())
    }

    fn keys(&self, is_queue: bool) -> impl Iterator<Item = &str> {
        let mut keys = Vec::<&str>::from_iter(COUNTS.into_iter().chain(SHORT_CONFIGS));
        keys.extend(SCHEMAS.map(|(key, _)| key));
        for name in typed_setting::all_names() {
            keys.push(name);
        }
        keys.extend(self.flags.names().filter(|_| is_queue));
        keys.into_iter()
    }

    fn read(&mut self, entry: &Entry, is_queue: bool) -> Result<Given, Failure> {
        let key = entry.name();
        let flag = self.flags.find(&key).map(|flag| flag.get_id().to_string());
        let (meaning, setting) = if key == "partitions" {
            (key.clone(), Setting::Partitions(count(entry)?))
        } else if key == "replicas" || key == "replication-factor" {
            ("replicas".to_owned(), Setting::Replicas(count(entry)?))
        } else if let Some((_, ending)) = SCHEMAS.into_iter().find(|(name, _)| *name == key) {
            (key.clone(), Setting::Schema(ending, schema(entry)?))
        } else if let Some(config) = flag {
            if !is_queue {
                return Err(entry.invalid(ONLY_IN_QUEUES));
            }
            (config, Setting::Flag(self.flags.arguments(entry)?))
        } else {
            let (name, value) = self.config(entry, is_queue)?;
            (name, Setting::Config(value))
        };
        Ok(Given {
            key,
            meaning,
            setting,
        })
    }

    fn config(&self, entry: &Entry, is_queue: bool) -> Result<(String, String), Failure> {
        let mut name = typed_setting::name_of(&entry.key);
        let dotted = entry.name().replace('-', ".");
        if SHORT_CONFIGS.contains(&dotted.as_str()) {
            name = dotted;
        } else if is_operational(&name) {
            return Err(
                entry.invalid("the broker or a command sets this state, and files leave it alone")
            );
        } else if name == configs::ENABLE {
            return Err(entry.invalid("a queue is declared under [queues], without this key"));
        } else if !is_managed(&name) {
            return Err(entry.unknown(self.keys(is_queue)));
        }
        let pair = format!("{name}={}", entry.texts()?.join(","));
        typed_setting::parse(&pair).map_err(|why| entry.place.error(why))
    }

    pub(super) fn finish(mut self) -> Result<BTreeMap<String, DeclaredTopic>, Failure> {
        let mut topics = BTreeMap::new();
        for (name, merged) in self.merged {
            let mut topic = DeclaredTopic {
                place: merged.place,
                partitions: None,
                replicas: None,
                configs: Configs::new(),
                queue: None,
                schemas: BTreeMap::new(),
                schedules: self.schedules.finish(&name)?,
            };
            let mut arguments = Vec::new();
            for given in merged.given {
                match given.setting {
                    Setting::Partitions(count) => topic.partitions = Some(count),
                    Setting::Replicas(count) => topic.replicas = Some(count),
                    Setting::Schema(ending, schema) => {
                        topic.schemas.insert(format!("{name}{ending}"), schema);
                    }
                    Setting::Config(value) => {
                        topic.configs.insert(given.meaning, value);
                    }
                    Setting::Flag(flag) => arguments.extend(flag),
                }
            }
            if merged.is_queue {
                let settings = self.flags.parse(&topic.place, &arguments)?;
                let queue = settings.queue(topic.partitions, topic.replicas, topic.configs);
                topic.configs = queue.topic_configs(&name);
                topic.queue = Some(queue);
            }
            topics.insert(name, topic);
        }
        Ok(topics)
    }
}

fn count<T: TryFrom<u64>>(entry: &Entry) -> Result<T, Failure> {
    let text = typed::clean(entry.text()?);
    let number = text.parse::<u64>().ok().filter(|number| *number > 0);
    let count = number.and_then(|number| T::try_from(number).ok());
    count.ok_or_else(|| entry.invalid(format_args!("`{text}` is not a valid number of them")))
}

fn schema(entry: &Entry) -> Result<Definition, Failure> {
    let path = entry.place.path(entry.text()?);
    let read = schema_file::read_valid(&path);
    read.map_err(|why| entry.invalid(format_args!("{}: {why}", path.display())))
}
