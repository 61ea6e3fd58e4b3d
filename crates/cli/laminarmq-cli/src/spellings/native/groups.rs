//! `kafka-consumer-groups --list`, and `kcat -G` with a position.

use std::ffi::OsString;

use clap::{Args, FromArgMatches as _};
use laminarmq_client::{Committer, Coordinator, Missing, SHARE, TopicOffsets};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use crate::gaps::Gaps;
use crate::offset_position::{self, Position};
use crate::{BrokerArgs, ClientCommand, on_client_runtime};

/// `consume`, in which `-o` takes precedence over committed offsets.
pub(in crate::spellings) const KCAT_GROUP: &str = "kcat-group";

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Print the names of the groups
    #[arg(long, required = true)]
    list: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
}

pub(super) async fn list(args: &ListArgs) -> Result<(), Failure> {
    let listed = args.brokers.connect().await?.groups().await?;
    let mut out = Out::stdout();
    for group in listed.groups.iter().filter(|it| it.protocol_type != SHARE) {
        out.line(&group.name)?;
    }
    out.flush()?;
    Gaps::of_list(&listed.coverage).report("the list is incomplete")
}

/// Runs [`KCAT_GROUP`]: moves the committed offsets of the group to the position, then reads.
pub(super) fn consume_from(
    words: &[OsString],
    root: clap::Command,
) -> Result<Result<(), Failure>, clap::Error> {
    let mut words = words.to_vec();
    words[1] = OsString::from("consume");
    let matches = root.try_get_matches_from(words)?;
    let (_, consume) = matches.subcommand().expect("`consume` was parsed");
    let brokers = BrokerArgs::from_arg_matches(consume)?;
    let text = |name| consume.get_raw(name)?.next()?.to_str();
    let position = text("offset").and_then(|text| offset_position::parse(text).ok());
    let command = ClientCommand::from_arg_matches(&matches)?;
    let moved = match (text("group"), text("topic"), position) {
        (Some(group), Some(topic), Some(to)) => on_client_runtime(seek(&brokers, group, topic, to)),
        // `consume` rejects a range with a group.
        _ => Ok(()),
    };
    Ok(moved.and_then(|()| command.run()))
}

async fn seek(brokers: &BrokerArgs, group: &str, topic: &str, to: Position) -> Result<(), Failure> {
    let client = brokers
        .connect_with(offset_position::isolation_for(to))
        .await?;
    client.topic(topic, Missing::Refuse).await?;
    let coordinator = Coordinator::of(&client, group);
    let Some(committed) = coordinator.committed(None).await?.remove(topic) else {
        return Ok(());
    };
    let partitions: Vec<i32> = committed.into_keys().collect();
    let mut gaps = Gaps::default();
    let known = offset_position::look_up(&client, topic, &partitions, [to], &mut gaps).await?;
    gaps.report("the group cannot start at -o")?;
    let offsets = known.into_iter();
    let offsets =
        offsets.map(|(partition, (bounds, found))| (partition, to.resolve(bounds, &found)));
    let offsets = TopicOffsets::from([(topic.to_owned(), offsets.collect())]);
    let committed = coordinator.commit(&Committer::Outsider, &offsets).await;
    committed.map_err(|error| {
        Failure::from(error).also("without -o, the group continues at its committed offsets")
    })
}
