//! Upgrading in the middle of a plan: `team` continues a run that a release has left half-finished.
//!
//! `compat/data/write-team.sh` recorded the run, and describes how far each task had come. These tests only look at what
//! the agent is given and at what lands, so that they don't depend on how `team` recognizes a task.

use std::fs;

use serde_json::Value;

use super::repository::{RECORDED_DIR, RECORDED_ROOT, relocate_state, restore_history};
use crate::support::releases::{advance_epoch, fixture_dir, restore_state_dir};
use crate::support::terminal::{Repository, Terminal};

const RELEASES: [&str; 8] = [
    "27a4bb2c", "868d0451", "5c292506", "6c188831", "16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086",
];

/// Appends a line to the task's file, so that the file shows whether saved work was lost or a task was done twice.
/// It keeps its prompts and a list of its turns next to this script.
const AGENT: &str = r#"set -e
top=$(dirname "$0")
task=$(printf %s "$AGENTCOORD_TASK" | grep -o '"title":"[^"]*' | grep -oE 'cart|taxes|search|filters' | head -1)
echo "$task" >> "$top/turns"
cat > "$top/prompt-$task"
[ "$task" != filters ] || cp search search-seen-by-filters
echo whole >> "$task"
"#;

/// The recorded run, restored into a temporary directory.
struct Run {
    repository: Repository,
    terminal: Terminal,
}

impl Run {
    fn restore(release: &str) -> Self {
        Self::restore_fixture(release, "team")
    }

    fn restore_fixture(release: &str, name: &str) -> Self {
        let repository = Repository::init();
        // The recording will outlive the default retention, after which a run may prune the finished task.
        let terminal = repository
            .terminal()
            .variable("AGENTCOORD_RETENTION", "3650d")
            .variable("AGENTCOORD_CHECK", "true");

        let fixture = fixture_dir(release, name);
        restore_history(&fixture.join("history"), &terminal);
        terminal.git(&["reset", "--quiet", "--hard"]);
        restore_state_dir(&fixture.join("git/agentcoord"), &repository);
        relocate_state(&fixture.join("git"), &repository.root());
        advance_epoch(&repository);

        repository.write("../agent", AGENT);
        Self { repository, terminal }
    }

    /// Runs the plan, asserts the exit code, and returns the summary's tasks.
    #[track_caller]
    fn resume(&self, exit: i32) -> Vec<Value> {
        let agent = self.repository.root().with_file_name("agent");
        let args = [
            "--json",
            "team",
            "PLAN.md",
            "--yes",
            "--",
            "sh",
            agent.to_str().unwrap(),
        ];
        let output = self.terminal.run(&args);

        assert_eq!(output.exit, exit, "{}", output.text());
        output.data()["tasks"].as_array().unwrap().clone()
    }

    /// Reads a file that the agent keeps.
    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.repository.root().with_file_name(name)).unwrap()
    }

    fn read_landed(&self, file: &str) -> String {
        self.terminal.git(&["show", &format!("team/plan:{file}")])
    }

    /// Counts the commits on the plan's branch that change a file.
    fn count_commits(&self, file: &str) -> usize {
        self.terminal
            .git(&["rev-list", "team/plan", "--", file])
            .lines()
            .count()
    }

    /// Leaves out the threads in which the run asks for a review.
    fn list_questions(&self) -> Vec<String> {
        let args = ["board", "list", "--status", "active", "--status", "resolved"];
        let listed = self.terminal.data(&args);
        let threads = listed["items"].as_array().unwrap().iter();
        let questions = threads.filter(|thread| !thread.to_string().contains("\"system\""));
        questions
            .map(|thread| thread["id"].as_str().unwrap()[..8].to_owned())
            .collect()
    }

    /// Finishes the tasks that can continue, then answers the question and finishes the last one.
    fn finish_plan(&self) {
        let threads = self.list_questions();
        assert_eq!(threads.len(), 1);

        let tasks = self.resume(6);
        assert_eq!(self.read("turns"), "search\nfilters\n");
        for task in ["cart", "search", "filters"] {
            assert_eq!(find_task(&tasks, task)["state"], "landed", "{task}");
        }
        assert_eq!(find_task(&tasks, "taxes")["state"], "asking");
        assert_eq!(find_task(&tasks, "taxes")["thread"], threads[0]);
        assert_eq!(self.count_commits("taxes"), 0);

        self.terminal.data(&["board", "reply", &threads[0], "Nineteen percent"]);
        let tasks = self.resume(0);
        assert_eq!(self.read("turns"), "search\nfilters\ntaxes\n");
        assert!(self.read("prompt-taxes").contains("Nineteen percent"));
        assert_eq!(find_task(&tasks, "taxes")["state"], "landed");
        assert_eq!(self.list_questions(), threads);

        for (file, text) in [
            ("cart", "whole\n"),
            ("taxes", "half\nwhole\n"),
            ("search", "half\nwhole\n"),
            ("filters", "whole\n"),
            ("search-seen-by-filters", "half\nwhole\n"),
        ] {
            assert_eq!(self.read_landed(file), text, "{file}");
            assert_eq!(self.count_commits(file), 1, "{file}");
        }
    }
}

/// Returns the only task that has `word` in its title.
#[track_caller]
fn find_task<'a>(tasks: &'a [Value], word: &str) -> &'a Value {
    let found: Vec<_> = tasks
        .iter()
        .filter(|task| task["title"].as_str().unwrap().contains(word))
        .collect();
    assert_eq!(found.len(), 1, "{word}: {tasks:?}");
    found[0]
}

#[test]
fn a_half_finished_run_continues_where_it_stopped() {
    for run in RELEASES.map(Run::restore) {
        run.finish_plan();
    }
}

#[test]
fn a_landed_task_is_not_repeated_after_it_has_been_pruned() {
    for run in RELEASES.map(Run::restore) {
        run.terminal.data(&["store", "prune", "--older-than", "0s"]);
        let completed = run.terminal.data(&["tasks", "list", "--status", "completed"]);
        assert_eq!(completed["items"], serde_json::json!([]));

        run.finish_plan();
    }
}

#[test]
fn a_task_that_was_waiting_for_another_continues_after_it() {
    for release in ["6d425f0a", "dc82d086"] {
        let run = Run::restore_fixture(release, "team-waiting");

        run.resume(0);

        assert!(run.read("turns").starts_with("search\n"));
        assert_eq!(run.read("turns").lines().count(), 3);
        assert_eq!(run.read_landed("cart"), "half\nwhole\n");
    }
}

/// Returns whether `new` has every field of `old`, with the same value.
pub(super) fn extends(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => old
            .iter()
            .all(|(key, old)| new.get(key).is_some_and(|new| extends(new, old))),
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| extends(new, old))
        }
        _ => new == old,
    }
}

/// Returns what the release's `report --json` said about a recorded run.
fn read_released_report(run: &Run, release: &str, name: &str) -> Value {
    let root = run.repository.root();
    if ["868d0451", "5c292506"].contains(&release) {
        // These releases printed this file.
        let saved = fs::read(root.join(".git/agentcoord/team/plan/summary.json")).unwrap();
        return serde_json::from_slice(&saved).unwrap();
    }

    let output = fs::read_to_string(fixture_dir(release, name).join("report")).unwrap();
    let output = output
        .replace(RECORDED_ROOT, root.to_str().unwrap())
        .replace(RECORDED_DIR, root.parent().unwrap().to_str().unwrap());
    serde_json::from_str::<Value>(&output).unwrap()["data"].take()
}

#[test]
fn a_report_has_everything_that_the_release_reported() {
    for (release, name) in [
        ("868d0451", "team"),
        ("868d0451", "team-finished"),
        ("5c292506", "team"),
        ("5c292506", "team-finished"),
        ("5c292506", "team-reviewed"),
        ("6c188831", "team"),
        ("6c188831", "team-finished"),
        ("6c188831", "team-reviewed"),
        ("16cd14c2", "team"),
        ("16cd14c2", "team-finished"),
        ("16cd14c2", "team-reviewed"),
        ("0e3c8a75", "team"),
        ("0e3c8a75", "team-finished"),
        ("0e3c8a75", "team-reviewed"),
        ("6d425f0a", "team"),
        ("6d425f0a", "team-finished"),
        ("6d425f0a", "team-reviewed"),
        ("6d425f0a", "team-waiting"),
        ("dc82d086", "team"),
        ("dc82d086", "team-finished"),
        ("dc82d086", "team-reviewed"),
        ("dc82d086", "team-waiting"),
    ] {
        let run = Run::restore_fixture(release, name);
        let old = read_released_report(&run, release, name);

        let new = run.terminal.data(&["report", "team/plan"]);

        assert!(extends(&new, &old), "{release} {name}:\n{old}\n{new}");
    }
}

#[test]
fn a_finished_run_can_still_be_landed() {
    for release in [
        "868d0451", "5c292506", "6c188831", "16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086",
    ] {
        let run = Run::restore_fixture(release, "team-finished");

        run.terminal.data(&["land", "team/plan"]);

        assert_eq!(run.terminal.git(&["branch", "--show-current"]), "main\n");
        let read = |file| fs::read_to_string(run.repository.root().join(file)).unwrap();
        assert_eq!(
            ["cart", "taxes", "search", "filters"].map(read),
            ["whole\n", "half\nwhole\n", "half\nwhole\n", "whole\n"]
        );
        assert_eq!(read("PLAN.md").matches("- [x]").count(), 4);
    }
}

#[test]
fn a_waiting_follow_up_is_done_and_a_dropped_task_stays_dropped() {
    for release in ["5c292506", "6c188831", "16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086"] {
        resume_reviewed_run(release);
    }
}

fn resume_reviewed_run(release: &str) {
    let run = Run::restore_fixture(release, "team-reviewed");
    let listing = run.terminal.run(&["tasks"]).stdout;
    assert_eq!(listing.matches(" dropped ").count(), 1, "{listing}");

    let tasks = run.resume(0);
    assert_eq!(run.read("turns"), "cart\n");
    assert!(run.read("prompt-cart").contains("Keep the cart for a month"));
    assert_eq!(find_task(&tasks, "filters")["state"], "cancelled");

    run.terminal.data(&["land", "team/plan"]);
    let read = |file| fs::read_to_string(run.repository.root().join(file)).unwrap();
    assert_eq!(["cart", "taxes"].map(read), ["whole\nwhole\n", "half\nwhole\nwhole\n"]);
    assert!(!run.repository.root().join("filters").exists());
    assert!(read("PLAN.md").contains("- [ ] T4"));
    assert_eq!(read("PLAN.md").matches("- [x]").count(), 3);
}
