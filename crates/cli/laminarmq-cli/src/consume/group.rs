//! `consume -g`: reads as a member of a consumer group, and prints the records.
//!
//! An offset is committed after the output has [delivered](super::group_output) its record, never before: after a crash of this
//! command or of the reader of its pipe, records may be read again, but none is lost. Offsets are committed periodically, and a last
//! time before the partitions are revoked, for whatever reason reading ends.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::clock;
use laminarmq_client::{
    Assignment, Checkpoint, Client, ClientError, Consumer, Delivery, Heartbeats, Member, Missing,
    Topic,
};
use laminarmq_kafka::ErrorCode;
use laminarmq_query::Bounds;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, human};
use tokio::time::timeout;

use super::ConsumeArgs;
use super::group_output::Output;
use super::group_turn::Turn;
use super::render::{Filled, Renderer};
use super::stop::StopSignal;
use crate::gaps::Gaps;
use crate::offset_position::{self, Known, Position};
use crate::partition_watch::PartitionWatch;

/// Interval of offset commits while records arrive.
const COMMIT_EVERY: Duration = Duration::from_secs(1);
/// Timeout of the write in progress after a signal, and then of the reading from the pipe, which must not block the exit.
const LAST_WRITE_WAIT: Duration = Duration::from_secs(1);
/// How long a rebalance waits for the reader of the pipe; well below the session timeout. Another member repeats what is left there.
const REBALANCE_WAIT: Duration = Duration::from_secs(5);

/// Interval of retries for partitions without a leader.
const GAPS_EVERY: Duration = Duration::from_secs(30);

/// The reason why reading stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// The requested number of records or the end was reached, and all are delivered.
    Finished,
    /// Ctrl-C or SIGTERM.
    Interrupted,
    /// The group rebalances.
    Rebalance,
}

pub(super) async fn run(args: &ConsumeArgs, group: &str) -> Result<(), Failure> {
    if let Some(flag) = args.search_flag() {
        return Err(Failure::usage(format_args!(
            "{flag} does not go with --group: `{group}` would commit past the hidden records, and never read them"
        ))
        .hint("search without --group; `laminarmq group describe` shows the offsets for -o"));
    }
    let Some(begin) = args.offset().open_position() else {
        return Err(
            Failure::usage("a range of offsets does not go with --group")
                .hint("-o is only the start position in partitions without a committed offset; -n or -e stop the reading"),
        );
    };
    let client = args.isolation.connect(&args.brokers).await?;
    let topic = client.topic(&args.topic, Missing::Refuse).await?;
    let mut gaps = Gaps::default();
    let ends = if args.exit_at_end {
        let bounds = client.known_bounds(&topic.name, &topic.numbers()).await;
        gaps.partitions(&topic.name, bounds.missing);
        let ends = bounds
            .found
            .into_iter()
            .map(|(partition, (_, end))| (partition, end));
        Some(ends.collect())
    } else {
        None
    };
    let mut stop = StopSignal::listen()?;
    let mut member = Member::new(&client, group, &topic.name);
    let output = Output::stdout()?;
    let mut reader = Reader {
        client: &client,
        group,
        topic: &topic,
        begin,
        tells_begin: Cell::new(args.offset.is_none()),
        accepts_gaps: args.accept_gaps,
        ends,
        timeout: args.timeout,
        renderer: Renderer::new(args, output.is_terminal()),
        output,
        had_offsets: Cell::new(None),
        watch: PartitionWatch::start(&client, &topic),
        is_read: false,
    };
    let read = reader.run(&mut member, &mut stop).await;
    member.leave().await;
    read?;
    gaps.report("the output may be incomplete")
}

struct Reader<'a> {
    client: &'a Client,
    group: &'a str,
    topic: &'a Topic,
    /// Start position in a partition without a committed offset.
    begin: Position,
    /// The start position is a default, so it is reported.
    tells_begin: Cell<bool>,
    accepts_gaps: bool,
    /// End offsets at the start of the command, if reading stops there.
    ends: Option<BTreeMap<i32, i64>>,
    /// Reading stops when no record has arrived for this time.
    timeout: Option<Duration>,
    renderer: Renderer<'a>,
    output: Output,
    /// Whether the group had offsets in the topic when this member joined it. `None`: it has not joined yet.
    had_offsets: Cell<Option<bool>>,
    watch: PartitionWatch,
    /// All requested records are written, and only their delivery is awaited.
    is_read: bool,
}

impl Reader<'_> {
    async fn run(&mut self, member: &mut Member, stop: &mut StopSignal) -> Result<(), Failure> {
        loop {
            let begin = async {
                let partitions = member.join().await?;
                let heartbeats = member.heartbeats();
                let turn = self.begin(member, &partitions).await?;
                Ok::<_, Failure>((heartbeats, turn))
            };
            let (mut heartbeats, mut turn) = tokio::select! {
                asked = stop.wait() => return asked,
                begun = begin => begun?,
            };
            self.output.keep_marks(&turn.continued);
            let read = self.read(member, &mut turn, &mut heartbeats, stop).await;
            let patience = match read {
                Ok(Stop::Rebalance) => REBALANCE_WAIT,
                Ok(Stop::Finished) | Err(Failure::ClosedPipe) => Duration::ZERO,
                Ok(Stop::Interrupted) | Err(_) => LAST_WRITE_WAIT,
            };
            let _ = timeout(patience, self.output.drained()).await;
            let committed = self.give_back(member, &mut turn).await;
            match (read, committed) {
                (Ok(Stop::Rebalance), Ok(())) => {}
                (Ok(Stop::Finished | Stop::Interrupted), committed) => return committed,
                // A reader that closes its pipe early is not an error; a lost commit is.
                (Err(Failure::ClosedPipe) | Ok(_), Err(failure)) | (Err(failure), _) => {
                    return Err(failure);
                }
            }
        }
    }

    /// Determines the start offsets of the partitions, and starts reading.
    async fn begin(&self, member: &Member, partitions: &[i32]) -> Result<Turn, Failure> {
        if self.had_offsets.get().is_none() {
            let all = member.committed(&self.topic.numbers()).await?;
            self.had_offsets.set(Some(!all.is_empty()));
        }
        let committed = member.committed(partitions).await?;
        let mut gaps = Gaps::default();
        let known = self.look_up(partitions, &mut gaps).await?;
        if !gaps.is_empty() {
            output::warn(
                Harmless::Retried,
                format_args!(
                    "reading without {}; retrying in {} s",
                    gaps.names(),
                    GAPS_EVERY.as_secs()
                ),
            );
        }
        self.report_begin(&known);
        let mut in_pipe = self.output.last_marks();
        let mut assignments = Vec::new();
        let mut positions = BTreeMap::new();
        let mut epochs = BTreeMap::new();
        let mut continued = BTreeSet::new();
        for (partition, (bounds, found)) in known {
            let begin = self.begin.resolve(bounds, &found);
            let position = match committed.get(&partition) {
                Some(at) => self.resume_at(partition, *at, bounds, begin).await?,
                None => Checkpoint::without_epoch(self.first_offset(partition, bounds, begin)),
            };
            positions.insert(partition, position);
            let unread = in_pipe.remove(&partition).filter(|last| {
                committed.get(&partition) == Some(&position)
                    && (position.offset..=bounds.end).contains(&last.offset)
            });
            continued.extend(unread.map(|_| partition));
            let Checkpoint {
                offset: from,
                leader_epoch,
            } = unread.unwrap_or(position);
            epochs.extend(leader_epoch.map(|epoch| (partition, epoch)));
            assignments.push(Assignment {
                partition,
                from,
                to: self.ends.as_ref().map(|ends| {
                    let end = ends.get(&partition).copied().unwrap_or(bounds.end);
                    end.max(from)
                }),
            });
        }
        if self.output.is_terminal() {
            output::note(self.announcement(partitions));
        }
        // Without partitions, the only event to wait for is the next rebalance.
        let waits = assignments.is_empty() && self.ends.is_none();
        let open = || Consumer::open_rewinding(self.client, self.topic, &assignments, &epochs);
        let consumer = (!waits).then(open);
        Ok(Turn {
            consumer,
            positions,
            committed,
            last_commit: clock::now(),
            wrote: false,
            assigned: partitions.to_vec(),
            continued,
            complete_at: (!gaps.is_empty()).then(|| clock::now() + GAPS_EVERY),
        })
    }

    /// Says once that a new group skips the existing records, unless the user has chosen that.
    fn report_begin(&self, known: &Known) {
        let existing = known.values().map(|(bounds, _)| bounds.end - bounds.start);
        let existing: i64 = existing.sum();
        if self.tells_begin.take() && self.had_offsets.get() == Some(false) && existing > 0 {
            output::note(format_args!(
                "group `{}` has no offsets in `{}`: it starts with new records; -o start reads the {} \
                 that exist already",
                self.group,
                self.topic.name,
                human::plural(existing.unsigned_abs(), "record")
            ));
        }
    }

    /// Where to start in a partition without a committed offset. `begin` is the start position there.
    ///
    /// All records of a partition that is newer than the group's offsets are new to the group, and count as its lag.
    fn first_offset(&self, partition: i32, bounds: Bounds, begin: i64) -> i64 {
        let is_added_since_start = self.topic.partition(partition).is_none();
        let has_read_topic = self.had_offsets.get() == Some(true);
        if is_added_since_start || (has_read_topic && self.begin == Position::End) {
            return bounds.start;
        }
        if let Some(asked) = self.begin.outside(begin) {
            output::warn(
                Harmless::Cautious,
                format_args!(
                    "partition {partition} has {bounds}, not {asked}: reading from {begin}"
                ),
            );
        }
        begin
    }

    /// Where to continue after the committed offset. `begin` is the start position of a partition without one.
    async fn resume_at(
        &self,
        partition: i32,
        committed: Checkpoint,
        bounds: Bounds,
        begin: i64,
    ) -> Result<Checkpoint, Failure> {
        let offset = committed.offset;
        if offset < bounds.start {
            let what = format_args!(
                "the group stopped at offset {offset} of partition {partition}, whose records before offset {} are deleted",
                bounds.start
            );
            output::resolve(Doubt::new(what, Consent::AcceptGaps), self.accepts_gaps)?;
            return Ok(Checkpoint::without_epoch(bounds.start));
        }
        if offset <= bounds.end {
            return Ok(committed);
        }
        // A member may have committed records that a power loss had taken.
        let loss = match committed.leader_epoch {
            Some(epoch) => {
                self.client
                    .end_of_epoch(&self.topic.name, partition, epoch)
                    .await?
            }
            None => None,
        };
        // Otherwise any of the records may be new to the group.
        let unknown = if self.begin == Position::End {
            bounds.start
        } else {
            begin
        };
        let from = loss.filter(|loss| *loss < offset).unwrap_or(unknown);
        output::warn(
            Harmless::Cautious,
            format_args!(
                "the group stopped at offset {offset} of partition {partition}, which has {bounds}: reading from {from}"
            ),
        );
        Ok(Checkpoint::without_epoch(from))
    }

    /// Fetches the bounds of partitions. If none of them has a leader, retries for a while.
    async fn look_up(&self, partitions: &[i32], gaps: &mut Gaps) -> Result<Known, ClientError> {
        let topic = &self.topic.name;
        match offset_position::look_up(self.client, topic, partitions, [self.begin], gaps).await {
            Err(error) if error.retriable() => {
                self.client.bounds(topic, partitions).await?;
                offset_position::look_up(self.client, topic, partitions, [self.begin], gaps).await
            }
            known => known,
        }
    }

    fn announcement(&self, partitions: &[i32]) -> String {
        let group = self.group;
        let topic = &self.topic.name;
        if partitions.is_empty() {
            return format!(
                "group `{group}`: other members read all partitions of `{topic}`; Ctrl-C ends"
            );
        }
        let numbers: Vec<String> = partitions.iter().map(i32::to_string).collect();
        let numbers = numbers.join(" ");
        format!("group `{group}`: reading `{topic}`, partitions {numbers}; Ctrl-C ends")
    }

    async fn read(
        &mut self,
        member: &Member,
        turn: &mut Turn,
        heartbeats: &mut Heartbeats,
        stop: &mut StopSignal,
    ) -> Result<Stop, Failure> {
        let mut last_delivery = clock::now();
        loop {
            let idle = clock::now().saturating_duration_since(last_delivery);
            let until_timeout = self
                .timeout
                .map_or(GAPS_EVERY, |timeout| timeout.saturating_sub(idle));
            let gathered = clock::now().saturating_duration_since(turn.last_commit);
            let until_commit = COMMIT_EVERY.saturating_sub(gathered);
            let dirty = self.output.has_marks() || !turn.uncommitted().is_empty();
            let complete_at = turn.complete_at;
            let until_complete =
                complete_at.map_or(GAPS_EVERY, |at| at.saturating_duration_since(clock::now()));
            let backlog = turn.consumer.as_ref().map(Consumer::backlog);
            let timed_out = backlog.unwrap_or_default().idle(until_timeout);
            tokio::select! {
                asked = stop.wait() => return asked.map(|()| Stop::Interrupted),
                ended = heartbeats.ended() => {
                    ended?;
                    return Ok(Stop::Rebalance);
                }
                // When its leader joins again, the group assigns the new partitions.
                _ = self.watch.grown(), if !self.is_read => return Ok(Stop::Rebalance),
                () = self.output.drained(), if self.is_read => return Ok(Stop::Finished),
                () = clock::pause(until_commit), if dirty => {
                    match turn.commit(member, &mut self.output).await {
                        Ok(()) => {}
                        Err(error) if is_stale(&error) => return Ok(Stop::Rebalance),
                        Err(error) => return Err(error.into()),
                    }
                }
                () = clock::pause(until_complete), if complete_at.is_some() => {
                    if !self.begin_again(member, turn).await? {
                        return Ok(Stop::Rebalance);
                    }
                }
                idle = timed_out, if self.timeout.is_some() && !self.is_read => {
                    idle?;
                    self.is_read = true;
                }
                delivery = turn.next(), if !self.is_read => {
                    last_delivery = clock::now();
                    match delivery {
                        None => self.is_read = true,
                        Some(Err(error)) if is_gone(&error) => {
                            if !self.skip_deleted(member, turn, error).await? {
                                return Ok(Stop::Rebalance);
                            }
                        }
                        Some(delivery) => {
                            if !self.print_until_signal(&delivery?, turn, stop).await? {
                                return Ok(Stop::Interrupted);
                            }
                        }
                    }
                }
            }
        }
    }

    /// Returns false after a signal. A closed pipe ends the write by itself.
    async fn print_until_signal(
        &mut self,
        delivery: &Delivery,
        turn: &mut Turn,
        stop: &mut StopSignal,
    ) -> Result<bool, Failure> {
        let mut printing = pin!(self.print(delivery, turn));
        tokio::select! {
            biased;
            printed = &mut printing => printed.map(|()| true),
            () = stop.signal() => {
                let printed = timeout(LAST_WRITE_WAIT, printing).await;
                printed.unwrap_or(Ok(())).map(|()| false)
            }
        }
    }

    /// Continues after records that were deleted before they were read. Returns false if the group has started a
    /// new generation.
    async fn skip_deleted(
        &mut self,
        member: &Member,
        turn: &mut Turn,
        error: ClientError,
    ) -> Result<bool, Failure> {
        let before = turn.positions.clone();
        let begun = self.begin_again(member, turn).await?;
        // The same position would be rejected again.
        if begun && turn.positions == before {
            return Err(error.into());
        }
        Ok(begun)
    }

    /// Commits, and determines the start offsets again. Returns false if the group has started a new generation.
    async fn begin_again(&mut self, member: &Member, turn: &mut Turn) -> Result<bool, Failure> {
        match turn.commit(member, &mut self.output).await {
            Ok(()) => {}
            Err(error) if is_stale(&error) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        let partitions = turn.assigned.clone();
        *turn = self.begin(member, &partitions).await?;
        self.output.keep_marks(&turn.continued);
        Ok(true)
    }

    /// Prints the requested records of `delivery`.
    async fn print(&mut self, delivery: &Delivery, turn: &mut Turn) -> Result<(), Failure> {
        let partition = delivery.partition;
        let at = |offset| Checkpoint {
            offset,
            leader_epoch: delivery.leader_epoch,
        };
        let mut records = self.renderer.decoding.records(delivery);
        loop {
            let filled = self.renderer.fill(partition, &mut records);
            for &(length, next) in &self.renderer.ends {
                self.output.mark(length, partition, at(next));
            }
            if matches!(filled, Ok(Filled::Done)) {
                self.output
                    .mark(self.renderer.buffer.len(), partition, at(delivery.next));
            }
            self.output.write(&mut self.renderer.buffer).await?;
            turn.advance(&mut self.output);
            let filled = filled?;
            if filled != Filled::Full {
                self.is_read = filled == Filled::Enough;
                return Ok(());
            }
        }
    }

    /// The last commit before the partitions are revoked.
    async fn give_back(&mut self, member: &Member, turn: &mut Turn) -> Result<(), Failure> {
        match turn.commit(member, &mut self.output).await {
            Ok(()) => Ok(()),
            Err(error) if is_stale(&error) => {
                if turn.wrote {
                    let left = turn.uncommitted();
                    let places = left.keys().map(|partition| {
                        let from = turn.committed.get(partition);
                        let from =
                            from.map_or_else(|| String::from("-"), |at| at.offset.to_string());
                        format!("{partition} from offset {from}")
                    });
                    output::warn(
                        Harmless::Cautious,
                        format_args!(
                            "group `{}` rebalanced before the last commit: records of these partitions may be read again: \
                         {}",
                            self.group,
                            places.collect::<Vec<_>>().join(", ")
                        ),
                    );
                }
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Whether the records at a position were deleted.
fn is_gone(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE)
}

/// Whether the group has started a new generation, in which the partitions may belong to another member.
fn is_stale(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::UNKNOWN_MEMBER_ID
                | ErrorCode::REBALANCE_IN_PROGRESS
        )
    )
}
