//! A promotion without the source.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use laminarmq_client::{CLIENT_ID, ClientError, Committer, Coordinator, SHARE, clock};
use laminarmq_control::mirrors::{MirrorView, Phase, TopicReport, offset_after_lost_source};
use laminarmq_text::failure::Failure;

use super::steps::{self, incomplete};
use super::{PromoteArgs, confirm_and_run};
use crate::mirrors::bookmark::{Bookmark, History};
use crate::mirrors::hold::Hold;
use crate::mirrors::nodes::{Nodes, patiently};
use crate::mirrors::partition::{Position, Stage};
use crate::mirrors::selection::no_mirrors;
use crate::mirrors::{groups, schedules, schemas};
use crate::recover::{TRANSACTIONS_ADVICE, offset_gap_advice};

const LOSS: &str = "the records in LAG are lost, and so is whatever else the source has received within the time in BEHIND; \
    transactions may be incomplete, groups may read records again, and jobs that were finished in that time run again";
const SKIP: &str = "groups whose offsets were not mirrored yet start as their auto.offset.reset says, which by default skips all \
    mirrored records; set their offsets before they start";
const AWAITED: &str = "may still get lost records back from their tier; until `laminarmq backup now` succeeds, consumers can skip \
    those, and without a gap new records take their offsets";
const UNREPORTED: &str = "the node has no report of `laminarmq mirror run`, so BEHIND is only the age of the records; jobs, offsets \
    and settings may be older";
const GAP: &str = "new records get much higher offsets, so that none has the offset of a lost one, except in queues";

pub(super) async fn run(args: &PromoteArgs) -> Result<(), Failure> {
    let topics = args.mirror.topics.parse()?;
    let target = args.mirror.clusters.connect_to_target().await?;
    let selected = target
        .mirrors()
        .await?
        .into_iter()
        .filter(|view| topics.has(&view.topic));
    let (earlier, mut views): (Vec<_>, Vec<_>) =
        selected.partition(|view| view.source.phase == Phase::Promoted);
    if earlier.is_empty() && views.is_empty() {
        return Err(no_mirrors());
    }
    let registry = args.mirror.schemas.importing_target(&target.client).await?;
    let mut warnings = general_warnings(args, &views);
    warnings.extend(super::offsets::check_tried_groups(&target.client, &views, args.trials).await?);
    for view in &mut views {
        let described = patiently(async || steps::positions(&target, view).await).await?;
        if described
            .iter()
            .any(|(partition, _)| partition.state.awaits_tier)
        {
            warnings.push(format!("partitions of `{}` {AWAITED}", view.topic));
        }
        let positions = Vec::from_iter(described.into_iter().map(|(_, position)| position));
        add_stored_lag(view, &positions);
        if positions.iter().any(|position| {
            position.stage == Stage::Finished && position.bookmark.history != History::Abandoned
        }) {
            warnings.push(format!(
                "a planned promotion has finished partitions of `{}`, so these continue at their next offsets",
                view.topic
            ));
        }
    }
    if registry.is_some() {
        warnings.extend(steps::warning_of_import(&target, &views).await?);
    }
    warnings.extend(warning_of_schedules(&target, &views).await);
    let promotion = async {
        steps::enter(&target, &views, Phase::Promoting).await?;
        for view in &views {
            let gap = if args.no_offset_gap || view.has_jobs {
                Some(0)
            } else {
                args.offset_gap
            };
            steps::advance(&target, view, &|position| Some(abandoned(position, gap))).await?;
        }
        patiently(async || move_groups_across_gaps(&target, &views).await).await?;
        steps::finish(&target, &views, &earlier).await?;
        match registry {
            Some(registry) if !steps::has_other_mirrors(&target).await? => {
                Ok(schemas::abandon_source(&registry)?)
            }
            _ => Ok(()),
        }
    };
    confirm_and_run(args, &views, &warnings, async {
        promotion.await.map_err(incomplete)
    })
    .await
}

fn general_warnings(args: &PromoteArgs, views: &[MirrorView]) -> Vec<String> {
    if views.is_empty() {
        return Vec::new();
    }
    let mut warnings = Vec::from([LOSS, SKIP, TRANSACTIONS_ADVICE].map(str::to_owned));
    if !args.no_offset_gap {
        warnings.push(args.offset_gap.map_or(GAP.to_owned(), |count| {
            format!("new records skip {count} offsets")
        }));
        warnings.push(offset_gap_advice(args.offset_gap));
    }
    if views.iter().any(|view| view.report.is_none()) {
        warnings.push(UNREPORTED.to_owned());
    }
    // The last report names what has not followed.
    let own = views
        .iter()
        .flat_map(|view| &view.report)
        .flat_map(|report| &report.remarks);
    let remarks =
        BTreeSet::from_iter(own.chain(views.iter().flat_map(|view| &view.remarks_on_run)));
    warnings.extend(
        remarks
            .into_iter()
            .filter(|remark| !remark.is_outage)
            .map(|remark| remark.text.clone()),
    );
    warnings
}

/// A list that cannot be read must not hold up the promotion.
async fn warning_of_schedules(target: &Nodes, views: &[MirrorView]) -> Option<String> {
    let queues = views.iter().filter(|view| view.is_queue);
    let queues = BTreeSet::from_iter(queues.map(|view| view.topic.as_str()));
    let mut starting = (schedules::list(target, |queue| queues.contains(queue)).await).ok()??;
    starting.retain(|_, described| described.schedule.pause.is_none());
    (!starting.is_empty()).then(|| {
        format!(
            "the destination starts {}; a source that returns makes the same jobs until you pause its schedules",
            schedules::names_of(starting.keys())
        )
    })
}

/// A node that has restarted has no report, but the bookmarks have an earlier lag.
fn add_stored_lag(view: &mut MirrorView, positions: &[Position]) {
    if view
        .report
        .as_ref()
        .is_none_or(|report| report.lag_records.is_none())
    {
        let lags = positions.iter().map(|position| {
            (position.bookmark.source_end - position.end)
                .max(0)
                .unsigned_abs()
        });
        let ages = positions.iter().map(|position| {
            (clock::wall_ms() - position.bookmark.complete_ms)
                .max(0)
                .unsigned_abs()
        });
        view.report = Some(TopicReport {
            lag_records: Some(lags.sum()),
            lag_ms: ages.max().unwrap_or(0).saturating_sub(view.silence_ms),
            remarks: view
                .report
                .take()
                .map(|report| report.remarks)
                .unwrap_or_default(),
        });
    }
}

/// A change of leader may have cut the gap short, so a repetition adds another one. Without a size, the gap has the default one.
fn abandoned(position: &Position, gap: Option<u64>) -> Position {
    let Position { end, bookmark, .. } = *position;
    let known_end = end.max(bookmark.source_end);
    let after_gap = match gap {
        Some(0) => end,
        Some(count) => known_end.saturating_add_unsigned(count),
        None => offset_after_lost_source(known_end, bookmark.complete_ms, clock::wall_ms()),
    };
    let source_end = if bookmark.history == History::Abandoned {
        bookmark.source_end
    } else {
        end
    };
    Position {
        end: after_gap,
        bookmark: Bookmark {
            history: History::Abandoned,
            source_end,
            ..bookmark
        },
        ..*position
    }
}

/// A group that has read all records would otherwise have the gap as its lag.
async fn move_groups_across_gaps(target: &Nodes, views: &[MirrorView]) -> Result<(), Hold> {
    let mut gaps = BTreeMap::<&String, Vec<Range<i64>>>::new();
    for view in views {
        let positions = steps::positions(target, view).await?;
        gaps.insert(
            &view.topic,
            positions
                .iter()
                .map(|(_, position)| position.bookmark.source_end..position.end)
                .collect(),
        );
    }
    for group in groups::list(&target.client)
        .await?
        .values()
        .filter(|group| group.protocol_type != SHARE)
    {
        let coordinator = Coordinator::shared(&target.client, &group.name, CLIENT_ID);
        let mut offsets = coordinator.committed_with_metadata(None).await?;
        offsets.retain(|topic, offsets| {
            offsets.retain(|partition, (offset, _)| {
                let gap = gaps
                    .get(topic)
                    .and_then(|gaps| gaps.get(partition.unsigned_abs() as usize));
                gap.filter(|gap| gap.contains(offset))
                    .inspect(|gap| *offset = gap.end)
                    .is_some()
            });
            !offsets.is_empty()
        });
        if !offsets.is_empty() {
            match coordinator
                .commit_with_metadata(&Committer::Outsider, &offsets)
                .await
            {
                Ok(()) | Err(ClientError::GroupInUse(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}
