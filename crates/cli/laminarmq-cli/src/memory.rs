//! Detects the available memory: the lowest limit of the process's cgroup and its ancestors, or the memory of the
//! machine.

use std::fs;
use std::path::{Path, PathBuf};

use laminarmq_control::limits::{MEMORY_MAX, MEMORY_MIN};

/// The default of `memory`, in quarters of the available memory. The rest is for sockets and the page cache, which
/// count towards the limit of a cgroup.
const DEFAULT_QUARTERS: u64 = 3;

/// Assumed memory if it cannot be detected.
const UNKNOWN: u64 = 1 << 30;

/// The default of the setting `memory`.
pub fn default_memory() -> u64 {
    #[cfg(target_os = "macos")]
    if let Some(bytes) = laminarmq_control::sysctl::memory_bytes() {
        return share_of(bytes);
    }
    share_of(available(Path::new("/")).unwrap_or(UNKNOWN))
}

fn share_of(available: u64) -> u64 {
    let mebibyte = 1 << 20;
    let bytes = available / 4 * DEFAULT_QUARTERS;
    (bytes / mebibyte * mebibyte).clamp(MEMORY_MIN, MEMORY_MAX)
}

/// Reads the files of `/proc` and `/sys` below `root`.
fn available(root: &Path) -> Option<u64> {
    let machine = fs::read_to_string(root.join("proc/meminfo")).ok();
    let machine = machine.as_deref().and_then(total_of_machine);
    [machine, cgroup_limit(root)].into_iter().flatten().min()
}

/// `MemTotal:       24684532 kB`
fn total_of_machine(meminfo: &str) -> Option<u64> {
    let line = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1 << 10)
}

fn cgroup_limit(root: &Path) -> Option<u64> {
    let cgroups = fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let mounts = fs::read_to_string(root.join("proc/self/mountinfo")).ok()?;
    let limits = mounts.lines().filter_map(Mount::parse).flat_map(|mount| {
        let top = root.join(mount.point.trim_start_matches('/'));
        let directories = cgroups
            .lines()
            .find_map(|line| mount.path_of(line))
            .map(|path| from_leaf_to_top(&top, &path))
            .unwrap_or_default();
        directories.into_iter().flat_map(move |directory| {
            let limits = mount.limits.iter();
            limits.filter_map(move |name| read_limit(&directory.join(name)))
        })
    });
    limits.min()
}

/// The directories of the cgroup and its ancestors, if they are mounted.
fn from_leaf_to_top(top: &Path, path: &str) -> Vec<PathBuf> {
    // `..` leads out of the cgroup namespace and is ignored.
    let names = path
        .split('/')
        .filter(|name| !name.is_empty() && *name != "..");
    let mut directories = vec![top.to_path_buf()];
    for name in names {
        let next = directories.last().map(|last| last.join(name));
        directories.extend(next);
    }
    directories
}

/// Reads a limit in bytes; `max` means no limit.
fn read_limit(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// A mounted cgroup hierarchy with memory limits.
struct Mount<'a> {
    /// The cgroup that is mounted at `point`.
    root: &'a str,
    point: &'a str,
    is_second_version: bool,
    /// Names of the files that contain limits.
    limits: &'static [&'static str],
}

impl<'a> Mount<'a> {
    /// `35 24 0:30 /ROOT /POINT rw,nosuid shared:9 - cgroup2 cgroup rw`
    fn parse(line: &'a str) -> Option<Self> {
        let (mount, system) = line.split_once(" - ")?;
        let mut mount = mount.split(' ').skip(3);
        let root = mount.next()?;
        let point = mount.next()?;
        let mut system = system.split(' ');
        let kind = system.next()?;
        let options = system.nth(1)?;
        let is_second_version = match kind {
            "cgroup2" => true,
            "cgroup" if options.split(',').any(|option| option == "memory") => false,
            _ => return None,
        };
        Some(Self {
            root,
            point,
            is_second_version,
            limits: if is_second_version {
                &["memory.max", "memory.high"]
            } else {
                &["memory.limit_in_bytes"]
            },
        })
    }

    /// The path of the cgroup below the mount, if a line of `/proc/self/cgroup` belongs to this hierarchy: `0::/PATH`
    /// or `4:cpu,memory:/PATH`.
    fn path_of(&self, line: &str) -> Option<String> {
        let (_, line) = line.split_once(':')?;
        let (controllers, path) = line.split_once(':')?;
        let is_meant = if self.is_second_version {
            controllers.is_empty()
        } else {
            controllers.split(',').any(|name| name == "memory")
        };
        // A container may see only its own cgroup, but the path as on the host.
        let below = path.strip_prefix(self.root.trim_end_matches('/'));
        is_meant.then(|| below.unwrap_or_default().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Creates a directory tree with these files.
    fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let path = root.path().join(name);
            let parent = path.parent().expect("below the root");
            fs::create_dir_all(parent).expect("it can be created");
            fs::write(path, text).expect("it can be written");
        }
        root
    }

    const MEMINFO: (&str, &str) = ("proc/meminfo", "MemTotal:  8388608 kB\nMemFree: 1 kB\n");
    const SECOND: &str = "24 1 8:1 / / rw - ext4 /dev/sda rw\n\
                          35 24 0:30 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw\n";

    #[test]
    fn the_least_limit_of_nested_cgroups_counts() {
        let files = [
            MEMINFO,
            ("proc/self/mountinfo", SECOND),
            ("proc/self/cgroup", "0::/a.slice/b.service\n"),
            ("sys/fs/cgroup/a.slice/memory.max", "536870912\n"),
            ("sys/fs/cgroup/a.slice/b.service/memory.max", "max\n"),
        ];
        assert_eq!(available(tree(&files).path()), Some(512 * MIB));
        let high = ("sys/fs/cgroup/a.slice/b.service/memory.high", "268435456");
        let files = [&files[..], &[high]].concat();
        assert_eq!(available(tree(&files).path()), Some(256 * MIB));
    }

    #[test]
    fn memory_limit_is_read_from_the_cgroup_root_in_a_container() {
        for cgroup in ["0::/\n", "0::/../elsewhere\n"] {
            let files = [
                MEMINFO,
                ("proc/self/mountinfo", SECOND),
                ("proc/self/cgroup", cgroup),
                ("sys/fs/cgroup/memory.max", "1073741824\n"),
            ];
            assert_eq!(available(tree(&files).path()), Some(1024 * MIB));
        }
    }

    #[test]
    fn the_first_version_names_its_cgroups_by_controller() {
        let mounts = "40 32 0:35 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n\
                      41 32 0:36 /docker/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n";
        for cgroup in ["5:cpu:/x\n4:memory:/docker/abc/in\n", "4:memory:/in\n"] {
            let files = [
                MEMINFO,
                ("proc/self/mountinfo", mounts),
                ("proc/self/cgroup", cgroup),
                ("sys/fs/cgroup/cpu/x/memory.limit_in_bytes", "1"),
                ("sys/fs/cgroup/memory/memory.limit_in_bytes", "314572800"),
                (
                    "sys/fs/cgroup/memory/in/memory.limit_in_bytes",
                    "9223372036854771712",
                ),
            ];
            assert_eq!(available(tree(&files).path()), Some(300 * MIB));
        }
    }

    #[test]
    fn without_a_limit_it_is_the_machines_memory() {
        assert_eq!(available(tree(&[MEMINFO]).path()), Some(8192 * MIB));
        assert_eq!(available(tree(&[]).path()), None);
        assert_eq!(share_of(8192 * MIB), 6144 * MIB);
        assert_eq!(share_of(10 * MIB), MEMORY_MIN);
    }
}
