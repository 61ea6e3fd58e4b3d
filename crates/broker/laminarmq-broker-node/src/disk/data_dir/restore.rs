//! Notices that a data directory is a copy, and keeps the steps that follow from it until they are done
//! (`docs/adr/0039-restores.md`).

use super::error::DataDirError;
use super::names::{RESTORE, RESTORED};
use super::{epoch, files, json};
use crate::base::supervisor::blocking;
use laminarmq_replica::{GroupState, RaftStateFile, StateDir};
use laminarmq_types::restore::term_after;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::watch;

/// Some file systems round the time of a change to this.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

/// In the order in which they are performed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreStep {
    RaiseTerms,
    FenceProducers,
    LowerOffsets,
    /// It waits until the registry is used.
    SkipSchemaIds,
}

/// Where the files of a data directory come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Provenance {
    Original,
    /// A move, or a backup of a stopped node.
    CleanCopy,
    /// A copy of a running or killed node.
    Backup,
    /// An operator has marked it as restored.
    Marked,
}

impl Provenance {
    /// It must be read before `boot.json` is replaced. `is_copied`: other files have shown that.
    pub(super) fn of(root: &Path, is_copied: bool, was_clean: bool) -> Self {
        match (
            is_copied || has_times_of_a_copy(&root.join("boot.json")),
            was_clean,
        ) {
            _ if is_marked(root) => Self::Marked,
            (false, _) => Self::Original,
            (true, true) => Self::CleanCopy,
            (true, false) => Self::Backup,
        }
    }
}

/// The evidence that a data directory was restored. Missing files are expected only after a certain restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreEvidence {
    /// An operator has marked it, or it has only the files of a backup.
    Certain,
    /// It may also have been moved after a crash.
    Copy,
    /// The same, and the move has left out the journal.
    CopyWithoutJournal,
}

impl RestoreEvidence {
    /// It only matters while steps of a restore are pending.
    pub(super) fn of(provenance: Provenance, is_partial_copy: bool, lacks_journal: bool) -> Self {
        match (
            provenance == Provenance::Marked || is_partial_copy,
            lacks_journal,
        ) {
            (true, _) => Self::Certain,
            (false, false) => Self::Copy,
            (false, true) => Self::CopyWithoutJournal,
        }
    }
}

/// Whether an operator has marked the directory since it was last used. Earlier versions leave the mark where it is.
fn is_marked(root: &Path) -> bool {
    let Ok(mark) = root.join(RESTORED).metadata() else {
        return false;
    };
    // The time of the content may be from the clock of another host, and that of the inode from a change of the owner.
    let margin = TIME_RESOLUTION.as_secs().cast_signed();
    let boot = root.join("boot.json").metadata();
    let is_stale = boot
        .is_ok_and(|it| it.mtime() > mark.mtime() + margin && it.ctime() > mark.ctime() + margin);
    if is_stale {
        tracing::warn!(
            path = %root.display(),
            "removing the file `restored`, because the directory was used after it was created; if the directory has just been \
             restored, create the file again and restart the node"
        );
    }
    !is_stale
}

/// Whether the directory lacks the files that the partial copy of a running node leaves out. Opening it creates them. An operator who
/// has removed them from the original has restored nothing.
pub(super) fn is_partial_copy(root: &Path) -> bool {
    ["LOCK", "reserve"]
        .iter()
        .all(|name| !root.join(name).exists())
        && !epoch::is_original(root)
}

/// Whether a file was created after its last change. That needs no `epoch.json`, which single nodes of earlier versions lack.
fn has_times_of_a_copy(path: &Path) -> bool {
    let times = path
        .metadata()
        .and_then(|it| Ok((it.created()?, it.modified()?)));
    times.is_ok_and(|(created, changed)| {
        created
            .duration_since(changed)
            .is_ok_and(|age| age > TIME_RESOLUTION)
    })
}

/// Contents of `restore.json`.
#[derive(Serialize, Deserialize)]
struct Saved {
    version: u32,
    pending: BTreeSet<RestoreStep>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_schema_id: Option<u32>,
    /// Without it, the restore is certain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    evidence: Option<RestoreEvidence>,
}

pub(super) fn save(
    root: &Path,
    pending: BTreeSet<RestoreStep>,
    last_schema_id: Option<u32>,
    evidence: RestoreEvidence,
) -> Result<(), DataDirError> {
    let evidence = Some(evidence).filter(|evidence| {
        *evidence != RestoreEvidence::Certain && pending.contains(&RestoreStep::LowerOffsets)
    });
    if pending.is_empty() {
        return files::remove(root, RESTORE);
    }
    json::write(
        root,
        RESTORE,
        &Saved {
            version: json::VERSION,
            pending,
            last_schema_id,
            evidence,
        },
    )
}

/// The pending steps. They are finished one after another, so the file has one writer at a time.
#[derive(Debug)]
pub struct Restore {
    root: PathBuf,
    pending: watch::Sender<BTreeSet<RestoreStep>>,
    /// Whether this process has made all coordinators fence their producers.
    pub has_fenced: AtomicBool,
    /// The highest one in any point of the backup from which the directory was restored.
    pub last_schema_id: Option<u32>,
    pub evidence: RestoreEvidence,
}

impl Restore {
    pub(super) fn open(
        root: &Path,
        provenance: Provenance,
        evidence: RestoreEvidence,
    ) -> Result<Self, DataDirError> {
        use RestoreStep::{FenceProducers, LowerOffsets, RaiseTerms, SkipSchemaIds};
        let (mut pending, last_schema_id, earlier) = match json::read::<Saved>(&root.join(RESTORE))
        {
            // The only step that stays in the file for long, and it does no harm.
            Err(DataDirError::Damaged { .. }) => (BTreeSet::from([SkipSchemaIds]), None, None),
            saved => saved?
                .map(|saved| (saved.pending, saved.last_schema_id, saved.evidence))
                .unwrap_or_default(),
        };
        // A start that was interrupted has removed the signs.
        let evidence = if pending.contains(&LowerOffsets) && evidence == RestoreEvidence::Copy {
            earlier.unwrap_or(RestoreEvidence::Certain)
        } else {
            evidence
        };
        let path = root.display();
        match provenance {
            Provenance::Original => {}
            Provenance::CleanCopy => {
                tracing::info!(
                    %path,
                    "the data directory is a copy of a stopped node: skipping ids, and keeping open transactions and offsets; if it is an \
                     older backup, create the file `restored` in it and restart the node"
                );
                pending.extend([RaiseTerms, SkipSchemaIds]);
            }
            Provenance::Backup | Provenance::Marked => {
                tracing::warn!(
                    %path,
                    "the data directory is restored from a backup: unless other nodes have the later state, ids are skipped, transactional \
                     producers are fenced, and groups are lowered to the ends of their partitions"
                );
                pending.extend([RaiseTerms, FenceProducers, LowerOffsets, SkipSchemaIds]);
            }
        }
        let restore = Self {
            root: root.to_owned(),
            pending: watch::Sender::new(pending),
            has_fenced: AtomicBool::new(false),
            last_schema_id,
            evidence,
        };
        if provenance != Provenance::Original || root.join(RESTORED).exists() {
            restore.save(restore.pending.borrow().clone());
        }
        Ok(restore)
    }

    /// A node starts on a full disk too, so a failure only warns.
    fn save(&self, pending: BTreeSet<RestoreStep>) {
        if let Err(error) = save(&self.root, pending, self.last_schema_id, self.evidence)
            .and_then(|()| files::remove(&self.root, RESTORED))
        {
            tracing::warn!(%error, "cannot save the progress of the restore, so the next start may repeat or miss a step; check the disk");
        }
    }

    pub fn is_pending(&self, step: RestoreStep) -> bool {
        self.pending.borrow().contains(&step)
    }

    pub async fn wait_for(&self, step: RestoreStep) {
        let mut changes = self.pending.subscribe();
        drop(
            changes
                .wait_for(|it| !it.contains(&step))
                .await
                .expect("`self` has the sender"),
        );
    }

    /// Blocks.
    pub(super) fn change(&self, change: impl FnOnce(&mut BTreeSet<RestoreStep>)) {
        let mut pending = self.pending.borrow().clone();
        change(&mut pending);
        if pending != *self.pending.borrow() {
            self.save(pending.clone());
            self.pending.send_replace(pending);
        }
    }

    /// Makes a step pending. Blocks.
    pub fn begin(&self, step: RestoreStep) {
        self.change(|pending| _ = pending.insert(step));
    }

    /// Blocks.
    pub(super) fn finish(&self, step: RestoreStep) {
        self.change(|it| _ = it.remove(&step));
    }

    pub async fn finish_async(self: &Arc<Self>, step: RestoreStep) {
        let this = Arc::clone(self);
        blocking(move || this.finish(step)).await;
    }

    /// Skips the leader epochs that clients may know. Groups with other members are included only in a restore of the whole cluster:
    /// elsewhere a higher term would depose their leaders. No replica may be open.
    pub fn raise_terms(
        &self,
        states: &mut RaftStateFile<StateDir>,
        wall_ms: i64,
    ) -> Result<(), DataDirError> {
        if !self.is_pending(RestoreStep::RaiseTerms) {
            return Ok(());
        }
        let is_whole = self.is_pending(RestoreStep::FenceProducers);
        let affected = states
            .groups()
            .filter(|it| is_whole || it.membership.members.is_sole_voter(it.replica));
        let raised = Vec::from_iter(affected.map(|state| GroupState {
            term: term_after(state.term, wall_ms),
            vote: None,
            ..state.clone()
        }));
        match states.save(raised) {
            Ok(()) => self.finish(RestoreStep::RaiseTerms),
            Err(error) if error.is_out_of_room() => {
                tracing::warn!(%error, "cannot raise the leader epochs; restart clients that do not continue");
            }
            Err(error) => {
                return Err(DataDirError::io(
                    "write raft-state in",
                    &self.root,
                    std::io::Error::other(error),
                ));
            }
        }
        Ok(())
    }
}
