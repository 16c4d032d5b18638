//! Helpers for tests of several areas.

use std::{
    env,
    io::{self, Write},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use async_std::task;

/// How long tests wait for something. Long enough for a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

/// A line of a configuration. On a busy machine, the nodes of the demo need more than the default timeout.
pub(crate) const LONG_TIMEOUT: &str = "fanout.timeout = '1m'\n";

/// Calls `attempt` until it returns a value. Fails the test after [`TIMEOUT`]; `what` names the awaited thing.
pub(crate) async fn eventually<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    loop {
        if let Some(found) = attempt().await {
            return found;
        }
        assert!(begin.elapsed() < TIMEOUT, "timeout after {TIMEOUT:?} while waiting for {what}");
        task::sleep(Duration::from_millis(20)).await;
    }
}

/// Says that the current test can't run on this machine. `tests/run` lists such tests at the end, and fails in CI.
pub(crate) fn left_out(why: &str) {
    // What `eprintln!` prints is hidden if the test passes.
    let line = format!("\nLEFT OUT {}: {why}\n", test_name());
    io::stderr().write_all(line.as_bytes()).unwrap();
}

/// Runs `test` where it may mount file systems, also for a user who is not root: the current test starts again, in a user and
/// mount namespace of its own. Its mounts end with it.
pub(crate) fn with_own_mounts(test: impl FnOnce()) {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "--mount"]);
        command
    };
    let may_mount = || {
        let probe = unshare().args(["mount", "-t", "tmpfs", "tmpfs"]).arg(env::temp_dir()).output();
        probe.is_ok_and(|probe| probe.status.success())
    };
    if env::var_os(ALONE).is_some() {
        test();
    } else if may_mount() {
        run_again(unshare().arg(env::current_exe().unwrap()));
    } else {
        left_out("it mounts a file system, which needs user namespaces");
    }
}

/// Runs `test` in a process of its own. All daemons in a process share the few threads of async-std, so one with much work
/// would make those of other tests miss their deadlines.
pub(crate) fn in_own_process(test: impl FnOnce()) {
    if env::var_os(ALONE).is_some() {
        test();
    } else {
        run_again(&mut Command::new(env::current_exe().unwrap()));
    }
}

/// Set in a process that was started for one test.
const ALONE: &str = "KEYVIZ_TEST_RUNS_ALONE";

fn run_again(tests: &mut Command) {
    let output = tests.args(["--exact", &test_name()]).env(ALONE, "1").output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("ok. 1 passed"), "{said}{}", String::from_utf8_lossy(&output.stderr));
}

/// Runs the cases of a test at the same time, because they mostly wait.
pub(crate) fn side_by_side<T: Send>(cases: impl IntoIterator<Item = T>, check: impl Fn(T) + Sync) {
    thread::scope(|scope| cases.into_iter().for_each(|case| drop(scope.spawn(|| check(case)))));
}

/// Each test runs in a thread with its name.
fn test_name() -> String {
    thread::current().name().unwrap().to_owned()
}
