//! The operations on the [schedules] of a queue.

mod description;
mod spec;

use self::description::Schedule;
use self::spec::NewSchedule;
use super::replace::NewJob;
use crate::api::call::Call;
use crate::api::operation::{EmptyBody, Json};
use crate::api::parameters::page_size;
use crate::api::problem::Problem;
use laminarmq_broker_services::queues::{declared, schedules};
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_control::queues::schedules::{
    Calendar, InvalidSchedule, NEXT_TIMES, Pause, ScheduleChange, ScheduleCursor, check_name,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct OfSchedule {
    queue: String,
    schedule: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct ScheduleListing {
    queue: String,
    /// The field `next` of the previous page.
    after: Option<String>,
    /// By default 100, and never more than 1000.
    limit: Option<NonZeroU32>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct SchedulePage {
    /// In the order of their names.
    schedules: Vec<Schedule>,
    next: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct ChangedSchedule {
    /// False if it was like that already.
    changed: bool,
    #[serde(flatten)]
    schedule: Schedule,
}

impl From<ScheduleChange> for ChangedSchedule {
    fn from(change: ScheduleChange) -> Self {
        Self {
            changed: change.is_changed,
            schedule: change.description.into(),
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct SchedulePreview {
    /// The next three times that match.
    next: Vec<i64>,
    /// Whether the queue has a schedule with this name, which would be replaced.
    exists: bool,
}

pub(in crate::api) async fn list(
    call: Call,
    listing: ScheduleListing,
    (): (),
) -> Result<Json<SchedulePage>, Problem> {
    let after = listing.after.map(|name| ScheduleCursor {
        queue: listing.queue.clone(),
        name,
    });
    let context = call.checked_context()?;
    let mut page = schedules::list(context, Some(&listing.queue), after.as_ref()).await?;
    let limit = page_size(listing.limit);
    let next = if page.schedules.len() > limit {
        page.schedules.truncate(limit);
        page.schedules.last().map(|last| last.name.clone())
    } else {
        page.next.map(|cursor| cursor.name)
    };
    Ok(Json(SchedulePage {
        schedules: page.schedules.into_iter().map(Schedule::from).collect(),
        next,
    }))
}

pub(in crate::api) async fn describe(
    call: Call,
    OfSchedule { queue, schedule }: OfSchedule,
    (): (),
) -> Result<Json<Schedule>, Problem> {
    let described = schedules::describe(call.checked_context()?, &queue, &schedule).await?;
    Ok(Json(described.into()))
}

pub(in crate::api) async fn set(
    call: Call,
    OfSchedule { queue, schedule }: OfSchedule,
    Json(new): Json<NewSchedule>,
) -> Result<Json<ChangedSchedule>, Problem> {
    let spec = new.into_spec()?;
    let change = schedules::set(call.checked_context()?, &queue, &schedule, spec).await?;
    Ok(Json(change.into()))
}

pub(in crate::api) async fn preview(
    call: Call,
    OfSchedule { queue, schedule }: OfSchedule,
    Json(new): Json<NewSchedule>,
) -> Result<Json<SchedulePreview>, Problem> {
    let invalid = |error: InvalidSchedule| Problem::invalid(error.to_string());
    call.checked_context()?.permit(op::Write, Topic(&queue))?;
    check_name(&schedule).map_err(invalid)?;
    let image = call.node().image();
    let topic = declared::find(&image, &queue)?;
    let now_ms = call.node().time.for_queues().wall_ms;
    let spec = new.into_spec()?.checked(now_ms).map_err(invalid)?;
    let calendar = Calendar::new(&spec.timing).map_err(invalid)?;
    let times = std::iter::successors(Some(now_ms), |time_ms| calendar.next_after(*time_ms));
    Ok(Json(SchedulePreview {
        next: times.skip(1).take(NEXT_TIMES).collect(),
        exists: image.schedules().get(topic.topic.id, &schedule).is_some(),
    }))
}

pub(in crate::api) async fn pause(
    call: Call,
    OfSchedule { queue, schedule }: OfSchedule,
    _: EmptyBody,
) -> Result<Json<ChangedSchedule>, Problem> {
    let context = call.checked_context()?;
    let change = schedules::pause(context, &queue, &schedule, Pause::Requested).await?;
    Ok(Json(change.into()))
}

pub(in crate::api) async fn resume(
    call: Call,
    OfSchedule { queue, schedule }: OfSchedule,
    _: EmptyBody,
) -> Result<Json<ChangedSchedule>, Problem> {
    let change = schedules::resume(call.checked_context()?, &queue, &schedule).await?;
    Ok(Json(change.into()))
}

pub(in crate::api) async fn run(
    call: Call,
    OfSchedule { queue, schedule }: OfSchedule,
    _: EmptyBody,
) -> Result<Json<NewJob>, Problem> {
    let job = schedules::run(call.checked_context()?, &queue, &schedule).await?;
    Ok(Json(job.into()))
}

pub(in crate::api) async fn delete(
    call: Call,
    OfSchedule { queue, schedule }: OfSchedule,
    (): (),
) -> Result<(), Problem> {
    Ok(schedules::delete(call.checked_context()?, &queue, &schedule).await?)
}
