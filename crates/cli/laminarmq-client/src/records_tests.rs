//! Tests of the deletion of records, and of offsets by time.

use std::collections::BTreeMap;

use laminarmq_admin::Compacted;
use laminarmq_kafka::{ApiKey, ErrorCode};

use crate::fake_broker::{FakeBroker, Fault};
use crate::{Client, ClientOptions};

async fn start() -> (FakeBroker, Client) {
    let broker = FakeBroker::start(&[("t", 3)]).await;
    let client = Client::connect(&[broker.address()], ClientOptions::default()).await;
    (broker, client.expect("connects"))
}

#[tokio::test]
async fn deletions_find_their_leader_and_are_tried_again() {
    let (broker, client) = start().await;
    let below = BTreeMap::from([(0, 5), (2, 7)]);
    let starts = client.delete_records("t", &below, Compacted::Trim).await;
    assert_eq!(starts.complete().expect("deleted"), below);
    broker.move_leader();
    broker.fault(ApiKey::DeleteRecords, Fault::DropAnswer);
    let starts = client.delete_records("t", &below, Compacted::Trim).await;
    assert_eq!(starts.complete().expect("deleted"), below);
    let nothing = client
        .delete_records("t", &BTreeMap::new(), Compacted::Trim)
        .await;
    assert_eq!(nothing.complete().expect("nothing to do"), BTreeMap::new());
}

#[tokio::test]
async fn permanent_error_is_returned() {
    let (broker, client) = start().await;
    let code = ErrorCode::OFFSET_OUT_OF_RANGE;
    broker.fault(ApiKey::DeleteRecords, Fault::Refuse(code));
    let refused = client
        .delete_records("t", &BTreeMap::from([(0, 5)]), Compacted::Trim)
        .await;
    assert_eq!(refused.missing[&0].code(), Some(code));
}

#[tokio::test]
async fn a_time_after_all_records_has_no_offset() {
    let (_broker, client) = start().await;
    let offsets = client.offsets_at("t", &[0, 1], 5).await.expect("told");
    assert_eq!(offsets, BTreeMap::from([(0, None), (1, None)]));
}
