//! Explains in one line why a broker did not start or has failed, with a hint.

use std::error::Error;
use std::io::{self, ErrorKind};

use laminarmq_broker::{
    BrokerConfig, BrokerFailure, ConfigError, DataDirError, FailureKind, StartError,
};
use laminarmq_text::failure::Failure;

use super::threads;

/// Converts a start error to a failure with a hint.
pub(super) fn explain(error: &StartError, config: &BrokerConfig) -> Failure {
    let failure = match error {
        StartError::Config(_) | StartError::DataDir(DataDirError::OfKafka { .. }) => {
            Failure::usage(error)
        }
        _ if error.is_failed_sync() => Failure::failed_sync(error),
        _ => Failure::failed(error),
    };
    let hint = match error {
        StartError::Listen { address, source } => {
            return Listening::kafka(config, address).explain(address, source);
        }
        StartError::Http { address, source } => {
            return Listening::http(config).explain(address, source);
        }
        StartError::Peers { address, source } => {
            return Listening::peers(config).explain(address, source);
        }
        StartError::Failed(failure) => return explain_failure(failure),
        StartError::Config(ConfigError::Range {
            setting: "limits.descriptors",
            ..
        }) => Some(String::from(
            "the limit of open files is too low: raise it with `ulimit -n` or LimitNOFILE=",
        )),
        // It names the setting to change.
        StartError::Config(
            ConfigError::Listeners(_) | ConfigError::Security(_) | ConfigError::Backup(_),
        ) => None,
        StartError::Config(_) => Some(String::from("`laminarmq config show` lists every setting")),
        StartError::Thread(_) => Some(String::from(threads::HINT)),
        // The errors for a data directory that is in use, too new or corrupt already contain a hint.
        _ => io_kind(error).map(|kind| disk_hint(kind).to_owned()),
    };
    match hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

/// Converts a fatal error of a running broker to a failure with a hint.
pub(super) fn explain_failure(failure: &BrokerFailure) -> Failure {
    let hint = match failure.kind {
        // The reason says what to do.
        FailureKind::Removed => return Failure::failed(&failure.reason),
        FailureKind::IncompleteBackup => {
            return Failure::failed(&failure.reason).hint(
                "all data is synced to disk; before you discard the data directories, start the nodes again, and run `laminarmq backup now`",
            );
        }
        FailureKind::LostDirectory => {
            "put it back before the next start. Otherwise that creates a new one, and only the records that other nodes have return"
        }
        FailureKind::LostFile => {
            "keep other programs out of the data directory, and restart the broker; `laminarmq cluster health` then names what is lost"
        }
        FailureKind::FullDisk | FailureKind::FailedSync { is_disk_full: true } => {
            "the disk is full: free some space, then restart the broker; acknowledged records are kept"
        }
        _ => {
            "see the log above, check the disk, then restart the broker; acknowledged records are kept unless their files are lost"
        }
    };
    if failure.is_failed_sync() {
        Failure::failed_sync(failure).hint(hint)
    } else {
        Failure::failed(failure).hint(hint)
    }
}

/// The kind of the first I/O error in the chain of causes.
fn io_kind(error: &(dyn Error + 'static)) -> Option<ErrorKind> {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<io::Error>() {
            return Some(error.kind());
        }
        cause = error.source();
    }
    None
}

fn disk_hint(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::PermissionDenied => {
            "give this user write permission, or choose another directory with --data-dir"
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            "the disk is full: free some space, or choose another directory with --data-dir"
        }
        ErrorKind::ReadOnlyFilesystem => {
            "choose a directory on a writable file system with --data-dir"
        }
        ErrorKind::NotADirectory | ErrorKind::AlreadyExists => {
            "something else has that name; choose another directory with --data-dir"
        }
        _ => "check --data-dir and the disk under it",
    }
}

/// A listener that could not be bound.
struct Listening {
    /// Follows the address in the error message.
    purpose: &'static str,
    port: u16,
    /// The flag that selects another address.
    flag: &'static str,
    /// An example value for the flag.
    example: &'static str,
    /// Another way to avoid the problem.
    or_else: &'static str,
}

impl Listening {
    /// `address` is the one that could not be bound.
    fn kafka(config: &BrokerConfig, address: &str) -> Self {
        let mut listeners = config.listeners().into_iter().map(|it| it.listen);
        let listener = listeners.find(|listen| address.starts_with(&listen.to_string()));
        Self {
            purpose: "",
            port: listener.unwrap_or_else(|| config.listen.clone()).port,
            flag: "--listen",
            example: "HOST:PORT",
            or_else: "",
        }
    }

    fn http(config: &BrokerConfig) -> Self {
        Self {
            purpose: " for HTTP (metrics and health)",
            port: config.http.as_ref().map_or(0, |address| address.port),
            flag: "--http",
            example: "127.0.0.1:PORT",
            or_else: ", or disable it with --http off",
        }
    }

    fn peers(config: &BrokerConfig) -> Self {
        let cluster = config.cluster.as_ref();
        let address = cluster.and_then(|c| c.listen.as_ref().or_else(|| c.own_address()));
        let address = address.or(config.join.as_ref().and_then(|it| it.listen.as_ref()));
        Self {
            purpose: " for the other nodes",
            port: address.map_or(laminarmq_broker::limits::CLUSTER_PORT_DEFAULT, |address| {
                address.port
            }),
            flag: "--cluster-listen",
            example: "HOST:PORT",
            or_else: "",
        }
    }

    fn explain(&self, address: &str, error: &io::Error) -> Failure {
        let Self {
            purpose,
            port,
            flag,
            example,
            or_else,
        } = self;
        let cannot = |reason: &str| {
            Failure::failed(format_args!(
                "cannot listen on {address}{purpose}: {reason}"
            ))
        };
        match error.kind() {
            ErrorKind::AddrInUse => cannot("another program has this port").hint(format_args!(
                "stop it (`ss -ltnp 'sport = :{port}'` shows which), or choose another port with \
                 {flag} {example}{or_else}"
            )),
            ErrorKind::PermissionDenied => cannot("no permission").hint(format_args!(
                "ports below 1024 require root; choose a higher one with {flag} {example}{or_else}"
            )),
            ErrorKind::AddrNotAvailable => cannot("this machine does not have that address").hint(
                format_args!("{flag} 0.0.0.0:PORT listens on all addresses{or_else}"),
            ),
            _ => cannot(&error.to_string()).hint(format_args!("check {flag} HOST:PORT{or_else}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use laminarmq_broker::DataDirError;

    use super::*;

    fn text(error: &StartError) -> String {
        let failure = explain(error, &BrokerConfig::default());
        failure.render(false).expect("a failure has a text")
    }

    #[test]
    fn a_taken_port_and_a_port_for_root() {
        let listen = |kind: ErrorKind| {
            text(&StartError::Listen {
                address: String::from("127.0.0.1:9092"),
                source: kind.into(),
            })
        };
        let taken = listen(ErrorKind::AddrInUse);
        assert!(
            taken.starts_with("error: cannot listen on 127.0.0.1:9092: "),
            "{taken}"
        );
        assert!(
            taken.contains("choose another port with --listen"),
            "{taken}"
        );
        assert!(listen(ErrorKind::PermissionDenied).contains("below 1024"));
        // A name that cannot be resolved has no advice of its own.
        assert!(listen(ErrorKind::NotFound).contains("check --listen HOST:PORT"));
        let http = text(&StartError::Http {
            address: String::from("127.0.0.1:8080"),
            source: ErrorKind::AddrInUse.into(),
        });
        assert!(
            http.starts_with("error: cannot listen on 127.0.0.1:8080 for HTTP "),
            "{http}"
        );
        assert!(http.contains(":8080'"), "{http}");
        assert!(
            http.contains("--http 127.0.0.1:PORT, or disable it with --http off"),
            "{http}"
        );
    }

    #[test]
    fn exit_codes_tell_whether_a_restart_helps() {
        let code = |error| explain(&error, &BrokerConfig::default()).exit_code();
        let data_dir = |source| {
            StartError::DataDir(DataDirError::Io {
                what: "write",
                path: "/data".into(),
                source,
            })
        };
        let failed_sync = || laminarmq::FailedSync::mark(ErrorKind::Other.into());
        assert_eq!(code(data_dir(failed_sync())), 74);
        assert_eq!(code(BrokerFailure::of(&failed_sync()).into()), 74);
        assert_eq!(code(data_dir(ErrorKind::Other.into())), 1);
        let reason = "the task `ticks` panicked".to_owned();
        assert_eq!(code(BrokerFailure::new(reason).into()), 1);
        assert_eq!(code(ConfigError::Cluster(String::new()).into()), 2);
    }

    #[test]
    fn a_full_disk_is_seen_in_a_failure() {
        let text = |error: io::Error| {
            let later = laminarmq::Poisoned {
                during: "a sync",
                kind: error.kind(),
            };
            [BrokerFailure::of(&error), BrokerFailure::of(&later)].map(|failure| {
                let failure = explain_failure(&failure);
                failure.render(false).expect("a failure has a text")
            })
        };
        let full = io::Error::from_raw_os_error(Errno::NOSPC.raw_os_error());
        for text in text(full) {
            assert!(text.contains("the disk is full"), "{text}");
        }
        let broken = io::Error::from_raw_os_error(Errno::IO.raw_os_error());
        for text in text(broken) {
            assert!(text.contains("check the disk"), "{text}");
        }
    }

    #[test]
    fn the_disk_speaks_through_whatever_holds_its_error() {
        let data_dir = |kind: ErrorKind| {
            text(&StartError::DataDir(DataDirError::Io {
                what: "create",
                path: "/data".into(),
                source: kind.into(),
            }))
        };
        assert!(data_dir(ErrorKind::PermissionDenied).contains("write permission"));
        assert!(data_dir(ErrorKind::StorageFull).contains("the disk is full"));
        let in_use = text(&StartError::DataDir(DataDirError::InUse {
            path: "/data".into(),
            pid: Some(1),
        }));
        assert!(
            in_use.contains("in use by another process (pid 1)"),
            "{in_use}"
        );
        assert!(!in_use.contains("check --data-dir"), "{in_use}");
    }
}
