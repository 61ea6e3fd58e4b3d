//! Divides the file descriptors of the process.

use crate::limits::security::logins::PENDING_LOGIN_DESCRIPTORS_PART;
use crate::limits::{
    COMMAND_PLACES_MAX, CONNECTION_DESCRIPTORS_PERCENT, DESCRIPTORS_FOR_USERS_MIN,
    DESCRIPTORS_RESERVED, HTTP_CONNECTIONS_MAX, PEER_HANDSHAKES_MAX, WAITING_SEATS_MAX,
};

/// Connections between two nodes: each opens three to the other.
const LINKS_PER_NODE: usize = 6;

/// Number of file descriptors for each use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Descriptors {
    /// Files and directories of partitions. They are opened on demand: fewer descriptors make the broker slower, but do
    /// not reduce the number of partitions.
    pub log_files: usize,
    /// Connections of Kafka clients.
    pub connections: usize,
    /// Connections of Kafka clients that have not finished their TLS handshake or their login, or that wait at the limit.
    pub pending_logins: usize,
    /// Connections of commands on this machine, beyond the limit of the clients.
    pub commands: usize,
    /// Connections of the HTTP port.
    pub http: usize,
    /// Connections on the port for nodes that have not identified themselves.
    pub handshakes: usize,
}

impl Descriptors {
    /// Divides `limit`. `connections` is the configured maximum number of client connections, `nodes` the size of the
    /// cluster.
    ///
    /// # Errors
    ///
    /// If `limit` is too low, returns the lowest one that is sufficient.
    pub fn of(limit: usize, connections: usize, nodes: usize) -> Result<Self, usize> {
        let share_out = |limit| Self::share_out(limit, connections, nodes);
        share_out(limit).ok_or_else(|| {
            let mut higher = limit + 1..;
            let enough = higher.find(|limit| share_out(*limit).is_some());
            enough.expect("what is fixed has a bound")
        })
    }

    /// Takes up to `wanted` descriptors from connections and partition files.
    pub fn with_pending_logins(self, wanted: usize) -> Self {
        let both = self.connections + self.log_files;
        let pending_logins = wanted.min(both / PENDING_LOGIN_DESCRIPTORS_PART);
        let rest = both - pending_logins;
        let connections = self.connections.min(for_connections(rest));
        Self {
            log_files: rest - connections,
            connections,
            pending_logins,
            ..self
        }
    }

    /// Takes descriptors from the partition files, so that commands get past the clients that wait at the limit.
    pub fn with_commands(self) -> Self {
        let spare = self.log_files / PENDING_LOGIN_DESCRIPTORS_PART;
        let commands = (spare / 2).clamp(1, COMMAND_PLACES_MAX);
        let seats = spare.saturating_sub(commands).clamp(1, WAITING_SEATS_MAX);
        // A node with logins has its seats already.
        let further_seats = if self.pending_logins == 0 { seats } else { 0 };
        Self {
            log_files: self.log_files - commands - further_seats,
            pending_logins: self.pending_logins + further_seats,
            commands,
            ..self
        }
    }

    fn share_out(limit: usize, connections: usize, nodes: usize) -> Option<Self> {
        let few = |max: usize| (limit / 32).clamp(2, max);
        let http = few(HTTP_CONNECTIONS_MAX);
        let others = nodes.saturating_sub(1);
        let handshakes = if others == 0 {
            0
        } else {
            few(PEER_HANDSHAKES_MAX)
        };
        let fixed = DESCRIPTORS_RESERVED + http + others * LINKS_PER_NODE + handshakes;
        let rest = limit.checked_sub(fixed + DESCRIPTORS_FOR_USERS_MIN)?;
        let rest = rest + DESCRIPTORS_FOR_USERS_MIN;
        let connections = connections.min(for_connections(rest));
        Some(Self {
            log_files: rest - connections,
            connections,
            pending_logins: 0,
            commands: 0,
            http,
            handshakes,
        })
    }
}

fn for_connections(rest: usize) -> usize {
    rest * CONNECTION_DESCRIPTORS_PERCENT / 100
}

#[cfg(test)]
mod tests;
