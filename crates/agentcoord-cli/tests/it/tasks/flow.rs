//! Groups and pauses, as an operator sees them.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::http::Server;
use crate::terminal::{Repository, Terminal};

/// Runs a command line without quotes, and returns its output.
fn run(terminal: &Terminal, line: &str) -> String {
    terminal.run(&Vec::from_iter(line.split(' '))).expect_success()
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in:\n{text}");
}

#[test]
fn journey_conversation_stays_in_order_through_a_pause_and_a_retry() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let add = || {
        run(terminal, "-o id tasks add Reply --tag llm --group chat/42 --backoff 0")
            .trim()
            .to_owned()
    };
    let [first, second] = [add(), add()];
    run(terminal, "tasks add Index --group acme --group-limit 8");

    assert_says(&run(terminal, "tasks --group chat/42"), &["its turn in chat/42"]);
    assert_says(&run(terminal, "tasks cancel --group acme --yes"), &["cancelled 1 task"]);
    let shown = terminal.data(&["tasks", "show", &second])["task"].take();
    assert_eq!(
        json!([shown["tags"], shown["group"], shown["behind"]]),
        json!([["llm"], "chat/42", [first]])
    );

    run(&terminal.agent("amber"), "tasks pause --tag llm -m outage");
    let claim = terminal.agent("heron").run(&["tasks", "claim"]);
    assert_eq!(claim.exit, 6);
    for view in [
        claim.text(),
        terminal.run(&["tasks", "work", "--until-empty", "--", "true"]).stderr,
        run(terminal, "status"),
        run(terminal, "log"),
        run(terminal, &format!("tasks show {second}")),
        run(terminal, "tasks resume"),
        Server::start(terminal, &[]).get("/").body,
    ] {
        assert_says(&view, &["tasks tagged llm", "amber", ": outage"]);
        assert!(!view.contains("in-group"), "{view}");
    }
    assert_eq!(run(terminal, "-o id tasks --status paused").trim(), first);

    run(terminal, "tasks resume --tag llm");
    let script = "echo $AGENTCOORD_TASK_ID >> calls; test $(wc -l < calls) -gt 1";
    terminal
        .run(&[
            "tasks",
            "work",
            "--concurrency",
            "2",
            "--until-empty",
            "--",
            "sh",
            "-c",
            script,
        ])
        .expect_success();
    let calls = std::fs::read_to_string(terminal.cwd().join("calls")).unwrap();
    assert_eq!(calls, format!("{first}\n{first}\n{second}\n"));
}

#[test]
fn pause_says_when_it_matches_no_task() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    run(terminal, "tasks add Reply --tag llm --group chat");

    for (scope, is_typo) in [
        ("--tag lmm", true),
        ("--group caht", true),
        ("--tag llm", false),
        ("--group chat", false),
    ] {
        let text = run(terminal, &format!("tasks pause {scope}"));
        assert_eq!(text.contains("no unfinished tasks"), is_typo, "{text}");
    }
}

#[test]
fn bad_groups_and_scopes_are_refused() {
    let repository = Repository::new();
    for (args, message) in [
        (&["add", "x", "--group", " acme"][..], "such as `chat/42`"),
        (&["add", "x", "--group", "acme", "--group-limit", "0"], "1 to 256"),
        (&["add", "x", "--group-limit", "8"], "--group <NAME>"),
        (&["pause", "--tag", ""], "can't be empty"),
        (&["pause", "--tag", "llm", "--group", "acme"], "cannot be used with"),
        (&["cancel", "--group", "", "--yes"], "can't be empty"),
    ] {
        repository
            .terminal()
            .run(&[&["tasks"], args].concat())
            .assert_exit(2, message);
    }
}

#[test]
fn history_says_who_has_cancelled_a_large_group() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let amber = &terminal.agent("amber");
    let ids = Vec::from_iter((0..40).map(|_| run(amber, "-o id tasks add Send --group acme")));

    let cancelled = run(amber, "-o id tasks cancel --group acme --yes");
    assert_eq!(cancelled.lines().count(), ids.len());
    assert_says(&run(terminal, "log"), &["amber  cancelled 40 tasks"]);

    // The last task didn't fit in amber's own request.
    let story = run(terminal, &format!("log {}", ids[39].trim()));
    assert_says(&story, &["It was cancelled", "cancelled by agent:amber"]);
}

/// Deletes the records of a kind that earlier releases don't know, so that the rules do what theirs would.
fn forget_records(redis: &RedisServer, kind: &str) {
    let script = "return redis.call('DEL', unpack(redis.call('KEYS', ARGV[1])))";
    drop(redis.command(&["EVAL", script, "0", &format!("*:key:{kind}/*")]));
}

#[test]
fn place_that_an_earlier_release_never_freed_does_not_stall_its_group_for_good() {
    let redis = RedisServer::start();
    let repository = Repository::new();
    let terminal = &repository.on_redis(&redis.url());
    let add = "-o id tasks add Reply --group chat";

    for repair in ["tasks resume --group chat", add] {
        let first = run(terminal, add);
        forget_records(&redis, "member");
        let second = run(terminal, add);
        run(terminal, &format!("tasks cancel {}", first.trim()));
        assert_eq!(run(terminal, "-o id tasks --status blocked"), second);

        run(terminal, repair);
        assert_eq!(run(terminal, "-o id tasks --status ready"), second);
        run(terminal, "tasks cancel --group chat --yes");
    }
}
