//! The result of an import, and the line to continue with after it stopped.

use laminarmq_client::{Acks, ClientError, Duplicates, Refused, Summary, Written};
use laminarmq_query::quoting::{shell_flag, shell_operand};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::{IdSource, OnError, ProduceArgs};

/// Maximum number of rejected lines in the error message; `--json` has more of them.
const NAMED_MAX: usize = 5;

/// The reason why an import ended.
#[derive(Debug)]
pub(super) enum End {
    /// The end of the input.
    Input,
    /// Ctrl-C or SIGTERM.
    Interrupted,
    /// A record was rejected, and `--on-error` is `stop`.
    Refused,
    /// Writing to a partition failed; the summary has the reason.
    Broken,
    /// Reading the input failed.
    Unreadable(Failure),
    /// The check before the import found invalid lines. `is_complete`: it has read all lines.
    Invalid { is_complete: bool },
}

/// The result of an import.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(super) end: End,
    /// The first line that was not processed.
    pub(super) next_line: u64,
    pub(super) summary: Summary,
}

impl Outcome {
    /// Prints the result. Returns an error if anything was not written. `is_file`: the input can be read again.
    pub(crate) fn report(self, args: &ProduceArgs, is_file: bool) -> Result<(), Failure> {
        let mut out = Out::stdout();
        if args.json.json {
            out.json(&self.json(args))?;
        } else if !args.quiet {
            let noun = args.destination.noun();
            out.line(describe(noun, &args.topic, args.acks, &self.summary))?;
        }
        out.flush()?;
        warn_of_removed_originals(args, self.summary.duplicates());
        self.failure(args, is_file).map_or(Ok(()), Err)
    }

    /// The result of the only record of the input, if that was acknowledged with an offset.
    pub(crate) fn only_record(&self) -> Option<&Written> {
        let summary = &self.summary;
        let is_complete = matches!(self.end, End::Input)
            && summary.refused_count == 0
            && summary.failures.is_empty();
        let written = summary.partitions.first()?;
        (is_complete && summary.records() == 1 && written.offsets.is_some()).then_some(written)
    }

    /// The first line that may not have been written, except rejected lines.
    fn resume_at(&self) -> u64 {
        let failures = self.summary.failures.iter();
        let unwritten = failures.filter_map(|failure| failure.tag).min();
        unwritten.map_or(self.next_line, |line| line.min(self.next_line))
    }

    fn json(&self, args: &ProduceArgs) -> Value {
        let summary = &self.summary;
        let partitions = summary.partitions.iter().map(|written| {
            json!({
                "partition": written.partition,
                "records": written.records - written.duplicates.count,
                "first_offset": written.offsets.map(|(first, _)| first),
                "last_offset": written.offsets.map(|(_, last)| last),
            })
        });
        let refused = summary.refused.iter().map(|refused| {
            json!({
                "line": refused.tag,
                "error": refused.error.to_string(),
            })
        });
        let duplicates = summary.duplicates();
        let mut json = json!({
            "topic": args.topic,
            "records": summary.records() - duplicates.count,
            "partitions": Value::Array(partitions.collect()),
            "refused_count": summary.refused_count,
            "refused": Value::Array(refused.collect()),
            "next_line": self.resume_at(),
        });
        if args.counts_duplicates || duplicates.count > 0 {
            json["duplicates"] = duplicates.count.into();
            json["duplicates_of_cancelled"] = duplicates.of_cancelled.into();
            json["duplicates_of_purged"] = duplicates.of_purged.into();
        }
        json
    }

    fn failure(self, args: &ProduceArgs, is_file: bool) -> Option<Failure> {
        let next = self.resume_at();
        let summary = &self.summary;
        let go_on = format!("continue with --from-line {next}");
        if let Some(unwritten) = summary.failures.first() {
            let what = format_args!("stopped at line {next}: {}", unwritten.error);
            // Partitions fail separately, so others may have written later lines.
            let taken = next.saturating_sub(args.from_line);
            let again = match summary.records().saturating_sub(taken) {
                0 => String::new(),
                again => format!(
                    ", which writes up to {} again",
                    human::plural(again, "record")
                ),
            };
            return Some(Failure::failed(what).hint(format_args!(
                "all lines before it are written{}; {go_on}{again}",
                except(summary)
            )));
        }
        let refused = || format!("{} rejected: {}", count_refused(summary), name(summary));
        let up_to = next - 1;
        let more_partitions = advise_partitions(summary);
        match self.end {
            End::Invalid { is_complete } => {
                let at_least = if is_complete { "" } else { "at least " };
                let remedy = more_partitions
                    .as_deref()
                    .unwrap_or("fix the file, or write the other lines with --on-error skip");
                let failure = Failure::failed(format_args!("{at_least}{}", refused()));
                Some(failure.hint(format_args!("nothing was written; {remedy}")))
            }
            End::Unreadable(failure) if next > args.from_line => Some(failure.also(format_args!(
                "all lines up to {up_to} are written{}; {go_on}",
                except(summary)
            ))),
            End::Unreadable(failure) => Some(failure.also("nothing was written")),
            End::Interrupted if is_file => {
                let what = format_args!("interrupted after line {up_to}");
                let except = except(summary);
                Some(Failure::failed(what).hint(format_args!(
                    "all lines up to it are written{except}; {go_on}"
                )))
            }
            End::Input | End::Interrupted if summary.refused_count == 0 => None,
            End::Input | End::Interrupted => {
                Some(Failure::failed(refused()).hint("all other lines are written"))
            }
            End::Refused | End::Broken => {
                let skip = match (more_partitions, args.on_error) {
                    (Some(advice), _) => format!("; {advice}"),
                    (None, OnError::Stop) => {
                        String::from("; --on-error skip continues after such lines")
                    }
                    (None, OnError::Skip) => String::new(),
                };
                Some(Failure::failed(refused()).hint(format_args!(
                    "all other lines up to {up_to} are written; {go_on}{skip}"
                )))
            }
        }
    }
}

/// No worker gets such a job, neither as the original nor as its duplicate. So `--quiet` does not hide it.
pub(crate) fn warn_of_removed_originals(args: &ProduceArgs, duplicates: Duplicates) {
    let queue = &args.topic;
    let cancel = format!("laminarmq queue cancel {queue} --free-id");
    let causes = [
        (duplicates.of_cancelled, "cancelled"),
        (duplicates.of_purged, "purged"),
    ];
    for (count, cause) in causes.into_iter().filter(|(count, _)| *count > 0) {
        let what = match count {
            1 => format!("1 job was not stored, because a {cause} job still has its id"),
            _ => format!("{count} jobs were not stored, because {cause} jobs still have their ids"),
        };
        let remedy = match &args.job_id {
            Some(IdSource::Fixed(id)) => format!("`{cancel} {}` frees it", shell_flag("--id", id)),
            _ if count > 1 && cause == "purged" => format!(
                "`laminarmq queue purge {queue} --free-ids` frees them, but also removes all jobs that were sent since, \
                 including those of this command"
            ),
            _ => format!("to free an id, add it to `{cancel} --id`"),
        };
        output::warn(Harmless::Decided, format_args!("{what}; {remedy}"));
    }
}

/// The remedy for records that are valid, except that the topic lacks their partitions.
fn advise_partitions(summary: &Summary) -> Option<String> {
    let lacking = summary
        .refused
        .iter()
        .filter_map(|refused| match &refused.error {
            ClientError::NoSuchPartition {
                topic, partition, ..
            } => Some((*partition, topic)),
            _ => None,
        });
    let (partition, topic) = lacking.max()?;
    Some(format!(
        "`laminarmq topic add-partitions -p {} {}` adds the partitions that the records name",
        i64::from(partition) + 1,
        shell_operand(topic)
    ))
}

fn except(summary: &Summary) -> String {
    match summary.refused_count {
        0 => String::new(),
        _ => format!(", except {}", name(summary)),
    }
}

fn count_refused(summary: &Summary) -> String {
    match summary.refused_count {
        1 => String::from("1 line was"),
        count => format!("{count} lines were"),
    }
}

/// `line 7: too large; line 9: too large; and 3 more`
fn name(summary: &Summary) -> String {
    let first = summary.refused.iter().take(NAMED_MAX);
    let mut names: Vec<_> = first
        .map(|Refused { tag, error }| format!("line {tag}: {error}"))
        .collect();
    let more = summary.refused_count - names.len() as u64;
    if more > 0 {
        names.push(format!("and {more} more"));
    }
    names.join("; ")
}

/// `wrote 3 records to `greetings`: partition 0 offsets 0 to 2`
fn describe(noun: &str, topic: &str, acks: Acks, summary: &Summary) -> String {
    let duplicates = summary.duplicates().count;
    let records = human::plural(summary.records() - duplicates, noun);
    let verb = if acks == Acks::None { "sent" } else { "wrote" };
    let mut text = format!("{verb} {records} to `{topic}`");
    match &summary.partitions[..] {
        // The offsets of duplicates have no records.
        _ if duplicates > 0 => {
            let duplicates = human::plural(duplicates, "duplicate");
            text.push_str(&format!(", and left out {duplicates}"));
        }
        [] => {}
        [only] => match only.offsets {
            Some((first, last)) if first == last => {
                text.push_str(&format!(": partition {} offset {first}", only.partition));
            }
            Some((first, last)) => {
                let partition = only.partition;
                text.push_str(&format!(
                    ": partition {partition} offsets {first} to {last}"
                ));
            }
            None => text.push_str(&format!(": partition {}", only.partition)),
        },
        many => {
            let count = human::plural(many.len() as u64, "partition");
            text.push_str(&format!(" in {count}"));
        }
    }
    if acks == Acks::None {
        text.push_str(" (acks=0: not acknowledged)");
    }
    text
}

#[cfg(test)]
#[path = "outcome_tests.rs"]
mod tests;
