//! A process that works until it is stopped, or until it reaches a failpoint at which it must fall. It is this test
//! binary, started again. It writes its requests and their answers to disk before it continues.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use agentcoord::SessionBuilder;
use agentcoord::core::lock::LockPath;
use agentcoord_testkit::TEST_TIMEOUT;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde::{Deserialize, Serialize};

/// The environment variable with the [`Orders`] of a process.
pub(super) const ORDERS: &str = "AGENTCOORD_TEST_CRASH";
/// The place at which a process has its session, a lock and a task, and starts to work.
pub(super) const READY: &str = "ready";
/// The file that tells a process to hold nothing and to send no requests, and the file with which it confirms that.
pub(super) const REST: &str = "rest";
pub(super) const RESTS: &str = "rests";
/// The file that tells a process to continue after it was stopped at a place.
pub(super) const GOES_ON: &str = "goes-on";
/// The file with what a process has written to stderr, such as the error that has ended it.
const ERRORS: &str = "errors";

/// Sets the times of a session. Files take over only from a Redis that is gone, never from one that a busy machine makes
/// slow.
pub(super) fn with_short_timeouts(session: SessionBuilder) -> SessionBuilder {
    session
        .detection(TEST_TIMEOUT)
        .return_after(Duration::from_millis(100))
        .patience(TEST_TIMEOUT)
}

/// What happens to a process at its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Fall {
    Killed,
    Stopped,
    /// Only the thread that reaches the place waits.
    HeldUp,
}

/// Where and how a process falls.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct End {
    /// The place.
    pub(super) place: String,
    /// How often the place must be reached.
    pub(super) nth: u32,
    /// The place after which the count starts. Empty: the start of the process.
    pub(super) after: String,
    pub(super) fall: Fall,
    /// Whether Redis is killed when the count starts.
    pub(super) kills_redis: bool,
}

/// The instructions for a process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Orders {
    /// The number of the process.
    pub(super) process: u32,
    pub(super) dir: PathBuf,
    pub(super) redis_url: String,
    pub(super) end: Option<End>,
    /// Whether it moves the workspace to files by hand when it is ready.
    pub(super) moves_by_hand: bool,
    /// The title of the only task that it creates when it is ready.
    pub(super) only: Option<String>,
}

impl Orders {
    pub(super) fn new(process: u32, dir: &Path, redis_url: &str) -> Self {
        let (dir, redis_url) = (dir.to_owned(), redis_url.to_owned());
        Self {
            process,
            dir,
            redis_url,
            end: None,
            moves_by_hand: false,
            only: None,
        }
    }

    pub(super) fn start(&self) -> Process {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([
            "crashes::worker::works_as_it_is_told",
            "--exact",
            "--nocapture",
            "--test-threads=1",
        ]);
        command.env(ORDERS, serde_json::to_string(self).unwrap());
        let errors = fs::File::create(file(self, ERRORS)).unwrap();
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(errors)
            .spawn()
            .unwrap();
        Process {
            orders: self.clone(),
            child,
        }
    }
}

pub(super) fn histories(dir: &Path) -> PathBuf {
    dir.join("histories")
}

/// Returns the path of the lock that a process holds as long as it lives.
pub(super) fn kept_by(process: u32) -> LockPath {
    LockPath::parse(&format!("kept-{process}/x")).unwrap()
}

/// Tells all processes to stop.
pub(super) fn stop_all(dir: &Path) {
    fs::write(dir.join("stop"), "").unwrap();
}

/// Tells all processes to start to work.
pub(super) fn let_all_go(dir: &Path) {
    fs::write(dir.join("go"), "").unwrap();
}

/// Writes the process id of the Redis server that [`End::kills_redis`] kills.
pub(super) fn name_redis(dir: &Path, pid: u32) {
    fs::write(dir.join("redis.pid"), pid.to_string()).unwrap();
}

/// A running process. Killed on drop.
pub(super) struct Process {
    orders: Orders,
    child: Child,
}

impl Process {
    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Waits until the process rests: it holds nothing that others wait for, until it must continue.
    pub(super) async fn rests(&mut self) {
        let heard = self.file(RESTS);
        fs::write(self.file(REST), "").unwrap();
        self.wait("its rest", |_| heard.exists()).await;
    }

    /// Stops the process while it holds nothing, so that no other process waits for it.
    pub(super) async fn stop(&mut self) {
        self.rests().await;
        self.signal(Signal::STOP);
    }

    /// Lets the process continue and work, whether it rested or was stopped.
    pub(super) fn go_on(&self) {
        for what in [REST, RESTS] {
            // It may not have rested.
            drop(fs::remove_file(self.file(what)));
        }
        fs::write(self.file(GOES_ON), "").unwrap();
        self.signal(Signal::CONT);
    }

    /// Returns the titles of the tasks that it has requested, and those that were acknowledged.
    pub(super) fn tasks(&self) -> (Vec<String>, Vec<String>) {
        let text = fs::read_to_string(self.file("diary")).unwrap_or_default();
        let titles = |what| {
            text.lines()
                .filter_map(|line| line.strip_prefix(what))
                .map(str::to_owned)
                .collect()
        };
        (titles("asked "), titles("acknowledged "))
    }

    /// Returns its client id.
    pub(super) fn client(&self) -> String {
        fs::read_to_string(self.file("client")).unwrap()
    }

    /// Kills the process with `kill -9`.
    pub(super) async fn is_killed(&mut self) {
        self.signal(Signal::KILL);
        assert_eq!(self.ended().await.signal(), Some(9));
    }

    /// Waits until the process is ready.
    pub(super) async fn ready(&mut self) {
        let ready = self.file(READY);
        self.wait(READY, |_| ready.exists()).await;
    }

    /// Waits until the process has ended.
    pub(super) async fn ended(&mut self) -> ExitStatus {
        self.wait("its end", |process| process.child.try_wait().unwrap().is_some())
            .await;
        self.child.wait().unwrap()
    }

    /// Waits until the process has ended without an error.
    pub(super) async fn succeeds(&mut self) {
        let status = self.ended().await;
        assert!(
            status.success(),
            "process {}: {status}\n{}",
            self.orders.process,
            self.errors()
        );
    }

    fn errors(&self) -> String {
        fs::read_to_string(self.file(ERRORS)).unwrap_or_default()
    }

    /// Waits until the process was killed or stopped at its place.
    pub(super) async fn falls(&mut self) {
        let end = self.orders.end.clone().unwrap();
        let reached = self.file("reached");
        match end.fall {
            Fall::Killed => assert_eq!(self.ended().await.signal(), Some(9), "{end:?}"),
            Fall::Stopped => {
                let pid = Pid::from_child(&self.child);
                let stopped = || waitpid(Some(pid), WaitOptions::UNTRACED | WaitOptions::NOHANG).unwrap();
                self.wait("its stop", |_| stopped().is_some_and(|(_, status)| status.stopped()))
                    .await;
            }
            Fall::HeldUp => {
                self.wait("its place", |_| {
                    fs::read_to_string(&reached).is_ok_and(|text| text == end.place)
                })
                .await;
            }
        }
        assert_eq!(fs::read_to_string(reached).ok(), Some(end.place.clone()), "{end:?}");
    }

    /// Waits until more of its tasks are acknowledged.
    pub(super) async fn gets_on(&mut self) {
        let before = self.tasks().1.len();
        self.has_done(before + 2).await;
    }

    /// Waits until a number of its tasks are acknowledged.
    pub(super) async fn has_done(&mut self, tasks: usize) {
        self.wait("its next tasks", |process| process.tasks().1.len() >= tasks)
            .await;
    }

    async fn wait(&mut self, what: &str, has_come: impl Fn(&mut Self) -> bool) {
        let give_up = Instant::now() + TEST_TIMEOUT;
        while !has_come(self) {
            let process = self.orders.process;
            assert!(
                Instant::now() < give_up,
                "process {process}: {what} did not come\n{}",
                self.errors()
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    fn file(&self, what: &str) -> PathBuf {
        file(&self.orders, what)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // They fail only when the process has already ended.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Returns the path of a file with which the test and a process communicate.
pub(super) fn file(orders: &Orders, what: &str) -> PathBuf {
    orders.dir.join(format!("{what}-{}", orders.process))
}
