//! `/metrics` and `/healthz`, as Prometheus and a container platform use them.

use std::time::Instant;

use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;

use crate::support::http::{Server, bearer};
use crate::support::terminal::{Repository, Terminal};

const POD: &str = "Host: 192.0.2.7:7177";
const AGE: &str = "oldest_ready_task_age_seconds";
/// The backend's clock has a resolution of a millisecond.
const ROUNDING: f64 = 0.002;

fn read_metric(server: &Server, name: &str) -> f64 {
    let metrics = server.get("/metrics").body;
    let prefix = format!("agentcoord_{name} ");
    let value = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
    value
        .unwrap_or_else(|| panic!("no {name} in {metrics}"))
        .parse()
        .unwrap()
}

fn add_task(terminal: &Terminal, flags: &[&str]) -> String {
    let output = terminal.run(&[&["-o", "id", "tasks", "add", "job"], flags].concat());
    output.expect_success().trim().to_owned()
}

/// Claims a task, and ends it with a subcommand of `tasks`.
fn run_task(terminal: &Terminal, id: &str, ending: &[&str]) {
    let worker = terminal.agent("ann");
    worker.data(&["tasks", "claim", id]);
    worker.data(&[&["tasks"], ending, &[id]].concat());
}

#[test]
fn unknown_host_only_gets_the_health_and_with_the_token_the_metrics() {
    let repository = Repository::new();
    let server = Server::run(&repository.terminal(), &["serve", "--address", "0.0.0.0:0"]);
    let session = &format!("AgentCoord-Session: {}", server.enter(&server.code).body);
    let token = &bearer();
    let status = |line, headers: &[&str]| server.send(line, headers, "").status;

    assert_eq!(status("GET /metrics", &[POD, token]), 200);
    assert_eq!(status("GET /metrics", &[&server.host(), session]), 200);
    assert_eq!(status("GET /metrics", &[POD, session]), 403);
    assert_eq!(
        status("GET /metrics", &[POD, session, "Authorization: Bearer wrong"]),
        401
    );
    assert_eq!(
        status("GET /metrics", &[POD, token, "Origin: http://192.0.2.7:7177"]),
        403
    );
    for line in ["GET /", "GET /metrics/", "GET /healthz/../tasks", "POST /session"] {
        assert_eq!(status(line, &[POD, token, session]), 403, "{line}");
    }

    assert_eq!(status("GET /healthz", &[POD]), 200);
    assert_eq!(status("GET /healthz", &[]), 200);
    assert_eq!(status("POST /healthz", &[POD]), 405);
}

#[test]
fn each_ending_is_counted_once_whatever_becomes_of_the_task() {
    let redis = RedisServer::start();
    let repositories = [Repository::new(), Repository::new()];

    for terminal in [repositories[0].terminal(), repositories[1].on_redis(&redis.url())] {
        let [done, failed, retried, lost] = [(); 4].map(|()| add_task(&terminal, &[]));
        let dead = add_task(&terminal, &["--max-attempts", "1"]);
        let server = Server::start(&terminal, &[]);

        run_task(&terminal, &done, &["done"]);
        terminal.data(&["tasks", "edit", &done, "--title", "renamed"]);
        run_task(&terminal, &failed, &["fail", "-m", "no", "--no-retry"]);
        terminal.data(&["tasks", "retry", &failed]);
        run_task(&terminal, &failed, &["done"]);
        run_task(&terminal, &retried, &["fail", "-m", "no"]);
        run_task(&terminal, &dead, &["fail", "-m", "no"]);
        terminal.agent("bob").data(&["tasks", "claim", &lost]);
        terminal.data(&["agents", "evict", "bob", "-m", "stuck"]);
        assert_eq!(terminal.data(&["store", "prune", "--older-than", "0s"])["tasks"], 3);

        for (name, count) in [
            ("tasks_completed_total", 2.0),
            ("tasks_failed_total", 2.0),
            ("task_attempts_failed_total{cause=\"error\"}", 3.0),
            ("task_attempts_failed_total{cause=\"worker_lost\"}", 1.0),
            ("events_missed_total", 0.0),
        ] {
            assert_eq!(read_metric(&server, name), count, "{name}");
        }
    }
}

#[test]
fn age_counts_from_when_a_task_became_ready() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let first = add_task(&terminal, &[]);
    let second = add_task(&terminal, &["--depends-on", &first, "--priority", "1"]);
    let early_server = Server::start(&terminal, &[]);
    wait::until("the task to age", || read_metric(&early_server, AGE) > 0.3);

    let before = Instant::now();
    run_task(&terminal, &first, &["done"]);
    let after = Instant::now();
    let late_server = Server::start(&terminal, &[]);
    let urgent = add_task(&terminal, &["--priority", "5"]);
    terminal.data(&["tasks", "edit", &second, "--title", "renamed"]);

    for server in [&early_server, &late_server] {
        let least = after.elapsed().as_secs_f64() - ROUNDING;
        let age = read_metric(server, AGE);
        let most = before.elapsed().as_secs_f64() + ROUNDING;
        assert!((least..=most).contains(&age), "{least} {age} {most}");
    }

    run_task(&terminal, &second, &["done"]);
    terminal.data(&["tasks", "cancel", &urgent]);
    assert_eq!(read_metric(&late_server, AGE), 0.0);
}

#[test]
fn monitoring_reports_an_outage_and_the_events_that_it_missed() {
    let redis = RedisServer::start();
    let proxy = FaultProxy::start(redis.port());
    let repositories = [Repository::new(), Repository::new()];
    let terminal = repositories[0].on_redis(&redis.url());
    let [seen, missed] = [(); 2].map(|()| add_task(&terminal, &[]));
    let server = Server::start(&repositories[1].on_redis(&proxy.url()), &[]);
    let has_health = |status, body: &str| {
        let reply = server.send("GET /healthz", &[POD], "");
        reply.status == status && reply.body == body
    };
    run_task(&terminal, &seen, &["done"]);
    assert_eq!(read_metric(&server, "tasks_completed_total"), 1.0);

    proxy.refuse();
    run_task(&terminal, &missed, &["done"]);
    let trim = "return redis.call('XTRIM', redis.call('KEYS', '*:events')[1], 'MAXLEN', 0)";
    assert!(redis.command(&["EVAL", trim, "0"]).starts_with(':'));
    wait::until("an unhealthy status", || has_health(503, "unavailable\n"));

    proxy.heal();
    wait::until("a healthy status", || has_health(200, "ok\n"));
    run_task(&terminal, &add_task(&terminal, &[]), &["done"]);

    assert_eq!(read_metric(&server, "tasks_completed_total"), 2.0);
    assert!(read_metric(&server, "events_missed_total") > 0.0);
    assert_eq!(read_metric(&server, AGE), 0.0);
}

#[test]
fn full_redis_shows_in_the_metrics() {
    let repository = Repository::new();
    let redis = RedisServer::start();
    let terminal = repository.on_redis(&redis.url());
    add_task(&terminal, &[]);
    let server = Server::start(&terminal, &[]);
    assert_eq!(read_metric(&server, "redis_full"), 0.0);

    redis.command(&["CONFIG", "SET", "maxmemory", "1"]);

    assert_eq!(read_metric(&server, "redis_full"), 1.0);
}
