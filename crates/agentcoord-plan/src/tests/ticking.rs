//! Tests which items get ticked, and that nothing else in the file changes.

use std::fs;

use agentcoord::core::task::SettleTask;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use super::workspace::Workspace;
use crate::obstacle::Obstacle;
use crate::tick::{TickError, Ticks, find_plan_origins};

/// How an item can start, before and after it's ticked.
const MARKS: &[(&str, &str)] = &[
    ("- [ ] ", "- [x] "),
    ("* []  ", "* [x]  "),
    ("-\u{a0}[\u{a0}] ", "-\u{a0}[x] "),
    ("[ ] ", "[x] "),
    ("• ☐ ", "• ☑ "),
    ("- ⬜\u{fe0f} ", "- ✅\u{fe0f} "),
    ("\u{1b}[32m- \u{200b}[ ] ", "\u{1b}[32m- \u{200b}[x] "),
    (concat!("- TO", "DO: "), "- DONE: "),
];
const TITLES: &[&str] = &["Test", "Test it", "Fix 🐛 [ ] boxes", "Add API A", "Add API B", "Größe"];
const LINE_ENDINGS: &[&str] = &["\n", "\r\n", "\r", "\u{2028}"];
const ENCODINGS: &[fn(&str) -> Vec<u8>] = &[
    |text| text.into(),
    |text| format!("\u{feff}{text}").into(),
    |text| {
        format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect()
    },
    |text| {
        format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(u16::to_be_bytes)
            .collect()
    },
];

async fn find_ticks(workspace: &Workspace, content: impl AsRef<[u8]>) -> Result<Ticks, TickError> {
    fs::write(workspace.root().join("plan"), content).expect("a file");
    Ticks::find(&workspace.store().await, workspace.root(), "plan", "plan", None).await
}

fn read_plan(workspace: &Workspace) -> Vec<u8> {
    fs::read(workspace.root().join("plan")).expect("a file")
}

/// Imports a plan, and completes the tasks at these positions in the order of creation.
async fn import_and_complete(plan: &str, completed: &[usize]) -> Workspace {
    let workspace = Workspace::new().await;
    workspace.import(plan).await;

    let tasks = workspace.tasks().await;
    for &position in completed {
        let key = tasks[position].key.clone();
        workspace.run(SettleTask { key, note: None }).await;
    }
    workspace
}

#[derive(Clone)]
struct PlannedItem {
    mark: (&'static str, &'static str),
    title: &'static str,
    is_completed: bool,
}

impl PlannedItem {
    fn random(random: &mut Random) -> Self {
        Self {
            mark: MARKS[random.below(MARKS.len())],
            title: TITLES[random.below(TITLES.len())],
            is_completed: random.one_in(2),
        }
    }
}

/// The first item is on line 7.
fn write_plan(items: &[PlannedItem], ticked_lines: &[usize]) -> String {
    let lines = items.iter().zip(7..).map(|(item, line)| {
        let (open, ticked) = item.mark;
        let mark = if ticked_lines.contains(&line) { ticked } else { open };
        format!("{mark}{}", item.title)
    });
    format!("# Plan\n\n```\n- [ ] Test\n```\n\n{}", Vec::from_iter(lines).join("\n"))
}

/// Makes one change, or none. Returns whether the plan is still the same.
fn edit_plan(items: &mut Vec<PlannedItem>, random: &mut Random) -> bool {
    let a = random.below(items.len());
    let b = random.below(items.len());
    let new_item = PlannedItem {
        is_completed: false,
        ..PlannedItem::random(random)
    };

    match random.below(6) {
        0 if items[a].title != items[b].title => items.swap(a, b),
        1 => drop(items.remove(a)),
        2 => items.insert(a, new_item),
        3 => {
            items[a] = PlannedItem {
                title: "Add API C",
                ..new_item
            }
        }
        _ => return true,
    }
    false
}

#[tokio::test]
async fn only_the_marks_of_completed_items_change_however_the_plan_was_edited_and_saved() {
    for seed in size::seeds(10, 60) {
        let mut random = Random::new(seed);
        let mut items: Vec<_> = (0..2 + random.below(6))
            .map(|_| PlannedItem::random(&mut random))
            .collect();
        let completed: Vec<_> = (0..items.len()).filter(|&index| items[index].is_completed).collect();
        let imported = items.clone();
        let workspace = import_and_complete(&write_plan(&items, &[]), &completed).await;

        let is_unedited = edit_plan(&mut items, &mut random);
        let line_ending = LINE_ENDINGS[random.below(LINE_ENDINGS.len())];
        let encode = ENCODINGS[random.below(ENCODINGS.len())];
        let save = |lines: &[usize]| encode(&write_plan(&items, lines).replace('\n', line_ending));

        let ticks = find_ticks(&workspace, save(&[])).await.expect("ticks");
        ticks.write().expect("a write");
        let lines: Vec<_> = ticks.ticked.iter().filter_map(|task| task.line).collect();
        assert_eq!(read_plan(&workspace), save(&lines), "seed {seed}");
        assert_eq!(lines.len() + ticks.skipped.len(), completed.len(), "seed {seed}");

        for (item, line) in items.iter().zip(7..) {
            let has_twin = |plan: &[PlannedItem]| plan.iter().filter(|other| other.title == item.title).count() > 1;
            if is_unedited || !item.is_completed || !(has_twin(&items) || has_twin(&imported)) {
                assert_eq!(lines.contains(&line), item.is_completed, "seed {seed}, line {line}");
            }
        }

        let again = find_ticks(&workspace, save(&lines)).await.expect("ticks");
        assert_eq!(again.ticked, [], "seed {seed}");

        let before = workspace.preview(save(&[])).await.expect("a preview");
        let after = workspace.preview(save(&lines)).await.expect("a preview");
        assert_eq!(after, if is_unedited { "" } else { &before }, "seed {seed}");
    }
}

#[tokio::test]
async fn edited_item_is_only_ticked_if_it_is_clearly_the_same() {
    let plan = "# A\n- [ ] Test\n- [ ] Read\n# B\n- [ ] Test\n";
    let workspace = import_and_complete(plan, &[0]).await;

    let cases: [(&str, &[usize], &[Obstacle]); 8] = [
        ("# B\n- [ ] Test\n# A\n- [ ] Read\n- [ ] Test\n", &[5], &[]),
        ("# A\n- [ ] Test\n  A note.\n- [ ] Read\n# B\n- [ ] Test\n", &[2], &[]),
        ("# A\n- [/] Test\n- [ ] Read\n", &[2], &[]),
        ("# A\n- [ ] Read\n# Done\n- [x] Test\n", &[], &[]),
        ("# A\n- [ ] Read\n# B\n- [ ] Test\n", &[], &[Obstacle::NotFound]),
        (
            "# A\n- [ ] Rest\n- [ ] Read\n# B\n- [ ] Test\n",
            &[],
            &[Obstacle::NotFound],
        ),
        ("# A\n- [x] Test\n- [ ] Test\n- [ ] Read\n", &[], &[Obstacle::Ambiguous]),
        ("# A\n- [-] Test\n- [ ] Read\n", &[], &[Obstacle::NotOpen]),
    ];
    for (edited, lines, obstacles) in cases {
        let ticks = find_ticks(&workspace, edited).await.expect("ticks");

        assert_eq!(
            ticks.ticked.iter().filter_map(|task| task.line).collect::<Vec<_>>(),
            lines,
            "{edited}"
        );
        assert_eq!(
            ticks.skipped.iter().map(|skipped| skipped.1).collect::<Vec<_>>(),
            obstacles,
            "{edited}"
        );
    }
}

#[tokio::test]
async fn new_plan_in_the_same_file_does_not_inherit_completed_tasks() {
    let workspace = import_and_complete("- [ ] Test\n- [ ] Read\n- [ ] Write\n", &[0, 1, 2]).await;
    let count_ticks = async |plan: &str| find_ticks(&workspace, plan).await.expect("ticks").ticked.len();

    assert_eq!(count_ticks("- [ ] Test\n").await, 1);
    assert_eq!(
        count_ticks("- [ ] Test\n- [ ] Export\n# Done\n- [x] Read\n- [x] Write\n").await,
        1
    );

    let new_plan = "- [ ] Export\n- [ ] Paginate\n- [ ] Test\n";
    let ticks = find_ticks(&workspace, new_plan).await.expect("ticks");
    assert_eq!(ticks.ticked, []);
    assert_eq!(ticks.skipped[0].1, Obstacle::PlanReplaced);

    workspace.import(new_plan).await;
    let key = workspace.task("Export").await.key;
    workspace.run(SettleTask { key, note: None }).await;

    let ticks = find_ticks(&workspace, new_plan).await.expect("ticks");
    assert_eq!(ticks.ticked.iter().map(|task| task.line).collect::<Vec<_>>(), [Some(1)]);
}

#[tokio::test]
async fn plan_is_new_once_half_of_it_is_replaced_unless_that_is_one_item() {
    let cases: [(&[&str], &[&str], usize); 5] = [
        (
            &["Test", "Lint", "Read", "Write"],
            &["Export", "Paginate", "Test", "Lint"],
            0,
        ),
        (&["Test", "Lint", "Read", "Write"], &["Export", "Test", "Lint"], 2),
        (&["Test", "Lint", "Read"], &["Export", "Paginate", "Test", "Lint"], 2),
        (&["Test", "Read"], &["Export", "Test"], 1),
        (&["Test", "Read"], &["Export", "Paginate", "Test"], 0),
    ];
    let write_plan = |titles: &[&str]| format!("- [ ] {}\n", titles.join("\n- [ ] "));

    for (old, new, ticked) in cases {
        let all: Vec<usize> = (0..old.len()).collect();
        let workspace = import_and_complete(&write_plan(old), &all).await;

        let ticks = find_ticks(&workspace, &write_plan(new)).await.expect("ticks");

        assert_eq!(ticks.ticked.len(), ticked, "{old:?} became {new:?}");
    }
}

#[tokio::test]
async fn nested_items_are_ticked_and_nothing_is_unticked() {
    let workspace = import_and_complete("1. [ ] Login\n   - [ ] Form\n   - [ ] Tests\n", &[0]).await;

    let ticks = find_ticks(&workspace, "1. [ ] Login\n   - [ ] Form\n   - [X] Tests\n").await;
    ticks.expect("ticks").write().expect("a write");
    assert_eq!(read_plan(&workspace), b"1. [ ] Login\n   - [x] Form\n   - [X] Tests\n");
}

#[tokio::test]
async fn a_checklist_below_task_headings_can_be_ticked() {
    let workspace = Workspace::new().await;
    let plan = "## Task 1: a\n## Task 2: b\n## Checks\n- [ ] c\n";
    workspace.import(plan).await;
    for title in ["a", "b", "c"] {
        workspace.complete(title).await;
    }

    assert_eq!(find_ticks(&workspace, plan).await.expect("ticks").ticked.len(), 1);
}

#[tokio::test]
async fn other_formats_and_unknown_plans_are_refused() {
    let workspace = Workspace::new().await;

    for content in [
        "1. Read\n2. Write\n",
        r#"{"tasks": [{"id": 1, "title": "Read", "status": "pending"}]}"#,
        r#"{"title": "Read"}"#,
    ] {
        let result = find_ticks(&workspace, content).await;
        assert!(matches!(result, Err(TickError::UnsupportedFormat { .. })), "{result:?}");
    }

    let result = find_ticks(&workspace, "- [ ] Read\n").await;
    assert!(matches!(result, Err(TickError::NotImported { .. })), "{result:?}");
}

#[tokio::test]
async fn edit_made_in_the_meantime_is_not_overwritten() {
    let workspace = import_and_complete("- [ ] Read\n", &[0]).await;
    let ticks = find_ticks(&workspace, "- [ ] Read\n").await.expect("ticks");
    fs::write(workspace.root().join("plan"), "- [ ] New\n").expect("a file");

    assert!(matches!(ticks.write(), Err(TickError::Changed { .. })));
    assert_eq!(read_plan(&workspace), b"- [ ] New\n");
}

#[tokio::test]
async fn plan_is_found_from_its_completed_tasks() {
    let plan = "# Step: one\n- [ ] Read\n- [ ] Write\n- [ ] Ship\n";
    let workspace = import_and_complete(plan, &[0, 1]).await;
    let find = async || {
        let origins = find_plan_origins(&workspace.store().await, workspace.root()).await;
        let origins = origins.expect("origins").into_iter();
        Vec::from_iter(origins.map(|origin| (origin.path, origin.is_in_worktree, origin.completed)))
    };

    assert_eq!(find().await, [("plan".to_owned(), false, 2)]);
    fs::write(workspace.root().join("plan"), plan).expect("a file");
    assert_eq!(find().await, [("plan".to_owned(), true, 2)]);
}
