//! Validates what a change of configs means for tiered storage. The store has the only copy of evicted records, so no request may
//! end a tier by accident.

use crate::create_plan::CreatePolicy;
use crate::state::MetadataState;
use crate::topics::settings::{
    DELETE_ON_DISABLE, REMOTE_STORAGE_ENABLE, ends_tier_without_consent, is_tiered,
};
use crate::topics::{DynamicConfigs, SettingError};
use std::collections::BTreeMap;

const CLEANUP_POLICY: &str = "cleanup.policy";
const DEFAULT_CLEANUP_POLICY: &str = "log.cleanup.policy";

type Pairs = BTreeMap<String, String>;

fn is_tiered_and_inherits_cleanup(pairs: &Pairs) -> bool {
    is_tiered(pairs) && !pairs.contains_key(CLEANUP_POLICY)
}

/// Checks a topic whose configs change from `before`, which is empty for a new one, to `after`.
pub(crate) fn check_topic(
    policy: &CreatePolicy,
    inherited: &DynamicConfigs,
    before: &Pairs,
    after: &Pairs,
) -> Result<(), SettingError> {
    let rejected = |value: bool, reason: &str| {
        Err(SettingError::Invalid {
            name: REMOTE_STORAGE_ENABLE.to_owned(),
            value: value.to_string(),
            want: format!("\"{}\" {reason}", !value),
        })
    };
    if !is_tiered(before) && is_tiered(after) && !policy.has_backup {
        return rejected(
            true,
            "without a backup, whose store holds the records; start all nodes with --backup s3://BUCKET/PREFIX",
        );
    }
    if ends_tier_without_consent(before, after) {
        let reason = format!(
            "without {DELETE_ON_DISABLE}=true, because turning it off or removing it deletes the records that are only in the \
             store; remote.log.copy.disable=true keeps them and stops the uploads"
        );
        return rejected(false, &reason);
    }
    let begins_to_inherit =
        is_tiered_and_inherits_cleanup(after) && !is_tiered_and_inherits_cleanup(before);
    if begins_to_inherit && inherited.default_cleanup().compacts() {
        return rejected(
            true,
            "with the compaction that the topic inherits, because compacted topics stay local; set cleanup.policy=delete too",
        );
    }
    Ok(())
}

/// Checks a change of the dynamic configs of one node or of all nodes.
pub(crate) fn check_defaults(
    state: &MetadataState,
    before: &Pairs,
    after: &Pairs,
) -> Result<(), SettingError> {
    let Some(value) = after.get(DEFAULT_CLEANUP_POLICY) else {
        return Ok(());
    };
    let defaults = DynamicConfigs {
        of_all: after.clone().into(),
        ..DynamicConfigs::default()
    };
    if before.get(DEFAULT_CLEANUP_POLICY) == Some(value) || !defaults.default_cleanup().compacts() {
        return Ok(());
    }
    // The topics are not named, because the caller may lack the right to describe them.
    match state
        .topics()
        .filter(|topic| is_tiered_and_inherits_cleanup(&topic.settings))
        .count()
    {
        0 => Ok(()),
        count => Err(SettingError::Invalid {
            name: DEFAULT_CLEANUP_POLICY.to_owned(),
            value: value.clone(),
            want: format!(
                "a policy without compaction while tiered topics inherit it ({count} in the cluster); set cleanup.policy=delete on them first"
            ),
        }),
    }
}
