//! What a cluster has, read with a number of requests that grows only with the pages.

use std::collections::BTreeMap;

use laminarmq_admin::acls::{self, Acl};
use laminarmq_admin::quotas::{self, Entity, Quota};
use laminarmq_admin::users::{self, Users};
use laminarmq_admin::{Admin, ClientError, Topic, chosen, queues};
use laminarmq_control::OPERATOR_PREFIX;
use laminarmq_control::chosen::Chosen;
use laminarmq_control::explain::Question;
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::GRANTS_TOPIC;
use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_control::queues::configs::{ENABLE, TAKES_LETTERS};
use laminarmq_control::queues::schedules::ScheduleDescription;
use laminarmq_kafka::ErrorCode;

/// The user that `serve --secure` creates.
const FIRST_USER: &str = "admin";

/// By queue and name.
type Schedules = BTreeMap<String, BTreeMap<String, ScheduleDescription>>;

/// Each part that the caller may lack the right to read keeps its error, which counts only if that part is needed.
pub(super) struct State {
    /// False for Kafka.
    pub(super) has_control: bool,
    /// Without those of the broker and of mirrors.
    pub(super) topics: BTreeMap<String, Topic>,
    pub(super) has_mirrored_grants: bool,
    /// It lacks the topics whose configs the caller may not describe.
    pub(super) chosen: BTreeMap<String, Chosen>,
    pub(super) schedules: Schedules,
    pub(super) users: Result<Users, ClientError>,
    /// `None`: the cluster has no authorizer, so every client may do everything.
    pub(super) acls: Result<Option<Vec<Acl>>, ClientError>,
    pub(super) quotas: Result<Vec<Quota>, ClientError>,
}

impl State {
    pub(super) async fn read(admin: &Admin) -> Result<Self, ClientError> {
        let has_control = admin.has_control().await?;
        let mut topics = admin.topics().await?;
        let has_mirrored_grants = topics.iter().any(|topic| topic.name == GRANTS_TOPIC);
        topics.retain(|topic| !topic.internal && topic.name != GRANTS_TOPIC);
        let all = Entity::default();
        let (chosen, users, acls, quotas) = tokio::join!(
            chosen::read(admin, &topics),
            users::describe(admin, &[]),
            acls::list(admin),
            quotas::describe(admin, &all),
        );
        let by_name = topics.into_iter().map(|topic| (topic.name.clone(), topic));
        let mut state = Self {
            has_control,
            schedules: Schedules::new(),
            topics: by_name.collect(),
            has_mirrored_grants,
            chosen: chosen?,
            users,
            acls: match acls {
                Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => Ok(None),
                listed => listed.map(Some),
            },
            quotas,
        };
        if has_control && state.topics.keys().any(|name| state.is_queue(name)) {
            state.schedules = read_schedules(admin).await?;
        }
        Ok(state)
    }

    fn is_on(&self, topic: &str, config: &str) -> bool {
        let value = self
            .chosen
            .get(topic)
            .and_then(|chosen| chosen.configs.get(config));
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    pub(super) fn is_queue(&self, name: &str) -> bool {
        self.is_on(name, ENABLE)
    }

    pub(super) fn holds_letters(&self, name: &str) -> bool {
        self.is_queue(name) && self.is_on(name, TAKES_LETTERS)
    }

    /// The queue with which the broker creates this one for dead letters.
    pub(super) fn source_of<'a>(&self, name: &'a str) -> Option<&'a str> {
        let source = name.strip_prefix(DEAD_LETTER_PREFIX)?;
        (self.holds_letters(name) && self.is_queue(source)).then_some(source)
    }

    pub(super) fn is_of_broker(&self, user: &str) -> bool {
        let is_secured = self.has_control && matches!(self.acls, Ok(Some(_)));
        user.starts_with(OPERATOR_PREFIX) || (is_secured && user == FIRST_USER)
    }
}

async fn read_schedules(admin: &Admin) -> Result<Schedules, ClientError> {
    let listed = queues::schedules::list(admin, None).await;
    let failed = |error| ControlError::Unavailable(format!("cannot list the schedules: {error}"));
    let mut schedules = Schedules::new();
    for description in listed.map_err(failed)? {
        let of_queue = schedules.entry(description.queue.clone()).or_default();
        of_queue.insert(description.name.clone(), description);
    }
    Ok(schedules)
}

/// About the caller.
pub(super) fn question(operation: acls::Operation, resource_type: i8, name: &str) -> Question {
    Question {
        principal: None,
        host: None,
        operation: operation as i8,
        resource_type,
        name: name.to_owned(),
    }
}
