//! The order and the states that are read from each format.

use super::workspace::Workspace;
use crate::PlanFile;
use crate::order::Phases;

/// A plan, the tasks that it yields as `title < dependencies`, and part of a note. Without one, there must be no note.
type Case<'a> = (&'a str, &'a str, &'a str);

const PHASES: &str = "--no-phases";
const UNCLEAR: &str = "couldn't be matched";

async fn check(phases: Phases, cases: &[Case<'_>]) {
    let mut workspace = Workspace::new().await;
    workspace.phases = phases;

    let mut failures = Vec::new();
    for (text, expected, note) in cases {
        let tasks = workspace.preview(text).await.unwrap_or_else(|error| error.to_string());
        let notes = workspace.notes.take();

        if tasks != *expected || !notes.contains(note) || (note.is_empty() && !notes.is_empty()) {
            failures.push(format!(
                "{text}\n  expected {expected} ({note})\n  but got  {tasks} ({notes})\n"
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[tokio::test]
async fn a_dependency_can_be_spelled_in_many_ways() {
    let workspace = Workspace::new().await;
    let spellings = [
        " (depends on T1, T2)",
        " (Depends on: T001 and T002)",
        " [deps: T1 T2]",
        " (after T1-T2)",
        " (after: 1, 2)",
        " - blocked by #1 & #2",
        ", once T1 and T2 are done",
        ". Requires tasks 1 through 2.",
        ". Do not start before T1 and T2.",
        " can't begin until T1 and T2 are done",
        " (blocked until T1 and T2 land)",
        ", which builds on T1 and T2",
        " after Add a model and Add a page",
        " (waits for \"Add a model\" and the Add a page task)",
        " <!-- depends_on: [T1, T2] -->",
        "\n  - **Depends on:** Task 1 (the model), TASK-2, which exports it",
        "\n  - _Dependencies: T1..T2_",
        "\n  - Prerequisites:\n    - T1\n    - T2\n  - Use serde",
        "\n  It depends on T1,\n  T2 and nothing else.",
        "\n\n## Order\n- T3 depends on T1; T2",
        "\n\n## Order\n- T1 and T2 must be done before T3",
        "\n\n| Task | Depends on |\n|---|---|\n| T2 | - |\n| T3 | T1, T2 |",
    ];

    for spelling in spellings {
        let plan = format!("- [ ] T1 Add a model\n- [ ] T2 Add a page\n- [ ] T3 Ship{spelling}\n");
        let tasks = workspace.preview(&plan).await.expect("a preview");

        assert!(tasks.starts_with("T1 Add a model; T2 Add a page; T3"), "{plan}{tasks}");
        assert!(tasks.ends_with(" < T1 Add a model, T2 Add a page"), "{plan}{tasks}");
        assert_eq!(workspace.notes.take(), "", "{plan}");
    }
}

#[tokio::test]
async fn statements_are_followed_or_reported() {
    let cases = [
        ("- [ ] b (after a)\n- [ ] a", "a; b (after a) < a", ""),
        ("1. [ ] a\n2. [ ] b\n   Depends on 1", "a; b < a", ""),
        ("- [ ] T1 a\n  Blocks: T2\n- [ ] T2 b", "T1 a; T2 b < T1 a", ""),
        (
            "## Task 1: A\n- [ ] a\n## Task 2: B\n**Depends on:** Task 1\n- [ ] b",
            "a; b < a",
            "",
        ),
        (
            "## Task 1: a\n## Task 2: b\n### Dependencies\n- Task 1",
            "a; b < a",
            "no checkboxes",
        ),
        (
            "## A\n1. [ ] a\n## B\n1. [ ] b\n2. [ ] c\n   Needs: 1",
            "a; b; c < b",
            "",
        ),
        ("- [ ] a\n- [ ] b\n  Depends on: a\n  - [ ] c", "a; c < a; b < a, c", ""),
        // These only sound like dependencies.
        ("- [ ] T1 a\n- [ ] b\n  Use a stub until T1 is done", "T1 a; b", ""),
        ("1. [ ] a\n- [ ] Stop after 1 retry", "a; Stop after 1 retry", ""),
        (
            "- [ ] T1 a\n- [ ] b\n  Does not depend on T1.\n  Dependencies: none",
            "T1 a; b",
            "",
        ),
        ("- [ ] T1 a\n- [ ] b\n  ```\n  depends on T1\n  ```", "T1 a; b", ""),
        ("## Phase 1\n- [ ] a\n  Depends on Phase 1", "a", ""),
        // These can't be followed.
        ("- [ ] a\n  Depends on T9", "a", "line 2: Depends on T9"),
        (
            "- [ ] T1 a\n- [ ] b\n  Depends on T1 and a review",
            "T1 a; b < T1 a",
            UNCLEAR,
        ),
        ("- [ ] T1 a\n- [ ] T2 b\n\nT1 → T2", "T1 a; T2 b", "line 4: T1 → T2"),
        (
            "- [ ] T1 a\n- [ ] T2 b\n\n```mermaid\nT1 --> T2\n```",
            "T1 a; T2 b",
            "line 4: a diagram",
        ),
        ("1. [ ] a\n2. [ ] b", "a; b", "numbers alone"),
        (
            "- [ ] a (after b)\n- [ ] b (after a)\n- [ ] c",
            "c",
            "depend on each other",
        ),
    ];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn an_unknown_label_in_the_plans_own_style_holds_its_item() {
    let cases = [
        (
            "- [ ] T1 a (depends on T3)\n- [ ] T2 b",
            "T2 b",
            "waits for T3 (unknown",
        ),
        (
            "- [ ] T1 a\n- [ ] T2 b (after T1, T9)\n  - [ ] c\n- [ ] T3 d (after T2)",
            "T1 a",
            "c waits for T9",
        ),
        ("- [ ] 1.1 a\n- [ ] 1.2 b\n  Depends on 1.7", "1.1 a", "waits for 1.7"),
        ("1. [ ] a\n2. [ ] b\n   Depends on task 7", "a", "b waits for T7"),
        (
            "- [ ] T1 a\n- [ ] T2 b\n\n| Task | Depends on |\n|---|---|\n| T2 | T7 |",
            "T1 a",
            "T2 b waits",
        ),
        // These aren't mistakes.
        (
            "- [ ] T1 a\n- [ ] T3 b\n- [ ] T4 c\n  Depends on T1-T3",
            "T1 a; T3 b; T4 c < T1 a, T3 b",
            UNCLEAR,
        ),
        (
            "- [ ] T1 a (depends on the design)",
            "T1 a (depends on the design)",
            UNCLEAR,
        ),
        ("- [ ] T1 a (depends on #12)", "T1 a (depends on #12)", UNCLEAR),
        ("- [ ] T1 a (requires S3)", "T1 a (requires S3)", ""),
        ("- [ ] T1 a\n  Blocks: T9", "T1 a", UNCLEAR),
        ("- [ ] IPv4 a\n- [ ] b (after IPv6)", "IPv4 a; b (after IPv6)", ""),
        ("1. [ ] a\n2. [ ] b\n   Depends on 3 reviews", "a; b", UNCLEAR),
        ("## Phase 2\nDepends on: Phase 1\n- [ ] T1 a", "T1 a", UNCLEAR),
        (
            "### Story 2.1: a\n### Story 2.2: b\nDepends on: Story 1.3",
            "a; b",
            UNCLEAR,
        ),
    ];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn phases_waves_and_steps_follow_one_another() {
    let cases = [
        (
            "## Phase 1: Build\n- [ ] a\n- [ ] b\n## Phase 2: Ship\n- [ ] c",
            "a; b; c < a, b",
            PHASES,
        ),
        (
            "## Build (Phase 1)\n- [ ] a\n## Ship (Phase 2)\n- [ ] b",
            "a; b < a",
            PHASES,
        ),
        ("## 1️⃣ Build\n- [ ] a\n## 2️⃣ Ship\n- [ ] b", "a; b < a", PHASES),
        (
            "## Phase 1\n- [ ] a\n## Final Phase: Polish\n- [ ] b",
            "a; b < a",
            PHASES,
        ),
        (
            "## Backend Phase 1\n- [ ] a\n## Backend Phase 2\n- [ ] b",
            "a; b < a",
            PHASES,
        ),
        ("## Phase 1\n- [ ] a\n## Ship - Phase 2\n- [ ] b", "a; b < a", PHASES),
        ("**API Wave 1**\n- [ ] a\n\n**API Wave 2**\n- [ ] b", "a; b < a", PHASES),
        ("- [ ] Fix step 1\n- [ ] Fix step 2", "Fix step 1; Fix step 2", ""),
        ("# Stage II\n- [ ] b\n# Stage I\n- [ ] a", "a; b < a", PHASES),
        (
            "## 🚀 Milestone 9\n- [ ] a\n## 🚀 Milestone 10\n- [ ] b",
            "a; b < a",
            PHASES,
        ),
        (
            "## 1. Setup\n- [ ] a\n## 2. Rest\n- [ ] b\n## Extras\n- [ ] c",
            "a; b < a; c",
            PHASES,
        ),
        (
            "**Wave 1**\n- [ ] a\n\n**Wave 2** (parallel)\n- [ ] b\n- [ ] c",
            "a; b < a; c < a",
            PHASES,
        ),
        ("- Phase A\n  - [ ] a\n- Phase B\n  - [ ] b", "a; b < a", PHASES),
        ("- [ ] b [Wave 2]\n- [ ] a\n  Wave: 1", "a; b [Wave 2] < a", PHASES),
        ("## Steps\n1. [ ] a\n2. [ ] b\n3. [ ] c", "a; b < a; c < b", PHASES),
        ("## Step 1: a\n## Step 2: b", "a; b < a", PHASES),
        (
            "## Task 1: a\n## Task 2: b\n## Checks\n- [ ] c",
            "a; b; c < a, b",
            PHASES,
        ),
        (
            "## Task 1: a\n## Task 2: b\n## Progress\n- [ ] Task 2",
            "Task 2",
            "line 1: Task 1: a",
        ),
        (
            "## Phase 1\n- [ ] a\n## Phase 2\n- [x] b\n## Phase 3\n- [ ] c",
            "a; c < a",
            PHASES,
        ),
        ("## Phase 1\n- [x] a\n## Phase 2\n- [ ] b", "b", ""),
        (
            "## A\n- [ ] Step 1: a\n- [ ] Step 2: b\n## B\n- [ ] Step 1: c\n- [ ] Step 2: d",
            "Step 1: a; Step 2: b < Step 1: a; Step 1: c; Step 2: d < Step 1: c",
            PHASES,
        ),
        (
            "## Phase 1\n- [ ] a (after c)\n## Phase 2\n- [ ] b\n- [ ] c",
            "c; a (after c) < c; b < a (after c)",
            "contradicts it: c",
        ),
        (
            "- [ ] 1. a\n- [ ] 2. b\n- [ ] 3. c\n\n```json\n{\"waves\": [{\"tasks\": [\"2\"]}, {\"tasks\": [1, 7]}]}\n```",
            "2. b; 1. a < 2. b; 3. c < 1. a",
            "`7` in the waves",
        ),
        (
            "- [ ] T1 a\n- [ ] T2 b\n## Order\n- Wave 1: T2\n- Wave 2: T1",
            "T2 b; T1 a < T2 b",
            PHASES,
        ),
        (
            "## Setup\n- [ ] T1 a\n- [ ] T2 [P] b\n- [ ] T3 c\n## Stories\n- [ ] T4 [P] [US1] d\n- [ ] T5 [US1] e\n\
             ### Second\n- [ ] T6 [US2] f\n## Polish\n- [ ] T8 h\n## Notes\n- [ ] It works",
            "T1 a; T2 [P] b; T3 c < T1 a, T2 [P] b; T4 [P] [US1] d < T3 c; T5 [US1] e < T4 [P] [US1] d; \
             T6 [US2] f < T3 c; T8 h < T5 [US1] e, T6 [US2] f; It works",
            PHASES,
        ),
        (
            "## Phase 3: User Story 1\n- [ ] T1 [US1] a\n## Phase 4: User Story 2\n- [ ] T2 [US2] b\n\
             ## Order\n- **User Story 2 (P2)**: Depends on US1 completion",
            "T1 [US1] a; T2 [US2] b < T1 [US1] a",
            "",
        ),
        (
            r#"[{"id": 1, "title": "b", "wave": 2}, {"id": 2, "title": "a", "wave": 1}]"#,
            "a; b < a",
            PHASES,
        ),
    ];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn ignoring_phases_keeps_stated_dependencies() {
    let plan = "## Phase 1\n- [ ] a\n## Phase 2\n- [ ] b\n- [ ] c (after a)";
    check(Phases::Ignored, &[(plan, "a; b; c (after a) < a", "")]).await;
}

#[tokio::test]
async fn only_open_items_get_tasks_and_nothing_overtakes_the_others() {
    let cases = [
        ("[ ] a\n[x] b", "a", ""),
        ("- [ ] a\n\u{1b}[1;32m- [ ] b\u{1b}[0m", "a; b", ""),
        (r#"[{"id": 1, "title": "a", "priority": 0.0}]"#, "a", ""),
        (
            "- [ ] a (deferred)\n- [ ] b — Cancelled\n- [ ] c",
            "c",
            "b — Cancelled (cancelled)",
        ),
        (
            "- [ ] a\n  Status: **Blocked**\n- [ ] Call set(done)",
            "Call set(done)",
            "a (blocked)",
        ),
        ("- [ ] a ✅\n- [ ] b", "b", "described as done: a"),
        ("- [ ] a (in progress)", "a (in progress)", "any agent can claim"),
        ("## Out of scope\n- [ ] a\n## Done\n- [ ] b", "b", "a (cancelled)"),
        ("## Done\n- a\n## Open\n- b\n- ~~c~~", "b", "c (cancelled)"),
        (
            "## Step 1: a ✅\n## Step 2: b\n**Status:** [x] done\n## Step 3: c",
            "c",
            "no checkboxes",
        ),
        ("- [-] a\n  - [ ] b\n- [ ] c", "c", "b (cancelled)"),
        ("## Phase 1\n- [-] a\n- [>] b\n## Phase 2\n- [ ] c", "c", "b (deferred)"),
        ("## Phase 1\n- [/] a\n## Phase 2\n- [ ] b", "", "b waits for a"),
        (
            "- [ ] 1. a\n  - [-] 1.1 b\n    - _Requirements: 2_",
            "",
            "1. a waits for 1.1 b",
        ),
        (
            "- [>] a\n- [ ] b (after a)\n- [ ] c (after b)",
            "",
            "c (after b) waits for a (deferred)",
        ),
        ("- [ ] a\n  Expected: Waiting for input", "a", UNCLEAR),
        ("- [ ] a (blocked by legal review)\n- [ ] b", "b", "(blocked)"),
        ("- [ ] a\n- [ ] b [BLOCKED]\n  Depends on: a", "a; b [BLOCKED] < a", ""),
    ];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn ordinary_words_are_not_taken_for_states() {
    let cases = [
        ("- [ ] Filter (done, mine, all)", "Filter (done, mine, all)", ""),
        ("- [ ] Tabs (cancelled, open)", "Tabs (cancelled, open)", ""),
        ("- [ ] Form - complete for admins", "Form - complete for admins", ""),
        ("- [ ] a\n  - status: done, pending or failed", "a", ""),
        ("## Blocked, muted and reported users\n- [ ] a", "a", ""),
        ("- [ ] a\n  - \"Waiting for players\" label", "a", ""),
        ("- [ ] a\n  - idle, waiting for input, running", "a", UNCLEAR),
        (
            "- [ ] Waiting for players screen",
            "Waiting for players screen",
            UNCLEAR,
        ),
        // These are states.
        ("- [ ] a (deferred, needs a design)\n- [ ] b", "b", "(deferred)"),
        ("## Deferred to v2\n- [ ] a\n## Now\n- [ ] b", "b", "a (deferred)"),
        (
            "- [ ] a\n  Status: Done, merged today\n- [ ] b",
            "b",
            "described as done: a",
        ),
    ];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn trackers_keep_their_order_and_their_states() {
    let cases = [
        (
            r#"[{"id": 1, "title": "a"}, {"id": 2, "title": "b", "dependencies": [1],
                "subtasks": [{"id": 1, "title": "c"}, {"id": 2, "title": "d", "dependencies": [1]}]}]"#,
            "a; c < a; d < a, c; b < a, c, d",
            "",
        ),
        (
            r#"[{"id": 1, "title": "b", "dependsOn": "2"}, {"id": 2, "title": "a"},
                {"id": 3, "title": "c", "requires": [1]}]"#,
            "a; b < a; c < b",
            "",
        ),
        (
            r#"[{"id": 1, "title": "b"}, {"id": 2, "title": "a", "blocks": [1]}]"#,
            "a; b < a",
            "",
        ),
        (
            r#"[{"id": 1, "title": "b"}, {"id": 2, "title": "a", "parent_id": 1}]"#,
            "a; b < a",
            "",
        ),
        (
            r#"[{"id": 1, "title": "b", "tasks": [{"title": "a"}]}]"#,
            "a; b < a",
            "",
        ),
        (
            r#"[{"id": 1, "title": "c", "priority": 9}, {"id": 2, "title": "b", "priority": 5.0},
                {"id": 3, "title": "a", "priority": 0}]"#,
            "a; b; c",
            "",
        ),
        (r#"[{"id": 1, "title": "a", "dependencies": [9]}]"#, "a", "a (9)"),
        (
            r#"[{"id": 1, "title": "a", "passes": true}, {"id": 2, "title": "b", "State": {"name": "Done"}},
                {"id": 3, "title": "c", "status": "In_Progress"}]"#,
            "c",
            "in progress in plan",
        ),
        (
            r#"[{"id": 1, "title": "a", "status": "review"}, {"id": 2, "title": "b", "dependencies": [1]}]"#,
            "",
            "a (review)",
        ),
        (
            r#"[{"id": 1, "title": "a"}, {"id": 2, "title": "b", "status": "blocked", "dependencies": [1]},
                {"id": 3, "title": "c", "status": "blocked"}]"#,
            "a; b < a",
            "c (blocked)",
        ),
        (
            r#"{"done": [{"id": 1, "title": "a"}], "open": [{"id": 2, "title": "b"}]}"#,
            "b",
            "`done`",
        ),
        (
            "---\ntodos:\n  - id: b\n    content: b\n    dependencies:\n      - a\n  - id: a\n    content: a\n---\n- c",
            "a; b < a",
            "",
        ),
        (
            "---\nid: task-7\ntitle: a\nstatus: To Do\n---\n## Acceptance Criteria\n- [ ] It works",
            "a",
            "a single task",
        ),
        (
            "- c\n\n<objective>\n<task type=\"auto\"><name>a</name></task>\n<task type=\"check\">\n1. b\n</task>",
            "a; Task 2 < a",
            PHASES,
        ),
        ("\n<objective>\n- b\n<feature><name>a</name></feature>", "a", ""),
        ("---\nid: p-1\ntitle: Plan\nstatus: draft\n---\n- [ ] a", "a", ""),
        (
            r##"[{"number": 1, "title": "c", "body": "Depends on #2, #9.\nBroken after #3."},
                {"number": 2, "title": "b", "blockedBy": {"nodes": [{"number": 3}]}}, {"number": 3, "title": "a"}]"##,
            "a; b < a; c < b",
            "#1 (#9)",
        ),
    ];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn unknown_field_that_names_another_task_is_reported() {
    let link = r#"[{"id": 1, "title": "a"}, {"id": 2, "title": "b", "upstream": [1]}]"#;
    let amount = r#"[{"id": 1, "title": "a"}, {"id": 2, "title": "b", "complexity": 1}]"#;

    let cases = [(link, "a; b", "the field `upstream`"), (amount, "a; b", "")];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn ralphs_stories_get_a_note_until_they_are_ordered() {
    let ranked = r#"[{"id": "A", "title": "a", "priority": 1, "passes": false},
                     {"id": "B", "title": "b", "priority": 2, "passes": false}]"#;
    let steps = ranked.replace("priority", "step");
    let linked = ranked.replace("2,", r#"2, "dependsOn": ["A"],"#);

    let cases = [
        (ranked, "a; b", "priorities don't order"),
        (&steps, "a; b < a", PHASES),
        (&linked, "a; b < a", ""),
    ];
    check(Phases::InOrder, &cases).await;
}

#[tokio::test]
async fn gsd_decision_is_left_for_the_person_and_holds_up_later_tasks() {
    let text = "\n<objective>
        <task type='auto'><name>a</name></task>
        <task type='checkpoint:decision'><decision>Pick one</decision><options><name>Red</name></options></task>
        <task type='auto'><name>b</name></task>";
    check(
        Phases::InOrder,
        &[(text, "a", "b waits for Pick one (needs your decision)")],
    )
    .await;

    let plan = PlanFile::parse(text.into(), "PLAN.md", Phases::InOrder).expect("a plan");
    assert!(plan.items()[1].left_out.as_ref().is_some_and(|one| one.is_required));
}
