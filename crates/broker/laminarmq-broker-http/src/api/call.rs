//! One request to the API, and who has sent it.

use super::problem::Problem;
use super::shared::Shared;
use crate::login::Login;
use laminarmq_broker_node::base::budget::Accounts;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_broker_services::security::throttles::Quota;
use laminarmq_broker_services::{Caller, NodeContext, RequestContext};
use laminarmq_kafka::ErrorCode;
use laminarmq_metadata::access::Op;
use laminarmq_metadata::{QuotaKey, TopicImage};

use std::sync::Arc;
use std::time::Duration;

/// Quotas and the audit log know the API by this name.
pub(super) const CLIENT_ID: &str = "laminarmq-http";

#[derive(Clone)]
pub(super) struct Call {
    pub(super) shared: Arc<Shared>,
    pub(super) caller: Caller,
    pub(super) accounts: Accounts,
    /// The id of the operation.
    pub(super) name: &'static str,
    /// `None` for the broker.
    pub(super) login: Option<Arc<Login>>,
    /// How long each of its steps waits for a leader or a coordinator.
    pub(super) leader_wait: Duration,
}

impl Call {
    pub(super) fn new(shared: Arc<Shared>, login: Login) -> Self {
        Self {
            accounts: login.accounts(&shared.node).clone(),
            shared,
            caller: login.caller(),
            name: "",
            leader_wait: LEADER_WAIT_MAX,
            login: Some(Arc::new(login)),
        }
    }

    /// For work that several clients share. Each of them must have been authorized.
    pub(super) fn of_broker(shared: Arc<Shared>) -> Self {
        Self {
            accounts: shared.node.budgets.open(None),
            shared,
            caller: Caller::RELAYED_BROKER,
            name: "",
            leader_wait: LEADER_WAIT_MAX,
            login: None,
        }
    }

    pub(super) fn node(&self) -> &NodeContext {
        &self.shared.node
    }

    pub(super) fn context(&self) -> RequestContext<'_> {
        let context = RequestContext::new(self.node(), &self.caller)
            .with_client_id(Some(CLIENT_ID))
            .with_accounts(&self.accounts)
            .with_request(self.name);
        RequestContext {
            client: self.login.as_deref().map(Login::client),
            ..context
        }
    }

    pub(super) fn quota(&self, key: QuotaKey) -> Quota<'_> {
        Quota::of(self.context(), key)
    }

    /// Fails if the login has ended. It follows each wait, before anything is changed or sent.
    pub(super) fn check_login(&self) -> Result<(), Problem> {
        Ok(self
            .login
            .as_ref()
            .map_or(Ok(()), |login| login.check(self.node()))?)
    }

    /// The context for a service that is called without the gateway, which checks the login otherwise.
    pub(super) fn checked_context(&self) -> Result<RequestContext<'_>, Problem> {
        self.check_login().map(|()| self.context())
    }

    /// Runs a long wait, which ends with the login or with the node.
    pub(super) async fn wait_for<T>(&self, waiting: impl Future<Output = T>) -> Result<T, Problem> {
        let mut stopping = self.node().stopping.clone();
        let ended = async {
            match &self.login {
                Some(login) => login.ended(self.node()).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            ending = ended => Err(ending.into()),
            _ = stopping.wait_for(|is_stopping| *is_stopping) => Err(Problem::unavailable("the node is stopping; try again")),
            output = waiting => Ok(output),
        }
    }

    /// Checks the right first, so that the error does not say whether the topic exists.
    pub(super) fn topic_for(
        &self,
        operation: impl Op,
        name: &str,
    ) -> Result<Arc<TopicImage>, Problem> {
        let image = self.node().image();
        self.context().permit_in(&image, operation, Topic(name))?;
        image.topic(name).cloned().ok_or_else(|| {
            Problem::kafka(
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                Some("there is no such topic".to_owned()),
            )
        })
    }

    pub(super) fn topic(&self, name: &str) -> Result<Arc<TopicImage>, Problem> {
        self.topic_for(op::Describe, name)
    }
}

/// The numbers of all partitions, or of the one that is named.
pub(super) fn partitions(topic: &TopicImage, only: Option<i32>) -> Result<Vec<i32>, Problem> {
    match only {
        None => Ok((0..).take(topic.topic.partitions.len()).collect()),
        Some(number) => check_partition(topic, number).map(|()| vec![number]),
    }
}

pub(super) fn check_partition(topic: &TopicImage, number: i32) -> Result<(), Problem> {
    if topic.topic.partition(number).is_some() {
        return Ok(());
    }
    Err(Problem::no_partition(number, topic.topic.partitions.len()))
}
