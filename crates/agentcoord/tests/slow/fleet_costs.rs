//! What a fleet asks of Redis when a process starts and exits, and how its leaders keep up with the history.

use std::collections::HashMap;

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::agent::{Deregister, ProcessIdentity, Register, SessionKind};
use agentcoord::core::ids::Id;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, SettleTask};
use agentcoord::internal::process;
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;
use agentcoord_testkit::wait;
use futures_util::future::try_join_all;

use crate::support::ENDLESS_TTL;
use crate::support::test_env::TestEnv;

const HOSTS: usize = 8;

async fn open_hosts(server: &RedisServer) -> Vec<(CoordinationClient, TestEnv)> {
    let mut hosts = Vec::new();
    for number in 0..HOSTS {
        let env = TestEnv::shared_at(&server.url()).patient();
        hosts.push((env.session(&format!("worker{number}")).await.unwrap(), env));
    }
    hosts
}

async fn connect_as_command(server: &RedisServer) -> (Connection, TestEnv) {
    let env = TestEnv::shared_at(&server.url()).patient();
    let connection = Connection::open(env.config(), ProcessLifetime::OneShot).await.unwrap();
    (connection, env)
}

/// Returns the address of the client that sent a command.
fn find_client(command: &str) -> &str {
    command.split(' ').nth(2).unwrap()
}

fn is_read_of_state(command: &str) -> bool {
    command.contains(r#""EVAL""#) && command.contains(":hot")
}

/// Counts the index's scans and the sessions' records that are read outside a transaction.
fn count_lookups(commands: &[String]) -> usize {
    let reads = commands.iter().filter(|command| !command.contains("FCALL"));
    reads
        .map(|command| command.matches(":index").count() + command.matches(":session:").count())
        .sum()
}

/// Returns the leaders' commands until each has read the state three times, and so has finished a whole check.
async fn wait_for_checks(traffic: &mut Traffic<'_>) -> Vec<String> {
    let mut commands_by_client: HashMap<String, Vec<String>> = HashMap::new();
    let has_checked =
        |commands: &&Vec<String>| commands.iter().filter(|command| is_read_of_state(command)).count() >= 3;

    wait::until_async("every leader's checks", async || {
        for command in traffic.take() {
            let client = find_client(&command).to_owned();
            commands_by_client.entry(client).or_default().push(command);
        }
        commands_by_client.values().filter(has_checked).count() >= HOSTS
    })
    .await;
    commands_by_client
        .values()
        .filter(has_checked)
        .flatten()
        .cloned()
        .collect()
}

/// Counts the leaders' lookups for a session of `process` that starts and ends.
async fn count_lookups_for_session(process: ProcessIdentity) -> usize {
    let server = RedisServer::start();
    let (command, _env) = connect_as_command(&server).await;
    // A connection looks around before its first write.
    finish_tasks(&command, 1).await;
    let _hosts = open_hosts(&server).await;
    let mut traffic = Traffic::record(&server);
    wait_for_checks(&mut traffic).await;

    let register = Register {
        agent: Id::random(),
        session: Id::random(),
        name: "script".to_owned(),
        key: String::new(),
        role: "Engineer".to_owned(),
        working_on: None,
        capabilities: Vec::new(),
        host: "laptop".to_owned(),
        process: Some(process),
        kind: SessionKind::Process,
        ttl: 3_600_000,
        parent: None,
        resume: false,
        metadata: None,
        is_generated: false,
        former_name: None,
    };
    let session = command.run(&Actor::System, register).await.unwrap().session;
    let mut commands = wait_for_checks(&mut traffic).await;

    let deregister = Deregister { reason: None };
    command.run(&Actor::Session(session), deregister).await.unwrap();
    commands.extend(wait_for_checks(&mut traffic).await);
    count_lookups(&commands)
}

#[tokio::test]
async fn session_in_another_machine_or_container_costs_the_leaders_nothing() {
    let on_another_machine = ProcessIdentity {
        boot_id: "another-boot".to_owned(),
        ..process::own_identity()
    };
    let in_another_container = ProcessIdentity {
        pid_namespace: 1,
        ..process::own_identity()
    };

    let lookups = tokio::join!(
        count_lookups_for_session(on_another_machine),
        count_lookups_for_session(in_another_container)
    );
    assert_eq!(lookups, (0, 0));
}

#[tokio::test]
async fn session_that_the_leaders_can_watch_costs_each_of_them_one_scan() {
    assert_eq!(count_lookups_for_session(process::own_identity()).await, HOSTS);
}

#[tokio::test]
async fn claim_that_finds_nothing_reads_no_other_session() {
    let server = RedisServer::start();
    let hosts = open_hosts(&server).await;
    let mut traffic = Traffic::record(&server);
    wait_for_checks(&mut traffic).await;

    assert!(hosts[0].0.claim_task([]).await.unwrap().is_none());
    let lookups = count_lookups(&traffic.take());
    assert!(lookups < HOSTS, "{lookups}");
}

async fn finish_tasks(connection: &Connection, count: usize) {
    let person = Actor::Human("eve".to_owned());
    for batch in CreateTasks::split((0..count).map(|_| NewTask::titled("Send")).collect()) {
        let created = connection.run(&person, batch).await.unwrap().items;
        let requests = created.into_iter().map(|task| SettleTask {
            key: task.key,
            note: None,
        });
        try_join_all(requests.map(|settle| connection.run(&person, settle)))
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn leader_prunes_what_has_finished_during_one_round_in_the_next() {
    const KEPT: usize = 10;
    const BACKLOG: usize = 400;
    const NEWLY_FINISHED: usize = 500;

    let server = RedisServer::start();
    let (command, _env) = connect_as_command(&server).await;
    finish_tasks(&command, BACKLOG).await;

    let proxy = FaultProxy::start(server.port());
    proxy.hold_requests(Requests::containing("history/prune"));
    let host = TestEnv::shared_at(&proxy.url()).patient();
    let mut config = host.config();
    config.retention.keep = KEPT as u64;
    // Heartbeats share the leader's connection, so they would be held too.
    config.session_ttl = ENDLESS_TTL;
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();
    let session = CoordinationClient::session("leader").dir(host.dir.path());
    let _leader = session.on(connection).await.unwrap();

    wait::until_async("the first round", async || proxy.held() > 0).await;
    finish_tasks(&command, NEWLY_FINISHED).await;
    let store = command.store().await.unwrap();
    let mut traffic = Traffic::record(&server);
    store.state().await.unwrap();
    let own_address = find_client(&traffic.take()[0]).to_owned();
    proxy.release_requests();

    let count_completed = async || usize::try_from(store.state().await.unwrap().counts.completed).unwrap();
    wait::until_async("the prune", async || count_completed().await == KEPT).await;

    // The leader reads the state between its rounds.
    let commands = traffic.take();
    let is_prune = |command: &&String| command.contains("history/prune");
    let rounds: Vec<usize> = commands
        .split(|command| find_client(command) != own_address && is_read_of_state(command))
        .map(|round| round.iter().filter(is_prune).count())
        .filter(|len| *len > 0)
        .collect();

    let batch_len = (BACKLOG + NEWLY_FINISHED - KEPT).div_ceil(rounds.iter().sum());
    assert!(rounds[1] * batch_len >= NEWLY_FINISHED, "{rounds:?}");
    assert!(rounds[2..].iter().all(|len| *len == 1), "{rounds:?}");
}
