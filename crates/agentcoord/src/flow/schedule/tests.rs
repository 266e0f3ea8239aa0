//! Schedules over days, with the backends' clocks moved forward.
#![allow(clippy::unwrap_used)]

use agentcoord_core::engine::EngineKind;
use agentcoord_core::op::Actor;
use agentcoord_core::schedule::BID_DELAY;
use agentcoord_core::task::TaskFilter;
use agentcoord_core::time::WallMs;
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;
use futures_util::future::try_join;
use jiff::Timestamp;

use super::Scheduler;
use super::times::find_next;
use crate::backend::{Config, Connection, ProcessLifetime};

const ZONE: &str = "America/New_York";
const HOUR: u64 = 3_600_000;

fn parse_time(text: &str) -> WallMs {
    text.parse::<Timestamp>().unwrap().as_millisecond().unsigned_abs()
}

fn format_time(at: WallMs, format: &str) -> String {
    Timestamp::from_millisecond(at.cast_signed())
        .unwrap()
        .strftime(format)
        .to_string()
}

#[tokio::test]
async fn weekday_job_runs_once_a_day_through_a_clock_change_a_weekend_and_a_failover() {
    let mut server = RedisServer::start();
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::new(dir.path(), dir.path().join("state"));
    config.redis_url = Some(server.url());
    config.detection = TEST_TIMEOUT;
    config.patience = TEST_TIMEOUT;
    let one = Connection::open(config.clone(), ProcessLifetime::LongRunning)
        .await
        .unwrap();
    let two = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();

    // A write creates the workspace, whose clock can then be set.
    one.run(&Actor::System, super::RemoveSchedule::new("digest"))
        .await
        .unwrap();
    let set_clock = "redis.call('HSET', redis.call('KEYS', '*:meta')[1], 'freeze_wall', ARGV[1])";

    // Summer time begins on Sunday the 14th.
    let start = parse_time("2060-03-11T00:00Z");
    let failover = parse_time("2060-03-15T13:00Z");
    let downtime = parse_time("2060-03-16T20:00Z")..parse_time("2060-03-18T17:00Z");
    let scheduler = Scheduler::new("digest".into(), "0 9 * * 1-5".into(), ZONE.into(), "Digest".into()).unwrap();

    for now in (0..9 * 24)
        .map(|hour| start + hour * HOUR)
        .filter(|now| !downtime.contains(now))
    {
        if now <= failover {
            drop(server.command(&["EVAL", set_clock, "0", &now.to_string()]));
        }
        for connection in [&one, &two] {
            let host = connection.host();
            host.skip_time(now.saturating_sub(host.clock().read().wall));
            if now == start {
                scheduler.start(connection, &Actor::System).await.unwrap();
            }
        }

        try_join(scheduler.catch_up(&one), scheduler.catch_up(&two))
            .await
            .unwrap();
        if now == failover {
            assert_eq!(one.store().await.unwrap().kind(), EngineKind::Redis);
            server.kill9();
        }
    }

    let store = one.store().await.unwrap();
    let tasks = store.tasks().list(&TaskFilter::default()).await.unwrap().items;
    let runs: Vec<_> = tasks.iter().map(|task| format_time(task.created_at, "%a %H")).collect();
    assert_eq!(runs, ["Thu 14", "Fri 14", "Mon 13", "Tue 13", "Thu 17", "Fri 13"]);
    assert_eq!(store.kind(), EngineKind::Sqlite);
}

#[tokio::test]
async fn times_follow_a_new_version_for_as_long_as_it_lives() {
    let dir = tempfile::tempdir().unwrap();
    let config = Config::new(dir.path(), dir.path().join("state"));
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();

    let start = async |cron: &str| {
        connection.host().skip_time(1_000);
        let scheduler = Scheduler::new("sync".into(), cron.into(), "UTC".into(), "Sync".into()).unwrap();
        scheduler.start(&connection, &Actor::System).await.unwrap();
        scheduler
    };
    let old = start("0 0 29 2 *").await;
    let new = start("0 1 29 2 *").await;

    let check_three_times = async |live: &[&Scheduler]| {
        let mut times = Vec::new();
        for _ in 0..3 {
            for scheduler in live {
                times.push(scheduler.catch_up(&connection).await.unwrap().0.cron);
            }
            connection.host().skip_time(BID_DELAY / 2);
        }
        times
    };
    assert_eq!(check_three_times(&[&old, &new]).await, ["0 1 29 2 *"; 6]);
    assert_eq!(check_three_times(&[&old]).await[2], "0 0 29 2 *");
}

#[tokio::test]
async fn an_old_version_never_runs_its_task_at_a_new_versions_times() {
    let dir = tempfile::tempdir().unwrap();
    let config = Config::new(dir.path(), dir.path().join("state"));
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();

    let mut schedulers = Vec::new();
    for (cron, title) in [("0 0 29 2 *", "Purge"), ("@hourly", "Check")] {
        connection.host().skip_time(1_000);
        let scheduler = Scheduler::new("job".into(), cron.into(), "UTC".into(), title.into()).unwrap();
        scheduler.start(&connection, &Actor::System).await.unwrap();
        schedulers.push(scheduler);
    }
    connection.host().skip_time(HOUR);
    for scheduler in &schedulers {
        scheduler.catch_up(&connection).await.unwrap();
    }

    let store = connection.store().await.unwrap();
    let tasks = store.tasks().list(&TaskFilter::default()).await.unwrap().items;
    assert_eq!(Vec::from_iter(tasks.iter().map(|task| &task.title)), ["Check"]);
}

#[test]
fn a_time_that_is_skipped_or_repeated_runs_once() {
    for (cron, after, next) in [
        ("30 2 * * *", "2026-03-08T05:00Z", "08 07:00"),
        ("30 2,14 * * *", "2026-03-08T06:59:59Z", "08 07:00"),
        ("30 2 * * *", "2026-03-08T07:00:00.005Z", "09 06:30"),
        ("30 1 * * *", "2026-11-01T04:00Z", "01 05:30"),
        ("30 1 * * *", "2026-11-01T05:30Z", "02 06:30"),
        ("30 1 * * *", "2026-11-01T06:10Z", "02 06:30"),
        ("@hourly", "2026-11-01T05:00Z", "01 06:00"),
    ] {
        let found = find_next(cron, ZONE, parse_time(after)).unwrap();
        assert_eq!(format_time(found, "%d %H:%M"), next, "{cron} after {after}");
    }
}
