//! How the queue follows a plan from one import to the next.

use agentcoord::core::limits;
use agentcoord::core::task::{CancelTask, EditTask, RedriveTask, SettleTask, TaskStatus};
use serde_json::json;

use super::workspace::Workspace;
use crate::order::Phases;

const NOTHING: [&str; 0] = [];

#[tokio::test]
async fn the_queue_follows_an_edited_plan() {
    let workspace = Workspace::new().await;
    let plan = "- [ ] Add a reader\n- [ ] Fix the lgoin\n- [ ] Write the docs\n- [ ] Drop the cache\n";
    assert_eq!(workspace.import(plan).await, [4, 0, 0, 0]);

    let edited = "- [x] Add a reader\n- [ ] Fix the login\n- [ ] Write the docs\n- [ ] Release version 2 today\n";
    assert_eq!(workspace.import(edited).await, [1, 1, 2, 1]);
    assert!(
        workspace
            .notes
            .take()
            .starts_with("cancelled, because they're no longer in plan: Drop the cache (")
    );
}

#[tokio::test]
async fn a_task_touches_the_files_that_its_item_names() {
    let workspace = Workspace::new().await;
    let many: String = (0..=limits::TOUCHES).map(|n| format!(" src/{n}.rs")).collect();
    let plan = format!(
        "# In docs/old.md\n- [ ] Fix ./src/a.rs.\n  See `b.py:3-9`, Node.js, `.py`, `a.enabled`, ../c.rs, src/*.rs and \
         https://example.org/d.rs\n  ```\n  cat src/e.rs\n  ```\n- [ ] Lint\n  In{many}"
    );
    workspace.import(&plan).await;

    let touches = async |title| workspace.task(title).await.record.touches.unwrap_or_default();
    let named = touches("Fix ./src/a.rs.").await;
    assert_eq!(
        named.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["b.py", "src/a.rs"]
    );
    assert_eq!(touches("Lint").await.len(), limits::TOUCHES);
}

#[tokio::test]
async fn the_tasks_of_several_lists_are_tagged_with_their_list() {
    let workspace = Workspace::new().await;
    let list = |title| json!({"tasks": [{"id": 1, "title": title}]});
    let plan = json!({"main": list("a"), "trial": list("b"), " not a tag": list("c")});

    assert_eq!(workspace.import(&plan.to_string()).await, [3, 0, 0, 0]);
    assert_eq!(workspace.task("b").await.tags, ["trial"]);
    assert!(workspace.notes.take().ends_with("main; trial"));
}

#[tokio::test]
async fn phases_only_order_new_tasks() {
    let mut workspace = Workspace::new().await;
    let plan = "## Phase 1\n- [ ] a\n## Phase 2\n- [ ] b\n";
    workspace.phases = Phases::Ignored;
    workspace.import(plan).await;

    workspace.phases = Phases::InOrder;
    assert_eq!(
        workspace.import(&format!("{plan}## Phase 3\n- [ ] c")).await,
        [1, 0, 0, 2]
    );
    assert!(
        workspace
            .notes
            .take()
            .contains("already in the queue, so they won't wait")
    );
    assert_eq!(workspace.claimable().await, ["a", "b"]);

    workspace.complete("b").await;
    assert_eq!(workspace.claimable().await, ["a"]);
}

#[tokio::test]
async fn a_dependency_that_was_removed_from_the_plan_is_reported() {
    let workspace = Workspace::new().await;
    workspace.import("- [ ] a\n- [ ] b\n  Depends on: a").await;

    workspace.import("- [ ] a\n- [ ] b").await;
    assert!(
        workspace
            .notes
            .take()
            .contains("keep the dependencies they were created with: b")
    );
}

#[tokio::test]
async fn ticking_off_a_phase_does_not_release_the_next_one_early() {
    let workspace = Workspace::new().await;
    let plan = "## Phase 1\n- [ ] a\n## Phase 2\n- [ ] b\n## Phase 3\n- [ ] c\n";
    workspace.import(plan).await;

    let ticked = plan.replace("[ ] b", "[x] b");
    for _ in 0..2 {
        workspace.import(&ticked).await;
        assert_eq!(workspace.claimable().await, ["a"]);
        assert!(workspace.notes.take().contains("waits for a"));
    }

    workspace.complete("a").await;
    workspace.import(&ticked).await;
    assert_eq!(workspace.claimable().await, ["c"]);
}

#[tokio::test]
async fn ticking_off_a_phase_along_with_its_heading_releases_the_next_one() {
    let workspace = Workspace::new().await;
    workspace.import("## Phase 1\n- [ ] a\n## Phase 2\n- [ ] b").await;

    workspace.import("## Phase 1 ✅\n- [x] a\n## Phase 2\n- [ ] b").await;
    assert_eq!(workspace.claimable().await, ["b"]);
}

#[tokio::test]
async fn items_that_are_ticked_together_are_never_claimable_in_between() {
    let workspace = Workspace::new().await;
    let plan = "- [ ] a\n  - [ ] b\n- [ ] c (after a)\n";
    workspace.import(plan).await;
    assert_eq!(workspace.import(&plan.replace("[ ]", "[x]")).await, [0, 0, 3, 0]);

    let states = workspace.history().await.into_iter().filter_map(|(_, task)| task);
    let ever_pending = states.filter(|task| task.status == TaskStatus::Pending);
    assert_eq!(Vec::from_iter(ever_pending.map(|task| task.title)), ["b"]);
}

#[tokio::test]
async fn a_new_task_waits_for_a_dependency_that_failed_and_ticking_never_requeues_it() {
    let workspace = Workspace::new().await;
    workspace.import("- [ ] a").await;
    let key = workspace.task("a").await.key;
    workspace.run(CancelTask::new(key, None)).await;

    workspace.import("- [ ] a\n- [ ] b\n  Depends on: a").await;
    assert_eq!(workspace.claimable().await, NOTHING);

    let ticked = "- [x] a\n- [ ] b\n  Depends on: a";
    let changes = workspace.history().await.len();
    workspace.import(ticked).await;
    assert_eq!(workspace.history().await.len(), changes);
    assert!(workspace.notes.take().contains("tasks retry"));

    let key = workspace.task("a").await.key;
    workspace.run(RedriveTask::new(key)).await;
    workspace.import(ticked).await;
    assert_eq!(workspace.claimable().await, ["b"]);
}

#[tokio::test]
async fn a_task_leaves_the_queue_while_its_item_is_not_open() {
    let workspace = Workspace::new().await;
    let plan =
        |status| json!([{"id": 1, "title": "a", "status": status}, {"id": 2, "title": "b", "deps": [1]}]).to_string();
    workspace.import(&plan("pending")).await;

    for status in ["deferred", "blocked", "cancelled"] {
        assert_eq!(workspace.import(&plan(status)).await, [0, 0, 1, 1], "{status}");
        assert_eq!(workspace.task("a").await.status, TaskStatus::Cancelled);
        assert_eq!(workspace.claimable().await, NOTHING);

        assert_eq!(workspace.import(&plan("pending")).await, [0, 1, 0, 1]);
        assert_eq!(workspace.claimable().await, ["a"]);
    }
}

#[tokio::test]
async fn a_cancelled_item_does_not_hold_up_the_next_phase() {
    let workspace = Workspace::new().await;
    let plan = "## Phase 1\n- [ ] a\n## Phase 2\n- [ ] b\n";
    workspace.import(plan).await;

    workspace.import(&plan.replace("[ ] a", "[ ] ~~a~~")).await;
    assert_eq!(workspace.claimable().await, ["b"]);
    assert!(workspace.notes.take().contains("in plan, but completed"));
}

fn large_phase() -> String {
    let items: String = (0..limits::DEPENDENCIES + 10)
        .map(|n| format!("- [ ] part {n}\n"))
        .collect();
    format!("## Phase 1\n{items}")
}

/// Completes the other tasks, always leaving the oldest for last, and checks that `last` waits for every one.
async fn work_through(workspace: &Workspace, last: &str) {
    loop {
        let mut tasks = workspace.tasks().await;
        tasks.retain(|task| task.status != TaskStatus::Completed);
        if let [only] = &tasks[..] {
            assert_eq!((only.title.as_str(), only.status), (last, TaskStatus::Pending));
            return;
        }

        tasks.retain(|task| task.status == TaskStatus::Pending);
        assert!(!tasks.is_empty() && tasks.iter().all(|task| task.title != last));
        for task in tasks.drain(usize::from(tasks.len() > 1)..) {
            workspace
                .run(SettleTask {
                    key: task.key,
                    note: None,
                })
                .await;
        }
    }
}

#[tokio::test]
async fn a_large_phase_is_bridged_by_its_own_tasks() {
    let workspace = Workspace::new().await;
    let plan = format!("{}## Phase 2\n- [ ] ship\n", large_phase());
    let count = limits::DEPENDENCIES + 11;

    assert_eq!(workspace.import(&plan).await, [count, 0, 0, 0]);
    assert!(workspace.notes.take().contains("at most 256 dependencies"));
    assert_eq!(workspace.import(&plan).await, [0, 0, 0, count]);
    assert_eq!(workspace.notes.take(), "");

    work_through(&workspace, "ship").await;
}

/// This is also what an interrupted import leaves behind.
#[tokio::test]
async fn a_large_phase_that_is_already_queued_is_bridged_by_checkpoints() {
    let workspace = Workspace::new().await;
    workspace.import(&large_phase()).await;

    let plan = format!("{}## Phase 2\n- [ ] ship\n", large_phase());
    assert_eq!(workspace.import(&plan).await[0], 3);
    workspace.notes.take();
    assert_eq!(workspace.import(&plan).await[0], 0);
    assert_eq!(workspace.notes.take(), "");

    let checkpoint = workspace
        .description("Checkpoint: nothing to do, just mark it as done")
        .await;
    assert!(checkpoint.starts_with("There's no work in this task"));
    work_through(&workspace, "ship").await;
}

#[tokio::test]
async fn tags_and_priority_follow_their_item_and_other_edits_stay() {
    let workspace = Workspace::new().await;
    let plan = |priority, tag| json!([{"id": 1, "title": "a", "priority": priority, "tags": [tag]}]).to_string();
    workspace.import(&plan("low", "api")).await;
    let id = workspace.task("a").await.id.clone();

    assert_eq!(workspace.import(&plan("high", "api")).await, [0, 1, 0, 0]);
    assert_eq!(workspace.task("a").await.priority, 5);

    workspace.run(EditTask::new(id.clone()).priority(2).title("mine")).await;
    assert_eq!(workspace.import(&plan("high", "api")).await, [0, 0, 0, 1]);
    assert_eq!(workspace.import(&plan("high", "web")).await, [0, 1, 0, 0]);
    let task = workspace.task("mine").await;
    assert_eq!((task.priority, task.record.tags), (2, vec!["web".to_owned()]));
}

#[tokio::test]
async fn a_task_follows_its_issue() {
    let workspace = Workspace::new().await;
    let issue = |state: &str| json!([{"number": 7, "title": "Fix it", "state": state}]).to_string();

    assert_eq!(workspace.import(&issue("CLOSED")).await, [0, 0, 0, 0]);
    assert_eq!(workspace.import(&issue("OPEN")).await, [1, 0, 0, 0]);
    assert_eq!(workspace.import(&issue("OPEN")).await, [0, 0, 0, 1]);
    assert_eq!(workspace.import(&issue("CLOSED")).await, [0, 0, 1, 0]);
    assert_eq!(workspace.import(&issue("OPEN")).await, [0, 1, 0, 0]);
}

#[tokio::test]
async fn closing_an_issue_releases_those_that_depend_on_it() {
    let workspace = Workspace::new().await;
    let first = |state| json!({"number": 1, "title": "a", "state": state});
    let second = json!({"number": 2, "title": "b", "body": "Blocked by #1"});

    workspace.import(&json!([first("OPEN")]).to_string()).await;
    workspace.import(&json!([second]).to_string()).await;
    assert_eq!(workspace.claimable().await, ["a"]);

    workspace.import(&json!([first("CLOSED"), second]).to_string()).await;
    assert_eq!(workspace.claimable().await, ["b"]);
}

#[tokio::test]
async fn a_task_file_waits_for_the_files_that_it_depends_on() {
    let workspace = Workspace::new().await;
    let file = |id, after| format!("---\nid: {id}\ntitle: {id}\nstatus: To Do\ndependencies: [{after}]\n---\nText\n");

    assert_eq!(workspace.import(&file("t-2", "T-1")).await, [0, 0, 0, 0]);
    assert!(workspace.notes.take().contains("t-2 waits for T-1"));

    workspace.import(&file("t-1", "")).await;
    assert_eq!(workspace.import(&file("t-2", "T-1")).await, [1, 0, 0, 0]);
    assert_eq!(workspace.claimable().await, ["t-1"]);
}

#[tokio::test]
async fn json_lines_are_written_once_and_only_if_all_are_valid() {
    let workspace = Workspace::new().await;
    let lines = "{\"title\": \"a\", \"key\": \"import/a\"}\n{\"title\": \"b\", \"depends_on\": [\"import/a\"]}\n";

    let with_repeated_key = format!("{lines}{{\"title\": \"c\", \"key\": \"import/a\"}}");
    let error = workspace
        .try_import(&with_repeated_key)
        .await
        .expect_err("a repeated key");
    assert_eq!(error.to_string(), "plan: 1 line is invalid; nothing was written");

    assert_eq!(workspace.import(lines).await, [2, 0, 0, 0]);
    assert_eq!(workspace.import(lines).await, [0, 0, 0, 2]);
}

#[tokio::test]
async fn a_retitled_task_follows_its_item() {
    let workspace = Workspace::new().await;
    workspace.import("- [ ] Add a reader\n  Use serde.").await;
    let id = workspace.task("Add a reader").await.id.clone();
    workspace
        .run(EditTask::new(id).title("Something quite different"))
        .await;

    assert_eq!(
        workspace.import("- [ ] Buy milk\n- [ ] Add a reader\n  By hand.").await,
        [1, 1, 0, 0]
    );
    assert!(workspace.description("Add a reader").await.starts_with("By hand."));
}

#[tokio::test]
async fn the_wording_that_created_a_task_never_closes_it() {
    for title in [
        "Style badge (completed)",
        "Tab - cancelled",
        "Spinner (waiting for server response)",
    ] {
        let workspace = Workspace::new().await;
        workspace.import_titles(&[title, "a"]).await;

        let [created, _, closed, _] = workspace.import(&format!("- [ ] {title}\n- [ ] a")).await;
        assert_eq!((created, closed), (0, 0), "{title}");
        assert!(workspace.notes.take().contains("only their wording"), "{title}");

        assert_eq!(
            workspace.import(&format!("- [x] {title}\n- [ ] a")).await[2],
            1,
            "{title}"
        );
    }
}

#[tokio::test]
async fn a_new_remark_closes_a_task_and_its_parts() {
    let workspace = Workspace::new().await;
    workspace.import("- [ ] Login\n  - [ ] Form").await;

    assert_eq!(
        workspace.import("- [ ] Login (deferred)\n  - [ ] Form").await,
        [0, 0, 2, 0]
    );
}
