//! Keeps the jobs of one key in one partition, although clients hash keys differently.
//!
//! Unless its config names a partitioner, a queue learns which ones explain all of its jobs. While only one kind of client has
//! sent jobs, a match may be chance, so a mismatch shows that this client has a partitioner of its own. Once a second kind has
//! sent jobs, or chance is ruled out, a mismatch is rejected.

use laminarmq_kafka::partitioner::Partitioner;
use std::collections::BTreeMap;
use std::fmt;

pub const QUEUE_PARTITIONER: &str = "queue.partitioner";
pub const QUEUE_PARTITIONER_LEARNED: &str = "queue.partitioner.learned";

/// Stands for all senders, in a queue whose older jobs no partitioner explains.
const UNKNOWN_SENDER: &str = "*";

/// The value of the config `queue.partitioner`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Partitioning {
    #[default]
    Auto,
    Fixed(Partitioner),
    /// No job is rejected for its partition.
    Any,
}

impl Partitioning {
    pub fn parse(text: &str) -> Option<Self> {
        let mut modes = [Self::Auto, Self::Any].into_iter();
        modes
            .find(|mode| mode.name().eq_ignore_ascii_case(text))
            .or_else(|| Partitioner::named(text).map(Self::Fixed))
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Fixed(partitioner) => partitioner.name(),
            Self::Any => "any",
        }
    }
}

/// What a queue knows about the partitioner of its senders. As text: `crc32,murmur2@librdkafka`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Knowledge {
    /// The partitioners that explain all jobs, the most likely one first. Empty if the sole sender has its own.
    pub candidates: Vec<Partitioner>,
    /// The name of the client software that has sent all jobs. `None`: the candidates bind every sender.
    pub sole_sender: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Misplaced {
    #[error("the key of the job belongs to another partition, because the queue has the partitioner {}; {}, or change the \
     config {QUEUE_PARTITIONER} while the queue is empty", .0.name(), advice(*.0))]
    Mismatch(Partitioner),
    #[error(
        "the queue has jobs from {0:?} with an unknown partitioner, so it cannot keep the keys of other clients in \
         their partitions; give all senders the same partitioner, and set the config {QUEUE_PARTITIONER} to its name or \
         to `any`"
    )]
    OtherSender(String),
}

fn advice(partitioner: Partitioner) -> &'static str {
    match partitioner {
        Partitioner::Murmur2 => {
            "name no partition, and set partitioner=murmur2_random in librdkafka"
        }
        Partitioner::Crc32 => {
            "name no partition, and set partitioner=consistent_random in librdkafka, or a partitioner.class that takes the \
             CRC-32 of the key modulo the partitions in Java"
        }
        _ => "name no partition, and set partitioner=fnv1a_random in librdkafka",
    }
}

impl Knowledge {
    /// `None`: the queue has learned nothing yet, or checks nothing.
    pub fn of(configs: &BTreeMap<String, String>) -> Option<Self> {
        match configs
            .get(QUEUE_PARTITIONER)
            .and_then(|name| Partitioning::parse(name))
            .unwrap_or_default()
        {
            Partitioning::Auto => Self::parse(configs.get(QUEUE_PARTITIONER_LEARNED)?),
            Partitioning::Fixed(partitioner) => Some(Self {
                candidates: vec![partitioner],
                sole_sender: None,
            }),
            Partitioning::Any => None,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(2, '@');
        let candidates = Vec::from_iter(parts.next()?.split(',').filter_map(Partitioner::named));
        let sole_sender = parts.next().map(str::to_owned);
        (!candidates.is_empty() || sole_sender.is_some()).then_some(Self {
            candidates,
            sole_sender,
        })
    }

    /// The knowledge before the first job of this sender. Its default comes first, because a few keys may fit several hashes.
    pub fn initial(sender: &str) -> Self {
        let likely = match sender {
            "sarama" => Partitioner::Fnv1a,
            _ if sender.contains("rdkafka") || sender.starts_with("confluent-kafka") => {
                Partitioner::Crc32
            }
            _ => Partitioner::Murmur2,
        };
        let mut candidates = Partitioner::ALL.to_vec();
        candidates.sort_by_key(|candidate| *candidate != likely);
        Self {
            candidates,
            sole_sender: Some(sender.to_owned()),
        }
    }

    /// The knowledge of a queue that had jobs before it began to learn, whose partitions the `matching` partitioners explain.
    /// `sole_sender` is the client that has probably sent them, if they are too few to rule out chance.
    pub fn of_stored_jobs(matching: Vec<Partitioner>, sole_sender: Option<&str>) -> Self {
        let sole_sender = matching
            .is_empty()
            .then_some(UNKNOWN_SENDER)
            .or(sole_sender);
        Self {
            candidates: matching,
            sole_sender: sole_sender.map(str::to_owned),
        }
    }

    /// The knowledge after a batch of `sender`, all of whose keys the `matching` partitioners have placed in its partition.
    pub fn after(&self, sender: &str, matching: &[Partitioner]) -> Result<Self, Misplaced> {
        let mut next = self.clone();
        next.candidates
            .retain(|candidate| matching.contains(candidate));
        next.sole_sender
            .take_if(|sole| sole != sender && sole != UNKNOWN_SENDER);
        if next.candidates.is_empty() && next.sole_sender.is_none() {
            Err(self.rejection())
        } else {
            Ok(next)
        }
    }

    pub fn rejection(&self) -> Misplaced {
        match self.candidates.first() {
            Some(partitioner) => Misplaced::Mismatch(*partitioner),
            None => Misplaced::OtherSender(self.sole_sender.clone().unwrap_or_default()),
        }
    }
}

impl fmt::Display for Knowledge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &Vec::from_iter(self.candidates.iter().map(|candidate| candidate.name())).join(","),
        )?;
        self.sole_sender
            .iter()
            .try_for_each(|sender| write!(f, "@{sender}"))
    }
}

/// The partitioner that our own senders follow, if a topic with these configs has one.
pub fn partitioner_in(configs: &BTreeMap<String, String>) -> Option<Partitioner> {
    Knowledge::of(configs)?.candidates.first().copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use Partitioner::{Crc32, Murmur2};

    fn learn(batches: &[(&str, &[Partitioner])]) -> Result<String, Misplaced> {
        let mut stored = Knowledge::initial(batches[0].0).to_string();
        for (sender, matching) in batches {
            stored = Knowledge::parse(&stored)
                .unwrap()
                .after(sender, matching)?
                .to_string();
        }
        Ok(stored)
    }

    #[test]
    fn only_a_sole_sender_may_have_its_own_partitioner() {
        let first = ("librdkafka", &[Murmur2, Crc32][..]);
        let custom = ("librdkafka", &[][..]);
        let other = ("java", &[Crc32][..]);
        assert_eq!(learn(&[first]).unwrap(), "crc32,murmur2@librdkafka");
        assert_eq!(learn(&[first, custom, first]).unwrap(), "@librdkafka");
        assert_eq!(learn(&[first, other]).unwrap(), "crc32");
        assert_eq!(
            learn(&[first, other, custom]),
            Err(Misplaced::Mismatch(Crc32))
        );
        assert_eq!(
            learn(&[first, custom, other]),
            Err(Misplaced::OtherSender("librdkafka".into()))
        );
    }
}
