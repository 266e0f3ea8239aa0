//! What people see of a task that saves steps and waits, and how they retry it.

use std::io;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agentcoord::backend::BackendChoice;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::{released, wait};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::http::Server;
use crate::terminal::{Repository, Terminal};

/// A worker that writes reports, and the person who reviews them.
struct Service {
    runtime: Runtime,
    client: CoordinationClient,
    person: Terminal,
    _repository: Repository,
}

/// The payload says how many notes to take, and how many topics to research.
async fn write_report(task: Arc<Task>, drafts: Arc<AtomicU32>) -> Result<(), Failure> {
    let size: u32 = task.payload()?;
    for n in 0..size {
        task.step(format!("note-{n}"), || async move { io::Result::Ok(n) })
            .await?;
    }
    let topics: Vec<_> = (0..size)
        .map(|n| NewTask::titled(format!("Topic {n}")).tag("research"))
        .collect();
    task.subtasks("research", topics).await?;

    let write = || async move { io::Result::Ok(write_draft(drafts.fetch_add(1, Ordering::Relaxed))) };
    let draft = task.step("draft", write).await?;
    task.approval("publish", "Publish it").payload(&draft).await?;
    task.sleep("embargo", Duration::from_secs(7_200)).await?;
    Ok(())
}

fn write_draft(version: u32) -> String {
    format!(
        "Draft {version} <b>\u{1b}[2J\n\n{}\nThe end.",
        "Tides rise and fall. ".repeat(30)
    )
}

impl Service {
    fn start() -> Self {
        let repository = Repository::new();
        let runtime = Runtime::new().unwrap();
        let session = CoordinationClient::session("writer")
            .isolated()
            .dir(repository.root())
            .backend(BackendChoice::Sqlite);
        let client = runtime.block_on(async { session.await }).unwrap();

        let drafts = Arc::new(AtomicU32::new(1));
        let worker = client.worker("report");
        runtime.spawn(worker.run(move |task| write_report(task, drafts.clone())));
        Self {
            runtime,
            client,
            person: repository.terminal(),
            _repository: repository,
        }
    }

    fn add_report(&self, size: &str) -> String {
        let added = self
            .person
            .data(&["tasks", "add", "Tides", "--tag", "report", "--payload", size]);
        to_text(&added["task"]["id"])
    }

    /// Returns the task once the field at `pointer` has this value.
    fn wait_for(&self, id: &str, pointer: &str, value: &str) -> Value {
        wait::until_ok(value, || {
            let task = self.person.data(&["tasks", "show", id])["task"].take();
            if task.pointer(pointer) == Some(&json!(value)) {
                Ok(task)
            } else {
                Err(task)
            }
        })
    }

    fn wait_for_request(&self, id: &str) -> String {
        to_text(&self.wait_for(id, "/wait/kind", "approval")["wait"]["approval"])
    }

    /// This process is the worker, so the command waits until it no longer descends from it. Returns its output.
    fn vote(&self, args: &[&str]) -> String {
        let detach = r#"exec 3<&0; (read -r line <&3; agentcoord "$@") &"#;
        let mut command = self.person.clone().with_binary_on_path().program("sh");
        command.args(["-c", detach, "sh"]).args(args);
        let mut shell = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();

        let input = shell.stdin.take();
        shell.wait().unwrap();
        drop(input);
        io::read_to_string(shell.stdout.take().unwrap()).unwrap()
    }

    #[track_caller]
    fn assert_prints(&self, args: &[&str], expected: &[&str]) -> String {
        let output = self.person.run(args).expect_success();
        assert_contains(&output, expected);
        output
    }
}

fn to_text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

#[track_caller]
fn assert_contains(output: &str, expected: &[&str]) {
    for text in expected {
        assert!(output.contains(text), "{text:?} is missing from:\n{output}");
    }
    assert!(
        !output.contains('\u{1b}') && !output.contains("saved-step/"),
        "{output}"
    );
}

#[test]
fn journey_of_a_report_through_each_kind_of_wait() {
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
