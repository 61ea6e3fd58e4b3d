//! The JSON Schema of the file, for editors. It has the usual spelling of each key, and leaves the values to `apply`.

use clap::{ArgAction, Args};
use laminarmq_control::queues::configs::ENABLE;
use serde_json::{Map, Value, json};

use super::access::{DENY_KEY, PASSWORD_KEYS, ROLES};
use super::flags::Flags;
use super::schedules;
use super::topics::{SCHEMAS, SHORT_CONFIGS, is_managed};
use crate::acl::selection::SelectionArgs;
use crate::queues::create::SettingArgs;
use crate::queues::schedules::spec::SpecArgs;
use crate::quota::LIMITS;
use crate::quota::entity::EntityArgs;
use crate::topic::typed_setting;

type Keys = Map<String, Value>;

pub(in crate::apply) fn schema() -> Value {
    let mut queue = topic_keys();
    queue.extend(keys_of::<SettingArgs>());
    let mut acl = keys_of::<SelectionArgs>();
    acl.insert(DENY_KEY.to_owned(), json!({ "type": "boolean" }));
    let mut quota = keys_of::<EntityArgs>();
    quota.extend(limit_keys());
    let by_name = |keys| json!({ "type": "object", "additionalProperties": table(keys) });
    queue.insert(schedules::KEY.to_owned(), by_name(keys_of::<SpecArgs>()));
    let listed = |keys| json!({ "type": "array", "items": table(keys) });
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "The file of `laminarmq apply`",
        "type": "object",
        "additionalProperties": false,
        "properties": {
            "topics": by_name(topic_keys()),
            "queues": by_name(queue),
            "users": by_name(user_keys()),
            "acls": listed(acl),
            "quotas": listed(quota),
        },
    })
}

fn table(keys: Keys) -> Value {
    let mut table = json!({ "type": "object", "additionalProperties": false });
    table["properties"] = Value::Object(keys);
    table
}

fn names() -> Value {
    json!({ "type": ["array", "string"], "items": { "type": "string" } })
}

fn keys_of<T: Args>() -> Keys {
    let mut keys = Keys::new();
    for (name, flag) in Flags::<T>::default().all() {
        let mut value = match flag.get_action() {
            ArgAction::SetTrue => json!({ "type": "boolean" }),
            ArgAction::Append => names(),
            _ => json!({ "type": ["string", "integer"] }),
        };
        value["description"] = json!(flag.get_help().map(ToString::to_string).unwrap_or_default());
        keys.insert(name.to_owned(), value);
    }
    keys
}

fn topic_keys() -> Keys {
    let mut keys = Keys::new();
    let configs = typed_setting::all_names().filter(|name| is_managed(name) && *name != ENABLE);
    for name in configs.chain(SHORT_CONFIGS) {
        add_config(&mut keys, name);
    }
    for name in ["partitions", "replicas"] {
        keys.insert(
            name.to_owned(),
            json!({ "type": ["integer", "string"], "minimum": 1 }),
        );
    }
    for (name, _) in SCHEMAS {
        add_config(&mut keys, name);
        keys[name]["description"] = json!("File with the schema, relative to this file");
    }
    keys
}

/// Each dot is either within quotes, or starts a table.
fn add_config(keys: &mut Keys, name: &str) {
    let any = || json!({ "additionalProperties": false, "properties": {} });
    keys.entry(name).or_insert_with(any);
    if let Some((first, rest)) = name.split_once('.') {
        let outer = keys.entry(first).or_insert_with(any);
        let inner = outer["properties"].as_object_mut();
        add_config(inner.expect("each config has properties"), rest);
    }
}

fn limit_keys() -> Keys {
    let key = |flag: &str| (flag.to_owned(), json!({ "type": ["string", "number"] }));
    LIMITS.into_iter().map(|limit| key(limit.flag)).collect()
}

fn user_keys() -> Keys {
    let mut keys = Keys::from_iter(ROLES.map(|role| (role.key.to_owned(), names())));
    keys.extend(PASSWORD_KEYS.map(|key| (key.to_owned(), json!({ "type": "string" }))));
    keys.insert("quota".to_owned(), table(limit_keys()));
    keys
}
