//! Partitions that have lost records and have no other replica: keeps them offline, and opens them when an operator accepts the loss.
//!
//! Opening a log removes the signs of its loss: it creates the missing segment. So the replica is saved as being in doubt, until it has
//! skipped the lost offsets.

use super::error::DiscardLostError;
use super::local::{LocalPartitions, ToOpen};
use super::opener::OpenError;
use super::service::Controller;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::disk::data_dir::{MajorityLosses, RestoreEvidence, RestoreStep};
use laminarmq_metadata::{LostReplica, OnLoss, Topic};
use laminarmq_replica::{DoubtOutcome, GroupId, GroupState, Replica};
use laminarmq_shard::OnRecovered;
use laminarmq_types::ShardError;
use laminarmq_types::loss::Loss;
use laminarmq_types::topic_names::{SCHEMAS_TOPIC, TRANSACTIONS_TOPIC};
use std::collections::BTreeSet;
use std::sync::Arc;

impl LocalPartitions {
    /// Opens the replica of the metadata group, and saves it if that has lost entries.
    pub(super) async fn open_metadata(&self) -> Result<Replica<FileEnv>, OpenError> {
        let opened = self.opener.open_metadata();
        if let Err(OpenError::MetadataShort { state, .. }) = &opened {
            self.opener.dir().space().make_room(0);
            // The start fails in any case, and the flusher reports its own errors.
            let _ = self.flusher.save_closed(vec![(**state).clone()]).await;
        }
        opened
    }

    /// Registers the doubt of a replica that is opened with one, and returns what ends that and later doubts.
    pub(super) fn on_recovered(
        &self,
        group: GroupId,
        replica: &Replica<FileEnv>,
        on_loss: OnLoss,
    ) -> OnRecovered {
        let dir = self.opener.dir();
        let mut first_doubt = replica.is_in_doubt().then(|| dir.shutdown_state().doubt());
        let losses = Arc::clone(dir.majority_losses());
        let runtime = tokio::runtime::Handle::current();
        Box::new(move |outcome| {
            let is_expected = first_doubt.is_some() && on_loss != OnLoss::StayOffline;
            if outcome == DoubtOutcome::Unproven && !is_expected {
                runtime.spawn(record_majority_loss(group, Arc::clone(&losses)));
            }
            if let Some(doubt) = first_doubt.take() {
                doubt.mark_recovered();
            }
        })
    }

    /// Saves the losses that were found. That of a directory is not saved, so that it ends when the directory is put back.
    pub(super) async fn record_losses(&self, lost: &[LostReplica]) {
        let ends = lost.iter().filter(|lost| lost.loss == Loss::End);
        let states = ends.map(|lost| lost.state.clone()).collect();
        if let Err(error) = self.save_doubts(states).await {
            tracing::error!(%error, "cannot save that partitions have lost records, so the next start may not notice it; check the disk");
        }
    }

    async fn save_doubts(&self, mut states: Vec<GroupState>) -> Result<(), DiscardLostError> {
        if states.is_empty() {
            return Ok(());
        }
        for state in &mut states {
            state.in_doubt = true;
        }
        self.opener.dir().space().make_room(0);
        let saved = self.flusher.save_closed(states).await;
        Ok(saved.map_err(|_| ShardError::Closing)??)
    }
}

async fn record_majority_loss(group: GroupId, losses: Arc<MajorityLosses>) {
    tracing::error!(
        %group,
        "a majority of the replicas has lost files, so the partition may lack its latest records; \
         `laminarmq cluster health` names it"
    );
    losses.groups().insert(group);
    blocking(move || losses.save()).await;
}

impl Controller {
    /// What happens to the replicas that are found to be lost at the start.
    pub(super) fn on_loss(&self) -> OnLoss {
        let restore = self.wiring.local.opener.dir().restore();
        let evidence = Some(restore.evidence);
        match evidence.filter(|_| restore.is_pending(RestoreStep::LowerOffsets)) {
            Some(RestoreEvidence::Certain) => OnLoss::Continue,
            None | Some(RestoreEvidence::CopyWithoutJournal) => OnLoss::StayOffline,
            Some(_) => OnLoss::RequireDirectory,
        }
    }

    /// The lost replicas of a topic, with the numbers of their partitions.
    fn lost_of<'a>(&'a self, topic: &'a Topic) -> impl Iterator<Item = (u32, LostReplica)> {
        let offline = &self.wiring.local.leaders.offline;
        let partitions = (0..).zip(&topic.partitions);
        partitions.filter_map(|(number, placed)| Some((number, offline.lost(placed.group)?)))
    }

    /// Prepares the steps of a restore for internal partitions that have lost entries. Call it before clients are admitted.
    ///
    /// The registry may have assigned the ids of lost schemas. A coordinator may have forgotten an abort, and its producer could then commit
    /// the aborted records. So the coordinators of transactions do not wait for an operator: they continue now, and fence all producers.
    pub(super) async fn reconcile_losses(&mut self) -> Result<(), DiscardLostError> {
        let restore = Arc::clone(self.wiring.local.opener.dir().restore());
        let lost_in = |name| {
            let topic = self.metadata.state().topic(name).into_iter();
            BTreeSet::from_iter(
                topic
                    .flat_map(|topic| self.lost_of(topic))
                    .map(|(number, _)| number),
            )
        };
        if !lost_in(SCHEMAS_TOPIC).is_empty() {
            restore.begin(RestoreStep::SkipSchemaIds);
        }
        let coordinators = lost_in(TRANSACTIONS_TOPIC);
        if coordinators.is_empty() {
            return Ok(());
        }
        restore.begin(RestoreStep::FenceProducers);
        self.discard_lost(TRANSACTIONS_TOPIC, &coordinators).await
    }

    /// Opens those of these partitions that are lost, at higher offsets.
    pub(super) async fn discard_lost(
        &mut self,
        topic: &str,
        partitions: &BTreeSet<u32>,
    ) -> Result<(), DiscardLostError> {
        let image = self.wiring.image.borrow().topic(topic).cloned();
        let image = image.ok_or(DiscardLostError::UnknownTopic)?;
        let chosen = self.lost_of(&image.topic);
        let chosen = chosen.filter(|(number, _)| partitions.contains(number));
        let (numbers, states): (_, Vec<_>) =
            chosen.map(|(number, lost)| (number, lost.state)).unzip();
        let local = &self.wiring.local;
        local.save_doubts(states.clone()).await?;
        for state in &states {
            local.opener.put_back(state.clone());
        }
        let to_open = ToOpen {
            image: Arc::clone(&image),
            numbers,
            on_loss: OnLoss::Discard,
        };
        let result = local.open(&[to_open]).await.remove(0);
        for GroupState { group, .. } in states {
            if local.router.route(group).is_some() {
                local.leaders.offline.forget(group);
            }
        }
        // The shards do not know yet whether the partitions are to move.
        self.to_reassign.insert(image.topic.id);
        self.reassign().await;
        Ok(result?)
    }
}
