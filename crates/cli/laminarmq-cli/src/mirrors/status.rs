//! `laminarmq mirror status`.

use clap::Args;
use laminarmq_control::mirrors::{MirrorView, distinct_remarks};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::nodes::Nodes;
use super::selection::TopicArgs;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq mirror status -b laminarmq:9092

-b names the cluster that has the mirrors. LAG counts offsets. A mirror has everything that its
source had BEHIND ago: records, jobs, offsets of groups and settings, and with --acls also rights. The
exit status is 1 while a mirror has a problem.";

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    topics: TopicArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
}

pub(super) async fn run(args: &StatusArgs) -> Result<(), Failure> {
    let topics = args.topics.parse()?;
    let target = Nodes::with_mirrors(args.brokers.connect().await?).await?;
    let mut views = target.mirrors().await?;
    views.retain(|view| topics.has(&view.topic));
    let remarks = distinct_remarks(&views);
    let mut out = Out::stdout();
    if args.json.json {
        out.json(
            &json!({ "topics": Vec::from_iter(views.iter().map(json_of)), "remarks": remarks }),
        )?;
    } else if views.is_empty() {
        out.line("no mirrors; `laminarmq mirror run` creates them")?;
    } else {
        out.table(&table(&views))?;
        for remark in &remarks {
            let label = if remark.is_problem() {
                "problem"
            } else {
                "note"
            };
            out.line(format_args!("{label}: {}", remark.text))?;
        }
    }
    out.flush()?;
    match remarks.iter().filter(|remark| remark.is_problem()).count() {
        0 => Ok(()),
        count => Err(Failure::failed(format_args!(
            "the mirrors have {}",
            human::plural(count as u64, "problem")
        ))),
    }
}

pub(super) fn table(views: &[MirrorView]) -> Table {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("STATE", Align::Left),
        ("LAG", Align::Right),
        ("BEHIND", Align::Right),
        ("SOURCE", Align::Left),
    ]);
    for view in views {
        let (records, millis) = view.lag();
        table.row([
            view.topic.clone(),
            view.state().name().to_owned(),
            human::or_dash(records),
            human::or_dash(millis.map(|millis| human::elapsed(millis / 1000))),
            view.source.cluster_id.clone(),
        ]);
    }
    table
}

pub(super) fn json_of(view: &MirrorView) -> Value {
    let (records, millis) = view.lag();
    json!({
        "topic": view.topic,
        "state": view.state().name(),
        "lag_records": records,
        "lag_ms": millis,
        "source_cluster": view.source.cluster_id,
    })
}
