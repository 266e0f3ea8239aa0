//! `status` and `tasks show` say at once when no live worker takes a ready task.

use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::Signal;
use serde_json::json;

use super::work::work;
use crate::support::terminal::{Repository, Running, Terminal};

fn add(terminal: &Terminal, flags: &[&str]) -> String {
    let added = terminal.data(&[&["tasks", "add", "Work"], flags].concat());
    added["task"]["id"].as_str().unwrap().to_owned()
}

/// Starts a worker whose only slot stays busy, so that any other task with its tag remains ready.
fn start_busy_worker(terminal: &Terminal, tag: &str) -> Running {
    add(terminal, &["--tag", tag]);
    let mut worker = work(terminal, &["--tag", tag], "echo busy >&2; sleep 600");
    worker.read_error_up_to("busy");
    worker
}

/// Returns what `tasks show` says that no live worker takes, after checking that `status` says the same.
fn read_notice(terminal: &Terminal, id: &str) -> Option<String> {
    let find_notice = |args: &[&str]| {
        let text = terminal.run(args).expect_success();
        let (_, rest) = text.split_once("no live worker takes ")?;
        rest.lines().next().map(str::to_owned)
    };
    let notice = find_notice(&["tasks", "show", id]);
    assert_eq!(find_notice(&["status"]), notice);
    notice
}

fn check_missing_workers_are_named(terminal: &Terminal) {
    let mail = add(terminal, &["--tag", "mail"]);
    assert_eq!(read_notice(terminal, &mail).as_deref(), Some("`mail`"));
    terminal.data(&["tasks", "cancel", &mail]);

    let _worker = start_busy_worker(terminal, "mail");
    for (flags, expected) in [
        (&["--tag", "mail"][..], None),
        (&["--tag", "mail", "--tag", "urgent"], None),
        (&["--tag", "sms", "--not-before", "1h"], None),
        (&["--tag", "sms", "--group", "acme"], Some("`sms`")),
        (&["--tag", "mail", "--requires", "gpu"], Some("`mail` with gpu")),
        (&[], Some("tasks without a tag")),
    ] {
        let id = add(terminal, flags);
        assert_eq!(read_notice(terminal, &id).as_deref(), expected, "{flags:?}");
        terminal.data(&["tasks", "cancel", &id]);
    }

    let sms = add(terminal, &["--tag", "sms"]);
    let expected = json!([{"tag": "sms", "requires": []}]);
    assert_eq!(terminal.data(&["status"])["missing_workers"], expected);
    assert_eq!(
        terminal.data(&["tasks", "show", &sms])["task"]["missing_workers"],
        expected
    );
    assert_eq!(terminal.data(&["inbox"])["items"], json!([]));
}

#[test]
fn missing_workers_are_named_on_sqlite() {
    check_missing_workers_are_named(&Repository::new().terminal());
}

#[test]
fn missing_workers_are_named_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    check_missing_workers_are_named(&repository.on_redis(&server.url()));
}

#[test]
fn coding_agents_tasks_need_no_worker_until_one_has_taken_their_tag() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    assert_eq!(read_notice(&terminal, &add(&terminal, &[])), None);
    terminal.agent("ann").data(&["agents", "register"]);
    assert_eq!(read_notice(&terminal, &add(&terminal, &["--tag", "frontend"])), None);

    let mut worker = start_busy_worker(&terminal, "docs");
    let docs = add(&terminal, &["--tag", "docs"]);
    assert_eq!(read_notice(&terminal, &docs), None);

    worker.signal(Signal::KILL);
    worker.wait();
    assert!(terminal.run(&["status"]).stdout.contains("no live worker takes `docs`"));
    assert_eq!(read_notice(&terminal, &docs).as_deref(), Some("`docs`"));
}
