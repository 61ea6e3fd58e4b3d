//! The thread that writes the audit log. Nothing joins it, because its disk may hang.

use super::file::AuditFile;
use super::line::Stamp;
use super::mailbox::{Mailbox, State};
use crate::NodeContext;
use crate::security::limits::throttles::{AUDIT_SUMMARY_EVERY, AUDIT_TICK, AUDIT_WAIT_MAX};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::supervisor::spawn_blocking_thread;
use laminarmq_broker_node::metrics::Metrics;
use std::collections::VecDeque;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Opens the file, and starts to write. The error says what to do.
pub async fn start(node: &NodeContext) -> Result<(), String> {
    let Some((path, mailbox)) = &node.security.audit.log else {
        return Ok(());
    };
    let writer = Writer {
        path: path.clone(),
        mailbox: Arc::clone(mailbox),
        env: node.env.clone(),
        node: node.node_id,
        metrics: Arc::clone(&node.metrics),
    };
    let (opened, is_opened) = oneshot::channel();
    let own_dir = Some(node.config.security_dir()).filter(|it| path.starts_with(it));
    let work = move || {
        if let Some(dir) = own_dir {
            // If this fails, so does the next step.
            let _ = DirBuilder::new().mode(0o755).create(dir);
        }
        match AuditFile::open(&writer.path) {
            Ok(file) => {
                let _ = opened.send(Ok(()));
                writer.run(file);
            }
            Err(error) => _ = opened.send(Err(error)),
        }
    };
    let spawned = spawn_blocking_thread("audit log".to_owned(), &node.failure, work);
    spawned.map_err(|error| format!("cannot start the thread of the audit log: {error}"))?;
    let problem = match timeout(AUDIT_WAIT_MAX, is_opened).await {
        Ok(Ok(Ok(()))) => return Ok(()),
        Ok(Ok(Err(error))) => error.to_string(),
        Ok(Err(_)) | Err(_) => "its disk hangs, or it is a pipe without a reader".to_owned(),
    };
    Err(format!(
        "cannot open the audit log {}: {problem}; set --audit-log to a file that this user can write, in a directory that exists",
        path.display()
    ))
}

/// Waits for a limited time until all events so far are written.
pub async fn flush(node: &NodeContext) {
    let Some((path, mailbox)) = &node.security.audit.log else {
        return;
    };
    let (written, is_written) = oneshot::channel();
    mailbox.state().flush = Some(written);
    mailbox.changed.notify_one();
    if timeout(AUDIT_WAIT_MAX, is_written).await != Ok(Ok(true)) {
        tracing::warn!(path = %path.display(), "the last events are missing in the audit log; check its disk");
    }
}

struct Writer {
    path: PathBuf,
    mailbox: Arc<Mailbox>,
    env: Env,
    node: i32,
    metrics: Arc<Metrics>,
}

impl Writer {
    fn run(self, mut file: AuditFile) {
        let mut summarized = self.env.monotonic();
        // Those of a failed write stay here, and later ones in the queue.
        let mut lines = VecDeque::new();
        let mut is_failing = false;
        loop {
            let is_idle = |state: &mut State| {
                state.flush.is_none() && !state.is_closed && (is_failing || state.queue.is_empty())
            };
            let Mailbox { changed, .. } = &*self.mailbox;
            let waited = changed.wait_timeout_while(self.mailbox.state(), AUDIT_TICK, is_idle);
            let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            let flush = state.flush.take();
            let is_closed = state.is_closed;
            let is_last = flush.is_some() || is_closed;
            let now = self.env.monotonic();
            let stamp = Stamp::now(&self.env, self.node);
            if is_last || now >= summarized + AUDIT_SUMMARY_EVERY {
                summarized = now;
                let dropped = state.queue.dropped();
                state.queue.summarize(stamp);
                (self.metrics.security.audit_lines_dropped).inc_by(state.queue.dropped() - dropped);
            }
            if is_last || lines.is_empty() {
                lines.append(&mut state.queue.take(stamp));
            }
            drop(state);
            if !lines.is_empty() {
                is_failing = !self.write(&mut file, &mut lines, is_failing);
                lines.shrink_to_fit();
            }
            if let Some(flush) = flush {
                let _ = flush.send(lines.is_empty());
            }
            if is_closed {
                return;
            }
        }
    }

    /// Returns whether it has succeeded, and logs when that changes.
    fn write(&self, file: &mut AuditFile, lines: &mut VecDeque<String>, was_failing: bool) -> bool {
        let result = file.write(lines);
        let path = self.path.display();
        match &result {
            Ok(()) if was_failing => tracing::info!(%path, "the audit log is written again"),
            Err(error) if !was_failing => {
                tracing::warn!(%error, %path, "cannot write the audit log; requests go on, and their lines are dropped once the queue is full; check its disk");
            }
            _ => {}
        }
        result.is_ok()
    }
}
