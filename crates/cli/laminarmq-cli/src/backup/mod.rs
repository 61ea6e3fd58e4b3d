//! `laminarmq backup`, and the flags that the restores share with it.

mod check;
mod delete;
mod end;
mod keep;
mod list;
pub(crate) mod missed_points;
mod now;
mod point;
mod prune;
mod restart;
mod resume_expiry;
mod status;
mod store;
mod store_lost;
mod survey;
mod verify;

use clap::Subcommand;
use laminarmq_text::failure::Failure;

pub use laminarmq_bucket::Location;
pub use point::{PointArgs, time_text};
pub use store::KeyArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Write a restore point, and wait until it is complete
    #[command(alias = "create", after_help = now::EXAMPLES)]
    Now(now::NowArgs),
    /// Show the age of the last restore point, and what is wrong
    #[command(aliases = ["info", "describe"], after_help = status::EXAMPLES)]
    Status(status::StatusArgs),
    /// Try everything that a broker needs of a store, and verify its newest restore point
    #[command(after_help = check::EXAMPLES)]
    Check(check::CheckArgs),
    /// List the restore points
    #[command(visible_alias = "ls", after_help = list::EXAMPLES)]
    List(list::ListArgs),
    /// Read and check everything that a restore of a point needs
    #[command(after_help = verify::EXAMPLES)]
    Verify(verify::VerifyArgs),
    /// Exempt a restore point from the expiry
    #[command(alias = "pin", after_help = keep::EXAMPLES)]
    Keep(keep::KeepArgs),
    /// Delete old restore points
    #[command(after_help = prune::EXAMPLES)]
    Prune(prune::PruneArgs),
    /// Delete an old history, except for the tiered records that others borrow
    #[command(after_help = delete::EXAMPLES)]
    Delete(delete::DeleteArgs),
    /// Begin a new history, and upload everything again
    #[command(after_help = restart::EXAMPLES)]
    Restart(restart::RestartArgs),
    /// Confirm that the cluster needs no backup any more
    #[command(after_help = end::EXAMPLES)]
    End(end::EndArgs),
    /// Let retention and compaction continue in restored or imported topics
    #[command(after_help = resume_expiry::EXAMPLES)]
    ResumeExpiry(resume_expiry::ResumeArgs),
}

impl BackupCommand {
    pub(crate) fn json(&self) -> bool {
        match self {
            Self::Now(args) => args.json.json,
            Self::Status(args) => args.json.json,
            Self::Check(args) => args.json.json,
            Self::List(args) => args.json.json,
            Self::Verify(args) => args.json.json,
            Self::Keep(args) => args.json.json,
            Self::Prune(args) => args.json.json,
            Self::Delete(args) => args.json.json,
            Self::Restart(args) => args.json.json,
            Self::End(args) => args.json.json,
            Self::ResumeExpiry(args) => args.json.json,
        }
    }
}

pub(crate) async fn run(command: BackupCommand) -> Result<(), Failure> {
    match command {
        BackupCommand::Now(args) => now::run(&args).await,
        BackupCommand::Status(args) => status::run(&args).await,
        BackupCommand::Check(args) => check::run(args).await,
        BackupCommand::List(args) => list::run(&args).await,
        BackupCommand::Verify(args) => verify::run(&args).await,
        BackupCommand::Keep(args) => keep::run(&args).await,
        BackupCommand::Prune(args) => prune::run(&args).await,
        BackupCommand::Delete(args) => delete::run(&args).await,
        BackupCommand::Restart(args) => restart::run(&args).await,
        BackupCommand::End(args) => end::run(&args).await,
        BackupCommand::ResumeExpiry(args) => resume_expiry::run(&args).await,
    }
}
