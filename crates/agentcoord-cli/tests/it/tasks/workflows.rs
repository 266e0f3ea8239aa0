//! What people see of a task that saves steps and waits, and how they retry it.

use agentcoord::NewTask;
use agentcoord_testkit::wait;
use serde_json::json;

use crate::support::http::Server;
use crate::support::service::{Service, assert_contains};
use crate::support::terminal::Repository;

#[test]
fn retry_keeps_the_draft_unless_it_is_from_the_start() {
    let service = Service::start();
    let person = &service.person;
    let id = service.add_report("0");

    let first = service.wait_for_request(&id);
    assert_contains(&service.vote(&["reject", &first, "-m", "not today"]), &[&first]);
    service.wait_for(&id, "/status", "failed");
    service.assert_prints(&["inbox"], &["nothing needs your attention"]);

    person.data(&["tasks", "retry", &id]);
    let second = service.wait_for_request(&id);
    service.assert_prints(&["approvals", "show", &second], &["Draft 1", "pending"]);

    person
        .run(&["tasks", "retry", &id])
        .assert_exit(5, &format!("tasks retry {id} --from-start"));
    person.data(&["tasks", "retry", &id, "--from-start"]);
    let third = service.wait_for_request(&id);
    service.assert_prints(&["approvals", "show", &second], &["cancelled"]);
    service.assert_prints(&["approvals", "show", &third], &["Draft 2"]);
    service.assert_prints(&["tasks", "show", &id], &["retried it from the start"]);
}

#[test]
fn large_workflow_is_summarized_and_cancelled_in_full() {
    let service = Service::start();
    let id = service.add_report("150");
    service.wait_for(&id, "/wait/kind", "subtasks");

    let shown = service.assert_prints(
        &["tasks", "show", &id],
        &["131 earlier steps", "130 more subtasks", "150 ready"],
    );
    assert!(shown.lines().count() < 80, "{shown}");
    service.assert_prints(&["tasks", "show", &id, "--all"], &["note-0 ", "Topic 149"]);

    service.runtime.shutdown_background();
    service.person.data(&["tasks", "cancel", &id]);
    assert_eq!(service.person.data(&["status"])["tasks"]["cancelled"], 151);
}

#[test]
fn history_has_only_the_tasks_own_requests() {
    let service = Service::start();
    let client = &service.client;
    let held = service.runtime.block_on(async {
        client.create_task("Held").await.unwrap();
        let held = client.claim_task([]).await.unwrap().unwrap();
        let _own = client
            .request_approval("deploy", "Its own")
            .key(held.id())
            .await
            .unwrap();
        let _other = client.request_approval("deploy", "Another task's").await.unwrap();
        held
    });
    service.wait_for_request(&service.add_report("0"));

    let shown = service.assert_prints(&["tasks", "show", held.id()], &["Its own"]);
    assert_eq!(shown.matches("requested approval").count(), 1, "{shown}");
}

#[test]
fn long_texts_in_a_payload_are_shown_once_and_nothing_is_dropped() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let payload = r#"{"body":"a\n\"b\\","body":[{"n":1.10},"c\nd\u001b"],"to":"all"}"#;
    let id = ann
        .run(&[
            "-o",
            "id",
            "approvals",
            "request",
            "send",
            "Send it",
            "--payload",
            payload,
        ])
        .stdout;

    let shown = ann.run(&["approvals", "show", id.trim()]).stdout;
    assert_contains(
        &shown,
        &[
            "\"body\": (2 lines, see body #1 below)",
            "1.10",
            "\"to\": \"all\"",
            "payload, body #1\n  a\n  \"b\\\n",
            "payload, body #2\n  c\n  d\\u{1b}\n",
        ],
    );
}

#[test]
fn the_dashboard_offers_each_way_to_retry_after_a_cleanup() {
    let service = Service::start();
    let report = NewTask::titled("Tides").tag("report").cleanup("report.cleanup");
    let created = service.client.create_task(report.payload(0).unwrap());
    let id = service.runtime.block_on(created).unwrap().key;
    service.wait_for_request(&id);
    let server = Server::start(&service.person, &[]);
    let url = format!("/tasks/{id}");

    for (action, keeps_draft) in [("resume", true), ("from step", false), ("from start", false)] {
        service.person.data(&["tasks", "cancel", &id]);
        let button = format!("data-action=\"{action}\"");
        wait::until(&button, || server.get(&url).body.contains(&button));
        if keeps_draft {
            let refused = server.post(&url, &json!({"action": "try again"}));
            assert_contains(&refused.body, &["a cleanup may have undone"]);
        }

        let reply = server.post(&url, &json!({"action": action, "text": "draft"}));
        assert_eq!(reply.status, 200, "{}", reply.body);
        let task = service.person.data(&["tasks", "show", &id]).to_string();
        assert_eq!(task.contains("Draft 1"), keeps_draft, "{task}");
        assert_eq!(task.contains("\"research\""), action != "from start", "{task}");
    }
}
