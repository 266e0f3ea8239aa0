//! Finding a task, in the CLI and in the dashboard, and reading what its steps returned.

use std::collections::HashSet;
use std::time::Duration;

use agentcoord::NewTask;
use agentcoord::core::limits::TASKS_PER_LOOK;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use serde_json::{Value, json};

use crate::support::dashboard::{add, connect, find_ids, find_link, list};
use crate::support::http::Server;
use crate::support::terminal::Repository;

#[test]
fn pages_have_every_task_once_with_the_latest_endings_first() {
    let redis = RedisServer::start();
    for is_on_redis in [false, true] {
        let repository = Repository::new();
        let terminal = if is_on_redis {
            repository.on_redis(&redis.url())
        } else {
            repository.terminal()
        };

        // A bulk cancellation ends many tasks in one millisecond.
        let lines = (0..700).map(|n| {
            format!(
                "{}\n",
                json!({"title": format!("Task {n}"), "tags": [format!("t{}", n % 7)]})
            )
        });
        std::fs::write(repository.root().join("tasks.jsonl"), String::from_iter(lines)).unwrap();
        terminal.run(&["tasks", "import", "tasks.jsonl"]).expect_success();
        for tags in [&["t0", "t1", "t2"][..], &["t3"], &["t4"], &["t5"]] {
            let flags = tags.iter().flat_map(|tag| ["--tag", *tag]);
            let args = Vec::from_iter(["tasks", "cancel", "--yes"].into_iter().chain(flags));
            terminal.run(&args).expect_success();
        }

        let mut tasks: Vec<Value> = Vec::new();
        let mut args = ["tasks", "--since=1h", "--limit=100"].map(str::to_owned).to_vec();
        loop {
            let page = terminal.data(&Vec::from_iter(args.iter().map(String::as_str)));
            tasks.extend(page["items"].as_array().unwrap().clone());
            let Some(cursor) = page["cursor"].as_str() else { break };
            args.truncate(3);
            args.push(format!("--cursor={cursor}"));
        }
        let ids = Vec::from_iter(tasks.iter().map(|task| task["id"].as_str().unwrap()));
        assert_eq!((ids.len(), HashSet::<&&str>::from_iter(&ids).len()), (700, 700));
        assert!(tasks[100..].is_sorted_by(|a, b| a["completed_at"].as_str() >= b["completed_at"].as_str()));

        let server = Server::start(&terminal, &[]);
        for (state, expected) in [("ready", &ids[..100]), ("cancelled", &ids[100..])] {
            let mut listed = Vec::new();
            let mut next = Some(format!("/tasks?state={state}"));
            while let Some(path) = next {
                let page = server.get(&path).body;
                assert!(!find_ids(&page).is_empty(), "{path}");
                listed.extend(find_ids(&page));
                next = find_link(&page, "Next page");
            }
            assert_eq!(listed, expected, "{state}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_hides_no_failure_and_a_search_that_stops_early_says_so() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let coord = connect(&repository).await;
    let dead = add(&terminal, &["Broken", "--max-attempts", "1"]);
    terminal.agent("ann").run(&["tasks", "claim", &dead]).expect_success();
    terminal
        .agent("ann")
        .run(&["tasks", "fail", &dead, "-m", "oops"])
        .expect_success();
    for _ in 0..TASKS_PER_LOOK / 1_000 {
        let batch = (0..1_000).map(|_| NewTask::titled("Index"));
        coord.create_tasks(batch.collect()).await.unwrap();
    }
    let last = add(&terminal, &["Needle", "--key", "ticket-1"]);
    let server = Server::start(&terminal, &[]);

    assert!(find_ids(&server.get("/tasks").body).contains(&dead));
    assert_eq!(find_ids(&server.get("/tasks?state=dead").body), [dead]);
    assert_eq!(find_ids(&server.get("/tasks?find=ticket-1").body), [last.as_str()]);

    let page = server.get("/tasks?find=needle").body;
    assert!(
        page.contains("stopped early") && !page.contains("nothing found"),
        "{page}"
    );
    let next = server.get(&find_link(&page, "Keep searching").unwrap()).body;
    assert_eq!(find_ids(&next), [last]);
}

#[tokio::test(flavor = "multi_thread")]
async fn flow_page_lists_groups_and_limiters_and_pauses_tasks() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let coord = connect(&repository).await;
    let ids = [(); 3].map(|()| add(&terminal, &["Index", "--tag", "index", "--group", "acme"]));
    let limiter = coord.limiter("sonnet", Duration::from_secs(60)).requests(1);
    limiter.pause(Duration::from_secs(600)).await.unwrap();
    let server = Server::start(&terminal, &[]);

    assert_eq!(terminal.data(&["tasks", "limiters"])["items"][0]["name"], "sonnet");
    let page = server.get("/flow").body;
    assert!(page.contains("sonnet") && page.contains("paused, resumes in"), "{page}");
    assert_eq!(find_ids(&server.get(&find_link(&page, "2").unwrap()).body), ids[1..]);

    let post = |action: &str, scope: &str, name: &str| {
        let form = json!({"action": action, "scope": scope, "name": name, "text": "--an outage"});
        server.post("/flow", &form).status
    };
    // A missing name must never mean every task.
    assert_eq!([post("pause", "tag", " "), post("pause", "", "index")], [409, 409]);
    assert_eq!(post("pause", "tag", "index"), 200);
    assert!(server.get("/").body.contains("--an outage"));
    assert!(list(&terminal, &["--status", "ready"]).is_empty());
    assert_eq!(post("resume", "tag", "index"), 200);
    assert_eq!(list(&terminal, &["--status", "ready"]), ids[..1]);
}

#[test]
fn header_names_the_namespace_unless_that_is_random() {
    let redis = RedisServer::start();
    let repository = Repository::new();
    let url = format!("{}?namespace=billing", redis.url());
    let directory = repository.root().file_name().unwrap().display().to_string();

    for (terminal, name) in [
        (repository.terminal(), directory.as_str()),
        (
            repository
                .terminal()
                .variable("AGENTCOORD_BACKEND", "redis")
                .variable("AGENTCOORD_REDIS_URL", &url),
            "billing",
        ),
    ] {
        let page = Server::start(&terminal, &[]).get("/").body;
        assert!(page.contains(&format!("<header><strong>{name}<")), "{page}");
    }
}

#[test]
fn history_has_a_requeue_that_a_waiting_worker_took_at_once() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let server = Server::start(&terminal, &[]);
    let id = add(&terminal, &["Reply"]);
    terminal.agent("ann").data(&["tasks", "claim"]);
    let waiting = terminal.agent("bob").start(&["tasks", "claim", "--wait", "10m"]);
    wait::until("bob's wait", || {
        terminal.run(&["log"]).stdout.contains("is waiting for a task")
    });

    terminal.data(&["tasks", "release", &id]);
    waiting.finish().expect_success();

    let page = server.get(&format!("/tasks/{id}")).body;
    assert!(page.contains("put it back in the queue"), "{page}");
}

#[test]
fn pages_have_the_filters_of_the_commands() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let broken = add(
        &terminal,
        &[
            "Reply",
            "--key",
            "ticket-9042",
            "--group",
            "customer/42",
            "--max-attempts",
            "1",
        ],
    );
    terminal.agent("ann").data(&["tasks", "claim"]);
    terminal
        .agent("ann")
        .data(&["tasks", "fail", &broken, "-m", "503 from the mail server"]);
    let active = add(&terminal, &["Index"]);
    terminal.agent("bob").data(&["tasks", "claim"]);
    terminal
        .agent("bob")
        .data(&["audit", "log", "refund", "order 4100", "It was lost"]);
    terminal.agent("gone").data(&["agents", "register"]);
    terminal.agent("gone").data(&["agents", "deregister"]);
    let server = Server::start(&terminal, &[]);

    assert_eq!(find_ids(&server.get("/tasks?error=503*mail").body), [broken]);
    assert_eq!(find_ids(&server.get("/tasks?agent=bob").body), [active]);

    let overlong = format!("/tasks?group={}", "g".repeat(300));
    for (path, text, is_shown) in [
        ("/graph?find=9042", "customer/42", true),
        ("/graph?find=customer", "ticket-9042", true),
        ("/decisions?agent=bob&since=1h", "order 4100", true),
        ("/decisions?agent=ann", "order 4100", false),
        ("/agents?state=all", "/agents/gone", true),
        ("/agents", "/agents/gone", false),
        ("/tasks?key=ticket", "end it with *", true),
        (overlong.as_str(), "name=\"group\"", true),
    ] {
        let page = server.get(path).body;
        assert_eq!(page.contains(text), is_shown, "{path}: {page}");
    }
}
