//! The example programs, run the way their readers would run them.

#[allow(dead_code, reason = "`main` only passes on its argument")]
#[path = "../../../../examples/fan_out.rs"]
mod fan_out;
#[allow(dead_code, reason = "`main` would wait for a minute")]
#[path = "../../../../examples/recurring.rs"]
mod recurring;

use std::collections::BTreeSet;
use std::process::Stdio;

use agentcoord::CoordinationClient;
use agentcoord::approval::Ballot;
use agentcoord::backend::EngineKind;
use agentcoord::messaging::StreamItem;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::support::test_env::TestEnv;

const ROLE: &str = "AGENTCOORD_TEST_ROLE";
const SUMMARY: &str = "Revenue grew by a tenth. Costs were flat. We had one outage. The mobile app shipped. Support got \
                       faster. Next up is search.";

/// Starts this test binary again as the fan-out example, with none of the developer's settings.
fn start_example(env: &TestEnv, role: &str) -> Child {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["examples::fan_out_survives_a_killed_worker", "--exact", "--nocapture"]);
    command.current_dir(&env.dir).env_clear().env(ROLE, role);
    command.env("HOME", env.dir.path()).env("AGENTCOORD_STATE_DIR", "state");
    command.envs(env.redis_url.iter().map(|url| ("AGENTCOORD_REDIS_URL", url)));
    command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap()
}

async fn wait_until(coord: &CoordinationClient, condition: impl AsyncFn() -> bool) {
    let mut events = coord.events(None).await.unwrap();
    wait::for_future("the example to make progress", async {
        while !condition().await {
            events.next().await.unwrap();
        }
    })
    .await;
}

/// Runs the example to its end. One worker is killed while it has tasks, and `halfway` runs after the first 429.
async fn run_fan_out(env: &TestEnv, halfway: impl FnOnce()) -> CoordinationClient {
    let coord = env.session("test").await.unwrap();
    let model = coord.semaphore("model", 2);
    let all_permits = (model.acquire().await.unwrap(), model.acquire().await.unwrap());

    let mut planner = start_example(env, "planner");
    let mut victim = start_example(env, "worker");
    // Check who holds the semaphore's gate, because this session's own hold on it is released in the background.
    let victim_is_queued = async || {
        let locks = coord.locks().await.unwrap();
        let gate = locks.iter().find(|(path, _)| path.as_str() == "@model");
        gate.is_some_and(|(_, state)| state.holders.iter().any(|lock| lock.name == "worker"))
    };
    wait_until(&coord, victim_is_queued).await;
    victim.kill().await.unwrap();

    let _workers = [start_example(env, "worker"), start_example(env, "worker")];
    let mut events = coord.events(None).await.unwrap();
    drop(all_permits);
    wait::for_future("a snoozed task", async {
        while !matches!(events.next().await.unwrap(), StreamItem::Event(event) if event.verb == "task/snooze") {}
    })
    .await;
    halfway();

    let mut output = BufReader::new(planner.stdout.take().unwrap()).lines();
    let mut read_after = async |marker| loop {
        let line = output.next_line().await.unwrap().expect("the planner exited early");
        if let Some((_, rest)) = line.split_once(marker) {
            return rest.to_owned();
        }
    };
    let approval = coord.approval(read_after("agentcoord approve ").await);
    let request = approval.look().await.unwrap();
    let connection = coord.connection();
    connection.vote("ada", &request, Ballot::approve()).await.unwrap();
    assert_eq!(read_after("Published: ").await, SUMMARY);
    assert!(planner.wait().await.unwrap().success());

    let tasks = coord.tasks().await.unwrap();
    assert!(tasks.iter().any(|task| task.crashes == 1), "{tasks:#?}");
    assert!(tasks.iter().all(|task| task.attempt == 1), "{tasks:#?}");
    coord
}

#[tokio::test(flavor = "multi_thread")]
async fn fan_out_survives_a_killed_worker() {
    if let Ok(role) = std::env::var(ROLE) {
        return fan_out::run(&role).await.unwrap();
    }

    timeout(TEST_TIMEOUT, run_fan_out(&TestEnv::sqlite(), || {}))
        .await
        .unwrap();
}

#[tokio::test]
async fn fan_out_survives_a_killed_worker_and_a_failover() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());

    let coord = timeout(TEST_TIMEOUT, run_fan_out(&env, || server.kill9()))
        .await
        .unwrap();
    assert_eq!(coord.store().await.unwrap().kind(), EngineKind::Sqlite);
}

#[tokio::test]
async fn several_schedulers_create_each_run_once() {
    let env = TestEnv::sqlite();
    let coord = env.session("one").await.unwrap();
    let other = env.session("two").await.unwrap();
    for client in [&coord, &other] {
        recurring::schedule_triage(client, "* * * * * *").await.unwrap();
    }

    let worker = coord.worker("triage").limit(2).run(async |_| Ok(()));
    timeout(TEST_TIMEOUT, worker).await.unwrap().unwrap();

    let tasks = coord.tasks().await.unwrap();
    let seconds: BTreeSet<u64> = tasks.iter().map(|task| task.created_at / 1_000).collect();
    assert_eq!(seconds.len(), tasks.len());
}
