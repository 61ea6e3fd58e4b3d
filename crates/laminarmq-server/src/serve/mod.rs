//! `laminarmq serve`: reads the settings, runs a broker, and shuts it down cleanly.
//!
//! The broker prints its addresses to stdout, and `ready kafka=HOST:PORT` once it accepts
//! connections. Log lines are written to stderr. After SIGTERM or Ctrl-C it finishes requests, syncs
//! its data and exits with 0. A second signal exits immediately.

mod allocator;
mod apply;
mod banner;
mod errors;
mod exposure;
#[cfg(target_os = "linux")]
mod huge_pages;
pub(crate) mod local_login;
mod log_queue;
mod logging;
mod notify;
mod open_files;
mod signals;
mod threads;

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use laminarmq_broker::{Broker, BrokerFailure, Running, temporary_data_dir};
use laminarmq_cli::StartFile;
use laminarmq_text::failure::Failure;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::config::{Resolved, ServeFlags, ServeSettings};
pub(crate) use open_files::raise_limit as raise_open_files_limit;
use signals::Signals;

/// After a signal, a temporary broker gets this long to finish its start.
const TEMPORARY_START_WAIT_MAX: Duration = Duration::from_secs(2);

/// How often the broker starts again after it has lost files, before the process leaves that to its supervisor.
const RESTARTS_MAX: u32 = 10;

/// Why a broker that has started no longer runs.
enum Ended {
    Stopped,
    /// It is shut down, and a start repairs or reports the loss.
    LostFile(BrokerFailure),
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  laminarmq serve
  laminarmq serve --listen 127.0.0.1:19092 --data-dir /var/lib/laminarmq
  LAMINARMQ_DEFAULT_PARTITIONS=3 laminarmq serve
  laminarmq serve --cluster-listen 10.0.0.1:9094      the first node of a cluster
  laminarmq serve --join 10.0.0.1:9094                each further one
  laminarmq serve --secure                            TLS, logins and ACLs on every port
  laminarmq serve --temp --topic orders:3             for a test: free ports, and nothing stays
  laminarmq serve --apply base.toml                   with the topics, queues and users of a file
  laminarmq serve --kafka-config server.properties    in place of Kafka; also --kafka-env
  laminarmq serve --config broker.toml

Every flag is also an environment variable (--data-dir: LAMINARMQ_DATA_DIR) and a key in the file
(data-dir = \"...\"). `laminarmq config show` prints the effective values and their sources,
`laminarmq config example` a file with all of them. Times and sizes have units: 30s, 7d, 64MiB.

Ctrl-C or SIGTERM: finishes requests, syncs to disk and exits with 0.
Other exit codes: 2 wrong settings, 74 a sync failed (check the disk before a restart), 1 any other failure.";

/// Runs a broker until it is stopped or fails.
pub(crate) fn run(flags: &ServeFlags) -> Result<(), Failure> {
    let mut resolved = Resolved::load(flags)?;
    resolved.check_kafka_settings()?;
    resolved.check_secret_files()?;
    resolved.avoid_busy_http_port();
    let format = resolved.settings.log_format;
    logging::start(&resolved.settings.log_filter, format);
    for warning in &resolved.warnings {
        warn!("{warning}");
    }
    resolved.settings.broker.limits.descriptors = open_files::raise_limit();
    allocator::tune(resolved.settings.broker.limits.memory);
    #[cfg(target_os = "linux")]
    huge_pages::allow_if_advised();

    let result =
        run_with(resolved.settings).map_err(|failure| logging::log_failure(failure, format));
    log_queue::flush();
    result
}

fn run_with(mut settings: ServeSettings) -> Result<(), Failure> {
    let file = settings
        .declarations
        .as_deref()
        .map(StartFile::read)
        .transpose()?;
    let runtime = threads::runtime()?;
    // Installed first: a signal must neither kill the broker during recovery, nor leave a temporary directory behind.
    let signals = runtime
        .block_on(async { Signals::listen(&settings) })
        .map_err(|error| Failure::failed(format_args!("cannot listen for signals: {error}")))?;
    let temporary = settings.is_temporary.then(temporary_data_dir).transpose();
    let temporary =
        temporary.map_err(|error| Failure::failed(error).hint("TMPDIR selects another place"))?;
    if let Some(directory) = &temporary {
        directory.path().clone_into(&mut settings.broker.data_dir);
    }
    let result = runtime.block_on(serve(&settings, file.as_ref(), signals));
    // The remaining tasks were already told to stop, and no client waits for them.
    runtime.shutdown_background();
    if let Some(directory) = temporary
        && let Err(error) = directory.close()
    {
        warn!(%error, "cannot delete the temporary data directory");
    }
    result
}

async fn serve(
    settings: &ServeSettings,
    file: Option<&StartFile>,
    mut signals: Signals,
) -> Result<(), Failure> {
    // The ports of a temporary broker would change.
    let mut restarts = if settings.is_temporary {
        0
    } else {
        RESTARTS_MAX
    };
    while let Ended::LostFile(failure) = run_broker(settings, file, &mut signals).await? {
        restarts = (restarts.checked_sub(1)).ok_or_else(|| errors::explain_failure(&failure))?;
        warn!(
            "starting the broker again, which repairs the loss or reports it in `laminarmq cluster health`; keep other programs out of the data directory"
        );
    }
    Ok(())
}

async fn run_broker(
    settings: &ServeSettings,
    file: Option<&StartFile>,
    signals: &mut Signals,
) -> Result<Ended, Failure> {
    let mut config = settings.broker.clone();
    config.log_levels = settings.log_filter.levels();
    let mut starting = pin!(Broker::start_for_file(config, file.is_some()));
    let broker = tokio::select! {
        started = &mut starting => {
            started.map_err(|error| errors::explain(&error, &settings.broker))?
        }
        name = signals.next() => {
            info!("received {name} while starting, shutting down: no requests were served");
            // Threads that still write would prevent the deletion of the directory.
            if settings.is_temporary
                && let Ok(Ok(broker)) = timeout(TEMPORARY_START_WAIT_MAX, starting).await
            {
                let _ = broker.shutdown().await;
            }
            return Ok(Ended::Stopped);
        }
    };
    tokio::spawn(logging::follow(broker.log_levels()));
    let _pointers = local_login::publish(&settings.broker, &broker);
    exposure::warn(settings, &broker);
    if settings.has_retention_of_kafka {
        broker.warn_of_earlier_expiry(settings.broker.default_retention);
    }
    let become_ready = async {
        apply::apply(file, &settings.broker, &broker).await;
        banner::print(settings, &broker);
        notify::send(notify::READY);
        std::future::pending::<Infallible>().await
    };
    let ended = tokio::select! {
        biased;
        never = become_ready => match never {},
        failure = broker.failed() => Err(failure),
        name = signals.next() => Ok(name),
    };
    match ended {
        Err(failure) if failure.is_lost_file() => tokio::select! {
            done = broker.shutdown() => match done {
                Err(worse) if !worse.is_lost_file() => Err(errors::explain_failure(&worse)),
                _ => Ok(Ended::LostFile(failure)),
            },
            _ = signals.next() => Err(errors::explain_failure(&failure)),
        },
        Err(failure) => Err(errors::explain_failure(&failure)),
        Ok(name) => shut_down(broker, name, signals)
            .await
            .map(|()| Ended::Stopped),
    }
}

async fn shut_down(broker: Running, name: &str, signals: &mut Signals) -> Result<(), Failure> {
    notify::send(notify::STOPPING);
    info!(
        "received {name}, shutting down: finishing requests and syncing to disk; send it again to exit immediately"
    );
    tokio::select! {
        done = broker.shutdown() => done.map_err(|failure| errors::explain_failure(&failure)),
        name = signals.next() => {
            Err(Failure::failed(format_args!("received {name} again: exited without a clean shutdown"))
                .hint("acknowledged records are kept"))
        }
    }?;
    info!("shutdown complete, all data is synced to disk");
    Ok(())
}
