//! Waits, crashes and retries don't change what a concurrent handler does.
//!
//! Each generated handler passes a digest of everything that it has seen, in order, to every step, approval and subtask.
//! If a replay takes another course, a saved result no longer matches its input. All the handlers are correct, so none
//! may get a warning. Their waits have to be delivered in the order in which they ended, and only the losers of races may
//! be withdrawn.

#![allow(clippy::print_stdout)]

mod interpreter;
mod journal;
mod operator;
mod program;

use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use agentcoord::backend::BackendChoice;
use agentcoord::{CoordinationClient, Task};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, size, wait};

use self::journal::Journal;
use self::operator::Operator;
use crate::support::test_env::TestEnv;

const DIRECTORY_VAR: &str = "AGENTCOORD_TEST_STATE";
const THREADS_VAR: &str = "AGENTCOORD_TEST_THREADS";
const REDIS_VAR: &str = "AGENTCOORD_TEST_REDIS";

/// How many handlers are in the queue at once.
const BATCH: usize = 40;
/// How many tasks a worker takes. One that saw more of them fail would back off.
const TASKS_PER_WORKER: u8 = 6;
/// How often the operator looks at the tasks. Any more often would take time away from the worker.
const ROUND: Duration = Duration::from_millis(50);

/// When started by [`Worker`], this is the worker for either backend.
#[test]
fn generated_handlers_keep_their_course_on_sqlite() {
    let threads = std::env::var(THREADS_VAR).map_or(4, |threads| threads.parse().unwrap());
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(threads).enable_all().build().unwrap();

    match std::env::var(DIRECTORY_VAR) {
        Ok(directory) => runtime.block_on(work(directory.into())),
        Err(_) => runtime.block_on(async { check_handlers(&TestEnv::sqlite()).await }),
    }
}

/// SQLite answers reads at once, which would hide a call that depends on another one being polled.
#[tokio::test]
async fn generated_handlers_keep_their_course_on_a_distant_redis() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    proxy.delay(Duration::from_millis(1));
    check_handlers(&TestEnv::with_redis_at(&proxy.url())).await;
}

async fn check_handlers(env: &TestEnv) {
    let session = env.session("operator").detection(TEST_TIMEOUT).patience(TEST_TIMEOUT);
    let mut operator = Operator::new(env.dir.path(), session.await.unwrap());
    let mut worker = Worker::start(env);

    let seeds = Vec::from_iter(size::seeds(40, 400));
    let mut wrong = Vec::new();
    for batch in seeds.chunks(BATCH) {
        let mut open = operator.create_tasks(batch).await;
        let mut deadline = wait::Deadline::new("the handlers to end");

        while !open.is_empty() {
            worker.replace_if_killed(env);
            for (seed, id) in operator.list_due(&open).await {
                if let Some(verdict) = operator.attend_to(&id).await {
                    if let Err(problem) = verdict {
                        operator.print_evidence(seed, &id).await;
                        wrong.push(format!("seed {seed}: {problem}"));
                    }
                    open.remove(&seed);
                    deadline = wait::Deadline::new("the next handler to end");
                }
            }
            tokio::join!(deadline.pause((&open, &wrong)), tokio::time::sleep(ROUND));
        }
    }

    let (kills, retries, withdrawals) = (worker.kills, operator.retries, operator.withdrawals);
    println!("{kills} kills, {retries} retries by hand and {withdrawals} withdrawn waits");
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(seeds.len() < BATCH || (kills > 0 && retries > 0 && withdrawals > 0));
}

/// A worker in its own process. Killed on drop.
struct Worker {
    child: Child,
    kills: usize,
}

impl Worker {
    fn start(env: &TestEnv) -> Self {
        let child = Self::spawn(env, 4);
        Self { child, kills: 0 }
    }

    fn spawn(env: &TestEnv, threads: usize) -> Child {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.arg("workflow_oracle::generated_handlers_keep_their_course_on_sqlite");
        command.env(DIRECTORY_VAR, env.dir.path());
        command.env(THREADS_VAR, threads.to_string());
        command.envs(env.redis_url.iter().map(|url| (REDIS_VAR, url)));
        command.stdout(Stdio::null()).spawn().unwrap()
    }

    fn replace_if_killed(&mut self, env: &TestEnv) {
        if let Some(status) = self.child.try_wait().unwrap() {
            assert_eq!(status.signal(), Some(9));
            self.kills += 1;
            // With one thread, a task that blocks it holds up every other.
            self.child = Self::spawn(env, if self.kills.is_multiple_of(3) { 1 } else { 4 });
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

async fn work(directory: PathBuf) {
    let session = CoordinationClient::session("worker").isolated().dir(&directory);
    let session = session.state_dir(directory.join("state"));
    let session = match std::env::var(REDIS_VAR) {
        Ok(url) => session.redis_url(url).detection(TEST_TIMEOUT).patience(TEST_TIMEOUT),
        Err(_) => session.backend(BackendChoice::Sqlite),
    };
    let agent = session.await.unwrap();
    // The handlers' panics are planned, and their backtraces would be slow.
    std::panic::set_hook(Box::new(|_| {}));

    let handle = move |task: Arc<Task>| {
        let journal = Journal::of(&directory, task.id());
        async move {
            match task.parent_id() {
                Some(_) => interpreter::handle_subtask(&task).await,
                None => interpreter::handle(task, journal).await,
            }
        }
    };
    loop {
        let worker = agent.worker([]).concurrency(TASKS_PER_WORKER.into());
        worker.limit(TASKS_PER_WORKER.into()).run(handle.clone()).await.unwrap();
    }
}
