//! Requests to the thread of the coordinators.

use super::transactions::TransactionRequest;
use laminarmq_control::messages::Share;
use laminarmq_coordinator::groups::{
    Answer, EndOffsets, GroupError, GroupOverview, GroupSummary, Request,
};
use laminarmq_replica::GroupId;
use laminarmq_types::transactions::{Ending, Ticket, TransactionError, Verdict};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// All groups of a partition of `__consumer_offsets`.
#[derive(Debug)]
pub struct ServedGroups {
    pub partition: GroupId,
    pub groups: Vec<GroupOverview>,
}

/// A request to the service.
#[derive(Debug)]
pub enum ServiceRequest {
    Group {
        group: String,
        request: Request,
        reply: oneshot::Sender<Answer>,
    },
    List {
        reply: oneshot::Sender<Result<Vec<GroupSummary>, GroupError>>,
    },
    Overview {
        reply: oneshot::Sender<Result<Vec<GroupOverview>, GroupError>>,
    },
    /// As [`Self::Overview`], for each partition of `__consumer_offsets` whose groups this node serves.
    ServedGroups(oneshot::Sender<Result<Vec<ServedGroups>, GroupError>>),
    /// Says which records the partitions have deleted, so that the offsets of idle groups can expire with them.
    LogStarts(
        Arc<laminarmq_coordinator::groups::LogStarts>,
        oneshot::Sender<()>,
    ),
    /// Ends a transaction in a partition of `__consumer_offsets`. The response is that of a commit.
    Mark(GroupId, Ending, oneshot::Sender<Answer>),
    /// The result of an [`Errand::OfGroups`](crate::errands::Errand::OfGroups).
    Verdict(GroupId, Ticket, Result<Verdict, TransactionError>),
    Transaction(TransactionRequest),
    /// Lowers the offsets in a partition of `__consumer_offsets`, after a restore. The response is that of a commit.
    Lower(GroupId, Arc<EndOffsets>, oneshot::Sender<Answer>),
    /// Returns the shares of the memory in which a coordinator has no room.
    FullShares(oneshot::Sender<Vec<Share>>),
    /// Stops the service.
    Stop,
}

/// Sends requests to the service; cheap to clone.
#[derive(Debug, Clone)]
pub struct GroupsHandle(pub mpsc::Sender<ServiceRequest>);

impl GroupsHandle {
    /// Sends a request about one group. The response has the same kind as the request.
    pub async fn ask(&self, group: String, request: Request) -> Answer {
        let gone = request.refuse(GroupError::NotCoordinator);
        let (reply, answer) = oneshot::channel();
        let request = ServiceRequest::Group {
            group,
            request,
            reply,
        };
        match self.0.send(request).await {
            Ok(()) => answer.await.unwrap_or(gone),
            Err(_) => gone,
        }
    }

    /// Returns all groups that this node coordinates.
    pub async fn list(&self) -> Result<Vec<GroupSummary>, GroupError> {
        self.ask_all(|reply| ServiceRequest::List { reply }).await
    }

    /// Returns all groups that this node coordinates, with their members and committed offsets.
    pub async fn overview(&self) -> Result<Vec<GroupOverview>, GroupError> {
        self.ask_all(|reply| ServiceRequest::Overview { reply })
            .await
    }

    /// As [`Self::overview`], for a caller that must know which groups are missing.
    pub async fn served_groups(&self) -> Result<Vec<ServedGroups>, GroupError> {
        self.ask_all(ServiceRequest::ServedGroups).await
    }

    /// Sends a request with a reply handle. `None`: the handle was dropped, or the service has stopped.
    pub async fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> ServiceRequest,
    ) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.0.send(request(reply)).await.ok()?;
        answer.await.ok()
    }

    async fn ask_all<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, GroupError>>) -> ServiceRequest,
    ) -> Result<T, GroupError> {
        self.call(request)
            .await
            .unwrap_or(Err(GroupError::NotCoordinator))
    }
}
