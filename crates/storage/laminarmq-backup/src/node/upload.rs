//! Copies logs of this node to the store.
//!
//! Only a base may have compacted entries, all from one state of one replica. Otherwise the backup could have an old value without the
//! tombstone that has deleted it.

use super::agent::{Agent, wait_for};
use super::host::until;
use super::messages::{Method, Order, Upload, Uploaded};
use super::objects::Objects;
use crate::error::BackupError;
use crate::format::catalog::{Base, LogChange, LogHead, Tail};
use crate::format::entries::BlockBuilder;
use laminarmq::Record;
use laminarmq_core::shard::backup::{Export, Rewrites};
use laminarmq_kafka::batch::BatchHeader;
use laminarmq_replica::{EntryKind, LogIndex, LogStart, Offset, Term};
use std::convert::Infallible;
use std::time::Duration;

/// It takes milliseconds between its waits, so it needs a thread of its own.
pub async fn run_uploads(agent: &Agent) -> Infallible {
    loop {
        wait_for(&agent.work, |it| it.upload.is_some() && it.result.is_none()).await;
        let Some(upload) = agent.work.borrow().upload.clone() else {
            continue;
        };
        let replaced = wait_for(&agent.work, |it| it.round != upload.round);
        let result = until(replaced, run(agent, &upload)).await;
        agent.work.send_modify(|work| {
            if work.round == upload.round {
                work.result = result.map(|it| it.map_err(explain));
            }
        });
    }
}

fn explain(error: BackupError) -> String {
    match error {
        // An upload reads only the label.
        BackupError::Missing(_) => "it does not see what the other nodes store; all need the same bucket, or a shared directory".to_owned(),
        other => other.to_string(),
    }
}

async fn run(agent: &Agent, upload: &Upload) -> Result<Uploaded, BackupError> {
    let history = agent.bucket.history(upload.history);
    history.read(&history.id.label(), 0).await?;
    let mut uploader = Uploader {
        agent,
        upload,
        objects: Objects::new(agent, &history, upload.point),
        deadline: agent.host.now().mono + agent.config.upload_time,
    };
    let mut uploaded = Uploaded::default();
    for order in &upload.orders {
        match uploader.fulfil(order).await {
            Ok(change) => drop(uploaded.logs.insert(order.group, change)),
            Err(CopyError::Store(error)) => return Err(error),
            Err(error) => drop(
                uploaded
                    .failure
                    .get_or_insert((order.group, error.to_string())),
            ),
        }
    }
    uploaded.packs = uploader.objects.finish().await?;
    Ok(uploaded)
}

#[derive(Debug, thiserror::Error)]
enum CopyError {
    #[error(transparent)]
    Store(#[from] BackupError),
    #[error("{0}")]
    Unreadable(String),
    #[error("it was compacted during its upload")]
    Compacted,
    #[error("it has other entries than the backup")]
    Diverged,
    #[error("it has too many new entries for a pack")]
    Outgrown,
}

/// One way to fulfil an order.
#[derive(Clone, Copy)]
enum Attempt {
    /// Adds to the tail if there is one, and otherwise to the runs.
    Append(LogHead),
    /// Adds to the tail, unless there is more than one block.
    AppendLittle(LogHead),
    Rewrite(LogHead, LogIndex),
    /// Replaces a backup that cannot be continued, so even a part of it is progress.
    FirstBase,
    WholeBase,
}

/// An attempt in progress.
struct LogCopy<'a> {
    order: &'a Order,
    attempt: Attempt,
    change: LogChange,
    block: BlockBuilder,
    /// Whether it may end early, and be continued for the next point.
    is_divisible: bool,
    /// As of its first read.
    rewrites: Option<Rewrites>,
}

struct Uploader<'a> {
    agent: &'a Agent,
    upload: &'a Upload,
    objects: Objects<'a>,
    deadline: Duration,
}

impl Attempt {
    fn first(order: &Order) -> Self {
        match (order.known, order.method, order.rewrite_from) {
            (None, ..) => Self::FirstBase,
            (Some(_), Method::Base, _) => Self::WholeBase,
            (Some(known), Method::Rewrite, Some(from)) => Self::Rewrite(known, from),
            (Some(known), Method::Append, Some(_)) => Self::AppendLittle(known),
            (Some(known), _, None) => Self::Append(known),
        }
    }

    /// No attempt comes twice.
    fn after(self, error: &CopyError, order: &Order) -> Option<Self> {
        let began_with_base = order.method == Method::Base;
        match (self, error) {
            (_, CopyError::Store(_)) | (Self::FirstBase, _) => None,
            (Self::WholeBase, _) => order.known.filter(|_| began_with_base).map(Self::Append),
            (_, CopyError::Diverged) => Some(Self::FirstBase),
            (_, CopyError::Compacted) => (!began_with_base).then_some(Self::WholeBase),
            (Self::AppendLittle(known), CopyError::Outgrown) => {
                Some(Self::Rewrite(known, order.rewrite_from?))
            }
            (Self::Rewrite(known, _), _) => Some(Self::Append(known)),
            (Self::Append(_) | Self::AppendLittle(_), _) => None,
        }
    }

    /// What it continues.
    fn known(self) -> Option<LogHead> {
        match self {
            Self::Append(known) | Self::AppendLittle(known) | Self::Rewrite(known, _) => {
                Some(known)
            }
            Self::FirstBase | Self::WholeBase => None,
        }
    }
}

impl Uploader<'_> {
    async fn fulfil(&mut self, order: &Order) -> Result<LogChange, CopyError> {
        let mut attempt = Attempt::first(order);
        loop {
            let error = match self.copy(order, attempt).await {
                Ok(change) => return Ok(change),
                Err(error) => error,
            };
            self.objects.withdraw(order.group);
            attempt = attempt.after(&error, order).ok_or(error)?;
        }
    }

    async fn copy(&mut self, order: &Order, attempt: Attempt) -> Result<LogChange, CopyError> {
        let mut copy = self.begin(order, attempt);
        copy.block.reuse(self.objects.take_buffer());
        while copy.block.next() < order.bounds.end.index {
            let (mut prev_term, records) = copy.read(self.agent).await?;
            for record in with_all_fillers(copy.block.next(), records) {
                let position = LogStart {
                    index: LogIndex(record.index),
                    prev_term,
                    offset: Offset(record.key),
                };
                copy.check(&record, position)?;
                while !copy.block.add(&record) {
                    if matches!(attempt, Attempt::AppendLittle(_)) {
                        return Err(CopyError::Outgrown);
                    }
                    self.store_block(&mut copy).await?;
                    copy.block.reuse(self.objects.take_buffer());
                    if copy.may_end_at(position) && self.agent.host.now().mono >= self.deadline {
                        copy.change.head.end = position;
                        return Ok(copy.change);
                    }
                }
                prev_term = Term(record.term);
            }
        }
        if copy.block.bytes() > 0 {
            let is_little = copy.change.runs.is_empty()
                && copy.block.bytes() < self.agent.config.run_bytes_min();
            // The other attempts are to free old packs.
            let may_begin_tail = matches!(attempt, Attempt::Append(_) | Attempt::FirstBase);
            if is_little && may_begin_tail {
                let empty = Tail {
                    point: self.upload.point,
                    time_ms: self.upload.time_ms,
                    bytes: 0,
                };
                copy.change.head.tail.get_or_insert(empty);
            }
            self.store_block(&mut copy).await?;
        }
        Ok(copy.change)
    }

    fn begin<'a>(&self, order: &'a Order, attempt: Attempt) -> LogCopy<'a> {
        let bounds = &order.bounds;
        let (from, tail) = match attempt {
            Attempt::Append(known) | Attempt::AppendLittle(known) => (known.end.index, known.tail),
            Attempt::Rewrite(_, from) if from > bounds.start.index => (from, None),
            Attempt::Rewrite(..) | Attempt::FirstBase | Attempt::WholeBase => (LogIndex(0), None),
        };
        let new_base = Base {
            point: self.upload.point,
            time_ms: self.upload.time_ms,
            compacted_end: bounds.compacted_end,
        };
        let head = LogHead {
            start: bounds.start,
            end: bounds.end,
            base: attempt.known().map_or(new_base, |it| it.base),
            tail,
        };
        LogCopy {
            order,
            attempt,
            change: LogChange {
                head,
                from,
                runs: Vec::new(),
            },
            block: BlockBuilder::new(from.max(bounds.start.index), self.agent.config.block_bytes),
            is_divisible: order.is_divisible && !matches!(attempt, Attempt::WholeBase),
            rewrites: None,
        }
    }

    async fn store_block(&mut self, copy: &mut LogCopy<'_>) -> Result<(), BackupError> {
        let (span, block) = copy.block.take();
        let Some(tail) = &mut copy.change.head.tail else {
            copy.change
                .runs
                .push(self.objects.add_run(span, block).await?);
            return Ok(());
        };
        tail.bytes += block.len() as u64;
        self.objects
            .add_to_pack(copy.order.group, span, &block)
            .await
    }
}

impl LogCopy<'_> {
    /// Returns the next entries, and the term before them.
    async fn read(&mut self, agent: &Agent) -> Result<(Term, Vec<Record>), CopyError> {
        let end = self.order.bounds.end.index;
        let is_for_base = self.attempt.known().is_none();
        let export = Export {
            group: self.order.group,
            entries: self.block.next()..end,
            is_for_base,
        };
        let read = agent
            .host
            .export(export)
            .await
            .map_err(CopyError::Unreadable)?;
        assert!(!read.entries.is_empty(), "a read has at least one entry");
        if is_for_base
            && (*self.rewrites.get_or_insert(read.rewrites) != read.rewrites
                || read.rewrites.end > end)
        {
            return Err(CopyError::Compacted);
        }
        Ok((read.prev_term, read.entries))
    }

    fn check(&mut self, record: &Record, position: LogStart) -> Result<(), CopyError> {
        match self.attempt.known() {
            Some(_) if is_compacted(record) => Err(CopyError::Compacted),
            Some(known) if known.end.index == position.index && known.end != position => {
                Err(CopyError::Diverged)
            }
            Some(_) => Ok(()),
            None => {
                self.is_divisible &= !is_compacted(record);
                Ok(())
            }
        }
    }

    fn may_end_at(&self, position: LogStart) -> bool {
        let has_advanced = self
            .attempt
            .known()
            .is_none_or(|it| position.index > it.end.index);
        self.is_divisible
            && has_advanced
            && !self.block.is_within_entry()
            && position.index >= self.order.bounds.compacted_end
    }
}

/// A read of a sparse segment returns only the last of consecutive fillers.
fn with_all_fillers(mut next: LogIndex, records: Vec<Record>) -> impl Iterator<Item = Record> {
    records.into_iter().flat_map(move |record| {
        let is_filler = record.kind == EntryKind::Filler.as_u8();
        let first = if is_filler { next.get() } else { record.index };
        next = LogIndex(record.index + 1);
        (first..next.get()).map(move |index| Record {
            index,
            ..record.clone()
        })
    })
}

/// Judges by the content, because a replica may have got the entry from another one that had compacted it.
fn is_compacted(record: &Record) -> bool {
    let lacks_records = |header: BatchHeader| header.record_count <= header.last_offset_delta;
    record.kind == EntryKind::Filler.as_u8()
        || (EntryKind::stored_has_offsets(record.kind)
            && BatchHeader::parse(&record.value).is_ok_and(lacks_records))
}
