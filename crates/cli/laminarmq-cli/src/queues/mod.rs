//! `laminarmq queue`: work queues and their jobs.

mod alter;
mod client;
pub(crate) mod create;
mod delay;
mod describe;
mod explanation;
mod job;
pub(crate) mod job_id;
mod limits;
mod options;
mod peek;
mod redrive;
mod remove;
mod reschedule;
pub(crate) mod schedules;
mod send;
mod target;
mod times;
mod work;

use clap::Subcommand;
use laminarmq_text::failure::Failure;
pub use work::guard;

#[derive(Debug, Subcommand)]
pub(super) enum QueueCommand {
    /// Create a queue, and the queue of its dead letters
    #[command(after_help = create::EXAMPLES)]
    Create(create::CreateArgs),
    /// List all queues with their numbers of jobs
    #[command(after_help = describe::LIST_EXAMPLES, visible_alias = "ls")]
    List(describe::ListArgs),
    /// Show a queue: its ready, held, delayed and dead jobs, and its configs
    #[command(after_help = describe::EXAMPLES, aliases = ["info", "show"])]
    Describe(target::Target),
    /// Change the deliveries, the backoff, the lease, the rate or the limits of a queue
    #[command(after_help = alter::EXAMPLES, aliases = ["update", "alter-config"])]
    Alter(alter::AlterArgs),
    /// Send jobs: one per line of standard input or a file
    #[command(after_help = send::EXAMPLES)]
    Send(Box<send::SendArgs>),
    /// Run a command for each job
    #[command(after_help = work::EXAMPLES)]
    Work(work::WorkArgs),
    /// Show the oldest unfinished jobs, without taking them
    #[command(after_help = peek::EXAMPLES)]
    Peek(peek::PeekArgs),
    /// Show one job: its state, why it waits, or how it has ended
    #[command(after_help = job::SHOW_EXAMPLES)]
    Job(job::JobArgs),
    /// Remove one job that no worker holds
    #[command(after_help = job::CANCEL_EXAMPLES)]
    Cancel(job::CancelArgs),
    /// End the delay of one job, or its wait for a retry
    #[command(after_help = job::RUN_NOW_EXAMPLES, alias = "promote")]
    RunNow(job::JobArgs),
    /// Give a job that waits another due time
    #[command(after_help = reschedule::EXAMPLES, alias = "reschedule")]
    Move(reschedule::MoveArgs),
    /// Send jobs at recurring times
    #[command(subcommand, alias = "schedules")]
    Schedule(schedules::ScheduleCommand),
    /// Stop delivering the jobs of a queue
    #[command(after_help = alter::PAUSE_EXAMPLES)]
    Pause(alter::PauseArgs),
    /// Deliver the jobs of a paused queue again
    #[command(after_help = alter::PAUSE_EXAMPLES)]
    Resume(target::Target),
    /// Remove all unfinished jobs, and keep the queue
    #[command(after_help = remove::PURGE_EXAMPLES, aliases = ["empty", "clear"])]
    Purge(remove::PurgeArgs),
    /// Move the dead letters of a queue back into it
    #[command(after_help = redrive::EXAMPLES)]
    Redrive(redrive::RedriveArgs),
    /// Delete a queue with its jobs, dead letters and schedules
    #[command(after_help = remove::DELETE_EXAMPLES, visible_alias = "rm")]
    Delete(remove::DeleteArgs),
}

impl QueueCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Create(args) => args.target.json.json,
            Self::List(args) => args.json.json,
            Self::Describe(target) | Self::Resume(target) => target.json.json,
            Self::Pause(args) => args.target.json.json,
            Self::Move(args) => args.job.target.json.json,
            Self::Schedule(command) => command.json(),
            Self::Redrive(args) => args.target.json.json,
            Self::Job(args) | Self::RunNow(args) => args.target.json.json,
            Self::Cancel(args) => args.job.target.json.json,
            Self::Alter(args) => args.target.json.json,
            Self::Send(args) => args.produce.json.json,
            Self::Work(args) => args.target.json.json,
            Self::Peek(args) => args.target.json.json,
            Self::Purge(args) => args.target.json.json,
            Self::Delete(args) => args.target.json.json,
        }
    }
}

pub(super) async fn run(command: QueueCommand) -> Result<(), Failure> {
    match command {
        QueueCommand::Create(args) => create::run(&args).await,
        QueueCommand::List(args) => describe::list(&args).await,
        QueueCommand::Describe(target) => describe::run(&target).await,
        QueueCommand::Alter(args) => alter::run(&args).await,
        QueueCommand::Send(args) => send::run(*args).await,
        QueueCommand::Work(args) => work::run(&args).await,
        QueueCommand::Peek(args) => peek::run(&args).await,
        QueueCommand::Purge(args) => remove::purge(&args).await,
        QueueCommand::Redrive(args) => redrive::run(&args).await,
        QueueCommand::Job(args) => job::show(&args).await,
        QueueCommand::Cancel(args) => job::cancel(&args).await,
        QueueCommand::RunNow(args) => job::run_now(&args).await,
        QueueCommand::Move(args) => reschedule::run(&args).await,
        QueueCommand::Schedule(command) => schedules::run(&command).await,
        QueueCommand::Pause(args) => alter::pause(&args).await,
        QueueCommand::Resume(target) => alter::resume(&target).await,
        QueueCommand::Delete(args) => remove::delete(&args).await,
    }
}
