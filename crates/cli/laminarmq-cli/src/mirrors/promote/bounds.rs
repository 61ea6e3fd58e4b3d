//! Compares the first and last offsets of a topic in both clusters, without changing either.

use std::collections::BTreeMap;

use laminarmq_client::{Client, ClientError, Missing};
use laminarmq_control::mirrors::MirrorView;

use super::source_state::SourceState;
use crate::mirrors::context::Mirror;
use crate::mirrors::hold::Hold;
use crate::mirrors::topics::mirrored;

/// Fails if a promotion would lose records. Returns the number of offsets that remain to be copied.
pub(super) async fn check(
    mirror: &Mirror,
    view: &MirrorView,
    state: &SourceState,
) -> Result<u64, Hold> {
    let topic = mirrored(mirror, view);
    let name = &view.topic;
    let of_target = bounds_of(&mirror.target.client, name).await?;
    let mut lag = 0;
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
        lag += (source_end - end.max(source_start)).unsigned_abs();
    }
    Ok(lag)
}

async fn bounds_of(client: &Client, topic: &str) -> Result<BTreeMap<i32, (i64, i64)>, ClientError> {
    let numbers = client.topic(topic, Missing::Refuse).await?.numbers();
    client.bounds(topic, &numbers).await
}
