//! Incremental changes of configs (IncrementalAlterConfigs), which keep all other configs.

use super::table::find;
use super::{
    Resource, Setting, SettingError, TopicDefaults, TopicSettings, ValueType, check_count,
    check_length,
};
use std::collections::{BTreeMap, BTreeSet};

/// A change of one config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edit {
    pub name: String,
    pub operation: Operation,
    pub value: Option<String>,
}

/// The operations of IncrementalAlterConfigs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Sets the value.
    Set,
    /// Resets the config to its default.
    Reset,
    /// Adds values to a list.
    Append,
    /// Removes values from a list.
    Subtract,
}

/// Returns the configs of a topic after some edits. The result is not validated yet.
pub fn edit_pairs(
    pairs: &BTreeMap<String, String>,
    edits: Vec<Edit>,
) -> Result<BTreeMap<String, String>, SettingError> {
    edit_all(pairs, edits, &|name| {
        find(name).ok_or_else(|| SettingError::Unknown(name.to_owned()))
    })
}

/// The same for other resources.
pub fn edit_dynamic(
    resource: &Resource,
    pairs: &BTreeMap<String, String>,
    edits: Vec<Edit>,
) -> Result<BTreeMap<String, String>, SettingError> {
    edit_all(pairs, edits, &|name| resource.find(name))
}

type Lookup<'a> = &'a dyn Fn(&str) -> Result<&'static Setting, SettingError>;

fn edit_all(
    pairs: &BTreeMap<String, String>,
    edits: Vec<Edit>,
    lookup: Lookup<'_>,
) -> Result<BTreeMap<String, String>, SettingError> {
    check_count(edits.len())?;
    let mut pairs = pairs.clone();
    let mut seen = BTreeSet::new();
    for edit in edits {
        if !seen.insert(edit.name.clone()) {
            return Err(SettingError::Twice(edit.name));
        }
        apply(&mut pairs, edit, lookup)?;
    }
    Ok(pairs)
}

fn apply(
    pairs: &mut BTreeMap<String, String>,
    edit: Edit,
    lookup: Lookup<'_>,
) -> Result<(), SettingError> {
    let Edit {
        name,
        operation,
        value,
    } = edit;
    if operation == Operation::Reset {
        // Tools reset configs that this broker does not know, because another cluster has them.
        pairs.remove(&name);
        return Ok(());
    }
    let setting = lookup(&name)?;
    let Some(value) = value else {
        return Err(SettingError::NoValue { name });
    };
    check_length(&name, &value)?;
    let value = value.trim();
    if operation == Operation::Set {
        pairs.insert(name, value.to_owned());
        return Ok(());
    }
    if setting.value_type != ValueType::List {
        return Err(SettingError::NotAList { name });
    }
    let default = setting.value(&TopicSettings::of_defaults(TopicDefaults::default()), None);
    let before = pairs.get(&name).unwrap_or(&default);
    let mut words = split(before);
    let given = split(value);
    let named: BTreeSet<_> = given.iter().collect();
    words.retain(|word| !named.contains(word));
    if operation == Operation::Append {
        words.extend(given);
    }
    let list = words.join(",");
    check_length(&name, &list)?;
    pairs.insert(name, list);
    Ok(())
}

fn split(list: &str) -> Vec<&str> {
    let words = list.split(',').map(str::trim);
    words.filter(|word| !word.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edit(name: &str, operation: Operation, value: Option<&str>) -> Edit {
        Edit {
            name: name.to_owned(),
            operation,
            value: value.map(str::to_owned),
        }
    }

    fn after(edits: Vec<Edit>) -> Result<Vec<(String, String)>, SettingError> {
        let pairs = [("flush", "os"), ("segment.bytes", "5000")];
        let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Ok(edit_pairs(&BTreeMap::from(pairs), edits)?
            .into_iter()
            .collect())
    }

    fn pairs(list: &[(&str, &str)]) -> Result<Vec<(String, String)>, SettingError> {
        let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        Ok(list.iter().map(own).collect())
    }

    #[test]
    fn edit_keeps_other_configs() {
        let edits = vec![
            edit("segment.bytes", Operation::Reset, None),
            edit("max.message.bytes", Operation::Set, Some(" 2000 ")),
        ];
        assert_eq!(
            after(edits),
            pairs(&[("flush", "os"), ("max.message.bytes", "2000")])
        );
        // A config that was never set can be reset, with or without a value, also one of another cluster.
        let edits = vec![
            edit("cleanup.policy", Operation::Reset, Some("delete")),
            edit("no.such.config", Operation::Reset, None),
        ];
        assert_eq!(
            after(edits),
            pairs(&[("flush", "os"), ("segment.bytes", "5000")])
        );
    }

    #[test]
    fn list_values_can_be_appended_and_subtracted() {
        let append = |words| vec![edit("cleanup.policy", Operation::Append, Some(words))];
        let policy = |edits| {
            let after = after(edits).unwrap();
            after
                .into_iter()
                .find(|(name, _)| name == "cleanup.policy")
                .unwrap()
                .1
        };
        assert_eq!(policy(append("delete")), "delete");
        assert_eq!(policy(append("compact, delete")), "compact,delete");
        let subtract = |words| vec![edit("cleanup.policy", Operation::Subtract, Some(words))];
        assert_eq!(policy(subtract("delete")), "");
        assert_eq!(policy(subtract("compact")), "delete");
    }

    #[test]
    fn list_cannot_grow_beyond_the_limit() {
        let name = "leader.replication.throttled.replicas";
        let append = |pairs, node: u32| {
            let list: Vec<_> = (0..1500)
                .map(|partition| format!("{partition}:{node}"))
                .collect();
            edit_pairs(
                &pairs,
                vec![edit(name, Operation::Append, Some(&list.join(",")))],
            )
        };
        let once = append(BTreeMap::new(), 1).unwrap();
        assert!(matches!(append(once, 2), Err(SettingError::TooLong { .. })));
    }

    #[test]
    fn invalid_edit_error_names_the_config() {
        let name = || "flush".to_owned();
        for (edits, want) in [
            (
                vec![edit("flush", Operation::Append, Some("os"))],
                SettingError::NotAList { name: name() },
            ),
            (
                vec![edit("flush", Operation::Set, None)],
                SettingError::NoValue { name: name() },
            ),
            (
                vec![
                    edit("flush", Operation::Reset, None),
                    edit("flush", Operation::Set, Some("os")),
                ],
                SettingError::Twice(name()),
            ),
            (
                vec![edit("flash", Operation::Set, Some("os"))],
                SettingError::Unknown("flash".to_owned()),
            ),
        ] {
            assert_eq!(after(edits), Err(want));
        }
        let many = (0..65).map(|n| edit(&format!("k{n}"), Operation::Reset, None));
        assert_eq!(after(many.collect()), Err(SettingError::TooMany(65)));
    }
}
