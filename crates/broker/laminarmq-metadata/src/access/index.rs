//! The ACLs, arranged for decisions: by user, type of resource, name and address. Each step is a binary search.

use super::host::{Host, parse_host};
use super::rights::{Operations, Rights};
use crate::{AclEntry, Acls, ResourcePattern};
use core::net::IpAddr;
use ipnet::IpNet;
use laminarmq_types::access::{Operation, PatternType, ResourceType};
use std::collections::{BTreeMap, BTreeSet};

/// As the name of a user or of a literal pattern, it stands for all.
pub(super) const WILDCARD: &str = "*";

/// The user of an ACL. One for any other type of principal matches no client.
pub(super) fn user_of(entry: &AclEntry) -> Option<&str> {
    entry.principal.strip_prefix("User:")
}

/// It consists of sorted slices, because a map for each user and name would take ten times the memory.
#[derive(Debug, Default)]
pub struct AclIndex {
    by_user: Box<[(Box<str>, ResourceType, Names)]>,
    /// The patterns of all ACLs, also of those that can match no client. Each allows all operations here.
    protected: Box<[(ResourceType, Names)]>,
}

#[derive(Debug)]
struct Names {
    all: Hosts,
    literals: Box<[(Box<str>, Hosts)]>,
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
    ranges: Box<[(IpNet, Rights)]>,
    /// The distinct prefix lengths of `ranges`.
    lengths: Box<[u8]>,
}

/// An ACL that can match someone.
struct Rule<'a> {
    user: &'a str,
    pattern: &'a ResourcePattern,
    host: Host,
    rights: Rights,
}

impl AclIndex {
    pub fn new(acls: &Acls) -> Self {
        let rules = acls.iter().filter_map(|(pattern, entry)| {
            Some(Rule {
                user: user_of(entry)?,
                pattern,
                host: parse_host(&entry.host)?,
                rights: Rights::of(entry),
            })
        });
        let mut rules: Vec<_> = rules.collect();
        rules.sort_by_key(|it| (it.user, it.pattern));
        let key = |it: &Rule<'_>| it.pattern.resource_type;
        let runs = rules.chunk_by(|a, b| a.user == b.user && key(a) == key(b));
        Self {
            by_user: runs
                .map(|run| (run[0].user.into(), key(&run[0]), Names::new(run)))
                .collect(),
            protected: protected_names(acls),
        }
    }

    /// Whether an ACL of any user matches the resource.
    pub(super) fn protects(&self, (resource_type, name): (ResourceType, &str)) -> bool {
        self.protected.iter().any(|(of_type, names)| {
            *of_type == resource_type
                && (names.literal(name).is_some()
                    || names.rights_below(name, None).allowed == Operations::ALL)
        })
    }

    fn names(&self, user: &str, resource_type: ResourceType) -> impl Iterator<Item = &Names> {
        [user, WILDCARD].into_iter().filter_map(move |user| {
            let wanted = (user, resource_type);
            let found = self
                .by_user
                .binary_search_by(|entry| (&*entry.0, entry.1).cmp(&wanted));
            Some(&self.by_user[found.ok()?].2)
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
            let literal = names.literal(name).map(|hosts| hosts.rights(address));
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
            if allows(&names.all) && is_open_below("") {
                return Some((PatternType::Literal, WILDCARD));
            }
            let mut prefixes = names.prefixes.iter();
            if let Some(it) =
                prefixes.find(|prefix| allows(&prefix.hosts) && is_open_below(&prefix.text))
            {
                return Some((PatternType::Prefixed, &*it.text));
            }
            let mut literals = names.literals.iter();
            let found = literals.find(|(name, hosts)| allows(hosts) && is_open(name));
            found.map(|(name, _)| (PatternType::Literal, &**name))
        })
    }
}

fn protected_names(acls: &Acls) -> Box<[(ResourceType, Names)]> {
    let patterns = BTreeSet::from_iter(acls.iter().map(|(pattern, _)| pattern));
    let rights = Rights {
        allowed: Operations::ALL,
        denied: Operations::NONE,
    };
    let rules = Vec::from_iter(patterns.into_iter().map(|pattern| Rule {
        user: WILDCARD,
        pattern,
        host: Host::Any,
        rights,
    }));
    let runs = rules.chunk_by(|a, b| a.pattern.resource_type == b.pattern.resource_type);
    runs.map(|run| (run[0].pattern.resource_type, Names::new(run)))
        .collect()
}

impl Names {
    /// The rules are sorted by their patterns.
    fn new(rules: &[Rule<'_>]) -> Self {
        let mut names = Self {
            all: Hosts::default(),
            literals: Box::default(),
            prefixes: Vec::new(),
        };
        let mut literals = Vec::new();
        for rules in rules.chunk_by(|a, b| a.pattern == b.pattern) {
            let pattern = rules[0].pattern;
            let hosts = Hosts::new(rules);
            match (pattern.pattern_type, pattern.name.as_str()) {
                (PatternType::Literal, WILDCARD) => names.all = hosts,
                (PatternType::Literal, name) => literals.push((name.into(), hosts)),
                (PatternType::Prefixed, text) => names.prefixes.push(Prefix {
                    text: text.into(),
                    hosts,
                    parent: names.longest_prefix(text),
                }),
            }
        }
        names.literals = literals.into();
        names.prefixes.shrink_to_fit();
        names
    }

    fn literal(&self, name: &str) -> Option<&Hosts> {
        let found = self.literals.binary_search_by(|it| (*it.0).cmp(name));
        Some(&self.literals[found.ok()?].1)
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
        matching.fold(self.all.rights(address), |all, index| {
            all | self.prefixes[index].hosts.rights(address)
        })
    }
}

impl Hosts {
    fn new(rules: &[Rule<'_>]) -> Self {
        let mut any = Rights::default();
        let mut ranges = BTreeMap::new();
        for rule in rules {
            let all = match rule.host {
                Host::Any => &mut any,
                Host::Range(range) => ranges.entry(range).or_default(),
            };
            *all = *all | rule.rights;
        }
        let lengths: BTreeSet<_> = ranges.keys().map(IpNet::prefix_len).collect();
        Self {
            any,
            ranges: ranges.into_iter().collect(),
            lengths: lengths.into_iter().collect(),
        }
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
