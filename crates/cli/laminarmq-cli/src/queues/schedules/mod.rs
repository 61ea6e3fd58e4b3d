//! `laminarmq queue schedule`: jobs that the broker sends at recurring times.

pub(crate) mod bulk;
mod change;
mod list;
pub(crate) mod spec;
mod view;

use clap::Subcommand;
use laminarmq_control::queues::schedules::{InvalidSchedule, check_name};
use laminarmq_text::failure::Failure;

use crate::values::typed;

#[derive(Debug, Subcommand)]
pub(crate) enum ScheduleCommand {
    /// Create or replace a schedule, and show its next times
    #[command(after_help = change::SET_EXAMPLES, aliases = ["create", "add"])]
    Set(Box<change::SetArgs>),
    /// List schedules with their next and last runs
    #[command(after_help = list::EXAMPLES, visible_alias = "ls")]
    List(list::ListArgs),
    /// Stop sending the jobs of a schedule
    #[command(after_help = change::PAUSE_EXAMPLES)]
    Pause(change::ScheduleTarget),
    /// Send the jobs of a paused schedule again
    #[command(after_help = change::PAUSE_EXAMPLES)]
    Resume(change::ResumeArgs),
    /// Send the job of a schedule now
    #[command(after_help = change::RUN_EXAMPLES, aliases = ["run-now", "trigger"])]
    Run(change::ScheduleTarget),
    /// Delete a schedule, and keep its jobs
    #[command(after_help = change::DELETE_EXAMPLES, visible_alias = "rm")]
    Delete(change::DeleteArgs),
}

impl ScheduleCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Set(args) => args.target.json.json,
            Self::List(args) => args.json.json,
            Self::Pause(target) | Self::Run(target) => target.json.json,
            Self::Resume(args) => args.json.json,
            Self::Delete(args) => args.target.json.json,
        }
    }
}

pub(super) async fn run(command: &ScheduleCommand) -> Result<(), Failure> {
    match command {
        ScheduleCommand::Set(args) => change::set(args).await,
        ScheduleCommand::List(args) => list::run(args).await,
        ScheduleCommand::Pause(target) => change::pause(target).await,
        ScheduleCommand::Resume(args) => change::resume(args).await,
        ScheduleCommand::Run(target) => change::run_now(target).await,
        ScheduleCommand::Delete(args) => change::delete(args).await,
    }
}

fn parse_name(text: &str) -> Result<String, InvalidSchedule> {
    let name = typed::clean(text);
    check_name(name).map(|()| name.to_owned())
}
