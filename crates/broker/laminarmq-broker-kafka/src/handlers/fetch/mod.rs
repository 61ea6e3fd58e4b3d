//! Fetch: returns record batches, and waits for new ones if there are not enough.
//!
//! - A fetch with too little data waits for its partitions to change, at most for the client's `max_wait_ms`. It ends early if the
//!   client disconnects, the broker shuts down, or the client has sent another request whose response must follow this one.
//! - If the ACLs have changed while it waited, it is authorized again.
//! - Within a [session], requests and responses have only the partitions that have changed.

mod read_replica;
mod response;
mod session;
mod wanted;

use self::response::{Fetched, Outcome};
use self::session::Session;
pub(super) use self::session::SessionSlot;
use self::wanted::{Options, WantedPartitions};
use super::{Peer, leader_hints, wait_of};
use laminarmq_broker_node::limits::FETCH_WAIT_MAX;
use laminarmq_broker_services::partitions::{Fetch, PartitionService, Target};
use laminarmq_broker_services::security::access::{Permit, Topic, op};
use laminarmq_broker_services::security::throttles::FetchBytes;
use laminarmq_broker_services::{RequestContext, TopicRef};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::fetch::FetchRequest;
use laminarmq_metadata::Image;
use std::sync::Arc;
use tokio::time::timeout;

/// First version with the addresses of leaders.
const LEADER_HINTS_FROM: i16 = 16;

/// Fetches as much as the client's quota allows.
pub(super) async fn handle(
    context: RequestContext<'_>,
    peer: &Peer,
    mut request: FetchRequest,
    version: i16,
) -> Fetched {
    let meter = &peer.meter;
    let before = peer.fetch_session.take();
    match meter.admit_fetch(context, interrupted(context, peer)).await {
        FetchBytes::Any => {}
        FetchBytes::AtMost(bytes) => request.max_bytes = request.max_bytes.min(bytes),
        // The response has no session id, so the client starts a new session.
        FetchBytes::None => return Fetched::default(),
    }
    let mut session = match Session::resume(context.node, before, &mut request, version) {
        Ok(session) => session,
        Err(error_code) => return Fetched::failed(error_code),
    };
    let mut fetched = fetch(context, peer, &request, &mut session).await;
    peer.fetch_session.keep(session);
    meter.fetched(context, || fetched.record_bytes());
    if version >= LEADER_HINTS_FROM {
        leader_hints::add_to_fetch(context, peer, &mut fetched.response).await;
    }
    fetched
}

async fn fetch(
    context: RequestContext<'_>,
    peer: &Peer,
    request: &FetchRequest,
    session: &mut Session,
) -> Fetched {
    let image = context.node.image();
    let id = session.id();
    let service = PartitionService::new(context, &image);
    let options = Options::of(context.node, request);
    let wanted = &mut session.partitions;
    let (mut outcomes, targets) = prepare(context, &image, request, options, wanted);
    let [min_bytes, max_bytes] =
        [request.min_bytes, request.max_bytes].map(|it| u64::try_from(it).unwrap_or(0));
    // The consumer gets nothing from such a partition until it has the response.
    let is_urgent = outcomes
        .iter()
        .any(|(_, it)| !matches!(it, Outcome::Failed(ErrorCode::TOPIC_AUTHORIZATION_FAILED)));
    let bounds = service.bounds(if is_urgent { 0 } else { min_bytes }, max_bytes);
    let give_up = async {
        let _ = timeout(
            wait_of(request.max_wait_ms, FETCH_WAIT_MAX),
            interrupted(context, peer),
        )
        .await;
    };
    let fetch = service
        .fetch(
            &mut wanted.set,
            targets,
            bounds,
            &peer.accounts.responses,
            give_up,
        )
        .await;
    if id != 0 {
        outcomes
            .iter()
            .for_each(|(slot, _)| wanted.set.make_due(*slot));
        fetch.settle(&mut wanted.set);
    }
    let origins = fetch.origins();
    let Fetch {
        slots,
        results,
        memory,
        ..
    } = fetch;
    let latest = context.acls_changed_since(&image);
    let is_revoked = |slot| {
        let name = latest
            .as_ref()
            .zip(name_in(&image, &wanted.get(slot).topic));
        name.is_some_and(|(latest, name)| context.permit_in(latest, op::Read, Topic(name)).is_err())
    };
    outcomes.extend(slots.into_iter().zip(results).map(|(slot, result)| {
        if is_revoked(slot) {
            (slot, Outcome::Failed(ErrorCode::TOPIC_AUTHORIZATION_FAILED))
        } else {
            (slot, Outcome::from(result))
        }
    }));
    Fetched::new(id, wanted, outcomes, options.isolation, memory, origins)
}

type BySlot<T> = Vec<(usize, T)>;

/// Returns the due partitions whose response is known already, and the targets of the others.
fn prepare(
    context: RequestContext<'_>,
    image: &Arc<Image>,
    request: &FetchRequest,
    options: Options,
    wanted: &mut WantedPartitions,
) -> (BySlot<Outcome>, BySlot<Target>) {
    let service = PartitionService::new(context, image);
    let mut outcomes = Vec::new();
    let mut targets = Vec::new();
    let due = wanted.take_due(context.node, image, options);
    for slots in due.chunk_by(|a, b| Arc::ptr_eq(&wanted.get(*a).topic, &wanted.get(*b).topic)) {
        let permit = permit(context, image, &wanted.get(slots[0]).topic);
        for &slot in slots {
            let it = &wanted.get(slot).partition;
            match permit.map(|permit| {
                (
                    permit,
                    read_replica::redirect(context, image, &request.rack_id, permit, it),
                )
            }) {
                Ok((permit, None)) => targets.push((
                    slot,
                    service.target(
                        permit,
                        it.partition,
                        options.query(it),
                        it.current_leader_epoch,
                        options.from,
                    ),
                )),
                Ok((_, Some(data))) => outcomes.push((slot, Outcome::Redirected(Box::new(data)))),
                Err(error_code) => outcomes.push((slot, Outcome::Failed(error_code))),
            }
        }
    }
    (outcomes, targets)
}

/// Some clients send the id of a topic as its name.
fn name_in<'a>(image: &'a Image, topic: &'a TopicRef) -> Option<&'a str> {
    let name = topic.name_in(image)?;
    Some(
        image
            .topic_by_name_or_id(name)
            .map_or(name, |it| &it.topic.name),
    )
}

fn permit<'a>(
    context: RequestContext<'_>,
    image: &'a Image,
    topic: &'a TopicRef,
) -> Result<Permit<op::Read, Topic<&'a str>>, ErrorCode> {
    let name = name_in(image, topic).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
    context
        .permit_in(image, op::Read, Topic(name))
        .map_err(|_| ErrorCode::TOPIC_AUTHORIZATION_FAILED)
}

/// Completes when a fetch should stop waiting.
pub(super) async fn interrupted(context: RequestContext<'_>, peer: &Peer) {
    let mut stopping = context.node.stopping.clone();
    let mut gone = peer.gone.clone();
    let mut request_pending = peer.request_pending.clone();
    tokio::select! {
        _ = request_pending.wait_for(|is_pending| *is_pending) => {}
        _ = stopping.wait_for(|stop| *stop) => {}
        _ = gone.wait_for(|gone| *gone) => {}
    }
}
