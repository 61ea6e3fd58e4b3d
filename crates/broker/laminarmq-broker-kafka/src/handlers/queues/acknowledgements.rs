//! Validates the acknowledgements of a request, and hands them to their partitions. Those of one partition take effect together,
//! or not at all.

use super::error::{PartitionError, RequestError};
use super::member::{Member, Sent};
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::{SHARE_OUTCOMES_MAX, SHARE_PARTITIONS_MAX};
use laminarmq_broker_node::net::HeldJobs;
use laminarmq_broker_services::RequestContext;
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::messages::share_acknowledge::{self as wire, AcknowledgementBatch};
use laminarmq_metadata::Image;
use laminarmq_replica::Offset;
use laminarmq_shard::queues::{Acknowledgement, Answer, Atomicity, Holder, Request};
use laminarmq_types::queues::Outcome;
use laminarmq_types::time::millis;
use std::collections::BTreeMap;
use std::time::Duration;

/// Whether a request may renew locks.
#[derive(Debug, Clone, Copy)]
pub(super) enum Renewal {
    NotAnnounced,
    Disabled,
    For(Duration),
}

impl Renewal {
    pub(super) fn of(image: &Image, member: &Member, is_announced: bool) -> Self {
        if !is_announced {
            Self::NotAnnounced
        } else if image.share_settings(&member.group).allows_renewal {
            Self::For(member.lock_duration(image))
        } else {
            Self::Disabled
        }
    }
}

/// The partitions that a request names, each once, with their acknowledgements.
pub(super) struct Named(BTreeMap<OffsetKey, Vec<AcknowledgementBatch>>);

impl Named {
    pub(super) fn collect(
        partitions: impl Iterator<Item = (OffsetKey, Vec<AcknowledgementBatch>)>,
    ) -> Result<Self, RequestError> {
        let mut named = BTreeMap::<_, Vec<_>>::new();
        let mut outcomes = 0;
        for (key, batches) in partitions {
            outcomes += count_outcomes(&batches);
            named.entry(key).or_default().extend(batches);
            if named.len() > SHARE_PARTITIONS_MAX || outcomes > SHARE_OUTCOMES_MAX {
                return Err(RequestError::TooLarge);
            }
        }
        Ok(Self(named))
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = OffsetKey> {
        self.0.keys().copied()
    }

    pub(super) fn has_acknowledgements(&self) -> bool {
        self.0.values().any(|batches| !batches.is_empty())
    }

    /// Adds them to the handover, so that further requests in it share their commits.
    pub(super) fn acknowledge(
        &self,
        context: RequestContext<'_>,
        image: &Image,
        member: &Member,
        renewal: Renewal,
        handover: &mut Handover,
    ) -> Acknowledging {
        let mut all = Vec::new();
        for (&key, batches) in &self.0 {
            let parsed = parse(batches, member.holder, renewal);
            let effect = parsed.as_deref().map(Effect::of).unwrap_or_default();
            let sent = match parsed {
                Ok(parsed) if parsed.is_empty() => continue,
                Ok(parsed) => {
                    let request = Request::Acknowledge(parsed, Atomicity::AllOrNone);
                    member.ask(context, image, key, request, handover)
                }
                Err(error) => Err(error),
            };
            all.push((key, sent, effect));
        }
        Acknowledging(all)
    }
}

/// What the acknowledgements of a partition do to the locks of their member.
#[derive(Default)]
struct Effect {
    ended: u64,
    renewed_for: Option<Duration>,
}

impl Effect {
    fn of(acknowledgements: &[Acknowledgement]) -> Self {
        let mut effect = Self::default();
        for Acknowledgement {
            offsets, outcome, ..
        } in acknowledgements
        {
            match outcome {
                Outcome::Extend { lease_ms } => {
                    effect.renewed_for = lease_ms.map(Duration::from_millis);
                }
                _ => effect.ended += offsets.end.0 - offsets.start.0,
            }
        }
        effect
    }
}

pub(super) struct Acknowledging(Vec<(OffsetKey, Sent, Effect)>);

impl Acknowledging {
    /// Waits for the commits, records them in `held`, and returns the partitions that have failed.
    pub(super) async fn failures(self, held: &HeldJobs) -> BTreeMap<OffsetKey, PartitionError> {
        let mut failures = BTreeMap::new();
        for (key, sent, effect) in self.0 {
            if let Err(error) = committed(sent).await {
                failures.insert(key, error);
                continue;
            }
            held.record_outcomes(effect.ended);
            if let Some(duration) = effect.renewed_for {
                held.record_extension(duration);
            }
        }
        failures
    }
}

async fn committed(sent: Sent) -> Result<(), PartitionError> {
    let Answer::Acknowledged(results) = sent?.result().await? else {
        unreachable!("acknowledgements are answered with their results");
    };
    Ok(results.into_iter().collect::<Result<(), _>>()?)
}

/// The number of ranges of offsets with one outcome.
fn count_outcomes(batches: &[AcknowledgementBatch]) -> usize {
    batches
        .iter()
        .flat_map(|batch| batch.acknowledge_types.chunk_by(i8::eq))
        .count()
}

fn parse(
    batches: &[AcknowledgementBatch],
    holder: Holder,
    renewal: Renewal,
) -> Result<Vec<Acknowledgement>, PartitionError> {
    // The price of the request has no space for a list that grows by doubling.
    let mut parsed = Vec::with_capacity(count_outcomes(batches));
    let mut previous = -1;
    for batch in batches {
        if batch.first_offset <= previous || batch.last_offset < batch.first_offset {
            return Err(PartitionError::Invalid(
                "its offsets must ascend, and must not be negative",
            ));
        }
        previous = batch.last_offset;
        let offsets = batch.last_offset.abs_diff(batch.first_offset) + 1;
        let offsets_per_type = match batch.acknowledge_types.len() as u64 {
            1 => offsets,
            types if types == offsets => 1,
            _ => {
                return Err(PartitionError::Invalid(
                    "it needs one type for all offsets, or one for each",
                ));
            }
        };
        let mut start = Offset(batch.first_offset.cast_unsigned());
        for equal in batch.acknowledge_types.chunk_by(i8::eq) {
            let end = Offset(start.0 + equal.len() as u64 * offsets_per_type);
            parsed.push(Acknowledgement {
                reason: None,
                detail: None,
                holder,
                offsets: start..end,
                outcome: outcome(equal[0], renewal)?,
            });
            start = end;
        }
    }
    Ok(parsed)
}

fn outcome(acknowledge_type: i8, renewal: Renewal) -> Result<Outcome, PartitionError> {
    match (acknowledge_type, renewal) {
        (wire::GAP, _) => Ok(Outcome::Gap),
        (wire::ACCEPT, _) => Ok(Outcome::Accept),
        (wire::RELEASE, _) => Ok(Outcome::Release { delay_ms: None }),
        (wire::REJECT, _) => Ok(Outcome::Reject),
        (wire::RENEW, Renewal::For(duration)) => Ok(Outcome::Extend {
            lease_ms: Some(millis(duration)),
        }),
        (wire::RENEW, Renewal::Disabled) => Err(PartitionError::RenewalDisabled),
        (wire::RENEW, Renewal::NotAnnounced) => Err(PartitionError::Invalid(
            "a renewal needs a request with IsRenewAck",
        )),
        _ => Err(PartitionError::Invalid("its type is unknown")),
    }
}
