//! A promotion that loses and repeats nothing.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use laminarmq_client::{ClientError, Missing, clock};
use laminarmq_control::mirrors::{MirrorView, Phase, Remark};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, human};
use serde_json::json;

use super::commits::Commits;
use super::hand_over::HandOver;
use super::offsets::{TrialArgs, commit_offsets, plan_groups, skip_deleted_jobs};
use super::source_state::{SourceState, ends_of};
use super::steps::{self, incomplete};
use super::{PromoteArgs, bounds, confirm_and_run};
use crate::mirrors::bookmark::Bookmark;
use crate::mirrors::context::{Mirror, Role};
use crate::mirrors::hold::Hold;
use crate::mirrors::limits::RETRY_PAUSE;
use crate::mirrors::names::named;
use crate::mirrors::nodes::patiently;
use crate::mirrors::partition::Partition;
use crate::mirrors::schedules::{self, Pass};
use crate::mirrors::selection::no_mirrors;
use crate::mirrors::topics::{self, Scan};
use crate::mirrors::{configs, grants, lanes, report, shares};
use crate::values::quantity::exact_duration;

pub(super) async fn run(args: &PromoteArgs) -> Result<(), Failure> {
    let mirror = Mirror::connect(&args.mirror, Role::Promoter).await?;
    let scan = Scan::read(&mirror).await?;
    let own = scan
        .views
        .values()
        .filter(|view| scan.is_of_source(view))
        .cloned();
    let (earlier, views): (Vec<_>, Vec<_>) =
        own.partition(|view| view.source.phase == Phase::Promoted);
    if earlier.is_empty() && views.is_empty() {
        return Err(no_mirrors());
    }
    if let Some((view, loss)) = views
        .iter()
        .find_map(|view| Some((view, scan.loss_of(view)?)))
    {
        return Err(Failure::failed(format_args!(
            "cannot promote `{}`: {loss}",
            view.topic
        )));
    }
    if mirror.schemas.is_none()
        && args
            .mirror
            .schemas
            .importing_target(&mirror.target.client)
            .await?
            .is_some()
    {
        return Err(Failure::usage(
            "the destination imports schemas, but the registry of the source is not named",
        )
        .hint("add --registry URL, or --no-schemas to leave the registry as it is"));
    }
    let mut promotion = Promotion {
        args,
        mirror: &mirror,
        earlier,
        hand_over: HandOver::read(&mirror, &views).await?,
        has_begun: views
            .iter()
            .any(|view| view.source.phase == Phase::Promoting),
    };
    match Box::pin(promotion.run(&scan, views)).await {
        Err(failure) if !promotion.has_begun => Err(promotion.hand_over.explain(failure)),
        result => result,
    }
}

struct Promotion<'a> {
    args: &'a PromoteArgs,
    mirror: &'a Mirror,
    /// The topics that are promoted already.
    earlier: Vec<MirrorView>,
    hand_over: HandOver,
    /// Whether a topic may have entered the phase promoting. Then the promotion cannot be abandoned.
    has_begun: bool,
}

impl Promotion<'_> {
    /// Nothing changes before the confirmation.
    async fn run(&mut self, scan: &Scan<'_>, mut views: Vec<MirrorView>) -> Result<(), Failure> {
        let mirror = self.mirror;
        self.hand_over.check(mirror).await?;
        let state = self.watch(&views).await?;
        let mut warnings = Vec::new();
        for view in &mut views {
            let gaps = patiently(async || bounds::check(mirror, view, &state).await).await?;
            view.report.get_or_insert_default().lag_records = Some(gaps.lag);
            warnings.extend(gaps.warning(&view.topic));
        }
        let trials = self.args.trials;
        warnings.extend(plan_groups(mirror, &state, trials).await?.resolve(trials)?);
        warnings.extend(warnings_of_state(mirror, scan, &views, &state).await?);
        let commits = match views[..] {
            [] => Commits::Known(Vec::new()),
            _ => patiently(async || Commits::read(mirror, scan, &self.earlier).await).await?,
        };
        warnings.extend(commits.warning());
        warnings.extend(self.hand_over.warning());
        let args = self.args;
        let promotion = async {
            // The question may have been open for long.
            self.hand_over = HandOver::read(mirror, &views).await?;
            let state = if self.hand_over.stop(mirror).await? {
                self.watch(&views).await?
            } else {
                state
            };
            let state = copy_rest(mirror, &views, &state).await?;
            self.has_begun = true;
            promote(mirror, &views, &self.earlier, &state, &commits, trials).await
        };
        confirm_and_run(args, &views, &warnings, Box::pin(promotion)).await
    }

    /// Fails unless the source is idle for the quiet time, apart from the schedules that are still to be stopped.
    async fn watch(&self, views: &[MirrorView]) -> Result<SourceState, Failure> {
        let mut first = observe(self.mirror, views, None).await?;
        if views.is_empty() {
            return Ok(first);
        }
        for queue in self.hand_over.busy_queues() {
            first.expect_scheduled_jobs(queue);
        }
        output::note(format_args!(
            "watching the source for {}",
            exact_duration(self.args.quiet_time)
        ));
        clock::pause(self.args.quiet_time).await;
        observe(self.mirror, views, Some(&first)).await
    }
}

async fn warnings_of_state(
    mirror: &Mirror,
    scan: &Scan<'_>,
    views: &[MirrorView],
    state: &SourceState,
) -> Result<BTreeSet<String>, Hold> {
    let mut warnings = omissions(mirror, scan, views).await;
    warnings.extend(state.warnings.iter().cloned());
    if let Some(schemas) = &mirror.schemas
        && schemas.is_importing().await?
    {
        warnings.extend(steps::warning_of_import(&mirror.target, views).await?);
    }
    Ok(warnings)
}

async fn omissions(mirror: &Mirror, scan: &Scan<'_>, views: &[MirrorView]) -> BTreeSet<String> {
    let reported = views
        .iter()
        .filter(|view| !view.is_silent())
        .flat_map(MirrorView::remarks);
    let mut warnings = BTreeSet::from_iter(reported.map(|remark| remark.text));
    if views
        .iter()
        .any(|view| view.is_silent() && view.source.phase == Phase::Following)
    {
        warnings
            .insert("`laminarmq mirror run` does not report, so replaced records and missed tombstones are found only when the \
             rest is copied".to_owned());
    }
    let unmirrored = Vec::from_iter(
        scan.sources
            .keys()
            .filter(|name| !scan.views.contains_key(*name))
            .cloned(),
    );
    if !unmirrored.is_empty() {
        warnings.insert(format!(
            "these topics of the source have no mirror: {}",
            named(&unmirrored, ", ")
        ));
    }
    warnings.extend(grants::differences(&mirror.source.client, &mirror.target.client).await);
    warnings
}

/// Fails if the source is in use, or has changed since `before`.
async fn observe(
    mirror: &Mirror,
    views: &[MirrorView],
    before: Option<&SourceState>,
) -> Result<SourceState, Failure> {
    let mut state = patiently(async || SourceState::read(mirror, views).await).await?;
    if let Some(before) = before {
        state.compare_with(before);
    }
    if state.obstacles.is_empty() {
        return Ok(state);
    }
    let obstacles = Vec::from_iter(state.obstacles);
    Err(Failure::failed(format_args!(
        "the source is still in use: {}",
        named(&obstacles, "; ")
    ))
    .hint("stop these applications, and wait until their members, leases and transactions are gone; --exclude-groups leaves \
             out a group that does not move, and --exclude-topics a topic")
    .detail("obstacles", json!(obstacles)))
}

/// Fails unless the target then has all records, and the source is still as in `state`. Returns its present state.
async fn copy_rest(
    mirror: &Mirror,
    views: &[MirrorView],
    state: &SourceState,
) -> Result<SourceState, Failure> {
    let target = &mirror.target;
    catch_up(mirror, views).await?;
    let state = observe(mirror, views, Some(state)).await?;
    for view in views {
        patiently(async || bounds::check(mirror, view, &state).await).await?;
    }
    for (topic, ends) in &state.ends {
        if ends_of(&target.client, topic).await? != *ends {
            return Err(Failure::failed(format_args!(
                "`{topic}` has other end offsets in the source than in the destination"
            ))
            .hint("the source has changed since an interrupted promotion; copy its new records in another way, and add --force"));
        }
    }
    Ok(state)
}

async fn promote(
    mirror: &Mirror,
    views: &[MirrorView],
    earlier: &[MirrorView],
    state: &SourceState,
    commits: &Commits,
    trials: TrialArgs,
) -> Result<(), Failure> {
    let target = &mirror.target;
    let promotion = async {
        steps::enter(target, views, Phase::Promoting).await?;
        patiently(async || commit_offsets(mirror, state, trials).await).await?;
        let mut known = shares::Known::default();
        check(&patiently(async || Box::pin(shares::follow(mirror, &mut known)).await).await?)?;
        patiently(async || skip_deleted_jobs(mirror, state).await).await?;
        check(&follow_schedules(mirror, Pass::Last).await?)?;
        commits.store(target).await?;
        steps::finish(target, views, earlier).await?;
        match &mirror.schemas {
            Some(schemas) if !steps::has_other_mirrors(target).await? => {
                patiently(async || schemas.end_import().await).await
            }
            _ => Ok(()),
        }
    };
    promotion.await.map_err(incomplete)?;
    match patiently(async || late_records(mirror, views).await).await {
        Ok(late) if late.is_empty() => Ok(()),
        Ok(late) => Err(Failure::failed(format_args!(
            "the topics are promoted, but {}",
            named(&late, "; ")
        ))),
        Err(hold) => Err(Failure::failed(format_args!(
            "the topics are promoted, but their source cannot be checked for later records: {hold}"
        ))),
    }
}

/// Copies everything but the offsets and the jobs of groups. A running mirror may do the same.
async fn catch_up(mirror: &Mirror, views: &[MirrorView]) -> Result<(), Hold> {
    let mut remarks = patiently(async || topics::follow(mirror).await).await?;
    let names = BTreeSet::from_iter(views.iter().map(|view| &view.topic));
    mirror
        .followed
        .borrow_mut()
        .retain(|name, _| names.contains(name));
    remarks.extend(patiently(async || configs::follow(mirror).await).await?);
    remarks.extend(patiently(async || shares::follow_configs(mirror).await).await?);
    remarks.extend(follow_schedules(mirror, Pass::Ordinary).await?);
    remarks.extend(patiently(async || mirror.follow_schemas().await).await?);
    remarks.extend(patiently(async || mirror.follow_grants().await).await?);
    check(&remarks)?;
    for remark in remarks {
        output::note(remark.text);
    }
    let began_ms = mirror.now_ms();
    let waiting = async {
        loop {
            check(report::all_remarks(&report::of_run(mirror, Duration::MAX)))?;
            // The next look at the source reports a new transaction.
            let is_done = |partition: &Rc<Partition>| {
                partition.has_passed(began_ms) || partition.progress.borrow().awaits_transaction
            };
            if mirror.live_partitions().iter().all(is_done) {
                return Ok(());
            }
            clock::pause(RETRY_PAUSE).await;
        }
    };
    tokio::select! {
        result = waiting => result,
        () = Box::pin(lanes::run(mirror)) => unreachable!("the lanes never end"),
    }
}

async fn follow_schedules(mirror: &Mirror, pass: Pass) -> Result<Vec<Remark>, Hold> {
    patiently(async || Box::pin(schedules::follow(mirror, pass)).await).await
}

fn check<'a>(remarks: impl IntoIterator<Item = &'a Remark>) -> Result<(), Hold> {
    let problem = remarks.into_iter().find(|remark| remark.is_problem());
    problem.map_or(Ok(()), |problem| Err(Hold::Refused(problem.text.clone())))
}

/// Describes the promoted topics whose source has records that were not copied.
pub(in crate::mirrors) async fn late_records(
    mirror: &Mirror,
    promoted: &[MirrorView],
) -> Result<Vec<String>, Hold> {
    let mut late = Vec::new();
    for MirrorView {
        topic,
        topic_id,
        source,
        ..
    } in promoted
    {
        let present_id = match mirror.source.client.topic(topic, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) => continue,
            found => found?.id.0,
        };
        if Hold::of_identity(source, &source.cluster_id, Some(present_id)).is_some() {
            late.push(format!(
                "the source has created the promoted topic `{topic}` again; move its producer, and delete it there"
            ));
            continue;
        }
        let described = mirror.target.describe_topic(topic, *topic_id).await?;
        let copied = |number: usize| {
            described
                .get(number)
                .and_then(|described| Bookmark::of_promotion(&described.state))
                .map_or(0, |last| last.source_end)
        };
        let ends = ends_of(&mirror.source.client, topic)
            .await?
            .into_iter()
            .enumerate();
        let grown = Vec::from_iter(
            ends.filter(|(number, end)| *end > copied(*number))
                .map(|(number, _)| format!("{topic}/{number} from offset {}", copied(number))),
        );
        if !grown.is_empty() {
            late.push(format!(
                "the source has records that the promoted topic lacks, in {}: {}; move their producer, copy them, \
                 and then stop mirroring the topic",
                human::plural(grown.len() as u64, "partition"),
                named(&grown, ", ")
            ));
        }
    }
    Ok(late)
}
