//! Counts the messages of whole nodes without faults and clients.

use laminarmq_metadata::Command;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::moves::{MoveCommand, MoveStep, Placement};

use super::topics::TOPIC;
use super::world::{Changes, Event, World};
use crate::checkers::Broken;
use crate::random::Random;
use crate::scenario::Plan;

/// The length of a measurement.
pub(crate) const REST_SECONDS: u64 = 10;

/// Numbers of messages in all of the cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Traffic {
    pub(crate) heartbeats: u64,
    pub(crate) metadata: u64,
    /// Of one partition with three replicas.
    pub(crate) partition: u64,
}

/// Returns the messages of an idle cluster in [`REST_SECONDS`], and those in as many seconds with one move.
pub(crate) fn measure(mut plan: Plan, nodes: i32) -> Result<[Traffic; 2], Broken> {
    plan.faults_millis = 0;
    let mut world = World::new(&plan, Changes::Redundant, nodes, Random::new(plan.seed, 3));
    world.run_events(&plan)?;
    // The groups become quiesced.
    world.idle()?;
    let at_rest = world.idle()?;
    let id = world.ids[0];
    let first = |world: &World| {
        let (of, it) = world.state_of(id)?.topic(TOPIC)?.revisions().next()?;
        Some((of, it.nodes.clone()))
    };
    let (of, mut to) = first(&world).expect("a settled run");
    to[2] = (1..)
        .find(|it| !to.contains(it))
        .expect("three numbers are taken");
    let step = MoveStep::Request {
        to: to.clone(),
        placement: Placement::Pinned,
    };
    world.request(id, &Command::Moves(vec![MoveCommand { of, step }]));
    let moving = world.idle()?;
    match first(&world) {
        Some((_, nodes)) if nodes == to => Ok([at_rest, moving]),
        other => Err(format!("the partition has not moved to {to:?}: {other:?}")),
    }
}

impl World {
    fn idle(&mut self) -> Result<Traffic, Broken> {
        self.traffic.clear();
        let (end, mut heartbeats) = (self.clock.now().after_millis(REST_SECONDS * 1000), 0);
        while let Some(event) = self.clock.advance(end) {
            heartbeats += u64::from(matches!(event, Event::Heartbeat { .. }));
            if matches!(
                event,
                Event::Local(..)
                    | Event::Deliver(_)
                    | Event::Forwarded(_)
                    | Event::Heartbeat { .. }
            ) {
                self.handle(event)?;
            }
        }
        let of = |group| self.traffic.get(&group).copied().unwrap_or(0);
        Ok(Traffic {
            heartbeats,
            metadata: of(METADATA_GROUP),
            partition: self.group_of(TOPIC, 0).map_or(0, of),
        })
    }
}
