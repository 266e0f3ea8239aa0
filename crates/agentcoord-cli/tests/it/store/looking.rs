//! A read never creates or claims a workspace on a server.

use std::io::{BufRead, BufReader};

use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::released::fields;
use serde_json::Value;

use crate::support::terminal::{Repository, Terminal};

const URL: &str = "AGENTCOORD_REDIS_URL";

const READS: [&str; 21] = [
    "agents",
    "approvals",
    "approve 12345678",
    "audit",
    "audit verify",
    "board",
    "doctor",
    "hung --check",
    "inbox",
    "locks",
    "locks show main.py",
    "locks wait main.py",
    "log",
    "me",
    "queue",
    "report",
    "status",
    "store",
    "store prune --events",
    "tasks",
    "tasks show 12345678",
];

/// Runs a command, and returns its exit code, its backend and the names of its JSON fields.
fn describe(terminal: &Terminal, command: &str) -> (i32, Value, Vec<String>) {
    let args: Vec<_> = ["--json", "--quiet"].into_iter().chain(command.split(' ')).collect();
    let said = terminal.run(&args);
    let json: Value = serde_json::from_str(&said.text()).unwrap_or_else(|_| panic!("{command}: {}", said.text()));
    (said.exit, json["meta"]["backend"].clone(), fields(&json["data"]))
}

#[test]
fn reads_store_nothing_and_answer_as_an_empty_workspace_does() {
    for url in [RedisServer::url, RedisServer::remote_url] {
        let repository = Repository::init();
        repository.commit("first");
        let server = RedisServer::start();
        let terminal = repository.bare().variable(URL, &url(&server));

        let before = READS.map(|command| {
            let described = describe(&terminal, command);
            assert_eq!(server.command(&["DBSIZE"]), ":0", "{command}");
            described
        });

        terminal.data(&["store", "use", "redis"]);
        assert_eq!(server.command(&["KEYS", "ac:*:meta"]), "*1");
        for (command, (exit, backend, fields)) in READS.into_iter().zip(before) {
            let (real_exit, real_backend, real_fields) = describe(&terminal, command);
            assert_eq!((exit, fields), (real_exit, real_fields), "{command}");
            assert!(real_backend.is_null() || backend == real_backend, "{command}");
        }
    }
}

#[test]
fn watching_through_a_tunnel_lets_the_service_start_and_then_shows_it() {
    let machine = Repository::new();
    let server = RedisServer::start();
    let operator = machine
        .outside_git("laptop")
        .variable(URL, &(server.url() + "?namespace=default"));
    let mut watch = operator.start(&["--json", "status", "--watch"]);
    let mut lines = BufReader::new(watch.child().stdout.take().unwrap()).lines();
    lines.next().unwrap().unwrap();

    let service = machine.outside_git("service").variable(URL, &server.remote_url());
    service.agent("heron").data(&["locks", "acquire", "main.py"]);

    assert!(lines.any(|line| line.unwrap().contains("heron")));
    assert_eq!(operator.data(&["store"])["shared"], true);
}

#[test]
fn only_a_write_moves_a_sqlite_workspace_to_a_local_server() {
    let repository = Repository::new();
    let server = RedisServer::start();
    repository.terminal().data(&["tasks", "add", "Local"]);
    let terminal = repository.bare().variable(URL, &server.url());
    let terminal = terminal.variable("AGENTCOORD_RETURN_AFTER", "100ms");

    // A move begins with a check of the server's health, which attempts a write.
    server.command(&["CONFIG", "RESETSTAT"]);
    terminal.data(&["tasks"]);
    let calls = terminal.run_program("redis-cli", &["-u", &server.url(), "INFO", "commandstats"]);
    assert!(!calls.expect_success().contains("cmdstat_set"));

    terminal.data(&["tasks", "add", "Moving"]);
    terminal.until(&["store"], |store| store["engine"] == "redis");
    assert_eq!(terminal.data(&["tasks"])["total"], 2);
}
