//! Asks the nodes of a cluster about its backup.

use laminarmq_admin::health::Health;
use laminarmq_client::Client;
use laminarmq_control::backup::BackupReport;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

use crate::BrokerArgs;
use crate::brokers::control;

/// Connects to a broker that knows backups.
pub(super) async fn connect(brokers: &BrokerArgs) -> Result<Client, Failure> {
    let client = brokers.connect().await?;
    control::require(&client, "write backups").await?;
    Ok(client)
}

/// It warns of nodes that send no report.
pub(super) async fn health(client: &Client) -> Result<Health, Failure> {
    let health = Health::of_backup(client).await?;
    let seen = &health.seen;
    if let Some((_, error)) = seen
        .without_report()
        .last()
        .filter(|_| seen.reports.is_empty())
    {
        return Err(Failure::failed(error));
    }
    for (node, error) in seen.without_report() {
        output::warn(
            Harmless::Found,
            format_args!("node {node} has sent no report: {error}"),
        );
    }
    Ok(health)
}

/// Also returns the best report, and fails if there is none.
pub(super) async fn take(client: &Client) -> Result<(BackupReport, Health), Failure> {
    let found = health(client).await?;
    let Some((_, report)) = found.seen.backup() else {
        let hint = "start all nodes with --backup s3://BUCKET/PREFIX or --backup file:///DIRECTORY";
        return Err(Failure::failed("the cluster has no backup").hint(hint));
    };
    Ok((report.clone(), found))
}
