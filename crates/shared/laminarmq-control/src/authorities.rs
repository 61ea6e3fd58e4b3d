//! Requests about the certificate authority of the cluster.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum AuthorityRequest {
    /// Returns each [`ListedAuthority`], the active one first.
    List,
    /// Adds an authority that signs nothing yet, unless one has this number already. Returns as `List` does.
    Rotate { number: u32 },
    /// Lets the nodes sign with this authority, and then retires the old one. It may be repeated. Returns as `List` does.
    Activate { number: u32 },
    /// Only for nodes. Returns the key as PEM, or nothing if this node lacks it.
    Key { number: u32 },
    /// Only for nodes. Returns how far this node has followed the authority.
    Progress { number: u32 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthorityState {
    /// Signs the certificates of the nodes.
    Active,
    /// Waits for its activation.
    Next,
    /// Is about to be retired.
    Previous,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedAuthority {
    pub number: u32,
    pub state: AuthorityState,
    pub subject: String,
    /// In seconds since the epoch.
    pub expires: i64,
    /// PEM.
    pub certificate: String,
}
