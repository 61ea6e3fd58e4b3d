//! ACLs: who may do what.

mod requests;
mod rule;
mod selection;
mod unprotected;

pub use requests::{Flaw, create, delete, explain, first_flaw, list, stored_flaws};
pub use rule::{
    ALLOW, Acl, CLUSTER, CLUSTER_NAME, DENY, GROUP, LITERAL, Operation, PREFIXED, Pattern, TOPIC,
    TRANSACTIONAL_ID, USER_PREFIX, WILDCARD, operation_word, principal,
};
pub use selection::{Incomplete, Reach, Selection};
pub use unprotected::{OPENING_RISK, may_allow_if_none, may_open};

use std::collections::BTreeSet;

use crate::{Admin, ClientError};

#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    #[error(transparent)]
    Incomplete(#[from] Incomplete),
    #[error(transparent)]
    Flaw(#[from] Flaw),
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// Each list is sorted.
#[derive(Debug)]
pub struct CreatePlan {
    pub new: Vec<Acl>,
    pub existing: Vec<Acl>,
}

/// Fails if an ACL can never match.
pub async fn plan_create(
    admin: &Admin,
    selection: &Selection,
    permission: i8,
) -> Result<CreatePlan, CreateError> {
    selection.check_complete()?;
    let mut wanted = selection.expand(permission);
    if !admin.has_control().await? {
        wanted = wanted.into_iter().map(Acl::for_kafka).collect();
    }
    if let Some(flaw) = first_flaw(admin, &wanted).await {
        return Err(flaw.into());
    }
    let present = match list(admin).await {
        // A user may have the right to create ACLs, and a denial to describe them.
        Err(error) if error.is_denied() => Vec::new(),
        present => present?,
    };
    Ok(CreatePlan::of(wanted, &present))
}

impl CreatePlan {
    /// `present` is sorted, as [`list`] returns it.
    pub fn of(wanted: BTreeSet<Acl>, present: &[Acl]) -> Self {
        let is_present = |acl: &Acl| present.binary_search(acl).is_ok();
        let (existing, new) = wanted.into_iter().partition(is_present);
        Self { new, existing }
    }

    pub fn all(&self) -> Vec<Acl> {
        let mut all = [&self.new[..], &self.existing[..]].concat();
        all.sort();
        all
    }

    /// Sends the existing ACLs too, because the node that has listed them may not have known of a deletion yet.
    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        create(admin, &self.all()).await
    }
}

#[derive(Debug)]
pub struct DeletePlan {
    pub acls: Vec<Acl>,
    /// The number of ACLs that stay, and may allow the same by a prefix, a wildcard or the operation `all`.
    pub wider: usize,
    /// Denials match the selection, and stay because no permission was named.
    pub keeps_denials: bool,
}

/// Deleting a denial can grant rights, so without `permissions` it selects only ACLs that allow.
pub async fn plan_delete(
    admin: &Admin,
    selection: &Selection,
    permissions: Option<&[i8]>,
) -> Result<DeletePlan, ClientError> {
    Ok(DeletePlan::of(list(admin).await?, selection, permissions))
}

impl DeletePlan {
    pub fn of(mut acls: Vec<Acl>, selection: &Selection, permissions: Option<&[i8]>) -> Self {
        let selected = permissions.unwrap_or(&[ALLOW]);
        let rights = |acls: &[Acl]| acls.iter().filter(|acl| !acl.denies()).count();
        selection.retain(&mut acls, Reach::Applying);
        let applying = rights(&acls);
        selection.retain(&mut acls, Reach::Exact);
        let wider = if selected.contains(&ALLOW) {
            applying - rights(&acls)
        } else {
            0
        };
        let keeps_denials = permissions.is_none() && acls.iter().any(Acl::denies);
        acls.retain(|acl| selected.contains(&acl.permission));
        Self {
            acls,
            wider,
            keeps_denials,
        }
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        delete(admin, &self.acls).await.map(drop)
    }
}
