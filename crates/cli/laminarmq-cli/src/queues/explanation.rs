//! What `laminarmq queue job` prints: a job, why it waits, and how it has ended.

use laminarmq_client::clock;
use laminarmq_control::queues::schedules::origin_of;
use laminarmq_control::queues::{
    DEAD_LETTER_PREFIX, Ending, JobId, JobReport, JobState, QueueAction, QueueDescription, Wait,
    origin,
};
use laminarmq_query::quoting::shell_operand;
use laminarmq_text::output::human;
use laminarmq_text::output::page::Page;
use serde_json::{Value, json};

use super::peek::{escaped, state_name};
use super::target::Queue;
use super::times;

pub(super) struct ExplainedJob<'a> {
    report: &'a JobReport,
    /// Set if the job is dead.
    letter: Option<Letter>,
}

struct Letter {
    queue: String,
    job: JobId,
}

impl<'a> ExplainedJob<'a> {
    pub(super) async fn of(queue: &Queue, report: &'a JobReport) -> Self {
        let letter = match report.explanation.ending {
            Some(Ending::Dead(job)) => Some(Letter {
                queue: queue_of_letters(queue).await,
                job,
            }),
            _ => None,
        };
        Self { report, letter }
    }

    pub(super) fn page(&self) -> Page {
        let JobReport {
            job, explanation, ..
        } = self.report;
        let now_ms = clock::wall_ms();
        let mut page = Page::default();
        let mut field = |label: &str, text: &str| page.line(format_args!("{label:12}{text}"));
        field("job", &job.id().to_string());
        field("state", &self.state());
        for (number, wait) in explanation.waits.iter().enumerate() {
            let (label, start) = match number {
                0 => ("waits", "because"),
                _ => ("", "and"),
            };
            field(label, &format!("{start} {}", wait_text(*wait)));
        }
        if let Some(until_ms) = explanation.held_until_ms {
            let until = times::in_utc(until_ms);
            field("held until", &format!("{until}, unless it is extended"));
        }
        if let Some((name, due_ms)) = origin_of(&job.record) {
            let due = times::in_utc(due_ms);
            field("schedule", &format!("{name}, for {due}"));
        }
        for (label, value) in facts(self.report, now_ms) {
            field(label, &human::or_dash(value));
        }
        let detail = origin(&job.record, "detail").unwrap_or_default();
        for (number, line) in detail.lines().enumerate() {
            // Stack traces are indented with tabs, which a page would escape.
            let line = line.replace('\t', "    ");
            field(if number == 0 { "detail" } else { "" }, &line);
        }
        if let Some(new) = self.report.replaced_by {
            page.line(format_args!("replaced by {new}"));
        }
        page
    }

    fn state(&self) -> String {
        if let Some(Letter { queue, job }) = &self.letter {
            let queue = shell_operand(queue);
            return format!("dead, as letter {job}; `laminarmq queue job {queue} {job}` shows it");
        }
        let ending = self.report.explanation.ending.map(Ending::name);
        String::from(ending.unwrap_or(state_name(self.report.job.state)))
    }

    /// Adds its fields to the object of the job.
    pub(super) fn add_to(&self, object: &mut Value) {
        let JobReport {
            job, explanation, ..
        } = self.report;
        let letter = self.letter.as_ref();
        let schedule = origin_of(&job.record);
        object["outcome"] = explanation.ending.map(Ending::name).into();
        object["letter"] = letter.map(|letter| letter.job.to_string()).into();
        object["letter_queue"] = letter.map(|letter| letter.queue.as_str()).into();
        object["waits"] = explanation.waits.iter().copied().map(wait_json).collect();
        object["held_until"] = explanation.held_until_ms.into();
        object["schedule"] = schedule.map(|(name, _)| name).into();
        object["schedule_due_ms"] = schedule.map(|(_, due_ms)| due_ms).into();
        object["detail"] = origin(&job.record, "detail").into();
    }
}

/// A caller who may not describe the queue gets the usual name.
async fn queue_of_letters(queue: &Queue) -> String {
    let described = queue.ask::<QueueDescription>(QueueAction::Describe).await;
    let policy = described.ok().map(|description| description.policy);
    let name = policy.and_then(|policy| policy.dead_letter_topic);
    name.unwrap_or_else(|| format!("{DEAD_LETTER_PREFIX}{}", queue.name))
}

/// The lines that every job has.
fn facts(report: &JobReport, now_ms: i64) -> [(&'static str, Option<String>); 6] {
    let job = &report.job;
    let elapsed = |from_ms: i64, to_ms: i64| {
        human::elapsed(to_ms.saturating_sub(from_ms).max(0).unsigned_abs() / 1000)
    };
    let deliveries = (job.state != JobState::Finished).then(|| job.deliveries.to_string());
    let due = (job.due_ms).map(|due_ms| format!("in {}", elapsed(now_ms, due_ms)));
    let age = (report.has_record).then(|| elapsed(job.record.timestamp, now_ms));
    [
        ("deliveries", deliveries),
        ("due", due),
        ("last error", job.last_error.as_ref().map(escaped)),
        ("age", age),
        ("key", job.record.key.as_ref().map(escaped)),
        ("value", job.record.value.as_ref().map(escaped)),
    ]
}

fn wait_text(wait: Wait) -> String {
    match wait {
        Wait::Pause {
            until_ms: Some(until_ms),
        } => format!("{wait} until {}", times::in_utc(until_ms)),
        _ => wait.to_string(),
    }
}

fn wait_json(wait: Wait) -> Value {
    let mut object = json!(wait);
    if let Wait::Key { job } = wait {
        object["job"] = job.to_string().into();
    }
    object["text"] = wait_text(wait).into();
    object
}
