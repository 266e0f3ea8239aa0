//! `hung`, and that `status`, the dashboard and the metrics agree with it.

use std::process::Command;

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord::core::agent::{ProcessIdentity, Register, Tick};
use agentcoord::core::op::Actor;
use agentcoord::internal::process;
use agentcoord_testkit::actor::registration;
use agentcoord_testkit::wait;
use serde_json::json;

use crate::support::http::Server;
use crate::support::terminal::{Repository, Running, configure};
use crate::tasks::work::{BINARY, add, work};

/// Registers a process that never sends a heartbeat, and waits until its session has expired.
async fn expire(client: &CoordinationClient, name: &str, process: ProcessIdentity) {
    let register = Register {
        ttl: 20,
        process: Some(process),
        ..registration(name)
    };
    let connection = client.connection();
    let session = connection.run(&Actor::System, register).await.unwrap().session;

    wait::until_async("the expiry", async || {
        connection.run(&Actor::System, Tick { most: 64 }).await.unwrap();
        let record = client.store().await.unwrap().session(&session).await.unwrap();
        record.unwrap().ended_at.is_some()
    })
    .await;
}

#[tokio::test]
async fn expired_process_only_fails_the_check_while_it_is_known_to_run() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let session = |name: &str| {
        CoordinationClient::session(name)
            .isolated()
            .dir(repository.root())
            .backend(BackendChoice::Sqlite)
    };
    let client = session("lead").await.unwrap();
    let mut frozen = Running::spawn(Command::new("sleep").arg("3600"));
    let local = process::identify(frozen.0.id()).unwrap();
    let remote = ProcessIdentity {
        boot_id: "another".to_owned(),
        ..local.clone()
    };
    let check = ["hung", "--threshold", "300", "--check"];

    expire(&client, "remote", remote).await;
    assert!(
        terminal
            .run(&check)
            .expect_success()
            .contains("may still be running on host")
    );

    expire(&client, "frozen", local).await;
    assert_eq!(terminal.run(&check).exit, 8);
    let hung = terminal.data(&["hung"]);
    assert_eq!(hung["items"], json!([]));
    assert_eq!(hung["expired"][1]["agent"]["name"], "frozen");
    assert_eq!(hung["expired"][1]["process"], "running");

    let summary = "remote stopped sending heartbeats";
    assert!(terminal.run(&["status"]).stdout.contains(summary));
    assert_eq!(terminal.data(&["status"])["needs"][0]["kind"], "silent");
    let server = Server::start(&terminal, &[]);
    assert!(server.get("/").body.contains(summary));
    assert!(
        server
            .get("/metrics")
            .body
            .contains(r#"agentcoord_agents_expired{process="running"} 1"#)
    );

    frozen.0.kill().unwrap();
    frozen.wait();
    assert!(terminal.run(&check).expect_success().contains("its process has exited"));
    assert_eq!(terminal.data(&["status"])["needs"], json!([]));

    let _restarted = (session("remote").await.unwrap(), session("frozen").await.unwrap());
    // A reused name doesn't prove that the process on the other machine has exited.
    let expired = terminal.data(&["hung"])["expired"].take();
    assert_eq!(expired[0]["agent"]["name"], "remote");
    assert_eq!(expired.get(1), None);
}

#[test]
fn hung_command_is_named_whatever_the_others_are_doing() {
    let repository = Repository::new();
    configure(&repository.root(), "stuck_after = \"2s\"\n");
    let terminal = repository.terminal();
    let holder = terminal.agent("holder");
    holder.run(&["locks", "acquire", "a"]).expect_success();
    holder.run(&["agents", "update", "--busy-for", "1h"]).expect_success();
    for title in ["prints", "reports", "announces", "queues", "wraps", "requests", "codes"] {
        add(&terminal, title);
    }
    let event = serde_json::json!({
        "hook_event_name": "UserPromptSubmit", "session_id": "one", "cwd": repository.root(), "prompt": "go on",
    });
    let script = format!(
        r#"case "$AGENTCOORD_TASK" in *'"prints"'*) while echo thinking; do sleep 0.2; done;; esac
        exec > /dev/null 2>&1
        case "$AGENTCOORD_TASK" in
        *'"reports"'*) while {BINARY} tasks progress $AGENTCOORD_TASK_ID -m working; do sleep 0.3; done;;
        *'"codes"'*) while echo '{event}' | {BINARY} hook claude-code; do sleep 0.3; done;;
        *'"announces"'*) {BINARY} agents update --busy-for 1h;;
        *'"queues"'*) {BINARY} locks acquire a --wait 1h;;
        *'"wraps"'*) {BINARY} locks run a -- true;;
        *'"requests"'*) {BINARY} approvals request deploy v2 --wait 1h;;
        *) while {BINARY} tasks; do sleep 0.5; done;;
        esac
        exec sleep 3600"#
    );
    let _worker = work(&terminal, &["--concurrency", "9"], &script);

    // This one starts last, so the others would be listed by the time that it is.
    terminal.until(&["status"], |data| {
        data["locks"]["waiting"] == 2 && data["needs"][0]["kind"] == "approval"
    });
    let id = add(&terminal, "only reads");
    terminal.until(&["hung"], |data| {
        let tasks = &data["items"][0]["tasks"];
        tasks[0]["id"] == id && tasks[1].is_null()
    });

    let server = Server::start(&terminal, &[]);
    let need = format!("no progress on task {id}");
    wait::until("status", || terminal.run(&["status"]).stdout.contains(&need));
    wait::until("the dashboard", || server.get("/").body.contains(&need));
    wait::until("the metrics", || {
        server
            .get("/metrics")
            .body
            .contains(r#"agentcoord_agents{state="stuck"} 1"#)
    });
}
