//! What a promotion does in the target.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use laminarmq_client::clock;
use laminarmq_control::mirrors::{ITEMS_MAX, MirrorRequest, MirrorView, Phase};
use laminarmq_text::failure::Failure;

use crate::mirrors::bookmark::{Bookmark, History};
use crate::mirrors::hold::Hold;
use crate::mirrors::nodes::{Described, Nodes, patiently};
use crate::mirrors::partition::{Position, Stage};

/// The failure of a promotion that has begun.
pub(super) fn incomplete(hold: Hold) -> Failure {
    Failure::from(hold).hint("the promotion is incomplete; run the same command again")
}

/// Returns once all nodes that respond know the phase.
pub(super) async fn enter(target: &Nodes, views: &[MirrorView], phase: Phase) -> Result<(), Hold> {
    for view in views {
        patiently(async || {
            target
                .set_source(view.topic_id, view.source.in_phase(phase))
                .await
        })
        .await?;
    }
    let ids = BTreeSet::from_iter(views.iter().map(|view| view.topic_id));
    patiently(async || {
        // Metadata leaves out the nodes that the others cannot reach.
        let nodes = target.client.cluster().await?.nodes;
        let lists = nodes
            .iter()
            .map(|node| target.call::<Vec<MirrorView>>(&node.address, MirrorRequest::List, &[]));
        let mut known = join_all(lists).await.into_iter().flatten().flatten();
        if known.any(|view| ids.contains(&view.topic_id) && view.source.phase != phase) {
            Err(Hold::Unavailable(
                "a node of the target has outdated metadata".to_owned(),
            ))
        } else {
            Ok(())
        }
    })
    .await
}

pub(super) async fn positions(
    target: &Nodes,
    view: &MirrorView,
) -> Result<Vec<(Described, Position)>, Hold> {
    let all = target
        .describe_topic(&view.topic, view.topic_id)
        .await?
        .into_iter();
    all.map(|described| {
        let position = Position::of(&described.state, view.source.generation, clock::wall_ms())?;
        Ok((described, position))
    })
    .collect()
}

/// Moves the unfinished partitions of a topic to the positions that `next` returns, without records.
pub(super) async fn advance(
    target: &Nodes,
    view: &MirrorView,
    next: &dyn Fn(&Position) -> Option<Position>,
) -> Result<(), Hold> {
    patiently(async || {
        let mut steps = BTreeMap::<i32, Vec<_>>::new();
        for (described, position) in positions(target, view).await? {
            // The log of a promoted topic may always have a producer's batch that is not committed yet.
            if !described.state.is_committed && view.source.phase != Phase::Promoted {
                return Err(Hold::Unavailable(format!(
                    "the target has not committed the last entries of `{}`",
                    view.topic
                )));
            }
            let next = next(&position).filter(|_| position.stage != Stage::Finished);
            let step =
                next.map(|next| position.step_to(&next, described.id, view.source.generation, 0));
            steps.entry(described.leader).or_default().extend(step);
        }
        for (leader, steps) in steps {
            for some in steps.chunks(ITEMS_MAX) {
                target
                    .append(leader, some.to_vec(), &[])
                    .await?
                    .into_iter()
                    .collect::<Result<(), _>>()?;
            }
        }
        Ok(())
    })
    .await
}

/// Ends the mirroring in all partitions of `views`, and then admits producers. `earlier` are promoted already.
pub(super) async fn finish(
    target: &Nodes,
    views: &[MirrorView],
    earlier: &[MirrorView],
) -> Result<(), Hold> {
    let finished = |position: &Position| {
        let bookmark = match position.bookmark.history {
            History::Abandoned => position.bookmark,
            _ => Bookmark {
                source_end: position.end,
                complete_ms: clock::wall_ms(),
                ..position.bookmark
            },
        };
        // Producers write to a partition that was added after the promotion.
        (position.stage == Stage::Open || position.end == 0).then_some(Position {
            bookmark,
            stage: Stage::Finished,
            ..*position
        })
    };
    for view in views {
        advance(target, view, &finished).await?;
    }
    enter(target, views, Phase::Promoted).await?;
    // A running mirror may have added a partition in the meantime.
    for view in views.iter().chain(earlier) {
        let promoted = MirrorView {
            source: view.source.in_phase(Phase::Promoted),
            ..view.clone()
        };
        advance(target, &promoted, &finished).await?;
    }
    Ok(())
}

/// Whether a topic of the target is still a mirror.
pub(super) async fn has_other_mirrors(target: &Nodes) -> Result<bool, Hold> {
    let views = patiently(async || target.mirrors().await).await?;
    Ok(views
        .iter()
        .any(|view| view.source.phase != Phase::Promoted))
}

/// For a registry in the mode IMPORT, if other mirrors remain after the promotion of `views`.
pub(super) async fn warning_of_import(
    target: &Nodes,
    views: &[MirrorView],
) -> Result<Option<String>, Hold> {
    let ids = BTreeSet::from_iter(views.iter().map(|view| view.topic_id));
    let remains =
        |view: &MirrorView| view.source.phase != Phase::Promoted && !ids.contains(&view.topic_id);
    Ok(target
        .mirrors()
        .await?
        .into_iter()
        .find(remains)
        .map(|view| {
            format!(
                "the registry accepts no new schemas while mirrors such as `{}` remain; promote them, or delete them and run \
             this command again",
                view.topic
            )
        }))
}
