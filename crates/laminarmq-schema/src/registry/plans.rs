//! Plans deletions and changes of settings.

use super::command::{Applied, Change, Deletion, Plan};
use super::error::Error;
use super::settings::{Mode, Settings};
use super::state::{Deleted, Registry, Which};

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
        let (is_deleted, errors, version) = match which {
            None => (
                self.versions(subject, Deleted::Include)?
                    .iter()
                    .all(|it| it.is_deleted),
                [Error::SubjectDeleted, Error::SubjectNotDeleted],
                None,
            ),
            Some(which) => {
                let seen = if (which, deletion) == (Which::Latest, Deletion::Soft) {
                    Deleted::Hide
                } else {
                    Deleted::Include
                };
                let version = self.version(subject, which, seen)?;
                (
                    version.is_deleted,
                    [Error::VersionDeleted, Error::VersionNotDeleted],
                    Some(version.number),
                )
            }
        };
        self.writable_mode(Some(subject))?;
        if let (Deletion::Soft, true, [error, _]) | (Deletion::Permanent, false, [_, error]) =
            (deletion, is_deleted, errors)
        {
            return Err(error);
        }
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
            |it| self.versions_if_any(it, Deleted::Hide).next().is_some(),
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
        if subject.is_some()
            && before == Settings::default()
            && !self.has_versions(subject)
            && self.bytes() > bytes_max
        {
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
}
