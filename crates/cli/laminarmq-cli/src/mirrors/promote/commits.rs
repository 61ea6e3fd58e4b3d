//! Tells the target which transactions the source has committed, for applications that repeat their commits when they start.

use bytes::Bytes;
use futures_util::future::join_all;
use laminarmq_client::ClientError;
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::{
    CommittedTransaction, ITEMS_MAX, MirrorRequest, MirrorView, Phase,
};
use laminarmq_text::output::{self, Harmless, human};

use super::late_records;
use crate::gaps::Gaps;
use crate::mirrors::context::Mirror;
use crate::mirrors::hold::Hold;
use crate::mirrors::names::quoted;
use crate::mirrors::nodes::{Nodes, patiently};
use crate::mirrors::topics::Scan;
use crate::recover::TRANSACTIONS_ADVICE;

/// Flink uses a new id for each checkpoint, and repeats only its last commits.
const STORED_MAX: usize = 100_000;

pub(super) enum Commits {
    /// The newest first.
    Known(Vec<CommittedTransaction>),
    /// With the reason.
    Unknown(String),
}

impl Commits {
    /// The source must be found unchanged afterwards, so that the target has the records of these transactions.
    pub(super) async fn read(
        mirror: &Mirror,
        scan: &Scan<'_>,
        earlier: &[MirrorView],
    ) -> Result<Self, Hold> {
        let source = &mirror.source.client;
        let Some((listed, coverage)) = source.committed_transactions().await? else {
            return Ok(Self::Known(Vec::new()));
        };
        if let Some(error) = coverage.silent.values().find(|error| !error.retriable()) {
            return Ok(Self::Unknown(match error {
                ClientError::Unsupported { .. } => {
                    "the source cannot list them, like Kafka before 3.0".to_owned()
                }
                other => other.to_string(),
            }));
        }
        if !coverage.is_complete() {
            let nodes = Gaps::of_list(&coverage).names();
            return Err(Hold::Unavailable(format!(
                "cannot list the transactions of {nodes}"
            )));
        }
        if listed.is_empty() {
            let reason = "the source lists none, although it may hide them from a login that may not describe their ids";
            return Ok(
                if source.options().security.login.is_some() || coverage.uncoordinated.is_none() {
                    Self::Unknown(reason.to_owned())
                } else {
                    Self::Known(Vec::new())
                },
            );
        }
        if let Some(reason) = obstacle(mirror, scan, earlier).await? {
            return Ok(Self::Unknown(reason));
        }
        let may_be_bumped = source.bumps_epochs().await?;
        let newest =
            listed
                .into_iter()
                .rev()
                .take(STORED_MAX)
                .map(|(_, state)| CommittedTransaction {
                    transactional_id: state.transactional_id,
                    producer_id: state.producer_id,
                    producer_epoch: state.producer_epoch,
                    may_be_bumped,
                });
        Ok(Self::Known(newest.collect()))
    }

    pub(super) fn warning(&self) -> Option<String> {
        match self {
            Self::Known(_) => None,
            Self::Unknown(reason) => Some(format!(
                "the commits of transactions are not copied, because {reason}; {TRANSACTIONS_ADVICE}"
            )),
        }
    }

    pub(super) async fn store(&self, target: &Nodes) -> Result<(), Hold> {
        let Self::Known(all) = self else {
            return Ok(());
        };
        let mut refusals = Vec::new();
        for some in all.chunks(ITEMS_MAX) {
            let mut rest = some.to_vec();
            patiently(async || offer(target, &mut rest, &mut refusals).await).await?;
        }
        if let Some(newest) = refusals.first() {
            let count = human::plural(refusals.len() as u64, "transaction");
            output::warn(
                Harmless::Decided,
                format_args!(
                    "the commits of {count} are not copied, such as that of {newest}; {TRANSACTIONS_ADVICE}"
                ),
            );
        }
        Ok(())
    }
}

/// A source does not say to which topics a committed transaction has written, so the target must have all.
async fn obstacle(
    mirror: &Mirror,
    scan: &Scan<'_>,
    earlier: &[MirrorView],
) -> Result<Option<String>, Hold> {
    let views = mirror.target.mirrors().await?;
    let mut promoted = earlier.to_vec();
    let mut others = Vec::from_iter(scan.sources.keys().filter(|name| {
        scan.views
            .get(*name)
            .is_none_or(|it| !scan.is_of_source(it))
    }));
    for name in &scan.unselected {
        let is_promoted = |view: &&MirrorView| {
            view.topic == *name && view.source.phase == Phase::Promoted && scan.is_of_source(view)
        };
        match views.iter().find(is_promoted) {
            Some(view) => promoted.push(view.clone()),
            None => others.push(name),
        }
    }
    if !others.is_empty() {
        return Ok(Some(format!(
            "they may have records in topics that are not promoted: {}",
            quoted(others)
        )));
    }
    let has_late_records = !late_records(mirror, &promoted).await?.is_empty();
    Ok(has_late_records
        .then(|| "the source has records that topics of an earlier promotion lack".to_owned()))
}

/// Each node takes those that it coordinates. Removes them from `rest`.
async fn offer(
    target: &Nodes,
    rest: &mut Vec<CommittedTransaction>,
    refusals: &mut Vec<String>,
) -> Result<(), Hold> {
    let json = [Bytes::from(
        serde_json::to_vec(rest).expect("plain fields always serialise"),
    )];
    let nodes = target.client.cluster().await?.nodes;
    let calls = nodes.iter().map(|node| {
        target.call::<Vec<Result<(), ControlError>>>(
            &node.address,
            MirrorRequest::StoreCommits,
            &json,
        )
    });
    let responses = join_all(calls).await;
    let mut positions = 0..;
    rest.retain(|transaction| {
        let position = positions.next().expect("the range has no end");
        let mut results = responses
            .iter()
            .flatten()
            .filter_map(|results| results.get(position));
        let decided = results.find(|result| !matches!(result, Err(ControlError::Unavailable(_))));
        if let Some(Err(error)) = decided {
            refusals.push(format!("`{}` ({error})", transaction.transactional_id));
        }
        decided.is_none()
    });
    if rest.is_empty() {
        return Ok(());
    }
    let unavailable = Hold::Unavailable(
        "a coordinator of transactions in the destination does not respond".to_owned(),
    );
    Err(responses
        .into_iter()
        .find_map(Result::err)
        .unwrap_or(unavailable))
}
