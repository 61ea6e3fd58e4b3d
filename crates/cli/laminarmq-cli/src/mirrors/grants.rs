//! Follows ACLs and quotas. A topic of the target lists those that the mirror has created, and it changes no others. The mirror also
//! lists the rights that both clusters have, and a reverse mirror all that both have. A key is an ACL or a limit as JSON, and its value
//! the id of the cluster that it follows.
//!
//! An entry is listed before it is created, and until after it is deleted. So a kill leaves none without its owner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use laminarmq_admin::acls::{self, Acl};
use laminarmq_admin::quotas::{self, Entity};
use laminarmq_admin::users;
use laminarmq_client::{
    Acks, Assignment, Client, ClientError, Consumer, Missing, NewTopic, Producer, ProducerOptions,
    clock,
};
use laminarmq_control::mirrors::{Direction, GRANTS_TOPIC, MirrorView, Phase, Remark};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{Compression, NewRecord};
use serde_json::{Value, json};

use super::hold::Hold;
use super::moved::{Acls, Moved};
use super::names::named;
use super::nodes::Nodes;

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
            remarks.extend(follow_acls(source, &owned, &nodes.mirrors().await?).await?);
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
    let of_other = users::describe(other, &[]).await.ok()?;
    let users = users::describe(one, &[]).await.ok()?.into_keys();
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

fn key_of_acl(acl: &Acl) -> String {
    key_of("acl", &acl.identity())
}

/// `views` are the present and former mirrors of the target.
async fn follow_acls(
    source: &Client,
    owned: &Owned<'_>,
    views: &[MirrorView],
) -> Result<Vec<Remark>, Hold> {
    let mut acls = Acls {
        source: BTreeSet::from_iter(acls::list(source).await?),
        target: BTreeSet::from_iter(acls::list(owned.target).await?),
        owned: BTreeSet::new(),
    };
    let is_owned = |acl: &&Acl| {
        owned.keys.contains(&key_of_acl(acl))
            || (acls.source.contains(*acl) && owned.adopts_acl(acl, views))
    };
    acls.owned = acls.target.iter().filter(is_owned).cloned().collect();
    let moved = Moved::read(owned.target, views, owned.cluster_id, &acls).await?;
    let wanted = moved.wanted(&acls);
    let mut remarks = change_acls(owned, &acls, &wanted).await?;
    remarks.extend(note_on_moved(&acls, &wanted));
    Ok(remarks)
}

async fn change_acls(
    owned: &Owned<'_>,
    acls: &Acls,
    wanted: &BTreeSet<Acl>,
) -> Result<Vec<Remark>, Hold> {
    let missing = wanted.difference(&acls.target);
    let listed = Vec::from_iter(missing.clone().chain(&acls.owned).map(key_of_acl));
    owned.add(listed.iter().collect()).await?;
    let (copies, mut substitutes): (Vec<_>, Vec<_>) =
        missing.cloned().partition(|acl| acls.source.contains(acl));
    substitutes.sort_by_key(|acl| !acl.denies());
    let (denials, rights): (Vec<_>, Vec<_>) = copies.into_iter().partition(Acl::denies);
    let (old_denials, old_rights): (Vec<_>, Vec<_>) = (acls.owned.difference(wanted))
        .cloned()
        .partition(Acl::denies);
    // In this order, no user ever has a right that neither the old nor the new ACLs give. Substitutes are derived from the old
    // ACLs, so they come first. But a target that rejects them must not prevent a revocation.
    let substituted = match acls::create(owned.target, &substitutes).await {
        Err(error) if error.retriable() => return Err(error.into()),
        result => result,
    };
    acls::delete(owned.target, &old_rights).await?;
    substituted?;
    acls::create(owned.target, &denials).await?;
    let created = acls::create(owned.target, &rights).await;
    acls::delete(owned.target, &old_denials).await?;
    let kept = BTreeSet::from_iter(wanted.iter().map(key_of_acl));
    let known = owned.of_kind("acl").chain(&listed);
    let removed = BTreeSet::from_iter(known.filter(|key| !kept.contains(*key)));
    owned.remove(&Vec::from_iter(removed)).await?;
    let mut remarks = omission("an ACL", created)?;
    remarks.extend(note_on_revoked(&old_rights));
    Ok(remarks)
}

fn note_on_revoked(rights: &[Acl]) -> Option<Remark> {
    let first = rights.first()?.text();
    Some(Remark::note(format!(
        "deleted rights in the target that the source has revoked, such as the ACL to {first}; if an application of the target needs \
         one, give it a right that the source lacks with `laminarmq acl create`"
    )))
}

fn note_on_moved(acls: &Acls, wanted: &BTreeSet<Acl>) -> Option<Remark> {
    (*wanted != acls.source).then(|| {
        Remark::note(
            "users of promoted topics keep rights on those topics that the source has revoked; to end them, run \
             `laminarmq acl delete` in the target"
                .to_owned(),
        )
    })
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
            let key = key_of_limit(&quota.entity, &name);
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

fn key_of_limit(entity: &Entity, name: &str) -> String {
    key_of("quota", &json!([entity.identity(), name]))
}

/// The ACLs and limits that mirrors have listed, each with the id of the cluster that it follows.
#[derive(Default)]
pub(crate) struct Mirrored(BTreeMap<String, String>);

impl Mirrored {
    pub(crate) async fn read(target: &Client) -> Result<Self, ClientError> {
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
        let mut owners = BTreeMap::new();
        while let Some(delivery) = consumer.next().await {
            for record in delivery?.records() {
                let record = record?;
                let key = String::from_utf8_lossy(&record.key.unwrap_or_default()).into_owned();
                match record.value {
                    Some(owner) => owners.insert(key, String::from_utf8_lossy(&owner).into_owned()),
                    None => owners.remove(&key),
                };
            }
        }
        Ok(Self(owners))
    }

    pub(crate) fn has_acl(&self, acl: &Acl) -> bool {
        self.0.contains_key(&key_of_acl(acl))
    }

    pub(crate) fn has_limit(&self, entity: &Entity, name: &str) -> bool {
        self.0.contains_key(&key_of_limit(entity, name))
    }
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
    /// The entries of the mirrors of other clusters, each with the id of its cluster.
    foreign: BTreeMap<String, String>,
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
        let Mirrored(owners) = Mirrored::read(target).await?;
        let (own, foreign): (BTreeMap<_, _>, _) = owners
            .into_iter()
            .partition(|(_, owner)| owner == cluster_id);
        Ok(Self {
            target,
            cluster_id,
            direction,
            keys: own.into_keys().collect(),
            foreign,
        })
    }

    /// On the way back, what both clusters have was copied from the target, and the source decides about it now.
    fn adopts(&self) -> bool {
        self.direction == Direction::Reverse
    }

    /// For an ACL that both clusters have. A right must end with that of the source, even if an operator created it, unless it follows
    /// another cluster. A denial of the target may protect its own topics.
    fn adopts_acl(&self, acl: &Acl, views: &[MirrorView]) -> bool {
        let is_followed = |cluster_id: &String| {
            let mut sources = views.iter().map(|view| &view.source);
            sources
                .any(|source| source.cluster_id == *cluster_id && source.phase != Phase::Promoted)
        };
        self.adopts()
            || !(acl.denies() || self.foreign.get(&key_of_acl(acl)).is_some_and(is_followed))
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
