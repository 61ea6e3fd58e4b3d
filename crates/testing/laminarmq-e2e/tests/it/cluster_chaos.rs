//! A short run of fault injection: an idempotent librdkafka producer writes to a cluster of three real
//! brokers, which are killed, frozen and stopped. Afterwards every node has each acknowledged record once, in
//! order.
//!
//! `ci/chaos/run` adds network faults and full disks.

use laminarmq_e2e::chaos::Chaos;
use laminarmq_e2e::{is_long, seed};
use laminarmq_testkit::TestDir;
use laminarmq_testkit::cluster::TestCluster;

const ROUNDS: usize = 8;
const ROUNDS_LONG: usize = 50;

#[test]
fn acknowledged_records_are_stored_once_and_in_order_despite_faults() {
    let dir = TestDir::new("cluster-chaos");
    let mut chaos = Chaos::new(TestCluster::start(&dir), seed(), &[], None);
    chaos.run(if is_long() { ROUNDS_LONG } else { ROUNDS });
    chaos.finish();
}
