//! Log levels that clients change. The broker stores them; the program that owns the log output applies them.

use laminarmq_metadata::Image;
use laminarmq_metadata::topics::Resource;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

type Levels = BTreeMap<String, String>;

/// Follows the log levels of a node, in the form of [`BrokerConfig::log_levels`](crate::config::BrokerConfig::log_levels).
#[derive(Debug, Clone)]
pub struct LogLevels {
    at_start: Levels,
    reported: Levels,
    node: u32,
    image: watch::Receiver<Arc<Image>>,
}

/// Levels that clients have set take precedence over those of the start.
pub fn in_effect(at_start: &Levels, image: &Image, node: u32) -> Levels {
    let mut levels = at_start.clone();
    levels.extend(Arc::unwrap_or_clone(
        image.configs_of(&Resource::Loggers(node)),
    ));
    levels
}

impl LogLevels {
    #[doc(hidden)]
    pub fn new(at_start: &Levels, node: u32, image: watch::Receiver<Arc<Image>>) -> Self {
        Self {
            at_start: at_start.clone(),
            reported: at_start.clone(),
            node,
            image,
        }
    }

    /// Waits until the levels differ from the last result, at first from those of the start. Returns all of them, or `None` once
    /// the broker has stopped.
    pub async fn changed(&mut self) -> Option<BTreeMap<String, String>> {
        let levels = |image: &Image| in_effect(&self.at_start, image, self.node);
        let image = self
            .image
            .wait_for(|image| levels(image) != self.reported)
            .await
            .ok()?;
        self.reported = levels(&image);
        Some(self.reported.clone())
    }
}
