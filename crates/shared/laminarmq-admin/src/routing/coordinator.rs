//! Finds the coordinator of a group or a transactional id, and sends requests to it.
//!
//! The address of the coordinator is cached. An error response or a lost connection invalidates it, and
//! the next attempt looks it up again.

use laminarmq_kafka::messages::find_coordinator::{
    Coordinator as Told, KEY_TYPE_GROUP, KEY_TYPE_TRANSACTION,
};
use laminarmq_kafka::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use laminarmq_kafka::{ApiKey, ErrorCode, Request};

use crate::{Admin, BrokerAddress, Channel, ClientError, ClientOptions, Node, Purpose, Right};

/// The coordinator of one group, with a separate connection.
#[derive(Debug)]
pub struct Coordinator {
    admin: Admin,
    /// The name of the group, or the transactional id.
    key: String,
    key_type: i8,
    options: ClientOptions,
    /// If set, requests have this client id, and use the connections of the client.
    shared_as: Option<&'static str>,
    /// Not shared, because a fetch that waits for records would delay heartbeats. Locked while
    /// connecting, so that concurrent callers share one connection.
    connection: tokio::sync::Mutex<Option<Channel>>,
}

impl Coordinator {
    /// Does not connect yet.
    pub fn new(admin: &Admin, group: &str, options: ClientOptions) -> Self {
        Self {
            admin: admin.clone(),
            key: group.to_owned(),
            key_type: KEY_TYPE_GROUP,
            options,
            shared_as: None,
            connection: tokio::sync::Mutex::default(),
        }
    }

    /// Uses the timeouts of the client.
    pub fn of(admin: &Admin, group: &str) -> Self {
        Self::new(admin, group, admin.options().clone())
    }

    /// For a command that asks about many groups again and again: it opens no connection of its own, and waits only for an election.
    pub fn shared(admin: &Admin, group: &str, client_id: &'static str) -> Self {
        let mut coordinator = Self::of(admin, group);
        coordinator.options.delivery_timeout = coordinator.options.election_timeout;
        coordinator.shared_as = Some(client_id);
        coordinator
    }

    pub(crate) fn of_transactional_id(admin: &Admin, id: &str) -> Self {
        Self {
            key_type: KEY_TYPE_TRANSACTION,
            ..Self::of(admin, id)
        }
    }

    pub fn group(&self) -> &str {
        &self.key
    }

    /// Looks up the node of the coordinator, and retries while that may help.
    pub async fn node(&self) -> Result<Node, ClientError> {
        let mut attempts = self.admin.attempts(self.options.delivery_timeout);
        loop {
            match self.find().await {
                Ok(node) => return Ok(node),
                Err(error) => attempts.after(error).await?,
            }
        }
    }

    /// Sends a request until `read` accepts the response, or a retry would not help. `request` creates
    /// the request for a version.
    pub(crate) async fn ask<R: Request, T>(
        &self,
        request: impl Fn(i16) -> R,
        read: impl Fn(R::Response) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let mut attempts = self.admin.attempts(self.options.delivery_timeout);
        loop {
            match self.call(&request).await.and_then(&read) {
                Ok(found) => return Ok(found),
                Err(error) => {
                    if error.retriable() {
                        self.forget().await;
                    }
                    attempts.after(self.name_right(R::KEY, error)).await?;
                }
            }
        }
    }

    fn name_right(&self, api: ApiKey, error: ClientError) -> ClientError {
        let operation = match api {
            ApiKey::DeleteGroups | ApiKey::OffsetDelete | ApiKey::DeleteShareGroupOffsets => {
                "delete"
            }
            ApiKey::DescribeGroups
            | ApiKey::ConsumerGroupDescribe
            | ApiKey::OffsetFetch
            | ApiKey::ShareGroupDescribe
            | ApiKey::DescribeShareGroupOffsets
            | ApiKey::DescribeTransactions => "describe",
            _ => "read",
        };
        let right = match error.code() {
            Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => Right::OnTopic("read", "TOPIC"),
            _ => self.right(operation),
        };
        error.needing(right, &self.options)
    }

    fn right(&self, operation: &'static str) -> Right<'_> {
        match self.key_type {
            KEY_TYPE_GROUP => Right::OnGroup(operation, &self.key),
            _ => Right::OnTransactionalId(operation, &self.key),
        }
    }

    pub(crate) fn admin(&self) -> &Admin {
        &self.admin
    }

    pub fn options(&self) -> &ClientOptions {
        &self.options
    }

    /// Sends a request once.
    pub async fn call<R: Request>(
        &self,
        request: impl Fn(i16) -> R,
    ) -> Result<R::Response, ClientError> {
        let connection = self.connection().await?;
        let version = connection.version::<R>()?;
        let client_id = self.shared_as.unwrap_or_else(|| connection.client_id());
        connection.call_as(client_id, &request(version)).await
    }

    /// Invalidates the cached address.
    pub async fn forget(&self) {
        *self.connection.lock().await = None;
    }

    async fn connection(&self) -> Result<Channel, ClientError> {
        let mut known = self.connection.lock().await;
        if let Some(connection) = known.as_ref().filter(|known| known.is_alive()) {
            return Ok(connection.clone());
        }
        let node = self.find().await?;
        let connection = match self.shared_as {
            Some(_) => self.admin.to(&node, Purpose::Groups).await?,
            None => self.admin.transport().open(&node, &self.options).await?,
        };
        *known = Some(connection.clone());
        Ok(connection)
    }

    async fn find(&self) -> Result<Node, ClientError> {
        let connection = self.admin.any().await?;
        let version = connection.version::<FindCoordinatorRequest>()?;
        let response = connection
            .call(&find_request(&self.key, self.key_type, version))
            .await?;
        let kind = match self.key_type {
            KEY_TYPE_GROUP => "group",
            _ => "transactional id",
        };
        let what = || format!("cannot find the coordinator of {kind} `{}`", self.key);
        let reported = find_answer(response, version).ok_or_else(|| {
            let message = String::from("the response of the broker does not contain it");
            ClientError::refused(what(), ErrorCode::UNKNOWN_SERVER_ERROR, Some(message))
        })?;
        if !reported.error_code.is_none() {
            let error = ClientError::refused(what(), reported.error_code, reported.error_message);
            return Err(error.needing(self.right("describe"), &self.options));
        }
        let Ok(port) = u16::try_from(reported.port) else {
            let message = format!("{} is not a valid port", reported.port);
            let code = ErrorCode::UNKNOWN_SERVER_ERROR;
            return Err(ClientError::refused(what(), code, Some(message)));
        };
        Ok(Node {
            id: reported.node_id,
            address: BrokerAddress {
                host: reported.host,
                port,
            },
            rack: None,
        })
    }
}

fn find_request(key: &str, key_type: i8, version: i16) -> FindCoordinatorRequest {
    let (key, coordinator_keys) = if version >= 4 {
        (String::new(), vec![key.to_owned()])
    } else {
        (key.to_owned(), Vec::new())
    };
    FindCoordinatorRequest {
        key,
        key_type,
        coordinator_keys,
    }
}

/// The result for the requested group.
fn find_answer(response: FindCoordinatorResponse, version: i16) -> Option<Told> {
    if version >= 4 {
        return response.coordinators.into_iter().next();
    }
    Some(Told {
        key: String::new(),
        node_id: response.node_id,
        host: response.host,
        port: response.port,
        error_code: response.error_code,
        error_message: response.error_message,
    })
}
