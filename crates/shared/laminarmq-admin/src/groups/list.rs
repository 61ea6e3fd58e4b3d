//! Lists groups with their lag.
//!
//! Kafka's protocol takes requests for each group. A page comes from one control request to each node, which counts
//! the lag by the same rule.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use laminarmq_control::messages::Request;
use laminarmq_control::usage::{GroupOrder, GroupQuery, GroupReport, GroupUsage, UsageRequest};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::ASKED_AT_ONCE;
use super::lag::{self, Logs};
use super::progress::Progress;
use crate::{Admin, ClientError, Coordinator, DescribedMember, ListedGroup};

/// The lag of each group whose coordinator and partition leaders respond.
pub async fn lags(
    admin: &Admin,
    groups: &[ListedGroup],
) -> Result<BTreeMap<String, i64>, ClientError> {
    // A short timeout: the rest of the list is already there.
    let patience = admin.options().query_timeout;
    let mut known = Vec::new();
    for some in groups.chunks(ASKED_AT_ONCE) {
        let queries = Vec::from_iter(
            some.iter()
                .map(|group| timeout(patience, fetch(admin, group))),
        );
        let responses = join_all(queries).await;
        for (group, response) in some.iter().zip(responses) {
            if let Ok(Ok((progress, members))) = response {
                known.push((group, progress, members));
            }
        }
    }
    let mut topics = BTreeSet::new();
    for (_, progress, members) in &known {
        topics.extend(lag::topics_of(progress, members));
    }
    let logs = Logs::fetch(admin, topics).await?;
    let lags = known.iter().filter_map(|(group, progress, members)| {
        Some((
            group.name.clone(),
            lag::total(&logs.rows(progress, members))?,
        ))
    });
    Ok(lags.collect())
}

async fn fetch(
    admin: &Admin,
    group: &ListedGroup,
) -> Result<(Progress, Vec<DescribedMember>), ClientError> {
    let coordinator = Coordinator::of(admin, &group.name);
    let members = match group.has_members() {
        Some(false) => Vec::new(),
        _ => coordinator.describe().await?.members,
    };
    let progress = Progress::fetch(&coordinator, &group.protocol_type).await?;
    Ok((progress, members))
}

#[derive(Debug)]
pub struct GroupPage {
    pub groups: Vec<GroupUsage>,
    pub has_more: bool,
    /// Their groups may be missing.
    pub silent_nodes: Vec<i32>,
    /// See [`GroupReport::is_progress_known`].
    pub is_progress_known: bool,
}

/// The first groups that match. With a `topic`, only those that read it, with their lag there.
pub async fn page(
    admin: &Admin,
    query: &GroupQuery,
    topic: Option<String>,
) -> Result<GroupPage, ClientError> {
    // One group more shows whether another page follows.
    let longer = GroupQuery {
        limit: query.limit + 1,
        ..query.clone()
    };
    let mut page = if let Some(topic) = topic {
        gather::<Vec<GroupUsage>>(admin, UsageRequest::GroupsOfTopic(topic)).await?
    } else if query.order == GroupOrder::Name && query.stalled_seconds_min.is_none() {
        let request = UsageRequest::Groups {
            after: query.after.clone().map(|(_, name)| name),
            search: query.search.clone(),
            limit: longer.limit,
        };
        gather::<Vec<GroupUsage>>(admin, request).await?
    } else {
        gather::<GroupReport>(admin, UsageRequest::SortedGroups(longer.clone())).await?
    };
    longer.select(&mut page.groups);
    page.has_more = page.groups.len() > query.limit;
    page.groups.truncate(query.limit);
    Ok(page)
}

/// The groups of all nodes. One that changes its coordinator may be reported twice, and counts once.
async fn gather<Response>(admin: &Admin, request: UsageRequest) -> Result<GroupPage, ClientError>
where
    Response: DeserializeOwned + Into<GroupReport>,
{
    let responses = admin
        .control_all::<Response>(&Request::Usage(request))
        .await?;
    let mut by_name = BTreeMap::new();
    let mut silent_nodes = Vec::new();
    let mut is_progress_known = true;
    for (node, response) in responses {
        let Ok(report) = response.map(Into::<GroupReport>::into) else {
            silent_nodes.push(node);
            continue;
        };
        is_progress_known &= report.is_progress_known;
        by_name.extend(
            report
                .groups
                .into_iter()
                .map(|group| (group.name.clone(), group)),
        );
    }
    Ok(GroupPage {
        groups: by_name.into_values().collect(),
        has_more: false,
        silent_nodes,
        is_progress_known,
    })
}
