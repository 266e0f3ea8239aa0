//! What happens to the locks of a process that is killed, stopped, or hangs, with real processes on both engines.

use std::process::Command;
use std::time::Duration;

use agentcoord::core::agent::{AgentRegistry, AgentState, Register, Registered, SessionKind, Suspicion};
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Acquire, AcquireLock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::task::{ClaimTask, CompleteTask, CreateTasks, NewTask};
use agentcoord::{Config, Connection, CoordinationClient, Error, FileLock, ProcessLifetime, process};
use agentcoord_testkit::TEST_TIMEOUT;
use rustix::process::Signal;

use crate::child::Process;
use crate::place::Place;

/// Far longer than the tests wait, so that no session ends by its time to live.
const LONG: Duration = Duration::from_secs(3_600);

on_both_engines!(
    lock_of_a_killed_process_passes_on,
    lock_of_a_killed_process_passes_on_when_the_leader_was_killed_with_it,
    leader_that_is_killed_alone_is_replaced,
    command_ends_the_dead_that_are_in_its_way,
    stopped_holder_loses_its_lock_at_its_time_and_writes_nothing_later,
    process_with_another_start_time_is_another_process,
    shell_agent_ends_with_the_process_it_is_bound_to,
    process_that_cannot_be_seen_is_known_by_its_lock,
    agent_that_hangs_is_stuck_and_one_with_a_long_job_is_not,
    leader_deletes_records_beyond_the_limit,
);

async fn taken(session: &CoordinationClient, path: &str) -> FileLock {
    session.lock_file(path).wait(TEST_TIMEOUT).await.unwrap()
}

async fn lock_of_a_killed_process_passes_on(place: &Place) {
    let waiter = place.session("waiter").await.unwrap();
    let mut holder = Process::start(place, "holder", LONG);
    assert_eq!(holder.ask("lock a"), "held");
    let mut waiting = waiter.lock_file("a").wait(TEST_TIMEOUT).into_future();
    let early = tokio::time::timeout(Duration::from_millis(50), &mut waiting).await;
    assert!(early.is_err(), "the lock is held");
    holder.kill();
    let lock = tokio::time::timeout(TEST_TIMEOUT, waiting)
        .await
        .expect("in time")
        .unwrap();
    let store = waiter.store().await.unwrap();
    let why = AgentRegistry::find(&store, "holder").await.unwrap().ended.unwrap().1;
    assert!(why.starts_with("its process"), "{why}");
    lock.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn lock_of_a_killed_process_passes_on_when_the_leader_was_killed_with_it(place: &Place) {
    let mut leader = Process::start(place, "leader", LONG);
    let mut holder = Process::start(place, "holder", LONG);
    assert_eq!(holder.ask("lock a"), "held");
    let waiter = place.session("waiter").await.unwrap();
    leader.kill();
    holder.kill();
    taken(&waiter, "a").await.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn leader_that_is_killed_alone_is_replaced(place: &Place) {
    let mut leader = Process::start(place, "leader", LONG);
    assert_eq!(leader.ask("lock k"), "held");
    let mut holder = Process::start(place, "holder", LONG);
    assert_eq!(holder.ask("lock a"), "held");
    let waiter = place.session("waiter").await.unwrap();
    leader.kill();
    // The next leader notices the end of the previous one, and continues to watch the other processes.
    taken(&waiter, "k").await.release().await.unwrap();
    holder.kill();
    taken(&waiter, "a").await.release().await.unwrap();
    waiter.close().await.unwrap();
}

/// Opens a connection without a session, like that of a command, which is never a leader.
async fn command(place: &Place) -> Connection {
    let mut config = Config::new(place.dir.path(), place.dir.path().join("state"));
    config.redis_url.clone_from(&place.redis_url);
    config.backend = place.backend;
    Connection::open(config, ProcessLifetime::OneShot).await.unwrap()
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
        host: agentcoord::machine_name(),
        process,
        kind: SessionKind::Shell,
        ttl: 3_600_000,
        parent: None,
        resume: true,
        metadata: None,
    }
}

async fn acquire(connection: &Connection, as_who: &Registered, path: &str, wait: Option<u64>) -> Acquire {
    let body = AcquireLock {
        wait,
        ..AcquireLock::new(vec![LockPath::parse(path).unwrap()])
    };
    connection
        .acquire(&Actor::Session(as_who.session.clone()), body)
        .await
        .unwrap()
}

async fn command_ends_the_dead_that_are_in_its_way(place: &Place) {
    let (mut one, mut two) = (Process::start(place, "one", LONG), Process::start(place, "two", LONG));
    assert_eq!(one.ask("lock a"), "held");
    assert_eq!(two.ask("lock b"), "held");
    let connection = command(place).await;
    let ann = connection.run(&Actor::System, shell_agent("ann", None)).await.unwrap();
    assert!(matches!(
        acquire(&connection, &ann, "a", Some(0)).await,
        Acquire::Contended { .. }
    ));
    drop((one, two));
    assert!(matches!(
        acquire(&connection, &ann, "a", Some(0)).await,
        Acquire::Granted(_)
    ));
    assert!(matches!(
        acquire(&connection, &ann, "b", Some(5_000)).await,
        Acquire::Granted(_)
    ));
}

async fn stopped_holder_loses_its_lock_at_its_time_and_writes_nothing_later(place: &Place) {
    let waiter = place.session("waiter").await.unwrap();
    let mut holder = Process::start(place, "holder", Duration::from_millis(900));
    assert_eq!(holder.ask("lock a"), "held");
    holder.signal(Signal::STOP);
    let lock = taken(&waiter, "a").await;
    holder.signal(Signal::CONT);
    assert!(holder.ask("release").starts_with("Stale"));
    let again = holder.ask("lock a");
    assert!(again.starts_with("Stale"), "a reaped agent locks nothing: {again}");
    lock.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn process_with_another_start_time_is_another_process(place: &Place) {
    let connection = command(place).await;
    let mut reused = process::own_identity();
    reused.started += 1;
    let [dead, alive] =
        [("dead", reused), ("alive", process::own_identity())].map(|(name, it)| shell_agent(name, Some(it)));
    let dead = connection.run(&Actor::System, dead).await.unwrap();
    let alive = connection.run(&Actor::System, alive).await.unwrap();
    assert!(matches!(
        acquire(&connection, &dead, "a", Some(0)).await,
        Acquire::Granted(_)
    ));
    assert!(matches!(
        acquire(&connection, &alive, "b", Some(0)).await,
        Acquire::Granted(_)
    ));
    let waiter = place.session("waiter").await.unwrap();
    taken(&waiter, "a").await.release().await.unwrap();
    let refused = waiter.lock_file("b").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    waiter.close().await.unwrap();
}

async fn shell_agent_ends_with_the_process_it_is_bound_to(place: &Place) {
    let mut host = Command::new("sleep").arg("1000").spawn().unwrap();
    let waiter = place.session("waiter").await.unwrap();
    let connection = command(place).await;
    // First registered, then bound to a process.
    let shell = connection
        .run(&Actor::System, shell_agent("shell", None))
        .await
        .unwrap();
    let bound = shell_agent("shell", process::identify(host.id()));
    assert!(connection.run(&Actor::System, bound).await.unwrap().resumed);
    assert!(matches!(
        acquire(&connection, &shell, "a", Some(0)).await,
        Acquire::Granted(_)
    ));
    let refused = waiter.lock_file("a").await;
    assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    let waiting = waiter.lock_file("a").wait(TEST_TIMEOUT).into_future();
    host.kill().unwrap();
    let lock = tokio::time::timeout(TEST_TIMEOUT, waiting)
        .await
        .expect("in time")
        .unwrap();
    host.wait().unwrap();
    lock.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn process_that_cannot_be_seen_is_known_by_its_lock(place: &Place) {
    let connection = command(place).await;
    let mut elsewhere = process::own_identity();
    elsewhere.pid_namespace = 1;
    let [ended, alive, unknown] = ["ended", "alive", "unknown"].map(|name| shell_agent(name, Some(elsewhere.clone())));
    let namespaces = place.dir.path().join("state/namespaces");
    let sessions = namespaces.join(connection.namespace()).join("sessions");
    std::fs::create_dir_all(&sessions).unwrap();
    std::fs::File::create(sessions.join(ended.session.as_str())).unwrap();
    let locked = std::fs::File::create(sessions.join(alive.session.as_str())).unwrap();
    locked.lock().unwrap();
    for (body, path) in [(ended, "a"), (alive, "b"), (unknown, "c")] {
        let registered = connection.run(&Actor::System, body).await.unwrap();
        assert!(matches!(
            acquire(&connection, &registered, path, Some(0)).await,
            Acquire::Granted(_)
        ));
    }
    let waiter = place.session("waiter").await.unwrap();
    taken(&waiter, "a").await.release().await.unwrap();
    for path in ["b", "c"] {
        let refused = waiter.lock_file(path).await;
        assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
    }
    drop(locked);
    taken(&waiter, "b").await.release().await.unwrap();
    waiter.close().await.unwrap();
}

async fn agent_that_hangs_is_stuck_and_one_with_a_long_job_is_not(place: &Place) {
    let ttl = Duration::from_secs(4);
    let (hangs, works) = (
        place.session("hangs").ttl(ttl).await.unwrap(),
        place.session("works").ttl(ttl).await.unwrap(),
    );
    works.busy_for(LONG).await.unwrap();
    let held = hangs.lock_file("a").await.unwrap();
    // Neither session sends a request for longer than its time to live. Their background threads keep them alive.
    tokio::time::sleep(ttl * 2).await;
    let store = hangs.store().await.unwrap();
    let threshold = u64::try_from(ttl.as_millis()).unwrap();
    let suspects = store.hung(threshold).await.unwrap();
    let told: Vec<_> = suspects.iter().map(|s| (s.agent.name.as_str(), s.verdict)).collect();
    assert_eq!(told, [("hangs", Suspicion::Stuck)], "{suspects:?}");
    assert_eq!(
        AgentRegistry::find(&store, "works").await.unwrap().state,
        AgentState::Busy
    );
    held.release().await.unwrap();
    hangs.close().await.unwrap();
    works.close().await.unwrap();
}

async fn leader_deletes_records_beyond_the_limit(place: &Place) {
    // Commands leave no leader behind that keeps more.
    let shell = command(place).await;
    let registered = shell.run(&Actor::System, shell_agent("agent", None)).await.unwrap();
    let agent = Actor::Session(registered.session);
    for number in 0..100 {
        shell
            .run(
                &agent,
                CreateTasks::new(vec![NewTask::titled(format!("task {number}"))]),
            )
            .await
            .unwrap();
        let claim = ClaimTask {
            wait: Some(0),
            ..ClaimTask::new(Vec::new())
        };
        let task = shell.claim_and_read(&agent, claim).await.unwrap().unwrap().task;
        let (id, token) = (task.id.clone(), task.token.unwrap());
        shell
            .run(&agent, CompleteTask::new(task.key, id, token, None))
            .await
            .unwrap();
    }
    let mut config = Config::new(place.dir.path(), place.dir.path().join("state"));
    config.redis_url.clone_from(&place.redis_url);
    config.backend = place.backend;
    config.retention.keep = 3;
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();
    let session = CoordinationClient::session("next")
        .role("Engineer")
        .dir(place.dir.path())
        .on(connection)
        .await
        .unwrap();
    let store = session.store().await.unwrap();
    let forgotten = async {
        while store.now().await.unwrap().0.completed > 3 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, forgotten)
        .await
        .expect("the leader deletes more than one portion");
    session.close().await.unwrap();
}
