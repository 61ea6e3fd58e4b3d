//! Lets commands find the login of a secured broker on this machine.
//!
//! - A broker describes itself in a pointer file: in the state directory of its user, and in its data directory for users
//!   without a home.
//! - It locks the files while it runs. A file without a lock is stale, and never leads a command to another program's port.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use laminarmq_client::BrokerAddress;
use serde::{Deserialize, Serialize};

use crate::data_dirs;
use crate::values::address::KAFKA_PORT;

/// Only `serve` logs here, and filters of `--log-level` name its modules.
const LOG_TARGET: &str = "laminarmq::serve::local_login";
const IN_DATA_DIR: &str = "running.json";
const PREFIX: &str = "broker-";
const SUFFIX: &str = ".json";
const POINTER_BYTES_MAX: u64 = 64 << 10;
const LOOPBACK_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize, Deserialize)]
pub struct Pointer {
    /// Of the listeners that are not plaintext. Not empty.
    pub listening: Vec<SocketAddr>,
    pub advertised: Vec<String>,
    pub properties: PathBuf,
}

/// The part of a data directory that has the pointer and the login.
#[derive(Debug)]
pub struct SecurityDir {
    pub path: PathBuf,
    pub operator_file: PathBuf,
    /// Whether a setting names the data directory.
    pub is_named: bool,
}

/// The pointers of a running broker. Dropping it removes them.
#[derive(Debug, Default)]
pub struct Published(Vec<(PathBuf, File)>);

impl Drop for Published {
    fn drop(&mut self) {
        for (path, _lock) in &self.0 {
            let _ = fs::remove_file(path);
        }
    }
}

/// A broker works without the pointers, so errors are only logged.
pub fn publish(pointer: &Pointer, data_dir: &Path, security_dir: &Path) -> Published {
    let mut published = Published::default();
    pointers_of_user()
        .filter(|path| is_stale(path))
        .for_each(|path| drop(fs::remove_file(path)));
    // Containers may share a home and an address.
    let name = format!(
        "{PREFIX}{}-{}{SUFFIX}",
        pointer.listening[0].port(),
        laminarmq_security::Secret::generate().expose()
    );
    // The home of a service is its data directory, which must be empty once its visible files are deleted.
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    let of_user = state_dir()
        .filter(|it| !it.starts_with(data_dir))
        .map(|it| it.join(name));
    for path in of_user.into_iter().chain([security_dir.join(IN_DATA_DIR)]) {
        match pointer.write(&path) {
            Ok(lock) => published.0.push((path, lock)),
            Err(error) => {
                tracing::debug!(target: LOG_TARGET, %error, path = %path.display(), "cannot publish the login of local commands");
            }
        }
    }
    published
}

/// Returns the `operator.properties` of the broker that runs on this machine at `address`. Blocks.
pub(crate) fn find(address: &BrokerAddress) -> Option<PathBuf> {
    let among = |pointers: Vec<Pointer>| {
        choose(&pointers, address, KAFKA_PORT).map(|pointer| pointer.properties.clone())
    };
    let of_user = pointers_of_user().filter_map(|path| Pointer::read(&path, false));
    among(of_user.collect()).or_else(|| among(pointers_of_settings()))
}

fn choose<'a>(
    pointers: &'a [Pointer],
    address: &BrokerAddress,
    default_port: u16,
) -> Option<&'a Pointer> {
    let BrokerAddress { host, port } = address;
    let has_port = |pointer: &&Pointer| pointer.listening.iter().any(|own| own.port() == *port);
    let on_port: Vec<_> = pointers.iter().filter(has_port).collect();
    // Other commands need no name resolution here.
    let resolved = (!on_port.is_empty()).then(|| (host.as_str(), *port).to_socket_addrs());
    let resolved: Vec<_> = resolved.into_iter().flatten().flatten().collect();
    let text = address.to_string();
    let is_advertised = |pointer: &&Pointer| {
        pointer
            .advertised
            .iter()
            .any(|own| own.eq_ignore_ascii_case(&text))
    };
    let found = on_port
        .iter()
        .copied()
        .find(|pointer| resolved.iter().any(|at| pointer.listens_at(*at)));
    let found = found.or_else(|| pointers.iter().find(is_advertised));
    // A node of a cluster listens only on the address that it has for the other nodes.
    let is_default = *port == default_port && ["127.0.0.1", "localhost"].contains(&host.as_str());
    found.or_else(|| {
        let elsewhere = on_port.first().copied().filter(|_| is_default)?;
        resolved.iter().all(is_closed).then_some(elsewhere)
    })
}

/// A command for another broker, or for a tunnel, must not reach this one instead.
fn is_closed(address: &SocketAddr) -> bool {
    let connected = TcpStream::connect_timeout(address, LOOPBACK_WAIT_MAX);
    connected.is_err_and(|error| error.kind() != io::ErrorKind::TimedOut)
}

impl Pointer {
    fn listens_at(&self, address: SocketAddr) -> bool {
        let is_local = |ip: IpAddr| ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok();
        let ip = address.ip().to_canonical();
        let mut on_port = self
            .listening
            .iter()
            .filter(|it| it.port() == address.port());
        on_port.any(|own| own.ip() == ip || (own.ip().is_unspecified() && is_local(ip)))
    }

    /// Returns the lock. The file has it before it gets its name.
    fn write(&self, path: &Path) -> io::Result<File> {
        let directory = path.parent().expect("a file in a directory");
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)?;
        let temporary = path.with_extension("tmp");
        let _ = fs::remove_file(&temporary);
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary)?;
        file.try_lock()?;
        file.write_all(&serde_json::to_vec(self)?)?;
        fs::rename(&temporary, path)?;
        Ok(file)
    }

    /// `None` also if it is stale. Another user's file could direct commands anywhere, so it counts only if a setting names it.
    fn read(path: &Path, is_named: bool) -> Option<Self> {
        let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        let is_own = metadata.uid() == rustix::process::geteuid().as_raw();
        let file = File::open(path).ok().filter(|_| is_own || is_named)?;
        if !matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            return None;
        }
        let mut content = Vec::new();
        file.take(POINTER_BYTES_MAX)
            .read_to_end(&mut content)
            .ok()?;
        serde_json::from_slice(&content).ok()
    }
}

fn is_stale(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| file.try_lock_shared().is_ok())
}

/// Empty and relative variables are ignored, as the XDG Base Directory Specification requires.
fn state_dir() -> Option<PathBuf> {
    let directory = |name| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let home = || directory("HOME").filter(|home| home.is_dir());
    let base = directory("XDG_STATE_HOME").or_else(|| Some(home()?.join(".local/state")))?;
    Some(base.join("laminarmq"))
}

fn pointers_of_user() -> impl Iterator<Item = PathBuf> {
    let entries = state_dir().and_then(|it| fs::read_dir(it).ok());
    let is_pointer = |name: &str| name.starts_with(PREFIX) && name.ends_with(SUFFIX);
    (entries.into_iter().flatten().flatten())
        .filter(move |entry| entry.file_name().to_str().is_some_and(is_pointer))
        .map(|entry| entry.path())
}

fn pointers_of_settings() -> Vec<Pointer> {
    let pointer = |dir: SecurityDir| {
        let pointer = Pointer::read(&dir.path.join(IN_DATA_DIR), dir.is_named)?;
        // The broker may see the directory under another path.
        Some(Pointer {
            properties: dir.operator_file,
            ..pointer
        })
    };
    let dirs = (data_dirs::get().security_dirs)();
    dirs.into_iter().filter_map(pointer).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_finds_only_the_broker_that_is_there() {
        let other_program = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = other_program.local_addr().unwrap().port();
        let pointer = |ip: &str, port: u16| Pointer {
            listening: vec![SocketAddr::new(ip.parse().unwrap(), port)],
            advertised: vec![format!("Node.example:{}", port + 1)],
            properties: PathBuf::from(ip),
        };
        let pointers = [
            pointer("127.0.0.2", port),
            pointer("127.0.0.3", port),
            pointer("0.0.0.0", 7),
        ];
        let find = |host: &str, at: u16| {
            let address = BrokerAddress {
                host: host.to_owned(),
                port: at,
            };
            choose(&pointers, &address, port).map(|it| it.properties.to_str().unwrap())
        };
        assert_eq!(find("127.0.0.3", port), Some("127.0.0.3"));
        assert_eq!(find("127.0.0.4", port), None);
        assert_eq!(find("127.0.0.1", 7), Some("0.0.0.0"));
        assert_eq!(find("192.0.2.1", 7), None, "another machine");
        assert_eq!(find("node.example", 8), Some("0.0.0.0"));
        assert_eq!(find("127.0.0.1", port), None);
        drop(other_program);
        assert_eq!(find("127.0.0.1", port), Some("127.0.0.2"));
    }
}
