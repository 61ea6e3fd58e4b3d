//! `kafka-metadata-quorum describe`.

use clap::{Args, Subcommand};
use laminarmq_client::{Client, ClientError};
use laminarmq_kafka::messages::DescribeQuorumRequest;
use laminarmq_kafka::messages::describe_quorum::{
    PartitionData, QuorumPartition, ReplicaState, TopicData,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use super::joined;
use crate::BrokerArgs;

/// Kafka's name for the log of the cluster metadata; its only partition is 0.
const TOPIC: &str = "__cluster_metadata";

#[derive(Debug, Args)]
pub(super) struct QuorumArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Describe the Raft group of the cluster metadata
    Describe {
        /// Print its leader and members
        #[arg(long, conflicts_with = "replication")]
        status: bool,
        /// Print the log end offset of each member
        #[arg(long, required_unless_present = "status")]
        replication: bool,
    },
}

pub(super) async fn run(args: &QuorumArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let quorum = describe(&client).await?;
    let mut out = Out::stdout();
    match args.action {
        Action::Describe { status: true, .. } => {
            let cluster_id = client.cluster().await?.id.unwrap_or_default();
            print_status(cluster_id, &quorum, &mut out)?;
        }
        Action::Describe { .. } => print_replication(&quorum, &mut out)?,
    }
    out.flush()
}

/// Fails without a leader, so that a health check does.
async fn describe(client: &Client) -> Result<QuorumPartition, Failure> {
    let request = DescribeQuorumRequest {
        topics: vec![TopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![PartitionData { partition_index: 0 }],
        }],
    };
    let response = client.ask(&request).await?;
    let rejected = |code, message| {
        Failure::from(ClientError::refused(
            "cannot describe the metadata quorum",
            code,
            message,
        ))
    };
    match response
        .topics
        .into_iter()
        .flat_map(|topic| topic.partitions)
        .next()
    {
        None => Err(rejected(response.error_code, response.error_message)),
        Some(quorum) if !quorum.error_code.is_none() => {
            Err(rejected(quorum.error_code, quorum.error_message))
        }
        Some(quorum) if quorum.leader_id < 0 => {
            Err(Failure::failed("the metadata quorum has no leader")
                .hint("start a majority of its voters"))
        }
        Some(quorum) => Ok(quorum),
    }
}

fn print_status(
    cluster_id: String,
    quorum: &QuorumPartition,
    out: &mut Out,
) -> Result<(), Failure> {
    let ids = |members: &[ReplicaState]| {
        format!(
            "[{}]",
            joined(members.iter().map(|member| member.replica_id))
        )
    };
    for (label, value) in [
        ("ClusterId:", cluster_id),
        ("LeaderId:", quorum.leader_id.to_string()),
        ("LeaderEpoch:", quorum.leader_epoch.to_string()),
        ("HighWatermark:", quorum.high_watermark.to_string()),
        ("CurrentVoters:", ids(&quorum.current_voters)),
        ("CurrentObservers:", ids(&quorum.observers)),
    ] {
        out.line(format_args!("{label:<24}{value}"))?;
    }
    Ok(())
}

fn print_replication(quorum: &QuorumPartition, out: &mut Out) -> Result<(), Failure> {
    out.bytes(b"NodeId\tLogEndOffset\tStatus\n")?;
    for (members, role) in [
        (&quorum.current_voters, "Follower"),
        (&quorum.observers, "Observer"),
    ] {
        for member in members {
            let id = member.replica_id;
            let status = if id == quorum.leader_id {
                "Leader"
            } else {
                role
            };
            out.bytes(format!("{id}\t{}\t{status}\n", member.log_end_offset).as_bytes())?;
        }
    }
    Ok(())
}
