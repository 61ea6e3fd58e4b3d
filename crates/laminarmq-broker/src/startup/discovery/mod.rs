//! Finds out to which cluster a starting node belongs, under which id and address, and opens its data directory accordingly.
//!
//! A directory that was used knows all of that; if it knows no other node, its contacts must be of its cluster. With a new one, the node
//! asks its contacts. If none of the nodes in `--cluster` has a cluster yet, they found one together.

mod address;
mod contacts;
mod missed;
mod moved;
mod older_programs;

use crate::startup::blocking::blocking;
use crate::startup::error::StartError;
use contacts::Contact;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::node_id;
use laminarmq_broker_node::cluster::control::Location;
use laminarmq_broker_node::cluster::trust::{self, KeyFiles, Trust};
use laminarmq_broker_node::cluster::{BootstrapError, Contacts, StartingNodes, cluster_id};
use laminarmq_broker_node::config::{BrokerConfig, ClusterConfig, HostPort, JoinConfig, Member};
use laminarmq_broker_node::disk::data_dir::{
    DataDir, DataDirError, Owner, StoredCluster, cluster_id_of, is_recovered, save_nodes,
    stored_level,
};
use laminarmq_metadata::cluster::AddressBook;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::REPLICATION_DEFAULT;
pub(crate) use missed::ClusterSearch;
pub(crate) use moved::announce_during;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Whether a new node may found a cluster if none of the nodes in `--cluster` reports one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Founding {
    Allowed,
    /// One of them has reported a cluster before.
    RuledOut,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Discovery {
    stored: StoredCluster,
    /// The node through which a new data directory joins.
    contact: Option<Contact>,
    /// Set if a new data directory has found no cluster at its contacts.
    pub(crate) search: Option<ClusterSearch>,
    /// Those of `--join`. `None`: the node has a list of nodes.
    contacts: Option<Contacts>,
    /// `None`: the cluster assigns it.
    node: Option<NodeId>,
    directory: String,
    trust: Arc<Trust>,
    /// Whether the data directory belongs to a cluster, or has the data of a single node.
    is_member: bool,
    /// The feature level of that data.
    level: Option<FeatureLevel>,
}

/// What `--cluster` and `--join` have in common.
struct Settings {
    node: Option<node_id::NodeId>,
    cluster_id: Option<String>,
    contacts: Vec<HostPort>,
}

impl Settings {
    /// `None`: a single node.
    fn of(config: &BrokerConfig) -> Option<Self> {
        if let Some(cluster) = &config.cluster {
            let others = cluster.members.iter().filter(|it| it.node != cluster.node);
            return Some(Self {
                node: Some(cluster.node),
                cluster_id: cluster.cluster_id.clone(),
                contacts: others.map(|it| it.peer.clone()).collect(),
            });
        }
        config.join.as_ref().map(|join| Self {
            node: join.node,
            cluster_id: join.cluster_id.clone(),
            contacts: join.contacts.clone(),
        })
    }
}

/// Whether the cluster of a used data directory has further nodes.
fn knows_others(stored: &StoredCluster) -> bool {
    match (&stored.book, &stored.meta) {
        (Some(book), _) => book.registry.nodes.len() > 1,
        (None, Some(meta)) => !meta.directories.is_empty(),
        (None, None) => false,
    }
}

/// Reads the keys and the passes of this node.
async fn load_trust(
    config: &BrokerConfig,
    env: &Env,
    member: Option<&StoredCluster>,
    has_contacts: bool,
) -> Result<Arc<Trust>, StartError> {
    let directory = match member.and_then(|it| Some((it.meta.as_ref()?, &it.book))) {
        None => trust::Directory {
            cluster_id: None,
            begins: true,
            has_others: has_contacts,
        },
        Some((meta, book)) => trust::Directory {
            cluster_id: Some(meta.cluster_id.clone()),
            begins: meta.directory_id.is_none()
                || (is_recovered(&meta.cluster_id) && book.is_none()),
            has_others: match book {
                Some(book) => book.registry.nodes.len() > 1,
                None => has_contacts,
            },
        },
    };
    let config = config.clone();
    let env = env.clone();
    let loading = move || trust::load(&config, env, &directory).map_err(StartError::Security);
    blocking(loading).await.map(Arc::new)
}

impl Discovery {
    /// The step before the ports are bound. Sets `config.cluster` if the node has no list of nodes. `None`: a single node.
    pub(crate) async fn begin(
        config: &mut BrokerConfig,
        env: &Env,
        founding: Founding,
    ) -> Result<Option<Self>, StartError> {
        let Some(Settings {
            node: given,
            cluster_id: wanted,
            contacts,
        }) = Settings::of(config)
        else {
            return Ok(None);
        };
        let stored = StoredCluster::read(&config.data_dir)?;
        let meta = stored.meta.as_ref();
        if meta.is_some_and(|it| it.directory_id.is_none()) && !contacts.is_empty() {
            return Err(DataDirError::Alone {
                path: config.data_dir.clone(),
            }
            .into());
        }
        // The files of a cluster that was recovered are moved away when the directory is opened.
        let is_outdated = meta
            .zip(wanted.as_ref())
            .is_some_and(|(it, id)| it.cluster_id != *id && is_recovered(id));
        let is_member = stored.is_used && !is_outdated;
        let member = is_member.then_some(&stored);
        let trust = load_trust(config, env, member, !contacts.is_empty()).await?;
        let joined = config.join.as_ref().map(|_| Contacts(contacts.clone()));
        // A node that knows others goes on with them: its contact may have lost its directory, and begun a cluster of its own.
        let is_alone = member.is_some_and(|stored| !knows_others(stored));
        if let Some((joined, meta)) = joined.as_ref().zip(meta).filter(|_| is_alone) {
            joined.check_cluster(&meta.cluster_id, &trust).await?;
        }
        // A token is of a cluster that exists.
        let may_found = founding == Founding::Allowed
            && config.join.is_none()
            && (trust.own_key().is_none() || trust.own_secret().is_some());
        let is_looking = !is_member && !contacts.is_empty();
        let contact = if !is_looking {
            None
        } else if may_found {
            Contact::find(&contacts, wanted.as_deref(), &trust)
                .await
                .ok()
        } else {
            Some(Contact::wait_for(&contacts, wanted.as_deref(), &trust).await?)
        };
        if let Some(keys) = contact.as_ref().and_then(|it| it.keys.as_ref()) {
            trust.adopt(keys);
        }
        let root = config.data_dir.clone();
        let discovery = Self {
            level: blocking(move || Ok(is_member.then(|| stored_level(&root)).flatten())).await?,
            node: given
                .map(|it| it.0)
                .or(meta.and_then(|it| NodeId::new(it.node_id))),
            directory: meta
                .and_then(|it| it.directory_id.clone())
                .unwrap_or_else(|| cluster_id_of(env.next_bytes16())),
            search: (is_looking && contact.is_none()).then(|| ClusterSearch {
                contacts,
                wanted: wanted.clone(),
                trust: Arc::clone(&trust),
            }),
            stored,
            contact,
            contacts: joined,
            trust,
            is_member,
        };
        discovery.check_other_programs(config, env).await?;
        if let Some(join) = config.join.clone() {
            discovery.describe(config, &join, wanted).await;
        }
        Ok(Some(discovery))
    }

    /// Sets the addresses and the cluster of a node that has no list of nodes.
    async fn describe(&self, config: &mut BrokerConfig, join: &JoinConfig, wanted: Option<String>) {
        let book = self.stored.book.as_ref().zip(self.node);
        let (listen, peer) = address::choose(join, self.contact.as_ref(), book).await;
        address::adapt_listeners(config, join, &listen, &peer);
        let node = node_id::NodeId(self.node.unwrap_or(NodeId::ALONE));
        config.cluster = Some(ClusterConfig {
            node,
            members: vec![Member { node, peer }],
            listen: Some(listen),
            default_replication: join
                .default_replication
                .unwrap_or(u16::try_from(REPLICATION_DEFAULT).expect("a few")),
            cluster_id: wanted,
        });
    }

    /// The number of nodes that are known so far.
    pub(crate) fn nodes(&self) -> usize {
        let joined = self
            .contact
            .as_ref()
            .map(|it| it.cluster.registry.nodes.len() + 1);
        joined
            .or(self.stored.book.as_ref().map(|it| it.registry.nodes.len()))
            .unwrap_or(1)
    }

    /// The step after the port for other nodes was bound: joins, and sets the id and the port of this node in `config`.
    pub(crate) async fn join(
        &mut self,
        config: &mut ClusterConfig,
        port: u16,
    ) -> Result<(), BootstrapError> {
        let own = config
            .members
            .iter_mut()
            .find(|it| it.node == config.node)
            .expect("the settings were checked");
        if own.peer.port == 0 {
            own.peer.port = port;
        }
        if let Some(contact) = &mut self.contact {
            own.node = node_id::NodeId(
                contact
                    .join(self.node, &own.peer, &self.directory, &self.trust)
                    .await?,
            );
            config.node = own.node;
        }
        Ok(())
    }

    /// Where this node is, if its cluster knows it by another address.
    pub(crate) fn new_location(&self, config: &BrokerConfig) -> Option<Location> {
        let cluster = config.cluster.as_ref()?;
        let node = cluster.node.0;
        let address = cluster.own_address()?.to_string();
        let registered = self.stored.book.as_ref()?.registry.nodes.get(&node)?;
        let cluster_id = self.stored.meta.as_ref()?.cluster_id.clone();
        let has_moved = self.contacts.is_some() && registered.profile.address != address;
        // The ports for clients would tell it to anyone.
        (has_moved && self.trust.own_key().is_none()).then(|| Location {
            cluster_id,
            addresses: [(node, address)].into(),
        })
    }

    /// Opens the data directory, and returns it with the known nodes. Blocks.
    pub(crate) fn open(
        self,
        (root, security_dir): (&Path, PathBuf),
        config: &ClusterConfig,
        env: &Env,
    ) -> Result<(DataDir, StartingNodes), StartError> {
        let node = config.node.0;
        let meta = self.stored.meta.as_ref();
        let id = match (&config.cluster_id, &self.contact, meta) {
            (Some(id), ..) => id.clone(),
            (None, Some(contact), _) => contact.cluster.cluster_id.clone(),
            (None, None, Some(meta)) if self.stored.is_used => meta.cluster_id.clone(),
            _ if config.members.len() > 1 => cluster_id(config),
            _ => cluster_id_of(env.next_bytes16()),
        };
        let is_member = self.stored.is_used && meta.is_some_and(|it| it.directory_id.is_some());
        let cluster_id = match meta.filter(|_| !is_member) {
            Some(meta) => meta.directory_id.as_ref().map(|_| meta.cluster_id.clone()),
            None => Some(id.clone()),
        };
        let mut dir = DataDir::open(root, env, &Owner { node, cluster_id })?;
        // Read again under the lock. Opening also moves the files of a cluster that was recovered.
        let stored = StoredCluster::read(root)?;
        if !is_member && stored.is_used == self.stored.is_used {
            dir.record_cluster(id, self.directory)?;
        }
        // Before the directory counts as used: without the files, its next start would take the cluster for one without TLS.
        if !self.is_member {
            KeyFiles::discard(&security_dir).map_err(StartError::Security)?;
        }
        let key_files = KeyFiles::create(security_dir, dir.meta().cluster_id.clone(), &self.trust);
        let key_files = key_files.map_err(StartError::Security)?;
        let mut book = stored.book.unwrap_or_else(|| {
            if stored.is_used {
                AddressBook::of_founders(
                    dir.meta()
                        .directories
                        .keys()
                        .copied()
                        .filter_map(NodeId::new)
                        .chain([node]),
                )
            } else {
                AddressBook::of_founders(config.members.iter().map(|member| member.node.0))
            }
        });
        config
            .members
            .iter()
            .for_each(|it| book.list(it.node.0, it.peer.to_string()));
        if let Some(contact) = self.contact {
            book.learn(&contact.cluster.registry);
            save_nodes(root, node, &book)?;
        }
        let starting = StartingNodes {
            me: node,
            address: config.own_address().cloned(),
            book,
            contacts: self.contacts,
            trust: self.trust,
            key_files,
            level: self.level,
        };
        Ok((dir, starting))
    }
}
