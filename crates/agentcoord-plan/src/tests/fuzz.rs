//! Seeded random and extreme plans. None may cause a panic, or make an import do more than linear work.

use std::collections::BTreeSet;

use agentcoord::core::task::TaskStatus;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use super::spellings::SAMPLES;
use super::workspace::Workspace;
use super::{Notes, read};
use crate::import::Import;
use crate::order::Phases;

const FRAGMENTS: &[&str] = &[
    "\n",
    "\n\n",
    "  ",
    "\t",
    "- ",
    "- [ ] ",
    "[x] ",
    "[-] ",
    "1. ",
    "## ",
    "> ",
    "```",
    "---\n",
    "**",
    "~~",
    "_",
    "|",
    "(",
    ")",
    "[",
    "]",
    "{",
    "}",
    "\"",
    ",",
    ": ",
    ".",
    "-",
    "#",
    "\\",
    "<!--",
    "é",
    "İ",
    "✅",
    "→",
    "\u{feff}",
    "T1 ",
    "T2 ",
    "[P] ",
    "[US1] ",
    "Phase 1",
    "Phase 2",
    "Step II",
    "Wave 1: ",
    "99999999999",
    "depends on ",
    "blocked by ",
    "before ",
    "Status: ",
    "deferred",
    "todos:\n",
    "\"id\": 1, ",
    "\"parent\": 1, ",
];

fn mutate(random: &mut Random) -> String {
    let mut text = SAMPLES[random.below(SAMPLES.len())].to_owned();

    for _ in 0..=random.below(12) {
        let boundaries: Vec<_> = text
            .char_indices()
            .map(|(offset, _)| offset)
            .chain([text.len()])
            .collect();
        let start = random.below(boundaries.len());
        let end = (start + random.below(3)).min(boundaries.len() - 1);

        let inserted: String = (0..random.below(5))
            .map(|_| FRAGMENTS[random.below(FRAGMENTS.len())])
            .collect();
        text.replace_range(boundaries[start]..boundaries[end], &inserted);
    }
    text
}

#[tokio::test]
async fn a_damaged_plan_is_read_or_refused() {
    let workspace = Workspace::new().await;
    let seeds = size::seeds(150, 1_000);
    let mut accepted = 0;

    for seed in seeds.clone() {
        let text = mutate(&mut Random::new(seed));
        accepted += usize::from(workspace.preview(&text).await.is_ok());
    }
    assert!(
        accepted >= seeds.count() / 4,
        "too few plans got past the parsers: {accepted}"
    );
}

/// Plans that repeat something `n` times.
fn extreme_plans(n: usize) -> Vec<String> {
    let repeat = |part: &dyn Fn(usize) -> String| (1..=n).map(part).collect::<String>();
    let json = |entry: &dyn Fn(usize) -> String| format!("[{}{{\"id\": 0, \"title\": \"z\"}}]", repeat(entry));
    let tasks = repeat(&|i| format!("- [ ] T{i} a\n"));
    let ids = repeat(&|i| format!("T{i}, "));

    vec![
        format!("## Phase 1\n{tasks}## Phase 2\n{tasks}"),
        format!(
            "## Setup\n- [ ] T0 [P] a\n{tasks}## Rest\n{}",
            tasks.replace(" a", " [P] a")
        ),
        repeat(&|i| format!("## Step {i}\n- [ ] a (after step {})\n", i - 1)),
        format!("{tasks}\n## Order\n{ids} depend on {ids}"),
        format!(
            "{tasks}- [ ] b (depends on {ids})\n{}",
            repeat(&|_| "  - [ ] c\n".to_owned())
        ),
        format!("{}[ ] a", "- ".repeat(n)),
        format!("- [ ] {}", "a.\nafter (".repeat(n)),
        format!("---\ntodos:\n{}a\n---\n", "- ".repeat(n)),
        format!("[{{\"id\": 1, \"title\": \"a\", \"x\": {}}},]", "[".repeat(n * 50)),
        json(&|_| r#"{"id": 1, "title": "a"},"#.to_owned()),
        json(&|i| format!(r#"{{"id": {i}, "title": "a", "parent": {}}},"#, i - 1)),
        json(&|i| format!(r#"{{"id": {i}, "title": "a", "parent": {i}, "wave": {}}},"#, i % 2)),
    ]
}

#[test]
fn what_is_read_from_a_plan_grows_in_proportion_to_it() {
    let measure = |text: &String| match read(text, Phases::InOrder, &Notes::default()) {
        Ok(Import::Plan(plan)) => format!("{plan:?}").len(),
        _ => 0,
    };

    let n = size::pick(200, 2_000);
    for (small, large) in extreme_plans(n).iter().zip(&extreme_plans(3 * n)) {
        assert!(measure(large) <= 4 * measure(small), "{small:.200}");
    }
}

/// An item of a generated plan.
struct Step {
    phase: usize,
    is_done: bool,
    dependency: Option<usize>,
}

fn write_plan(steps: &[Step]) -> String {
    let mut text = String::new();

    for phase in 0..4 {
        text += &format!("## Phase {phase}\n");
        for (index, step) in steps.iter().enumerate().filter(|(_, step)| step.phase == phase) {
            text += &format!("- [{}] T{index}\n", if step.is_done { 'x' } else { ' ' });
            text.extend(step.dependency.map(|other| format!("  Depends on T{other}\n")));
        }
    }
    text
}

#[tokio::test]
async fn no_import_makes_a_task_claimable_ahead_of_what_it_waits_for() {
    for seed in size::seeds(6, 40) {
        let mut random = Random::new(seed);
        let workspace = Workspace::new().await;
        let mut steps: Vec<Step> = Vec::new();

        for _ in 0..6 {
            for step in &mut steps {
                step.is_done |= random.one_in(3);
            }
            for _ in 0..3 {
                let phase = random.below(4);
                let dependency = (!steps.is_empty()).then(|| random.below(steps.len()));
                let dependency = dependency.filter(|&other| steps[other].phase <= phase);
                steps.push(Step {
                    phase,
                    is_done: false,
                    dependency,
                });
            }

            let before = BTreeSet::from_iter(workspace.claimable().await);
            let earlier_changes = workspace.history().await.len();
            let plan = write_plan(&steps);
            workspace.import(&plan).await;

            assert!(!workspace.claimable().await.is_empty(), "seed {seed}:\n{plan}");

            // Looking at every step also covers an import that's interrupted after any of them.
            let changes = workspace
                .history()
                .await
                .into_iter()
                .skip(earlier_changes)
                .filter_map(|(_, task)| task);
            let released = changes.filter(|task| task.status == TaskStatus::Pending && !before.contains(&task.title));
            for title in released.map(|task| task.title) {
                let step = &steps[title[1..].parse::<usize>().expect("a number")];
                let is_early = steps.iter().any(|other| !other.is_done && other.phase < step.phase)
                    || step.dependency.is_some_and(|other| !steps[other].is_done);
                assert!(step.is_done || !is_early, "seed {seed}, {title}:\n{plan}");
            }
        }
    }
}
