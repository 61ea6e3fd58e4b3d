//! The files in `security/`: `node.key` has the private key of this node, and `node-keys.json` the public keys of its cluster.
//!
//! - They are read before the data directory is opened, and written only while it is locked.
//! - `node-keys.json` is written first. A key without it does not start, because it may be known that TLS is required.
//! - The files of another cluster, or in a directory that no cluster knows, are replaced.

use super::messages::KnownKeys;
use super::state::{Standing, Trust};
use crate::base::env::Env;
use crate::config::BrokerConfig;
use crate::limits::security::nodes::KEY_FILE_BYTES_MAX;
use laminarmq_security::node::{NodeKey, Pass, PassError};
use laminarmq_security::{Secret, write_private};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

const KEY: &str = "node.key";
const KEYS: &str = "node-keys.json";

const NEEDS_PASS: &str = "this node has no registered key, and a secured node needs one: run `laminarmq cluster token > token` on a \
    running node, and start this one with --join-token-file token; nodes that start together, as a new cluster or after `laminarmq \
    cluster recover`, need the same random secret in --cluster-secret-file instead";

#[derive(Serialize, Deserialize)]
struct Saved {
    cluster_id: String,
    keys: KnownKeys,
}

/// What the start has found out about the data directory.
#[derive(Debug, Clone)]
pub struct Directory {
    /// `None`: it belongs to no cluster yet.
    pub cluster_id: Option<String>,
    /// Whether no other node has used plaintext with this one.
    pub begins: bool,
    pub has_others: bool,
}

/// Reads the keys and the passes of a node, and generates its key if it needs one. Blocks.
pub fn load(config: &BrokerConfig, env: Env, directory: &Directory) -> Result<Trust, String> {
    let path = config.security_dir();
    let is_secured = config.is_secured();
    let stored = match &directory.cluster_id {
        Some(cluster_id) => read(&path, cluster_id)?,
        None => None,
    };
    let began_secured = directory.begins;
    let (known, key) = stored.unwrap_or_else(|| {
        let keys = KnownKeys {
            began_secured,
            ..KnownKeys::default()
        };
        (keys, None)
    });
    let is_required = known.book.is_required;
    let mut trust = Trust::plain(env.clone());
    trust.key = key.or_else(|| is_secured.then(NodeKey::generate));
    trust.state.send_modify(|it| it.known = known);
    let needs_pass = trust.standing() == Standing::Unregistered;
    // A registered key is used whatever the settings are.
    if !is_secured && needs_pass {
        return if is_required {
            Err(super::state::ONLY_WITH_KEY.to_owned())
        } else {
            Ok(Trust::plain(env))
        };
    }
    let settings = &config.security;
    if let Some(path) = &settings.cluster_secret_file {
        trust.secret = Some(read_pass("--cluster-secret-file", path, Pass::from_secret)?);
    }
    if let Some(path) = &settings.join_token_file {
        match read_pass("--join-token-file", path, Pass::from_token) {
            Ok(token) => trust.token = Some(token),
            Err(error) if needs_pass => return Err(error),
            Err(error) => tracing::info!(
                error,
                "the key of this node is registered, so it needs no token"
            ),
        }
    }
    // A recovered cluster has no tokens.
    let needs_secret = directory.begins && directory.cluster_id.is_some();
    let has_pass = trust.secret.is_some() || (trust.token.is_some() && !needs_secret);
    if needs_pass && directory.has_others && !has_pass {
        Err(NEEDS_PASS.to_owned())
    } else {
        Ok(trust)
    }
}

fn read_pass(
    flag: &str,
    path: &Path,
    parse: fn(&Secret) -> Result<Pass, PassError>,
) -> Result<Pass, String> {
    let text = Secret::read(path).map_err(|error| format!("{flag}: {error}"))?;
    parse(&text).map_err(|error| format!("{flag}: {} {error}", path.display()))
}

fn read(
    directory: &Path,
    cluster_id: &str,
) -> Result<Option<(KnownKeys, Option<NodeKey>)>, String> {
    let unusable = |name: &str, problem: &str| {
        format!(
            "{} {problem}; restore it, or delete {KEY} and {KEYS} there, and start this node with --secure and --join-token-file \
             with the output of `laminarmq cluster token`",
            directory.join(name).display()
        )
    };
    let content = |name: &str| match read_whole(&directory.join(name)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unusable(name, &format!("cannot be read: {error}"))),
        Ok(text) => Ok(Some(text)),
    };
    let (keys, key) = match (content(KEYS)?, content(KEY)?) {
        (None, None) => return Ok(None),
        (None, Some(_)) => return Err(unusable(KEYS, "is missing")),
        (Some(keys), key) => (keys, key),
    };
    let saved = serde_json::from_str::<Saved>(keys.expose()).ok();
    let saved = saved.filter(|it| it.keys.book.is_valid());
    let saved = saved.ok_or_else(|| unusable(KEYS, "is corrupt"))?;
    if saved.cluster_id != cluster_id {
        return Ok(None);
    }
    let key = key.map(|text| NodeKey::from_text(&text).ok_or_else(|| unusable(KEY, "is corrupt")));
    Ok(Some((saved.keys, key.transpose()?)))
}

fn read_whole(path: &Path) -> io::Result<Secret> {
    let mut text = String::new();
    let mut file = File::open(path)?.take(KEY_FILE_BYTES_MAX);
    file.read_to_string(&mut text)?;
    Ok(Secret::new(text))
}

/// Writes the files of a locked data directory.
#[derive(Debug)]
pub struct KeyFiles {
    directory: PathBuf,
    cluster_id: String,
    /// The lock is held during a write.
    saved: Mutex<Option<KnownKeys>>,
}

impl KeyFiles {
    /// Makes the key of this node durable, if it has one. Blocks.
    pub fn create(directory: PathBuf, cluster_id: String, trust: &Trust) -> Result<Self, String> {
        let files = Self {
            directory,
            cluster_id,
            saved: Mutex::default(),
        };
        if let Some(key) = &trust.key {
            let is_saved = |text: Secret| {
                NodeKey::from_text(&text).map(|saved| saved.public()) == Some(key.public())
            };
            // A node starts on a full disk too.
            if !read_whole(&files.directory.join(KEY)).is_ok_and(is_saved) {
                files.save(trust)?;
                files.write(KEY, key.to_text().expose().as_bytes())?;
            }
        }
        Ok(files)
    }

    /// Deletes what an earlier cluster has left, which may have had the same id. Blocks.
    pub fn discard(directory: &Path) -> Result<(), String> {
        for path in [KEY, KEYS].map(|name| directory.join(name)) {
            if path.exists() {
                let failed = |error| format!("cannot remove {}: {error}", path.display());
                std::fs::remove_file(&path).map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Makes the known keys durable, and returns them. Blocks.
    pub fn save(&self, trust: &Trust) -> Result<KnownKeys, String> {
        let mut saved = self.saved.lock().expect("no holder panics");
        let keys = trust.with(KnownKeys::clone);
        if saved.as_ref() != Some(&keys) {
            let content = Saved {
                cluster_id: self.cluster_id.clone(),
                keys: keys.clone(),
            };
            let text =
                serde_json::to_string_pretty(&content).expect("plain fields always serialize");
            if !read_whole(&self.directory.join(KEYS)).is_ok_and(|it| it.expose() == text) {
                self.write(KEYS, text.as_bytes())?;
            }
            *saved = Some(keys.clone());
        }
        Ok(keys)
    }

    fn write(&self, name: &str, content: &[u8]) -> Result<(), String> {
        let path = self.directory.join(name);
        write_private(&path, content).map_err(|error| {
            format!(
                "cannot write {}: {error}; check the permissions and the free space of the data directory",
                path.display()
            )
        })
    }
}
