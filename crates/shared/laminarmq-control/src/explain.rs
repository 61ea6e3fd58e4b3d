//! Asks which rule decides a request, and which denials decide none.

use serde::{Deserialize, Serialize};
use std::net::IpAddr;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ExplainRequest {
    /// Returns an [`Explanation`]. It needs the right to describe the cluster, unless it is about the caller and its address.
    Decision(Question),
    /// Returns the first stored denials that can never match, each a [`Rule`] with its reason. It needs the right to describe the
    /// cluster, like the next request.
    StoredFlaws,
    /// Returns the reason if this is a denial that can never match.
    Flaw(Rule),
}

/// The numbers are the codes of Kafka's protocol.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Question {
    /// `User:NAME`. `None`: the caller.
    pub principal: Option<String>,
    /// `None`: the address of the caller.
    pub host: Option<IpAddr>,
    pub operation: i8,
    pub resource_type: i8,
    /// It is ignored for the cluster.
    pub name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// For whom the node has decided, such as `User:shop`.
    pub principal: String,
    pub host: Option<IpAddr>,
    pub is_allowed: bool,
    /// If not, the node serves the request even if it is not allowed.
    pub is_enforced: bool,
    pub reason: Reason,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// The node has no logins, so it allows everything.
    AuthorizerOff,
    SuperUser,
    /// It may be for another operation or resource, which implies the one in question.
    Rule(Rule),
    /// No ACL allows it.
    NoRule,
}

/// An ACL. The numbers are the codes of Kafka's protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub resource_type: i8,
    pub pattern_type: i8,
    pub name: String,
    pub principal: String,
    pub host: String,
    pub operation: i8,
    pub permission: i8,
}
