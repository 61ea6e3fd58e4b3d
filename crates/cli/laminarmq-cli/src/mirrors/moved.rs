//! Decides which ACLs the target gets while some topics of the source are promoted, and others are still mirrors.
//!
//! Operators lock an application out of the source once it has moved, which should not lock it out of the target. But on mirrored
//! data, the ACLs that a mirror has copied never allow more than those of the source. Where the two conflict, the second rule wins.

use std::collections::BTreeSet;

use laminarmq_admin::acls::{Acl, GROUP, Operation, Pattern, TOPIC, TRANSACTIONAL_ID};
use laminarmq_client::{Client, Coordinator, SHARE};
use laminarmq_control::mirrors::{CLIENT_ID, MirrorView, Phase};

use super::groups;
use super::hold::Hold;
use super::shares::starts_of;

/// No client has this address, so a denial for it only closes its resources under `--acl-mode allow-if-none`.
const NO_HOST: &str = "0.0.0.0";

/// The ACLs of both clusters.
pub(super) struct Acls {
    pub(super) source: BTreeSet<Acl>,
    pub(super) target: BTreeSet<Acl>,
    /// Those of `target` that the mirror may delete.
    pub(super) owned: BTreeSet<Acl>,
}

/// The resources that have moved from the source to the target.
#[derive(Default)]
pub(super) struct Moved {
    topics: BTreeSet<String>,
    /// The groups of the target that have offsets in `topics`, and the groups of promoted queues.
    groups: BTreeSet<String>,
    /// The other groups that have offsets in mirrors, and the groups of mirrored queues.
    mirrored_groups: BTreeSet<String>,
}

impl Moved {
    /// `views` are the present and former mirrors of the target, whatever their source is.
    pub(super) async fn read(
        target: &Client,
        views: &[MirrorView],
        cluster_id: &str,
        acls: &Acls,
    ) -> Result<Self, Hold> {
        let mut moved = Self::default();
        let mut mirrors = BTreeSet::new();
        for view in views {
            let queue = view.is_queue.then(|| view.topic.clone());
            if view.source.phase != Phase::Promoted {
                mirrors.insert(view.topic.as_str());
                moved.mirrored_groups.extend(queue);
            } else if view.source.cluster_id == cluster_id {
                moved.topics.insert(view.topic.clone());
                moved.groups.extend(queue);
            }
        }
        let mut changed = acls.source.symmetric_difference(&acls.owned);
        if moved.topics.is_empty() || changed.all(|acl| acl.pattern.resource_type != GROUP) {
            return Ok(moved);
        }
        for (name, group) in groups::list(target).await? {
            let offsets = if group.protocol_type == SHARE {
                starts_of(target, &name, |_| true).await?.start
            } else {
                let coordinator = Coordinator::shared(target, &name, CLIENT_ID);
                coordinator.committed(None).await?
            };
            if offsets.keys().any(|topic| moved.topics.contains(topic)) {
                moved.groups.insert(name);
            } else if offsets.keys().any(|topic| mirrors.contains(topic.as_str())) {
                moved.mirrored_groups.insert(name);
            }
        }
        Ok(moved)
    }

    /// The ACLs of the source, with the changes that keep moved applications working.
    pub(super) fn wanted(&self, acls: &Acls) -> BTreeSet<Acl> {
        let mut wanted = acls.source.clone();
        let added = acls.source.difference(&acls.target);
        for denial in added.filter(|acl| acl.denies()) {
            if !self.locks_out_moved(denial, acls) {
                continue;
            }
            if self.is_only_about_moved(denial, acls) {
                wanted.remove(denial);
            } else if let Some(rights) = self.rights_cancelled_by(denial, acls) {
                wanted.retain(|acl| acl != denial && !rights.contains(&acl));
                wanted.insert(Acl {
                    host: NO_HOST.to_owned(),
                    ..denial.clone()
                });
            }
        }
        let removed = acls.owned.difference(&wanted);
        let (denials, rights): (Vec<_>, Vec<_>) = removed
            .flat_map(|acl| self.narrowed(acl, acls))
            .partition(Acl::denies);
        // A right that is kept without the denials that limited it would allow more than before.
        wanted.extend(denials.into_iter().filter(|denial| {
            denial.host != NO_HOST && rights.iter().any(|right| denial.may_limit(right))
        }));
        wanted.extend(rights);
        wanted
    }

    fn locks_out_moved(&self, denial: &Acl, acls: &Acls) -> bool {
        let rights = acls.target.iter().filter(|acl| !acl.denies());
        let limited = rights.filter(|right| denial.may_limit(right));
        let mut needed = limited.flat_map(|right| self.narrowed(right, acls));
        needed.any(|right| denial.may_limit(&right))
    }

    /// The rights whose deletion has the effect of `denial` on all that has not moved. `None`: no deletions have that effect.
    fn rights_cancelled_by<'a>(&self, denial: &Acl, acls: &'a Acls) -> Option<Vec<&'a Acl>> {
        let is_limited = |acl: &&Acl| !acl.denies() && denial.may_limit(acl);
        let local = acls.target.difference(&acls.owned);
        let mut rights = Vec::from_iter(acls.source.iter().chain(local).filter(is_limited));
        rights.retain(|right| !self.is_only_about_moved(right, acls));
        let may_delete = |right: &Acl| acls.owned.contains(right) || !acls.target.contains(right);
        let is_replaceable = rights
            .iter()
            .all(|right| denial.covers(right) && may_delete(right));
        is_replaceable.then_some(rights)
    }

    fn is_only_about_moved(&self, acl: &Acl, acls: &Acls) -> bool {
        self.narrowed(acl, acls).contains(acl)
    }

    /// The parts of `acl` that are about what a moved application uses. No right on the cluster is among them.
    fn narrowed(&self, acl: &Acl, acls: &Acls) -> Vec<Acl> {
        let pattern = &acl.pattern;
        let names = match pattern.resource_type {
            TOPIC => &self.topics,
            GROUP if self.user_may(acl, Operation::Read, acls) => {
                // A group may have no offsets yet.
                if pattern.is_one_name() && !self.mirrored_groups.contains(&pattern.name) {
                    return vec![acl.clone()];
                }
                &self.groups
            }
            // Applications invent these ids, and they give no access to records.
            TRANSACTIONAL_ID if self.user_may(acl, Operation::Write, acls) => {
                return vec![acl.clone()];
            }
            _ => return Vec::new(),
        };
        let covered = pattern.select(names);
        Vec::from_iter(covered.map(|name| Acl {
            pattern: Pattern::literal(pattern.resource_type, name),
            ..acl.clone()
        }))
    }

    /// Whether the target allows a user of `acl` this operation on a promoted topic.
    fn user_may(&self, acl: &Acl, operation: Operation, acls: &Acls) -> bool {
        acls.target.iter().any(|right| {
            !right.denies()
                && right.pattern.resource_type == TOPIC
                && right.includes(operation as i8)
                && right.shares_user_with(acl)
                && right.pattern.select(&self.topics).next().is_some()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::ValueEnum;
    use laminarmq_admin::acls::{ALLOW, CLUSTER, DENY, LITERAL, PREFIXED};

    /// Reads lists such as "+app read topic pay*, -app all group g".
    fn parse(text: &str) -> BTreeSet<Acl> {
        let parse_one = |text: &str| {
            let words = Vec::from_iter(text[1..].split(' '));
            let prefix = words[3].strip_suffix('*').filter(|name| !name.is_empty());
            Acl {
                principal: format!("User:{}", words[0]),
                permission: if text.starts_with('+') { ALLOW } else { DENY },
                operation: Operation::from_str(words[1], false).unwrap() as i8,
                pattern: Pattern {
                    resource_type: match words[2] {
                        "topic" => TOPIC,
                        "group" => GROUP,
                        "id" => TRANSACTIONAL_ID,
                        _ => CLUSTER,
                    },
                    name: prefix.unwrap_or(words[3]).to_owned(),
                    pattern_type: if prefix.is_some() { PREFIXED } else { LITERAL },
                },
                host: (*words.get(4).unwrap_or(&"*")).to_owned(),
            }
        };
        text.split_terminator(", ").map(parse_one).collect()
    }

    /// The mirror has copied `before`, and the source has `source` now. A second pass must change nothing.
    #[track_caller]
    fn check(before: &str, source: &str, expected: &str) {
        let moved = Moved {
            topics: ["pay-old".to_owned()].into(),
            groups: ["moved".to_owned()].into(),
            mirrored_groups: ["staying".to_owned()].into(),
        };
        for copied in [before, expected] {
            let acls = Acls {
                source: parse(source),
                target: parse(copied),
                owned: parse(copied),
            };
            assert_eq!(moved.wanted(&acls), parse(expected), "after {copied}");
        }
    }

    #[test]
    fn revoked_right_stays_only_on_moved_resources() {
        let kept = "+a read topic pay-old";
        for revoked in [
            "+a read topic *",
            "+a read topic pay*",
            "+a read topic pay-old, +a read topic pay-new, +b read topic pay-new",
            "+a read topic pay-old, +a alter cluster kafka-cluster",
            "+a read topic pay-old, +a read group staying, +b read group moved, +a write id t*",
        ] {
            check(revoked, "", kept);
        }
        check(
            "+a all topic *, +a read group *, +a read group new, +a write id t*",
            "",
            "+a all topic pay-old, +a read group moved, +a read group new, +a write id t*",
        );
    }

    #[test]
    fn kept_right_keeps_its_denials() {
        check(
            "+a all topic *, -a read topic pay*, -b read topic *",
            "",
            "+a all topic pay-old, -a read topic pay-old",
        );
    }

    #[test]
    fn new_denial_holds_on_all_that_has_not_moved() {
        let wide = "+a read topic pay*";
        check(wide, &format!("{wide}, -a read topic pay-old"), wide);
        check(
            wide,
            &format!("{wide}, -a all topic *"),
            "+a read topic pay-old, -a all topic * 0.0.0.0",
        );
        for (right, denial) in [
            (wide, "-a read topic pay-new"),
            (wide, "-b read topic *"),
            (wide, "-b read topic pay-old"),
            (wide, "-a all cluster kafka-cluster"),
            (wide, "-a read group staying"),
            (wide, "-a describe topic *"),
            (wide, "-a read topic * 10.0.0.1"),
            ("+* read topic *", "-a read topic *"),
            ("+a all topic *", "-a read topic *"),
            ("+a read topic *", "-a read topic pay*"),
        ] {
            let source = format!("{right}, {denial}");
            check(right, &source, &source);
        }
    }
}
