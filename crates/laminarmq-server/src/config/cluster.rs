//! The settings of a cluster, and the cluster configuration of the broker.

use laminarmq_broker::{ClusterConfig, HostPort, JoinConfig, Member, NodeId};
use laminarmq_cli::values::{address, typed};

/// Default replication factor, if there are enough nodes.
const REPLICATION: usize = 3;
/// Maximum length of a cluster id.
const ID_BYTES_MAX: usize = 64;

/// The settings of a cluster; each is optional.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterSettings {
    pub(crate) nodes: Option<Vec<Member>>,
    pub(crate) node: Option<u32>,
    pub(crate) listen: Option<HostPort>,
    pub(crate) advertise: Option<HostPort>,
    pub(crate) contacts: Vec<HostPort>,
    pub(crate) id: Option<String>,
    pub(crate) replication: Option<u32>,
}

impl ClusterSettings {
    fn node_id(&self) -> Option<NodeId> {
        NodeId::new(i32::try_from(self.node?).ok()?)
    }

    /// Whether the node is a part of a cluster without having a list of its nodes.
    fn is_open(&self) -> bool {
        self.nodes.is_none() && (self.listen.is_some() || !self.contacts.is_empty())
    }

    /// Combines the settings of such a node.
    pub(crate) fn assemble_join(&self, has_default_listener: bool) -> Option<JoinConfig> {
        self.is_open().then(|| JoinConfig {
            contacts: self.contacts.clone(),
            listen: self.listen.clone(),
            advertise: self.advertise.clone(),
            node: self.node_id(),
            cluster_id: self.id.clone(),
            default_replication: self
                .replication
                .and_then(|replicas| replicas.try_into().ok()),
            shares_host_with_clients: has_default_listener,
        })
    }

    /// Combines the settings of a node with a list of nodes; `None` for other nodes.
    ///
    /// # Errors
    ///
    /// Names the missing setting.
    pub(crate) fn assemble(&self) -> Result<Option<ClusterConfig>, String> {
        let Some(members) = self.nodes.clone() else {
            let given = [
                ("node-id", self.node.is_some()),
                ("cluster-advertise", self.advertise.is_some()),
                ("cluster-id", self.id.is_some()),
                (
                    "default-replication",
                    self.replication.is_some_and(|n| n > 1),
                ),
            ];
            return match given.into_iter().find(|(_, is_given)| *is_given) {
                Some((name, _)) if !self.is_open() => Err(format!(
                    "`{name}` is for a node of a cluster, and none of `join`, `cluster-listen` and `cluster` is set"
                )),
                _ => Ok(None),
            };
        };
        if !self.contacts.is_empty() || self.advertise.is_some() {
            return Err(String::from(
                "`cluster` has the addresses of the nodes already; remove it, or `join` and `cluster-advertise`",
            ));
        }
        let node = self.node_id().ok_or_else(|| {
            let ids: Vec<_> = members
                .iter()
                .map(|member| member.node.to_string())
                .collect();
            format!("`node-id` must be the id of this node: {}", ids.join(", "))
        })?;
        let replication = self.replication.map_or(REPLICATION, |count| count as usize);
        Ok(Some(ClusterConfig {
            node,
            members,
            listen: self.listen.clone(),
            default_replication: u16::try_from(replication).unwrap_or(u16::MAX),
            cluster_id: self.id.clone(),
        }))
    }
}

/// Parses `ID@HOST:PORT,...`.
///
/// # Errors
///
/// Describes the invalid part.
pub(super) fn parse_nodes(text: &str) -> Result<Vec<Member>, String> {
    let parse = |text: &str| -> Result<Member, String> {
        let (id, peer) = text
            .split_once('@')
            .ok_or_else(|| format!("`{text}` is not ID@HOST:PORT"))?;
        let node = id.parse::<NodeId>().map_err(|error| error.to_string())?;
        let peer = address::parse(peer).map_err(|error| format!("`{text}`: {error}"))?;
        Ok(Member { node, peer })
    };
    let nodes = typed::items(text)
        .map(parse)
        .collect::<Result<Vec<_>, String>>()?;
    if nodes.is_empty() {
        return Err(String::from("it names no node (want ID@HOST:PORT,...)"));
    }
    Ok(nodes)
}

/// Formats nodes in the syntax of [`parse_nodes`].
pub(super) fn write_nodes(nodes: &[Member]) -> String {
    let nodes: Vec<_> = nodes
        .iter()
        .map(|member| format!("{}@{}", member.node, member.peer))
        .collect();
    nodes.join(",")
}

/// Validates a cluster id.
///
/// # Errors
///
/// Describes the problem.
pub(super) fn parse_id(text: &str) -> Result<String, String> {
    let is_good = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if (1..=ID_BYTES_MAX).contains(&text.len()) && text.chars().all(is_good) {
        Ok(text.to_owned())
    } else {
        Err(format!(
            "`{text}` is not a name of 1 to {ID_BYTES_MAX} letters, digits, `-` and `_`"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(nodes: Option<&str>, node: Option<u32>) -> ClusterSettings {
        ClusterSettings {
            nodes: nodes.map(|text| parse_nodes(text).expect("nodes")),
            node,
            ..ClusterSettings::default()
        }
    }

    #[test]
    fn a_cluster_needs_its_nodes_and_which_one_this_is() {
        assert_eq!(settings(None, None).assemble(), Ok(None));
        let lonely = settings(None, Some(2)).assemble().expect_err("no nodes");
        assert!(
            lonely.starts_with("`node-id` is for a node of a cluster"),
            "{lonely}"
        );
        let nobody = settings(Some("1@a:1,2@b:1"), None).assemble();
        let nobody = nobody.expect_err("which?");
        assert!(nobody.ends_with("the id of this node: 1, 2"), "{nobody}");
        let two = settings(Some("1@a:1, 2@b:1"), Some(2)).assemble();
        let two = two.expect("complete").expect("a cluster");
        assert_eq!((two.node.get(), two.members.len()), (2, 2));
        assert_eq!(two.default_replication, 3);
        assert_eq!(write_nodes(&two.members), "1@a:1,2@b:1");
    }

    #[test]
    fn invalid_nodes_are_reported() {
        for (text, says) in [
            ("1@a:1,b:2", "`b:2` is not ID@HOST:PORT"),
            (
                "0@a:1",
                "\"0\" is not a node id, which is a number from 1 to 2147483647",
            ),
            ("1@a", "`1@a`: the port is missing (want HOST:PORT)"),
        ] {
            assert_eq!(parse_nodes(text).expect_err(text), says);
        }
        let forms = ["1@a:1, 2@b:1,", "'1@a:1,2@b:1'\r", "1@a:1\r\n2@b:1\r\n"];
        for text in forms {
            let nodes = parse_nodes(text).map(|nodes| write_nodes(&nodes));
            assert_eq!(nodes, Ok(String::from("1@a:1,2@b:1")), "{text:?}");
        }
        assert!(parse_nodes(" , ").is_err());
        assert!(parse_id("good-name_2").is_ok());
        assert!(parse_id("").is_err() && parse_id("bad name").is_err());
    }
}
