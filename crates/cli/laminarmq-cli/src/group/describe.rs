//! `laminarmq group describe`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use laminarmq_admin::groups::{self, Elections, Group, Groups, LagChange, PartitionLag};
use laminarmq_admin::{DescribedMember, Node};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use crate::gaps::Gaps;
use crate::watch::{self, Previous, Sample, WatchArgs};
use crate::{BrokerArgs, JsonArgs, names, rate};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq group describe billing
  laminarmq group describe billing shipping --json
  laminarmq group describe                     all groups
  laminarmq group describe billing --watch     is it catching up?

LAG is the number of records after the committed offset; without one, all records of the partition.
In a share group, COMMITTED is the oldest unfinished job, and LAG the number of unfinished ones.
With --watch, WRITTEN, CONSUMED and LAG-CHANGE are records per second since the previous update.
CONSUMED follows the commits: for a steady rate, choose an --interval that spans several of them.";

#[derive(Debug, Args)]
pub(crate) struct DescribeArgs {
    /// Names of the groups [default: all]
    #[arg(value_name = "NAME", value_parser = names::group)]
    names: Vec<String>,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &DescribeArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    if let Some(interval) = args.watch.interval() {
        let fetch = async || Ok(groups::describe(&client, &args.names, Elections::Ignore).await?);
        let first = groups::describe(&client, &args.names, Elections::Ignore).await?;
        if let Some(error) = first.errors.iter().find(|error| !error.retriable()) {
            return Err(error.clone().into());
        }
        return watch::run(interval, args.json, first, fetch).await;
    }
    let groups = groups::describe(&client, &args.names, Elections::Await).await?;
    let mut out = Out::stdout();
    let mut page = Page::default();
    for group in &groups.found {
        let view = View {
            group,
            changes: None,
        };
        if args.json.json {
            out.json(&view.json())?;
        } else {
            view.write(&mut page);
        }
    }
    page.print(&mut out)?;
    out.flush()?;
    match groups.errors.first() {
        Some(error) => Err(error.clone().into()),
        None => gaps(&groups).report("the lag is incomplete"),
    }
}

fn gaps(groups: &Groups) -> Gaps {
    let mut gaps = groups
        .coverage
        .as_ref()
        .map(Gaps::of_list)
        .unwrap_or_default();
    for (topic, missing) in &groups.missing {
        gaps.partitions(topic, missing.clone());
    }
    gaps
}

fn views_with_rates<'a>(groups: &'a Groups, previous: Previous<'a, Groups>) -> Vec<View<'a>> {
    let mut earlier = BTreeMap::new();
    for group in previous.iter().flat_map(|(groups, _)| &groups.found) {
        let name = &group.described.name;
        earlier.extend(
            group
                .partitions
                .iter()
                .map(|row| ((name, &row.topic, row.partition), row)),
        );
    }
    let view = |group: &'a Group| {
        let change = |row: &'a PartitionLag| {
            row.change_since(earlier.get(&(&group.described.name, &row.topic, row.partition))?)
        };
        let changes = Some(Changes {
            by_row: group.partitions.iter().map(change).collect(),
            elapsed: previous.map_or(Duration::ZERO, |(_, elapsed)| elapsed),
        });
        View { group, changes }
    };
    groups.found.iter().map(view).collect()
}

impl Sample for Groups {
    fn taken_at(&self) -> Instant {
        self.taken_at
    }

    fn page(&self, previous: Previous<'_, Self>) -> Page {
        let mut page = Page::default();
        for view in views_with_rates(self, previous) {
            view.write(&mut page);
        }
        if self.found.is_empty() {
            page.line("no groups");
        }
        page
    }

    fn documents(&self, previous: Previous<'_, Self>, timestamp: i64) -> Vec<Value> {
        let document = |view: &View<'_>| {
            let mut document = view.json();
            document["timestamp"] = timestamp.into();
            document
        };
        views_with_rates(self, previous)
            .iter()
            .map(document)
            .collect()
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings: Vec<String> = self.errors.iter().map(ToString::to_string).collect();
        let gaps = gaps(self);
        if !gaps.is_empty() {
            warnings.push(format!("no response from {}", gaps.names()));
        }
        for group in &self.found {
            let rows = &group.partitions;
            let unavailable = rows.iter().filter(|row| row.is_unavailable()).count();
            if unavailable > 0 {
                warnings.push(format!(
                    "the lag of group `{}` is incomplete: no response for {}",
                    group.described.name,
                    human::plural(unavailable as u64, "partition")
                ));
            }
        }
        warnings
    }
}

/// A group, as shown.
struct View<'a> {
    group: &'a Group,
    /// Only with `--watch`.
    changes: Option<Changes>,
}

/// The changes of a group's partitions since the previous sample.
struct Changes {
    by_row: Vec<Option<LagChange>>,
    elapsed: Duration,
}

impl Changes {
    fn total(&self) -> Option<LagChange> {
        LagChange::total(&self.by_row)
    }

    fn rates(&self, change: Option<LagChange>) -> [Option<f64>; 3] {
        change.map_or([None; 3], |change| {
            [change.written, change.consumed, change.lag]
                .map(|count| rate::per_second(count, self.elapsed))
        })
    }

    fn cells(&self, change: Option<LagChange>) -> [String; 3] {
        let [written, consumed, lag] = self.rates(change);
        [
            rate::text(written),
            rate::text(consumed),
            rate::signed_text(lag),
        ]
    }

    fn add_fields(&self, change: Option<LagChange>, object: &mut Value) {
        let [written, consumed, lag] = self.rates(change);
        object["written_per_second"] = written.into();
        object["consumed_per_second"] = consumed.into();
        object["lag_change_per_second"] = lag.into();
    }
}

impl View<'_> {
    /// Total lag of the partitions for which it is known.
    fn lag(&self) -> i64 {
        rate::sum_known(self.group.partitions.iter().map(PartitionLag::lag)).unwrap_or(0)
    }

    fn write(&self, page: &mut Page) {
        let group = &self.group.described;
        let lag = human::count(self.lag().unsigned_abs());
        page.paragraph();
        page.line(format_args!("group        {}", group.name));
        page.line(format_args!("state        {}", group.state));
        let assignor = group.assignor.as_deref().unwrap_or("-");
        page.line(format_args!("assignor     {assignor}"));
        let Node { id, address, .. } = &self.group.coordinator;
        page.line(format_args!("coordinator  {id} ({address})"));
        page.line(format_args!("members      {}", group.members.len()));
        page.line(format_args!("lag          {lag}"));
        if let Some(changes) = &self.changes {
            let [written, consumed, lag] = changes.cells(changes.total());
            page.line(format_args!("written      {written}"));
            page.line(format_args!("consumed     {consumed}"));
            page.line(format_args!("lag change   {lag}"));
        }
        if !group.members.is_empty() {
            page.paragraph();
            page.table(members_table(&group.members));
        }
        if !self.group.partitions.is_empty() {
            page.paragraph();
            page.table(self.partitions_table());
        }
    }

    fn partitions_table(&self) -> Table {
        let mut columns = vec![("TOPIC", Align::Left)];
        columns.extend(["PARTITION", "COMMITTED", "END", "LAG"].map(|it| (it, Align::Right)));
        if self.changes.is_some() {
            columns.extend(["WRITTEN", "CONSUMED", "LAG-CHANGE"].map(|it| (it, Align::Right)));
        }
        columns.push(("MEMBER", Align::Left));
        let mut table = Table::new(&columns);
        for (at, row) in self.group.partitions.iter().enumerate() {
            let mut cells = vec![row.topic.clone(), row.partition.to_string()];
            cells.extend([row.committed, row.end(), row.lag()].map(human::or_dash));
            cells.extend(self.changes.iter().flat_map(|it| it.cells(it.by_row[at])));
            cells.push(human::or_dash(row.member.as_ref()));
            table.row(cells);
        }
        table
    }

    fn json(&self) -> Value {
        let Group {
            described,
            coordinator,
            ..
        } = self.group;
        let partitions = self.group.partitions.iter().enumerate().map(|(at, row)| {
            let mut object = json!({
                "topic": row.topic,
                "partition": row.partition,
                "committed_offset": row.committed,
                "end_offset": row.end(),
                "lag": row.lag(),
                "member": row.member,
            });
            if let Some(changes) = &self.changes {
                changes.add_fields(changes.by_row[at], &mut object);
            }
            object
        });
        let members = described.members.iter().map(|member| {
            json!({
                "member": member.id,
                "instance": member.instance,
                "client": member.client,
                "host": member.host,
                "partitions": member.assignment,
            })
        });
        let mut object = json!({
            "group": described.name,
            "state": described.state.to_string(),
            "type": described.protocol_type,
            "assignor": described.assignor,
            "coordinator": {
                "node": coordinator.id,
                "host": coordinator.address.host,
                "port": coordinator.address.port,
            },
            "lag": self.lag(),
            "members": members.collect::<Vec<_>>(),
            "partitions": partitions.collect::<Vec<_>>(),
        });
        if let Some(changes) = &self.changes {
            changes.add_fields(changes.total(), &mut object);
        }
        object
    }
}

fn members_table(members: &[DescribedMember]) -> Table {
    let mut table = Table::new(&[
        ("MEMBER", Align::Left),
        ("CLIENT", Align::Left),
        ("HOST", Align::Left),
        ("PARTITIONS", Align::Right),
    ]);
    for member in members {
        let partitions: usize = member.assignment.values().map(Vec::len).sum();
        table.row([
            member.id.clone(),
            member.client.clone(),
            member.host.clone(),
            partitions.to_string(),
        ]);
    }
    table
}
