//! What a backup has of a data directory besides its logs. The keys of nodes and the logins of operators stay behind.

use super::authority_files::AuthorityFiles;
use super::data_dir::Secured;
use laminarmq_metadata::{SecurityState, StoredAuthority};
use std::collections::BTreeMap;
use std::path::Path;

/// Present if the HTTP API is on by default.
pub const HTTP_API: &str = "http-api";
pub const SECURED: &str = "security/secured.json";

pub struct Attachments {
    pub by_name: BTreeMap<String, String>,
    /// Whether they or the metadata have any.
    pub has_secrets: bool,
}

/// The name of the key of a certificate authority.
pub fn key_name(authority: &StoredAuthority) -> String {
    AuthorityFiles::of(Path::new(""))
        .key(authority)
        .display()
        .to_string()
}

impl Attachments {
    /// Blocks.
    pub fn read(
        root: &Path,
        security: &SecurityState,
        knows_http_api: bool,
    ) -> Result<Self, String> {
        let mut by_name =
            BTreeMap::from_iter(knows_http_api.then(|| (HTTP_API.to_owned(), String::new())));
        if let Some(marker) = Secured::read(root).map_err(|error| error.to_string())? {
            by_name.insert(
                SECURED.to_owned(),
                serde_json::to_string(&marker).expect("plain data"),
            );
        }
        let mut has_secrets = security.users.has_first_admin();
        for stored in security.authorities.all() {
            // A restore names a missing key, and the records matter more.
            if let Ok(authority) = AuthorityFiles::of(root).read_key(stored) {
                by_name.insert(key_name(stored), authority.key().expose().to_owned());
                has_secrets = true;
            }
        }
        Ok(Self {
            by_name,
            has_secrets,
        })
    }
}
