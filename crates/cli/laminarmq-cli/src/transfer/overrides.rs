//! Changes configs of the target topic for the duration of a transfer.
//!
//! - The original values are stored in the target cluster before a config is changed, as the metadata of a committed
//!   offset. So any later transfer to the topic restores them if this one is killed.
//! - A config that no longer has the value of its override was changed by someone else, and is not restored.

use std::collections::BTreeMap;

use laminarmq_client::{
    AnnotatedOffsets, Client, ClientError, Committer, Coordinator, Setting, SettingChange,
    SettingSource, Topic,
};
use serde::{Deserialize, Serialize};

use crate::topic_config::{Configs, visible_settings};

/// A config that has another value during the transfer.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Override {
    value: String,
    original: String,
    /// Whether the original value is a default, which the topic does not set itself.
    is_inherited: bool,
}

/// The metadata of the committed offset.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Saved {
    /// The id of the topic.
    topic: String,
    configs: BTreeMap<String, Override>,
}

/// The configs of a topic, and those of them that must be restored.
#[derive(Debug)]
pub(super) struct Overrides {
    client: Client,
    topic: String,
    coordinator: Coordinator,
    /// The configs at the start of this process.
    settings: Vec<Setting>,
    saved: Saved,
    /// Whether the group of `coordinator` may exist.
    is_stored: bool,
}

impl Overrides {
    /// Reads the configs of `topic`, and takes over the overrides of a transfer that was killed.
    pub(super) async fn open(client: &Client, topic: &Topic) -> Result<Self, ClientError> {
        let coordinator = Coordinator::of(client, &format!("laminarmq-configs-{}", topic.name));
        let stored = coordinator.committed_with_metadata(None).await?;
        let stored = stored.get(&topic.name).and_then(|offsets| offsets.get(&0));
        let saved = stored.and_then(|(_, text)| serde_json::from_str::<Saved>(text).ok());
        let id = topic.id.to_string();
        let mut saved = saved.filter(|saved| saved.topic == id).unwrap_or_default();
        saved.topic = id;
        let settings = visible_settings(client, &topic.name).await?;
        saved
            .configs
            .retain(|name, it| has(&settings, name, &it.value));
        Ok(Self {
            client: client.clone(),
            topic: topic.name.clone(),
            coordinator,
            settings,
            saved,
            is_stored: stored.is_some(),
        })
    }

    /// The configs without overrides.
    pub(super) fn originals(&self) -> Configs {
        let values = self.settings.iter().filter_map(|setting| {
            let original = self
                .saved
                .configs
                .get(&setting.name)
                .map(|config| &config.original);
            Some((
                setting.name.clone(),
                original.or(setting.value.as_ref())?.clone(),
            ))
        });
        values.collect()
    }

    /// Sets those of `configs` that the broker knows and that have another value, and waits until they are in effect.
    /// Returns their names.
    pub(super) async fn apply(
        &mut self,
        configs: &[(&'static str, &'static str)],
    ) -> Result<Vec<&'static str>, ClientError> {
        let mut changed = Vec::new();
        for &(name, value) in configs {
            let setting = self.settings.iter().find(|setting| setting.name == name);
            let Some(setting) = setting else { continue };
            let original = setting.value.clone().filter(|original| original != value);
            let Some(original) = original else { continue };
            let entry = self.saved.configs.entry(name.to_owned());
            entry.or_insert(Override {
                value: value.to_owned(),
                original,
                is_inherited: setting.source != SettingSource::Topic,
            });
            changed.push((name, value));
        }
        if changed.is_empty() {
            return Ok(Vec::new());
        }
        self.store().await?;
        let changes = changed.iter().map(|&(name, value)| set(name, value));
        let changes: Vec<_> = changes.collect();
        self.client
            .alter_topic(&self.topic, &changes, false)
            .await?;
        let is_current =
            |now: &[Setting]| changed.iter().all(|(name, value)| has(now, name, value));
        self.client.await_settings(&self.topic, is_current).await?;
        Ok(changed.into_iter().map(|(name, _)| name).collect())
    }

    async fn store(&mut self) -> Result<(), ClientError> {
        self.is_stored = true;
        let text = serde_json::to_string(&self.saved).expect("text becomes JSON");
        let offsets = AnnotatedOffsets::from([(self.topic.clone(), [(0, (0, text))].into())]);
        let by = Committer::Outsider;
        self.coordinator.commit_with_metadata(&by, &offsets).await
    }

    /// The overridden configs with their original values, as `NAME=VALUE`.
    pub(super) fn pending(&self) -> Vec<String> {
        let configs = self.saved.configs.iter();
        configs
            .map(|(name, it)| format!("{name}={}", it.original))
            .collect()
    }

    /// Restores the original values, and waits until they are in effect.
    pub(super) async fn restore(&mut self) -> Result<(), ClientError> {
        if !self.is_stored {
            return Ok(());
        }
        let now = visible_settings(&self.client, &self.topic).await?;
        self.saved
            .configs
            .retain(|name, it| has(&now, name, &it.value));
        let configs = &self.saved.configs;
        let changes = configs.iter().map(|(name, config)| {
            if config.is_inherited {
                SettingChange::Unset { name: name.clone() }
            } else {
                set(name, &config.original)
            }
        });
        let changes: Vec<_> = changes.collect();
        if !changes.is_empty() {
            self.client
                .alter_topic(&self.topic, &changes, false)
                .await?;
            // The change is atomic. A default may have changed meanwhile, so the original value is not expected.
            let is_own = |setting: &Setting| setting.source == SettingSource::Topic;
            let is_current = |now: &[Setting]| {
                now.iter().any(|setting| {
                    configs.get(&setting.name).is_some_and(|config| {
                        !is_own(setting) || setting.value.as_ref() != Some(&config.value)
                    })
                })
            };
            self.client.await_settings(&self.topic, is_current).await?;
        }
        // If the group remains, the next transfer finds that no config has the value of its override.
        let _ = self.coordinator.delete().await;
        Ok(())
    }
}

fn has(settings: &[Setting], name: &str, value: &str) -> bool {
    let mut settings = settings.iter();
    settings.any(|setting| setting.name == name && setting.value.as_deref() == Some(value))
}

fn set(name: &str, value: &str) -> SettingChange {
    SettingChange::Set {
        name: name.to_owned(),
        value: value.to_owned(),
    }
}
