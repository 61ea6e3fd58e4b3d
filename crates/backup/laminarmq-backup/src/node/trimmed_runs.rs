//! Replaces runs that begin with deleted entries by copies without those, so that deleted records leave the backup.
//!
//! A run is dropped only once the start of its log has passed it, which may never happen in a topic without retention.

use super::agent::Agent;
use super::writer::Writer;
use crate::error::BackupError;
use crate::format::catalog::Run;
use crate::format::entries::{Span, without_entries_before};
use crate::format::names::ObjectId;
use crate::limits::TRIM_TIME_MAX;
use laminarmq_replica::LogIndex;
use std::collections::BTreeSet;

/// Changes the catalog for the next point, and removes from `due` the runs that it has processed. The maintenance finds failed ones again.
pub(super) async fn replace(
    agent: &Agent,
    writer: &mut Writer<'_>,
    due: &mut BTreeSet<ObjectId>,
) -> Result<(), BackupError> {
    if due.is_empty() {
        return Ok(());
    }
    let deadline = agent.host.now().mono + TRIM_TIME_MAX;
    let logs = writer.catalog.logs.iter();
    let trimmed = Vec::from_iter(
        logs.filter_map(|(group, log)| Some((*group, log.trimmed_run()?, log.head.start.index))),
    );
    for (group, run, start) in trimmed {
        if agent.host.now().mono >= deadline {
            return Ok(());
        }
        if !due.remove(&run.id) {
            continue;
        }
        match copy_rest(writer, run, start).await {
            Ok(rest) => {
                writer
                    .catalog
                    .logs
                    .get_mut(&group)
                    .expect("it has the run")
                    .runs[0] = rest;
                writer.begin_chain();
            }
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "a run of the backup is damaged; uploading its log again");
                writer
                    .history
                    .mark_suspect(Some(&writer.catalog), &error)
                    .await;
                writer.catalog.forget(&[run.id].into());
                writer.begin_chain();
            }
            Err(error) => {
                due.clear();
                return Err(error);
            }
        }
    }
    due.clear();
    Ok(())
}

async fn copy_rest(writer: &Writer<'_>, run: Run, start: LogIndex) -> Result<Run, BackupError> {
    let history = &writer.history;
    let path = history.id.data(run.id);
    let block = history.read(&path, 0).await?;
    let mut rest = without_entries_before(block, start).ok_or(BackupError::Altered(path))?;
    let id = writer.new_id();
    history.seal(&history.id.data(id), &mut rest, 0);
    let bytes = u32::try_from(rest.len()).expect("objects are limited");
    history
        .create_sealed(&history.id.data(id), rest.into())
        .await?;
    Ok(Run {
        id,
        bytes,
        span: Span {
            first: start,
            ..run.span
        },
    })
}
