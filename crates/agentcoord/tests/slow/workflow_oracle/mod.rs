//! Waits, crashes and retries don't change what a concurrent handler does.
//!
//! Each generated handler passes a digest of everything that it has seen, in order, to every step, approval and subtask.
//! If a replay takes another course, a saved result no longer matches its input. All the handlers are correct, so none
//! may get a warning.

#![allow(clippy::print_stdout)]

mod interpreter;
mod journal;
mod program;

use std::collections::{BTreeMap, HashSet};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::Ballot;
use agentcoord::backend::BackendChoice;
use agentcoord::task::{TaskInfo, TaskStatus};
use agentcoord::workflow::WaitCause;
use agentcoord::{CoordinationClient, NewTask, Task};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, size, wait};

use self::journal::Journal;
use crate::support::find_task;
use crate::support::test_env::TestEnv;

const DIRECTORY_VAR: &str = "AGENTCOORD_TEST_STATE";
const THREADS_VAR: &str = "AGENTCOORD_TEST_THREADS";
const REDIS_VAR: &str = "AGENTCOORD_TEST_REDIS";

/// How many handlers are in the queue at once.
const BATCH: usize = 40;
/// How many tasks a worker takes. One that saw more of them fail would back off.
const TASKS_PER_WORKER: u8 = 6;
/// More than any handler has failures.
const MAX_RETRIES: usize = 50;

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
    let mut operator = Operator {
        env,
        agent: session.await.unwrap(),
        rejected: HashSet::new(),
        retries: BTreeMap::new(),
    };
    let mut worker = Worker::start(env);

    let seeds = Vec::from_iter(size::seeds(40, 400));
    let mut wrong = Vec::new();
    for batch in seeds.chunks(BATCH) {
        let mut open = operator.create_tasks(batch).await;
        let mut deadline = wait::Deadline::new("the handlers to end");

        while !open.is_empty() {
            worker.replace_if_killed(env);
            for (seed, id) in open.clone() {
                if let Some(verdict) = operator.attend_to(&id).await {
                    if let Err(problem) = verdict {
                        operator.print_evidence(seed, &id).await;
                        wrong.push(format!("seed {seed}: {problem}"));
                    }
                    open.remove(&seed);
                    deadline = wait::Deadline::new("the next handler to end");
                }
            }
            deadline.pause((&open, &wrong)).await;
        }
    }

    let retries: usize = operator.retries.values().sum();
    println!("{} kills and {retries} retries by hand", worker.kills);
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(seeds.len() < BATCH || (worker.kills > 0 && retries > 0));
}

/// The person who votes, replies and retries.
struct Operator<'a> {
    env: &'a TestEnv,
    agent: CoordinationClient,
    /// The task and the name of each request that has been rejected.
    rejected: HashSet<(String, String)>,
    retries: BTreeMap<String, usize>,
}

impl Operator<'_> {
    async fn create_tasks(&self, seeds: &[u64]) -> BTreeMap<u64, String> {
        let describe = |seed: &u64| {
            let task = NewTask::titled(format!("seed {seed}")).payload(program::generate(*seed));
            task.unwrap().max_attempts(2).backoff(Duration::from_millis(1))
        };
        let created = self.agent.create_tasks(seeds.iter().map(describe).collect()).await;
        let ids = created.unwrap().into_iter().map(|task| task.key);
        seeds.iter().copied().zip(ids).collect()
    }

    /// Does whatever a task needs. Once it has ended, returns whether it went right.
    async fn attend_to(&mut self, id: &str) -> Option<Result<(), String>> {
        let task = find_task(&self.agent, id).await;
        match task.status {
            TaskStatus::Completed => return Some(self.judge(&task).await),
            TaskStatus::Failed | TaskStatus::Dead => {
                let error = task.error.clone().unwrap_or_default();
                let retries = self.retries.entry(id.to_owned()).or_default();
                *retries += 1;
                let is_planned = ["planned", "timed out after", "lost 3 workers"]
                    .iter()
                    .any(|word| error.contains(word));
                if !is_planned || *retries > MAX_RETRIES {
                    return Some(Err(error));
                }
                match self.agent.retry_task(id).await {
                    // A step has reacted to the planned error, but none undoes anything.
                    Err(error) if error.is_unsafe_retry() => self.agent.resume_task(id).await.unwrap(),
                    retried => retried.unwrap(),
                };
            }
            _ => self.answer(&task).await,
        }
        None
    }

    async fn answer(&mut self, task: &TaskInfo) {
        let Some(wait) = task.facts().wait() else { return };
        if let WaitCause::Approval(id) = wait.cause {
            let request = self.agent.approval(id).look().await.unwrap();
            let is_first = self.rejected.insert((task.key.clone(), wait.step));
            let ballot = match request.description.as_str() {
                "Reject" => Ballot::reject("as planned"),
                "RejectOnce" if is_first => Ballot::reject("as planned"),
                _ => Ballot::approve(),
            };
            self.agent.connection().vote("ada", &request, ballot).await.unwrap();
        } else if wait.step.starts_with("reply") {
            let message = self.agent.send_to_task(&task.key, &wait.step);
            message.key(&wait.step).await.unwrap();
        }
    }

    async fn print_evidence(&self, seed: u64, id: &str) {
        let (task, store) = (find_task(&self.agent, id).await, self.agent.store().await.unwrap());
        println!("seed {seed}: {:?}", program::generate(seed));
        for event in Journal::of(self.env.dir.path(), id).read() {
            println!("  {event:?}");
        }
        println!("  {:?}", store.call_log_with_entries(&task.id).await.unwrap());
    }

    async fn judge(&self, task: &TaskInfo) -> Result<(), String> {
        let log = self.agent.store().await.unwrap().call_log(&task.id).await.unwrap();
        let journal = Journal::of(self.env.dir.path(), &task.key);
        let warning = log.warnings.into_iter().next();
        journal.find_violation().or(warning).map_or(Ok(()), Err)
    }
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
                Some(_) => Ok(task.payload()?),
                None => interpreter::handle(task, journal).await,
            }
        }
    };
    loop {
        let worker = agent.worker([]).concurrency(TASKS_PER_WORKER.into());
        worker.limit(TASKS_PER_WORKER.into()).run(handle.clone()).await.unwrap();
    }
}
