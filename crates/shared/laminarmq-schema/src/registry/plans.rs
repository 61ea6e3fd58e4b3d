//! Plans deletions, changes of settings and reservations of ids.

use super::command::{Applied, Change, Deletion, Plan};
use super::error::Error;
use super::ids::ID_MAX;
use super::settings::{Mode, Settings};
use super::state::{Deleted, Registry, Which, settings_bytes};

impl Registry {
    /// Returns the mode if it allows changes.
    pub(super) fn writable_mode(&self, subject: Option<&str>) -> Result<Mode, Error> {
        match self.settings(subject).mode.unwrap_or_default() {
            Mode::Readonly | Mode::ReadonlyOverride => Err(Error::NotPermitted(
                "the mode is READONLY; change it at /mode",
            )),
            mode => Ok(mode),
        }
    }

    /// Without `which`, all versions are deleted.
    pub fn plan_deletion(
        &self,
        subject: &str,
        which: Option<Which>,
        deletion: Deletion,
    ) -> Result<Plan, Error> {
        let latest_among = if (which, deletion) == (Some(Which::Latest), Deletion::Soft) {
            Deleted::Hide
        } else {
            Deleted::Include
        };
        let affected = match which {
            Some(which) => vec![self.version(subject, which, latest_among)?],
            None => self.versions(subject, Deleted::Include)?,
        };
        self.writable_mode(Some(subject))?;
        let is_deleted = affected.iter().all(|version| version.is_deleted);
        match (deletion, is_deleted, which) {
            (Deletion::Soft, true, None) => return Err(Error::SubjectDeleted),
            (Deletion::Soft, true, Some(_)) => return Err(Error::VersionDeleted),
            (Deletion::Permanent, false, None) => return Err(Error::SubjectNotDeleted),
            (Deletion::Permanent, false, Some(_)) => return Err(Error::VersionNotDeleted),
            _ => {}
        }
        let version = which.map(|_| affected[0].number);
        self.check_unreferenced(
            subject,
            &self.deleted_by(subject, version, deletion),
            deletion,
        )?;
        Ok(Plan::Append {
            seen: self.position,
            change: Change::Delete {
                subject: subject.to_owned(),
                version,
                deletion,
            },
        })
    }

    /// Whether a subject, or else the registry, has a version that is not deleted.
    pub fn has_versions(&self, subject: Option<&str>) -> bool {
        subject.map_or_else(
            || self.subjects("", Deleted::Hide).next().is_some(),
            |name| self.versions_if_any(name, Deleted::Hide).next().is_some(),
        )
    }

    /// Replaces the settings of a subject, or else of the registry.
    pub fn plan_settings(
        &self,
        subject: Option<&str>,
        settings: Settings,
        bytes_max: usize,
    ) -> Result<Plan, Error> {
        let before = self.own_settings(subject);
        if settings == before {
            return Ok(Plan::Done(Applied::Configured { before }));
        }
        if settings.mode == before.mode {
            self.writable_mode(subject)?;
        }
        let is_new_subject =
            subject.is_some() && before == Settings::default() && !self.has_versions(subject);
        let growth = settings_bytes(&settings).saturating_sub(settings_bytes(&before));
        if (is_new_subject || growth > 0) && self.bytes() + growth > bytes_max {
            return Err(Error::Full);
        }
        Ok(Plan::Append {
            seen: self.position,
            change: Change::Configure {
                subject: subject.map(str::to_owned),
                settings,
            },
        })
    }

    /// Keeps the ids up to `last` for the schemas of another registry.
    pub fn plan_reservation(&self, last: u32) -> Result<Plan, Error> {
        if last <= self.max_id() {
            return Ok(Plan::Done(Applied::Reserved));
        }
        if last >= ID_MAX {
            return Err(Error::NotPermitted(
                "this would leave no id for new schemas",
            ));
        }
        if self.writable_mode(None)? != Mode::Import {
            return Err(Error::NotPermitted(
                "ids can only be reserved in the mode IMPORT",
            ));
        }
        Ok(Plan::Append {
            seen: self.position,
            change: Change::ReserveIds { last },
        })
    }
}
