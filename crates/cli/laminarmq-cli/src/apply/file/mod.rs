//! Reads the files that declare a cluster, and merges them. It asks no broker.

pub(super) mod access;
mod document;
pub(super) mod flags;
pub(super) mod json_schema;
pub(super) mod schedules;
pub(super) mod topics;

use std::collections::BTreeMap;
use std::path::PathBuf;

use laminarmq_text::failure::Failure;

use self::access::Access;
use self::topics::{DeclaredTopic, Topics};

const SECTIONS: [&str; 5] = ["topics", "queues", "users", "acls", "quotas"];

#[derive(Debug)]
pub(super) struct Declared {
    /// With the queues.
    pub(super) topics: BTreeMap<String, DeclaredTopic>,
    pub(super) access: Access,
    /// A file in a subdirectory of a given directory, which was not read.
    pub(super) unread: Option<PathBuf>,
}

impl Declared {
    /// Later files override earlier ones, key by key.
    pub(super) fn read(paths: &[PathBuf]) -> Result<Self, Failure> {
        let mut topics = Topics::default();
        let mut access = Access::default();
        let files = document::files(paths)?;
        for file in &files {
            for section in document::read(file)? {
                match section.name().as_str() {
                    name @ ("topics" | "queues") => {
                        for table in section.table()? {
                            topics.add(table, name == "queues")?;
                        }
                    }
                    "users" => {
                        for table in section.table()? {
                            access.add_user(table)?;
                        }
                    }
                    "acls" => access.add_acls(section.tables()?)?,
                    "quotas" => access.add_quotas(section.tables()?)?,
                    _ => return Err(section.unknown(SECTIONS)),
                }
            }
        }
        let topics = topics.finish()?;
        Ok(Self {
            topics,
            access,
            unread: document::unread_file(paths, &files),
        })
    }

    pub(super) fn has_schemas(&self) -> bool {
        self.topics.values().any(|topic| !topic.schemas.is_empty())
    }
}
