//! The line of the audit log for a change of the registry.

use crate::RequestContext;
use crate::security::audit::{self, Event, Outcome};
use laminarmq_schema::registry::Applied;

/// Writes its line when it is dropped, so a client that disconnects cannot avoid that.
pub(super) struct Audited<'a> {
    context: RequestContext<'a>,
    subject: Option<&'a str>,
    action: &'a str,
    /// `None`: nothing was appended, as when a serializer registers its schema again.
    detail: Option<String>,
}

impl<'a> Audited<'a> {
    pub(super) fn new(
        context: RequestContext<'a>,
        subject: Option<&'a str>,
        action: &'a str,
    ) -> Self {
        Self {
            context,
            subject,
            action,
            detail: None,
        }
    }

    pub(super) fn appending(&mut self) {
        self.detail = Some(format!("{}: not confirmed", self.action));
    }

    pub(super) fn applied(&mut self, applied: &Applied) {
        let action = self.action;
        if let Some(detail) = &mut self.detail {
            *detail = match applied {
                Applied::Registered { id, version } => {
                    format!("{action}: version {version}, id {id}")
                }
                Applied::Deleted(versions) => format!("{action}: versions {versions:?}"),
                Applied::Configured { .. } | Applied::Reserved => action.to_owned(),
            };
        }
    }
}

impl Drop for Audited<'_> {
    fn drop(&mut self) {
        let Some(detail) = &self.detail else { return };
        let event = Event {
            request: self.context.request,
            operation: "Alter",
            resource: &self
                .subject
                .map_or("Registry".to_owned(), |it| format!("Subject:{it}")),
            outcome: Outcome::Allowed,
            detail,
        };
        audit::record(self.context, event);
    }
}
