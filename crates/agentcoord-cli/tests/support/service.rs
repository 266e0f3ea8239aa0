//! A service whose workflow goes through each kind of wait.

use std::io;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agentcoord::backend::BackendChoice;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::wait;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::terminal::{Repository, Terminal};

/// A worker that writes reports, and the person who reviews them.
pub(crate) struct Service {
    pub(crate) runtime: Runtime,
    pub(crate) client: CoordinationClient,
    pub(crate) person: Terminal,
    _repository: Repository,
}

/// The payload says how many notes to take, and how many topics to research.
pub(crate) async fn write_report(task: Arc<Task>, drafts: Arc<AtomicU32>) -> Result<(), Failure> {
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

pub(crate) fn write_draft(version: u32) -> String {
    format!(
        "Draft {version} <b>\u{1b}[2J\n\n{}\nThe end.",
        "Tides rise and fall. ".repeat(30)
    )
}

impl Service {
    pub(crate) fn start() -> Self {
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

    pub(crate) fn add_report(&self, size: &str) -> String {
        let added = self
            .person
            .data(&["tasks", "add", "Tides", "--tag", "report", "--payload", size]);
        to_text(&added["task"]["id"])
    }

    /// Returns the task once the field at `pointer` has this value.
    pub(crate) fn wait_for(&self, id: &str, pointer: &str, value: &str) -> Value {
        wait::until_ok(value, || {
            let task = self.person.data(&["tasks", "show", id])["task"].take();
            if task.pointer(pointer) == Some(&json!(value)) {
                Ok(task)
            } else {
                Err(task)
            }
        })
    }

    pub(crate) fn wait_for_request(&self, id: &str) -> String {
        to_text(&self.wait_for(id, "/wait/kind", "approval")["wait"]["approval"])
    }

    /// This process is the worker, so the command waits until it no longer descends from it. Returns its output.
    pub(crate) fn vote(&self, args: &[&str]) -> String {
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
    pub(crate) fn assert_prints(&self, args: &[&str], expected: &[&str]) -> String {
        let output = self.person.run(args).expect_success();
        assert_contains(&output, expected);
        output
    }
}

pub(crate) fn to_text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

#[track_caller]
pub(crate) fn assert_contains(output: &str, expected: &[&str]) {
    for text in expected {
        assert!(output.contains(text), "{text:?} is missing from:\n{output}");
    }
    assert!(
        !output.contains('\u{1b}') && !output.contains("saved-step/"),
        "{output}"
    );
}
