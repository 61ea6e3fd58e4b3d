//! The brokers' side of `laminarmq mirror` (`docs/adr/0047-mirrors.md`).

mod checks;
mod commits;
pub mod metrics;
mod reports;
mod shares;
mod state;
mod steps;

pub(crate) use reports::findings;
pub use reports::{describe, list};
pub use state::MirrorReports;

use self::checks::find;
use crate::backup::commit;
use crate::queues::schedules;
use crate::security::access::{Cluster, Permit, op};
use crate::{NodeContext, RequestContext};
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::{MirrorRequest, MirrorView};
use laminarmq_metadata::{Command, TopicImage};
use laminarmq_types::ShardError;
use laminarmq_types::mirrors::{MIRROR_SOURCE, MirrorSource};
use laminarmq_types::queues::schedules::Schedule;
use serde_json::{Value, json};

const CLUSTER_ID_BYTES_MAX: usize = 255;

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: MirrorRequest,
    attachment: &[u8],
) -> Result<Value, ControlError> {
    let image = context.node.image();
    // Only denials and changes of the phase are worth a line of the audit log.
    let alter = || {
        context
            .may(op::Alter, Cluster)
            .map_or_else(|| context.permit(op::Alter, Cluster), Ok)
    };
    Ok(match request {
        MirrorRequest::List => json!(list(context, context.permit(op::Describe, Cluster)?)),
        MirrorRequest::SetSource { topic_id, source } => {
            alter()?;
            let topic = find(&image, topic_id)?;
            let detail = format!("topic={} phase={}", topic.topic.name, source.phase.name());
            let permit = context.permit_for(op::Alter, Cluster, &detail)?;
            json!(set_source(context.node, permit, topic, &source).await?)
        }
        MirrorRequest::Describe(partitions) => {
            json!(steps::describe(context, alter()?, &partitions).await?)
        }
        MirrorRequest::Append(steps) => {
            json!(steps::append(context, alter()?, steps, attachment).await?)
        }
        MirrorRequest::Report => json!(reports::receive(context.node, alter()?, attachment)?),
        MirrorRequest::DescribeShares {
            partition,
            details_from,
        } => {
            json!(shares::describe(context, partition, details_from).await?)
        }
        MirrorRequest::ReadTimetable {
            partition,
            term,
            index,
            remaining,
        } => {
            json!(shares::read_timetable(context, partition, term, index, remaining).await?)
        }
        MirrorRequest::WriteShares {
            partition,
            source,
            term,
        } => {
            json!(shares::write(context, alter()?, partition, &source, term, attachment).await?)
        }
        MirrorRequest::StoreCommits => {
            json!(commits::store(context.node, alter()?, attachment).await?)
        }
        MirrorRequest::CopySchedule {
            topic_id,
            source,
            name,
            schedule,
        } => {
            let topic = find(&image, topic_id)?;
            json!(copy_schedule(context.node, alter()?, topic, &source, (name, schedule)).await?)
        }
    })
}

async fn copy_schedule(
    node: &NodeContext,
    permit: Permit<op::Alter, Cluster>,
    topic: &TopicImage,
    source: &MirrorSource,
    (name, schedule): (String, Option<Box<Schedule>>),
) -> Result<(), ControlError> {
    if topic.settings.mirror.as_ref() != Some(source) || !topic.settings.is_mirror() {
        return Err(ControlError::unavailable("the mirror is in another phase"));
    }
    let copying = schedules::copy(node, permit, topic.topic.id, &name, schedule.map(|it| *it));
    copying.await.map_err(|error| {
        if error.is_transient() {
            ControlError::unavailable(error)
        } else {
            ControlError::refused(error)
        }
    })
}

async fn set_source(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
    topic: &TopicImage,
    source: &MirrorSource,
) -> Result<MirrorView, ControlError> {
    if topic.settings.restore.is_some() {
        return Err(ControlError::refused(ShardError::RestoreInProgress));
    }
    if source.cluster_id.len() > CLUSTER_ID_BYTES_MAX {
        return Err(ControlError::refused(format_args!(
            "the id of the source cluster has more than {CLUSTER_ID_BYTES_MAX} bytes"
        )));
    }
    let before = topic.settings.mirror.as_ref();
    let topic_id = topic.topic.id;
    if source.may_follow(before) {
        let pair = |source: &MirrorSource| (MIRROR_SOURCE.to_owned(), source.to_string());
        let command = Command::SwapTopicConfigs {
            topic_id,
            expected: before.map(pair).into_iter().collect(),
            settings: [pair(source)].into(),
        };
        commit(node, command)
            .await
            .map_err(ControlError::unavailable)?;
    }
    let view =
        reports::view(node, find(&node.image(), topic_id.0)?).filter(|view| view.source == *source);
    let view = view.ok_or_else(|| {
        ControlError::unavailable("another command has changed the mirror; try again")
    })?;
    tracing::info!(
        topic = topic.topic.name,
        phase = source.phase.name(),
        "a mirror has entered a phase"
    );
    Ok(view)
}
