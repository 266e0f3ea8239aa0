//! Tests the parser against the many ways in which people write plans.

use super::Document;
use crate::item::Item;
use crate::order::Phases;
use crate::warning::{SkipReason, Warning};

/// Each text with its open tasks, written as `title | description < parts`.
const SAMPLES: &[(&str, &[&str])] = &[
    // Checkboxes as GitHub renders them.
    ("- [ ] Fix the login", &["Fix the login"]),
    ("* [ ] Fix the login", &["Fix the login"]),
    ("+ [ ] Fix the login", &["Fix the login"]),
    (
        "1. [ ] Fix the login\n2. [x] Add a page\n3. [ ] Test it",
        &["Fix the login", "Test it"],
    ),
    ("1) [ ] Fix the login", &["Fix the login"]),
    ("- [x] Add a page\n- [X] Add a form", &[]),
    ("- [ ]\n- [ ] Test it", &["Test it"]),
    ("   - [ ] Indented", &["Indented"]),
    ("-   [ ] Far from its bullet", &["Far from its bullet"]),
    ("- [ ] Fix the login.", &["Fix the login."]),
    ("text before\n- [ ] Without an empty line", &["Without an empty line"]),
    ("- [ ] One\n\n- [ ] Two\n\n\n- [ ] Three", &["One", "Two", "Three"]),
    // Typos and other editors.
    ("-[ ] No blank", &["No blank"]),
    ("- [] Nothing between", &["Nothing between"]),
    ("- [  ] Two blanks", &["Two blanks"]),
    ("- [ ]No blank after", &["No blank after"]),
    ("[ ] No bullet\n[x] Done\n[ ] Another", &["No bullet", "Another"]),
    ("Today:\n[ ] Below a line", &["Below a line"]),
    ("• [ ] Round bullet", &["Round bullet"]),
    ("– [ ] Dash of a word processor", &["Dash of a word processor"]),
    ("☐ Box of a word processor\n☑ Done", &["Box of a word processor"]),
    ("- ☐ With a bullet\n- ☒ Done", &["With a bullet"]),
    ("- ⬜ Open\n- ✅ Done\n- ⬜️ Open in colour", &["Open", "Open in colour"]),
    ("- [✓] Done\n- [ ] Open", &["Open"]),
    // Titles.
    (
        "- [ ] Replace the cache, because the old one\n  loses its entries",
        &["Replace the cache, because the old one loses its entries"],
    ),
    (
        "- [ ] Add a reader\n  Use the real server.",
        &["Add a reader | Use the real server."],
    ),
    ("- [ ] Add a reader\nLazy line.", &["Add a reader | Lazy line."]),
    ("- [ ] Add a reader  \n  of dates", &["Add a reader | of dates"]),
    ("- [ ] Add a reader<br>of dates", &["Add a reader | of dates"]),
    (
        "- [ ] Add a reader\n\n  Use the real server.",
        &["Add a reader | Use the real server."],
    ),
    (
        "- [ ] Add a reader\n  - of dates\n  - of times",
        &["Add a reader | - of dates\n- of times"],
    ),
    (
        "- [ ] Add a reader\n  ```sh\n  cat a\n  ```",
        &["Add a reader | ```sh\ncat a\n```"],
    ),
    (
        "- [ ] Add a reader\n  > as in the old one",
        &["Add a reader | > as in the old one"],
    ),
    ("- [ ] **Fix** the *login*", &["Fix the login"]),
    ("- [ ] **Login**: fix it", &["Login: fix it"]),
    ("- [ ] Login:\n  - fix it", &["Login | - fix it"]),
    ("- [ ] Run `cargo test`", &["Run `cargo test`"]),
    ("- [ ] Move __init__.py", &["Move __init__.py"]),
    ("- [ ] Lint **/*.rs", &["Lint **/*.rs"]),
    ("- [ ] Rename old_name to new_name", &["Rename old_name to new_name"]),
    ("- [ ] Return Vec<T> & co", &["Return Vec<T> & co"]),
    (
        "- [ ] Fix [#12](https://example.org/12)",
        &["Fix #12 | Fix [#12](https://example.org/12)"],
    ),
    ("- [ ] Read <https://example.org>", &["Read https://example.org"]),
    (
        "- [ ] Read https://example.org/a_b_c",
        &["Read https://example.org/a_b_c"],
    ),
    (
        "- [ ] Fix the login <!-- id: 7 -->",
        &["Fix the login | Fix the login <!-- id: 7 -->"],
    ),
    (
        "- [ ] Gr\u{f6}\u{df}e \u{e4}ndern \u{1f680}",
        &["Gr\u{f6}\u{df}e \u{e4}ndern \u{1f680}"],
    ),
    ("- [ ] Use 5 < 6 and a * b * c", &["Use 5 < 6 and a * b * c"]),
    ("- [ ] a: b", &["a: b"]),
    // Annotations from planning tools.
    ("- [ ] Fix #auth @ann !high", &["Fix #auth @ann !high"]),
    (
        "- [ ] Pay rent \u{1f4c5} 2026-12-24 \u{1f53c}",
        &["Pay rent \u{1f4c5} 2026-12-24 \u{1f53c}"],
    ),
    (
        "- [ ] Call [[Ann]] [due:: 2026-12-24]",
        &["Call [[Ann]] [due:: 2026-12-24]"],
    ),
    (
        "- [/] Begun\n- [-] Cancelled\n- [>] Moved\n- [?] Unclear\n- [ ] Open",
        &["Open"],
    ),
    ("- [~] Half done\n- [ ] Open", &["Open"]),
    ("- [ ] ~~Dropped~~\n- [ ] ~~Not~~ dropped", &["Not dropped"]),
    (
        "- [ ] T7 ~~Dropped~~\n- [ ] **Task 8:** ~~Dropped~~\n- [ ] 2.1 ~~Dropped~~\n- [ ] T010 [P] [US1] ~~Dropped~~",
        &[],
    ),
    (
        "- [ ] T7 ~~Old~~ New\n- [ ] T8 Use ~~tabs~~\n- [ ] v2 ~~draft~~\n- [ ] T9",
        &["T7 Old New", "T8 Use tabs", "v2 draft", "T9"],
    ),
    (
        "- [ ] Phase 1 ~~due Friday~~\n- [ ] #42 ~~blocked~~\n- [ ] Task 3 ~~(due Friday)~~",
        &["Phase 1 due Friday", "#42 blocked", "Task 3 (due Friday)"],
    ),
    (
        concat!("- TO", "DO Fix the login\n- DONE Add a page"),
        &["Fix the login"],
    ),
    (concat!("- TO", "DO: fix the login"), &["fix the login"]),
    (concat!("- [ ] TO", "DO: fix it"), &[concat!("TO", "DO: fix it")]),
    (
        "- [ ] T001 [P] Create project structure",
        &["T001 [P] Create project structure"],
    ),
    (
        "- [ ] T012 [US1] Add User in src/user.py",
        &["T012 [US1] Add User in src/user.py"],
    ),
    (
        "- [ ] 1.2 Add a reader\n  - Use serde\n  - _Requirements: 1.1_",
        &["1.2 Add a reader | - Use serde\n- _Requirements: 1.1_"],
    ),
    ("- [ ] **Task 1:** Add a reader", &["Task 1: Add a reader"]),
    ("- [ ]* 3.1 Optional test", &["* 3.1 Optional test"]),
    // Nested tasks.
    (
        "- [ ] Login\n  - [ ] Form\n  - [ ] Test",
        &["Login < Form, Test", "Form", "Test"],
    ),
    ("- [ ] Login\n  - [x] Form\n  - [ ] Test", &["Login < Test", "Test"]),
    ("- [x] Login\n  - [ ] Test", &["Test"]),
    ("- Login\n  - [ ] Form", &["Form"]),
    (
        "- [ ] Login\n    - [ ] Form\n        - [ ] Field",
        &["Login < Form", "Form < Field", "Field"],
    ),
    ("- [ ] Login\n\t- [ ] Form", &["Login < Form", "Form"]),
    ("1. [ ] Login\n   1. [ ] Form", &["Login < Form", "Form"]),
    (
        "- [ ] Login\n  Details.\n  - [ ] Form\n\n  More.",
        &["Login | Details.\n\nMore. < Form", "Form"],
    ),
    // Things that aren't tasks.
    ("```\n- [ ] example\n```\n- [ ] Open", &["Open"]),
    ("~~~md\n- [ ] example\n~~~", &[]),
    ("# Plan\n\n    - [ ] example", &[]),
    ("<!-- - [ ] hidden -->\n- [ ] Open", &["Open"]),
    ("<!--\n- [ ] hidden\n-->\n- [ ] Open", &["Open"]),
    ("> - [ ] quoted\n\n- [ ] Open", &["Open"]),
    ("Write `- [ ] title` for a task.\n\n- [ ] Open", &["Open"]),
    ("- \\[ ] literal\n- [ ] Open", &["Open"]),
    ("- [x](https://example.org) link\n- [ ] Open", &["Open"]),
    ("- [1] a source\n- [ ] Open", &["Open"]),
    ("- plain\n- [ ] Open", &["Open"]),
    ("#\nText.\n\n-\n\nMore.\n- [ ] Open", &["Open"]),
    ("---\ntitle: Plan\n---\n- [ ] Open", &["Open"]),
    (
        "<details>\n<summary>More</summary>\n\n- [ ] Inside\n\n</details>",
        &["Inside"],
    ),
    ("| a | b |\n|---|---|\n| 1 | 2 |\n\n- [ ] Open", &["Open"]),
    // Plans without checkboxes.
    ("1. Add a reader\n2. Test it", &["Add a reader", "Test it"]),
    (
        "Here is the plan:\n\n1. Add a reader\n   - of dates\n2. Test it\n\nGoals:\n\n- fast",
        &["Add a reader | - of dates", "Test it"],
    ),
    (
        "1. Add a reader\n\n```sh\nmake\n```\n\n2. Test it",
        &["Add a reader", "Test it"],
    ),
    ("- Add a reader\n- Test it", &["Add a reader", "Test it"]),
    ("Backlog\n* Add a reader\n* Test it", &["Add a reader", "Test it"]),
    ("• Add a reader\n• Test it", &["Add a reader", "Test it"]),
    (
        "1. **Add a reader**: of dates\n2. **Test it**",
        &["Add a reader: of dates", "Test it"],
    ),
    (
        "## Phase 1: Reader\n1. Add it\n2. Test it\n## Phase 2: Writer\n1. Add it",
        &["Add it", "Test it", "Add it"],
    ),
    (
        "## Phase 1: Reader\n- Add it\n## Phase 2: Writer\n- Add it",
        &["Add it", "Add it"],
    ),
    (
        "## Steps\n### 1. Add a reader\nOf dates.\n### 2. Test it\n1. Run it",
        &["Add a reader | Of dates.", "Test it | 1. Run it"],
    ),
    (
        "## Step 1: Add a reader\n- in src\n## Step 2: Test it",
        &["Add a reader | - in src", "Test it"],
    ),
    (
        "## Task 1 - Add a reader\n## Task 2 - Test it",
        &["Add a reader", "Test it"],
    ),
    ("## 1. Overview\nText.\n## 2. Steps\n1. Add a reader", &["Add a reader"]),
    (
        "### Step 1: Read\n#### 1. Details\n### Step 2: Write",
        &["Read | #### 1. Details", "Write"],
    ),
    ("### 2.1 Add a reader\n### 2.2 Test it", &["Add a reader", "Test it"]),
    (
        "# My plan\n## Goals\n- fast\n## Implementation plan\n- Add a reader\n## Risks\n- slow",
        &["Add a reader"],
    ),
    ("## Risks\n1. slow\n## Next steps\n1. Add a reader", &["Add a reader"]),
    ("## Changes\n1. Add a reader\n## Test plan\n- Run it", &["Add a reader"]),
    ("## Changes\n- Add a reader\n## Test plan\n1. Run it", &["Add a reader"]),
    (
        "## Steps\n- Add a reader\n## 3. Testing Plan\n1. Run it",
        &["Add a reader"],
    ),
    (
        "## Steps\n- Add a reader\n## Test plan\n- Run it",
        &["Add a reader", "Run it"],
    ),
    (
        "## Changes\n- Add a reader\n## Rollback plan\n1. Revert it",
        &["Add a reader"],
    ),
    (
        "## Steps to reproduce\n1. Run it\n## Changes\n- Add a reader",
        &["Add a reader"],
    ),
    ("## Goals\n- Coverage\n## Test plan\n1. Add tests", &["Add tests"]),
    ("## Summary\nText.\n## Test plan\n- Run it", &["Run it"]),
    (
        "### Story 1.1: Read\n### Story 1.2: Write\n## Next steps",
        &["Read", "Write"],
    ),
    (
        "## Story 1: a\n### Task 1: b\n## Story 2: c\n### Task 2: d",
        &["b", "d"],
    ),
    ("# Plan\n\nOnly prose.", &[]),
    ("", &[]),
];

fn parse_document(text: &str) -> Document {
    super::parse_document(text, Phases::Ignored).expect("a document")
}

fn open_tasks(text: &str) -> Vec<String> {
    let items = parse_document(text).items;
    let open_items = items.iter().filter(|item| item.is_open());
    open_items.map(|item| summarize_item(item, &items)).collect()
}

fn summarize_item(item: &Item, items: &[Item]) -> String {
    let mut summary = item.title.clone();
    if let Some(description) = &item.description {
        summary = format!("{summary} | {description}");
    }

    let dependencies: Vec<&str> = item
        .parts
        .iter()
        .map(|&index| &items[index])
        .filter(|dependency| dependency.is_open())
        .map(|dependency| dependency.title.as_str())
        .collect();
    if !dependencies.is_empty() {
        summary = format!("{summary} < {}", dependencies.join(", "));
    }
    summary
}

#[test]
fn each_plan_yields_the_tasks_that_its_author_meant() {
    let mut failures = Vec::new();
    for (text, expected) in SAMPLES {
        let tasks = open_tasks(text);
        if tasks != *expected {
            failures.push(format!("{text}\n  expected {expected:?}\n  but got  {tasks:?}\n"));
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_long_paragraph_gets_a_short_title_and_loses_nothing() {
    let rest =
        "It is read at each start, and that takes a second, so nobody waits for it any more than once in a while";
    let cases = [
        (format!("Load the index later. {rest}."), "Load the index later"),
        (format!("**Load the index later:** {rest}."), "Load the index later"),
        (
            format!("Load e.g. the index of a.rs later! {rest}."),
            "Load e.g. the index of a.rs later!",
        ),
        (
            rest.repeat(20),
            "It is read at each start, and that takes a second, so nobody waits for it any more than once in a whileIt is read at…",
        ),
    ];

    for (paragraph, title) in cases {
        let item = parse_document(&format!("- [ ] {paragraph}")).items.remove(0);
        assert_eq!(item.title, title);
        assert_eq!(item.description, Some(paragraph));
    }
}

#[test]
fn headings_and_items_around_a_task_are_its_context() {
    let items = parse_document("# Shop\n## Login\n- [ ] Reset\n  - notes\n    - [ ] Test\n# Blog\n- [ ] Test").items;
    let contexts: Vec<&str> = items[..3].iter().map(|item| item.context.as_str()).collect();
    assert_eq!(contexts, ["Shop > Login", "Shop > Login > Reset > notes", "Blog"]);
}

#[test]
fn skipped_items_are_reported_with_their_lines() {
    let text = "- [?] Old\n- [ ] Open\n\n1. Build\n\n```\n- [ ] example\n```\n> - [ ] quoted\n\n\
                ## Task 1: Ship\n1. Tag\n## Next steps\n- Rest";
    let skipped = |reason, items: &[&str]| Warning::Skipped {
        reason,
        items: items.iter().map(ToString::to_string).collect(),
    };

    let expected = [
        skipped(SkipReason::UnknownMark, &["line 1: [?] Old"]),
        skipped(
            SkipReason::NotInList,
            &["line 7: - [ ] example", "line 9: > - [ ] quoted"],
        ),
        skipped(
            SkipReason::PossibleWork,
            &["line 11: Task 1: Ship", "line 13: Next steps", "line 4: Build"],
        ),
    ];
    assert_eq!(parse_document(text).warnings, expected);
}
