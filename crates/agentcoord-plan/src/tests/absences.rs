//! Items that have left their plan, and tasks that have left the queue.

use agentcoord::core::task::{CancelTask, TaskStatus};

use super::workspace::Workspace;
use crate::{Phases, PlanFile};

#[tokio::test]
async fn a_deleted_item_cannot_be_claimed_until_it_is_back() {
    let workspace = Workspace::new().await;
    let plan = "- [ ] Add French\n- [ ] Drop the old tables\n";
    workspace.import(plan).await;

    assert_eq!(workspace.import("- [ ] Add French").await, [0, 0, 1, 1]);
    assert_eq!(workspace.import("- [ ] Add French").await, [0, 0, 0, 1]);
    assert_eq!(workspace.claimable().await, ["Add French"]);

    assert_eq!(workspace.import(plan).await, [0, 1, 0, 1]);
    assert_eq!(workspace.claimable().await, ["Add French", "Drop the old tables"]);
}

#[tokio::test]
async fn an_entry_that_has_left_a_trackers_file_cannot_be_claimed_until_it_is_back() {
    let workspace = Workspace::new().await;
    let short = r#"{"tasks": [{"id": 1, "title": "Read"}, {"id": 2, "title": "Ship", "subtasks": []}]}"#;
    let full = short.replace("[]", r#"[{"id": 1, "title": "Back up"}]"#);
    workspace.import(&full).await;

    assert_eq!(workspace.import(short).await, [0, 0, 1, 2]);
    assert_eq!(workspace.claimable().await, ["Read"]);
    workspace.import("").await;
    assert_eq!(workspace.claimable().await, [""; 0]);
    workspace.import(&full).await;
    assert_eq!(workspace.claimable().await, ["Read", "Back up"]);

    // Neither another file nor a search says anything about the entries that it lacks.
    for (path, text) in [(Some("other"), short), (None, full.as_str()), (None, short)] {
        let report = workspace.import_from(path, text).await.expect("an import");
        assert_eq!(report.closed, 0);
    }
}

#[tokio::test]
async fn rewording_moving_and_other_imports_cancel_nothing() {
    let workspace = Workspace::new().await;
    workspace.import("# A\n- [ ] Add a reader\n- [ ] Buy milk").await;

    assert_eq!(
        workspace.import("# A\n- [ ] Add the reader\n# B\n- [ ] Buy milk").await,
        [0, 2, 0, 0]
    );
    for path in [None, Some("other")] {
        let report = workspace.import_from(path, "- [ ] Buy milk").await.expect("an import");
        assert_eq!(report.closed, 0);
    }
}

#[tokio::test]
async fn a_deleted_item_releases_the_next_phase_and_is_new_if_it_comes_back() {
    let workspace = Workspace::new().await;
    let plan = "## Phase 1\n- [ ] Drop it\n## Phase 2\n- [ ] Ship\n";
    workspace.import(plan).await;

    workspace.import(&plan.replace("- [ ] Drop it\n", "")).await;
    assert_eq!(workspace.claimable().await, ["Ship"]);

    assert_eq!(workspace.import(plan).await[0], 1);
    assert_eq!(workspace.task("Drop it").await.status, TaskStatus::Pending);
}

#[tokio::test]
async fn an_item_that_names_a_deleted_one_waits_until_it_no_longer_does() {
    let workspace = Workspace::new().await;
    workspace
        .import("- [ ] T1 Back up\n- [ ] T2 Drop the old tables\n  Depends on T1")
        .await;

    workspace.import("- [ ] T2 Drop the old tables\n  Depends on T1").await;
    assert_eq!(workspace.claimable().await, [""; 0]);

    workspace.import("- [ ] T2 Drop the old tables").await;
    assert_eq!(workspace.claimable().await, ["T2 Drop the old tables"]);
}

#[tokio::test]
async fn a_finished_item_that_was_deleted_can_still_be_named() {
    let workspace = Workspace::new().await;
    workspace.import("- [ ] T1 Read\n- [ ] T2 Back up").await;
    workspace.complete("T2 Back up").await;
    workspace.prune().await;

    workspace
        .import("- [ ] T1 Read\n- [ ] T3 Drop the old tables\n  Depends on T2")
        .await;
    assert_eq!(workspace.claimable().await, ["T1 Read", "T3 Drop the old tables"]);
}

#[tokio::test]
async fn another_plans_label_only_counts_if_the_numbers_continue() {
    let workspace = Workspace::new().await;
    workspace.import("- [ ] T3 Back up").await;

    let sequel = "- [ ] T4 Ship\n  Depends on T3";
    workspace.import_from(Some("sequel"), sequel).await.expect("an import");
    assert_eq!(workspace.claimable().await, ["T3 Back up"]);
    workspace.complete("T3 Back up").await;
    assert_eq!(workspace.claimable().await, ["T4 Ship"]);

    for path in ["plan", "other"] {
        let mistyped = "- [ ] T1 Drop the old tables\n  Depends on T3\n- [ ] T2 Copy them all";
        let report = workspace.import_from(Some(path), mistyped).await.expect("an import");
        assert_eq!(report.created, 1, "{path}");
    }
}

#[tokio::test]
async fn a_completed_item_is_not_queued_again_after_pruning_but_other_work_is() {
    for format in [
        "- [ ] TITLE",
        r#"[{"id": 1, "title": "TITLE"}]"#,
        r#"[{"number": 7, "title": "TITLE"}]"#,
    ] {
        let workspace = Workspace::new().await;
        let text = format.replace("TITLE", "Email Ann");

        workspace.import(&text).await;
        workspace
            .run(CancelTask::new(workspace.task("Email Ann").await.key, None))
            .await;
        workspace.prune().await;
        assert_eq!(workspace.import(&text).await[0], 1, "{text}");

        workspace.complete("Email Ann").await;
        workspace.prune().await;
        assert_eq!(workspace.import(&text).await[0], 0, "{text}");
        assert!(workspace.notes.take().contains("their tasks have finished"), "{text}");

        assert_eq!(workspace.import(&text.replace("Ann", "Dan")).await[0], 1, "{text}");
    }
}

#[tokio::test]
async fn a_pruned_item_stays_done_with_a_new_note_and_holds_up_nothing() {
    let workspace = Workspace::new().await;
    workspace.import("- [ ] Email").await;
    workspace.complete("Email").await;
    workspace.prune().await;

    workspace
        .import("- [ ] Email\n  That went well.\n- [ ] Call\n  Depends on: Email")
        .await;
    assert_eq!(workspace.claimable().await, ["Call"]);
}

#[test]
fn only_deleting_rewording_or_setting_aside_withdraws_an_item() {
    let parse = |text: &str| PlanFile::parse(text.into(), "PLAN.md", Phases::InOrder).expect("a plan");
    let twin = "# B\n- [ ] Drop the tables\n";
    let old = parse(&format!("# A\n- [ ] Drop the tables\n{twin}"));

    for (start, is_withdrawn) in [
        ("# A\n", true),
        ("# A\n- [ ] Drop the views\n", true),
        ("# A\n- [-] Drop the tables\n", true),
        ("## Out of scope\n- [ ] Drop the tables\n", true),
        ("# A\n- [ ] Read\n- [ ] Drop the\n  tables\n", false),
        ("# A\n- [ ] Drop the tables\n  With care.\n", false),
        ("# C\n- [ ] Drop the tables\n", false),
    ] {
        let new = parse(&format!("{start}{twin}"));
        assert_eq!(new.withdraws(&old.items()[0], &old), is_withdrawn, "{start}");
    }
}
