//! What happens to the locks of a process that's killed, is suspended or hangs. These tests use real processes.

use std::process::Command;
use std::time::Duration;

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::agent::{AgentRegistry, AgentState, Register, Registered, SessionKind, Suspicion};
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Acquire, AcquireLock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::task::{ClaimTask, CompleteTask, CreateTasks, NewTask};
use agentcoord::internal::process;
use agentcoord::lock::FileLock;
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use rustix::process::Signal;

use crate::child::Process;
use crate::support::test_env::TestEnv;

/// Far longer than any test waits, so that no session expires.
const LONG_TTL: Duration = Duration::from_secs(3_600);

on_both_backends!(
    killed_holders_lock_passes_to_the_waiter,
    killed_holders_lock_is_freed_even_if_the_leader_dies_too,
    killed_leader_is_replaced,
    command_reaps_dead_holders_that_block_it,
    suspended_holder_loses_its_lock_and_is_fenced_off,
    reused_pid_is_recognized_by_its_start_time,
    shell_agent_ends_with_its_bound_process,
    resumed_shell_agent_outlives_its_former_process,
    process_in_another_pid_namespace_is_tracked_by_its_file_lock,
    hung_agent_is_stuck_but_busy_agent_is_not,
    leader_prunes_records_beyond_the_limit,
);

async fn wait_for_lock(session: &CoordinationClient, path: &str) -> FileLock {
    session.lock_file(path).wait(TEST_TIMEOUT).await.unwrap()
}

async fn killed_holders_lock_passes_to_the_waiter(env: &TestEnv) {
    let waiter = env.session("waiter").await.unwrap();
    let mut holder = Process::start(env, "holder", LONG_TTL);
    assert_eq!(holder.send("lock a"), "held");

    let mut waiting = waiter.lock_file("a").wait(TEST_TIMEOUT).into_future();
    let early = tokio::time::timeout(Duration::from_millis(50), &mut waiting).await;
    assert!(early.is_err(), "the lock is held");

    holder.kill();
    let lock = tokio::time::timeout(TEST_TIMEOUT, waiting)
        .await
        .expect("the lock should be freed")
        .unwrap();

    let store = waiter.store().await.unwrap();
    let reason = AgentRegistry::find(&store, "holder").await.unwrap().ended.unwrap().1;
    assert!(reason.starts_with("its process"), "{reason}");

    lock.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn killed_holders_lock_is_freed_even_if_the_leader_dies_too(env: &TestEnv) {
    let mut leader = Process::start(env, "leader", LONG_TTL);
    let mut holder = Process::start(env, "holder", LONG_TTL);
    assert_eq!(holder.send("lock a"), "held");
    let waiter = env.session("waiter").await.unwrap();

    leader.kill();
    holder.kill();

    wait_for_lock(&waiter, "a").await.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn killed_leader_is_replaced(env: &TestEnv) {
    let mut leader = Process::start(env, "leader", LONG_TTL);
    assert_eq!(leader.send("lock k"), "held");
    let mut holder = Process::start(env, "holder", LONG_TTL);
    assert_eq!(holder.send("lock a"), "held");
    let waiter = env.session("waiter").await.unwrap();

    leader.kill();
    // The new leader reaps the old one, and keeps watching the other processes.
    wait_for_lock(&waiter, "k").await.release().await.unwrap();

    holder.kill();
    wait_for_lock(&waiter, "a").await.release().await.unwrap();
    waiter.close().await.unwrap();
}

/// Opens a connection without a session, as a command does. It never becomes the leader.
async fn connect_as_command(env: &TestEnv) -> Connection {
    Connection::open(env.config(), ProcessLifetime::OneShot).await.unwrap()
}

fn shell_agent(name: &str, process: Option<agentcoord::core::agent::ProcessIdentity>) -> Register {
    Register {
        agent: Id::random(),
        session: Id::random(),
        name: name.to_owned(),
        key: String::new(),
        role: "Engineer".to_owned(),
        working_on: None,
        capabilities: Vec::new(),
        host: agentcoord::internal::machine_name(),
        process,
        kind: SessionKind::Shell,
        ttl: 3_600_000,
        parent: None,
        resume: true,
        metadata: None,
        is_generated: false,
        former_name: None,
    }
}

async fn acquire(connection: &Connection, agent: &Registered, path: &str, wait: Option<u64>) -> Acquire {
    let body = AcquireLock {
        wait,
        ..AcquireLock::new(vec![LockPath::parse(path).unwrap()])
    };
    connection
        .acquire(&Actor::Session(agent.session.clone()), body)
        .await
        .unwrap()
}

async fn command_reaps_dead_holders_that_block_it(env: &TestEnv) {
    let mut one = Process::start(env, "one", LONG_TTL);
    let mut two = Process::start(env, "two", LONG_TTL);
    assert_eq!(one.send("lock a"), "held");
    assert_eq!(two.send("lock b"), "held");
    let connection = connect_as_command(env).await;
    let ann = connection.run(&Actor::System, shell_agent("ann", None)).await.unwrap();

    let result = acquire(&connection, &ann, "a", Some(0)).await;
    assert!(matches!(result, Acquire::Contended { .. }));

    drop((one, two));
    let result = acquire(&connection, &ann, "a", Some(0)).await;
    assert!(matches!(result, Acquire::Granted(_)));
    let result = acquire(&connection, &ann, "b", Some(5_000)).await;
    assert!(matches!(result, Acquire::Granted(_)));
}

async fn suspended_holder_loses_its_lock_and_is_fenced_off(env: &TestEnv) {
    let waiter = env.session("waiter").await.unwrap();
    let mut holder = Process::start(env, "holder", Duration::from_millis(900));
    assert_eq!(holder.send("lock a"), "held");
    holder.signal(Signal::STOP);

    let lock = wait_for_lock(&waiter, "a").await;
    holder.signal(Signal::CONT);

    assert!(holder.send("release").starts_with("Stale"));
    let again = holder.send("lock a");
    assert!(again.starts_with("Stale"), "a reaped agent locks nothing: {again}");

    lock.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn reused_pid_is_recognized_by_its_start_time(env: &TestEnv) {
    let connection = connect_as_command(env).await;
    let mut reused = process::own_identity();
    reused.started += 1;

    let dead = shell_agent("dead", Some(reused));
    let alive = shell_agent("alive", Some(process::own_identity()));
    let dead = connection.run(&Actor::System, dead).await.unwrap();
    let alive = connection.run(&Actor::System, alive).await.unwrap();

    let result = acquire(&connection, &dead, "a", Some(0)).await;
    assert!(matches!(result, Acquire::Granted(_)));
    let result = acquire(&connection, &alive, "b", Some(0)).await;
    assert!(matches!(result, Acquire::Granted(_)));

    let waiter = env.session("waiter").await.unwrap();
    wait_for_lock(&waiter, "a").await.release().await.unwrap();
    let refused = waiter.lock_file("b").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    waiter.close().await.unwrap();
}

async fn shell_agent_ends_with_its_bound_process(env: &TestEnv) {
    let mut parent = Command::new("sleep").arg("1000").spawn().unwrap();
    let waiter = env.session("waiter").await.unwrap();
    let connection = connect_as_command(env).await;

    // Register the agent first, and bind it to a process afterwards.
    let shell = connection
        .run(&Actor::System, shell_agent("shell", None))
        .await
        .unwrap();
    let bound = shell_agent("shell", process::identify(parent.id()));
    assert!(connection.run(&Actor::System, bound).await.unwrap().resumed);
    let result = acquire(&connection, &shell, "a", Some(0)).await;
    assert!(matches!(result, Acquire::Granted(_)));

    let refused = waiter.lock_file("a").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");

    let waiting = waiter.lock_file("a").wait(TEST_TIMEOUT).into_future();
    parent.kill().unwrap();
    let lock = tokio::time::timeout(TEST_TIMEOUT, waiting)
        .await
        .expect("the lock should be freed")
        .unwrap();

    parent.wait().unwrap();
    lock.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn resumed_shell_agent_outlives_its_former_process(env: &TestEnv) {
    let leader = env.session("leader").await.unwrap();
    let store = leader.store().await.unwrap();
    let connection = connect_as_command(env).await;
    let bind = async |name: &str, pid: u32| {
        let request = shell_agent(name, process::identify(pid));
        connection.run(&Actor::System, request).await.unwrap().session
    };
    let has_ended = async |session: &Id| store.session(session).await.unwrap().unwrap().ended_at.is_some();

    // Once the leader has evicted a later session, it has seen the earlier ones, and dealt with earlier exits.
    let wait_for_leader = async || {
        let mut marker = Command::new("sleep").arg("1000").spawn().unwrap();
        let session = bind("marker", marker.id()).await;
        marker.kill().unwrap();
        marker.wait().unwrap();
        wait::until_async("the marker's eviction", async || has_ended(&session).await).await;
    };

    let mut former = Command::new("sleep").arg("1000").spawn().unwrap();
    let session = bind("shell", former.id()).await;
    wait_for_leader().await;
    assert_eq!(bind("shell", std::process::id()).await, session);
    wait_for_leader().await;

    former.kill().unwrap();
    former.wait().unwrap();
    wait_for_leader().await;
    wait_for_leader().await;
    assert!(!has_ended(&session).await);
    leader.close().await.unwrap();
}

async fn process_in_another_pid_namespace_is_tracked_by_its_file_lock(env: &TestEnv) {
    let connection = connect_as_command(env).await;
    let mut elsewhere = process::own_identity();
    elsewhere.pid_namespace = 1;
    let [ended, alive, unknown] = ["ended", "alive", "unknown"].map(|name| shell_agent(name, Some(elsewhere.clone())));

    let namespaces = env.dir.path().join("state/namespaces");
    let sessions = namespaces.join(connection.namespace()).join("sessions");
    std::fs::create_dir_all(&sessions).unwrap();
    std::fs::File::create(sessions.join(ended.session.as_str())).unwrap();
    let locked = std::fs::File::create(sessions.join(alive.session.as_str())).unwrap();
    locked.lock().unwrap();

    for (body, path) in [(ended, "a"), (alive, "b"), (unknown, "c")] {
        let registered = connection.run(&Actor::System, body).await.unwrap();
        let result = acquire(&connection, &registered, path, Some(0)).await;
        assert!(matches!(result, Acquire::Granted(_)));
    }

    let waiter = env.session("waiter").await.unwrap();
    wait_for_lock(&waiter, "a").await.release().await.unwrap();
    for path in ["b", "c"] {
        let refused = waiter.lock_file(path).await;
        assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    }

    drop(locked);
    wait_for_lock(&waiter, "b").await.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn hung_agent_is_stuck_but_busy_agent_is_not(env: &TestEnv) {
    let ttl = Duration::from_secs(4);
    let hung = env.session("hangs").ttl(ttl).await.unwrap();
    let busy = env.session("works").ttl(ttl).await.unwrap();
    busy.busy_for(LONG_TTL).await.unwrap();
    let held = hung.lock_file("a").await.unwrap();

    // Neither session sends a request for longer than its TTL, but background heartbeats keep both alive.
    tokio::time::sleep(ttl * 2).await;

    let store = hung.store().await.unwrap();
    let threshold = u64::try_from(ttl.as_millis()).unwrap();
    let suspects = store.hung(threshold).await.unwrap();
    let verdicts: Vec<_> = suspects.iter().map(|s| (s.agent.name.as_str(), s.verdict)).collect();
    assert_eq!(verdicts, [("hangs", Suspicion::Stuck)], "{suspects:?}");
    assert_eq!(
        AgentRegistry::find(&store, "works").await.unwrap().state,
        AgentState::Busy
    );

    held.release().await.unwrap();
    hung.close().await.unwrap();
    busy.close().await.unwrap();
}

async fn leader_prunes_records_beyond_the_limit(env: &TestEnv) {
    // Use a command, so that there's no leader with a higher retention limit.
    let shell = connect_as_command(env).await;
    let registered = shell.run(&Actor::System, shell_agent("agent", None)).await.unwrap();
    let agent = Actor::Session(registered.session);

    for number in 0..100 {
        let create = CreateTasks::new(vec![NewTask::titled(format!("task {number}"))]);
        shell.run(&agent, create).await.unwrap();

        let claim = ClaimTask {
            wait: Some(0),
            ..ClaimTask::new(Vec::new())
        };
        let task = shell.claim_and_read(&agent, claim).await.unwrap().unwrap().task;
        let id = task.id.clone();
        let token = task.token.unwrap();
        shell
            .run(&agent, CompleteTask::new(task.key, id, token, None))
            .await
            .unwrap();
    }

    let mut config = env.config();
    config.retention.keep = 3;
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();
    let session = CoordinationClient::session("next")
        .role("Engineer")
        .dir(env.dir.path())
        .on(connection)
        .await
        .unwrap();

    let store = session.store().await.unwrap();
    wait::until_async("the leader to prune more than one batch", async || {
        store.now().await.unwrap().0.completed <= 3
    })
    .await;

    session.close().await.unwrap();
}
