//! An agent with a branch in the merge queue, whose check waits at a gate.

use std::fs::File;
use std::ops::Deref;

use serde_json::{Value, json};

use crate::support::project::{Gate, Output, Project};
use crate::support::terminal::hook;

/// The agent `ann` has queued the branch `ann` for the task `one`, and has claimed `two`. The check fails if the file
/// `bad` exists.
pub(super) struct Scene {
    project: Project,
    gate: Gate,
    /// What `land --no-wait --next` printed.
    pub(super) queued: Output,
}

impl Deref for Scene {
    type Target = Project;

    fn deref(&self) -> &Project {
        &self.project
    }
}

impl Scene {
    /// Runs `work` to make the branch's commits, and queues it.
    pub(super) fn new(work: &str) -> Self {
        Self::with_plan(
            "agentcoord tasks add one; agentcoord tasks add two; agentcoord tasks claim",
            work,
        )
    }

    /// Like `new`, but `plan` adds the tasks and claims the first.
    pub(super) fn with_plan(plan: &str, work: &str) -> Self {
        let project = Project::new("branch ann").with_check(&format!("{}; test ! -e bad", Gate::WAIT));
        let gate = Gate::new(&project);
        project.sh("ann", &format!("{plan}\n{work}"));

        let queued = project.expect("ann", 0, "agentcoord land --no-wait --next");
        gate.wait_for_arrival();
        Self { project, gate, queued }
    }

    /// Lets the check finish, and waits for all workers to exit without hearing any outcome.
    pub(super) fn finish(&self) {
        self.gate.open();
        self.wait_for_workers();
    }

    pub(super) fn wait_for_workers(&self) {
        for branch in std::fs::read_dir(self.path("repo/.git/agentcoord/land/branches")).unwrap() {
            let lock = File::open(branch.unwrap().path().join("worker.lock")).unwrap();
            lock.lock_shared().unwrap();
        }
    }

    pub(super) fn signal_worker(&self, signal: &str) {
        let queue = std::fs::read(self.path("repo/.git/agentcoord/land/submissions.json")).unwrap();
        let queue: Value = serde_json::from_slice(&queue).unwrap();

        self.sh(
            "repo",
            &format!("kill -{signal} {}", queue["submissions"][0]["process"]),
        );
        self.wait_for_workers();
    }

    /// Returns the task with this title.
    pub(super) fn task(&self, title: &str) -> Value {
        let tasks = self.person("repo").data(&["tasks", "list"]);
        let mut items = tasks["items"].as_array().unwrap().iter();
        items.find(|task| task["title"] == title).unwrap().clone()
    }

    pub(super) fn id(&self, title: &str) -> String {
        self.task(title)["id"].as_str().unwrap().to_owned()
    }

    /// Returns the statuses of the tasks `one` and `two`.
    pub(super) fn statuses(&self) -> [Value; 2] {
        ["one", "two"].map(|title| self.task(title)["status"].take())
    }

    pub(super) fn inbox(&self) -> String {
        self.person("repo").data(&["inbox"])["items"].to_string()
    }

    /// Returns the notes that come with the agent's next command.
    pub(super) fn hear(&self) -> String {
        self.agent("ann").run(&["locks"]).stderr
    }

    /// Sends one of Claude Code's events, and returns the response.
    pub(super) fn hook(&self, name: &str) -> String {
        let event = json!({
            "hook_event_name": name,
            "session_id": "conversation",
            "cwd": self.path("ann"),
            "tool_name": "Write",
            "tool_input": {"file_path": self.path("ann/notes")},
        });
        hook(
            &self.agent("ann"),
            &["hook", "claude-code"],
            event.to_string().as_bytes(),
        )
        .stdout
    }

    /// Runs the commands in the numbered steps for `branch`, with `fix` just before the one that queues it.
    pub(super) fn follow_steps(&self, report: &str, branch: &str, fix: &str) {
        let headline = format!("note: {branch} didn't land");
        let lines = report.lines().skip_while(|line| !line.starts_with(&headline)).skip(1);
        let steps = lines
            .take_while(|line| line.starts_with(' '))
            .filter(|line| line.trim_start().starts_with(|first: char| first.is_ascii_digit()));

        let mut script = Vec::new();
        for command in steps.map(|step| step.split('`').nth(1).unwrap()) {
            if command.starts_with("agentcoord land") {
                script.push(fix.replace("$LAND", command));
            }
            script.push(command.to_owned());
        }
        assert!(!script.is_empty(), "there are no steps for {branch} in:\n{report}");

        // `set -e` ignores a failure to the left of `&&`.
        self.sh("ann", &script.join(" || exit\n"));
    }
}
