//! `laminarmq backup now`.

use std::time::Duration;

use clap::Args;
use laminarmq_client::clock;
use laminarmq_control::backup::{BackupRequest, PointProgress, PointView};
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};
use serde_json::json;

use super::{point, survey};
use crate::moves::{Control, POLL_INTERVAL};
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup now
  laminarmq backup now && laminarmq backup keep      before a risky change

The point has everything that was acknowledged before the command. It waits as long as the upload
takes, which goes on after Ctrl-C. It exits with 1 if the point fails or stays partial.";

/// The time before the first note that the command still waits. It doubles with each.
const FIRST_NOTE_AFTER: Duration = Duration::from_secs(5);

/// Number of changes of the leader after which the command ends.
const LEADER_CHANGES_MAX: u32 = 20;

#[derive(Debug, Args)]
pub(crate) struct NowArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &NowArgs) -> Result<(), Failure> {
    let mut control = Control::open(&survey::connect(&args.brokers).await?).await?;
    let (history, point) = complete_point(&mut control).await?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&point::json_with(point, [("history", json!(history))]))?;
    } else {
        out.line(format_args!(
            "wrote {}, which restores {}",
            point::title(point),
            human::bytes(point.bytes)
        ))?;
    }
    out.flush()
}

/// Also returns the history.
async fn complete_point(control: &mut Control) -> Result<(Option<String>, PointView), Failure> {
    let began = clock::now();
    let mut note_after = FIRST_NOTE_AFTER;
    let mut leader_changes = 0;
    let mut ticket = control.call(Request::Backup(BackupRequest::Point)).await?;
    loop {
        match control
            .call(Request::Backup(BackupRequest::AwaitPoint(ticket)))
            .await?
        {
            PointProgress::Complete { history, point } => return Ok((history, point)),
            PointProgress::Failed(cause) => {
                return Err(Failure::failed(format_args!(
                    "no complete restore point was written: {cause}"
                )));
            }
            PointProgress::Running => {
                if clock::now() - began >= note_after {
                    output::note(format_args!(
                        "still waiting for the point after {}",
                        human::elapsed(note_after.as_secs())
                    ));
                    note_after *= 2;
                }
                continue;
            }
            PointProgress::CatchingUp(point) => {
                output::note(format_args!(
                    "the backup has {} so far, and is catching up",
                    human::bytes(point.bytes)
                ));
            }
            PointProgress::Forgotten if leader_changes == LEADER_CHANGES_MAX => {
                let failure = Failure::failed(
                    "no complete restore point was written: the leader of the metadata keeps changing",
                );
                return Err(failure.hint("see `laminarmq cluster health`"));
            }
            PointProgress::Forgotten => {
                leader_changes += 1;
                clock::pause(POLL_INTERVAL).await;
            }
        }
        ticket = control.call(Request::Backup(BackupRequest::Point)).await?;
    }
}
