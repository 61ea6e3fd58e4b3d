use super::*;
use laminarmq::{FileEnv, Log, LogOptions, poll_ready};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::routing::ShardInput;
use laminarmq_broker_node::config::BuildInfo;
use laminarmq_broker_node::disk::data_dir::JournalDir;
use laminarmq_broker_node::limits::journal::{self, COPY_BYTES_MAX, ENTRY_BYTES_MAX};
use laminarmq_replica::{
    Membership, PersistDone, PersistJob, Replica, ReplicaConfig, ReplicaId, StateDir,
};
use laminarmq_shard::Input;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::mpsc;

/// A directory whose syncs fail once `broken` is set.
struct Fragile {
    dir: StateDir,
    broken: Arc<AtomicBool>,
}

impl StateFs for Fragile {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.dir.read(name)
    }

    fn write(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.dir.write(name, bytes)
    }

    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.dir.append(name, bytes)
    }

    fn truncate(&mut self, name: &str, length: u64) -> io::Result<()> {
        self.dir.truncate(name, length)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        if self.broken.load(Ordering::SeqCst) {
            return Err(io::Error::other("the disk is gone"));
        }
        self.dir.sync(name)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.dir.rename(from, to)
    }

    fn sync_names(&mut self) -> io::Result<()> {
        self.dir.sync_names()
    }
}

fn replica(root: &Path, group: u64) -> Replica<FileEnv> {
    let env = FileEnv::new(root.join(group.to_string())).unwrap();
    let options = LogOptions {
        initial_index: 1,
        auto_roll: false,
        ..LogOptions::default()
    };
    let log = poll_ready(Log::open_with(env, options)).unwrap();
    let members = Membership::of_voters([ReplicaId(1)]);
    let mut config = ReplicaConfig::new(GroupId(group), ReplicaId(1), members);
    config.journal_name = Some(group.to_string().into());
    Replica::open(config, log, None, Box::new(|| 7)).unwrap()
}

fn metrics() -> Arc<Metrics> {
    Arc::new(Metrics::new(&Env::system(), BuildInfo::default()))
}

struct Bench {
    root: tempfile::TempDir,
    flusher: Flusher,
    threads: FlushThreads,
    mailbox: mpsc::Receiver<ShardInput>,
    broken: Arc<AtomicBool>,
    results: Vec<ShardInput>,
}

fn flush_job(job: Box<PersistJob<FileEnv>>) -> FlushJob {
    FlushJob {
        job,
        entries: 1,
        shard: 0,
    }
}

fn unpack(input: ShardInput) -> Vec<ShardInput> {
    match input {
        Input::Several(inputs) => inputs,
        single => vec![single],
    }
}

impl Bench {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let broken = Arc::new(AtomicBool::new(false));
        let dir = StateDir::new(root.path());
        let states = RaftStateFile::open(Fragile {
            dir,
            broken: Arc::clone(&broken),
        })
        .unwrap();
        let (sender, mailbox) = mpsc::channel(64);
        let router = Arc::new(Router::new(vec![sender]));
        let space = laminarmq_broker_node::disk::space::open(root.path()).unwrap();
        let limits = journal::limits(1 << 30, 8 << 20, 1 << 20);
        let journal = NodeJournal::new(
            JournalDir::new(root.path(), Arc::clone(&space)),
            limits,
            Box::new(|| 7),
        );
        let budget = Arc::new(DiskBudget::new(Env::system()));
        let buffers = (
            space.write_behind(1 << 20),
            OpenFiles::default(),
            DirectWrites::Auto,
        );
        let flusher = Flusher::new(router, space, budget, buffers, metrics(), FailStop::new());
        let threads = flusher.start(2, states, journal).unwrap();
        Self {
            root,
            flusher,
            threads,
            mailbox,
            results: Vec::new(),
            broken,
        }
    }

    /// Submits the first job of a replica, which holds its vote and its first entry.
    fn submit(&self, replica: &mut Replica<FileEnv>) {
        let job = replica
            .advance()
            .unwrap()
            .persist
            .expect("a new leader saves its vote");
        assert!(job.ticket.is_some() && job.state.is_some());
        self.flusher.submit(&mut vec![flush_job(job)]);
    }

    fn result(&mut self) -> (GroupId, PersistDone) {
        if self.results.is_empty() {
            self.results = unpack(self.mailbox.blocking_recv().unwrap());
        }
        match self.results.pop() {
            Some(Input::Persisted { group, done }) => (group, done),
            _ => panic!("only results come"),
        }
    }

    /// Returns the groups in the journal, as the next start would read them.
    fn stored(&self) -> Vec<u64> {
        let journal = RaftStateFile::open(StateDir::new(self.root.path())).unwrap();
        journal.groups().map(|state| state.group.0).collect()
    }
}

#[test]
fn jobs_complete_after_their_state_is_saved() {
    let mut bench = Bench::new();
    let mut replicas: Vec<_> = (1..=20)
        .map(|group| replica(bench.root.path(), group))
        .collect();
    replicas
        .iter_mut()
        .for_each(|replica| bench.submit(replica));
    let (group, done) = bench.result();
    assert!(bench.stored().contains(&group.0));
    let replica = &mut replicas[usize::try_from(group.0).unwrap() - 1];
    replica.on_persisted(done).unwrap();
    assert!(replica.advance().is_ok() && replica.is_watermark_known());
    bench.threads.finish();
    let mut rest = bench.results.len();
    while let Ok(results) = bench.mailbox.try_recv() {
        rest += unpack(results).len();
    }
    assert_eq!(rest, 19);
}

#[test]
fn failed_save_is_reported_to_all_replicas() {
    let mut bench = Bench::new();
    let mut replicas: Vec<_> = (1..=3)
        .map(|group| replica(bench.root.path(), group))
        .collect();
    bench.broken.store(true, Ordering::SeqCst);
    replicas
        .iter_mut()
        .for_each(|replica| bench.submit(replica));
    for _ in 0..3 {
        let (group, done) = bench.result();
        let replica = &mut replicas[usize::try_from(group.0).unwrap() - 1];
        // The reported reason is the same, whichever shard reports the failure first.
        let fatal = replica.on_persisted(done).unwrap_err().to_string();
        assert!(fatal.contains("the disk is gone"), "{fatal}");
    }
    // The failure is permanent: after a failed sync, the state of the disk is unknown.
    bench.broken.store(false, Ordering::SeqCst);
    let mut late = replica(bench.root.path(), 4);
    bench.submit(&mut late);
    assert!(late.on_persisted(bench.result().1).is_err());
}

#[test]
fn forgotten_groups_are_removed_and_final_states_kept() {
    let mut bench = Bench::new();
    let mut replicas: Vec<_> = (1..=3)
        .map(|group| replica(bench.root.path(), group))
        .collect();
    for replica in &mut replicas {
        bench.submit(replica);
        let done = bench.result().1;
        replica.on_persisted(done).unwrap();
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    runtime.block_on(bench.flusher.forget(vec![GroupId(2)]));
    assert_eq!(bench.stored(), [1, 3]);
    let (_, state) = replica(bench.root.path(), 5).close();
    bench.flusher.save_last(state);
    let Bench { root, threads, .. } = bench;
    threads.finish();
    let journal = RaftStateFile::open(StateDir::new(root.path())).unwrap();
    assert_eq!(
        journal
            .groups()
            .map(|state| state.group.0)
            .collect::<Vec<_>>(),
        [1, 3, 5]
    );
}

/// Appends to new logs in one step, and returns whether that has used the journal.
fn is_journaled(logs: u64, sizes: &[usize]) -> bool {
    let mut bench = Bench::new();
    let mut replicas: Vec<_> = (1..=logs)
        .map(|group| replica(bench.root.path(), group))
        .collect();
    let mut jobs = Vec::new();
    for replica in &mut replicas {
        bench.submit(replica);
        replica.on_persisted(bench.result().1).unwrap();
        for (token, bytes) in (1..).map(laminarmq_replica::Token).zip(sizes) {
            replica
                .propose_command(vec![1; *bytes].into(), token)
                .unwrap();
        }
        let job = flush_job(replica.advance().unwrap().persist.unwrap());
        jobs.push(FlushJob {
            entries: sizes.len() as u64,
            ..job
        });
    }
    bench.flusher.submit(&mut jobs);
    (0..logs).for_each(|_| drop(bench.result()));
    let file = bench.root.path().join("journal-0");
    let is_used = || file.metadata().is_ok_and(|it| it.len() > 512);
    let was_used = is_used();
    bench.threads.finish();
    assert!(!is_used(), "a clean shutdown empties the journal");
    was_used
}

#[test]
fn only_short_appends_and_small_ones_of_several_logs_use_the_journal() {
    assert!(is_journaled(1, &[100]));
    assert!(is_journaled(5, &[journal::SHORT_COPY_BYTES_MAX]));
    assert!(!is_journaled(1, &[journal::SHORT_COPY_BYTES_MAX]));
    assert!(!is_journaled(5, &[ENTRY_BYTES_MAX]));
}

#[test]
fn backlog_of_small_appends_stays_in_the_journal() {
    assert!(is_journaled(5, &[16 << 10; 8]));
    assert!(!is_journaled(5, &[COPY_BYTES_MAX / 16; 16]));
}
