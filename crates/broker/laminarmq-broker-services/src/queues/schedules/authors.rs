//! A schedule writes as the broker, so it runs only while the user who has set it could write too.

use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq_metadata::Image;
use laminarmq_metadata::access::{Enforcement, Subject, Verdict};
use laminarmq_types::access::Principal;
use laminarmq_types::queues::schedules::{Author, Schedule};

const ANONYMOUS: &str = "ANONYMOUS";

/// `None`: the caller is an operator of a node, or the broker.
pub(super) fn author_of(context: RequestContext<'_>) -> Option<Author> {
    let name = match &context.caller.principal {
        Principal::User(name) => name,
        Principal::Anonymous | Principal::Candidate => ANONYMOUS,
        Principal::Operator(_) | Principal::Node(_) | Principal::Broker => return None,
    };
    Some(Author {
        name: name.to_owned(),
        address: context.caller.address().map(|address| address.ip()),
        has_password: context.node.image().security().users.get(name).is_some(),
    })
}

/// Whether a schedule that is not paused may not write to its queue.
pub(super) fn is_denied(
    node: &NodeContext,
    image: &Image,
    queue: &str,
    schedule: &Schedule,
) -> bool {
    let authorizer = &node.security.authorizer;
    let Some(author) = &schedule.author else {
        return false;
    };
    if schedule.pause.is_some() || authorizer.enforcement() == Enforcement::Off {
        return false;
    }
    if author.has_password && image.security().users.get(&author.name).is_none() {
        return true;
    }
    let principal = match author.name.as_str() {
        ANONYMOUS => Principal::Anonymous,
        name => Principal::User(name.into()),
    };
    let subject = Subject {
        principal: &principal,
        address: author.address,
    };
    let verdict = authorizer.authorize(image.acl_index(), subject, op::Write, Topic(queue));
    matches!(verdict, Verdict::Denied(_))
}
