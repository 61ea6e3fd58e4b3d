//! Asks the authorizer for permits, counts denials, and writes them and the allowed changes to the audit log.

use super::audit::{self, Event, Outcome};
use crate::RequestContext;
use laminarmq_metadata::Image;
pub use laminarmq_metadata::access::{Cluster, Group, Permit, Topic, TransactionalId, op};
use laminarmq_metadata::access::{Enforcement, Op, Resource, Subject, Verdict};
pub use laminarmq_types::access::Denied;
use laminarmq_types::access::{Operation, Principal};
use std::sync::Arc;

/// Whether the operation is administrative, so that the audit log has it also when it is allowed.
const fn is_change(operation: Operation) -> bool {
    use Operation::{Alter, AlterConfigs, ClusterAction, Create, Delete};
    matches!(
        operation,
        Create | Delete | Alter | AlterConfigs | ClusterAction
    )
}

impl RequestContext<'_> {
    /// Asks for a right that the request needs.
    pub fn permit<O: Op, R: Resource>(
        self,
        operation: O,
        resource: R,
    ) -> Result<Permit<O, R>, Denied> {
        self.permit_for(operation, resource, "")
    }

    /// `detail` tells the audit log what was asked for. It must contain no secret.
    pub fn permit_for<O: Op, R: Resource>(
        self,
        operation: O,
        resource: R,
        detail: &str,
    ) -> Result<Permit<O, R>, Denied> {
        let verdict = self.verdict(&self.node.image(), operation, resource);
        self.settle(verdict, detail)
    }

    /// Decides by the ACLs of `image`, and so touches no state that threads share.
    #[inline]
    pub fn permit_in<O: Op, R: Resource>(
        self,
        image: &Image,
        operation: O,
        resource: R,
    ) -> Result<Permit<O, R>, Denied> {
        self.settle(self.verdict(image, operation, resource), "")
    }

    /// For what a response leaves out silently, such as the topics of a listing. That is no denial.
    pub fn may<O: Op, R: Resource>(self, operation: O, resource: R) -> Option<Permit<O, R>> {
        self.may_in(&self.node.image(), operation, resource)
    }

    pub fn may_in<O: Op, R: Resource>(
        self,
        image: &Image,
        operation: O,
        resource: R,
    ) -> Option<Permit<O, R>> {
        match self.verdict(image, operation, resource) {
            Verdict::Allowed(permit) | Verdict::Tolerated(permit, _) => Some(permit),
            Verdict::Denied(_) => None,
        }
    }

    /// Unlike for [`Self::may`], it is not enough that denials are only logged.
    pub fn has_right(self, operation: impl Op, resource: impl Resource) -> bool {
        matches!(
            self.verdict(&self.node.image(), operation, resource),
            Verdict::Allowed(_)
        )
    }

    /// The latest metadata, if permits that were obtained with `image` may no longer be valid.
    pub fn acls_changed_since(self, image: &Image) -> Option<Arc<Image>> {
        if self.node.security.authorizer.enforcement() == Enforcement::Off {
            return None;
        }
        let latest = self.node.image.borrow();
        let is_same = Arc::ptr_eq(&latest.security().acls, &image.security().acls);
        (!is_same).then(|| Arc::clone(&latest))
    }

    /// The operations that the caller may perform, as Kafka's bit field.
    pub fn operations(self, resource: &impl Resource) -> i32 {
        let authorizer = &self.node.security.authorizer;
        let image = self.node.image();
        let operations = authorizer.operations(image.acl_index(), self.subject(), resource);
        operations.bits()
    }

    #[inline]
    fn subject(&self) -> Subject<'_> {
        Subject {
            principal: &self.caller.principal,
            address: self.caller.address().map(|it| it.ip()),
        }
    }

    #[inline]
    fn verdict<O: Op, R: Resource>(
        self,
        image: &Image,
        operation: O,
        resource: R,
    ) -> Verdict<Permit<O, R>> {
        let authorizer = &self.node.security.authorizer;
        match authorizer.authorize(image.acl_index(), self.subject(), operation, resource) {
            Verdict::Tolerated(_, denied) if self.caller.origin.enforces() => {
                Verdict::Denied(denied)
            }
            verdict => verdict,
        }
    }

    #[inline]
    fn settle<O: Op, R: Resource>(
        self,
        verdict: Verdict<Permit<O, R>>,
        detail: &str,
    ) -> Result<Permit<O, R>, Denied> {
        match verdict {
            Verdict::Allowed(permit) => {
                if is_change(O::OPERATION) && self.caller.principal != Principal::Broker {
                    let resource = format!("{:?}:{}", R::TYPE, permit.name());
                    self.record(O::OPERATION, &resource, Outcome::Allowed, detail);
                }
                Ok(permit)
            }
            Verdict::Tolerated(permit, denied) => {
                self.record_denial(&denied, Outcome::WouldBeDenied, detail);
                Ok(permit)
            }
            Verdict::Denied(denied) => {
                self.record_denial(&denied, Outcome::Denied, detail);
                Err(denied)
            }
        }
    }

    /// Audits a change whose right is no administrative one.
    pub(crate) fn record_use<O: Op, R: Resource>(self, _: O, resource: &R, detail: &str) {
        self.record(
            O::OPERATION,
            &format!("{:?}:{}", R::TYPE, resource.name()),
            Outcome::Allowed,
            detail,
        );
    }

    #[cold]
    pub(crate) fn record_denial(self, denied: &Denied, outcome: Outcome, detail: &str) {
        self.node.metrics.security.denials.inc();
        self.record(denied.operation, &denied.resource(), outcome, detail);
    }

    fn record(self, operation: Operation, resource: &str, outcome: Outcome, detail: &str) {
        let event = Event {
            request: self.request,
            operation: &format!("{operation:?}"),
            resource,
            outcome,
            detail,
        };
        audit::record(self, event);
    }
}
