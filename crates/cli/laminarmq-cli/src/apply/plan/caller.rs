//! The user who runs the command. A plan must leave it the right to change ACLs, or no further run could complete or undo it.

use laminarmq_admin::acls::{
    self, ALLOW, Acl, CLUSTER, CLUSTER_NAME, Operation, Pattern, USER_PREFIX, WILDCARD, principal,
};
use laminarmq_control::SecurityProtocol;
use laminarmq_control::explain::{Explanation, Reason};

use super::Session;
use crate::apply::state::{State, question};
use crate::login;

pub(super) struct Caller {
    pub(super) name: String,
    /// About its right to alter the cluster. `None`: the cluster does not tell.
    decision: Option<Explanation>,
}

impl Caller {
    /// `None`: Kafka does not say for whom a certificate or a token stands.
    pub(super) async fn read(session: &Session, state: &State) -> Option<Self> {
        let mut decision = None;
        if state.has_control {
            let question = question(Operation::Alter, CLUSTER, CLUSTER_NAME);
            decision = acls::explain(&session.admin, question).await.ok();
        }
        let login = login::effective(&session.client);
        let name = match &decision {
            Some(decision) => {
                let name = decision.principal.strip_prefix(USER_PREFIX);
                name.unwrap_or(&decision.principal).to_owned()
            }
            None if login.protocol == SecurityProtocol::Plaintext => "ANONYMOUS".to_owned(),
            None => login.user?,
        };
        Some(Self { name, decision })
    }

    fn right(&self, operation: Operation) -> Acl {
        let host = self.decision.as_ref().and_then(|decision| decision.host);
        Acl {
            principal: principal(&self.name),
            pattern: Pattern::literal(CLUSTER, CLUSTER_NAME),
            permission: ALLOW,
            operation: operation as i8,
            host: host.map_or_else(|| WILDCARD.to_owned(), |host| host.to_string()),
        }
    }

    fn is_exempt(&self) -> bool {
        let decision = self.decision.as_ref();
        decision.is_some_and(|it| !it.is_enforced || it.reason == Reason::SuperUser)
    }

    /// With `--acl-mode allow-if-none`, it may alter the cluster until that has its first ACL.
    fn lacks_rule(&self) -> bool {
        let decision = self.decision.as_ref();
        decision.is_some_and(|it| it.is_enforced && it.is_allowed && it.reason == Reason::NoRule)
    }

    /// Whether this new ACL must exist before any other one closes the cluster.
    pub(super) fn needs_first(&self, acl: &Acl) -> bool {
        let alter = self.right(Operation::Alter);
        let is_own = acl.principal == alter.principal && acl.pattern == alter.pattern;
        self.lacks_rule() && !acl.denies() && (is_own || acl.covers(&alter))
    }

    pub(super) fn is_locked_out(&self, present: &[Acl], added: &[Acl], removed: &[Acl]) -> bool {
        let alter = self.right(Operation::Alter);
        let allows = |acl: &Acl| !acl.denies() && acl.covers(&alter);
        // Its address may be in a range, or unknown.
        let may_allow = |acl: &Acl| {
            allows(&Acl {
                host: WILDCARD.to_owned(),
                ..acl.clone()
            })
        };
        if self.is_exempt() || !(self.lacks_rule() || present.iter().any(may_allow)) {
            return false;
        }
        let describe = self.right(Operation::Describe);
        let denies = |acl: &Acl| acl.denies() && (acl.covers(&alter) || acl.covers(&describe));
        let closes = |acl: &Acl| self.lacks_rule() && acl.pattern.covers(&alter.pattern);
        let is_at_stake = removed.iter().any(may_allow) || added.iter().any(closes);
        let mut all = present.iter().chain(added);
        let is_kept = all.any(|acl| allows(acl) && !removed.contains(acl));
        added.iter().any(denies) || (is_at_stake && !is_kept)
    }
}
