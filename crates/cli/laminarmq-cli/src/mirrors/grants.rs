//! Follows ACLs and quotas. A topic of the target lists those that the mirror has created, and it changes no others. A reverse mirror
//! also lists those that both clusters have. A key is an ACL or a limit as JSON, and its value the id of the cluster that it follows.
//!
//! An entry is listed before it is created, and until after it is deleted. So a kill leaves none without its owner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use laminarmq_client::{
    Acks, Assignment, Client, ClientError, Consumer, Missing, NewTopic, Producer, ProducerOptions,
    clock,
};
use laminarmq_control::mirrors::{Direction, GRANTS_TOPIC, MirrorView, Phase, Remark};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{Compression, NewRecord};
use serde_json::{Value, json};

use super::hold::Hold;
use super::names::named;
use super::nodes::Nodes;
use crate::acl::requests as acls;
use crate::acl::rule::Acl;
use crate::quota::entity::Entity;
use crate::quota::requests as quotas;
use crate::user::credentials;

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct GrantArgs {
    /// Also mirror all ACLs, including denials and removals
    #[arg(long)]
    acls: bool,
    /// Also mirror all quotas of users and clients
    #[arg(long)]
    quotas: bool,
}

impl GrantArgs {
    pub(super) async fn follow(
        self,
        source: &Client,
        nodes: &Nodes,
        cluster_id: &str,
        direction: Direction,
    ) -> Result<Vec<Remark>, Hold> {
        let target = &nodes.client;
        let mut remarks = Vec::new();
        if !self.acls && !self.quotas {
            return Ok(remarks);
        }
        if source.cluster().await?.id.unwrap_or_default() != cluster_id {
            return Err(Hold::OtherCluster);
        }
        let owned = Owned::read(target, cluster_id, direction).await?;
        if self.acls {
            let mut promoted = nodes.mirrors().await?;
            promoted.retain(|view| {
                view.source.phase == Phase::Promoted && view.source.cluster_id == cluster_id
            });
            remarks.extend(follow_acls(source, &owned, &promoted).await?);
            remarks.extend(missing_users(source, target).await.map(Remark::note));
            remarks.extend(surplus_rights(source, target).await.map(Remark::note));
        }
        if self.quotas {
            remarks.extend(follow_quotas(source, &owned).await?);
        }
        Ok(remarks)
    }
}

/// The users with passwords that only `one` has, if both clusters list theirs.
async fn users_only_in(one: &Client, other: &Client) -> Option<String> {
    let of_other = credentials::describe(other, &[]).await.ok()?;
    let users = credentials::describe(one, &[]).await.ok()?.into_keys();
    let users = Vec::from_iter(users.filter(|user| !of_other.contains_key(user)));
    (!users.is_empty()).then(|| named(&users, ", "))
}

async fn missing_users(source: &Client, target: &Client) -> Option<String> {
    let names = users_only_in(source, target).await?;
    Some(format!(
        "passwords cannot be copied, so create these users in the target with `laminarmq user create`: {names}"
    ))
}

/// Names the ACLs by which the target allows more than the source, if both clusters list theirs.
async fn surplus_rights(source: &Client, target: &Client) -> Option<String> {
    let of_source = match acls::list(source).await {
        Err(error) if error.is_denied() || error.retriable() => {
            return Some(format!(
                "the ACLs and the users of the clusters are not compared: {error}"
            ));
        }
        listed => BTreeSet::from_iter(listed.ok()?),
    };
    let of_target = BTreeSet::from_iter(acls::list(target).await.ok()?);
    let rights = of_target.difference(&of_source).filter(|acl| !acl.denies());
    let denials = of_source.difference(&of_target).filter(|acl| acl.denies());
    let rights = rights.map(|acl| format!("only the target has the ACL to {}", acl.text()));
    let all = Vec::from_iter(
        rights.chain(denials.map(|acl| format!("only the source has the ACL to {}", acl.text()))),
    );
    (!all.is_empty()).then(|| {
        format!(
            "the target may allow what the source has revoked: {}; check `laminarmq acl list`",
            named(&all, "; ")
        )
    })
}

/// What a promotion would change about who may do what.
pub(super) async fn differences(source: &Client, target: &Client) -> Vec<String> {
    let surplus_users = users_only_in(target, source).await.map(|names| {
        format!("only the target has these users: {names}; if the source has deleted one, run `laminarmq user delete` in the target")
    });
    let all = [
        missing_users(source, target).await,
        surplus_users,
        surplus_rights(source, target).await,
    ];
    all.into_iter().flatten().collect()
}

/// Operators lock an application out of the source once it has moved, which must not lock it out of the target. Returns whether
/// `wanted` had such changes.
fn keep_moved_users(
    wanted: &mut BTreeMap<String, Acl>,
    present: &BTreeMap<String, Acl>,
    owned: &Owned<'_>,
    promoted: &[MirrorView],
) -> bool {
    let is_about_promoted = |acl: &Acl| {
        promoted
            .iter()
            .any(|view| acl.applies_to_topic(&view.topic))
    };
    let rights = present.iter().filter(|(_, acl)| !acl.denies());
    let moved = BTreeSet::from_iter(
        rights
            .clone()
            .filter(|(_, acl)| is_about_promoted(acl))
            .map(|(_, acl)| acl.user()),
    );
    let has_moved = |acl: &Acl| moved.contains(&acl.user()) || is_about_promoted(acl);
    let of_source = wanted.clone();
    wanted.retain(|key, acl| !acl.denies() || present.contains_key(key) || !has_moved(acl));
    let kept = rights.filter(|(key, acl)| owned.keys.contains(*key) && has_moved(acl));
    wanted.extend(kept.map(|(key, acl)| (key.clone(), acl.clone())));
    *wanted != of_source
}

async fn follow_acls(
    source: &Client,
    owned: &Owned<'_>,
    promoted: &[MirrorView],
) -> Result<Vec<Remark>, Hold> {
    let by_key = |list: Vec<Acl>| {
        BTreeMap::from_iter(
            list.into_iter()
                .map(|acl| (key_of("acl", &acl.identity()), acl)),
        )
    };
    let mut wanted = by_key(acls::list(source).await?);
    let present = by_key(acls::list(owned.target).await?);
    let has_kept = keep_moved_users(&mut wanted, &present, owned, promoted);
    let missing = wanted.iter().filter(|(key, _)| !present.contains_key(*key));
    let removed = Vec::from_iter(
        owned
            .of_kind("acl")
            .filter(|key| !wanted.contains_key(*key)),
    );
    let (old_denials, old_rights): (Vec<_>, Vec<_>) = removed
        .iter()
        .filter_map(|key| present.get(*key).cloned())
        .partition(Acl::denies);
    let (denials, rights): (Vec<_>, Vec<_>) =
        missing.map(|(_, acl)| acl.clone()).partition(Acl::denies);
    let listed = wanted
        .keys()
        .filter(|key| owned.adopts() || !present.contains_key(*key));
    owned.add(listed.collect()).await?;
    // In this order, no user ever has a right that neither the old nor the new ACLs give.
    acls::delete(owned.target, &old_rights).await?;
    acls::create(owned.target, &denials).await?;
    let created = acls::create(owned.target, &rights).await;
    acls::delete(owned.target, &old_denials).await?;
    owned.remove(&removed).await?;
    let mut remarks = omission("an ACL", created)?;
    remarks.extend(has_kept.then(|| {
        Remark::note("users of promoted topics keep rights that the source has revoked; change their ACLs in the target".to_owned())
    }));
    Ok(remarks)
}

async fn follow_quotas(source: &Client, owned: &Owned<'_>) -> Result<Vec<Remark>, Hold> {
    let wanted = limits_of(source).await?;
    let present = limits_of(owned.target).await?;
    let mut remarks = Vec::new();
    for (
        key,
        Limit {
            entity,
            name,
            value,
        },
    ) in &wanted
    {
        match present.get(key) {
            Some(old) if old.value.total_cmp(value).is_eq() => {
                owned
                    .add(Vec::from_iter(owned.adopts().then_some(key)))
                    .await?;
            }
            Some(_) if !owned.keys.contains(key) => remarks.push(Remark::note(format!(
                "the target keeps its own {name} of {entity}"
            ))),
            _ => {
                owned.add(vec![key]).await?;
                let altered =
                    quotas::alter(owned.target, entity.clone(), &[(name, Some(*value))]).await;
                remarks.extend(omission("a quota", altered.map(drop))?);
            }
        }
    }
    let removed = Vec::from_iter(
        owned
            .of_kind("quota")
            .filter(|key| !wanted.contains_key(*key)),
    );
    for Limit { entity, name, .. } in removed.iter().filter_map(|key| present.get(*key)) {
        quotas::alter(owned.target, entity.clone(), &[(name, None)]).await?;
    }
    owned.remove(&removed).await?;
    Ok(remarks)
}

/// The target has no use for some entries of Kafka, such as those about delegation tokens.
fn omission(what: &str, result: Result<(), ClientError>) -> Result<Vec<Remark>, Hold> {
    match result {
        Ok(()) => Ok(Vec::new()),
        Err(error) if error.code() == Some(ErrorCode::INVALID_REQUEST) => Ok(vec![Remark::note(
            format!("{what} is not mirrored: {error}"),
        )]),
        Err(error) => Err(error.into()),
    }
}

/// The values of all quotas, by a description of each.
pub(super) async fn quota_values(client: &Client) -> Result<BTreeMap<String, String>, ClientError> {
    let limits = limits_of(client).await?.into_values();
    Ok(limits
        .map(|it| {
            (
                format!("{} of {}", it.name, it.entity),
                it.value.to_string(),
            )
        })
        .collect())
}

/// One value of a quota.
struct Limit {
    entity: Entity,
    name: String,
    value: f64,
}

async fn limits_of(client: &Client) -> Result<BTreeMap<String, Limit>, ClientError> {
    let mut limits = BTreeMap::new();
    for quota in quotas::describe(client, &Entity::default()).await? {
        for (name, value) in quota.values {
            let key = key_of("quota", &json!([quota.entity.identity(), name]));
            limits.insert(
                key,
                Limit {
                    entity: quota.entity.clone(),
                    name,
                    value,
                },
            );
        }
    }
    Ok(limits)
}

fn key_of(kind: &str, identity: &Value) -> String {
    format!("{kind} {identity}")
}

/// The entries that the mirror of one cluster had created when a pass began.
struct Owned<'a> {
    target: &'a Client,
    cluster_id: &'a str,
    direction: Direction,
    keys: BTreeSet<String>,
}

impl<'a> Owned<'a> {
    async fn read(
        target: &'a Client,
        cluster_id: &'a str,
        direction: Direction,
    ) -> Result<Self, ClientError> {
        if let Err(ClientError::NoSuchTopic(name)) =
            target.topic(GRANTS_TOPIC, Missing::Refuse).await
        {
            let configs = vec![("cleanup.policy".to_owned(), "compact".to_owned())];
            target
                .create_topic(
                    &NewTopic {
                        name,
                        partitions: Some(1),
                        replicas: None,
                        configs,
                    },
                    false,
                )
                .await?;
        }
        let (from, end) = target.bounds(GRANTS_TOPIC, &[0]).await?[&0];
        let mut consumer = Consumer::open(
            target,
            GRANTS_TOPIC,
            &[Assignment {
                partition: 0,
                from,
                to: Some(end),
            }],
        );
        let mut keys = BTreeSet::new();
        while let Some(delivery) = consumer.next().await {
            for record in delivery?.records() {
                let record = record?;
                let key = String::from_utf8_lossy(&record.key.unwrap_or_default()).into_owned();
                if record.value.is_some_and(|owner| owner == cluster_id) {
                    keys.insert(key)
                } else {
                    keys.remove(&key)
                };
            }
        }
        Ok(Self {
            target,
            cluster_id,
            direction,
            keys,
        })
    }

    /// On the way back, what both clusters have was copied from the target, and the source decides about it now.
    fn adopts(&self) -> bool {
        self.direction == Direction::Reverse
    }

    fn of_kind(&self, kind: &str) -> impl Iterator<Item = &String> {
        self.keys.iter().filter(move |key| key.starts_with(kind))
    }

    async fn add(&self, mut keys: Vec<&String>) -> Result<(), Hold> {
        keys.retain(|key| !self.keys.contains(*key));
        self.write(&keys, Some(self.cluster_id.as_bytes())).await
    }

    async fn remove(&self, keys: &[&String]) -> Result<(), Hold> {
        self.write(keys, None).await
    }

    async fn write(&self, keys: &[&String], value: Option<&[u8]>) -> Result<(), Hold> {
        if keys.is_empty() {
            return Ok(());
        }
        let topic = self.target.topic(GRANTS_TOPIC, Missing::Refuse).await?;
        let options = ProducerOptions {
            acks: Acks::All,
            codec: Compression::None,
            linger: Duration::from_secs(1),
            batch_bytes: 64 << 10,
            first_partition: 0,
        };
        let mut producer = Producer::open(self.target, &topic, options).await?;
        for key in keys {
            let record = NewRecord {
                timestamp: clock::wall_ms(),
                key: Some(key.as_bytes()),
                value,
                headers: &[],
            };
            if producer
                .push(&record, Some(0), 0, clock::now())
                .await
                .is_err()
            {
                break;
            }
        }
        let mut summary = producer.finish().await;
        match summary.failures.pop() {
            Some(unwritten) => Err(unwritten.error.into()),
            None if summary.refused_count > 0 => Err(Hold::Refused(format!(
                "`{GRANTS_TOPIC}` rejects records; check its configs"
            ))),
            None => Ok(()),
        }
    }
}
