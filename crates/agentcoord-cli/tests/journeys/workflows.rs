//! Commands and pages follow a workflow through its waits.

use agentcoord_testkit::released;
use serde_json::{Value, json};

use crate::support::http::Server;
use crate::support::service::{Service, assert_contains, to_text, write_draft};
use crate::support::terminal::Terminal;

/// Checks the names of the JSON fields that only workflows have.
fn check_json_fields(person: &Terminal, id: &str, subtask: &str, request: &str) {
    let mut fields = Vec::new();
    for (args, pointer) in [
        (&["tasks", "show", id][..], "/task/wait"),
        (&["tasks", "show", id], "/task/saved_steps"),
        (&["tasks", "show", subtask], "/task/parent"),
        (&["approvals", "show", request], "/approval/task"),
        (&["inbox"], "/items/0/task"),
    ] {
        let found = released::fields(person.data(args).pointer(pointer).unwrap());
        fields.extend(found.iter().map(|field| format!("{} {pointer}: {field}", args[0])));
    }
    released::check("workflows", fields);
}

#[test]
fn report_goes_through_each_kind_of_wait() {
    let service = Service::start();
    let person = &service.person;
    let id = service.add_report("1");

    let task = service.wait_for(&id, "/wait/kind", "subtasks");
    let subtask = to_text(&task["saved_steps"][1]["subtasks"][0]["id"]);
    assert_eq!(
        (&task["status"], &task["retry_at"]),
        (&json!("scheduled"), &Value::Null)
    );
    service.assert_prints(&["tasks", "--status", "waiting"], &["WAITS FOR", "1 subtask"]);
    service.assert_prints(
        &["tasks", "show", &subtask],
        &[&format!("{id} Tides"), "added it as a subtask"],
    );
    person.agent("ann").data(&["tasks", "claim", &subtask]);
    person.agent("ann").data(&["tasks", "done", &subtask]);

    let request = service.wait_for_request(&id);
    service.assert_prints(&["status"], &["1 waiting", &request]);
    service.assert_prints(&["inbox"], &[&id, "Tides"]);
    service.assert_prints(&["approvals"], &[&id, "Tides"]);
    check_json_fields(person, &id, &subtask, &request);

    let narrow = person.clone().variable("COLUMNS", "60");
    let shown = narrow.run(&["approvals", "show", &request]).stdout;
    assert_contains(&shown, &[&format!("{id} Tides"), "\n  The end.\n"]);
    assert_eq!(shown.matches("rise").count(), 30);
    assert!(shown.lines().all(|line| line.len() <= 60), "{shown}");

    let server = Server::start(person, &[]);
    let task_url = format!("/tasks/{id}");
    let request_url = format!("/approvals/{request}");
    assert_contains(
        &server.get(&task_url).body,
        &[&request_url, &format!("/tasks/{subtask}"), "Draft 1 &lt;b&gt;"],
    );
    assert_contains(
        &server.get(&request_url).body,
        &[&task_url, "Draft 1 &lt;b&gt;", "\nThe end."],
    );

    assert_contains(&service.vote(&["approve", &request, "-m", "reads well"]), &[&id]);
    let task = service.wait_for(&id, "/wait/kind", "sleep");
    assert_eq!(task["saved_steps"][2]["result"], write_draft(1));
    let shown = service.assert_prints(
        &["tasks", "show", &id],
        &["a timer (in ", "1 subtask: 1 done", "reads well", "left it sleeping"],
    );
    assert!(!shown.contains("next try") && !shown.contains("The end."), "{shown}");
    service.assert_prints(
        &["log", "--limit", "100"],
        &["saved step draft", "as a subtask of", "requested approval"],
    );
}
