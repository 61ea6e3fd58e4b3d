//! Finds the partitions that have a key. Clients hash keys differently, and compaction works within a partition, so a tombstone in
//! another partition would leave the value.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use laminarmq_client::{Assignment, Client, ClientError, Consumer, clock};

/// Maximum number of keys that are remembered, at about 30 bytes each.
const KEYS_MAX: usize = 30_000_000;
/// The input may be a pipe that stays open, so the records that have arrived are read after this time.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The keys that have a value, as far as the topic was read.
pub(super) struct KeyPlaces {
    client: Client,
    topic: String,
    /// Set if no other key is of interest.
    only_key: Option<Vec<u8>>,
    hasher: RandomState,
    /// The hash of a key, and a partition.
    places: BTreeSet<(u64, i32)>,
    /// For each partition, the offset up to which it was read.
    ends: BTreeMap<i32, i64>,
    read_at: Option<Instant>,
}

impl KeyPlaces {
    pub(super) fn new(client: &Client, topic: &str, only_key: Option<Vec<u8>>) -> Self {
        Self {
            client: client.clone(),
            topic: topic.to_owned(),
            only_key,
            hasher: RandomState::new(),
            places: BTreeSet::new(),
            ends: BTreeMap::new(),
            read_at: None,
        }
    }

    /// Those of the first `count` partitions in which `key` has had a value.
    pub(super) async fn find(
        &mut self,
        key: &[u8],
        count: usize,
    ) -> Result<Vec<usize>, ClientError> {
        if self
            .read_at
            .is_none_or(|read_at| clock::now() - read_at > AGE_MAX)
        {
            self.read(count).await?;
            self.read_at = Some(clock::now());
        }
        let hash = self.hasher.hash_one(key);
        let places = self.places.range((hash, 0)..=(hash, i32::MAX));
        Ok(places
            .filter_map(|(_, partition)| usize::try_from(*partition).ok())
            .collect())
    }

    async fn read(&mut self, count: usize) -> Result<(), ClientError> {
        let partitions = Vec::from_iter((0..).take(count));
        let bounds = self.client.bounds(&self.topic, &partitions).await?;
        let unread = bounds.iter().filter_map(|(&partition, &(start, end))| {
            let from = self
                .ends
                .get(&partition)
                .map_or(start, |read| start.max(*read));
            (from < end).then_some(Assignment {
                partition,
                from,
                to: Some(end),
            })
        });
        let unread = Vec::from_iter(unread);
        if unread.is_empty() {
            return Ok(());
        }
        let mut consumer = Consumer::open(&self.client, &self.topic, &unread);
        while let Some(delivery) = consumer.next().await {
            let delivery = delivery?;
            for record in delivery.records() {
                let record = record?;
                if let (Some(key), Some(_)) = (&record.key, &record.value) {
                    self.add(key, delivery.partition)?;
                }
            }
            self.ends.insert(delivery.partition, delivery.next);
        }
        Ok(())
    }

    fn add(&mut self, key: &[u8], partition: i32) -> Result<(), ClientError> {
        if self.places.len() >= KEYS_MAX {
            return Err(ClientError::NoRecord(format!(
                "the topic has more than {KEYS_MAX} keys"
            )));
        }
        if self.only_key.as_deref().is_none_or(|only| only == key) {
            self.places.insert((self.hasher.hash_one(key), partition));
        }
        Ok(())
    }
}
