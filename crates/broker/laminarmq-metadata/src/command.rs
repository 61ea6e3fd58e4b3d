//! Commands of the metadata group: the entries of its log, in a custom binary encoding.
//!
//! ```text
//! command   version u8, kind u8, fields of the kind
//! u32, u64  little-endian              text   u16 length, UTF-8
//! id        16 bytes                   list   u32 count, elements
//! ```
//!
//! A command contains everything that is needed to apply it: no clock, random number or setting of a single
//! node is involved. So all nodes that have applied the same commands have the same state. The format is
//! described in `docs/formats/metadata-commands.md`.

use super::backup;
use super::codec::{
    ALTER_BROKER, ALTER_GROUP, ALTER_LOGGERS, CommandError, Decoder, Encoder, VERSION,
};
use super::security::SecurityCommand;
use crate::queues::schedules::ScheduleCommand;
use crate::topics::Resource;
use laminarmq_kafka::Uuid;
use laminarmq_replica::wire::Decode;
use laminarmq_types::backup::BackupCommand;
use laminarmq_types::limits::MOVES_PER_COMMAND_MAX;
use laminarmq_types::moves::MoveCommand;
use laminarmq_types::registry::NodeCommand;
use std::collections::BTreeMap;

const CREATE_TOPIC: u8 = 1;
const DELETE_TOPIC: u8 = 2;
const ALLOCATE_PRODUCER_IDS: u8 = 3;
const ALTER_TOPIC: u8 = 4;
const ADD_PARTITIONS: u8 = 5;
const REGISTER_NODE: u8 = 6;
const REPLACE_NODE: u8 = 7;
const FINALIZE_LEVEL: u8 = 8;
const NODES: u8 = 15;
const MOVES: u8 = 16;
const GUARDED: u8 = 17;
const SECURITY: u8 = 18;
const ALLOCATE_PRODUCER_IDS_FROM: u8 = 19;
const BACKUP: u8 = 20;
const SWAP_TOPIC_CONFIGS: u8 = 21;
const SCHEDULE: u8 = 22;

/// A change of the cluster metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Creates a topic. Its partitions are assigned the next group ids when the command is applied.
    CreateTopic(CreateTopic),
    /// Deletes the topic with this id.
    DeleteTopic { topic_id: Uuid },
    /// Allocates the next `count` producer ids to `node`.
    AllocateProducerIds { node: u32, count: u64 },
    /// Allocates the next `count` producer ids that are at least `floor`.
    AllocateProducerIdsFrom { floor: u64, count: u64 },
    /// Replaces all configs of the topic with this id.
    AlterTopic {
        topic_id: Uuid,
        /// As given in the request. Configs that are missing here are reset to their defaults.
        settings: BTreeMap<String, String>,
    },
    /// Sets some configs of the topic with this id, unless one of them differs from `expected`.
    SwapTopicConfigs {
        topic_id: Uuid,
        /// Lacks the configs that must not be set yet.
        expected: BTreeMap<String, String>,
        settings: BTreeMap<String, String>,
    },
    /// Adds partitions to the topic with this id. They are assigned the next group ids when the command is
    /// applied.
    AddPartitions {
        topic_id: Uuid,
        /// The expected current number of partitions. If it differs, the command has no effect, so a retry
        /// does not add partitions twice.
        present: u32,
        /// The nodes of each new partition.
        replicas: Vec<Vec<u32>>,
    },
    /// Registers the address of a node for Kafka clients. Each node of a cluster does this when it starts.
    RegisterNode { node: u32, host: String, port: u16 },
    /// Registers the new data directory of a node that lost the previous one. Its replicas are then those of
    /// `incarnation`, which must be the current one plus 1.
    ReplaceNode {
        node: u32,
        incarnation: u32,
        /// Id of the new data directory.
        directory: String,
    },
    /// Changes the nodes of the cluster.
    Nodes(NodeCommand),
    /// Changes the assignments of partitions, each by itself.
    Moves(Vec<MoveCommand>),
    /// A command that is validated again when it is applied; see [`Command::guarded`].
    Guarded(Box<Command>),
    /// Changes users, ACLs, quotas, certificate authorities or the keys of nodes.
    Security(SecurityCommand),
    /// Begins a history of backups, or claims a point in it.
    Backup(BackupCommand),
    /// Creates, changes or deletes a schedule of a queue.
    Schedule(ScheduleCommand),
    /// Finalizes a feature level.
    FinalizeLevel { level: u16 },
    /// Replaces the dynamic configs of a resource.
    AlterResource {
        resource: Resource,
        settings: BTreeMap<String, String>,
    },
}

/// The fields of [`Command::CreateTopic`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTopic {
    pub topic_id: Uuid,
    pub name: String,
    /// The nodes of each partition.
    pub replicas: Vec<Vec<u32>>,
    /// Topic configs as given in the request.
    pub settings: BTreeMap<String, String>,
}

impl Command {
    /// Splits moves into commands of a limited size.
    pub fn of_moves(moves: &[MoveCommand]) -> impl Iterator<Item = Self> {
        moves
            .chunks(MOVES_PER_COMMAND_MAX)
            .map(|it| Self::Moves(it.to_vec()))
    }

    /// Returns the form in which the command is proposed: with its guard, if it has one.
    #[must_use]
    pub fn guarded(self) -> Self {
        if self.has_guard() {
            Self::Guarded(Box::new(self))
        } else {
            self
        }
    }

    fn has_guard(&self) -> bool {
        matches!(
            self,
            Self::CreateTopic(_)
                | Self::AddPartitions { .. }
                | Self::Moves(_)
                | Self::Nodes(
                    NodeCommand::SetState(..) | NodeCommand::Shrink(..) | NodeCommand::SetVoters(_)
                )
        )
    }

    /// Encodes the command for the log.
    pub fn encode(&self) -> Vec<u8> {
        if let Self::Guarded(command) = self {
            assert!(command.has_guard(), "no node could decode it");
        }
        let mut out = Encoder(vec![VERSION]);
        self.encode_to(&mut out);
        out.0
    }

    fn encode_to(&self, out: &mut Encoder) {
        match self {
            Command::Guarded(command) => command.encode_to(out.kind(GUARDED)),
            Command::CreateTopic(topic) => {
                out.kind(CREATE_TOPIC).id(&topic.topic_id).text(&topic.name);
                out.replicas(&topic.replicas);
                out.settings(&topic.settings);
            }
            Command::DeleteTopic { topic_id } => {
                out.kind(DELETE_TOPIC).id(topic_id);
            }
            Command::AllocateProducerIds { node, count } => {
                out.kind(ALLOCATE_PRODUCER_IDS).u32(*node);
                out.u64(*count);
            }
            Command::AllocateProducerIdsFrom { floor, count } => {
                out.kind(ALLOCATE_PRODUCER_IDS_FROM).u64(*floor);
                out.u64(*count);
            }
            Command::SwapTopicConfigs {
                topic_id,
                expected,
                settings,
            } => {
                out.kind(SWAP_TOPIC_CONFIGS).id(topic_id).settings(expected);
                out.settings(settings);
            }
            Command::AlterTopic { topic_id, settings } => {
                out.kind(ALTER_TOPIC).id(topic_id).settings(settings);
            }
            Command::AddPartitions {
                topic_id,
                present,
                replicas,
            } => {
                out.kind(ADD_PARTITIONS).id(topic_id).u32(*present);
                out.replicas(replicas);
            }
            Command::RegisterNode { node, host, port } => {
                out.kind(REGISTER_NODE).u32(*node);
                out.text(host);
                out.0.extend_from_slice(&port.to_le_bytes());
            }
            Command::ReplaceNode {
                node,
                incarnation,
                directory,
            } => {
                out.kind(REPLACE_NODE).u32(*node);
                out.u32(*incarnation);
                out.text(directory);
            }
            Command::AlterResource { resource, settings } => {
                out.resource(resource);
                out.settings(settings);
            }
            Command::Nodes(command) => {
                out.kind(NODES).node_command(command);
            }
            Command::Moves(moves) => {
                out.kind(MOVES).count(moves.len());
                moves.iter().for_each(|it| out.move_command(it));
            }
            Command::Backup(command) => backup::codec::encode_command(command, out.kind(BACKUP)),
            Command::Security(command) => command.encode(out.kind(SECURITY)),
            Command::Schedule(command) => command.encode(out.kind(SCHEDULE)),
            Command::FinalizeLevel { level } => {
                out.0.push(FINALIZE_LEVEL);
                out.0.extend_from_slice(&level.to_le_bytes());
            }
        }
    }

    /// Decodes a command.
    pub fn decode(bytes: &[u8]) -> Result<Self, CommandError> {
        let mut input = Decoder(bytes);
        let [version, kind] = input.array()?;
        if version != VERSION {
            return Err(CommandError::Newer { found: version });
        }
        let command = if kind == GUARDED {
            let [kind] = input.array()?;
            let guarded = Some(Self::decode_fields(kind, &mut input)?).filter(Self::has_guard);
            Command::Guarded(Box::new(
                guarded.ok_or(CommandError::Field("guarded command"))?,
            ))
        } else {
            Self::decode_fields(kind, &mut input)?
        };
        if input.0.is_empty() {
            Ok(command)
        } else {
            Err(CommandError::Long(input.0.len()))
        }
    }

    fn decode_fields(kind: u8, input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(match kind {
            CREATE_TOPIC => Command::CreateTopic(CreateTopic {
                topic_id: Uuid(input.array()?),
                name: input.topic_name()?,
                replicas: input.replicas()?,
                settings: input.settings()?,
            }),
            DELETE_TOPIC => Command::DeleteTopic {
                topic_id: Uuid(input.array()?),
            },
            ALLOCATE_PRODUCER_IDS => Command::AllocateProducerIds {
                node: input.u32()?,
                count: input.u64()?,
            },
            ALLOCATE_PRODUCER_IDS_FROM => Command::AllocateProducerIdsFrom {
                floor: input.u64()?,
                count: input.u64()?,
            },
            SWAP_TOPIC_CONFIGS => Command::SwapTopicConfigs {
                topic_id: Uuid(input.array()?),
                expected: input.settings()?,
                settings: input.settings()?,
            },
            ALTER_TOPIC => Command::AlterTopic {
                topic_id: Uuid(input.array()?),
                settings: input.settings()?,
            },
            ADD_PARTITIONS => Command::AddPartitions {
                topic_id: Uuid(input.array()?),
                present: input.u32()?,
                replicas: input.replicas()?,
            },
            REGISTER_NODE => Command::RegisterNode {
                node: input.u32()?,
                host: input.text()?,
                port: input.u16()?,
            },
            REPLACE_NODE => Command::ReplaceNode {
                node: input.u32()?,
                incarnation: input.u32()?,
                directory: input.text()?,
            },
            BACKUP => Command::Backup(backup::codec::decode_command(input)?),
            SECURITY => Command::Security(SecurityCommand::decode(input)?),
            SCHEDULE => Command::Schedule(ScheduleCommand::decode(input)?),
            NODES => Command::Nodes(input.node_command()?),
            MOVES => Command::Moves(input.list(Decoder::move_command)?),
            FINALIZE_LEVEL => Command::FinalizeLevel {
                level: input.u16()?,
            },
            ALTER_BROKER | ALTER_LOGGERS | ALTER_GROUP => Command::AlterResource {
                resource: input.resource(kind)?,
                settings: input.settings()?,
            },
            other => return Err(CommandError::Kind(other)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn topic() -> Command {
        Command::CreateTopic(CreateTopic {
            topic_id: Uuid([9; 16]),
            name: "orders".to_owned(),
            replicas: vec![vec![1], vec![1, 2]],
            settings: BTreeMap::from([("flush".to_owned(), "os".to_owned())]),
        })
    }

    fn alteration() -> Command {
        Command::AlterTopic {
            topic_id: Uuid([4; 16]),
            settings: BTreeMap::from([("flush".to_owned(), "sync".to_owned())]),
        }
    }

    fn more_partitions() -> Command {
        Command::AddPartitions {
            topic_id: Uuid([5; 16]),
            present: 2,
            replicas: vec![vec![1], vec![2, 1]],
        }
    }

    fn registration() -> Command {
        Command::RegisterNode {
            node: 2,
            host: "b.example".to_owned(),
            port: 0x2384,
        }
    }

    fn replacement() -> Command {
        Command::ReplaceNode {
            node: 3,
            incarnation: 2,
            directory: "name".to_owned(),
        }
    }

    #[test]
    fn commands_round_trip() {
        for command in [
            topic(),
            Command::DeleteTopic {
                topic_id: Uuid([3; 16]),
            },
            Command::AllocateProducerIds {
                node: 1,
                count: 1000,
            },
            alteration(),
            more_partitions(),
            registration(),
            replacement(),
            Command::FinalizeLevel { level: 2 },
            Command::SwapTopicConfigs {
                topic_id: Uuid([6; 16]),
                expected: BTreeMap::new(),
                settings: BTreeMap::from([("a".to_owned(), "b".to_owned())]),
            },
            Command::AlterResource {
                resource: Resource::Loggers(2),
                settings: BTreeMap::new(),
            },
            Command::AlterResource {
                resource: Resource::Group("g".to_owned()),
                settings: BTreeMap::new(),
            },
            Command::AlterResource {
                resource: Resource::Broker(None),
                settings: BTreeMap::from([("a".to_owned(), "b".to_owned())]),
            },
        ] {
            assert_eq!(Command::decode(&command.encode()), Ok(command));
        }
    }

    #[test]
    fn encoding_matches_documentation() {
        let delete = Command::DeleteTopic {
            topic_id: Uuid([0xab; 16]),
        }
        .encode();
        assert_eq!(delete, [&[1, 2][..], &[0xab; 16]].concat());
        let ids = Command::AllocateProducerIds {
            node: 7,
            count: 0x0102,
        }
        .encode();
        assert_eq!(ids, [1, 3, 7, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0]);
        let mut want = vec![1, 1];
        want.extend([9; 16]);
        want.extend(b"\x06\0orders\x02\0\0\0\x01\0\0\0\x01\0\0\0\x02\0\0\0\x01\0\0\0\x02\0\0\0");
        want.extend(b"\x01\0\0\0\x05\0flush\x02\0os");
        assert_eq!(topic().encode(), want);
        let mut want = vec![1, 4];
        want.extend([4; 16]);
        want.extend(b"\x01\0\0\0\x05\0flush\x04\0sync");
        assert_eq!(alteration().encode(), want);
        let mut want = vec![1, 5];
        want.extend([5; 16]);
        want.extend(b"\x02\0\0\0\x02\0\0\0\x01\0\0\0\x01\0\0\0");
        want.extend(b"\x02\0\0\0\x02\0\0\0\x01\0\0\0");
        assert_eq!(more_partitions().encode(), want);
        let want = b"\x01\x06\x02\0\0\0\x09\0b.example\x84\x23";
        assert_eq!(registration().encode(), want);
        let want = b"\x01\x07\x03\0\0\0\x02\0\0\0\x04\0name";
        assert_eq!(replacement().encode(), want);
        let level = Command::FinalizeLevel { level: 0x0102 };
        assert_eq!(level.encode(), [1, 8, 2, 1]);
    }

    #[test]
    fn commands_are_guarded_only_once() {
        assert_eq!(alteration().guarded(), alteration());
        let guarded = topic().guarded();
        let bytes = guarded.encode();
        assert_eq!(bytes, [&[1, 17], &topic().encode()[1..]].concat());
        assert_eq!(Command::decode(&bytes).as_ref(), Ok(&guarded));
        assert_eq!(guarded.clone().guarded(), guarded);
        for inner in [bytes, registration().encode()] {
            assert!(Command::decode(&[&[1, 17], &inner[1..]].concat()).is_err());
        }
    }

    /// A topic name from another node becomes a directory name on this one.
    #[test]
    fn command_with_invalid_topic_name_is_rejected() {
        for name in ["", "..", "../x", "a/b", "a\0"] {
            let Command::CreateTopic(mut create) = topic() else {
                unreachable!("it makes a topic")
            };
            create.name = name.to_owned();
            let read = Command::decode(&Command::CreateTopic(create).encode());
            assert!(
                matches!(&read, Err(CommandError::Name { name: given, .. }) if given == name),
                "{read:?}"
            );
        }
    }

    #[test]
    fn newer_and_corrupt_commands_are_distinguished() {
        let mut bytes = topic().encode();
        bytes[0] = 9;
        assert_eq!(
            Command::decode(&bytes),
            Err(CommandError::Newer { found: 9 })
        );
        assert_eq!(Command::decode(&[1, 77]), Err(CommandError::Kind(77)));
        let mut long = topic().encode();
        long.push(0);
        assert_eq!(Command::decode(&long), Err(CommandError::Long(1)));
    }

    proptest! {
        #[test]
        fn truncated_commands_are_rejected_and_no_bytes_panic(bytes: Vec<u8>, cut in 0usize..60) {
            for whole in [topic(), alteration(), more_partitions(), registration(), replacement()] {
                let whole = whole.encode();
                let cut = cut.min(whole.len() - 1);
                prop_assert_eq!(Command::decode(&whole[..cut]), Err(CommandError::Short));
            }
            let _ = Command::decode(&bytes);
        }
    }
}
