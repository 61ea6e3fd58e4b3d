use super::*;
use crate::topics::Resource;
use crate::{CreateTopic, Topic};
use bytes::Bytes;
use laminarmq_kafka::Uuid;
use laminarmq_types::ids::METADATA_GROUP as GROUP;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

fn machine(start: u64) -> MetadataMachine {
    let mut next = 0;
    MetadataMachine::new(
        LogIndex(start),
        500,
        Box::new(move || {
            next += 1;
            [next; 16]
        }),
    )
}

fn change(number: u8) -> Command {
    let (topic_id, node) = (Uuid([number / 8; 16]), u32::from(number % 3) + 1);
    let settings = BTreeMap::from([("a".to_owned(), number.to_string())]);
    match number % 8 {
        0 => Command::CreateTopic(CreateTopic {
            topic_id,
            name: format!("t{number}"),
            replicas: vec![vec![1, 2, 3]],
            settings,
        }),
        1 => Command::ReplaceNode {
            node: 2,
            incarnation: u32::from(number / 8) + 1,
            directory: number.to_string(),
        },
        2 => Command::AddPartitions {
            topic_id,
            present: 1,
            replicas: vec![vec![2, 3]],
        },
        3 => Command::AlterTopic { topic_id, settings },
        4 => Command::AllocateProducerIds { node, count: 7 },
        5 => Command::RegisterNode {
            node,
            host: "h".to_owned(),
            port: number.into(),
        },
        6 => Command::AlterResource {
            resource: Resource::Loggers(node),
            settings,
        },
        _ => Command::DeleteTopic {
            topic_id: Uuid([(number / 8).wrapping_sub(2); 16]),
        },
    }
}

/// Returns a leader, its log and its trims. A change of another node precedes each command of a checkpoint.
fn written(level: u16) -> (MetadataMachine, Vec<Bytes>, Vec<u64>) {
    let (mut leader, mut log, mut trims) = (machine(1), Vec::<Bytes>::new(), Vec::new());
    let (mut out, mut pending) = (Vec::new(), VecDeque::new());
    let group = GROUP;
    leader
        .on_event(LogEvent::LeadershipChanged { group, leads: true }, &mut out)
        .unwrap();
    for change in [Command::FinalizeLevel { level }]
        .into_iter()
        .chain((0..250).map(change))
    {
        let own = match pending.pop_front() {
            Some(Output::Propose { token, command }) => Some((command, Some(token))),
            Some(Output::Trim { first_kept }) => {
                trims.push(first_kept.0);
                None
            }
            _ => None,
        };
        for (command, token) in [(change.encode().into(), None)].into_iter().chain(own) {
            log.push(Bytes::clone(&command));
            let index = LogIndex(log.len() as u64);
            leader
                .on_event(
                    LogEvent::Applied {
                        group,
                        index,
                        command,
                    },
                    &mut out,
                )
                .unwrap();
            if let Some(token) = token {
                leader
                    .on_event(
                        LogEvent::Proposed {
                            group,
                            token,
                            result: Ok(index),
                        },
                        &mut out,
                    )
                    .unwrap();
            }
        }
        pending.extend(out.drain(..));
    }
    (leader, log, trims)
}

#[test]
fn a_node_that_skips_trimmed_commands_gets_the_same_state_and_topics() {
    let (leader, log, trims) = written(FeatureLevel::PREVIOUS.0);
    assert!(!trims.is_empty());
    for start in 2..=trims[trims.len() - 1] {
        let (mut node, mut topics) = (machine(1), BTreeMap::new());
        for (index, command) in (1..)
            .zip(&log)
            .filter(|(index, _)| !(start * 9 / 10..start).contains(index))
        {
            if index == start {
                node.on_event(LogEvent::Reset { group: GROUP }, &mut Vec::new())
                    .unwrap();
            }
            for applied in node.apply(LogIndex(index), command).unwrap().into_changes() {
                match applied {
                    Applied::TopicCreated(it) => {
                        assert!(topics.insert(it.name.clone(), it).is_none());
                    }
                    Applied::TopicAltered(it) | Applied::PartitionsAdded(it) => {
                        assert!(topics.insert(it.name.clone(), it).is_some());
                    }
                    Applied::TopicDeleted(it) => assert!(topics.remove(&it.name).is_some()),
                    _ => {}
                }
            }
        }
        assert!(node.state == leader.state, "from {start}");
        // Replica ids change without these steps; nodes take them from the latest state.
        let shape = |it: &Arc<Topic>| {
            let groups: Vec<_> = it.partitions.iter().map(|it| it.group).collect();
            (it.id, it.settings.clone(), groups)
        };
        let (published, all) = (topics.values(), leader.state.topics());
        assert!(published.map(shape).eq(all.map(shape)), "from {start}");
    }
}

#[test]
fn no_checkpoint_is_written_before_the_migration() {
    assert_eq!(written(FeatureLevel::PREVIOUS.0 - 1).1.len(), 251);
}

#[test]
fn rejected_checkpoint_waits_for_the_next_command() {
    let (state, mut host) = (MetadataState::new(), Host::<MetadataState, ()>::new(1));
    let (mut random, mut out): (Random, _) = (Box::new(|| [0; 16]), Vec::new());
    for index in [1, 2] {
        host.applied(&state, LogIndex(index), None, 100);
        host.advance(&state, &mut random, &mut out);
        let Some(Output::Propose { token, .. }) = out.pop() else {
            panic!("no checkpoint")
        };
        host.complete_proposal(token);
        host.refuse_all(|()| (), &mut out);
        host.advance(&state, &mut random, &mut out);
        assert!(out.is_empty());
    }
}
