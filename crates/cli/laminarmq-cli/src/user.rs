//! `laminarmq user`: the users who log in with passwords.

mod delete;
mod list;
mod password;
mod settings;
mod trust;

use clap::Subcommand;
use laminarmq_text::failure::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum UserCommand {
    /// Create a user, and print the settings for its clients
    #[command(after_help = password::CREATE_EXAMPLES, alias = "add")]
    Create(password::PasswordArgs),
    /// Replace the password of a user
    #[command(after_help = password::EXAMPLES, aliases = ["passwd", "set-password", "reset-password"])]
    Password(password::PasswordArgs),
    /// List the users who have a password
    #[command(after_help = list::EXAMPLES, visible_alias = "ls")]
    List(list::ListArgs),
    /// Delete users, and close their connections
    #[command(after_help = delete::EXAMPLES, visible_alias = "rm")]
    Delete(delete::DeleteArgs),
}

impl UserCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Create(args) | Self::Password(args) => args.json.json,
            Self::List(args) => args.json.json,
            Self::Delete(args) => args.json.json,
        }
    }
}

pub(super) async fn run(command: UserCommand) -> Result<(), Failure> {
    match command {
        UserCommand::Create(args) => password::run(&args, password::Verb::Create).await,
        UserCommand::Password(args) => password::run(&args, password::Verb::Replace).await,
        UserCommand::List(args) => list::run(&args).await,
        UserCommand::Delete(args) => delete::run(&args).await,
    }
}
