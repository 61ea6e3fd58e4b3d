//! The schedules of all queues. Their positions are in the logs of those queues.
//!
//! - A command names the schedule that it replaces, so two changes at the same time do not undo each other.
//! - A schedule ends with its topic, and no queue has an empty list.

use crate::codec::{CommandError, Decoder, Encoder};
use crate::shared_map::SharedMap;
use laminarmq_kafka::Uuid;
use laminarmq_replica::wire::Decode;
use laminarmq_types::queues::schedules::{
    ALL_JOBS_BYTES_MAX, Author, Missed, Overlap, Pause, SCHEDULES_MAX, Schedule, ScheduleSpec,
    Timing,
};
use std::sync::Arc;

/// The order of their codes, from 1 on.
const PAUSES: [Pause; 4] = [
    Pause::Requested,
    Pause::Restored,
    Pause::Denied,
    Pause::Moved,
];

/// The approximate size of a schedule in a checkpoint without its job, in bytes.
const SCHEDULE_BYTES: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleCommand {
    pub topic_id: Uuid,
    pub name: String,
    /// It has no effect unless this is the present schedule.
    pub expected: Option<Arc<Schedule>>,
    /// `None` deletes it.
    pub new: Option<Arc<Schedule>>,
}

/// Why a [`ScheduleCommand`] has had no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleRejection {
    #[error("the schedule was changed at the same time; try again")]
    Changed,
    #[error(
        "a cluster has at most {SCHEDULES_MAX} schedules, whose values and headers have at most {} MiB together; delete or shorten some",
        ALL_JOBS_BYTES_MAX >> 20
    )]
    Full,
}

/// Those of one queue, by their names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueSchedules(SharedMap<Arc<str>, Arc<Schedule>>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Schedules {
    by_topic: SharedMap<Uuid, Arc<QueueSchedules>>,
    count: usize,
    job_bytes: usize,
}

impl QueueSchedules {
    pub fn get(&self, name: &str) -> Option<&Arc<Schedule>> {
        self.0.get(name)
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Schedule>)> {
        self.0.iter()
    }

    /// Those whose names are greater than this one.
    pub fn after<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Arc<Schedule>)> {
        let entries = self.0.iter_from(move |other| **other <= *name);
        entries.map(|(name, schedule)| (name, schedule))
    }

    /// The names of the schedules that differ from those of an earlier state. It skips what both share.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a Arc<str>> {
        self.0.differing_keys(&earlier.0, Arc::ne).into_iter()
    }
}

impl Schedules {
    /// A change of one of them gives another `Arc`.
    pub fn of(&self, topic: Uuid) -> Option<&Arc<QueueSchedules>> {
        self.by_topic.get(&topic)
    }

    pub fn get(&self, topic: Uuid, name: &str) -> Option<&Arc<Schedule>> {
        self.of(topic)?.get(name)
    }

    pub fn topics(&self) -> impl Iterator<Item = (&Uuid, &Arc<QueueSchedules>)> {
        self.by_topic.iter()
    }

    /// Checks that this number of further schedules fits, with this number of further bytes of jobs.
    pub fn check_room(&self, count: usize, job_bytes: usize) -> Result<(), ScheduleRejection> {
        let fits =
            self.count + count <= SCHEDULES_MAX && self.job_bytes + job_bytes <= ALL_JOBS_BYTES_MAX;
        fits.then_some(()).ok_or(ScheduleRejection::Full)
    }

    /// Checks that a schedule with this spec may take the place of the `present` one.
    pub fn check_room_for(
        &self,
        present: Option<&Schedule>,
        spec: &ScheduleSpec,
    ) -> Result<(), ScheduleRejection> {
        let freed_bytes = present.map_or(0, |present| present.spec.job_bytes());
        let added_bytes = spec.job_bytes().saturating_sub(freed_bytes);
        self.check_room(present.is_none().into(), added_bytes)
    }

    pub(crate) fn checkpoint_bytes(&self) -> usize {
        self.count * SCHEDULE_BYTES + self.job_bytes
    }

    /// A repeated command succeeds, and changes nothing.
    pub(crate) fn apply(&mut self, command: ScheduleCommand) -> Result<(), ScheduleRejection> {
        let present = self.get(command.topic_id, &command.name);
        if present == command.new.as_ref() {
            return Ok(());
        }
        if present != command.expected.as_ref() {
            return Err(ScheduleRejection::Changed);
        }
        if let Some(new) = &command.new {
            self.check_room_for(present.map(Arc::as_ref), &new.spec)?;
        }
        self.replace(command.topic_id, &command.name, command.new);
        Ok(())
    }

    fn replace(&mut self, topic: Uuid, name: &str, new: Option<Arc<Schedule>>) {
        let mut of_queue = self.by_topic.remove(&topic).unwrap_or_default();
        let schedules = &mut Arc::make_mut(&mut of_queue).0;
        if let Some(former) = schedules.remove(name) {
            self.uncount(&former);
        }
        if let Some(new) = new {
            self.count += 1;
            self.job_bytes += new.spec.job_bytes();
            schedules.insert(name.into(), new);
        }
        if !schedules.is_empty() {
            self.by_topic.insert(topic, of_queue);
        }
    }

    fn uncount(&mut self, schedule: &Schedule) {
        self.count -= 1;
        self.job_bytes -= schedule.spec.job_bytes();
    }

    pub(crate) fn remove_topic(&mut self, topic: Uuid) {
        for (_, schedule) in self.by_topic.remove(&topic).unwrap_or_default().iter() {
            self.uncount(schedule);
        }
    }

    /// The commands that create the schedules of one topic in the topic `target`. A restored one is paused.
    pub fn copies(
        &self,
        topic: Uuid,
        target: Uuid,
        is_restored: bool,
    ) -> impl Iterator<Item = ScheduleCommand> {
        let all = self
            .of(topic)
            .into_iter()
            .flat_map(|of_queue| of_queue.iter());
        all.map(move |(name, schedule)| ScheduleCommand {
            topic_id: target,
            name: name.to_string(),
            expected: None,
            new: Some(Arc::new(Schedule {
                pause: (schedule.pause).or(is_restored.then_some(Pause::Restored)),
                ..Schedule::clone(schedule)
            })),
        })
    }

    /// Writes no count, so they must be the last part of a checkpoint.
    pub(crate) fn encode(&self, out: &mut Encoder) {
        for (topic, of_queue) in self.topics() {
            for (name, schedule) in of_queue.iter() {
                out.id(topic).text(name);
                out.schedule(schedule);
            }
        }
    }

    /// Takes the rest of the input.
    pub(crate) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        let mut all = Self::default();
        while !input.0.is_empty() {
            let topic = Uuid(input.array()?);
            let name = input.text()?;
            all.replace(topic, &name, Some(input.schedule()?));
        }
        Ok(all)
    }
}

impl ScheduleCommand {
    pub(crate) fn encode(&self, out: &mut Encoder) {
        out.id(&self.topic_id).text(&self.name);
        for schedule in [&self.expected, &self.new] {
            out.kind(schedule.is_some().into());
            if let Some(schedule) = schedule {
                out.schedule(schedule);
            }
        }
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(Self {
            topic_id: Uuid(input.array()?),
            name: input.text()?,
            expected: input.optional(Decoder::schedule)?,
            new: input.optional(Decoder::schedule)?,
        })
    }
}

impl Encoder {
    fn schedule(&mut self, schedule: &Schedule) {
        let spec = &schedule.spec;
        match &spec.timing {
            Timing::Cron { expression, zone } => {
                self.kind(1).text(expression);
                self.text(zone);
            }
            Timing::Every { interval_ms } => self.kind(2).u64(*interval_ms),
        }
        self.text(&spec.value);
        self.settings(&spec.headers);
        self.kind((spec.missed == Missed::Skip).into());
        self.kind((spec.overlap == Overlap::Allow).into());
        let mut codes = (1..).zip(PAUSES);
        let code = codes.find_map(|(code, pause)| (Some(pause) == schedule.pause).then_some(code));
        self.kind(code.unwrap_or(0));
        self.u64(schedule.since_ms.cast_unsigned());
        self.kind(schedule.author.is_some().into());
        if let Some(author) = &schedule.author {
            self.text(&author.name);
            self.text(&author.address.map_or_default(|address| address.to_string()));
            self.kind(author.has_password.into());
        }
    }
}

impl Decoder<'_> {
    fn schedule(&mut self) -> Result<Arc<Schedule>, CommandError> {
        let timing = match self.u8()? {
            1 => Timing::Cron {
                expression: self.text()?,
                zone: self.text()?,
            },
            2 => Timing::Every {
                interval_ms: self.u64()?,
            },
            _ => return Err(CommandError::Field("timing")),
        };
        let spec = ScheduleSpec {
            timing,
            value: self.text()?,
            headers: self.settings()?,
            missed: self.one_of(&[Missed::Once, Missed::Skip], "missed")?,
            overlap: self.one_of(&[Overlap::Skip, Overlap::Allow], "overlap")?,
        };
        Ok(Arc::new(Schedule {
            spec,
            pause: self.one_of(&[[None].as_slice(), &PAUSES.map(Some)].concat(), "pause")?,
            since_ms: self.i64()?,
            author: self.optional(Self::author)?,
        }))
    }

    fn author(&mut self) -> Result<Author, CommandError> {
        let name = self.text()?;
        let address = Some(self.text()?).filter(|text| !text.is_empty());
        let address = address.map(|text| text.parse()).transpose();
        Ok(Author {
            name,
            address: address.map_err(|_| CommandError::Field("address"))?,
            has_password: self.one_of(&[false, true], "flag")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::{decode_state, encode_state};
    use crate::{Applied, Command, CreateTopic, MetadataState};
    use laminarmq_types::features::FeatureLevel;

    const TOPIC: Uuid = Uuid([7; 16]);

    fn schedule(value: &str) -> Option<Arc<Schedule>> {
        Some(Arc::new(Schedule {
            spec: ScheduleSpec {
                timing: Timing::Cron {
                    expression: "30 2 * * *".to_owned(),
                    zone: "Europe/Berlin".to_owned(),
                },
                value: value.to_owned(),
                headers: [("kind".to_owned(), "report".to_owned())].into(),
                missed: Missed::Skip,
                overlap: Overlap::Allow,
            },
            author: Some(Author {
                name: "ada".to_owned(),
                address: "::1".parse().ok(),
                has_password: true,
            }),
            pause: Some(Pause::Moved),
            since_ms: 17,
        }))
    }

    fn state_with_topic() -> MetadataState {
        let mut state = MetadataState::new();
        let level = FeatureLevel::PREVIOUS.0;
        state.apply(Command::FinalizeLevel { level });
        state.apply(Command::CreateTopic(CreateTopic {
            topic_id: TOPIC,
            name: "reports".to_owned(),
            replicas: vec![vec![1]],
            settings: [].into(),
        }));
        state
    }

    fn change(
        state: &mut MetadataState,
        name: &str,
        expected: Option<Arc<Schedule>>,
        new: Option<Arc<Schedule>>,
    ) -> Result<(), ScheduleRejection> {
        let command = Command::Schedule(ScheduleCommand {
            topic_id: TOPIC,
            name: name.to_owned(),
            expected,
            new,
        });
        match state.apply(Command::decode(&command.encode()).unwrap()) {
            Applied::Schedule(result) => result,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_schedule_changes_only_from_the_expected_one_and_ends_with_its_topic() {
        let mut state = state_with_topic();
        assert_eq!(change(&mut state, "a", None, schedule("one")), Ok(()));
        assert_eq!(change(&mut state, "a", None, schedule("one")), Ok(()));
        let late = change(&mut state, "a", None, schedule("two"));
        assert_eq!(late, Err(ScheduleRejection::Changed));
        assert_eq!(state.schedules().get(TOPIC, "a").cloned(), schedule("one"));
        assert_eq!(decode_state(&encode_state(&state)).as_ref(), Ok(&state));
        state.apply(Command::DeleteTopic { topic_id: TOPIC });
        assert_eq!(state.schedules(), &Schedules::default());
    }

    #[test]
    fn added_replaced_and_deleted_schedules_count_as_changed() {
        let mut state = state_with_topic();
        for name in ["deleted", "kept", "replaced"] {
            change(&mut state, name, None, schedule("one")).unwrap();
        }
        let earlier = Arc::clone(state.schedules().of(TOPIC).unwrap());
        change(&mut state, "added", None, schedule("one")).unwrap();
        change(&mut state, "deleted", schedule("one"), None).unwrap();
        change(&mut state, "replaced", schedule("one"), schedule("two")).unwrap();
        let now = state.schedules().of(TOPIC).unwrap();
        let changed = Vec::from_iter(now.changed_since(&earlier).map(|name| &**name));
        assert_eq!(changed, ["added", "deleted", "replaced"]);
    }

    #[test]
    fn number_of_schedules_is_limited() {
        let mut state = state_with_topic();
        for number in 0..SCHEDULES_MAX {
            change(&mut state, &number.to_string(), None, schedule("")).unwrap();
        }
        let further = change(&mut state, "a", None, schedule(""));
        assert_eq!(further, Err(ScheduleRejection::Full));
        assert_eq!(change(&mut state, "0", schedule(""), schedule("x")), Ok(()));
    }
}
