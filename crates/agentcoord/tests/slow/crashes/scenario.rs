//! A workspace with its own Redis, a victim process and a survivor, and the checks to run after a crash.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::agent::Tick;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::lock::LockPath;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{TaskFilter, TaskQueue};
use agentcoord::internal::Condition;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::history::locks::{Call, Outcome, check};
use agentcoord_testkit::history::{self, Recorder};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::process::{
    ChildConfig, Fault, Process, history_dir, own_lock_path, start_all, stop_all, with_test_timeouts, write_redis_pid,
};
use super::worker::{lock, release};
use crate::support::test_env::TestEnv;

/// The process numbers of the victim, the test itself and the first survivor.
const VICTIM: u32 = 1;
const TEST: u32 = 2;
const SURVIVOR: u32 = 3;

/// Long enough for many rounds of work.
const SETTLE_TIME: Duration = Duration::from_millis(200);

pub(super) struct Scenario {
    pub(super) server: RedisServer,
    pub(super) env: TestEnv,
    pub(super) observer: Connection,
    pub(super) victim: Option<Process>,
    pub(super) survivor: Option<Process>,
    /// Earlier survivors that have since been killed.
    killed: Vec<Process>,
    session: Option<CoordinationClient>,
    recorder: Recorder,
}

/// Opens a connection without a session.
fn connect_observer(env: &TestEnv) -> Connection {
    Connection::unopened(env.config(), ProcessLifetime::OneShot).unwrap()
}

/// Switches to Redis as a person would, who tries again if a busy machine makes the connection time out.
pub(super) async fn switch_to_redis(operator: &Connection) {
    let deadline = wait::Deadline::new("the switch to Redis");
    while let Err(error) = operator.switch(EngineKind::Redis, "human:eve").await {
        assert!(matches!(error, Error::Unavailable { .. }), "{error:?}");
        deadline.pause(error).await;
    }
}

impl Scenario {
    /// Creates a workspace. If `is_persistent`, Redis keeps its data across a restart.
    pub(super) fn new(is_persistent: bool) -> Self {
        let append_only = if is_persistent { "yes" } else { "no" };
        let server = RedisServer::start_with(&RedisServer::binaries()[0], &["--appendonly", append_only]);

        let env = TestEnv::with_redis_at(&server.url());
        fs::create_dir_all(history_dir(env.dir.path())).unwrap();
        write_redis_pid(env.dir.path(), server.pid());

        Self {
            observer: connect_observer(&env),
            recorder: Recorder::create(&history_dir(env.dir.path()), TEST),
            server,
            env,
            victim: None,
            survivor: None,
            killed: Vec::new(),
            session: None,
        }
    }

    fn config(&self, process: u32) -> ChildConfig {
        ChildConfig::new(process, self.env.dir.path(), self.env.redis_url.as_ref().unwrap())
    }

    pub(super) fn start_victim(&mut self, fault: Fault, switches_manually: bool) {
        let config = ChildConfig {
            fault: Some(fault),
            switches_manually,
            ..self.config(VICTIM)
        };
        self.victim = Some(config.start());
    }

    pub(super) fn start_survivor(&mut self) {
        let number = SURVIVOR + u32::try_from(self.killed.len()).unwrap();
        self.survivor = Some(self.config(number).start());
    }

    /// Returns a workspace that has data in Redis, but has lost all its local state.
    pub(super) async fn without_local_state() -> Self {
        let mut scenario = Self::new(false);
        scenario.start_survivor();
        scenario.start_working();
        scenario.survivor().wait_for_tasks(5).await;

        let mut process = scenario.survivor.take().unwrap();
        scenario.recorder.invoke(Call::End { process: SURVIVOR });
        process.kill().await;
        scenario.killed.push(process);

        scenario.delete_local_state();
        scenario
    }

    pub(super) fn delete_local_state(&mut self) {
        let state = self.env.dir.path().join("state");
        fs::remove_dir_all(state.join("namespaces").join(self.observer.namespace())).unwrap();
        self.observer = connect_observer(&self.env);
    }

    pub(super) fn start_working(&self) {
        start_all(self.env.dir.path());
    }

    pub(super) fn victim(&mut self) -> &mut Process {
        self.victim.as_mut().unwrap()
    }

    pub(super) fn survivor(&mut self) -> &mut Process {
        self.survivor.as_mut().unwrap()
    }

    /// Starts both processes and lets them work. Whichever starts first becomes the leader.
    pub(super) async fn start_both(&mut self, fault: Fault, victim_leads: bool) {
        if victim_leads {
            self.start_victim(fault, false);
            self.victim().wait_until_ready().await;
            self.start_survivor();
            self.survivor().wait_until_ready().await;
        } else {
            self.start_survivor();
            self.survivor().wait_until_ready().await;

            // A process that counts from its start may never become ready.
            let counts_from_start = fault.after.is_empty();
            self.start_victim(fault, false);
            if !counts_from_start {
                self.victim().wait_until_ready().await;
            }
        }

        self.start_working();
    }

    pub(super) async fn condition(&self) -> Condition {
        self.observer.condition().await.unwrap().expect("a backend was chosen")
    }

    /// Waits until a backend is active.
    pub(super) async fn wait_for_backend(&self, backend: &str) {
        let deadline = wait::Deadline::new("the backend to become active");
        loop {
            let condition = self.observer.condition().await.unwrap();
            if condition
                .as_ref()
                .is_some_and(|condition| condition.engine.word() == backend && condition.phase == "serving")
            {
                return;
            }
            deadline.pause((backend, condition)).await;
        }
    }

    /// Kills Redis and waits for the failover.
    pub(super) async fn kill_redis(&mut self) {
        self.server.kill9();
        self.wait_for_backend("sqlite").await;
    }

    /// Restarts Redis, with or without its data.
    pub(super) fn restart_redis(&mut self) {
        self.server.restart();
        write_redis_pid(self.env.dir.path(), self.server.pid());
    }

    /// Checks that the survivor makes progress, that acknowledged tasks exist, and that a dead victim's locks are free.
    pub(super) async fn assert_healthy(&mut self, is_victim_dead: bool) {
        self.survivor().wait_for_progress().await;
        if self.session.is_none() {
            self.session = Some(with_test_timeouts(self.env.session("the test")).await.unwrap());
        }

        if is_victim_dead {
            let session = self.session.as_ref().unwrap();
            for path in [own_lock_path(VICTIM), LockPath::parse("shared/x").unwrap()] {
                let held = lock(session, &mut self.recorder, path.clone()).await;
                release(&mut self.recorder, held, path).await;
            }
        }

        self.assert_tasks_exist().await;
    }

    /// Checks that the survivor gets no responses while the suspended victim holds the mode lock.
    pub(super) async fn assert_survivor_is_blocked(&mut self) {
        // Give earlier responses time to be logged.
        tokio::time::sleep(SETTLE_TIME).await;
        let before = self.survivor().tasks().1;
        tokio::time::sleep(SETTLE_TIME).await;
        assert_eq!(self.survivor().tasks().1, before);
    }

    /// Checks that every acknowledged task exists exactly once, and that no other task exists unless it was requested.
    async fn assert_tasks_exist(&self) {
        let processes = || self.killed.iter().chain(&self.victim).chain(&self.survivor);

        // The processes may still be running, so the order of these reads matters.
        let acknowledged: Vec<_> = processes().flat_map(|process| process.tasks().1).collect();
        let found = self.titles().await;
        let requested: Vec<_> = processes().flat_map(|process| process.tasks().0).collect();

        for title in &acknowledged {
            assert_eq!(found.get(title), Some(&1), "`{title}` was acknowledged");
        }
        for (title, times) in &found {
            assert!(
                requested.contains(title) && *times == 1,
                "`{title}` exists {times} times"
            );
        }
    }

    /// Returns the titles of all tasks, and how often each occurs.
    async fn titles(&self) -> BTreeMap<String, usize> {
        let store = self.session.as_ref().unwrap().store().await.unwrap();
        let mut found: BTreeMap<String, String> = BTreeMap::new();
        let mut cursor = None;
        loop {
            let filter = TaskFilter {
                limit: 100,
                cursor,
                ..TaskFilter::default()
            };
            let page = TaskQueue::list(&store, &filter).await.unwrap();
            // A task may move between two pages.
            found.extend(page.items.into_iter().map(|task| (task.key, task.record.title)));
            cursor = page.cursor;
            if cursor.is_none() {
                break;
            }
        }

        let mut counts = BTreeMap::new();
        for title in found.into_values() {
            *counts.entry(title).or_default() += 1;
        }
        counts
    }

    /// Waits until losing Redis wouldn't lose any data, then kills and restarts it, checking the workspace after each.
    pub(super) async fn assert_survives_outage(&mut self, is_victim_dead: bool) {
        self.wait_for_backend("redis").await;
        self.wait_until_protected().await;

        self.kill_redis().await;
        self.assert_healthy(is_victim_dead).await;

        self.restart_redis();
        self.wait_for_backend("redis").await;
        self.assert_healthy(is_victim_dead).await;
    }

    /// Returns a connection that doesn't mistake a busy machine for an outage, and so doesn't fall back to SQLite.
    pub(super) fn connect_patiently(&self) -> Connection {
        let mut config = self.env.config();
        config.detection = TEST_TIMEOUT;
        Connection::unopened(config, ProcessLifetime::OneShot).unwrap()
    }

    /// Opens the workspace without a leader to copy anything, and checks that losing Redis wouldn't lose any data.
    pub(super) async fn assert_protected_immediately(&self) {
        let connection = self.connect_patiently();
        connection.run(&Actor::System, Tick { most: 1 }).await.unwrap();

        let condition = self.condition().await;
        assert!(condition.protected, "{condition:?}");
    }

    async fn wait_until_protected(&self) {
        let deadline = wait::Deadline::new("a complete replica");
        while !self.condition().await.protected {
            deadline.pause("unprotected").await;
        }
    }

    /// Stops all processes, and checks the lock history.
    pub(super) async fn finish(mut self, is_victim_dead: bool) {
        stop_all(self.env.dir.path());
        self.survivor().assert_succeeds().await;
        if !is_victim_dead {
            self.victim().assert_succeeds().await;
        }
        self.assert_tasks_exist().await;

        let session = self.session.take().unwrap();
        let ended = self.recorder.invoke(Call::End { process: TEST });
        session.close().await.unwrap();
        self.recorder.complete(ended, Outcome::Ended);

        let verdict = check(&history::read(&history_dir(self.env.dir.path())));
        verdict.unwrap_or_else(|error| panic!("{error}"));
    }
}
