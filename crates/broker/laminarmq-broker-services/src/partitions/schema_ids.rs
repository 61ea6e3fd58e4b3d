//! Rejects batches for topics with `schema.validation` if a record lacks the id of a schema of the topic's subject.

use super::error::ProduceError;
use crate::NodeContext;
use crate::schemas::catch_up;
use bytes::Bytes;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::RECORD_ERRORS_MAX;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_kafka::batch::{BatchError, BatchHeader, BatchLimits, Compression, records};
use laminarmq_kafka::messages::produce::BatchIndexAndErrorMessage;
use laminarmq_metadata::TopicImage;
use laminarmq_metadata::topics::SchemaValidation;
use laminarmq_schema::registry::Catalog;
use laminarmq_schema::{Part, SchemaId};
use std::sync::Arc;

/// The records for which a batch was rejected, by their indexes. It has at least one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {} of the batch: {}; write with a serializer of the schema registry, or change schema.validation", .0[0].0, .0[0].1)]
pub struct InvalidSchemaIds(Vec<(i32, String)>);

impl InvalidSchemaIds {
    /// The records in the format of the response.
    pub fn records(&self) -> Vec<BatchIndexAndErrorMessage> {
        self.0
            .iter()
            .map(|(index, why)| BatchIndexAndErrorMessage {
                batch_index: *index,
                batch_index_error_message: Some(why.clone()),
            })
            .collect()
    }
}

/// The batch is valid otherwise. Before it waits, it sends the earlier batches of the request.
pub(super) async fn check(
    node: &NodeContext,
    topic: &Arc<TopicImage>,
    batch: Bytes,
    limits: BatchLimits,
    earlier: &mut Handover,
) -> Result<(), ProduceError> {
    let is_compressed = BatchHeader::parse(&batch)?.attributes.codec() != Ok(Compression::None);
    let mut has_caught_up = false;
    loop {
        if is_compressed {
            earlier.send(&node.router).await;
        }
        let found = if is_compressed {
            scan_compressed(node, Arc::clone(topic), batch.clone(), limits).await?
        } else {
            scan(&node.schemas.catalog, topic, &batch, &limits)?
        };
        if found.rejected.is_empty() {
            return Ok(());
        }
        if !found.has_unknown_id || has_caught_up {
            return Err(InvalidSchemaIds(found.rejected).into());
        }
        earlier.send(&node.router).await;
        // It may have been registered just now, at another node.
        catch_up(node, LEADER_WAIT_MAX).await?;
        has_caught_up = true;
    }
}

async fn scan_compressed(
    node: &NodeContext,
    topic: Arc<TopicImage>,
    batch: Bytes,
    limits: BatchLimits,
) -> Result<Found, ProduceError> {
    let catalog = Arc::clone(&node.schemas.catalog);
    Ok(node
        .run_batch_job(move || scan(&catalog, &topic, &batch, &limits))
        .await??)
}

#[derive(Default)]
struct Found {
    rejected: Vec<(i32, String)>,
    has_unknown_id: bool,
}

fn scan(
    catalog: &Catalog,
    topic: &TopicImage,
    batch: &Bytes,
    limits: &BatchLimits,
) -> Result<Found, BatchError> {
    let parts = match topic.settings.schema_validation {
        SchemaValidation::None => &[][..],
        SchemaValidation::Key => &[Part::Key],
        SchemaValidation::Value => &[Part::Value],
        SchemaValidation::Both => &[Part::Key, Part::Value],
    };
    // The last accepted id of each part. Most batches have only one.
    let mut found = Found::default();
    let mut accepted = [None; 2];
    for (index, record) in (0..).zip(records(batch, limits)?.bounded()) {
        let record = record?;
        for (part, accepted) in parts.iter().zip(&mut accepted) {
            let why = match SchemaId::of(&record, *part).map(|it| it.0) {
                None if part.of(&record).is_none() => continue,
                None => format!("its {} has no schema id", part.name()),
                Some(id)
                    if *accepted == Some(id)
                        || catalog.read().has(&part.subject(&topic.topic.name), id) =>
                {
                    *accepted = Some(id);
                    continue;
                }
                Some(id) => {
                    found.has_unknown_id = true;
                    format!(
                        "the schema id {id} of its {} is not a version of the subject {}",
                        part.name(),
                        part.subject(&topic.topic.name)
                    )
                }
            };
            found.rejected.push((index, why));
            break;
        }
        if found.rejected.len() == RECORD_ERRORS_MAX {
            break;
        }
    }
    Ok(found)
}
