//! Looks up the topics of commands that change or delete them. For these, creating a missing topic is never the next step.

use laminarmq_client::{Client, ClientError, Missing, Topic};
use laminarmq_text::failure::Failure;

use crate::pattern::{self, Patterns};

pub(crate) async fn topic(client: &Client, name: &str) -> Result<Topic, Failure> {
    client.topic(name, Missing::Refuse).await.map_err(failure)
}

/// Converts an error, without the advice to create a missing topic.
pub(crate) fn failure(error: ClientError) -> Failure {
    let is_missing = matches!(error, ClientError::NoSuchTopic(_));
    let failure = Failure::from(error);
    if is_missing {
        failure.hint("`laminarmq topic list` lists all topics")
    } else {
        failure
    }
}

/// Fails if one of `names` is a pattern, which no topic has as its name. `topic VERB` must have `--regex`.
pub(super) fn reject_patterns(verb: &str, names: &[String]) -> Result<(), Failure> {
    for name in names {
        if let Some(hint) = pattern::hint("topic", verb, name) {
            return Err(Failure::from(ClientError::NoSuchTopic(name.clone())).hint(hint));
        }
    }
    Ok(())
}

/// The topics that match, except internal ones.
pub(super) async fn matching(client: &Client, patterns: &Patterns) -> Result<Vec<Topic>, Failure> {
    let mut topics = client.topics().await?;
    topics.retain(|topic| !topic.internal && patterns.matches(&topic.name));
    Ok(topics)
}
