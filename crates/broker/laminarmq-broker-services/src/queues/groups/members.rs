//! The members of share groups.

use super::start::start;
use crate::RequestContext;
use crate::groups::{HeartbeatError, mismatch, send};
use crate::security::access::{Group, Permit, Topic, op};
use laminarmq_coordinator::groups::{
    Answer, GroupError, Membership, Request, ShareDescription, ShareHeartbeat, ShareMembership,
    ShareRequest,
};

/// Sends a heartbeat, and starts the group in its new topics if the coordinator asks for that.
pub async fn share_heartbeat(
    context: RequestContext<'_>,
    permit: Permit<op::Read, Group<String>>,
    beat: ShareHeartbeat,
) -> Result<Membership, HeartbeatError> {
    for topic in beat.topics.iter().flatten() {
        context.permit(op::Describe, Topic(topic))?;
    }
    let ShareMembership {
        membership,
        unstarted,
    } = send_heartbeat(context, &permit, beat).await?;
    if unstarted.is_empty() {
        return Ok(membership);
    }
    let mut next = ShareHeartbeat {
        member_id: membership.member_id.clone(),
        epoch: membership.epoch,
        ..ShareHeartbeat::default()
    };
    match start(context.node, permit.name(), &unstarted).await {
        Ok(started) if started.is_empty() => Ok(membership),
        Ok(started) => {
            next.started = started;
            let mut latest = send_heartbeat(context, &permit, next).await?.membership;
            latest.assignment = latest.assignment.or(membership.assignment);
            Ok(latest)
        }
        Err(error) => {
            // The error is fatal for the client, which does not leave by itself then.
            next.epoch = ShareHeartbeat::LEAVE_EPOCH;
            send_heartbeat(context, &permit, next).await?;
            Err(error.into())
        }
    }
}

async fn send_heartbeat(
    context: RequestContext<'_>,
    permit: &Permit<op::Read, Group<String>>,
    beat: ShareHeartbeat,
) -> Result<ShareMembership, GroupError> {
    let request = Request::Share(ShareRequest::Heartbeat(Box::new(beat)));
    match send(context, permit.clone(), request).await {
        Answer::ShareHeartbeat(result) => result,
        other => mismatch(&other),
    }
}

/// The group of a declared queue is found even if it has never had a member.
pub async fn describe_share_group(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<String>>,
) -> Result<ShareDescription, GroupError> {
    ask_coordinator(context, &permit, ShareRequest::Describe).await
}

/// For all requests but heartbeats.
pub(super) async fn ask_coordinator<O: Clone>(
    context: RequestContext<'_>,
    permit: &Permit<O, Group<String>>,
    request: ShareRequest,
) -> Result<ShareDescription, GroupError> {
    match send(context, permit.clone(), Request::Share(request)).await {
        Answer::Share(result) => result,
        other => mismatch(&other),
    }
}
