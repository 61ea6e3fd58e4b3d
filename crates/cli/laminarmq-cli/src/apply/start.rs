//! `serve --apply`: a node applies its file as its own client. No operator can be asked, so each doubtful step is skipped by itself.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use laminarmq_admin::{BrokerAddress, ClientOptions};
use laminarmq_text::failure::Failure;
use tracing::{info, warn};

use super::execute::{self, Outcome};
use super::file::Declared;
use super::plan::{Action, Options, Plan, Session, Stage, Step, is_limit, reason};
use super::{is_reached, report};
use crate::bootstrap::{Bootstrap, Source};
use crate::login::Layers;
use crate::registry;
use crate::{on_client_runtime, on_stack_for_schemas};

/// Filters of `--log-level` name the modules of `serve`.
const LOG_TARGET: &str = "laminarmq::serve::apply";

/// The checked content of the file or directory of `serve --apply`.
#[derive(Debug, Clone)]
pub struct StartFile {
    declared: Arc<Declared>,
    /// What a single node cannot have, and `declared` therefore lacks.
    skipped: Vec<String>,
}

impl StartFile {
    /// Fails if it is malformed.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let paths = [path.to_owned()];
        let mut declared = on_stack_for_schemas(move || Declared::read(&paths))?;
        // The files of a cluster also serve its tests, which need the topics nevertheless.
        let mut skipped = Vec::new();
        for (name, topic) in &mut declared.topics {
            if let Some(count) = topic.replicas.take_if(|count| *count > 1) {
                skipped.push(format!(
                    "{}: {count} replicas of `{name}`: a single node has one",
                    topic.place
                ));
                if let Some(queue) = &mut topic.queue {
                    queue.replicas = None;
                }
            }
        }
        let declared = Arc::new(declared);
        Ok(Self { declared, skipped })
    }

    /// Blocks. `listening` is a port of a single node for clients. Returns whether nothing was skipped, and logs what was.
    pub fn apply(self, listening: SocketAddr) -> bool {
        let applied = on_stack_for_schemas(move || {
            let mut is_complete = false;
            on_client_runtime(async {
                is_complete = apply(&self.declared, self.skipped, listening).await?;
                Ok(())
            })?;
            Ok(is_complete)
        });
        applied.unwrap_or_else(|failure| {
            skip(&reason(failure));
            false
        })
    }
}

fn skip(why: &str) {
    warn!(target: LOG_TARGET, "skipped a change of --apply: {}", report::one_line(why));
}

/// Neither variables nor profiles select the cluster or the login.
async fn connect(mut listening: SocketAddr) -> Result<Session, Failure> {
    match listening {
        _ if !listening.ip().is_unspecified() => {}
        SocketAddr::V4(_) => listening.set_ip(Ipv4Addr::LOCALHOST.into()),
        SocketAddr::V6(_) => listening.set_ip(Ipv6Addr::LOCALHOST.into()),
    }
    let address = BrokerAddress {
        host: listening.ip().to_string(),
        port: listening.port(),
    };
    let bootstrap = Bootstrap::new(vec![address], Source::Addresses("--listen"));
    let bootstrap = bootstrap.secure(Layers::default(), Layers::default())?;
    let client = bootstrap.connect(ClientOptions::default()).await?;
    Ok(Session {
        admin: client.pinned(),
        client,
        registry: None,
    })
}

async fn apply(
    declared: &Declared,
    mut skipped: Vec<String>,
    listening: SocketAddr,
) -> Result<bool, Failure> {
    let mut session = connect(listening).await?;
    if declared.has_schemas() {
        match registry::of_brokers(&session.client).await {
            Ok(registry) => session.registry = Some(registry),
            Err(failure) => skipped.push(reason(failure)),
        }
    }
    let plan = Plan::make(&mut session, declared, Options::default()).await?;
    for warning in &plan.warnings {
        warn!(target: LOG_TARGET, "{}", report::one_line(warning));
    }
    skipped.extend(plan.conflicts);
    let mut was_preceded = false;
    let mut lacks_denials = plan.lacks_denials;
    let mut steps = plan.steps;
    steps.retain_mut(|step| keep_undoubted_part(step, &mut skipped));
    for steps in steps.chunk_by(Step::is_concurrent_with) {
        if lacks_denials && steps[0].stage >= Stage::NewRights {
            let why = |step: &Step| format!("{}: a declared denial is missing", step.title());
            skipped.extend(steps.iter().map(why));
            continue;
        }
        let results = execute::apply(&mut session, steps, false).await;
        for (step, result) in steps.iter().zip(results) {
            match result {
                Ok(outcome) => {
                    was_preceded |= outcome == Outcome::Preceded;
                    info!(target: LOG_TARGET, "applied: {}", report::one_line(&step.title()));
                }
                Err(failure) => {
                    skipped.push(format!("{}: {}", step.title(), reason(failure)));
                    lacks_denials |= step.stage == Stage::NewDenials;
                }
            }
        }
    }
    if was_preceded
        && skipped.is_empty()
        && !is_reached(&mut session, declared, Options::default()).await?
    {
        skipped.push(String::from(
            "a client has created a declared topic first, with other settings",
        ));
    }
    for why in &skipped {
        skip(why);
    }
    Ok(skipped.is_empty())
}

/// Returns whether a part of the step needs no confirmation. The reason for the rest goes to `skipped`.
fn keep_undoubted_part(step: &mut Step, skipped: &mut Vec<String>) -> bool {
    let Some(doubt) = step.losses.first().map(String::as_str).or(step.risk) else {
        return true;
    };
    skipped.push(format!("{}: {doubt}", step.title()));
    keep_harmless_part(step)
}

/// Returns whether a part is left: the changes of configs that are no limits.
fn keep_harmless_part(step: &mut Step) -> bool {
    let Action::Configs {
        changes,
        has_consent,
        counted,
    } = &mut step.action
    else {
        return false;
    };
    changes.retain(|change| !is_limit(change.name()));
    *has_consent = false;
    *counted = None;
    !changes.is_empty()
}
