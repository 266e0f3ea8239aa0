//! A workspace on a shared Redis server, which is only converted on request.

use std::fs;

use agentcoord::CoordinationClient;
use agentcoord::backend::{BackendChoice, Connection, ProcessLifetime};
use agentcoord::core::failpoint;
use agentcoord::core::formats::{EARLIER_PROCESSES, EARLIER_SCHEMA};
use agentcoord::core::record::SCHEMA;
use agentcoord::core::task::NewTask;
use agentcoord::internal::{OnEarlierProcesses, RedisNow};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;

use super::{FIRST, Machine, SECOND, assert_refused, count_generations, evaluate, read_meta, redis_snapshot, sample};

const COUNT_EVENTS: &str = "return redis.call('XLEN', root .. ':events')";

fn restore(release: &str, name: &str) -> (Machine, RedisServer) {
    let server = RedisServer::start_from_dump(&sample(release, name).join("dump.rdb"));
    (Machine::new(BackendChoice::Redis, Some(&server)), server)
}

/// Returns a machine on which the earlier release has used the server.
async fn restore_earlier_host(server: &RedisServer) -> Machine {
    let machine = Machine::new(BackendChoice::Redis, Some(server));
    fs::copy(sample(SECOND, "backup/agentcoord.db"), machine.file("agentcoord.db")).unwrap();

    let meta = read_meta(server).await;
    let join = format!(
        "UPDATE mode SET engine = 'redis', epoch = {}, run_id = '{}', instance = '{}', generation = {}",
        meta.epoch, meta.run, meta.instance, meta.generation
    );
    machine.database().execute(&join, []).unwrap();
    machine
}

/// Makes it look as if the sample's processes had just sent heartbeats, and gives their sessions this TTL.
fn revive_processes(server: &RedisServer, ttl_ms: u64) {
    let script = format!(
        "local _, state = cmsgpack.unpack_one(redis.call('HGET', root .. ':hot', 'state'))
        state[6][2] = redis.call('TIME')[1] * 1000
        redis.call('HSET', root .. ':hot', 'state', cmsgpack.pack(state))
        for _, key in ipairs(redis.call('KEYS', root .. ':session:*')) do
            local session = cmsgpack.unpack(redis.call('GET', key))
            session[5] = {ttl_ms}
            if session[9] then session[9].boot_id = 'another machine' end
            for field = 1, 13 do session[field] = session[field] or function() end end
            redis.call('SET', key, cmsgpack.pack({{unpack(session, 1, 13)}}))
        end
        return 0"
    );
    evaluate(server, &script);
}

/// Sets the server's limit to a percentage of what it's using.
fn limit_memory(server: &RedisServer, percent: u64) {
    let used = evaluate(
        server,
        "return tonumber(redis.call('INFO', 'memory'):match('used_memory:(%d+)'))",
    );
    server.command(&["CONFIG", "SET", "maxmemory", &(used * percent / 100).to_string()]);
}

#[tokio::test]
async fn conversion_survives_a_kill_at_any_failpoint() {
    for release in [FIRST, SECOND] {
        let (undisturbed, server) = restore(release, "shared");
        undisturbed.upgrade().await.unwrap();
        let expected = redis_snapshot(&server).await;
        assert!(expected.records.len() > 20, "{}", expected.records.len());

        for point in failpoint::UPGRADE_OF_REDIS {
            let (machine, server) = restore(release, "shared");
            let before = read_meta(&server).await;
            machine.kill_upgrade_at(point);

            let closed = read_meta(&server).await;
            assert!(
                closed.schema == SCHEMA && closed.epoch > before.epoch,
                "{point}: {closed:?}"
            );
            assert_refused(machine.open().await, EARLIER_SCHEMA);

            // Delete the lease instead of waiting for it to expire.
            server.command(&["DEL", "ac:{shop}:upgrade"]);
            let other = Machine::new(BackendChoice::Redis, Some(&server));
            assert!(other.upgrade().await.unwrap().has_converted, "{point}");

            let found = redis_snapshot(&server).await;
            assert_eq!(
                (&found.records, &found.blobs),
                (&expected.records, &expected.blobs),
                "{point}"
            );
            assert_eq!(machine.list_events().await, undisturbed.list_events().await, "{point}");
            assert_eq!(count_generations(&server), 2, "{point}: only the original is kept");
        }
    }
}

#[tokio::test]
async fn machines_that_start_together_convert_once_and_keep_the_log_and_the_streams() {
    const COUNT_STREAMS: &str = "return #redis.call('KEYS', root .. ':stream/*')";
    let (one, server) = restore(SECOND, "streams");
    let two = Machine::new(BackendChoice::Redis, Some(&server));
    let count = || [COUNT_EVENTS, COUNT_STREAMS].map(|script| evaluate(&server, script));
    let before = count();

    let (first, second) = tokio::join!(one.upgrade(), two.upgrade());

    assert_ne!(first.unwrap().has_converted, second.unwrap().has_converted);
    assert!(!before.contains(&0));
    assert_eq!(count(), before);
}

#[tokio::test]
async fn other_hosts_change_nothing_until_the_server_is_converted_and_then_follow() {
    let (laptop, server) = restore(SECOND, "shared");
    let host = restore_earlier_host(&server).await;
    let before = read_meta(&server).await;

    assert_refused(laptop.open().await, EARLIER_SCHEMA);
    assert_refused(host.open().await, EARLIER_SCHEMA);
    assert_eq!(read_meta(&server).await, before);
    assert_eq!(host.schema(), 1, "the earlier release's processes there still need it");

    laptop.upgrade().await.unwrap();
    host.open().await.unwrap();
    assert_eq!((host.schema(), read_meta(&server).await.schema), (SCHEMA, SCHEMA));
}

#[tokio::test]
async fn first_look_at_the_backends_after_a_conversion_finds_nothing_wrong() {
    let (laptop, server) = restore(SECOND, "shared");
    let host = restore_earlier_host(&server).await;
    laptop.upgrade().await.unwrap();

    let connection = Connection::unopened(host.config.clone(), ProcessLifetime::OneShot).unwrap();
    let condition = connection.condition().await.unwrap().unwrap();
    assert_eq!(condition.redis, RedisNow::Serves);
}

#[tokio::test]
async fn server_that_is_restored_from_an_earlier_dump_is_converted_again() {
    let (machine, mut server) = restore(SECOND, "shared");
    machine.upgrade().await.unwrap();
    let connection = machine.open().await.unwrap();
    let converted = read_meta(&server).await;

    // The server has saved nothing since it loaded the sample.
    server.restart();
    assert_eq!(read_meta(&server).await.schema, 1);
    let read = async { connection.store().await?.now().await };
    assert_refused(read.await, EARLIER_SCHEMA);
    assert_refused(machine.open().await, EARLIER_SCHEMA);

    assert!(machine.upgrade().await.unwrap().has_converted);
    connection.store().await.unwrap().now().await.unwrap();
    assert!(read_meta(&server).await.epoch > converted.epoch);
}

#[tokio::test]
async fn running_process_is_named_and_a_worker_waits_until_its_heartbeats_stop() {
    // A worker was in a step when this backup was made.
    let (machine, server) = restore(SECOND, "backup");
    revive_processes(&server, 3_600_000);

    let named = [
        assert_refused(machine.open().await, EARLIER_SCHEMA),
        assert_refused(machine.upgrade().await, EARLIER_PROCESSES),
    ];
    assert!(named.iter().all(|reason| reason.contains("(pid ")), "{named:?}");

    let count_checks = || {
        let script = "return tonumber(redis.call('INFO', 'commandstats'):match('cmdstat_hgetall:calls=(%d+)'))";
        evaluate(&server, script)
    };
    let earlier_checks = count_checks();
    let worker = tokio::spawn(Connection::upgrade(machine.config.clone(), OnEarlierProcesses::Wait));
    wait::until_async("a second check", async || count_checks() >= earlier_checks + 2).await;
    assert_eq!(read_meta(&server).await.schema, 1);

    revive_processes(&server, 1);
    assert!(worker.await.unwrap().unwrap().has_converted);
}

#[tokio::test]
async fn oldest_events_make_room_for_the_conversion() {
    let (machine, server) = restore(SECOND, "history");
    let pad_events = "local events = redis.call('XRANGE', root .. ':events', '-', '+')
        redis.call('DEL', root .. ':events')
        for _, event in ipairs(events) do
            redis.call('XADD', root .. ':events', event[1], 'e', event[2][2], 's', string.rep('x', 2e7 / #events))
        end
        return #events";
    let events = evaluate(&server, pad_events);
    limit_memory(&server, 125);

    let dropped = machine.upgrade().await.unwrap().dropped_events;

    assert!(0 < dropped && dropped < events - 1, "{dropped} of {events}");
    let kept: Vec<u64> = machine.list_events().await.iter().map(|csn| csn.0).collect();
    assert_eq!(kept, Vec::from_iter(dropped + 1..=events));
}

#[tokio::test]
async fn lack_of_room_is_reported_before_anyone_is_asked_to_stop() {
    let (machine, server) = restore(SECOND, "backup");
    revive_processes(&server, 3_600_000);
    evaluate(
        &server,
        "return redis.call('SETRANGE', root .. ':blob:large', 2e7, 'x')",
    );
    limit_memory(&server, 125);
    let before = read_meta(&server).await;

    let reason = assert_refused(machine.upgrade().await, "redis_room");
    assert_eq!(read_meta(&server).await, before);

    let (_, rest) = reason.split_once("at least ").unwrap();
    let (megabytes, _) = rest.split_once(' ').unwrap();
    let limit = megabytes.parse::<u64>().unwrap() + 1;
    server.command(&["CONFIG", "SET", "maxmemory", &format!("{limit}mb")]);
    assert_refused(machine.upgrade().await, EARLIER_PROCESSES);
}

#[tokio::test]
async fn old_data_goes_before_any_history_when_the_server_is_full() {
    let (machine, server) = restore(SECOND, "history");
    let earlier = read_meta(&server).await.generation;
    machine.upgrade().await.unwrap();
    let first_event = machine.list_events().await[0];
    let connection = machine.open().await.unwrap();

    server.command(&[
        "SETRANGE",
        &format!("ac:{{shop}}:{earlier}:blob:large"),
        "20000000",
        "x",
    ]);
    limit_memory(&server, 90);
    let client = CoordinationClient::session("web").on(connection).await.unwrap();
    client.create_task(NewTask::titled("index")).await.unwrap();

    wait::until_async("the old data to go", async || count_generations(&server) == 1).await;
    assert_eq!(machine.list_events().await[0], first_event);
}
