use super::*;
use crate::commands::broker::Running;
use crate::commands::said;
use crate::{TestDir, eventually};

/// Starts a shell script in place of the broker.
#[track_caller]
fn start_script(dir: &TestDir, script: &str) -> BrokerProcess {
    let program = dir.join("fake");
    std::fs::write(&program, script).expect("written");
    BrokerBuilder::with_program(&program, &dir.join("data"))
        .wrapper(&["sh"])
        .start()
}

/// The panic message of `work`.
fn panic_text(work: impl FnOnce()) -> String {
    let payload =
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).expect_err("a panic");
    *payload.downcast::<String>().expect("a formatted message")
}

#[test]
fn a_broker_restarts_on_the_same_port() {
    let dir = TestDir::new("broker");
    let script = "trap 'exit 7' TERM; echo \"ready kafka=127.0.0.1:4567 args=$*\"; while :; do sleep 0.01; done";
    let mut broker = start_script(&dir, script);
    assert_eq!(broker.addr(), SocketAddr::from(([127, 0, 0, 1], 4567)));
    assert!(
        broker
            .output()
            .contains("args=serve --listen 127.0.0.1:0 --data-dir"),
        "{}",
        broker.output()
    );
    assert!(broker.resident_bytes() > 0);
    assert!(broker.is_running());
    broker.sigterm();
    assert_eq!(broker.wait_for_exit().code(), Some(7));
    broker.restart();
    assert!(
        broker
            .output()
            .contains("args=serve --listen 127.0.0.1:4567 "),
        "{}",
        broker.output()
    );
    broker.kill9();
    assert!(!broker.is_running());
}

#[test]
fn a_dropped_broker_is_killed() {
    let dir = TestDir::new("broker");
    let broker = start_script(
        &dir,
        "echo ready kafka=127.0.0.1:4567; while :; do sleep 0.01; done",
    );
    let proc_dir = format!("/proc/{}", broker.pid());
    assert!(Path::new(&proc_dir).exists());
    drop(broker);
    eventually("it is gone", Deadline::seconds(10), || {
        (!Path::new(&proc_dir).exists()).then_some(())
    });
}

#[test]
fn a_broker_that_exits_during_startup_fails_the_test() {
    let dir = TestDir::new("broker");
    let text = panic_text(|| drop(start_script(&dir, "echo the port is in use >&2; exit 2")));
    assert!(text.contains("exited early, exit status: 2"), "{text}");
}

#[test]
fn a_failed_restart_can_be_retried() {
    let dir = TestDir::new("broker");
    let script = "[ ! -e full ] || { echo no room >&2; exit 1; }; echo ready kafka=127.0.0.1:4567; while :; do sleep 0.01; done";
    let mut broker = start_script(&dir, script);
    broker.kill9();
    std::fs::write(dir.join("full"), "").expect("written");
    let why = broker.try_restart().expect_err("a reason");
    assert!(
        why.contains("exit status: 1") && why.contains("no room"),
        "{why}"
    );
    assert!(!broker.is_running());
    std::fs::remove_file(dir.join("full")).expect("removed");
    broker.restart();
    assert!(broker.is_running());
}

#[test]
fn killing_a_crashed_broker_fails_the_test() {
    let dir = TestDir::new("broker");
    // Wait until it is ready before it is signalled.
    let script =
        "trap 'exit 3' TERM; echo ready kafka=127.0.0.1:4567; while :; do sleep 0.01; done";
    let mut broker = start_script(&dir, script);
    broker.sigterm();
    eventually("it exits", Deadline::seconds(10), || {
        (!broker.is_running()).then_some(())
    });
    let text = panic_text(|| broker.kill9());
    assert!(
        text.contains("exited before it was killed, exit status: 3"),
        "{text}"
    );
}

/// What a broker logs for a panic: as text, and as JSON.
const PANICS: [&str; 2] = [
    "thread 'io' panicked at a.rs:1:1:",
    r#"{"level":"ERROR","message":"a panic: no"}"#,
];

#[test]
fn a_broker_that_logs_a_panic_and_goes_on_fails_the_test() {
    let dir = TestDir::new("broker");
    for line in PANICS {
        // Only its first start has the panic.
        let script = "[ ! -e panic ] || { cat panic >&2; rm panic; }; echo ready kafka=127.0.0.1:4567; exec sleep 600";
        let start = || {
            std::fs::write(dir.join("panic"), format!("{line}\n")).expect("written");
            start_script(&dir, script)
        };
        assert!(panic_text(|| drop(start())).contains(line));
        let restart = || {
            let mut broker = start();
            broker.kill9();
            broker.restart();
        };
        assert!(panic_text(restart).contains(line));
    }
}

#[test]
fn a_command_that_logs_a_panic_fails_the_test() {
    for line in PANICS {
        let command = || {
            let mut command = Command::new("sh");
            command.args(["-c", "echo \"$0\" >&2; echo logged", line]);
            command
        };
        let running = || drop(Running::start(&mut command()).line());
        assert!(panic_text(running).contains(line));
        assert!(panic_text(|| drop(said(&mut command()))).contains(line));
        assert!(panic_text(|| drop(run(&mut command(), Deadline::seconds(30)))).contains(line));
    }
}

#[test]
fn the_address_is_read_from_the_ready_line_only() {
    let addr = SocketAddr::from(([127, 0, 0, 1], 4567));
    assert_eq!(ready_addr("ready kafka=127.0.0.1:4567"), Some(addr));
    assert_eq!(
        ready_addr("laminarmq: ready kafka=127.0.0.1:4567 data=/x"),
        Some(addr)
    );
    assert_eq!(ready_addr("listening on 127.0.0.1:4567"), None);
    assert_eq!(ready_addr("ready kafka="), None);
}

#[test]
fn the_resident_size_is_read_in_bytes() {
    assert_eq!(
        resident_bytes("Name:\tx\nVmHWM:\t  9 kB\nVmRSS:\t    12 kB\n"),
        Some(12 * 1024)
    );
    assert_eq!(resident_bytes("Name:\tx\n"), None);
}
