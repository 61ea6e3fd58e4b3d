//! Metrics of mirrors. Each node has those of all topics.

use super::reports::views;
use crate::NodeContext;
use laminarmq_broker_node::metrics::exposition::{Exposition, Kind, Labels};
use laminarmq_control::mirrors::{MirrorView, Phase, Remark};

pub fn write(node: &NodeContext, out: &mut Exposition) {
    let mut views = views(node);
    views.retain(|view| view.source.phase != Phase::Promoted || !view.is_silent());
    let mut gauge = |name, help, value: fn(&MirrorView) -> Option<u64>| {
        let mut family = out.family(name, Kind::Gauge, help);
        for view in &views {
            if let Some(value) = value(view) {
                family.sample(&Labels::of(&[("topic", &view.topic)]), value);
            }
        }
    };
    gauge(
        "laminarmq_mirror_lag_records",
        "Offsets of the source that the mirror lacked at its last report.",
        |view| view.report.as_ref()?.lag_records,
    );
    gauge(
        "laminarmq_mirror_lag_seconds",
        "The mirror has everything that its source had this long ago.",
        |view| Some(view.lag_ms()? / 1000),
    );
    gauge(
        "laminarmq_mirror_failing",
        "1 while the mirror does not run, has stopped, or lags too far.",
        |view| Some(view.remarks().iter().any(Remark::is_problem).into()),
    );
}
