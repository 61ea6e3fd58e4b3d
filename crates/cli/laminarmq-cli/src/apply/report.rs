//! A plan as text.

use laminarmq_text::output::human;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::shown::{self, Keep};

use super::plan::{Detail, Plan};

/// Of each kind of undeclared resources. The JSON has all.
const NAMED_MAX: usize = 20;

pub(super) fn page(plan: &Plan) -> Page {
    let mut page = Page::default();
    for step in &plan.steps {
        page.line(step.title());
        for detail in &step.details {
            page.line(format_args!("  {}", change(detail)));
        }
        for caution in step.losses.iter().map(String::as_str).chain(step.risk) {
            page.line(format_args!("  ! {caution}"));
        }
    }
    for (kind, names) in &plan.undeclared {
        let (named, others) = names.split_at(names.len().min(NAMED_MAX));
        let more = match others.len() {
            0 => String::new(),
            count => format!(", and {count} more that --json lists"),
        };
        page.line(format_args!(
            "undeclared {kind}, left alone: {}{more}",
            named.join(", ")
        ));
    }
    page
}

fn change(Detail { key, old, new }: &Detail) -> String {
    match (old, new) {
        (Some(old), Some(new)) => format!("~ {key}: {old} -> {new}"),
        (Some(old), None) => format!("- {key}: {old}"),
        (None, new) => format!("+ {key}: {}", new.as_deref().unwrap_or_default()),
    }
}

pub(super) fn summary(plan: &Plan, applied: usize) -> String {
    let changes = human::plural(plan.steps.len() as u64, "change");
    match applied {
        _ if plan.steps.is_empty() => String::from("no changes"),
        0 => format!("would apply {changes}"),
        _ => format!("applied {changes}"),
    }
}

/// A conflict has names from files and from the cluster.
pub(super) fn one_line(text: &str) -> String {
    shown::text(text, Keep::Nothing).into_owned()
}
