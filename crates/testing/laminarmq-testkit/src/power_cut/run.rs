//! Creates disk images from a recording, and checks each of them once.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::calls::{Mark, SyncBug};
use super::check::check;
use super::crash_state::{CrashState, Faults};
use super::expected_state::Moment;
use super::image::Image;
use super::judge::{Broken, Sent};
use super::recording::{DATA, Recording};
use crate::TestDir;

/// Selects the images to check.
#[derive(Debug, Clone, Copy, Default)]
pub struct Plan {
    /// Number of different images.
    pub images: usize,
    /// Seed of the random choices.
    pub seed: u64,
    /// Check only the image with this number.
    pub only: Option<usize>,
    /// A simulated bug of the broker, to test the checker.
    pub bug: SyncBug,
    /// The power fails only during direct writes of segments, and tears them.
    pub tears_direct_writes: bool,
}

/// One image of this number is also checked after a restart of the broker.
const RESTART_EVERY: usize = 10;
/// Number of brokers that run at the same time.
const WORKERS: usize = 3;
/// The check stops after this number of failures.
const FAILURES_MAX: usize = 20;
/// Maximum number of rounds that create more images to replace duplicates.
const PASSES_MAX: usize = 20;

/// Statistics of a check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// Moments in the recording at which the disk changes or the broker gives a guarantee.
    pub moments: usize,
    /// Moments at which an image was created.
    pub moments_used: usize,
    /// Images that were created.
    pub drawn: usize,
    /// Images that were checked: no two have the same content and the same guarantees.
    pub checked: usize,
    /// Number of different contents among them.
    pub contents: usize,
    /// Checked images on which the broker was started twice.
    pub restarted: usize,
    /// Acknowledged records that were found, over all images.
    pub acknowledged_records: u64,
    /// End offsets received by clients that were checked, over all images.
    pub end_offsets: u64,
    /// Records read, over all images.
    pub records: u64,
    /// Topics found, over all images.
    pub topics: u64,
    /// Faults in the checked images.
    pub faults: Faults,
}

impl Totals {
    /// Adds the statistics of another recording.
    pub fn add(&mut self, other: Self) {
        self.moments += other.moments;
        self.moments_used += other.moments_used;
        self.drawn += other.drawn;
        self.checked += other.checked;
        self.contents += other.contents;
        self.restarted += other.restarted;
        self.acknowledged_records += other.acknowledged_records;
        self.end_offsets += other.end_offsets;
        self.records += other.records;
        self.topics += other.topics;
        self.faults += other.faults;
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { faults, .. } = self;
        writeln!(
            f,
            "{} of {} crash points, {} images created, {} checked ({} different disks), {} started twice",
            self.moments_used,
            self.moments,
            self.drawn,
            self.checked,
            self.contents,
            self.restarted
        )?;
        writeln!(
            f,
            "acknowledged records found: {}, end offsets checked: {}, records read: {}, topics: {}",
            self.acknowledged_records, self.end_offsets, self.records, self.topics
        )?;
        writeln!(
            f,
            "writes: {} dropped, {} kept, {} torn ({} in a repeated block), {} reordered, {} with only the length kept; {} truncations undone",
            faults.dropped_writes,
            faults.kept_writes,
            faults.torn_writes,
            faults.torn_last_blocks,
            faults.reordered_writes,
            faults.zeroed_writes,
            faults.undone_truncations
        )?;
        write!(
            f,
            "names: {} dropped, {} renames undone, {} removals undone, {} kept",
            faults.dropped_names, faults.undone_renames, faults.undone_removals, faults.kept_names
        )
    }
}

/// An image on which a guarantee is violated.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The number of the image.
    pub image: usize,
    /// The violated guarantee.
    pub broken: Broken,
    /// A copy of the image, as it was before the broker was started on it.
    pub kept: PathBuf,
    /// The command that checks it again.
    pub replay: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            image,
            broken,
            kept,
            replay,
        } = self;
        writeln!(f, "image {image}: {:?}: {}", broken.kind, broken.what)?;
        writeln!(f, "the image is kept in {}", kept.display())?;
        write!(f, "replay: {replay}")
    }
}

/// An image to check.
struct Job {
    number: usize,
    moment: Moment,
    image: Image,
    faults: Faults,
}

/// The results of all workers.
#[derive(Default)]
struct Outcome {
    totals: Totals,
    failures: Vec<Failure>,
}

impl Outcome {
    /// Whether the check stops because of its failures.
    fn is_enough(&self) -> bool {
        self.failures.len() >= FAILURES_MAX
    }
}

/// Checks images of a recording until the planned number of different ones has been checked. An image on
/// which a guarantee is violated is kept in the directory of the recording.
///
/// # Panics
/// If the recording has no moment of the planned kind.
pub fn check_images(
    recording: &Recording,
    plan: &Plan,
    progress: impl Fn(&Totals) + Sync,
) -> (Totals, Vec<Failure>) {
    let work_dir = TestDir::in_memory("power-cut-images");
    let moments = moments(recording, plan);
    assert!(
        !moments.weighted.is_empty(),
        "the recording has no moment for {plan:?}"
    );
    let sent = Sent::of(&recording.expected);
    let outcome = Mutex::new(Outcome::default());
    let mut seen = Seen::default();
    let mut drawn = 0;
    for _ in 0..PASSES_MAX {
        let missing = plan.images.saturating_sub(seen.checked.len());
        let numbers: Vec<_> = match plan.only {
            Some(only) => vec![only],
            None => (drawn..drawn + missing).collect(),
        };
        drawn += numbers.len();
        let (queue, jobs) = sync_channel(WORKERS);
        // Owned by the workers only, so that the channel closes when they have ended.
        let jobs = Arc::new(Mutex::new(jobs));
        thread::scope(|scope| {
            for _ in 0..WORKERS {
                let jobs = Arc::clone(&jobs);
                let (sent, outcome, work_dir, progress) = (&sent, &outcome, &work_dir, &progress);
                scope.spawn(move || {
                    while let Some(job) = next(&jobs) {
                        if !lock(outcome).is_enough() {
                            check_one(recording, work_dir.path(), plan, sent, &job, outcome);
                            progress(&lock(outcome).totals);
                        }
                    }
                });
            }
            drop(jobs);
            draw(recording, plan, &moments, &numbers, &mut seen, |job| {
                queue.send(job).expect("a worker receives the job");
            });
            drop(queue);
        });
        if plan.only.is_some() || seen.checked.len() >= plan.images || lock(&outcome).is_enough() {
            break;
        }
    }
    let Outcome {
        mut totals,
        mut failures,
    } = outcome.into_inner().unwrap_or_else(PoisonError::into_inner);
    totals.moments = moments.distinct;
    totals.moments_used = seen.moments.len();
    totals.drawn = drawn;
    totals.contents = seen.contents.len();
    failures.sort_by_key(|failure| failure.image);
    (totals, failures)
}

fn lock(outcome: &Mutex<Outcome>) -> std::sync::MutexGuard<'_, Outcome> {
    outcome.lock().unwrap_or_else(PoisonError::into_inner)
}

fn next(jobs: &Mutex<Receiver<Job>>) -> Option<Job> {
    jobs.lock()
        .unwrap_or_else(PoisonError::into_inner)
        .recv()
        .ok()
}

/// The moments to choose from. The more interesting ones are listed several times.
struct Moments {
    weighted: Vec<Moment>,
    distinct: usize,
}

/// The weight of a moment with unsynced names, of one before the first response of a run, and of one right
/// after a sync.
const NAMES_WEIGHT: usize = 6;
const RECOVERY_WEIGHT: usize = 10;
const SYNC_WEIGHT: usize = 2;

fn moments(recording: &Recording, plan: &Plan) -> Moments {
    let mut weighted = Vec::new();
    let mut distinct = 0;
    let mut expected = 0;
    let mut made_before_run = 0;
    let mut before = None;
    recording.replay(plan.bug, |moment, mark, disk| {
        if plan.tears_direct_writes && mark != Mark::DirectWrite {
            return;
        }
        let made = recording.expected.made_until(moment);
        let promised = made > expected;
        expected = made;
        if mark == Mark::SyncEnded {
            // The moment before the sync has the most unsynced data.
            let last = before.filter(|last: &Moment| last.run == moment.run);
            weighted.extend(last);
        }
        if before.is_none_or(|last| last.run < moment.run) {
            made_before_run = made;
        }
        before = Some(moment);
        if mark == Mark::Other && !promised {
            return;
        }
        distinct += 1;
        let weight = match mark {
            _ if disk.has_pending_names() => NAMES_WEIGHT,
            _ if made == made_before_run => RECOVERY_WEIGHT,
            Mark::SyncEnded => SYNC_WEIGHT,
            _ => 1,
        };
        weighted.extend(std::iter::repeat_n(moment, weight));
    });
    Moments { weighted, distinct }
}

/// The images created so far.
#[derive(Default)]
struct Seen {
    moments: HashSet<(usize, usize)>,
    contents: HashSet<u64>,
    /// The hash of the content, and the number of guarantees that apply.
    checked: HashSet<(u64, usize)>,
}

/// Creates the images with these numbers, in the order of their moments.
fn draw(
    recording: &Recording,
    plan: &Plan,
    moments: &Moments,
    numbers: &[usize],
    seen: &mut Seen,
    mut check: impl FnMut(Job),
) {
    let mut wanted = moments_of(plan.seed, moments, numbers);
    wanted.sort_unstable();
    let mut wanted = wanted.into_iter().peekable();
    recording.replay(plan.bug, |now, _, disk| {
        while let Some((moment, number)) = wanted.next_if(|(moment, _)| *moment <= now) {
            let rng = ChaCha8Rng::seed_from_u64(image_seed(plan.seed, number));
            let mut crash = match plan.bug {
                SyncBug::None if plan.tears_direct_writes => CrashState::tear_all(rng),
                SyncBug::None => CrashState::by_chance(rng),
                // Drops all unsynced data, so that the missing sync is noticed.
                _ => CrashState::drop_all(rng),
            };
            let (image, faults) = disk.after_power_loss(&mut crash);
            let digest = image.digest();
            let expected = recording.expected.made_until(moment);
            seen.moments.insert((moment.run, moment.step));
            seen.contents.insert(digest);
            if seen.checked.insert((digest, expected)) {
                check(Job {
                    number,
                    moment,
                    image,
                    faults,
                });
            }
        }
    });
}

fn image_seed(seed: u64, number: usize) -> u64 {
    seed.wrapping_mul(1_000_003).wrapping_add(number as u64)
}

/// Chooses the moment of each image: all moments in a random order, then again in another order.
fn moments_of(seed: u64, moments: &Moments, numbers: &[usize]) -> Vec<(Moment, usize)> {
    let count = moments.weighted.len();
    let mut orders: HashMap<usize, Vec<usize>> = HashMap::new();
    let mut moment = |number: usize| {
        let round = number / count;
        let order = orders.entry(round).or_insert_with(|| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed ^ (round as u64) << 48);
            let mut order: Vec<_> = (0..count).collect();
            order.shuffle(&mut rng);
            order
        });
        moments.weighted[order[number % count]]
    };
    numbers.iter().map(|&n| (moment(n), n)).collect()
}

fn check_one(
    recording: &Recording,
    work_dir: &Path,
    plan: &Plan,
    sent: &Sent,
    job: &Job,
    outcome: &Mutex<Outcome>,
) {
    let dir = work_dir.join(format!("image-{}", job.number));
    job.image.write(&dir).expect("an image can be written");
    // It has its own inode number, so the broker would take the image for a restored backup instead of a crash.
    let _ = fs::remove_file(dir.join(DATA).join("epoch.json"));
    let restarts = job.number.is_multiple_of(RESTART_EVERY) || plan.only.is_some();
    let expected = &recording.expected;
    let checked = check(&dir.join(DATA), expected, sent, job.moment, restarts);
    fs::remove_dir_all(&dir).expect("an image can be removed");
    let mut outcome = lock(outcome);
    outcome.totals.checked += 1;
    outcome.totals.restarted += usize::from(restarts);
    outcome.totals.faults += job.faults;
    match checked {
        Ok(compared) => {
            outcome.totals.acknowledged_records += compared.acknowledged_records;
            outcome.totals.end_offsets += compared.end_offsets;
            outcome.totals.records += compared.records;
            outcome.totals.topics += compared.topics;
        }
        Err(broken) => {
            // The image before the broker changed it.
            let kept = recording.dir().join(format!("image-{}", job.number));
            if kept.exists() {
                fs::remove_dir_all(&kept).expect("the image of an earlier check can be removed");
            }
            job.image.write(&kept).expect("an image can be written");
            let replay = format!(
                "cargo build && cargo run -p laminarmq-e2e --bin power-cut -- --recording {} --seed {} --image {}{}",
                recording.dir().display(),
                plan.seed,
                job.number,
                if plan.tears_direct_writes {
                    " --moments direct"
                } else {
                    ""
                }
            );
            outcome.failures.push(Failure {
                image: job.number,
                broken,
                kept,
                replay,
            });
        }
    }
}
