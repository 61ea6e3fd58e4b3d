//! Decodes records that a request has got in another way than by a read, such as jobs.

use super::decoding::{Decoder, Parts, has_schema_id};
use super::record::Found;
use crate::api::call::Call;
use crate::api::problem::Problem;
use laminarmq_broker_node::limits::api::{DECODE_WAIT_MAX, PAGE_BYTES};
use laminarmq_broker_services::schemas::{catch_up, job};
use laminarmq_kafka::batch::Record;
use std::sync::Arc;

/// Returns all records in their order. If `decodes` is set, the first ones are decoded, as many as in a page.
pub(in crate::api) async fn with_schemas(
    call: &Call,
    records: Vec<Record>,
    decodes: bool,
) -> Result<Vec<Found>, Problem> {
    let found = |record, decoded| Found {
        record,
        decoded,
        memory: None,
    };
    if !decodes || !records.iter().any(has_schema_id) {
        let records = records.into_iter();
        return Ok(Vec::from_iter(
            records.map(|record| found(record, Parts::default())),
        ));
    }
    // After an error, a record whose schema is missing stays undecoded.
    let _ = catch_up(call.node(), DECODE_WAIT_MAX).await;
    let mut decoder = Decoder::new(Arc::clone(&call.shared.node), call.caller.clone());
    let decoding = job(call.node(), move |_| {
        let mut scanned_bytes = 0;
        let mut all = Vec::new();
        for record in records {
            let decoded = if scanned_bytes < PAGE_BYTES {
                decoder.decode(&record, &mut scanned_bytes)
            } else {
                Parts::default()
            };
            all.push(found(record, decoded));
        }
        all
    });
    let decoded = decoding.await;
    decoded.map_err(|error| Problem::unavailable(error.to_string()))
}
