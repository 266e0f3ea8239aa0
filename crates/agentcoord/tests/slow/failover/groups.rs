//! A seeded simulation of groups and pauses, with lost workers, retries, waits, cancellation and pruning. Redis is
//! killed partway through, and later comes back. No group may ever exceed its limit, lose its order or stall.

use std::collections::HashSet;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use agentcoord::backend::EngineKind;
use agentcoord::core::agent::{Deregister, EvictAgent};
use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::Actor;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Range;
use agentcoord::core::task::Hold;
use agentcoord::core::task::WakeTask;
use agentcoord::core::workflow::{ParkTask, SaveStep};
use agentcoord::flow::TaskScope;
use agentcoord::task::TaskStatus;
use agentcoord::workflow::{StepKind, Wait, WaitCause};
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::size;
use futures_util::FutureExt;

use super::{wait_for_backend, with_quick_failback};
use crate::support::test_env::TestEnv;

const GROUPS: [(&str, usize); 3] = [("chat", 1), ("chat/2", 1), ("acme", 3)];
const TAGS: [&str; 2] = ["llm", "mail"];
/// Backoffs and waits last until the simulation ends them, so real time plays no part.
const LONG_WAIT: Duration = Duration::from_secs(600);

struct Simulation {
    random: Random,
    env: TestEnv,
    operator: CoordinationClient,
    worker: CoordinationClient,
    running: Vec<Task>,
    pauses: Vec<TaskScope>,
    /// The tasks that haven't been pruned, oldest first, as of the last check.
    tasks: Vec<(String, TaskRecord)>,
    /// Those that had a place in their group.
    admitted: HashSet<String>,
}

impl Simulation {
    async fn run(&mut self, actions: usize) {
        for _ in 0..actions {
            match self.random.below(32) {
                0..6 => self.create().await,
                6..14 => self.claim().await,
                14..22 => self.end_claim().await,
                22..29 => self.intervene().await,
                29 => self.toggle_pause().await,
                30 => self.lose_worker().await,
                _ => self.prune().await,
            }
            self.check().await;
        }
    }

    async fn create(&mut self) {
        let (group, limit) = *self.random.pick(&GROUPS).unwrap();
        let mut task = NewTask::titled("work")
            .tag(*self.random.pick(&TAGS).unwrap())
            .backoff(LONG_WAIT);
        if limit == 1 {
            task.priority = 1 + self.random.below(5) as u8;
        }

        let created = self.operator.create_task(task.group(group).group_limit(limit as u32));
        self.tasks.push((created.await.unwrap().key, TaskRecord::default()));
    }

    async fn claim(&mut self) {
        let claimed = self.worker.claim_task([]).await.unwrap();
        self.running.extend(claimed.inspect(Task::detach));
    }

    async fn end_claim(&mut self) {
        if self.running.is_empty() {
            return;
        }

        let task = self.running.swap_remove(self.random.below(self.running.len()));
        match self.random.below(8) {
            0 => drop(task.fail("timed out").await.unwrap()),
            1 => drop(task.fail(Failure::fatal("no luck")).await.unwrap()),
            2 => task.snooze(LONG_WAIT, "rate limited").await.unwrap(),
            3 => task.release().await.unwrap(),
            4 => self.park(&task).await,
            _ => task.complete(()).await.unwrap(),
        }
    }

    async fn park(&self, task: &Task) {
        let step = format!("nap {}", task.token());
        let mut save = SaveStep::new(
            task.detail().task.id.clone(),
            task.token(),
            StepKind::Sleep,
            step.clone(),
        );
        save.timeout = Some(LONG_WAIT.as_millis() as u64);
        self.worker.run(save).await.unwrap();

        let wait = Wait::new(&step, WaitCause::Sleep);
        self.worker
            .run(ParkTask::new(task.id().to_owned(), task.token(), &wait))
            .await
            .unwrap();
    }

    /// Wakes, retries or cancels a task.
    async fn intervene(&mut self) {
        let mut candidates = self.tasks.clone();
        if !self.random.one_in(3) {
            candidates.retain(|(_, task)| task.status == TaskStatus::Scheduled || task.status.is_retriable());
        }
        let Some((key, task)) = self.random.pick(&candidates).cloned() else {
            return;
        };

        match task.status {
            TaskStatus::Completed => {}
            TaskStatus::Scheduled if !self.random.one_in(5) => drop(self.operator.run(WakeTask { key }).await.unwrap()),
            status if status.is_retriable() => drop(self.operator.retry_task(&key).await.unwrap()),
            _ => {
                self.operator.cancel_task(&key, None).await.unwrap();
                self.running.retain(|task| task.id() != key);
            }
        }
    }

    async fn toggle_pause(&mut self) {
        let scopes = [TaskScope::All, TaskScope::tag("llm"), TaskScope::group("chat")];
        let scope = self.random.pick(&scopes).unwrap().clone();

        if self.pauses.is_empty() || (self.random.one_in(3) && !self.pauses.contains(&scope)) {
            assert!(self.operator.pause_tasks(scope.clone(), None).await.unwrap());
            self.pauses.push(scope);
        } else {
            assert!(self.operator.resume_tasks(self.pauses.remove(0)).await.unwrap());
        }
    }

    /// Ends the worker's session while it has its tasks, which counts as a crash for each of them.
    async fn lose_worker(&mut self) {
        if self.random.one_in(3) {
            self.worker.run(Deregister { reason: None }).await.unwrap();
        } else {
            // This is what the leader sends when a worker's process has been killed.
            let evict = EvictAgent {
                session: Some(self.worker.session_id().clone()),
                agent: None,
                reason: "its process has ended".to_owned(),
                audit: "{}".to_owned(),
            };
            self.operator.connection().run(&Actor::System, evict).await.unwrap();
        }

        self.running.clear();
        self.worker = with_quick_failback(self.env.session("worker")).await.unwrap();
    }

    async fn prune(&self) {
        let request = PruneHistory { older_than: 0, keep: 0 };
        while self
            .operator
            .connection()
            .run(&Actor::System, request)
            .await
            .unwrap()
            .more
        {}
    }

    async fn check(&mut self) {
        let keys: Vec<String> = self.tasks.drain(..).map(|(key, _)| key).collect();
        let records = self.operator.store().await.unwrap().task_records(&keys).await.unwrap();
        self.tasks.extend(
            keys.into_iter()
                .zip(records)
                .filter_map(|(key, task)| Some((key, task?))),
        );

        for (_, task) in &self.tasks {
            let is_paused = self
                .pauses
                .iter()
                .any(|scope| *scope == TaskScope::All || task.is_selected_by(&scope.to_tag().unwrap()));
            if is_paused {
                assert_ne!(task.status, TaskStatus::Pending, "{task:?}");
            } else {
                assert_ne!(task.facts().hold(), Some(Hold::Pause), "{task:?}");
            }
        }
        self.admitted = GROUPS
            .iter()
            .flat_map(|&(group, limit)| self.check_group(group, limit))
            .collect();
    }

    /// Returns the tasks that have a place.
    fn check_group(&self, group: &str, limit: usize) -> Vec<String> {
        let mut admitted = Vec::new();
        let mut has_line = false;

        for (key, task) in self
            .tasks
            .iter()
            .filter(|(_, task)| task.facts().group() == Some(group))
        {
            let has_left = task.status.is_final() || (limit > 1 && task.status == TaskStatus::Scheduled);
            if task.facts().hold() == Some(Hold::Group) {
                assert!(!self.admitted.contains(key), "it has lost its place: {task:?}");
                has_line = true;
            } else if !has_left {
                assert!(
                    !has_line || self.admitted.contains(key),
                    "it has overtaken an older task: {task:?}"
                );
                admitted.push(key.clone());
            }
        }

        assert!(admitted.len() <= limit, "{group} is over its limit: {admitted:?}");
        assert!(
            !has_line || admitted.len() == limit,
            "{group} has stalled: {admitted:?}"
        );
        admitted
    }

    /// Runs everything that's left, after which no record of a group or a pause may remain.
    async fn finish(&mut self) {
        for scope in self.pauses.drain(..) {
            self.operator.resume_tasks(scope).await.unwrap();
        }
        for (key, _) in self
            .tasks
            .iter()
            .filter(|(_, task)| task.status == TaskStatus::Scheduled)
        {
            self.operator.run(WakeTask { key: key.clone() }).await.unwrap();
        }

        self.claim().await;
        while let Some(task) = self.running.pop() {
            self.check().await;
            task.complete(()).await.unwrap();
            self.claim().await;
        }
        self.prune().await;

        let store = self.operator.store().await.unwrap();
        for entry in store.engine().scan(&Range::under(&["idle"]), 10_000).await.unwrap() {
            let kind = entry.key().split('/').next().unwrap();
            assert!(
                !["group", "member", "line", "pause", "sweep"].contains(&kind),
                "{entry:?}"
            );
        }
    }
}

#[tokio::test]
async fn no_group_exceeds_its_limit_loses_its_order_or_stalls() {
    for seed in size::seeds(1, 20) {
        let mut server = RedisServer::start();
        let env = TestEnv::with_redis_at(&server.url());
        let mut simulation = Simulation {
            random: Random::new(seed),
            operator: with_quick_failback(env.session("operator")).await.unwrap(),
            worker: with_quick_failback(env.session("worker")).await.unwrap(),
            env,
            running: Vec::new(),
            pauses: Vec::new(),
            tasks: Vec::new(),
            admitted: HashSet::new(),
        };

        let outcome = AssertUnwindSafe(async move {
            simulation.run(150).await;
            server.kill9();
            wait_for_backend(&simulation.operator, EngineKind::Sqlite).await;
            simulation.run(150).await;
            server.restart();
            wait_for_backend(&simulation.operator, EngineKind::Redis).await;
            simulation.run(150).await;
            simulation.finish().await;
        });
        assert!(outcome.catch_unwind().await.is_ok(), "seed {seed}");
    }
}
