//! Imports that could mean two things.

use serde_json::{Value, json};

use super::workspace::Workspace;
use crate::PlanError;

fn bead(id: &str, title: &str, status: &str, updated_at: &str) -> Value {
    json!({"id": id, "title": title, "status": status, "priority": 1, "issue_type": "task",
        "created_at": "2026-01-01T00:00:00Z", "updated_at": updated_at})
}

#[tokio::test]
async fn numeric_priorities_need_something_that_shows_their_direction() {
    let workspace = Workspace::new().await;
    let list = |urgent: Value| json!([{"id": "a", "title": "Tidy", "priority": 4}, urgent]).to_string();

    let error = workspace
        .try_import(&list(json!({"id": "b", "title": "Fix", "priority": 5})))
        .await;
    assert!(error.expect_err("a refusal").to_string().contains("P0"));
    assert!(workspace.tasks().await.is_empty());

    for urgent in [
        json!({"id": "b", "title": "Fix", "priority": 0}),
        bead("b", "Fix", "open", "2026-01-02T00:00:00Z"),
    ] {
        workspace.import(&list(urgent)).await;
        assert!(workspace.task("Fix").await.priority > workspace.task("Tidy").await.priority);
    }
}

#[tokio::test]
async fn a_list_from_stdin_cannot_take_over_another_lists_task() {
    let workspace = Workspace::new().await;
    let pipe = async |entry: Value| workspace.import_from(None, &json!([entry]).to_string()).await;
    pipe(json!({"id": 1, "title": "Rotate the keys"}))
        .await
        .expect("an import");

    for status in ["open", "done"] {
        let result = pipe(json!({"id": 1, "title": "Redesign", "status": status})).await;
        assert!(matches!(result, Err(PlanError::TakenId { .. })), "{result:?}");
    }
    let edited = pipe(json!({"id": 1, "title": "Rotate the keys", "description": "All of them."})).await;
    assert_eq!(edited.expect("an import").updated, 1);

    for title in ["Old name", "New name"] {
        pipe(bead("shop-a3f", title, "open", "2026-01-02T00:00:00Z"))
            .await
            .expect("an import");
    }
    assert_eq!(workspace.claimable().await, ["Rotate the keys", "New name"]);
}

#[tokio::test]
async fn an_issue_needs_its_url_to_rename_its_task() {
    let workspace = Workspace::new().await;
    workspace.import(r#"[{"number": 1, "title": "a"}]"#).await;

    workspace
        .try_import(r#"[{"number": 1, "title": "b"}]"#)
        .await
        .expect_err("a refusal");
    assert_eq!(
        workspace
            .import(r#"[{"number": 1, "title": "a", "body": "More"}]"#)
            .await[1],
        1
    );

    workspace
        .import(r#"[{"number": 1, "title": "b", "url": "https://example.org/shop/issues/1"}]"#)
        .await;
    assert_eq!(workspace.claimable().await, ["b"]);
}

#[tokio::test]
async fn the_newest_of_a_trackers_repeated_lines_counts() {
    let workspace = Workspace::new().await;
    let mut namesake = bead("s-2", "Unrelated", "open", "2026-01-05T00:00:00Z");
    namesake["created_at"] = json!("2026-01-05T00:00:00Z");
    let lines = [
        bead("s-1", "Migrate", "closed", "2026-01-02T08:00:00.123456-08:00"),
        bead("s-1", "Migrate", "open", "2026-01-02T10:00:00Z"),
        bead("s-2", "Mail", "open", "2026-01-02T00:00:00Z"),
        bead("s-2", "Mail everyone", "open", "2026-01-03T00:00:00Z"),
        bead("s-2", "Mail everyone", "open", "2026-01-03T00:00:00Z"),
        namesake,
    ];

    workspace.import(&lines.map(|line| line.to_string()).join("\n")).await;
    assert_eq!(workspace.claimable().await, ["Mail everyone", "Unrelated"]);
    assert!(workspace.notes.take().ends_with("more than once: s-1; s-2"));
}
