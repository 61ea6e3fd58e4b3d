//! Commits the longer retention of the topics that follow the default of this node; see [`RetentionDefaults`].

use super::service::Controller;
use laminarmq_broker_node::disk::data_dir::SavedRetentions;
use laminarmq_metadata::RetentionDefaults;

/// Maximum number of topics that are changed in one pass. Requests to the controller wait for a pass.
const TOPICS_PER_PASS_MAX: usize = 64;

/// How far the topics have followed the default retention of this node.
#[derive(Debug, Default)]
pub(super) struct FollowedRetention {
    pub(super) defaults: RetentionDefaults,
    /// The copy of `defaults` in the data directory.
    saved: Option<RetentionDefaults>,
    /// Whether a topic may need a command.
    pub(super) is_due: bool,
}

impl Controller {
    /// The default in effect on this node, in milliseconds. `None`: unlimited.
    fn default_retention(&self) -> Option<u64> {
        let policy = &self.wiring.policy;
        let dynamic = policy.inherited_configs(self.metadata.state());
        dynamic.over(policy.defaults).retention_ms
    }

    /// Reads the former defaults. This must precede the first image, by which records are deleted.
    pub(super) fn load_retention_defaults(&mut self) {
        let saved = SavedRetentions::read(self.wiring.local.opener.dir().root());
        let of_start = self.wiring.policy.defaults.retention_ms;
        let assume = || RetentionDefaults::assume(of_start, self.default_retention());
        self.retention = FollowedRetention {
            defaults: saved.clone().unwrap_or_else(assume),
            saved,
            is_due: true,
        };
    }

    /// Lengthens the stored retentions that are shorter than their default. The work remains due until no topic needs a command.
    pub(super) async fn follow_default_retention(&mut self) {
        let mut is_complete = false;
        for _ in 0..TOPICS_PER_PASS_MAX {
            // Other nodes change the default and the topics meanwhile, so each command is planned on the latest state.
            let default = self.default_retention();
            let state = self.metadata.state();
            self.retention.defaults.add(default);
            let Some(command) = self.retention.defaults.next_command(state, default) else {
                self.retention.defaults.forget_unused(state, default);
                is_complete = true;
                break;
            };
            // A topic must not get a default that the next start does not know.
            self.save_retention_defaults();
            if let Some(Err(error)) = self.propose(vec![command]).await.pop() {
                tracing::debug!(%error, "cannot store the longer default retention in the topics yet");
                break;
            }
        }
        self.save_retention_defaults();
        self.publish_changes().await;
        self.retention.is_due = !is_complete;
    }

    /// After a failure, the next change of the metadata tries again.
    fn save_retention_defaults(&mut self) {
        let defaults = &self.retention.defaults;
        if self.retention.saved.as_ref() == Some(defaults)
            || !RetentionDefaults::are_needed(self.metadata.state())
        {
            return;
        }
        match SavedRetentions::write(self.wiring.local.opener.dir().root(), defaults) {
            Ok(()) => self.retention.saved = Some(defaults.clone()),
            Err(error) => tracing::debug!(%error, "cannot save the default retention yet"),
        }
    }
}
