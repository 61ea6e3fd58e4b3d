//! What the commands that move partitions share: their requests, their plans, and waiting for the end.

use std::time::Duration;

use clap::Args;
use laminarmq_client::BrokerAddress;
use laminarmq_client::Client;
use laminarmq_client::clock;
use laminarmq_control::messages::{
    ControlError, Description, PartitionMove, Remaining, Request, Subject,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out, human};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::brokers::control;
use super::{BrokerArgs, JsonArgs};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Time for which a request is repeated, for example during an election.
const RETRY_FOR: Duration = Duration::from_secs(15);
/// Interval of the lines that replace the bar without a terminal.
pub(super) const LINE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(super) struct MoveArgs {
    /// Return at once; the moves go on, as they do after Ctrl-C
    #[arg(long)]
    pub(super) no_wait: bool,
    #[command(flatten)]
    pub(super) brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

/// Sends requests about the membership to one node, which thus knows the effects of the earlier ones; after a failure, to the next.
pub(super) struct Control {
    client: Client,
    addresses: Vec<BrokerAddress>,
}

/// Describes the nodes, if the broker is a part of a cluster that has a registry.
pub(super) async fn describe(client: &Client) -> Option<Description> {
    if !client.has_control().await.ok()? {
        return None;
    }
    client.control_any(&Request::Describe).await.ok()
}

impl Control {
    pub(super) async fn open(client: &Client) -> Result<Self, Failure> {
        control::require(client, "run this command").await?;
        let mut addresses = vec![client.any().await?.broker().clone()];
        addresses.extend(
            client
                .cluster()
                .await?
                .nodes
                .into_iter()
                .map(|it| it.address),
        );
        Ok(Self {
            client: client.clone(),
            addresses,
        })
    }

    pub(super) async fn call<T: DeserializeOwned>(
        &mut self,
        request: Request,
    ) -> Result<T, Failure> {
        let began = clock::now();
        let mut first = None;
        loop {
            match control::call(&self.client, &self.addresses[0], &request).await {
                Ok(response) => return Ok(response),
                Err(ControlError::Refused(reason) | ControlError::Denied(reason)) => {
                    return Err(Failure::failed(reason));
                }
                Err(error) if clock::now() - began >= RETRY_FOR => {
                    return Err(Failure::failed(first.unwrap_or(error)));
                }
                Err(error) => first = first.or(Some(error)),
            }
            self.addresses.rotate_left(1);
            clock::pause(POLL_INTERVAL).await;
        }
    }

    /// Shows the progress until nothing remains.
    pub(super) async fn wait(&mut self, subject: Subject) -> Result<(), Failure> {
        let mut meter = Meter::new();
        while meter.show(self.call(Request::Progress(subject.clone())).await?) {
            clock::pause(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// A progress bar, or a line every few seconds.
pub(super) struct Meter {
    bar: Progress,
    began: std::time::Instant,
    /// The most bytes that have remained.
    total: u64,
    lines: u32,
}

impl Meter {
    pub(super) fn new() -> Self {
        Self::labelled("moving")
    }

    pub(super) fn labelled(label: &'static str) -> Self {
        Self {
            bar: Progress::new(label, Unit::Bytes, 0),
            began: clock::now(),
            total: 0,
            lines: 1,
        }
    }

    /// Returns whether anything remains.
    pub(super) fn show(
        &mut self,
        Remaining {
            partitions,
            bytes,
            blocked,
        }: Remaining,
    ) -> bool {
        self.total = self.total.max(bytes);
        let done = self.total - bytes;
        let elapsed = clock::now() - self.began;
        let mut left = format!("{} left", human::plural(partitions, "partition"));
        if blocked > 0 {
            left = format!("{left}, {blocked} waiting for a node that is down or full");
        }
        if partitions > 0 && self.bar.is_hidden() && elapsed >= LINE_INTERVAL * self.lines {
            self.lines += 1;
            let seconds = bytes.checked_div(human::per_second(done, elapsed));
            let time = seconds
                .map(|it| format!(", about {}", human::duration(Duration::from_secs(it + 1))));
            output::note(format_args!(
                "{left}: {}{}",
                human::bytes(bytes),
                time.unwrap_or_default()
            ));
        }
        self.bar.set_length(self.total);
        self.bar.set(done);
        self.bar.message(left);
        partitions > 0
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.bar.finish();
    }
}

pub(super) fn list(nodes: &[impl ToString]) -> String {
    nodes
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

/// Prints a plan; the first node of a partition is its preferred leader.
pub(super) fn print_plan(plan: &[PartitionMove], as_json: bool) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if as_json {
        plan.iter().try_for_each(|it| out.json(&json!(it)))?;
    } else if !plan.is_empty() {
        let mut table = Table::new(&[
            ("TOPIC", Align::Left),
            ("PARTITION", Align::Right),
            ("FROM", Align::Left),
            ("TO", Align::Left),
            ("COPIES", Align::Right),
        ]);
        for it in plan {
            table.row([
                it.topic.clone(),
                it.partition.to_string(),
                list(&it.from),
                list(&it.to),
                human::bytes(it.bytes),
            ]);
        }
        out.table(&table)?;
    }
    out.flush()
}

/// Prints the result of a command.
pub(super) fn print(
    as_json: bool,
    value: &serde_json::Value,
    text: impl std::fmt::Display,
) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if as_json {
        out.json(value)?;
    } else {
        out.line(text)?;
    }
    out.flush()
}
