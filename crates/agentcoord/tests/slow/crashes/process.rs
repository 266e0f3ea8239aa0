//! A child process that works until it's told to stop, or until it reaches its failpoint. It's this test binary,
//! re-executed. It logs each request and response to disk before it continues.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use agentcoord::core::lock::LockPath;
use agentcoord::session::SessionBuilder;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde::{Deserialize, Serialize};

/// The environment variable that holds a process's [`ChildConfig`].
pub(super) const CONFIG_VAR: &str = "AGENTCOORD_TEST_CRASH";
/// The failpoint at which a process has a session, a lock and a task, and starts working.
pub(super) const READY: &str = "ready";
/// The file that tells a process to go idle, and the file with which it confirms that it has.
pub(super) const IDLE_REQUEST: &str = "rest";
pub(super) const IDLE_ACK: &str = "rests";
/// The file that tells a process to resume from its failpoint.
pub(super) const RESUME: &str = "goes-on";
/// The file that captures a process's stderr.
const STDERR: &str = "errors";

/// Sets a session's timeouts. It fails back quickly, but never fails over just because a busy machine makes Redis slow.
pub(super) fn with_test_timeouts(session: SessionBuilder) -> SessionBuilder {
    session
        .detection(TEST_TIMEOUT)
        .return_after(Duration::from_millis(100))
        .patience(TEST_TIMEOUT)
}

/// What happens to a process at its failpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum FaultKind {
    Kill,
    Suspend,
    /// Only the thread that reaches the failpoint is blocked.
    BlockThread,
}

/// Where and how a process fails.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Fault {
    pub(super) failpoint: String,
    /// How many times the failpoint must be reached.
    pub(super) nth: u32,
    /// The failpoint after which counting starts. If it's empty, counting starts with the process.
    pub(super) after: String,
    pub(super) kind: FaultKind,
    /// Whether to kill Redis when counting starts.
    pub(super) kills_redis: bool,
}

/// Tells a child process what to do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ChildConfig {
    /// The process's number in the history.
    pub(super) process: u32,
    pub(super) dir: PathBuf,
    pub(super) redis_url: String,
    pub(super) fault: Option<Fault>,
    /// Whether to switch the workspace to SQLite once it's ready.
    pub(super) switches_manually: bool,
    /// The title of a task to create as soon as it's ready.
    pub(super) first_task: Option<String>,
}

impl ChildConfig {
    pub(super) fn new(process: u32, dir: &Path, redis_url: &str) -> Self {
        Self {
            process,
            dir: dir.to_owned(),
            redis_url: redis_url.to_owned(),
            fault: None,
            switches_manually: false,
            first_task: None,
        }
    }

    pub(super) fn start(&self) -> Process {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([
            "crashes::worker::child_process_runs_its_workload",
            "--exact",
            "--nocapture",
            "--test-threads=1",
        ]);
        command.env(CONFIG_VAR, serde_json::to_string(self).unwrap());

        let errors = fs::File::create(signal_file(self, STDERR)).unwrap();
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(errors)
            .spawn()
            .unwrap();

        Process {
            config: self.clone(),
            child,
        }
    }
}

pub(super) fn history_dir(dir: &Path) -> PathBuf {
    dir.join("histories")
}

/// Returns the path that a process keeps locked for as long as it lives.
pub(super) fn own_lock_path(process: u32) -> LockPath {
    LockPath::parse(&format!("kept-{process}/x")).unwrap()
}

/// Tells all processes to stop.
pub(super) fn stop_all(dir: &Path) {
    fs::write(dir.join("stop"), "").unwrap();
}

/// Tells all processes to start working.
pub(super) fn start_all(dir: &Path) {
    fs::write(dir.join("go"), "").unwrap();
}

/// Records the PID of the Redis server, for [`Fault::kills_redis`].
pub(super) fn write_redis_pid(dir: &Path, pid: u32) {
    fs::write(dir.join("redis.pid"), pid.to_string()).unwrap();
}

/// A running process. Killed on drop.
pub(super) struct Process {
    config: ChildConfig,
    child: Child,
}

impl Process {
    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Makes the process go idle, holding nothing that others wait for, until it's resumed.
    pub(super) async fn make_idle(&mut self) {
        let confirmation = self.file(IDLE_ACK);
        fs::write(self.file(IDLE_REQUEST), "").unwrap();
        self.wait("to go idle", |_| confirmation.exists()).await;
    }

    /// Suspends the process while it's idle, so that no other process waits for it.
    pub(super) async fn suspend(&mut self) {
        self.make_idle().await;
        self.signal(Signal::STOP);
    }

    /// Resumes the process, whether it's idle or suspended.
    pub(super) fn resume(&self) {
        for name in [IDLE_REQUEST, IDLE_ACK] {
            // It may not have been idle.
            drop(fs::remove_file(self.file(name)));
        }
        fs::write(self.file(RESUME), "").unwrap();
        self.signal(Signal::CONT);
    }

    /// Returns the titles of the tasks that it requested, and of those that were acknowledged.
    pub(super) fn tasks(&self) -> (Vec<String>, Vec<String>) {
        let text = fs::read_to_string(self.file("diary")).unwrap_or_default();
        let titles = |name| {
            text.lines()
                .filter_map(|line| line.strip_prefix(name))
                .map(str::to_owned)
                .collect()
        };
        (titles("asked "), titles("acknowledged "))
    }

    pub(super) fn client_id(&self) -> String {
        fs::read_to_string(self.file("client")).unwrap()
    }

    /// Kills the process with `kill -9`.
    pub(super) async fn kill(&mut self) {
        self.signal(Signal::KILL);
        assert_eq!(self.wait_for_exit().await.signal(), Some(9));
    }

    pub(super) async fn wait_until_ready(&mut self) {
        let ready = self.file(READY);
        self.wait("to become ready", |_| ready.exists()).await;
    }

    pub(super) async fn wait_for_exit(&mut self) -> ExitStatus {
        self.wait("to exit", |process| process.child.try_wait().unwrap().is_some())
            .await;
        self.child.wait().unwrap()
    }

    /// Waits for the process to exit, and checks that it succeeded.
    pub(super) async fn assert_succeeds(&mut self) {
        let status = self.wait_for_exit().await;
        assert!(
            status.success(),
            "process {}: {status}\n{}",
            self.config.process,
            self.stderr()
        );
    }

    fn stderr(&self) -> String {
        fs::read_to_string(self.file(STDERR)).unwrap_or_default()
    }

    /// Waits until the process has been killed, suspended or blocked at its failpoint.
    pub(super) async fn wait_for_fault(&mut self) {
        let fault = self.config.fault.clone().unwrap();
        let reached = self.file("reached");
        match fault.kind {
            FaultKind::Kill => assert_eq!(self.wait_for_exit().await.signal(), Some(9), "{fault:?}"),
            FaultKind::Suspend => {
                let pid = Pid::from_child(&self.child);
                let stopped = || waitpid(Some(pid), WaitOptions::UNTRACED | WaitOptions::NOHANG).unwrap();
                self.wait("to be suspended", |_| {
                    stopped().is_some_and(|(_, status)| status.stopped())
                })
                .await;
            }
            FaultKind::BlockThread => {
                self.wait("to reach its failpoint", |_| {
                    fs::read_to_string(&reached).is_ok_and(|text| text == fault.failpoint)
                })
                .await;
            }
        }

        assert_eq!(
            fs::read_to_string(reached).ok(),
            Some(fault.failpoint.clone()),
            "{fault:?}"
        );
    }

    /// Waits until two more of its tasks have been acknowledged.
    pub(super) async fn wait_for_progress(&mut self) {
        let before = self.tasks().1.len();
        self.wait_for_tasks(before + 2).await;
    }

    /// Waits until at least this many of its tasks have been acknowledged.
    pub(super) async fn wait_for_tasks(&mut self, tasks: usize) {
        self.wait("to create more tasks", |process| process.tasks().1.len() >= tasks)
            .await;
    }

    async fn wait(&mut self, what: &str, condition: impl Fn(&mut Self) -> bool) {
        let what = format!("process {} {what}", self.config.process);
        let deadline = wait::Deadline::new(&what);
        while !condition(self) {
            deadline.pause(self.stderr()).await;
        }
    }

    fn file(&self, name: &str) -> PathBuf {
        signal_file(&self.config, name)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // These only fail if the process has already exited.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Returns the path of a file that the test and a process use to communicate.
pub(super) fn signal_file(config: &ChildConfig, name: &str) -> PathBuf {
    config.dir.join(format!("{name}-{}", config.process))
}
