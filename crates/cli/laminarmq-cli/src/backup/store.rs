//! The flags and variables that select the store of a backup, and a history in it.
//!
//! The first of these that is set decides: `--from`, the cluster of a flag, `LAMINARMQ_BACKUP`, and the cluster that other commands use.

use std::path::PathBuf;

use clap::Args;
use laminarmq_backup::{BackupError, Bucket, History, HistoryId, Listing};
use laminarmq_bucket::Location;
use laminarmq_control::backup::{BackupReport, BackupRequest, PointTicket};
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;

use super::survey;
use crate::BrokerArgs;
use crate::brokers::variable;
use crate::moves::Control;

const LOCATION_VARIABLE: &str = "LAMINARMQ_BACKUP";
const WITHOUT_BROKER: &str = "--from URL reads a backup without a broker";
const KEY_VARIABLE: &str = "LAMINARMQ_BACKUP_KEY_FILE";

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct KeyArgs {
    /// File with the key of an encrypted backup [env: LAMINARMQ_BACKUP_KEY_FILE]
    #[arg(long, value_name = "FILE")]
    pub backup_key_file: Option<PathBuf>,
}

impl KeyArgs {
    /// It sends no request.
    pub fn open(&self, location: &Location) -> Result<Bucket, Failure> {
        let file = self
            .backup_key_file
            .clone()
            .or_else(|| variable(KEY_VARIABLE).map(PathBuf::from));
        laminarmq_bucket::open(location, file.as_deref(), None).map_err(Failure::failed)
    }
}

#[derive(Debug, Args)]
pub(super) struct StoreArgs {
    /// The backup: s3://BUCKET/PREFIX or file:///DIRECTORY [env: LAMINARMQ_BACKUP] [default: that of the cluster]
    // A text, because an error of the parser would repeat a URL with its password.
    #[arg(long, alias = "backup", value_name = "URL")]
    from: Option<String>,
    #[command(flatten)]
    key: KeyArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
}

pub(super) struct Source {
    pub(super) location: Location,
    pub(super) bucket: Bucket,
    /// That of the flag, or else that of the cluster, if it was asked.
    pub(super) history: Option<HistoryId>,
}

impl StoreArgs {
    /// Without `history`, the cluster must name its own if it was asked. The only one in the store may be that of another cluster.
    pub(super) async fn open(&self, history: Option<HistoryId>) -> Result<Source, Failure> {
        let source = self.open_any().await?;
        match history.or(source.history) {
            None if self.location()?.is_none() => {
                Err(Failure::failed("the backup of the cluster has not begun")
                    .hint("see `laminarmq backup status`")
                    .also(WITHOUT_BROKER))
            }
            history => Ok(Source { history, ..source }),
        }
    }

    /// The backup need not have begun.
    pub(super) async fn open_any(&self) -> Result<Source, Failure> {
        let (location, history) = match self.location()? {
            Some(location) => (location, None),
            None => self
                .ask_cluster()
                .await
                .map_err(|failure| failure.also(WITHOUT_BROKER))?,
        };
        Ok(Source {
            bucket: self.key.open(&location)?,
            location,
            history,
        })
    }

    /// The histories of `source` that have points, readable or not. A cluster that was asked has at most its own.
    pub(super) async fn with_points(&self, source: &Source) -> Result<Histories, Failure> {
        if source.history.is_none() && self.location()?.is_none() {
            return Ok(Vec::new());
        }
        histories_with_points(&source.bucket, source.history).await
    }

    /// `None`: it is that of the cluster.
    fn location(&self) -> Result<Option<Location>, Failure> {
        let (name, text) = match (&self.from, variable(LOCATION_VARIABLE)) {
            (Some(text), _) => ("--from", text.clone()),
            (None, Some(text)) if !self.brokers.is_given() => (LOCATION_VARIABLE, text),
            (None, _) => return Ok(None),
        };
        text.parse()
            .map(Some)
            .map_err(|why| Failure::usage(format_args!("{name}: {why}")))
    }

    pub(super) async fn open_history(
        &self,
        history: Option<HistoryId>,
    ) -> Result<(History, Listing), Failure> {
        let source = self.open(history).await?;
        choose_history(&source.bucket, source.history).await
    }

    /// The report of the cluster, unless only the store was named.
    pub(super) async fn cluster_report(&self) -> Result<Option<BackupReport>, Failure> {
        if self.location()?.is_some() && !self.brokers.is_given() {
            return Ok(None);
        }
        let found = survey::health(&survey::connect(&self.brokers).await?).await?;
        Ok(found.seen.backup().map(|(_, report)| report.clone()))
    }

    /// Asks the cluster for a point, unless only the store was named. Returns whether it has accepted that.
    pub(super) async fn request_point(&self) -> bool {
        let request = async {
            let mut control = Control::open(&survey::connect(&self.brokers).await?).await?;
            control
                .call::<PointTicket>(Request::Backup(BackupRequest::Point))
                .await
        };
        let names_cluster = self.brokers.is_given() || self.location().is_ok_and(|it| it.is_none());
        names_cluster && request.await.is_ok()
    }

    async fn ask_cluster(&self) -> Result<(Location, Option<HistoryId>), Failure> {
        let (report, _) = survey::take(&survey::connect(&self.brokers).await?).await?;
        let location = report.settings.location.parse().map_err(Failure::failed)?;
        Ok((location, report.history.and_then(|id| id.parse().ok())))
    }
}

pub(super) type Histories = Vec<(History, Result<Listing, BackupError>)>;

/// The histories that have points, readable or not.
async fn histories_with_points(
    bucket: &Bucket,
    wanted: Option<HistoryId>,
) -> Result<Histories, Failure> {
    let candidates = match wanted {
        Some(id) => vec![bucket.history(id)],
        None => bucket.histories().await.map_err(Failure::failed)?,
    };
    let mut found = Vec::new();
    for history in candidates {
        match history.list().await {
            Ok(listing) if listing.points.is_empty() && listing.unreadable.is_empty() => {}
            Err(BackupError::Store(error)) => return Err(Failure::failed(error)),
            listing => found.push((history, listing)),
        }
    }
    Ok(found)
}

/// The histories that have points, of which at least one can be read. Others may have another key.
pub(super) async fn histories(
    bucket: &Bucket,
    wanted: Option<HistoryId>,
) -> Result<Histories, Failure> {
    let found = histories_with_points(bucket, wanted).await?;
    match (found.first(), wanted) {
        (None, Some(id)) => Err(Failure::failed(format_args!(
            "the backup has no restore point in history {id}"
        ))
        .hint("`laminarmq backup list --from URL` shows its histories")),
        (None, None) => Err(Failure::failed("the backup has no restore point")
            .hint("check that the URL is that of `serve --backup`, with its prefix")),
        (Some((_, Err(error))), _) if found.iter().all(|(_, listing)| listing.is_err()) => {
            Err(Failure::failed(error))
        }
        (Some(_), _) => Ok(found),
    }
}

/// It does not guess, not even by the key: an old key would select an old history.
pub(super) async fn choose_history(
    bucket: &Bucket,
    wanted: Option<HistoryId>,
) -> Result<(History, Listing), Failure> {
    match <[_; 1]>::try_from(histories(bucket, wanted).await?) {
        Ok([(history, listing)]) => Ok((history, listing.map_err(Failure::failed)?)),
        Err(several) => {
            let ids = Vec::from_iter(several.iter().map(|(history, _)| history.id.to_string()));
            Err(Failure::failed(format_args!("the backup has {} histories: {}", ids.len(), ids.join(", ")))
                .hint("select one with --history ID; `laminarmq backup list --from URL` shows their clusters and points"))
        }
    }
}
