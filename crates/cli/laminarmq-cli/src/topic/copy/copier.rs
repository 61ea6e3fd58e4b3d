//! Reads the records of a topic, and passes them to a transfer.

use std::collections::BTreeMap;

use laminarmq_client::{
    Assignment, CheckedConsumer, Client, ClientError, Delivery, Stopped, copied, record_digest,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::Progress;

use crate::interrupt::Interrupt;
use crate::transfer::schemas::{SourceSchemas, TargetSchemas};
use crate::transfer::{Item, Losses, Now, Transfer};

/// The reason why a copy ended.
pub(super) enum End {
    /// The end of the source topic.
    Source,
    Interrupted,
    /// Reading failed.
    Unread(ClientError),
    /// Writing failed; the outcome has the reason.
    Unwritten,
    /// The next record would not arrive as it is, or something is missing before it.
    Doubtful(Failure),
}

/// A copy in progress.
pub(super) struct Copier<'a> {
    /// The source.
    pub(super) topic: &'a str,
    pub(super) transfer: Transfer,
    pub(super) losses: Losses,
    pub(super) source_schemas: SourceSchemas,
    pub(super) target_schemas: TargetSchemas<'a>,
    /// Number of records that were read.
    pub(super) records: u64,
}

impl Copier<'_> {
    pub(super) async fn copy_all(
        &mut self,
        source: &Client,
        assignments: &[Assignment],
        interrupt: &mut Interrupt,
        progress: &Progress,
    ) -> End {
        let checked = tokio::select! {
            () = interrupt.wait() => Err(End::Interrupted),
            checked = self.check_ages(source, assignments) => checked,
        };
        if let Err(end) = checked {
            return end;
        }
        let landmarks = self.transfer.landmarks();
        let opened = tokio::select! {
            () = interrupt.wait() => return End::Interrupted,
            opened = CheckedConsumer::open(source, self.topic, assignments, &landmarks) => opened,
        };
        let mut consumer = match opened {
            Ok(consumer) => consumer,
            Err(error) => return End::Unread(error),
        };
        // Positions of earlier versions get their landmarks even if there are no new records.
        for &Assignment { partition, .. } in assignments {
            self.transfer
                .set_landmark(partition, consumer.landmark(partition));
        }
        loop {
            let delivery = tokio::select! {
                biased;
                () = interrupt.wait() => return End::Interrupted,
                delivery = consumer.next() => delivery,
            };
            let delivery = match delivery {
                None => return self.end_of_source(assignments),
                Some(Err(error)) => return End::Unread(error),
                Some(Ok(delivery)) => delivery,
            };
            if let Err(end) = self.write(&delivery).await {
                return end;
            }
            let landmark = consumer.landmark(delivery.partition);
            self.transfer.set_landmark(delivery.partition, landmark);
            progress.set(self.records);
        }
    }

    /// Stops the copy before its first write if a partition begins with a record that is too old for the target. An old record after a
    /// newer one is found when its turn comes.
    async fn check_ages(&mut self, source: &Client, assignments: &[Assignment]) -> Result<(), End> {
        let now = Now::read();
        // The next records of a killed run are in the target already.
        let oldest_ms = self.transfer.oldest_ms(now);
        let Some(oldest_ms) = oldest_ms.filter(|_| !self.transfer.is_behind()) else {
            return Ok(());
        };
        let partitions = Vec::from_iter(assignments.iter().map(|assignment| assignment.partition));
        let retained = source.offsets_at(self.topic, &partitions, oldest_ms).await;
        let retained = retained.map_err(End::Unread)?;
        // These ranges may have only markers, aborted records and gaps.
        let older = Vec::from_iter(assignments.iter().filter_map(|assignment| {
            let first_retained = retained.get(&assignment.partition).copied().flatten();
            let to = first_retained.into_iter().chain(assignment.to).min();
            (to > Some(assignment.from)).then_some(Assignment { to, ..*assignment })
        }));
        if older.is_empty() {
            return Ok(());
        }
        let opened = CheckedConsumer::open(source, self.topic, &older, &BTreeMap::new()).await;
        let mut consumer = opened.map_err(End::Unread)?;
        while let Some(delivery) = consumer.next().await {
            for record in delivery.map_err(End::Unread)?.records_with_codec() {
                let (record, _) = record.map_err(End::Unread)?;
                let checked = self.transfer.check_age(record.timestamp, now);
                checked.map_err(|Stopped| End::Unwritten)?;
            }
        }
        Ok(())
    }

    /// The source must have had all records that a killed run has written.
    fn end_of_source(&self, assignments: &[Assignment]) -> End {
        match assignments
            .iter()
            .find(|it| self.transfer.written(it.partition) > 0)
        {
            Some(short) => self.other_history(short.partition, short.to.unwrap_or(short.from)),
            None => End::Source,
        }
    }

    fn other_history(&self, partition: i32, offset: i64) -> End {
        End::Unread(ClientError::OtherHistory {
            topic: self.topic.to_owned(),
            partition,
            offset,
        })
    }

    async fn write(&mut self, delivery: &Delivery) -> Result<(), End> {
        let now = Now::read();
        self.losses.check(delivery).map_err(End::Doubtful)?;
        for record in delivery.records_with_codec() {
            let (record, codec) = record.map_err(End::Unread)?;
            let expected = self.transfer.expected_digest(delivery.partition);
            if expected.is_some_and(|digest| digest != record_digest(&record)) {
                return Err(self.other_history(delivery.partition, record.offset));
            }
            self.losses.check_headers(&record).map_err(End::Doubtful)?;
            self.records += 1;
            let names = copied::header_names(&record);
            let headers = copied::headers(&record, &names);
            let item = Item {
                record: copied::record(&record, &headers),
                codec,
                partition: delivery.partition,
                next: record.offset + 1,
                tag: self.records,
            };
            let needed = self.source_schemas.of_record(&item.record);
            let needed = needed.map_err(End::Doubtful)?;
            if !needed.is_empty() || self.target_schemas.must_check(&item.record) {
                // Boxed, so that the future of all other records stays small.
                let providing = self.target_schemas.provide(&needed, &item.record);
                Box::pin(providing).await.map_err(End::Doubtful)?;
            }
            let pushed = self.transfer.push(&item, now).await;
            pushed.map_err(|Stopped| End::Unwritten)?;
        }
        // Markers and aborted records at the end would look like a gap once the source deletes them.
        self.transfer.skip_to(delivery.partition, delivery.next);
        Ok(())
    }
}
