//! What the oracle leaves out: handlers that can't work, and deploys that change them.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::task::TaskStatus;
use agentcoord::{Failure, NewTask, Task};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{FutureExt, StreamExt};
use tokio::sync::Notify;

use super::{ask_model, run_once};
use crate::support::test_env::TestEnv;

/// Pauses Tokio's clock until it's dropped.
struct PausedTime;

impl PausedTime {
    fn begin() -> Self {
        tokio::time::pause();
        Self
    }
}

impl Drop for PausedTime {
    fn drop(&mut self) {
        tokio::time::resume();
    }
}

#[tokio::test]
async fn a_wait_behind_an_unpolled_step_fails_and_names_it() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;

    let task = run_once(&agent, &id, async |task: Arc<Task>| {
        let is_answered = Notify::new();
        let slow = async || {
            is_answered.notified().await;
            Ok::<_, Failure>(())
        };
        let mut slow = std::pin::pin!(task.step("slow", slow));
        tokio::select! {
            biased;
            _ = &mut slow => unreachable!(),
            fast = task.step("fast", ask_model) => fast?,
        };

        is_answered.notify_one();
        let _paused = PausedTime::begin();
        Ok(task.sleep("pause", Duration::from_secs(1)).await?)
    })
    .await;

    assert_eq!((task.status, task.attempt), (TaskStatus::Failed, 1));
    let error = task.error.clone().unwrap();
    for part in ["`pause`", "`slow`", "pinned loser", "collect the stream"] {
        assert!(error.contains(part), "{error}");
    }
}

#[tokio::test]
async fn a_wait_outlasts_a_slow_step_that_is_being_polled() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();
    let task = agent.claim_task([]).await.unwrap().unwrap();

    let slow = task.step("slow", async || {
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(90)).await;
        tokio::time::resume();
        ask_model().await
    });
    tokio::try_join!(slow, task.sleep("pause", Duration::ZERO)).unwrap();
}

#[tokio::test]
async fn one_retry_repeats_all_of_a_streams_failed_steps() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let job = NewTask::titled("job").backoff(Duration::from_millis(1));
    let id = agent.create_task(job).await.unwrap().key;

    let worker = agent.worker([]).until_empty().run(async |task| {
        let is_down = task.attempt() == 1;
        let fetch = move |page: u32| async move { if is_down && page < 3 { Err("503") } else { Ok(page) } };
        let steps = stream::iter(0..8).map(|page| task.step(format!("page-{page}"), move || fetch(page)));
        let pages: Vec<_> = steps.buffered(3).collect().await;

        let errors = Vec::from_iter(pages.into_iter().filter_map(Result::err));
        if !errors.is_empty() {
            return Err(errors
                .into_iter()
                .fold(Failure::retry("some failed"), Failure::caused_by));
        }
        Ok(task.attempt())
    });
    wait::for_future("the worker", worker).await.unwrap();
    assert_eq!(agent.wait_task(&id).await.unwrap().result::<u32>().unwrap(), 2);
}

/// Runs steps side by side, and returns the order in which they end. When they act, that's c, b, a.
async fn race(task: &Task, names: &[&'static str]) -> Vec<&'static str> {
    let (ended, _) = tokio::sync::watch::channel("");
    let run = async |name: &'static str| {
        let before = match name {
            "a" => "b",
            "b" => "c",
            _ => "",
        };
        let mut latest = ended.subscribe();
        let follow = async || latest.wait_for(|latest| *latest == before).await.map(drop);
        task.step(name, follow).await.unwrap();
        ended.send_replace(name);
        name
    };
    let running: FuturesUnordered<_> = names.iter().copied().map(run).collect();
    running.collect().await
}

#[tokio::test]
async fn a_replay_keeps_its_order_without_a_step_that_a_deploy_has_removed() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();

    for names in [&["a", "b", "c"][..], &["a", "b"], &["a", "b", "c"]] {
        let task = agent.claim_task([]).await.unwrap().unwrap();
        let order = race(&task, names).await;
        assert_eq!(Vec::from_iter(order.into_iter().rev()), names);
        task.release().await.unwrap();
    }
}

#[tokio::test]
async fn a_slow_progress_report_does_not_change_a_replays_order() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&proxy.url()).patient();
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();

    for delay in [Duration::ZERO, Duration::from_millis(1500)] {
        let task = agent.claim_task([]).await.unwrap().unwrap();
        let has_won = Notify::new();
        let fast = async {
            task.step("plan", ask_model).await.unwrap();
            proxy.delay(delay);
            let recovery = tokio::time::sleep(delay).map(|()| proxy.delay(Duration::ZERO));
            tokio::join!(task.progress("planned", None), recovery).0.unwrap();
            task.step("fast", ask_model).await.unwrap();
            has_won.notify_one();
            "fast"
        };
        let slow = task.step("slow", || has_won.notified().map(Ok::<_, Failure>));
        let branches = FuturesUnordered::from_iter([fast.boxed(), slow.map(|_| "slow").boxed()]);

        assert_eq!(branches.collect::<Vec<_>>().await, ["fast", "slow"]);
        task.release().await.unwrap();
    }
}

/// A kill can come between a step's win and the record of its rival's loss.
#[tokio::test]
async fn a_saved_step_wins_against_a_new_one_that_would_end_at_once() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();
    let task = agent.claim_task([]).await.unwrap().unwrap();
    task.step("winner", ask_model).await.unwrap();
    task.release().await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    task.step("before", ask_model).await.unwrap();
    tokio::select! {
        biased;
        lost = task.step("loser", async || Err::<(), _>("down")) => panic!("{lost:?}"),
        won = task.step("winner", ask_model) => won.unwrap(),
    };
}

#[tokio::test]
async fn saved_steps_outlast_a_deadline_that_has_passed() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;

    let worker = agent.worker([]).until_empty().run(async |task| {
        let first_claim = task.step("plan", async || Ok::<_, Failure>(task.token())).await?;
        let is_replay = first_claim != task.token();
        let work = async { (task.step("alone", ask_model).await, race(&task, &["a", "b", "c"]).await) };
        let is_in_time = tokio::select! {
            biased;
            _ = work => true,
            () = std::future::ready(()), if is_replay => false,
        };

        task.step("report", ask_model).await?;
        if !is_replay {
            return Err(Failure::put_back("to cause a replay"));
        }
        Ok(is_in_time)
    });
    wait::for_future("the worker", worker).await.unwrap();
    assert!(agent.wait_task(&id).await.unwrap().result::<bool>().unwrap());
}

#[tokio::test]
async fn a_step_that_fails_repeats_the_inner_steps_that_its_error_dropped() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let job = NewTask::titled("job").backoff(Duration::from_millis(1));
    agent.create_task(job).await.unwrap();

    let worker = agent.worker([]).until_empty().run(async |task| {
        let is_first = task.attempt() == 1;
        let body = async || {
            let dropped = task.step("dropped", async || {
                if is_first {
                    std::future::pending::<()>().await;
                }
                ask_model().await
            });
            let flaky = task.step("flaky", async || if is_first { Err("down") } else { Ok(()) });
            let both = tokio::try_join!(dropped, flaky);
            task.step("log", ask_model).await?;
            both
        };
        Ok(task.step("outer", body).await?)
    });
    assert_eq!(wait::for_future("the worker", worker).await.unwrap().completed, 1);
}

#[tokio::test]
async fn a_retry_from_a_step_repeats_the_steps_inside_it() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;

    let mut runs = Vec::new();
    for _ in 0..2 {
        let task = agent.claim_task([]).await.unwrap().unwrap();
        let outline = task.step("outline", ask_model).await.unwrap();
        let draft = task.step("draft", || task.step("ask", ask_model)).await.unwrap();
        runs.push((outline, draft));
        task.fail(Failure::fatal("the draft is wrong")).await.unwrap();
        agent.restart_task_from(&id, "draft").await.unwrap();
    }

    assert_eq!(runs[0].0, runs[1].0);
    assert_ne!(runs[0].1, runs[1].1);
}
