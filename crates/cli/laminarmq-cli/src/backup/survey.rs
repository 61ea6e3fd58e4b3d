//! Asks the nodes of a cluster about its backup.

use laminarmq_client::Client;
use laminarmq_control::backup::BackupReport;
use laminarmq_control::health::{Findings, Observation};
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use crate::brokers::control;
use crate::{BrokerArgs, disks};

/// Connects to a broker that knows backups.
pub(super) async fn connect(brokers: &BrokerArgs) -> Result<Client, Failure> {
    let client = brokers.connect().await?;
    control::require(&client, "write backups").await?;
    Ok(client)
}

/// Returns the findings of the reports alone. It warns of nodes that send none.
pub(super) async fn findings(client: &Client) -> Result<Findings, Failure> {
    let mut nodes = client.cluster().await?.nodes;
    let silent = client.silent(&nodes).await;
    nodes.retain(|node| !silent.contains_key(&node.id));
    let mut errors = Vec::from_iter(
        silent
            .iter()
            .map(|(node, error)| (*node, error.to_string())),
    );
    let mut seen = Observation::default();
    for (node, report) in disks::reports(client, &nodes).await {
        match report {
            Ok(report) => drop(seen.reports.insert(node, Ok(report))),
            Err(error) => errors.push((node, error.to_string())),
        }
    }
    if let Some((_, error)) = errors.last().filter(|_| seen.reports.is_empty()) {
        return Err(Failure::failed(error));
    }
    for (node, error) in errors {
        output::warn(format_args!("node {node} has sent no report: {error}"));
    }
    Ok(Findings::of(&seen))
}

/// Also returns the best report, and fails if there is none.
pub(super) async fn take(client: &Client) -> Result<(BackupReport, Findings), Failure> {
    let found = findings(client).await?;
    let Some((_, report)) = found.backups.best() else {
        let hint = "start all nodes with --backup s3://BUCKET/PREFIX or --backup file:///DIRECTORY";
        return Err(Failure::failed("the cluster has no backup").hint(hint));
    };
    Ok((report.clone(), found))
}
