//! `consume -g`: reads as a member of a consumer group, and prints the records.
//!
//! An offset is committed after its record was written to the output, never before: after a crash records may be
//! read again, but none is lost. Offsets are committed periodically, and a last time before the partitions are
//! revoked, for whatever reason reading ends.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

use laminarmq_client::clock;
use laminarmq_client::{
    Assignment, Checkpoint, Client, ClientError, Consumer, Delivery, Heartbeats, Member, Missing,
    Topic,
};
use laminarmq_kafka::ErrorCode;
use laminarmq_query::Bounds;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};

use super::ConsumeArgs;
use super::render::{Filled, Renderer};
use super::stop::StopSignal;
use crate::gaps::Gaps;
use crate::offset_position::{self, Known, Position};

/// Interval of offset commits while records arrive.
const COMMIT_EVERY: Duration = Duration::from_secs(1);
/// Timeout of the write in progress after a signal. The bytes that were written count as read; a pipe that is not
/// read must not block the exit.
const LAST_WRITE_WAIT: Duration = Duration::from_secs(1);

/// Interval of retries for partitions without a leader.
const GAPS_EVERY: Duration = Duration::from_secs(30);

/// The reason why reading stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// The requested number of records or the end was reached, or Ctrl-C was pressed.
    Finished,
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
    let writer = Writer::stdout();
    let mut reader = Reader {
        client: &client,
        group,
        topic: &topic,
        begin,
        tells_begin: Cell::new(args.offset.is_none()),
        ends,
        timeout: args.timeout,
        renderer: Renderer::new(args, writer.is_terminal()),
        writer,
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
    /// End offsets at the start of the command, if reading stops there.
    ends: Option<BTreeMap<i32, i64>>,
    /// Reading stops when no record has arrived for this time.
    timeout: Option<Duration>,
    renderer: Renderer<'a>,
    writer: Writer,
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
            let read = self.read(member, &mut turn, &mut heartbeats, stop).await;
            let committed = self.give_back(member, &mut turn).await;
            match (read, committed) {
                (Ok(Stop::Rebalance), Ok(())) => {}
                (Ok(Stop::Finished), committed) => return committed,
                // A reader that closes its pipe early is not an error; a lost commit is.
                (Err(Failure::ClosedPipe) | Ok(_), Err(failure)) | (Err(failure), _) => {
                    return Err(failure);
                }
            }
        }
    }

    /// Determines the start offsets of the partitions, and starts reading.
    async fn begin(&self, member: &Member, partitions: &[i32]) -> Result<Turn, Failure> {
        let committed = member.committed(partitions).await?;
        let topic = &self.topic.name;
        let mut gaps = Gaps::default();
        let known = self.look_up(partitions, &mut gaps).await?;
        if !gaps.is_empty() {
            output::warn(format_args!(
                "reading without {}; retrying in {} s",
                gaps.names(),
                GAPS_EVERY.as_secs()
            ));
        }
        if self.tells_begin.take() && committed.is_empty() {
            let there = known.values().map(|(bounds, _)| bounds.end - bounds.start);
            let there: i64 = there.sum();
            if there > 0 {
                output::note(format_args!(
                    "group `{}` has no offsets in `{topic}`: it starts with new records; -o start reads the {} \
                     that exist already",
                    self.group,
                    human::plural(there.unsigned_abs(), "record")
                ));
            }
        }
        let mut assignments = Vec::new();
        let mut positions = BTreeMap::new();
        for (partition, (bounds, found)) in known {
            let begin = self.begin.resolve(bounds, &found);
            let position = if let Some(at) = committed.get(&partition) {
                self.resume_at(partition, *at, bounds, begin).await?
            } else {
                if let Some(asked) = self.begin.outside(begin) {
                    output::warn(format_args!(
                        "partition {partition} has {bounds}, not {asked}: reading from {begin}"
                    ));
                }
                Checkpoint::without_epoch(begin)
            };
            positions.insert(partition, position);
            let from = position.offset;
            assignments.push(Assignment {
                partition,
                from,
                to: self.ends.as_ref().map(|ends| {
                    let end = ends.get(&partition).copied().unwrap_or(bounds.end);
                    end.max(from)
                }),
            });
        }
        if self.writer.is_terminal() {
            output::note(self.announcement(partitions));
        }
        // Without partitions, the only event to wait for is the next rebalance.
        let waits = assignments.is_empty() && self.ends.is_none();
        let epochs = positions.iter();
        let epochs = epochs.filter_map(|(partition, at)| Some((*partition, at.leader_epoch?)));
        let open =
            || Consumer::open_rewinding(self.client, self.topic, &assignments, &epochs.collect());
        let consumer = (!waits).then(open);
        Ok(Turn {
            consumer,
            positions,
            committed,
            last_commit: clock::now(),
            wrote: false,
            assigned: partitions.to_vec(),
            complete_at: (!gaps.is_empty()).then(|| clock::now() + GAPS_EVERY),
        })
    }

    /// Where to continue after the committed offset. `begin` is the start position of a partition without one.
    async fn resume_at(
        &self,
        partition: i32,
        committed: Checkpoint,
        bounds: Bounds,
        begin: i64,
    ) -> Result<Checkpoint, ClientError> {
        let offset = committed.offset;
        if offset < bounds.start {
            output::warn(format_args!(
                "the group stopped at offset {offset} of partition {partition}, which is deleted: reading from {}",
                bounds.start
            ));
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
        let from = loss.filter(|loss| *loss < offset).unwrap_or(begin);
        output::warn(format_args!(
            "the group stopped at offset {offset} of partition {partition}, which has {bounds}: reading from {from}"
        ));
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
            let dirty = !turn.uncommitted().is_empty();
            let complete_at = turn.complete_at;
            let until_complete =
                complete_at.map_or(GAPS_EVERY, |at| at.saturating_duration_since(clock::now()));
            let backlog = turn.consumer.as_ref().map(Consumer::backlog);
            let timed_out = backlog.unwrap_or_default().idle(until_timeout);
            tokio::select! {
                asked = stop.wait() => return asked.map(|()| Stop::Finished),
                ended = heartbeats.ended() => {
                    ended?;
                    return Ok(Stop::Rebalance);
                }
                () = clock::pause(until_commit), if dirty => {
                    match turn.commit(member).await {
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
                idle = timed_out, if self.timeout.is_some() => return Ok(idle.map(|()| Stop::Finished)?),
                delivery = turn.next() => {
                    last_delivery = clock::now();
                    let delivery = match delivery {
                        None => return Ok(Stop::Finished),
                        Some(Err(error)) if is_gone(&error) => {
                            if self.skip_deleted(member, turn, error).await? {
                                continue;
                            }
                            return Ok(Stop::Rebalance);
                        }
                        Some(delivery) => delivery?,
                    };
                    // A closed pipe ends the write, and only the write knows how many bytes were written.
                    let mut printing = pin!(self.print(&delivery, turn));
                    let printed = tokio::select! {
                        biased;
                        printed = &mut printing => printed?,
                        () = stop.signal() => tokio::select! {
                            biased;
                            printed = &mut printing => printed.map(|_| Printed::Enough)?,
                            () = clock::pause(LAST_WRITE_WAIT) => Printed::Enough,
                        },
                    };
                    if printed == Printed::Enough {
                        return Ok(Stop::Finished);
                    }
                }
            }
        }
    }

    /// Continues after records that were deleted before they were read. Returns false if the group has started a
    /// new generation.
    async fn skip_deleted(
        &self,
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
    async fn begin_again(&self, member: &Member, turn: &mut Turn) -> Result<bool, Failure> {
        match turn.commit(member).await {
            Ok(()) => {}
            Err(error) if is_stale(&error) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        let partitions = turn.assigned.clone();
        *turn = self.begin(member, &partitions).await?;
        Ok(true)
    }

    /// Prints the requested records of `delivery`. Positions advance with the written output.
    async fn print(&mut self, delivery: &Delivery, turn: &mut Turn) -> Result<Printed, Failure> {
        let mut records = self.renderer.decoding.records(delivery);
        loop {
            let filled = self.renderer.fill(delivery.partition, &mut records);
            if !self.renderer.buffer.is_empty() {
                self.writer.write(&mut self.renderer.buffer).await?;
                turn.wrote_up_to(delivery, self.renderer.next);
            }
            match filled? {
                Filled::Full => {}
                Filled::Done => {
                    turn.wrote_up_to(delivery, delivery.next);
                    return Ok(Printed::More);
                }
                Filled::Enough => return Ok(Printed::Enough),
            }
        }
    }

    /// The last commit before the partitions are revoked.
    async fn give_back(&self, member: &Member, turn: &mut Turn) -> Result<(), Failure> {
        let left = turn.uncommitted();
        match turn.commit(member).await {
            Ok(()) => Ok(()),
            Err(error) if is_stale(&error) => {
                if turn.wrote {
                    let places = left.keys().map(|partition| {
                        let from = turn.committed.get(partition);
                        let from =
                            from.map_or_else(|| String::from("-"), |at| at.offset.to_string());
                        format!("{partition} from offset {from}")
                    });
                    output::warn(format_args!(
                        "group `{}` rebalanced before the last commit: records of these partitions may be read again: \
                         {}",
                        self.group,
                        places.collect::<Vec<_>>().join(", ")
                    ));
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Printed {
    More,
    Enough,
}

/// The partitions of one generation, and the position in each.
struct Turn {
    /// `None`: no partitions, and no end to wait for.
    consumer: Option<Consumer>,
    /// The next offset to read: all records before it were written to the output.
    positions: BTreeMap<i32, Checkpoint>,
    /// The committed offsets.
    committed: BTreeMap<i32, Checkpoint>,
    last_commit: Instant,
    /// Records were written since the last commit.
    wrote: bool,
    /// All partitions that are assigned to this member.
    assigned: Vec<i32>,
    /// When to retry partitions without a leader; `None`: all partitions are being read.
    complete_at: Option<Instant>,
}

impl Turn {
    async fn next(&mut self) -> Option<Result<Delivery, ClientError>> {
        match &mut self.consumer {
            Some(consumer) => consumer.next().await,
            None => std::future::pending().await,
        }
    }

    fn wrote_up_to(&mut self, delivery: &Delivery, offset: i64) {
        let position = Checkpoint {
            offset,
            leader_epoch: delivery.leader_epoch,
        };
        self.positions.insert(delivery.partition, position);
        self.wrote = true;
    }

    /// Offsets to commit. The start position of a partition is committed too, so that the group continues there
    /// even if no record arrived.
    fn uncommitted(&self) -> BTreeMap<i32, Checkpoint> {
        let changed = |(partition, position): &(&i32, &Checkpoint)| {
            self.committed.get(partition) != Some(*position)
        };
        let changed = self.positions.iter().filter(changed);
        changed
            .map(|(partition, position)| (*partition, *position))
            .collect()
    }

    async fn commit(&mut self, member: &Member) -> Result<(), ClientError> {
        let offsets = self.uncommitted();
        if !offsets.is_empty() {
            member.commit(&offsets).await?;
            self.committed.extend(offsets);
            self.wrote = false;
        }
        self.last_commit = clock::now();
        Ok(())
    }
}

/// Standard output, written by another thread: a slow reader must not delay heartbeats.
struct Writer {
    /// `None` during a write, and after a cancelled one.
    out: Option<Out>,
    terminal: bool,
}

impl Writer {
    fn stdout() -> Self {
        let out = Out::stdout();
        Self {
            terminal: out.is_terminal(),
            out: Some(out),
        }
    }

    fn is_terminal(&self) -> bool {
        self.terminal
    }

    /// Writes all of `buffer` and clears it. After this was cancelled, nothing may be written.
    async fn write(&mut self, buffer: &mut Vec<u8>) -> Result<(), Failure> {
        let mut out = self
            .out
            .take()
            .expect("there is no write after a cancelled one");
        let mut piece = std::mem::take(buffer);
        let writing = tokio::task::spawn_blocking(move || {
            let written = out.bytes(&piece).and_then(|()| out.flush());
            piece.clear();
            (out, piece, written)
        });
        let (out, piece, written) = writing.await.expect("a write does not panic");
        self.out = Some(out);
        *buffer = piece;
        written
    }
}
