//! Rejects what a cluster gets only with an upgrade. An older node would ignore a new option, and close the connection at a new request.

use laminarmq_admin::{Admin, Feature};
use laminarmq_control::queues::QueueOptions;
use laminarmq_text::failure::Failure;

/// `action` completes "the cluster cannot".
pub(crate) fn missing(feature: Feature, action: &str) -> Failure {
    Failure::failed(format_args!(
        "the cluster cannot {action} before it has feature level {}",
        feature.level()
    ))
    .hint("upgrade all of its nodes, and run `laminarmq cluster finalize-upgrade`")
}

pub(super) async fn require(admin: &Admin, feature: Feature, action: &str) -> Result<(), Failure> {
    if admin.has_feature(feature).await? {
        Ok(())
    } else {
        Err(missing(feature, action))
    }
}

pub(super) async fn require_options(admin: &Admin, options: &QueueOptions) -> Result<(), Failure> {
    if !options.has_pacing() {
        return Ok(());
    }
    let action = match options.pause_ms {
        Some(_) => "end a pause by itself",
        None => "limit the rate of a queue",
    };
    require(admin, Feature::QueuePacing, action).await
}
