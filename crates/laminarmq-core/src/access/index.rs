//! The ACLs, arranged for decisions: by user, type of resource, name and address. Each step is a binary search.

use super::host::{Host, parse_host};
use super::rights::Rights;
use crate::metadata::{AclEntry, Acls, Operation, PatternType, ResourcePattern, ResourceType};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// As the name of a user or of a literal pattern, it stands for all.
pub(super) const WILDCARD: &str = "*";

/// The user of an ACL. One for any other type of principal matches nobody.
pub(super) fn user_of(entry: &AclEntry) -> Option<&str> {
    entry.principal.strip_prefix("User:")
}

#[derive(Debug, Default)]
pub struct AclIndex {
    users: BTreeMap<Box<str>, Types>,
    everyone: Types,
}

type Types = BTreeMap<ResourceType, Names>;

#[derive(Debug, Default)]
struct Names {
    all: Hosts,
    literals: BTreeMap<Box<str>, Hosts>,
    /// Sorted by their texts.
    prefixes: Vec<Prefix>,
}

#[derive(Debug)]
struct Prefix {
    text: Box<str>,
    hosts: Hosts,
    /// The position of the longest other prefix with which this one starts.
    parent: Option<usize>,
}

#[derive(Debug, Default)]
struct Hosts {
    any: Rights,
    ranges: BTreeMap<IpNet, Rights>,
    /// The prefix lengths of `ranges`.
    lengths: BTreeSet<u8>,
}

impl AclIndex {
    pub fn new(acls: &Acls) -> Self {
        let mut index = Self::default();
        for (pattern, entry) in acls.iter() {
            let (Some(user), Some(host)) = (user_of(entry), parse_host(&entry.host)) else {
                continue;
            };
            let types = match user {
                WILDCARD => &mut index.everyone,
                user => index.users.entry(user.into()).or_default(),
            };
            let names = types.entry(pattern.resource_type).or_default();
            names.hosts_of(pattern).add(host, Rights::of(entry));
        }
        index
    }

    fn names(&self, user: &str, resource_type: ResourceType) -> impl Iterator<Item = &Names> {
        let types = self.users.get(user).into_iter().chain([&self.everyone]);
        types.filter_map(move |it| it.get(&resource_type))
    }

    /// What all ACLs that match allow and deny.
    pub(super) fn rights(
        &self,
        user: &str,
        address: Option<IpAddr>,
        (resource_type, name): (ResourceType, &str),
    ) -> Rights {
        let names = self.names(user, resource_type);
        names.fold(Rights::default(), |all, it| {
            let literal = it.literals.get(name).map(|it| it.rights(address));
            all | it.rights_below(name, address) | literal.unwrap_or_default()
        })
    }

    /// A pattern that allows the user to write to some topic, which need not exist. This visits the user's patterns.
    pub(super) fn writable_pattern(
        &self,
        user: &str,
        address: Option<IpAddr>,
    ) -> Option<(PatternType, &str)> {
        let (topic, write) = (ResourceType::Topic, Operation::Write);
        let allows = |hosts: &Hosts| hosts.rights(address).allowed.contains(write);
        let is_open_below = |prefix: &str| {
            let mut names = self.names(user, topic);
            !names.any(|it| it.rights_below(prefix, address).denied.contains(write))
        };
        let is_open = |name: &str| {
            let rights = self.rights(user, address, (topic, name));
            !rights.denied.contains(write)
        };
        self.names(user, topic).find_map(|names| {
            if allows(&names.all) && is_open_below("") {
                return Some((PatternType::Literal, WILDCARD));
            }
            let mut prefixes = names.prefixes.iter();
            if let Some(it) = prefixes.find(|it| allows(&it.hosts) && is_open_below(&it.text)) {
                return Some((PatternType::Prefixed, &*it.text));
            }
            let mut literals = names.literals.iter();
            let found = literals.find(|(name, hosts)| allows(hosts) && is_open(name));
            found.map(|(name, _)| (PatternType::Literal, &**name))
        })
    }
}

impl Names {
    /// Prefixes must arrive in order, as they do from [`Acls::iter`].
    fn hosts_of(&mut self, pattern: &ResourcePattern) -> &mut Hosts {
        match (pattern.pattern_type, pattern.name.as_str()) {
            (PatternType::Literal, WILDCARD) => &mut self.all,
            (PatternType::Literal, name) => self.literals.entry(name.into()).or_default(),
            (PatternType::Prefixed, text) => {
                let last = self.prefixes.last().map(|it| &*it.text);
                assert!(last <= Some(text), "the ACLs are sorted by their patterns");
                if last != Some(text) {
                    self.prefixes.push(Prefix {
                        text: text.into(),
                        hosts: Hosts::default(),
                        parent: self.longest_prefix(text),
                    });
                }
                let last = self.prefixes.last_mut();
                &mut last.expect("it is the prefix of the pattern").hosts
            }
        }
    }

    /// A prefix of `name` is also one of all texts between the two, so it is an ancestor of the last text up to `name`.
    fn longest_prefix(&self, name: &str) -> Option<usize> {
        let last = self.prefixes.partition_point(|it| &*it.text <= name);
        let mut ancestors = self.ancestors(last.checked_sub(1));
        ancestors.find(|it| name.starts_with(&*self.prefixes[*it].text))
    }

    fn ancestors(&self, first: Option<usize>) -> impl Iterator<Item = usize> {
        std::iter::successors(first, |it| self.prefixes[*it].parent)
    }

    /// What applies to all names that start with `prefix`.
    fn rights_below(&self, prefix: &str, address: Option<IpAddr>) -> Rights {
        let matching = self.ancestors(self.longest_prefix(prefix));
        matching.fold(self.all.rights(address), |all, it| {
            all | self.prefixes[it].hosts.rights(address)
        })
    }
}

impl Hosts {
    fn add(&mut self, host: Host, rights: Rights) {
        let all = match host {
            Host::Any => &mut self.any,
            Host::Range(range) => {
                self.lengths.insert(range.prefix_len());
                self.ranges.entry(range).or_default()
            }
        };
        *all = *all | rights;
    }

    fn rights(&self, address: Option<IpAddr>) -> Rights {
        let matching = self.lengths.iter().filter_map(|length| {
            let range = IpNet::new(address?.to_canonical(), *length).ok()?;
            self.ranges.get(&range.trunc())
        });
        matching.fold(self.any, |all, it| all | *it)
    }
}
