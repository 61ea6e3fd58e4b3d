//! Receives the reports of `laminarmq mirror run`, and describes the mirrors by them.

use super::state::Received;
use crate::security::access::{Cluster, Permit, Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq_control::health::{Finding, Kind};
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::{ITEMS_MAX, MirrorView, REMARKS_MAX, Remark, RunReport};
use laminarmq_kafka::Uuid;
use laminarmq_metadata::TopicImage;
use laminarmq_types::time::millis;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Longer remarks are cut off.
const REMARK_CHARS_MAX: usize = 600;
const REPORT_BYTES_MAX: usize = (ITEMS_MAX + 1) * REMARKS_MAX * 4 * REMARK_CHARS_MAX;

pub(super) fn receive(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
    json: &[u8],
) -> Result<(), ControlError> {
    if json.len() > REPORT_BYTES_MAX {
        return Err(ControlError::refused(
            "the report of the mirror is too large",
        ));
    }
    let run: RunReport = serde_json::from_slice(json).map_err(ControlError::refused)?;
    let image = node.image();
    let now = node.env.monotonic();
    let exists = |id: Uuid| image.topic_by_id(id).is_some();
    let mut reports = node.mirrors.by_topic.lock().expect("no holder panics");
    reports.retain(|id, _| exists(*id));
    let remarks_on_run = Arc::from_iter(bounded(run.remarks));
    for (id, mut report) in run.topics.into_iter().filter(|(id, _)| exists(Uuid(*id))) {
        report.remarks = bounded(report.remarks).collect();
        reports.insert(
            Uuid(id),
            Received {
                at: now,
                report,
                remarks_on_run: Arc::clone(&remarks_on_run),
            },
        );
    }
    Ok(())
}

fn bounded(remarks: Vec<Remark>) -> impl Iterator<Item = Remark> {
    remarks.into_iter().take(REMARKS_MAX).map(|remark| Remark {
        text: remark.text.chars().take(REMARK_CHARS_MAX).collect(),
        ..remark
    })
}

pub(super) fn views(node: &NodeContext) -> Vec<MirrorView> {
    node.image()
        .topics()
        .filter_map(|topic| view(node, topic))
        .collect()
}

pub(super) fn view(node: &NodeContext, topic: &TopicImage) -> Option<MirrorView> {
    let source = topic.settings.mirror.clone()?;
    let reports = node.mirrors.by_topic.lock().expect("no holder panics");
    let received = reports.get(&topic.topic.id);
    let silent_since = received.map_or(node.mirrors.started, |received| received.at);
    Some(MirrorView {
        topic: topic.topic.name.clone(),
        topic_id: topic.topic.id.0,
        source,
        is_queue: topic.settings.queue.is_declared,
        has_jobs: topic.settings.queue.has_jobs(),
        remarks_on_run: received.map_or_else(Vec::new, |received| received.remarks_on_run.to_vec()),
        report: received.map(|received| received.report.clone()),
        silence_ms: millis(node.env.monotonic().saturating_sub(silent_since)),
    })
}

/// A remark may name any mirrored topic, so only a caller who may describe all of them gets its text.
fn views_for(context: RequestContext<'_>) -> Vec<MirrorView> {
    let mut views = views(context.node);
    if !views.iter().all(|view| is_visible(context, view)) {
        let remarks = views.iter_mut().flat_map(|view| {
            let own = view
                .report
                .iter_mut()
                .flat_map(|report| &mut report.remarks);
            own.chain(&mut view.remarks_on_run)
        });
        for remark in remarks {
            "a mirror is held up; a user who may describe all mirrored topics can see why"
                .clone_into(&mut remark.text);
        }
    }
    views
}

fn is_visible(context: RequestContext<'_>, view: &MirrorView) -> bool {
    context.may(op::Describe, Topic(&view.topic)).is_some()
}

/// Its remarks may name other topics, so they are not for the caller.
pub fn describe(
    node: &NodeContext,
    _: Permit<op::Describe, Cluster>,
    topic: &TopicImage,
) -> Option<MirrorView> {
    view(node, topic)
}

/// The mirrors that the caller may describe.
pub fn list(context: RequestContext<'_>, _: Permit<op::Describe, Cluster>) -> Vec<MirrorView> {
    let mut views = views_for(context);
    views.retain(|view| is_visible(context, view));
    views
}

/// The first of the problems, for health.
pub(crate) fn findings(context: RequestContext<'_>) -> Vec<Finding> {
    let views = views_for(context);
    let problems = views
        .iter()
        .flat_map(MirrorView::remarks)
        .filter(Remark::is_problem);
    let distinct = BTreeSet::from_iter(problems.map(|remark| remark.text));
    let unfinished = has_unfinished_promotion(context.node)
        .then(|| "partitions of a promoted mirror still reject producers; run `laminarmq mirror promote --force --topics TOPIC` \
         for the promoted topics".to_owned());
    let step = "`laminarmq mirror status` shows the state of each topic";
    distinct
        .into_iter()
        .take(REMARKS_MAX)
        .chain(unfinished)
        .map(|summary| Finding::new(Kind::Mirror, summary, step))
        .collect()
}

/// A restore or a discard may have removed the last mark of a partition.
fn has_unfinished_promotion(node: &NodeContext) -> bool {
    let image = node.image();
    let promoted = image
        .topics()
        .filter(|topic| topic.settings.mirror.is_some() && !topic.settings.is_mirror());
    let routes = promoted
        .flat_map(|topic| &topic.topic.partitions)
        .filter_map(|partition| node.router.route(partition.group));
    routes
        .map(|route| route.watch.status())
        .any(|status| status.leads && status.is_mirror)
}
