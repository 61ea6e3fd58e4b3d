//! Compares the first and last offsets of a topic in both clusters, without changing either.

use std::collections::BTreeMap;

use laminarmq_client::{Client, ClientError, Missing};
use laminarmq_control::mirrors::MirrorView;

use super::source_state::SourceState;
use crate::mirrors::context::Mirror;
use crate::mirrors::hold::Hold;
use crate::mirrors::topics::mirrored;
use crate::mirrors::verify::about_deleted;

/// Numbers of offsets that only one cluster has.
#[derive(Default)]
pub(super) struct Gaps {
    /// They remain to be copied.
    pub(super) lag: u64,
    /// The source has deleted them.
    deleted: u64,
}

impl Gaps {
    pub(super) fn warning(&self, topic: &str) -> Option<String> {
        let text = about_deleted(topic, self.deleted)?;
        Some(format!(
            "{text}; groups with offsets skip them, but other readers get them"
        ))
    }
}

/// Fails if a promotion would lose records.
pub(super) async fn check(
    mirror: &Mirror,
    view: &MirrorView,
    state: &SourceState,
) -> Result<Gaps, Hold> {
    let topic = mirrored(mirror, view);
    let name = &view.topic;
    let of_target = bounds_of(&mirror.target.client, name).await?;
    let mut gaps = Gaps::default();
    for (number, (source_start, source_end)) in bounds_of(&mirror.source.client, name).await? {
        let (start, end) = of_target.get(&number).copied().unwrap_or_default();
        let refusal = |reason: String| {
            Err(Hold::Refused(format!(
                "cannot promote {name}/{number}: {reason}"
            )))
        };
        if source_end < end {
            return refusal(Hold::Diverged.to_string());
        }
        if (1..source_start).contains(&end) && !topic.accepts_gaps && !topic.follows_deletions {
            return refusal(Hold::Expired(end).to_string());
        }
        // With other sizes of segments, the same retention deletes records at another time.
        let lacks_records = |offset: i64| offset.max(source_start) < start && !topic.accepts_gaps;
        let mut groups = state.groups.iter();
        if let Some((group, _)) =
            groups.find(|(_, offsets)| offsets.get(name, number).is_some_and(lacks_records))
        {
            return refusal(format!(
                "group `{group}` has not read the records before offset {start}, which the destination has deleted; let it \
                 read them in the source, or add --accept-gaps TOPIC"
            ));
        }
        gaps.lag += (source_end - end.max(source_start)).unsigned_abs();
        if !topic.follows_deletions {
            gaps.deleted += (source_start.min(end) - start).max(0).unsigned_abs();
        }
    }
    Ok(gaps)
}

pub(super) async fn bounds_of(
    client: &Client,
    topic: &str,
) -> Result<BTreeMap<i32, (i64, i64)>, ClientError> {
    let numbers = client.topic(topic, Missing::Refuse).await?.numbers();
    client.bounds(topic, &numbers).await
}
