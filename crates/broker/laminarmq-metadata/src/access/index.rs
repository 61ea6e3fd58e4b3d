//! The ACLs, arranged for decisions: by user, type of resource, name and address. Each step is a binary search.
//!
//! A change rebuilds only the entries of its users and patterns. All others stay shared with the images before it.

use super::host::{Host, parse_host};
use super::rights::Rights;
use crate::shared_map::SharedMap;
use crate::{Acl, AclEntry, Acls, ResourcePattern};
use core::net::IpAddr;
use ipnet::IpNet;
use laminarmq_types::access::{Operation, PatternType, ResourceType};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// As the name of a user or of a literal pattern, it stands for all.
pub(super) const WILDCARD: &str = "*";

/// The user of an ACL. One for any other type of principal matches no client.
pub(super) fn user_of(entry: &AclEntry) -> Option<&str> {
    entry.principal.strip_prefix("User:")
}

/// No `Names` in it is empty.
#[derive(Debug, Default, Clone)]
pub struct AclIndex {
    by_user: SharedMap<(Arc<str>, ResourceType), Arc<Names>>,
    /// The patterns of all ACLs, also of those that can match no client. They have no rights here.
    protected: SharedMap<ResourceType, Arc<Names>>,
}

#[derive(Debug, Default, Clone)]
struct Names {
    all: Option<Hosts>,
    literals: SharedMap<Arc<str>, Hosts>,
    prefixes: SharedMap<Arc<str>, Hosts>,
}

#[derive(Debug, Default, Clone)]
struct Hosts {
    any: Rights,
    ranges: Box<[(IpNet, Rights)]>,
    /// The distinct prefix lengths of `ranges`.
    lengths: Box<[u8]>,
}

impl AclIndex {
    /// Turns the index of `earlier` into that of `acls`.
    pub(crate) fn update(&mut self, earlier: &Acls, acls: &Acls) {
        let mut changed = acls.changed_since(earlier);
        changed.dedup_by(|a, b| a.pattern == b.pattern && a.entry.principal == b.entry.principal);
        for Acl { pattern, entry } in changed.into_iter().map(Arc::as_ref) {
            let is_protected = acls.of_pattern(pattern, "", "").next().is_some();
            let marker = is_protected.then(Hosts::default);
            set(&mut self.protected, pattern.resource_type, pattern, marker);
            if let Some(user) = user_of(entry) {
                let from_user = acls.of_pattern(pattern, &entry.principal, "");
                let of_user = from_user.take_while(|acl| acl.entry.principal == entry.principal);
                let key = (user.into(), pattern.resource_type);
                set(&mut self.by_user, key, pattern, Hosts::of(of_user));
            }
        }
    }

    /// Whether an ACL of any user matches the resource.
    pub(super) fn protects(&self, (resource_type, name): (ResourceType, &str)) -> bool {
        self.protected.get(&resource_type).is_some_and(|names| {
            names.literals.get(name).is_some() || names.covering(name).next().is_some()
        })
    }

    fn names(&self, user: &str, resource_type: ResourceType) -> impl Iterator<Item = &Arc<Names>> {
        [user, WILDCARD].into_iter().filter_map(move |user| {
            let wanted = (user, resource_type);
            self.by_user.get_by(|key| (&*key.0, key.1).cmp(&wanted))
        })
    }

    /// What all ACLs that match allow and deny.
    pub(super) fn rights(
        &self,
        user: &str,
        address: Option<IpAddr>,
        (resource_type, name): (ResourceType, &str),
    ) -> Rights {
        let names = self.names(user, resource_type);
        names.fold(Rights::default(), |all, names| {
            let literal = names.literals.get(name).map(|hosts| hosts.rights(address));
            all | names.rights_below(name, address) | literal.unwrap_or_default()
        })
    }

    /// A pattern that allows the user to write to some topic, which need not exist. This visits the user's patterns.
    pub(super) fn writable_pattern(
        &self,
        user: &str,
        address: Option<IpAddr>,
    ) -> Option<(PatternType, &str)> {
        let topic = ResourceType::Topic;
        let write = Operation::Write;
        let allows = |hosts: &Hosts| hosts.rights(address).allowed.contains(write);
        let is_open_below = |prefix: &str| {
            let mut names = self.names(user, topic);
            !names.any(|names| names.rights_below(prefix, address).denied.contains(write))
        };
        let is_open = |name: &str| {
            let rights = self.rights(user, address, (topic, name));
            !rights.denied.contains(write)
        };
        self.names(user, topic).find_map(|names| {
            if names.all.as_ref().is_some_and(allows) && is_open_below("") {
                return Some((PatternType::Literal, WILDCARD));
            }
            let mut prefixes = names.prefixes.iter();
            if let Some((text, _)) =
                prefixes.find(|(text, hosts)| allows(hosts) && is_open_below(text))
            {
                return Some((PatternType::Prefixed, &**text));
            }
            let mut literals = names.literals.iter();
            let found = literals.find(|(name, hosts)| allows(hosts) && is_open(name));
            found.map(|(name, _)| (PatternType::Literal, &**name))
        })
    }
}

/// Sets the hosts of a pattern among the names with this key, or removes the pattern.
fn set<K: Ord + Clone>(
    map: &mut SharedMap<K, Arc<Names>>,
    key: K,
    pattern: &ResourcePattern,
    hosts: Option<Hosts>,
) {
    // Outside of the map, names that this update has copied already are not copied again.
    let mut names = map.remove(&key).unwrap_or_default();
    Arc::make_mut(&mut names).set(pattern, hosts);
    if !names.is_empty() {
        map.insert(key, names);
    }
}

impl Names {
    fn is_empty(&self) -> bool {
        self.all.is_none() && self.literals.is_empty() && self.prefixes.is_empty()
    }

    fn set(&mut self, pattern: &ResourcePattern, hosts: Option<Hosts>) {
        let name = pattern.name.as_str();
        let map = match (pattern.pattern_type, name) {
            (PatternType::Literal, WILDCARD) => {
                self.all = hosts;
                return;
            }
            (PatternType::Literal, _) => &mut self.literals,
            (PatternType::Prefixed, _) => &mut self.prefixes,
        };
        match hosts {
            Some(hosts) => map.insert(name.into(), hosts),
            None => map.remove(name),
        };
    }

    /// A prefix of `name` is also one of all texts between the two, so it is within what `name` shares with the last text before.
    fn longest_prefix(&self, mut name: &[u8]) -> Option<&(Arc<str>, Hosts)> {
        loop {
            let last = self.prefixes.last_before(|text| text.as_bytes() <= name)?;
            let pairs = last.0.bytes().zip(name);
            let shared = pairs.take_while(|(a, b)| a == *b).count();
            if shared == last.0.len() {
                return Some(last);
            }
            name = &name[..shared];
        }
    }

    /// The hosts of the patterns that match all names which start with `prefix`.
    fn covering(&self, prefix: &str) -> impl Iterator<Item = &Hosts> {
        let longest = self.longest_prefix(prefix.as_bytes());
        let prefixes = std::iter::successors(longest, |(text, _)| {
            self.longest_prefix(text.as_bytes().split_last()?.1)
        });
        self.all.iter().chain(prefixes.map(|(_, hosts)| hosts))
    }

    /// What applies to all names that start with `prefix`.
    fn rights_below(&self, prefix: &str, address: Option<IpAddr>) -> Rights {
        let matching = self.covering(prefix);
        matching.fold(Rights::default(), |all, hosts| all | hosts.rights(address))
    }
}

impl Hosts {
    /// `None` if none of the ACLs can match a client.
    fn of<'a>(acls: impl Iterator<Item = &'a Acl>) -> Option<Self> {
        let rules =
            acls.filter_map(|acl| Some((parse_host(&acl.entry.host)?, Rights::of(&acl.entry))));
        let mut rules = rules.peekable();
        rules.peek()?;
        let mut any = Rights::default();
        let mut ranges = BTreeMap::new();
        for (host, rights) in rules {
            let all = match host {
                Host::Any => &mut any,
                Host::Range(range) => ranges.entry(range).or_default(),
            };
            *all = *all | rights;
        }
        let lengths: BTreeSet<_> = ranges.keys().map(IpNet::prefix_len).collect();
        Some(Self {
            any,
            ranges: ranges.into_iter().collect(),
            lengths: lengths.into_iter().collect(),
        })
    }

    fn rights(&self, address: Option<IpAddr>) -> Rights {
        let matching = self.lengths.iter().filter_map(|length| {
            let range = IpNet::new(address?.to_canonical(), *length).ok()?;
            let found = self
                .ranges
                .binary_search_by_key(&range.trunc(), |entry| entry.0);
            Some(self.ranges[found.ok()?].1)
        });
        matching.fold(self.any, |all, it| all | it)
    }
}

#[cfg(test)]
mod tests {
    use crate::access::tests::image_after;
    use crate::{Acl, AclCommand, AclEntry, ResourcePattern};
    use laminarmq_types::access::{Operation, PatternType, Permission, ResourceType};
    use std::sync::Arc;

    fn acl(number: usize) -> Acl {
        Acl {
            pattern: ResourcePattern {
                resource_type: ResourceType::Topic,
                pattern_type: PatternType::Literal,
                name: format!("t{number}"),
            },
            entry: AclEntry {
                principal: format!("User:u{}", number % 20),
                host: "*".to_owned(),
                operation: Operation::Read,
                permission: Permission::Allow,
            },
        }
    }

    #[test]
    fn change_of_one_acl_rebuilds_only_the_names_of_its_user() {
        let image = image_after([AclCommand::Create((0..100).map(acl).collect())]);
        let before = &image.security().acls;
        for numbers in [0..101, 1..100] {
            let changed = image_after([AclCommand::Create(numbers.map(acl).collect())]);
            let mut index = image.acl_index().clone();
            index.update(before, &changed.security().acls);
            let pairs = index.by_user.iter().zip(image.acl_index().by_user.iter());
            let rebuilt = pairs.filter(|((_, new), (_, old))| !Arc::ptr_eq(new, old));
            assert_eq!(rebuilt.count(), 1);
        }
    }
}
