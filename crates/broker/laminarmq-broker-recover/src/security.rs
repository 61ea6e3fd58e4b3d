//! What the new directories of a secured cluster need besides its metadata.

use super::RecoverError;
use laminarmq_broker_node::disk::attachments;
use laminarmq_broker_node::disk::authority_files::AuthorityFiles;
use laminarmq_broker_node::disk::data_dir::{Secured, StoppedDir};
use laminarmq_metadata::{SecurityState, StoredAuthority};
use laminarmq_security::Secret;
use std::collections::BTreeMap;
use std::path::Path;

/// The keys of nodes and the logins of operators are left behind: the new nodes make their own.
#[derive(Debug)]
pub(super) struct Inherited {
    pub(super) marker: Secured,
    keys: Vec<(StoredAuthority, Secret)>,
}

impl Inherited {
    /// Returns `None` if the cluster was never secured.
    pub(super) fn read(
        dirs: &[StoppedDir],
        state: &SecurityState,
        notes: &mut Vec<String>,
    ) -> Result<Option<Self>, RecoverError> {
        let mut markers = Vec::new();
        for dir in dirs {
            markers.extend(Secured::read(&dir.root)?);
        }
        // A backup may lack the directory `security`.
        let strictest =
            (markers.into_iter()).min_by_key(|it| (!it.has_logins, it.plaintext_listeners.len()));
        let Some(marker) = strictest.or_else(|| was_secured(state).then(Secured::unknown)) else {
            return Ok(None);
        };
        let mut keys = Vec::new();
        for stored in state.authorities.all() {
            let mut files = dirs.iter().map(|dir| AuthorityFiles::of(&dir.root));
            match files.find_map(|it| it.read_key(stored).ok()) {
                Some(authority) => keys.push((stored.clone(), authority.key())),
                None if state.authorities.active() == Some(stored) => notes.push(format!(
                    "none of the directories has a readable key of the certificate authority ({}): add one that has it, or the \
                     nodes will make a new authority, and all clients will need its ca.pem",
                    AuthorityFiles::of(Path::new("")).key(stored).display()
                )),
                None => {}
            }
        }
        Ok(Some(Self { marker, keys }))
    }

    /// As [`Self::read`], from the attachments of a point.
    pub(super) fn of_point(
        attached: &BTreeMap<String, String>,
        state: &SecurityState,
        notes: &mut Vec<String>,
    ) -> Option<Self> {
        let marker = match attached.get(attachments::SECURED) {
            Some(text) => serde_json::from_str(text).unwrap_or_else(|_| Secured::unknown()),
            None => was_secured(state).then(Secured::unknown)?,
        };
        let mut keys = Vec::new();
        for stored in state.authorities.all() {
            match attached.get(&attachments::key_name(stored)) {
                Some(key) => keys.push((stored.clone(), Secret::new(key))),
                None if state.authorities.active() == Some(stored) => notes.push(
                    "the point lacks the key of the certificate authority: use another point, or the nodes will make a new authority, \
                     and all clients will need its ca.pem".to_owned(),
                ),
                None => {}
            }
        }
        Some(Self { marker, keys })
    }

    pub(super) fn write(&self, root: &Path) -> Result<(), RecoverError> {
        self.marker.write(root)?;
        let files = AuthorityFiles::of(root);
        for (stored, key) in &self.keys {
            files.write_key(stored, key).map_err(|reason| {
                RecoverError::io(
                    "write the keys to",
                    files.directory(),
                    std::io::Error::other(reason),
                )
            })?;
        }
        Ok(())
    }
}

fn was_secured(state: &SecurityState) -> bool {
    state.users.has_first_admin() || state.authorities.active().is_some()
}
