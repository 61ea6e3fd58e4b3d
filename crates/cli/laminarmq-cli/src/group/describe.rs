//! `laminarmq group describe`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use laminarmq_client::{Client, ClientError, Coordinator, DescribedGroup, DescribedMember, Node};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::lag::{self, Change, Logs, Row};
use super::progress::Progress;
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
    let fetch = async || Ok(Groups::fetch(&client, &args.names).await?);
    let mut groups = fetch().await?;
    if let Some(interval) = args.watch.interval() {
        if let Some(error) = groups.errors.iter().find(|error| !error.retriable()) {
            return Err(error.clone().into());
        }
        return watch::run(interval, args.json, groups, fetch).await;
    }
    groups.logs.complete(&client, &mut groups.gaps).await;
    let mut out = Out::stdout();
    let mut page = Page::default();
    for group in &groups.found {
        let view = group.view(&groups.logs);
        if args.json.json {
            out.json(&view.json())?;
        } else {
            view.write(&mut page);
        }
    }
    page.print(&mut out)?;
    out.flush()?;
    match groups.errors.into_iter().next() {
        Some(error) => Err(error.into()),
        None => groups.gaps.report("the lag is incomplete"),
    }
}

/// The described groups, and the parts that are missing.
struct Groups {
    found: Vec<Group>,
    logs: Logs,
    /// One for each group that could not be described.
    errors: Vec<ClientError>,
    gaps: Gaps,
}

impl Groups {
    /// Without `named` groups, fetches all.
    async fn fetch(client: &Client, named: &[String]) -> Result<Self, ClientError> {
        let mut gaps = Gaps::default();
        let mut names = named.to_vec();
        if named.is_empty() {
            let listed = client.groups().await?;
            gaps = Gaps::of_list(&listed.coverage);
            names.extend(listed.groups.into_iter().map(|group| group.name));
        }
        let mut found = Vec::new();
        let mut errors = Vec::new();
        let ask = |name: &String| Group::fetch(Coordinator::of(client, name));
        for fetched in lag::ask_each(&names, ask).await {
            match fetched {
                Ok(group) => found.push(group),
                // The group was deleted after it was listed.
                Err(ClientError::NoSuchGroup(_)) if named.is_empty() => {}
                Err(error) => errors.push(error),
            }
        }
        for (topic, missing) in found
            .iter()
            .filter_map(|it| it.progress.share())
            .flat_map(|it| &it.missing)
        {
            gaps.partitions(topic, missing.clone());
        }
        let topics = found
            .iter()
            .flat_map(|it| lag::topics_of(&it.progress, &it.described.members));
        Ok(Self {
            logs: Logs::fetch(client, topics.collect()).await?,
            found,
            errors,
            gaps,
        })
    }

    fn views_with_rates<'a>(&'a self, previous: Previous<'a, Self>) -> Vec<View<'a>> {
        let mut earlier = BTreeMap::new();
        if let Some((groups, _)) = previous {
            let rows = |it: &'a Group| (&it.described.name, it.view(&groups.logs).rows);
            earlier.extend(groups.found.iter().map(rows));
        }
        let view = |group: &'a Group| {
            let mut view = group.view(&self.logs);
            let before = earlier.get(&group.described.name);
            let change = |row: &Row| {
                let before = before?;
                let place = (&row.topic, row.partition);
                let at = before.binary_search_by_key(&place, |row| (&row.topic, row.partition));
                row.change_since(&before[at.ok()?])
            };
            view.changes = Some(Changes {
                by_row: view.rows.iter().map(change).collect(),
                elapsed: previous.map_or(Duration::ZERO, |(_, elapsed)| elapsed),
            });
            view
        };
        self.found.iter().map(view).collect()
    }
}

impl Sample for Groups {
    fn taken_at(&self) -> Instant {
        self.logs.taken_at
    }

    fn page(&self, previous: Previous<'_, Self>) -> Page {
        let mut page = Page::default();
        for view in self.views_with_rates(previous) {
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
        self.views_with_rates(previous)
            .iter()
            .map(document)
            .collect()
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings: Vec<String> = self.errors.iter().map(ToString::to_string).collect();
        if !self.gaps.is_empty() {
            warnings.push(format!("no response from {}", self.gaps.names()));
        }
        for group in &self.found {
            let rows = group.view(&self.logs).rows;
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

/// A group, as reported by its coordinator.
struct Group {
    coordinator: Node,
    described: DescribedGroup,
    progress: Progress,
}

impl Group {
    async fn fetch(coordinator: Coordinator) -> Result<Self, ClientError> {
        let node = coordinator.node().await?;
        let described = coordinator.describe().await?;
        Ok(Self {
            coordinator: node,
            progress: Progress::fetch(&coordinator, &described.protocol_type).await?,
            described,
        })
    }

    fn view(&self, logs: &Logs) -> View<'_> {
        View {
            group: &self.described,
            coordinator: &self.coordinator,
            rows: logs.rows(&self.progress, &self.described.members),
            changes: None,
        }
    }
}

/// A group, as shown.
struct View<'a> {
    group: &'a DescribedGroup,
    coordinator: &'a Node,
    rows: Vec<Row>,
    /// Only with `--watch`.
    changes: Option<Changes>,
}

/// The changes of a group's partitions since the previous sample.
struct Changes {
    by_row: Vec<Option<Change>>,
    elapsed: Duration,
}

impl Changes {
    fn total(&self) -> Option<Change> {
        Change::total(&self.by_row)
    }

    fn rates(&self, change: Option<Change>) -> [Option<f64>; 3] {
        change.map_or([None; 3], |change| {
            [change.written, change.consumed, change.lag]
                .map(|count| rate::per_second(count, self.elapsed))
        })
    }

    fn cells(&self, change: Option<Change>) -> [String; 3] {
        let [written, consumed, lag] = self.rates(change);
        [
            rate::text(written),
            rate::text(consumed),
            rate::signed_text(lag),
        ]
    }

    fn add_fields(&self, change: Option<Change>, object: &mut Value) {
        let [written, consumed, lag] = self.rates(change);
        object["written_per_second"] = written.into();
        object["consumed_per_second"] = consumed.into();
        object["lag_change_per_second"] = lag.into();
    }
}

impl View<'_> {
    /// Total lag of the partitions for which it is known.
    fn lag(&self) -> i64 {
        rate::sum_known(self.rows.iter().map(Row::lag)).unwrap_or(0)
    }

    fn write(&self, page: &mut Page) {
        let group = self.group;
        let lag = human::count(self.lag().unsigned_abs());
        page.paragraph();
        page.line(format_args!("group        {}", group.name));
        page.line(format_args!("state        {}", group.state));
        let assignor = group.assignor.as_deref().unwrap_or("-");
        page.line(format_args!("assignor     {assignor}"));
        let Node { id, address, .. } = self.coordinator;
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
        if !self.rows.is_empty() {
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
        for (at, row) in self.rows.iter().enumerate() {
            let mut cells = vec![row.topic.clone(), row.partition.to_string()];
            cells.extend([row.committed, row.end(), row.lag()].map(human::or_dash));
            cells.extend(self.changes.iter().flat_map(|it| it.cells(it.by_row[at])));
            cells.push(human::or_dash(row.member.as_ref()));
            table.row(cells);
        }
        table
    }

    fn json(&self) -> Value {
        let partitions = self.rows.iter().enumerate().map(|(at, row)| {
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
        let members = self.group.members.iter().map(|member| {
            json!({
                "member": member.id,
                "instance": member.instance,
                "client": member.client,
                "host": member.host,
                "partitions": member.assignment,
            })
        });
        let mut object = json!({
            "group": self.group.name,
            "state": self.group.state.to_string(),
            "type": self.group.protocol_type,
            "assignor": self.group.assignor,
            "coordinator": {
                "node": self.coordinator.id,
                "host": self.coordinator.address.host,
                "port": self.coordinator.address.port,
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
