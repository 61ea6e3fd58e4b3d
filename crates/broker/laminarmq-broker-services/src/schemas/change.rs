//! Plans a change on the copy of this node and appends it, until it takes effect or is rejected.

use super::audited::Audited;
use super::log;
use super::reading::{Unavailable, catch_up, job};
use crate::schemas::state::Ticket;
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::{Attempts, Effect};
use laminarmq_broker_node::disk::data_dir::RestoreStep;
use laminarmq_broker_node::limits::api::{LEADER_WAIT_MAX, RESPONSE_WAIT_MAX, RETRY_PAUSE};
use laminarmq_kafka::ErrorCode;
use laminarmq_schema::limits::ENTRY_BYTES_MAX;
use laminarmq_schema::registry::{Applied, Catalog, Command, Entry, Error, Plan};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    #[error(transparent)]
    Rejected(#[from] Error),
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error(
        "the change was not confirmed ({0}), and may still take effect; see `laminarmq cluster health`, and try again"
    )]
    Unconfirmed(ErrorCode),
    #[error(
        "the registry cannot store the change, because a disk is full or has failed; \
         see `laminarmq cluster health`, free space, and try again"
    )]
    Storage,
}

/// How long appends may fail for lack of space. Meanwhile, a node with space can become the leader.
const STORAGE_WAIT_MAX: Duration = Duration::from_secs(3);

type Planner = dyn Fn(&Catalog) -> Result<Plan, Error> + Send + Sync;

/// `subject` is `None` for the settings of the registry. `action` is for the audit log.
pub async fn change(
    context: RequestContext<'_>,
    subject: Option<&str>,
    action: &str,
    plan: impl Fn(&Catalog) -> Result<Plan, Error> + Send + Sync + 'static,
) -> Result<Applied, ChangeError> {
    let node = context.node;
    let mut pending = PendingChange {
        node,
        plan: Arc::new(plan),
        ticket: node.schemas.ticket(node.env.next_u64()),
        appends: Attempts::new(Effect::Idempotent),
        audited: Audited::new(context, subject, action),
    };
    let result = timeout(RESPONSE_WAIT_MAX, async {
        let _turn = node.schemas.turn(subject).await;
        pending.run().await
    })
    .await;
    let code = pending.appends.error().copied();
    let unconfirmed = ChangeError::Unconfirmed(code.unwrap_or(ErrorCode::REQUEST_TIMED_OUT));
    let result = match result {
        Ok(Err(_)) if pending.appends.may_have_had_effect() => Err(unconfirmed),
        Ok(Err(ChangeError::Unconfirmed(_))) | Err(_) => Err(unconfirmed),
        Ok(result) => result,
    };
    result.inspect(|it| pending.audited.applied(it))
}

struct PendingChange<'a> {
    node: &'a NodeContext,
    plan: Arc<Planner>,
    /// All attempts have its token. Only one of them can take effect, because it makes the others stale.
    ticket: Ticket<'a>,
    /// An unconfirmed append may arrive later, even after the change was rejected.
    appends: Attempts<ErrorCode>,
    audited: Audited<'a>,
}

impl PendingChange<'_> {
    async fn run(&mut self) -> Result<Applied, ChangeError> {
        catch_up(self.node, LEADER_WAIT_MAX).await?;
        let began = self.node.env.monotonic();
        loop {
            let plan = Arc::clone(&self.plan);
            let planned = job(self.node, move |it| plan(it)).await?;
            if let Some(applied) = self.ticket.outcome() {
                return Ok(applied);
            }
            let entry = match planned? {
                Plan::Done(applied) => return Ok(applied),
                Plan::Append { seen, change } => Entry::Command(Command {
                    token: self.ticket.token,
                    seen,
                    cluster: self.node.cluster_id.clone(),
                    change,
                })
                .encode(),
            };
            if entry.len() > ENTRY_BYTES_MAX {
                return Err(Error::InvalidSchema(format!(
                    "it takes more than {ENTRY_BYTES_MAX} bytes as a JSON string"
                ))
                .into());
            }
            self.node
                .reconciliation
                .wait_for(RestoreStep::SkipSchemaIds)
                .await;
            self.audited.appending();
            if let Err(code) = log::append(self.node, &[entry]).await {
                self.appends.record(code);
                let waited = self.node.env.monotonic().saturating_sub(began);
                if code == ErrorCode::KAFKA_STORAGE_ERROR && waited > STORAGE_WAIT_MAX {
                    return Err(ChangeError::Storage);
                }
                pause(RETRY_PAUSE).await;
            }
            catch_up(self.node, LEADER_WAIT_MAX)
                .await
                .map_err(|_| ChangeError::Unconfirmed(ErrorCode::REQUEST_TIMED_OUT))?;
            if let Some(applied) = self.ticket.outcome() {
                return Ok(applied);
            }
        }
    }
}
