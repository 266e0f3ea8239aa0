//! A session in its own process, which tests can kill or suspend. The process is this test binary, re-executed.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord_testkit::TEST_TIMEOUT;

use crate::support::test_env::TestEnv;

const NAME_VAR: &str = "AGENTCOORD_TEST_CHILD";
const STATE_VAR: &str = "AGENTCOORD_TEST_STATE";
const REDIS_VAR: &str = "AGENTCOORD_TEST_REDIS";
const PATIENT_VAR: &str = "AGENTCOORD_TEST_PATIENT";
const TTL_VAR: &str = "AGENTCOORD_TEST_TTL";

/// A process with a session. Killed on drop.
pub(crate) struct Process {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl Process {
    /// Starts a process and waits until it has its session.
    pub(crate) fn start(env: &TestEnv, name: &str, ttl: Duration) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([
            "child::child_process_runs_commands",
            "--exact",
            "--nocapture",
            "--test-threads=1",
        ]);
        command
            .env(NAME_VAR, name)
            .env(STATE_VAR, env.dir.path())
            .env(TTL_VAR, ttl.as_millis().to_string());
        if let Some(url) = &env.redis_url {
            command.env(REDIS_VAR, url);
        }
        if env.is_patient {
            command.env(PATIENT_VAR, "1");
        }

        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let stdin = child.stdin.take().unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());

        let mut process = Self { child, stdin, stdout };
        assert_eq!(process.read_reply(), "ready");
        process
    }

    /// Sends a command and waits for the reply.
    pub(crate) fn send(&mut self, command: &str) -> String {
        writeln!(self.stdin, "{command}").unwrap();
        self.read_reply()
    }

    fn read_reply(&mut self) -> String {
        loop {
            let mut line = String::new();
            assert!(self.stdout.read_line(&mut line).unwrap() > 0, "the process has exited");
            // Any other line comes from the test harness.
            if let Some((_, text)) = line.split_once("@ ") {
                return text.trim().to_owned();
            }
        }
    }

    /// Kills the process with `kill -9`.
    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
    }

    pub(crate) fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_raw(i32::try_from(self.child.id()).unwrap()).unwrap();
        rustix::process::kill_process(pid, signal).unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

fn reply(text: &str) {
    let mut out = std::io::stdout();
    writeln!(out, "@ {text}").unwrap();
    out.flush().unwrap();
}

/// When started by [`Process`], runs the commands on its stdin. Otherwise, it tests [`Process`] itself.
#[tokio::test(flavor = "multi_thread")]
async fn child_process_runs_commands() {
    let var = |name| std::env::var(name).ok();
    let Some(name) = var(NAME_VAR) else {
        let env = TestEnv::sqlite();
        let mut process = Process::start(&env, "one", Duration::from_secs(30));
        assert_eq!(process.send("lock a"), "held");
        assert_eq!(process.send("release"), "released");
        return;
    };

    let dir = std::path::PathBuf::from(var(STATE_VAR).unwrap());
    let ttl = Duration::from_millis(var(TTL_VAR).unwrap().parse().unwrap());
    let mut session = CoordinationClient::session(name)
        .isolated()
        .role("Engineer")
        .dir(&dir)
        .state_dir(dir.join("state"))
        .ttl(ttl);
    session = match var(REDIS_VAR) {
        Some(url) => session.redis_url(url),
        None => session.backend(BackendChoice::Sqlite),
    };
    if var(PATIENT_VAR).is_some() {
        session = session.detection(TEST_TIMEOUT).patience(TEST_TIMEOUT);
    }
    let session = session.await.unwrap();
    reply("ready");

    let mut held = None;
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        match line.split_once(' ') {
            Some(("lock", path)) => match session.lock_file(path).wait(TEST_TIMEOUT).await {
                Ok(lock) => {
                    held = Some(lock);
                    reply("held");
                }
                Err(error) => reply(&format!("{error:?}")),
            },
            // Claims a task and never finishes it.
            None if line == "work" => {
                let handler = |task: std::sync::Arc<agentcoord::Task>| async move {
                    reply(task.id());
                    std::future::pending::<Result<(), agentcoord::Failure>>().await
                };
                drop(session.worker([]).run(handler).await);
            }
            _ => match held.take().unwrap().release().await {
                Ok(()) => reply("released"),
                Err(error) => reply(&format!("{error:?}")),
            },
        }
    }

    session.close().await.unwrap();
}
