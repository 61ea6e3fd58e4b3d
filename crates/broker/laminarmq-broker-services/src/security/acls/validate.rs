//! Rejects ACLs that could never match, because a denial that does not match would go unnoticed. Gives each host one spelling, so
//! that any spelling finds its ACLs again.

use crate::NodeContext;
use crate::security::administration::AdminError;
use crate::security::denials;
use crate::security::limits::administration::ACL_NAME_BYTES_MAX;
use laminarmq_metadata::access::{Host, parse_host};
use laminarmq_metadata::{Acl, AclFilter, CLUSTER_RESOURCE};
use laminarmq_types::access::ResourceType;

pub(super) fn acl(node: &NodeContext, mut acl: Acl) -> Result<Acl, AdminError> {
    let invalid = |why: String| Err(AdminError::Invalid(why.into()));
    let name = &acl.pattern.name;
    if acl.pattern.resource_type == ResourceType::Cluster && name != CLUSTER_RESOURCE {
        return invalid(format!(
            "the name of the cluster in an ACL is `{CLUSTER_RESOURCE}`"
        ));
    }
    if name.is_empty() {
        return invalid(
            "the name of the resource is empty; the literal name `*` stands for all".into(),
        );
    }
    let user = acl.entry.principal.strip_prefix("User:");
    let Some(user) = user.filter(|it| !it.is_empty()) else {
        return invalid("the principal must be `User:NAME`, or `User:*` for all users".into());
    };
    if name.len().max(user.len()) > ACL_NAME_BYTES_MAX {
        return invalid(format!("a name is longer than {ACL_NAME_BYTES_MAX} bytes"));
    }
    let Some(host) = host(&acl.entry.host) else {
        return invalid("the host must be an IP address, a range such as 10.0.0.0/8, or `*`; names are not resolved".into());
    };
    if let Some(flaw) = denials::flaw(node, &acl.pattern, &acl.entry) {
        return invalid(format!("the denial can never match: {flaw}"));
    }
    acl.entry.host = host;
    Ok(acl)
}

/// An invalid host stays as it is, and selects nothing.
pub(super) fn filter(mut filter: AclFilter) -> AclFilter {
    filter.host = filter.host.map(|it| host(&it).unwrap_or(it));
    filter
}

fn host(text: &str) -> Option<String> {
    Some(match parse_host(text)? {
        Host::Any => "*".to_owned(),
        Host::Range(it) if it.prefix_len() == it.max_prefix_len() => it.addr().to_string(),
        Host::Range(it) => it.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_has_one_spelling() {
        for (typed, stored) in [
            ("*", "*"),
            ("10.1.2.3/32", "10.1.2.3"),
            ("::ffff:10.1.2.3", "10.1.2.3"),
            ("10.1.2.3/8", "10.0.0.0/8"),
            ("0:0:0:0:0:0:0:1", "::1"),
            ("2001:DB8:0::/32", "2001:db8::/32"),
        ] {
            assert_eq!(host(typed).as_deref(), Some(stored));
            assert_eq!(host(stored).as_deref(), Some(stored));
        }
        for typed in ["", "localhost", "10.0.0.*", "10.0.0.0/33", " 10.0.0.1"] {
            assert_eq!(host(typed), None, "{typed}");
        }
    }
}
