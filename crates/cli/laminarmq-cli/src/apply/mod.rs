//! `laminarmq apply`: makes a cluster what its files declare. [`export`] writes such a file, and [`start`] applies one for `serve`.
//!
//! ```text
//! file   -> Declared  \
//!                      plan -> steps, conflicts -> execute
//! state  -> State     /
//! ```
//!
//! No step deletes a topic, a queue or a schema. A plan depends only on the files and on the cluster, so a repeated run completes an
//! interrupted one.

mod execute;
pub(crate) mod export;
mod file;
mod plan;
mod report;
pub(crate) mod start;
mod state;

use std::path::PathBuf;

use clap::Args;
use laminarmq_admin::spread::Nodes;
use laminarmq_admin::{Admin, ClientError};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::json;

use self::execute::Outcome;
use self::file::Declared;
use self::plan::{Options, Plan, Session, Step};
use crate::acl::await_change;
use crate::confirm::{self, ConfirmArgs};
use crate::registry::RegistryArgs;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq apply base.toml production.toml     show the plan, and apply it
  laminarmq apply base.toml --check             change nothing; exit code 3 if something differs
  laminarmq cluster export > base.toml          what exists, as such a file

  [topics.orders]
  partitions = 6
  retention = \"30d\"

  [queues.mails]
  max-deliveries = 5

  [queues.mails.schedules.digest]
  cron = \"0 7 * * *\"
  value = \"digest\"

  [users.shop]
  password-env = \"SHOP_PASSWORD\"
  produce = [\"orders\", \"mails\"]

It removes the configs of declared topics and queues that the files lack, and likewise the ACLs and
quotas of declared users. It never deletes a topic, a queue or a schema. --yes confirms the removal
of denials, and --prune with files that declare no users, ACLs or quotas, but no loss of records.";

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// TOML files, directories with such files, or - for stdin; later ones override earlier ones, key by key
    #[arg(value_name = "FILE", required_unless_present = "json_schema")]
    files: Vec<PathBuf>,
    /// Change nothing, and exit with 3 if something differs
    #[arg(long, conflicts_with = "set_passwords")]
    check: bool,
    /// Also remove undeclared schedules of declared queues, and users, ACLs and quotas, except those of the broker, of a mirror and your own
    #[arg(long)]
    prune: bool,
    /// Apply changes that delete records, without asking
    #[arg(long)]
    allow_data_loss: bool,
    /// Replace the passwords of existing users; without it, a password that differs from the declared one is a conflict
    #[arg(long)]
    set_passwords: bool,
    /// Print the JSON Schema of the files, for editors
    #[arg(long, conflicts_with = "files")]
    json_schema: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

pub(super) async fn run(args: Box<ApplyArgs>) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json_schema {
        out.bytes(format!("{:#}\n", file::json_schema::schema()).as_bytes())?;
        return out.flush();
    }
    let declared = Declared::read(&args.files)?;
    let client = args.brokers.connect().await?;
    let mut session = Session {
        admin: Admin::clone(&client),
        client,
        registry: None,
    };
    if declared.has_schemas() {
        session.registry = Some(args.registry.connect(&args.brokers).await?);
    }
    let options = Options {
        prunes: args.prune,
        sets_passwords: args.set_passwords,
        only_compares: args.check || args.confirm.dry_run,
    };
    let plan = Plan::make(&mut session, &declared, options).await?;
    // A closed pipe must neither prevent the changes, nor hide the exit code.
    let mut printed = Ok(());
    if !args.json.json {
        printed = report::page(&plan)
            .print(&mut out)
            .and_then(|()| out.flush());
    }
    for warning in &plan.warnings {
        output::warn(Harmless::Found, warning);
    }
    let mut run = Run {
        args: &args,
        session,
        declared: &declared,
        options,
        applied: 0,
    };
    let result = run.carry_out(&plan).await;
    if args.json.json {
        let mut object = json!(plan);
        object["applied"] = json!(run.applied);
        printed = out.json(&object);
    } else if result.is_ok() {
        printed = printed.and(out.line(report::summary(&plan, run.applied)));
    }
    let printed = printed.and(out.flush());
    result.and(printed)
}

struct Run<'a> {
    args: &'a ApplyArgs,
    session: Session,
    declared: &'a Declared,
    options: Options,
    /// The number of steps. They are the first ones, except that those of schedules are applied in any order.
    applied: usize,
}

impl Run<'_> {
    async fn carry_out(&mut self, plan: &Plan) -> Result<(), Failure> {
        if let Some((last, others)) = plan.conflicts.split_last() {
            for conflict in others.iter().filter(|_| !self.args.json.json) {
                output::note(format_args!("error: {}", report::one_line(conflict)));
            }
            return Err(Failure::failed(last).hint("nothing was changed"));
        }
        if self.args.check && !plan.steps.is_empty() {
            return Err(Failure::differs());
        }
        if self.options.only_compares || plan.steps.is_empty() {
            return Ok(());
        }
        self.confirm(plan).await?;
        let nodes = Nodes::connect(&self.session.admin).await;
        let mut was_preceded = false;
        for steps in plan.steps.chunk_by(Step::is_concurrent_with) {
            let results = execute::apply(&mut self.session, steps, self.args.allow_data_loss).await;
            self.applied += results.iter().filter(|result| result.is_ok()).count();
            for result in results {
                let outcome = result.map_err(|failure| {
                    failure.also(format_args!(
                        "{} of {} applied; the same command continues",
                        self.applied,
                        human::plural(plan.steps.len() as u64, "change")
                    ))
                })?;
                was_preceded |= outcome == Outcome::Preceded;
            }
        }
        await_change(&nodes).await;
        if was_preceded && !is_reached(&mut self.session, self.declared, self.options).await? {
            return Err(
                Failure::failed("another client has changed the same topics meanwhile")
                    .hint("run the command again"),
            );
        }
        Ok(())
    }

    async fn confirm(&mut self, plan: &Plan) -> Result<(), Failure> {
        let loss = plan.steps.iter().flat_map(|step| &step.losses).next();
        let loss = loss.filter(|_| !self.args.allow_data_loss);
        let risk = plan.steps.iter().find_map(|step| step.risk);
        let risk = risk.filter(|_| !self.args.confirm.yes);
        let (question, why, flags) = match (loss, risk) {
            (None, None) => return Ok(()),
            (None, Some(risk)) => ("Apply these changes?", risk, "--yes"),
            (Some(loss), risk) => (
                "Apply these changes, and delete these records?",
                loss.as_str(),
                risk.map_or("--allow-data-loss", |_| "--allow-data-loss --yes"),
            ),
        };
        // A script would wait for ever at a question that is not displayed.
        let asks = self.args.confirm.asks_of_losses();
        if asks && (self.args.json.json || !Out::stdout().is_terminal()) {
            report::page(plan).lines().iter().for_each(output::note);
        }
        if !asks || !confirm::ask(question) {
            return Err(
                Failure::failed(format_args!("nothing was changed, because {why}")).hint(
                    format_args!("to accept that, repeat the command with {flags}"),
                ),
            );
        }
        // The answer may have taken long.
        let again = Plan::make(&mut self.session, self.declared, self.options).await?;
        let mut pairs = plan.steps.iter().zip(&again.steps);
        let is_same = pairs.all(|(shown, present)| shown.is_like(present));
        if !is_same || plan.steps.len() != again.steps.len() || !again.conflicts.is_empty() {
            let what = String::from("the cluster has changed since the plan was shown");
            return Err(ClientError::PlanOutdated { what }.into());
        }
        Ok(())
    }
}

/// Whether a new plan is empty.
async fn is_reached(
    session: &mut Session,
    declared: &Declared,
    options: Options,
) -> Result<bool, Failure> {
    let options = Options {
        sets_passwords: false,
        only_compares: true,
        ..options
    };
    let plan = Plan::make(session, declared, options).await?;
    Ok(plan.steps.is_empty() && plan.conflicts.is_empty())
}
