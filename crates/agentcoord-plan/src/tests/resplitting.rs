//! What an agent's answer means for the tasks of an earlier version of the plan.

use serde_json::{Value, json};

use crate::{EarlierRun, EarlierTask, Part, Phases, PlanFile, Ruling, Standing};

/// Its first two items are done, the third is cancelled, and the fourth is unfinished.
const BEFORE: &str = "# Shop|- [ ] Cart|- [ ] Tests|- [ ] Login|- [ ] Search";
const STANDINGS: [Standing; 4] = [
    Standing::Done,
    Standing::Done,
    Standing::Cancelled,
    Standing::Unfinished,
];

#[test]
fn answer_is_held_against_the_earlier_tasks() {
    let task = |title: &str, lines: Value| json!({"id": title, "title": title, "lines": lines});
    let done = |id: &str, lines: Value| json!({"id": id, "lines": lines});
    let skip = |lines: Value| json!([{"lines": lines, "kind": "deferred", "why": "later"}]);
    let renamed = BEFORE.replace("Shop", "Store");

    for (plan, answer, expected) in [
        // An answer in the released format mentions no earlier task.
        (
            format!("{BEFORE}|- [ ] Help"),
            json!({"tasks": [task("Help", json!([[6]]))]}),
            "Cart, Tests, Login, Search, T1: Help",
        ),
        // Listing an unfinished or cancelled task again changes nothing.
        (
            BEFORE.to_owned(),
            json!({"tasks": [task("Sign in", json!([[4]])), task("Find", json!([[5]]))]}),
            "Cart, Tests, Login, Search",
        ),
        (
            renamed.clone(),
            json!({
                "tasks": [task("Find", json!([[5]]))],
                "done": [done("K1", json!([[2]])), done("K2", json!([[3]])), done("K3", json!([[4]]))],
            }),
            "Cart (same), Tests (same), Login (same), Search (same)",
        ),
        // Without a title, an earlier task's entry may only cite that task's own lines.
        (
            BEFORE.to_owned(),
            json!({"tasks": [{"id": "K4", "lines": [[5]]}]}),
            "Cart, Tests, Login, Search",
        ),
        (
            format!("{BEFORE}|## Help|Write a page."),
            json!({"tasks": [{"id": "K4", "lines": [[6, 7]]}]}),
            "task K4 has no title",
        ),
        // A task may wait for the very work that it does again.
        (
            format!("{BEFORE}|- [ ] Help"),
            json!({"tasks": [{"id": 1, "title": "Help", "lines": [[3], [6]], "after": ["K1", "K2"]}]}),
            "Cart, T1: Help (again), Login, Search",
        ),
        // One new checkbox is enough to keep a claim from counting.
        (
            BEFORE.replace("Cart", "Cart|- [ ] Coupons"),
            json!({"tasks": [], "done": [done("K1", json!([[2, 3]]))]}),
            "T1: Coupons (again), Tests, Login, Search",
        ),
        // Only unfinished work can be put off, and an empty checkbox isn't work.
        (
            format!("{BEFORE}|- [ ] "),
            json!({"tasks": [], "skipped": [skip(json!([[2, 5]]))[0], skip(json!([[6]]))[0]]}),
            "Cart, Tests, Login, Search (left out)",
        ),
        (
            renamed.clone(),
            json!({"tasks": [], "skipped": skip(json!([[2, 3]]))}),
            "the unchecked checkboxes on these lines aren't listed: 4, 5",
        ),
    ] {
        assert_eq!(read(&plan, &answer), expected, "{answer}");
    }
}

fn read(plan: &str, answer: &Value) -> String {
    let parse =
        |text: &str| PlanFile::parse(text.replace('|', "\n").into(), "PLAN.md", Phases::InOrder).expect("a plan");
    let before = parse(BEFORE);
    let tasks = before.items().iter().zip(STANDINGS);
    let earlier = EarlierRun {
        version: Some(&before),
        tasks: Vec::from_iter(tasks.map(|(part, standing)| EarlierTask {
            part,
            standing,
            summary: None,
        })),
        left_out: &[],
    };

    let split = match parse(plan).read_split(&earlier, &answer.to_string()) {
        Ok(split) => split,
        Err(mistakes) => return mistakes.join("; "),
    };
    let describe = |part: &Part| match split.rulings.get(&part.key) {
        _ if part.left_out.is_some() => format!("{} (left out)", part.title),
        Some(Ruling::Same(_)) => format!("{} (same)", part.title),
        Some(Ruling::Again(_)) => format!("{} (again)", part.title),
        None => part.title.clone(),
    };
    Vec::from_iter(split.parts.iter().map(describe)).join(", ")
}
