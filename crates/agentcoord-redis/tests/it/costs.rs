//! Tests how many Redis commands it takes to work on tasks and to identify the caller. The cost must not grow with the
//! number of waiting or overdue tasks.

use std::sync::Arc;

use agentcoord_core::agent::Heartbeat;
use agentcoord_core::engine::Engine;
use agentcoord_core::ids::Id;
use agentcoord_core::limits;
use agentcoord_core::op::{Actor, decode};
use agentcoord_core::record::TaskRecord;
use agentcoord_core::store::Store;
use agentcoord_core::table::Table;
use agentcoord_core::task::{
    Claim, ClaimRef, ClaimTask, CompleteTask, CreateTasks, EndTask, NewTask, NextTasks, TurnTasks,
};

use crate::server::{Client, Server, acquire, register};

fn tagged_task(title: &str, tag: &str) -> NewTask {
    NewTask::titled(title).tag(tag)
}

fn claim_request(tags: &[&str]) -> ClaimTask {
    ClaimTask {
        wait: Some(0),
        ..ClaimTask::new(tags.iter().map(|tag| (*tag).to_owned()).collect())
    }
}

fn expect_claimed(claim: Claim) -> ClaimRef {
    match claim {
        Claim::Claimed(claim) => claim,
        other => panic!("expected a claim, got {other:?}"),
    }
}

async fn create_tasks(client: &Client, tasks: Vec<NewTask>) {
    for chunk in tasks.chunks(100) {
        client
            .send(&Actor::System, CreateTasks::new(chunk.to_vec()))
            .await
            .unwrap();
    }
}

async fn task_id(client: &Client, key: &str) -> Id {
    let mut records = client.engine.fetch(Table::Task, &[key.to_owned()]).await.unwrap();
    let bytes = records.remove(0).unwrap();
    decode::<TaskRecord>(&bytes, "task").unwrap().id
}

/// Claims a task, and returns the number of commands along with the result.
async fn measure_claim(server: &Server, client: &Client, actor: &Actor, body: ClaimTask) -> (u64, Claim) {
    // Only a session's first call has to read its record.
    client.send(actor, Heartbeat::default()).await.unwrap();

    let before = server.command_count().await;
    let outcome = client.send(actor, body).await.unwrap();
    (server.command_count().await - before, outcome)
}

async fn complete(client: &Client, actor: &Actor, claim: ClaimRef) {
    let id = task_id(client, &claim.key).await;
    client
        .send(actor, CompleteTask::new(claim.key, id, claim.token, None))
        .await
        .unwrap();
}

/// Completes the claimed tasks and claims as many new ones in a single transaction. Returns the number of commands.
async fn measure_turn(server: &Server, client: &Client, actor: &Actor, claims: &mut Vec<ClaimRef>) -> u64 {
    let mut ends = Vec::new();
    for claim in claims.drain(..) {
        let id = task_id(client, &claim.key).await;
        ends.push(EndTask::Complete(CompleteTask::new(claim.key, id, claim.token, None)));
    }
    let claim = Some(NextTasks::new(vec!["backend".to_owned()], ends.len()));

    let before = server.command_count().await;
    let reply = client.send(actor, TurnTasks::new(ends, claim)).await.unwrap();
    let calls = server.command_count().await - before;

    assert!(reply.ends.iter().all(Result::is_ok));
    *claims = reply.claims;
    calls
}

/// Returns the number of commands in a turn for one task, and in one for twenty.
async fn measure_turns(server: &Server, client: &Client, actor: &Actor) -> [u64; 2] {
    let tasks = (0..60).map(|n| tagged_task(&format!("task {n}"), "backend")).collect();
    create_tasks(client, tasks).await;

    let mut costs = [0; 2];
    for (count, cost) in [1, 20].into_iter().zip(&mut costs) {
        let mut claims = Vec::new();
        for _ in 0..count {
            claims.push(expect_claimed(
                client.send(actor, claim_request(&["backend"])).await.unwrap(),
            ));
        }

        *cost = measure_turn(server, client, actor, &mut claims).await;
        assert_eq!(claims.len(), count);
    }
    costs
}

/// The caller's session and its claimed tasks aren't read again.
#[tokio::test]
async fn turn_costs_no_command_for_each_task() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    assert_eq!(measure_turns(&server, &client, &ann).await, [11, 12]);
}

#[tokio::test]
async fn another_agents_lock_costs_a_turn_two_commands() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;
    let (bob, _) = client.register("bob").await;
    let _granted = client.send(&bob, acquire("src/a.rs")).await.unwrap();

    assert_eq!(measure_turns(&server, &client, &ann).await, [13, 14]);
}

/// Includes more ready tasks than Lua can unpack at once.
#[tokio::test]
async fn claim_cost_does_not_depend_on_the_number_of_tags_and_tasks() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    create_tasks(
        &client,
        (0..4).map(|n| tagged_task(&format!("task {n}"), "wanted")).collect(),
    )
    .await;
    let (small_cost, first) = measure_claim(&server, &client, &ann, claim_request(&["wanted"])).await;
    let (small_cost_any, second) = measure_claim(&server, &client, &ann, claim_request(&[])).await;

    let others = (0..10_000).map(|n| tagged_task("other", &format!("tag {n:05}")).priority(5));
    create_tasks(&client, others.collect()).await;
    let (large_cost, third) = measure_claim(&server, &client, &ann, claim_request(&["wanted"])).await;
    let (large_cost_any, _) = measure_claim(&server, &client, &ann, claim_request(&[])).await;
    let (miss_cost, miss) = measure_claim(&server, &client, &ann, claim_request(&["unknown"])).await;

    assert!(matches!(miss, Claim::Nothing { pending: 10_000 }), "{miss:?}");
    assert_eq!((small_cost, small_cost_any), (large_cost, large_cost_any));
    assert!(
        small_cost <= 14 && miss_cost <= small_cost,
        "{small_cost} and {miss_cost} calls"
    );
    for claim in [first, second, third] {
        complete(&client, &ann, expect_claimed(claim)).await;
    }
}

/// One seek skips all tasks that require capabilities which this agent lacks.
#[tokio::test]
async fn claim_cost_does_not_depend_on_tasks_that_need_other_capabilities() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let mut body = register("ann");
    body.capabilities = vec!["rust".to_owned()];
    let registered = client.send(&Actor::System, body).await.unwrap();
    let ann = Actor::Session(registered.session);

    let gpu_task = |n: usize| {
        let mut task = tagged_task("other", "a").priority(5);
        task.requires = vec![format!("gpu {n:04}")];
        task
    };
    create_tasks(
        &client,
        vec![gpu_task(0), tagged_task("easy", "a"), tagged_task("easy", "a")],
    )
    .await;
    let (small_cost, _) = measure_claim(&server, &client, &ann, claim_request(&["a"])).await;

    create_tasks(&client, (1..2_000).map(gpu_task).collect()).await;
    let (large_cost, claim) = measure_claim(&server, &client, &ann, claim_request(&["a"])).await;
    expect_claimed(claim);
    assert_eq!(small_cost, large_cost);
}

/// After an outage, 100,000 active tasks may be overdue. Each claim settles only a few of them, so its cost does not
/// grow.
#[tokio::test]
async fn claim_cost_does_not_depend_on_the_number_of_overdue_claims() {
    let server = Server::start().await;
    let mut costs = Vec::new();

    for count in [50, 1_000] {
        let client = Client::create(&server).await;
        let (ann, _) = client.register("ann").await;
        let active = (0..count).map(|_| {
            let mut task = tagged_task("active", "a");
            task.lease = Some(5_000);
            task
        });
        create_tasks(&client, active.collect()).await;
        for _ in 0..count {
            expect_claimed(client.send(&ann, claim_request(&["a"])).await.unwrap());
        }

        create_tasks(&client, vec![tagged_task("new", "b"), tagged_task("new", "b")]).await;
        client.boot.advance(6_000);
        for _ in 0..2 {
            let (calls, claim) = measure_claim(&server, &client, &ann, claim_request(&["b"])).await;
            expect_claimed(claim);
            costs.push(calls);
        }
    }

    assert_eq!(costs[..2], costs[2..]);
    assert!(costs.iter().all(|calls| *calls <= 60), "{costs:?}");
}

/// A task that becomes ready reads no queue while there are no waiters, and one queue while a thousand wait.
#[tokio::test]
async fn cost_of_a_ready_task_does_not_depend_on_the_waiting_claims() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let mut costs = Vec::new();
    for waiting in [0, 1, 1_000] {
        for _ in 0..waiting {
            let queued = client
                .send(&ann, ClaimTask::new(vec!["other".to_owned()]))
                .await
                .unwrap();
            assert!(matches!(queued, Claim::Queued { .. }));
        }

        let before = server.command_count().await;
        create_tasks(&client, vec![tagged_task("a task", "a")]).await;
        costs.push(server.command_count().await - before);
    }

    assert_eq!(costs[1], costs[2]);
    // Two seeks: one for waiters for any task, and one for waiters for this tag.
    assert!(costs[1] <= costs[0] + 2, "{costs:?}");
}

/// This matters because every CLI command identifies its caller.
#[tokio::test]
async fn cost_of_finding_an_agent_does_not_depend_on_held_locks() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, registered) = client.register("ann").await;

    let store = Store::new(Arc::new(
        Client::open(&server, &client.namespace, client.admission.clone()).engine,
    ));
    store.now().await.unwrap();

    let mut costs = Vec::new();
    for name in ["ben", "ted"] {
        let before = server.command_count().await;
        let by_name = store.agent_known_as("ann", "").await.unwrap().unwrap();
        let by_id = store.agent(&registered.agent).await.unwrap();
        costs.push(server.command_count().await - before);
        assert_eq!(
            (&by_name.key, &by_name.session, by_name.is_live),
            (&by_id.key, &registered.session, true)
        );
        let (other, _) = client.register(name).await;
        for holder in [&ann, &other] {
            create_tasks(&client, vec![tagged_task("a task", "a")]).await;
            expect_claimed(client.send(holder, claim_request(&["a"])).await.unwrap());
            drop(client.send(holder, acquire(name)).await.unwrap());
        }
    }

    assert_eq!(costs[0], costs[1]);
}

/// A bulk create of a hundred tasks with many tags reads each empty queue once.
#[tokio::test]
async fn bulk_create_reads_each_empty_queue_once() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let tags: Vec<String> = (0..16).map(|tag| format!("tag {tag}")).collect();
    let tasks: Vec<_> = (0..100)
        .map(|n| {
            let mut task = NewTask::titled(format!("task {n}"));
            task.tags = tags.clone();
            task
        })
        .collect();
    let measure_create = async || {
        let before = server.command_count().await;
        let fresh = tasks
            .iter()
            .map(|task| {
                let mut task = task.clone();
                task.id = Id::random();
                task
            })
            .collect();
        create_tasks(&client, fresh).await;
        server.command_count().await - before
    };

    let without_waiter = measure_create().await;
    let queued = client
        .send(&ann, ClaimTask::new(vec!["other".to_owned()]))
        .await
        .unwrap();
    assert!(matches!(queued, Claim::Queued { .. }));

    let with_waiter = measure_create().await;
    assert!(
        with_waiter <= without_waiter + tags.len() as u64 + 4,
        "{without_waiter} calls, {with_waiter} with a waiting claim"
    );
}

/// Each of a new task's dependencies is read once, and the links to them are written together.
#[tokio::test]
async fn each_dependency_of_a_new_task_costs_one_call() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let parts: Vec<_> = (0..limits::DEPENDENCIES).map(|_| NewTask::titled("part")).collect();
    let depends_on = parts.iter().map(|part| part.id.to_string()).collect();
    create_tasks(&client, parts).await;

    let before = server.command_count().await;
    let mut whole = NewTask::titled("whole");
    whole.depends_on = depends_on;
    create_tasks(&client, vec![whole]).await;
    let calls = server.command_count().await - before;
    assert!(calls <= limits::DEPENDENCIES as u64 + 20, "{calls} calls");
}
