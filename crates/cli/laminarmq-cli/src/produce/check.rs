//! Reads an input once without writing, so that one with invalid lines is rejected as a whole: records cannot be taken
//! back. A pipe is not read ahead, unless it may have only one job.

use std::time::Duration;

use laminarmq_client::{Refused, Summary, clock};
use laminarmq_input::chunk::Chunk;
use laminarmq_text::failure::Failure;
use laminarmq_text::input::Input;
use laminarmq_text::output::progress::{Progress, Unit};
use tokio::time::timeout;

use super::outcome::{End, Outcome};
use super::reading::Reading;
use super::writer::Writer;
use super::{IdSource, OnError, ProduceArgs};
use crate::interrupt::Interrupt;

/// The check ends after this many invalid lines: the file probably has another format.
const INVALID_MAX: usize = 100;

/// How long the only job of a pipe waits for a second one. After that it is sent, because the pipe may stay open.
const SECOND_JOB_WAIT: Duration = Duration::from_secs(1);

/// What the check has found so far.
pub(super) struct Check<'a> {
    args: &'a ProduceArgs,
    refused: Vec<Refused>,
    records: u64,
    /// The highest partition that a record names, and its line.
    highest_partition: Option<(usize, u64)>,
    /// The oldest timestamp that a record has, and its line.
    oldest: Option<(i64, u64)>,
}

impl<'a> Check<'a> {
    pub(super) fn new(args: &'a ProduceArgs) -> Self {
        Self {
            args,
            refused: Vec::new(),
            records: 0,
            highest_partition: None,
            oldest: None,
        }
    }

    /// Checks `first`, which was read earlier, and the rest of `input`, as far as that is possible and useful. Both then
    /// have all records again. An error is the end of the import.
    pub(super) async fn run(
        &mut self,
        input: &mut Input,
        first: &mut Option<Chunk>,
        reading: &mut Reading,
        interrupt: &mut Interrupt,
    ) -> Result<(), End> {
        let is_repeatable = input.is_repeatable() || self.args.value.is_some();
        let can_fail = reading.can_reject() || input.is_compressed() || self.args.job_id.is_some();
        let is_useful = is_repeatable && can_fail && self.args.on_error == OnError::Stop;
        // Of a pipe only the job is kept, so the lines that are skipped could not be reported.
        let loses_no_line =
            is_repeatable || self.args.on_error == OnError::Stop || !reading.can_reject();
        let needs_one_job = self.has_fixed_id() && loses_no_line;
        if !is_useful && !needs_one_job {
            return Ok(());
        }
        let progress = match input.length() {
            Some(length) => Progress::new("checking", Unit::Bytes, length),
            None => Progress::hidden(),
        };
        let checking = async {
            if is_repeatable {
                self.read_file(input, first.take(), reading, &progress)
                    .await
            } else {
                *first = self.read_only_job(input, reading).await?;
                Ok(())
            }
        };
        let checked = tokio::select! {
            () = interrupt.wait() => Err(End::Unreadable(Failure::failed("interrupted"))),
            checked = checking => checked,
        };
        progress.finish();
        checked?;
        if !self.refused.is_empty() {
            return Err(End::Invalid {
                is_complete: is_repeatable,
            });
        }
        if is_repeatable {
            let checked = std::mem::replace(input, Input::empty());
            checked.rewind().map_err(End::Unreadable)?;
            *input = self.args.open_input(reading).map_err(End::Unreadable)?;
        }
        Ok(())
    }

    fn has_fixed_id(&self) -> bool {
        matches!(self.args.job_id, Some(IdSource::Fixed(_)))
    }

    async fn read_file(
        &mut self,
        input: &mut Input,
        first: Option<Chunk>,
        reading: &mut Reading,
        progress: &Progress,
    ) -> Result<(), End> {
        if let Some(chunk) = first {
            self.parse(&chunk, reading)?;
        }
        while let Some(chunk) = input.next().await.map_err(End::Unreadable)? {
            progress.set(chunk.position);
            self.parse(&chunk, reading)?;
        }
        Ok(())
    }

    /// Returns the chunk with the job, or one that is invalid before it. The other chunks have nothing to write or report.
    async fn read_only_job(
        &mut self,
        input: &mut Input,
        reading: &mut Reading,
    ) -> Result<Option<Chunk>, End> {
        let held = loop {
            let Some(chunk) = input.next().await.map_err(End::Unreadable)? else {
                return Ok(None);
            };
            self.parse(&chunk, reading)?;
            if self.records > 0 || !self.refused.is_empty() {
                break chunk;
            }
        };
        let progress = Progress::hidden();
        let rest = self.read_file(input, None, reading, &progress);
        timeout(SECOND_JOB_WAIT, rest).await.unwrap_or(Ok(()))?;
        Ok(Some(held))
    }

    fn parse(&mut self, chunk: &Chunk, reading: &mut Reading) -> Result<(), End> {
        for (tag, line) in (chunk.first..).zip(&chunk.lines) {
            let error = match reading.parse(chunk, tag, line) {
                Ok(None) => None,
                Ok(Some(_)) if self.records > 0 && self.has_fixed_id() => {
                    return Err(End::Unreadable(second_job(tag)));
                }
                Ok(Some(parsed)) => {
                    self.records += 1;
                    let named = parsed.partition.map(|partition| (partition, tag));
                    self.highest_partition = self.highest_partition.max(named);
                    let dated = parsed.timestamp.filter(|ms| *ms >= 0).map(|ms| (ms, tag));
                    self.oldest = self.oldest.into_iter().chain(dated).min();
                    let value = parsed.value.as_deref().unwrap_or_default();
                    self.args
                        .job_id
                        .as_ref()
                        .and_then(|ids| ids.id_of(value, 0).err())
                }
                Err(error) => Some(error),
            };
            let error = error.filter(|_| self.args.on_error == OnError::Stop);
            self.refused
                .extend(error.map(|error| Refused { tag, error }));
            if self.refused.len() == INVALID_MAX {
                return Err(End::Invalid { is_complete: false });
            }
        }
        Ok(())
    }

    /// The number of partitions is known only once the topic exists.
    pub(super) async fn compare_partitions(&mut self, writer: &mut Writer<'_>) -> Result<(), End> {
        let named = self
            .highest_partition
            .filter(|_| self.args.partition.is_none());
        let Some((partition, tag)) = named else {
            return Ok(());
        };
        let providing = writer.partitions.provide(&mut writer.producer, partition);
        let Err(error) = providing.await else {
            return Ok(());
        };
        self.refused.push(Refused { tag, error });
        Err(End::Invalid { is_complete: false })
    }

    /// The retention is known only once the topic exists.
    pub(super) async fn compare_ages(&mut self, writer: &mut Writer<'_>) -> Result<(), End> {
        if let Some((timestamp, tag)) = self.oldest
            && self.args.on_error == OnError::Stop
            && let Some(error) = writer.check_age(timestamp, clock::wall_ms()).await
        {
            self.refused.push(Refused { tag, error });
            return Err(End::Invalid { is_complete: false });
        }
        Ok(())
    }

    /// The outcome of an import that the check has ended.
    pub(super) fn into_outcome(self, end: End) -> Outcome {
        Outcome {
            end,
            next_line: self.args.from_line,
            summary: Summary {
                refused_count: self.refused.len() as u64,
                refused: self.refused,
                ..Summary::default()
            },
        }
    }
}

fn second_job(line: u64) -> Failure {
    Failure::failed(format_args!(
        "line {line} is a second job, and several jobs cannot have one id"
    ))
    .hint("--input whole sends all lines as one job, and --id .FIELD takes an id from each")
}
