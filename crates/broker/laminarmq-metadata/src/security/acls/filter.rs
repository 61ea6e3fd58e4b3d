//! Selects ACLs, as the filters of Kafka's requests do.

use super::{AclEntry, Acls, ResourcePattern};
use laminarmq_types::access::{Operation, PatternType, Permission, ResourceType};

/// How a filter compares its name with those of ACLs.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum PatternFilter {
    /// Patterns of any type with exactly this name.
    #[default]
    Any,
    /// Patterns that apply to a resource with this name: the name, its prefixes, and `*`.
    Match,
    Only(PatternType),
}

/// `None` selects all values. Any other value selects only itself: `User:*` and [`Operation::All`] are no wildcards here.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct AclFilter {
    pub resource_type: Option<ResourceType>,
    pub pattern: PatternFilter,
    pub name: Option<String>,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

impl AclFilter {
    pub fn selects(&self, pattern: &ResourcePattern, entry: &AclEntry) -> bool {
        is_any_or(self.resource_type, pattern.resource_type)
            && is_any_or(self.operation, entry.operation)
            && is_any_or(self.permission, entry.permission)
            && is_any_or(self.principal.as_ref(), &entry.principal)
            && is_any_or(self.host.as_ref(), &entry.host)
            && self.selects_name(pattern)
    }

    fn selects_name(&self, pattern: &ResourcePattern) -> bool {
        let name = self.name.as_ref();
        match (self.pattern, pattern.pattern_type) {
            (PatternFilter::Only(wanted), found) if wanted != found => false,
            (PatternFilter::Only(_) | PatternFilter::Any, _) => is_any_or(name, &pattern.name),
            (PatternFilter::Match, PatternType::Literal) => {
                pattern.name == "*" || is_any_or(name, &pattern.name)
            }
            (PatternFilter::Match, PatternType::Prefixed) => {
                name.is_none_or(|it| it.starts_with(&pattern.name))
            }
        }
    }
}

fn is_any_or<T: PartialEq + Copy>(wanted: Option<T>, found: T) -> bool {
    wanted.is_none_or(|it| it == found)
}

type Found<'a> = (&'a ResourcePattern, &'a AclEntry);

impl Acls {
    /// Returns, in order, at least the ACLs that the filter selects. An exact name is looked up, and then the principal and the
    /// host, so a filter that spells out one ACL visits hardly any other.
    pub fn candidates<'a>(
        &'a self,
        filter: &'a AclFilter,
    ) -> Box<dyn Iterator<Item = Found<'a>> + 'a> {
        let is_exact = filter.pattern != PatternFilter::Match;
        let Some(name) = filter.name.as_ref().filter(|_| is_exact) else {
            return Box::new(self.iter());
        };
        let types = ResourceType::ALL.iter().copied();
        let types = types.filter(|it| is_any_or(filter.resource_type, *it));
        let patterns = types.flat_map(move |resource_type| {
            PatternType::ALL
                .iter()
                .map(move |pattern_type| ResourcePattern {
                    resource_type,
                    pattern_type: *pattern_type,
                    name: name.clone(),
                })
        });
        Box::new(patterns.flat_map(move |it| self.candidates_of(&it, filter)))
    }

    fn candidates_of<'a>(
        &'a self,
        pattern: &ResourcePattern,
        filter: &'a AclFilter,
    ) -> impl Iterator<Item = Found<'a>> + use<'a> {
        // Entries are sorted by their principals, then by their hosts.
        let principal = filter.principal.as_ref();
        let host = principal.and(filter.host.as_ref());
        let [first_principal, first_host] =
            [principal, host].map(|text| text.map_or("", String::as_str));
        self.of_pattern(pattern, first_principal, first_host)
            .map(|acl| (&acl.pattern, &acl.entry))
            .take_while(move |(_, entry)| {
                is_any_or(principal, &entry.principal) && is_any_or(host, &entry.host)
            })
    }
}
