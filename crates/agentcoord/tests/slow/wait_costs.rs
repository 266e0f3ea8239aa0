//! What each of a task's waits asks of Redis, however many are open beside it.
#![allow(clippy::print_stdout)]

use std::sync::Arc;

use agentcoord::approval::{ApprovalStatus, Ballot};
use agentcoord::{Failure, NewTask, Task};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;
use agentcoord_testkit::wait;
use futures_util::FutureExt;
use futures_util::future::select_all;

use crate::support::ENDLESS_TTL;
use crate::support::test_env::TestEnv;

/// How many of the waits end, one run at a time.
const ENDINGS: usize = 5;

async fn handle(task: Arc<Task>) -> Result<(), Failure> {
    let wait = async |name: String| match task.title() {
        "message" => task.receive(&name).topic(&name).await,
        "approval" => task.approval(name, "Go on").await.map(drop),
        _ => task
            .subtasks(name, [NewTask::titled("part").tag("part")])
            .await
            .map(drop),
    };

    let mut waits = Vec::from_iter((0..task.payload()?).map(|number: usize| wait(number.to_string()).boxed()));
    loop {
        let (outcome, _, rest) = select_all(waits).await;
        outcome?;
        waits = rest;
    }
}

/// The commands that clients have sent, and those along with the ones that scripts have run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Commands {
    sent: usize,
    total: usize,
}

fn count(traffic: &mut Traffic<'_>) -> Commands {
    let commands = traffic.take_with_scripts();
    Commands {
        sent: commands.iter().filter(|line| !line.contains(" lua] ")).count(),
        total: commands.len(),
    }
}

/// Returns what it takes to open all the waits, and then to end one and suspend the task again.
async fn measure(kind: &str, waits: usize) -> (Commands, Commands) {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let agent = env.session("worker").ttl(ENDLESS_TTL).await.unwrap();
    let job = NewTask::titled(kind).tag("job").payload(waits).unwrap();
    let id = agent.create_task(job).await.unwrap().key;

    let (fates, mut ended) = tokio::sync::mpsc::unbounded_channel();
    let worker = agent.worker(["job"]).on_fate(move |_, _| fates.send(()).unwrap());
    let mut traffic = Traffic::record(&server);

    let measure = async {
        wait::for_future("the first run", ended.recv()).await;
        let opening = count(&mut traffic);
        let store = agent.store().await.unwrap();
        let requests = store.approvals().list(Some(ApprovalStatus::Pending)).await.unwrap();

        let mut endings = Vec::new();
        for number in 0..ENDINGS {
            count(&mut traffic);
            match kind {
                "message" => drop(agent.send_to_task(&id, ()).topic(number.to_string()).await.unwrap()),
                "approval" => {
                    let vote = agent
                        .connection()
                        .vote("ada", requests.get(number).unwrap(), Ballot::approve());
                    vote.await.unwrap();
                }
                _ => {
                    let part = agent.claim_task(["part"]).await.unwrap().unwrap();
                    part.complete(()).await.unwrap();
                }
            }
            wait::for_future("the next run", ended.recv()).await;
            endings.push(count(&mut traffic));
        }
        // Heartbeats and upkeep only add to some of them.
        (opening, endings.into_iter().min().unwrap())
    };
    tokio::select! {
        ended = worker.run(handle) => panic!("{ended:?}"),
        costs = measure => costs,
    }
}

#[tokio::test]
async fn a_wait_costs_the_same_beside_a_hundred_others_as_beside_ten() {
    let mut costly = Vec::new();
    for kind in ["message", "approval", "subtasks"] {
        let (few, many) = (measure(kind, 10).await, measure(kind, 100).await);
        println!("{kind}: {few:?} with 10 waits, and {many:?} with 100");

        let is_flat = |few: usize, many: usize| many <= few + few / 4;
        if !is_flat(few.0.total * 10, many.0.total) || !is_flat(few.1.total, many.1.total) {
            costly.push(kind);
        }
    }
    assert!(costly.is_empty(), "{costly:?}");
}
