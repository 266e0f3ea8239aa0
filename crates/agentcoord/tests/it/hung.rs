//! `hung` finds frozen processes and hung handlers.

use std::future::pending;
use std::time::Duration;

use agentcoord::monitoring::attention::{Reason, list_needs};
use agentcoord::session::AgentState;
use agentcoord::{Failure, NewTask};
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use rustix::process::Signal;

use crate::child::Process;
use crate::support::cloning;
use crate::support::test_env::TestEnv;

const THRESHOLD: Duration = Duration::from_millis(1_500);
const HOUR: Duration = Duration::from_secs(3_600);

on_both_backends!(
    only_the_hung_handler_is_named,
    task_that_sleeps_outside_a_worker_is_waiting
);

async fn only_the_hung_handler_is_named(env: &TestEnv) {
    let lead = env.session("lead").await.unwrap();
    let _held = lead.lock_file("a").await.unwrap();
    let titles = ["reports", "writes", "busy", "locks", "asks", "parks"];
    lead.create_tasks(titles.map(NewTask::titled).into()).await.unwrap();

    let client = env.session("worker").await.unwrap();
    let worker = client.worker([]).concurrency(8).run(cloning(async move |task| {
        match task.title() {
            "reports" => loop {
                let task = task.clone();
                tokio::spawn(async move { task.progress("working", None).await }).await??;
                tokio::time::sleep(THRESHOLD / 10).await;
            },
            "writes" => loop {
                client.working_on("writing").await?;
                tokio::time::sleep(THRESHOLD / 10).await;
            },
            "busy" => client.busy_for(HOUR).await?,
            "locks" => drop(client.lock_file("a").wait(HOUR).await?),
            "asks" => drop(client.request_approval("deploy", "Ship it").await?.decision().await?),
            "parks" => task.sleep("nap", HOUR).await?,
            _ => {}
        }
        pending::<Result<(), Failure>>().await
    }));
    let _worker = tokio::spawn(worker);

    // This one starts last, so the others would be listed by the time that it is.
    let store = lead.store().await.unwrap();
    wait::until_async("the request", async || {
        !list_needs(&store, HOUR).await.unwrap().is_empty()
    })
    .await;
    let hangs = lead.create_task("hangs").await.unwrap();

    wait::until_ok_async("one hung task", async || {
        let needs = list_needs(&store, THRESHOLD).await.unwrap();
        let is_named = needs
            .iter()
            .any(|need| matches!(&need.reason, Reason::Stuck(agent) if agent.tasks == [hangs.id()]));
        is_named.then_some(()).ok_or(needs)
    })
    .await;
}

async fn task_that_sleeps_outside_a_worker_is_waiting(env: &TestEnv) {
    let client = env.session("sleeper").await.unwrap();
    client.create_task("Nap").await.unwrap();
    let task = client.claim_task([]).await.unwrap().unwrap();

    tokio::select! {
        woke = task.sleep("nap", HOUR) => panic!("{woke:?}"),
        () = wait::until_async("the wait", async || client.agents().await.unwrap()[0].state == AgentState::Waiting) => {}
    }
}

// On SQLite, the signal could catch the process with the write lock.
#[tokio::test]
async fn suspended_process_stays_hung_after_its_session_expires() {
    let env = TestEnv::redis();
    let lead = env.session("lead").await.unwrap();
    let mut frozen = Process::start(&env, "frozen", Duration::from_secs(4));
    assert_eq!(frozen.send("lock a"), "held");

    frozen.signal(Signal::STOP);
    let _lock = lead.lock_file("a").wait(TEST_TIMEOUT).await.unwrap();
    let suspects = lead.hung(HOUR).await.unwrap();
    assert_eq!(suspects[0].agent.name, "frozen");
    assert!(suspects[0].evidence.ends_with("is still running"), "{suspects:?}");

    drop(frozen);
    assert_eq!(lead.hung(HOUR).await.unwrap(), []);
}
