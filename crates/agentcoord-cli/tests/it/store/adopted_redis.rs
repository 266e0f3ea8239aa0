//! The notice that a workspace prints when it picks up Redis from the environment.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::support::terminal::{Repository, hook};

const NOTICE: &str = "REDIS_URL is set";

#[test]
fn first_command_prints_a_notice_and_opting_out_works() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("REDIS_URL", &server.url()).agent("ann");

    let init = terminal.run(&["init", "--host", "codex", "--yes"]);
    assert!(init.stderr.contains(NOTICE), "{}", init.stderr);

    // A note that --quiet suppresses doesn't count.
    assert_eq!(terminal.run(&["--quiet", "lock", "a"]).stderr, "");
    assert!(terminal.run(&["lock", "b"]).stderr.contains(NOTICE));
    let status = terminal.run(&["status"]);
    assert!(!status.stderr.contains(NOTICE), "{}", status.stderr);
    assert!(status.stdout.contains("from REDIS_URL"), "{}", status.stdout);

    let opted_out = terminal.variable("AGENTCOORD_BACKEND", "sqlite");
    assert_eq!(opted_out.run(&["store", "use", "sqlite"]).exit, 0);
    assert_eq!(opted_out.run(&["locks"]).stderr, "");
    assert_eq!(opted_out.data(&["locks"])["total"], 2);
}

#[test]
fn hook_notifies_the_model_once_and_commands_still_notify_the_person() {
    let repository = Repository::new();
    let terminal = repository.bare().variable("REDIS_URL", "redis://:s3cret@127.0.0.1:1");
    let start_session = |id: &str| {
        let event = json!({"hook_event_name": "SessionStart", "session_id": id, "cwd": repository.root()});
        hook(&terminal, &["hook", "claude-code"], event.to_string().as_bytes()).stdout
    };

    let first = start_session("one");
    assert!(first.contains(NOTICE) && !first.contains("s3cret"), "{first}");
    assert!(!start_session("two").contains(NOTICE));

    let stderr = terminal.run(&["locks"]).stderr;
    assert!(stderr.contains(NOTICE) && !stderr.contains("s3cret"), "{stderr}");
}

#[test]
fn no_notice_is_printed_if_the_variable_is_not_used() {
    for (name, value) in [
        ("AGENTCOORD_BACKEND", "sqlite"),
        ("AGENTCOORD_REDIS_URL", "redis://127.0.0.1:1"),
    ] {
        let repository = Repository::new();
        let terminal = repository.bare().variable("REDIS_URL", "redis://127.0.0.1:1");

        assert!(!terminal.variable(name, value).run(&["locks"]).stderr.contains(NOTICE));
    }
}

#[test]
fn url_that_is_set_after_first_use_is_not_reported_as_an_outage() {
    let server = RedisServer::start();
    let repository = Repository::new();
    repository.bare().data(&["tasks", "add", "First"]);

    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let output = terminal.run(&["status"]);

    assert!(output.stderr.contains("is using SQLite"), "{}", output.stderr);
    assert!(output.stdout.contains("hasn't moved there yet"), "{}", output.stdout);
}
