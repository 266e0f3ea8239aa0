//! A task can have several waits open, and gets their outcomes in the order in which they ended.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::{ApprovalStatus, Ballot};
use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, NewTask, Task};
use agentcoord_testkit::wait;
use futures_util::future::{BoxFuture, try_join_all};
use futures_util::{FutureExt, TryFutureExt};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::{HOUR, ask_model, list_requests, read_result, run_once, vote_on, wait_for_request};
use crate::support::test_env::TestEnv;
use crate::support::{ENDLESS_TTL, find_task, skip_backend_time, start_workflow, without_timers};

on_both_backends!(
    waits_are_delivered_in_the_order_in_which_they_ended,
    waits_in_a_join_set_keep_their_order,
    a_branch_has_time_to_open_its_wait,
    a_wait_begins_beside_a_step_and_ends_after_it,
    a_task_that_was_claimed_by_hand_blocks_on_all_its_waits,
);

#[tokio::test]
async fn two_tools_can_each_wait_for_a_job() {
    async fn call_tool(task: &Task, id: u32) -> Result<u32, WorkflowError> {
        let job = task.step(format!("start-{id}"), async || anyhow::Ok(id)).await?;
        task.sleep(format!("wait-{id}"), HOUR).await?;
        task.step(format!("fetch-{id}"), async || anyhow::Ok(job)).await
    }

    let agent = async |task: Arc<Task>| tokio::try_join!(call_tool(&task, 1), call_tool(&task, 2));
    let mut test = start_workflow("Agent", agent).await;
    test.skip_time(HOUR * 2).await.unwrap();
    assert_eq!(test.result::<(u32, u32)>().await.unwrap(), (1, 2));
}

#[tokio::test]
async fn a_handler_whose_branches_are_all_waiting_is_suspended_without_a_delay() {
    async fn handle(task: Arc<Task>) -> Result<(), Failure> {
        task.step("plan", ask_model).await?;
        task.set_state("planned").await?;
        task.receive::<()>("start").await?;

        let race = async {
            tokio::select! {
                stop = task.receive("stop") => stop,
                timer = task.sleep("timer", HOUR) => timer,
            }
        };
        tokio::try_join!(race, task.approval("go", "Go on").into_future())?;
        Ok(())
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    for others in [0, 2, 0] {
        without_timers(agent.worker([]).limit(1).run(handle)).await.unwrap();
        assert_eq!(find_task(&agent, &id).await.facts().wait().unwrap().others, others);
        agent.send_to_task(&id, ()).await.unwrap();
    }
}

/// Waits in the way that `name` says, and returns that name.
fn wait_for(task: Arc<Task>, name: &'static str) -> BoxFuture<'static, Result<String, Failure>> {
    Box::pin(async move {
        match name {
            "question" => task.ask(name, "Anything else?").await?,
            "message" => task.receive(name).await?,
            "approval" => drop(task.approval(name, "Go on").await?),
            _ => drop(task.subtasks(name, [NewTask::titled("part")]).await?),
        }
        Ok(name.to_owned())
    })
}

/// Ends a wait of each kind while no worker is running. The handler has to return their names in that order.
async fn check_order<F>(env: &TestEnv, orders: &[[&str; 4]], handle: fn(Arc<Task>) -> F)
where
    F: Future<Output = Result<Vec<String>, Failure>> + Send + 'static,
{
    let agent = env.session("worker").await.unwrap();
    for order in orders {
        let id = agent.create_task("job").await.unwrap().key;
        assert_eq!(run_once(&agent, &id, handle).await.facts().wait().unwrap().others, 3);
        let part = agent.claim_task([]).await.unwrap().unwrap();

        for name in order {
            match *name {
                "question" => vote_on(&agent, name, Ballot::reply(()).unwrap()).await,
                "message" => drop(agent.send_to_task(&id, ()).await.unwrap()),
                "approval" => vote_on(&agent, name, Ballot::approve()).await,
                _ => part.complete(()).await.unwrap(),
            }
        }

        // The second run replays that order.
        assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Scheduled);
        agent.send_to_task(&id, ()).topic("end").await.unwrap();
        run_once(&agent, &id, handle).await;
        assert_eq!(read_result::<Vec<String>>(&agent, &id).await, order);
    }
}

const KINDS: [&str; 4] = ["question", "message", "approval", "subtasks"];

async fn waits_are_delivered_in_the_order_in_which_they_ended(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<Vec<String>, Failure> {
        let order = Mutex::new(Vec::new());
        let note = |name: String| order.lock().push(name);
        let waits = KINDS.map(|name| wait_for(Arc::clone(&task), name));
        try_join_all(waits.map(|wait| wait.map_ok(note))).await?;
        task.receive::<()>("end").topic("end").await?;
        Ok(order.into_inner())
    }

    let orders = [
        ["subtasks", "approval", "message", "question"],
        ["message", "question", "subtasks", "approval"],
    ];
    check_order(env, &orders, handle).await;
}

async fn waits_in_a_join_set_keep_their_order(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<Vec<String>, Failure> {
        let waits = JoinSet::from_iter(KINDS.map(|name| wait_for(Arc::clone(&task), name)));
        let order = waits.join_all().await.into_iter().collect();
        task.receive::<()>("end").topic("end").await?;
        order
    }

    check_order(env, &[["approval", "subtasks", "question", "message"]], handle).await;
}

#[tokio::test]
async fn a_timer_does_not_overtake_an_earlier_rejection() {
    async fn handle(task: Arc<Task>) -> Result<bool, Failure> {
        Ok(tokio::select! {
            biased;
            timer = task.sleep("objections", HOUR) => timer.is_ok(),
            verdict = task.approval("veto", "Publish in an hour") => verdict.is_ok(),
        })
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").ttl(ENDLESS_TTL).await.unwrap();
    for is_late in [false, true] {
        let id = agent.create_task("job").await.unwrap().key;
        run_once(&agent, &id, handle).await;

        skip_backend_time(&agent, HOUR * 2 * u32::from(is_late)).await;
        vote_on(&agent, "veto", Ballot::reject("not this one")).await;
        skip_backend_time(&agent, HOUR * 2).await;

        run_once(&agent, &id, handle).await;
        assert_eq!(read_result::<bool>(&agent, &id).await, is_late);
    }
}

#[tokio::test]
async fn timers_end_in_the_order_of_their_deadlines() {
    async fn handle(task: Arc<Task>) -> Result<Vec<u32>, Failure> {
        let order = Mutex::new(Vec::new());
        let sleep = |hours| {
            let (name, order) = (format!("{hours}h"), &order);
            task.sleep(name, HOUR * hours)
                .inspect(move |_| order.lock().push(hours))
        };
        try_join_all([3, 1, 2].map(sleep)).await?;
        Ok(order.into_inner())
    }

    let env = TestEnv::sqlite();
    let agent = env.session("worker").ttl(ENDLESS_TTL).await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    run_once(&agent, &id, handle).await;
    skip_backend_time(&agent, HOUR * 4).await;
    run_once(&agent, &id, handle).await;
    assert_eq!(read_result::<Vec<u32>>(&agent, &id).await, [1, 2, 3]);
}

async fn a_branch_has_time_to_open_its_wait(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;

    let task = run_once(&agent, &id, async |task: Arc<Task>| {
        let busy = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            task.approval("go", "Go on").await
        };
        tokio::try_join!(task.sleep("timer", HOUR), busy)?;
        Ok(())
    })
    .await;

    let wait = task.facts().wait().unwrap();
    assert_eq!((wait.step.as_str(), wait.others), ("go", 1));
}

async fn a_wait_begins_beside_a_step_and_ends_after_it(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let has_voted = Arc::new(Notify::new());

    let vote = async {
        wait_for_request(&agent, "go").await;
        vote_on(&agent, "go", Ballot::approve()).await;
        has_voted.notify_one();
    };
    let signal = Arc::clone(&has_voted);
    let handle = move |task: Arc<Task>| {
        let has_voted = Arc::clone(&signal);
        async move {
            let order = Mutex::new(Vec::new());
            let work = async {
                task.step("slow", || has_voted.notified().map(anyhow::Ok)).await?;
                order.lock().push("slow");
                task.step("next", async || {
                    order.lock().push("next");
                    anyhow::Ok(())
                })
                .await
            };
            let ask = task.approval("go", "Go on").into_future();
            tokio::try_join!(work, ask.inspect(|_| order.lock().push("go")))?;
            Ok(order.into_inner())
        }
    };

    tokio::join!(run_once(&agent, &id, handle), vote);
    assert_eq!(read_result::<Vec<String>>(&agent, &id).await, ["slow", "go", "next"]);
}

async fn a_task_that_was_claimed_by_hand_blocks_on_all_its_waits(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let task = agent.claim_task([]).await.unwrap().unwrap();

    let send = async {
        wait_for_request(&agent, "go").await;
        agent.send_to_task(&id, 7).await.unwrap();
    };
    let race = async {
        tokio::select! {
            message = task.receive::<u32>("stop") => message.unwrap(),
            verdict = task.approval("go", "Go on") => panic!("{verdict:?}"),
        }
    };
    assert_eq!(
        wait::for_future("the race", async { tokio::join!(race, send).0 }).await,
        7
    );

    task.complete(()).await.unwrap();
    assert_eq!(list_requests(&agent, "go").await[0].status, ApprovalStatus::Cancelled);
}
