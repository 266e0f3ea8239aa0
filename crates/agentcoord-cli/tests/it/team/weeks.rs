//! Uses one plan file for weeks, as a person would, and compares each run with a model of what should happen.

use std::collections::BTreeSet;
use std::fmt::Write;

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use super::fixture::{SPLITTER, TEAM, project};
use crate::land::fixture::Project;

/// An item is called `I3v1`, and rewording it raises its version. Each turn adds a line to the item's own file.
const AGENT: &str = r#"item=$(printf %s "$AGENTCOORD_TASK" | grep -o 'I[0-9]*v[0-9]*' | head -n 1)
[ "$(cat base)" = "$(git show main:base)" ] || touch $TOP/outdated
echo $item >> $TOP/ran; echo $item $$ | tee -a $TOP/written >> work-${item%v*}"#;

/// With a remote, the person pushes main before each run, and deletes the target there too.
const PUSH: &str = r#"[ -z "$AGENTCOORD_LAND_REMOTE" ] || git push -q origin main"#;
const DELETE: &str = r#"git branch -qD team/plan; [ -z "$AGENTCOORD_LAND_REMOTE" ] || git push -q origin :team/plan"#;

const MERGES: [&str; 4] = [
    "git merge -q --no-edit team/plan",
    "change base before$$; git merge -q --no-edit team/plan",
    "git merge -q --squash team/plan; git commit -q --allow-empty -m 'Squash it'",
    "change base before$$; git cherry-pick --keep-redundant-commits $(git merge-base main team/plan)..team/plan",
];

#[test]
fn each_run_does_what_is_new_and_nothing_else() {
    let seeds = match std::env::var("AGENTCOORD_TEST_SEED") {
        Ok(seed) => vec![seed.parse().unwrap()],
        Err(_) => Vec::from_iter(0..size::pick(3, 40)),
    };

    for seed in seeds {
        let mut person = Person::new(seed);
        for _ in 0..8 {
            person.run_team();
            person.deal_with_target();
            person.edit_plan();
            if person.random.one_in(2) {
                person.sh("agentcoord store prune --older-than 0s");
            }
        }
    }
}

struct Person {
    project: Project,
    random: Random,
    journal: String,
    flags: &'static str,
    is_tracked: bool,
    item_count: usize,

    /// The items that have been done, and needn't be done again.
    done: BTreeSet<String>,
    /// The items that the summary should count, and those that the record should have.
    own: BTreeSet<String>,
    recorded: BTreeSet<String>,
    /// Whether the last run has been merged.
    has_ended: bool,
}

impl Person {
    fn new(seed: u64) -> Self {
        let mut person = Self {
            project: project(&[], &format!("{SPLITTER}{AGENT}")),
            random: Random::new(seed),
            journal: format!("AGENTCOORD_TEST_SEED={seed}\n"),
            flags: ["", "--split agent"][seed as usize % 2],
            is_tracked: seed % 3 != 2,
            item_count: 0,
            done: BTreeSet::new(),
            own: BTreeSet::new(),
            recorded: BTreeSet::new(),
            has_ended: false,
        };

        person.sh("change base 0; touch ../written");
        if !person.is_tracked {
            person.sh("git rm -q PLAN.md; save untrack; echo PLAN.md > .git/info/exclude");
        }
        if seed % 5 == 1 {
            person.sh("add_origin");
            person.project = person.project.with_variable("AGENTCOORD_LAND_REMOTE", "origin");
        }
        let plan = [(); 3].map(|()| (person.invent_item(), false));
        person.write_plan(&plan);
        person
    }

    fn run_team(&mut self) {
        let plan = self.read_plan();
        let open = plan
            .iter()
            .filter(|(_, is_ticked)| !is_ticked)
            .map(|(item, _)| item.clone());
        let open: BTreeSet<String> = open.collect();
        let has = |item: &String| plan.iter().any(|(other, _)| other == item);

        // After the end, a plan that lacks an old item is a new plan.
        if self.has_ended && !self.recorded.iter().all(has) {
            self.done.clear();
        }
        let expected: BTreeSet<String> = open.difference(&self.done).cloned().collect();
        let is_idle = self.has_ended && expected.is_empty();
        if self.has_ended && !is_idle {
            self.own.clear();
            self.recorded.clear();
        }
        self.own.retain(has);
        self.own.extend(expected.clone());
        self.recorded.retain(has);
        self.recorded.extend(open);

        self.sh(PUSH);
        let before = self.sh("git status --short --branch; git rev-parse HEAD; cat PLAN.md; : > ../ran");
        let summary = self.sh(&format!("team -j 2 --json {}", self.flags));
        let ran = self.sh("sort ../ran");
        self.expect(ran.lines().eq(&expected), &format!("{expected:?} should have run"));

        let summary: serde_json::Value = serde_json::from_str(&summary).unwrap();
        let titles = summary["data"]["tasks"]
            .as_array()
            .unwrap()
            .iter()
            .map(|task| task["title"].as_str().unwrap());
        let counted: BTreeSet<String> = titles
            .map(|title| title.rsplit(' ').next().unwrap().to_owned())
            .collect();
        self.expect(counted == self.own, &format!("the summary should count {:?}", self.own));

        let after = self.sh("git status --short --branch; git rev-parse HEAD; cat PLAN.md");
        self.expect(after == before, "the checkout should be untouched");
        self.done.extend(expected);
        self.has_ended = is_idle;
        self.check_git();
    }

    /// Checks that the result has the base, the ticks, and everything that agents have written, exactly once.
    fn check_git(&mut self) {
        let result = if self.has_ended { "main" } else { "team/plan" };
        self.sh(&format!(
            "test ! -e ../outdated; git merge-base --is-ancestor main {result}"
        ));

        let found = self.sh(&format!("git grep -h '^I' {result} -- 'work-*' | sort"));
        let written = self.sh("sort ../written");
        self.expect(found == written, "each line should have landed once");
        if self.is_tracked {
            self.sh(&format!(r"git show {result}:PLAN.md | grep -c '\[ \]' | grep -qx 0"));
        }
    }

    fn deal_with_target(&mut self) {
        let has_open_work = self
            .read_plan()
            .iter()
            .any(|(item, is_ticked)| !is_ticked && self.own.contains(item));

        match self.random.below(6) {
            _ if self.has_ended => {}
            0 if has_open_work => {
                self.sh(DELETE);
                self.sh("git grep -h '^I' main -- 'work-*' > ../written || true");
                self.sh(&format!("team {} && exit 1 || test $? = 5", self.flags));

                let flags = self.flags;
                self.flags = if flags.is_empty() {
                    "--fresh"
                } else {
                    "--fresh --split agent"
                };
                self.forget_everything();
                self.run_team();
                self.flags = flags;
            }
            0..=2 => {}
            _ => {
                // A branch with merges in it can't be replayed.
                let is_linear = self.sh("git rev-list --merges main..team/plan").is_empty();
                let merge = MERGES[self.random.below(MERGES.len() - usize::from(!is_linear))];
                self.sh(merge);
                self.has_ended = true;
                self.note_ticks();

                if self.random.one_in(2) {
                    self.sh(DELETE);
                }
                if self.random.one_in(2) {
                    self.sh("for file in work-*; do echo edited >> $file; done; save edit");
                }
            }
        }

        if self.random.one_in(2) {
            self.sh("change base moved$$");
        }
    }

    fn edit_plan(&mut self) {
        if self.random.one_in(4) {
            self.sh("agentcoord tasks tick PLAN.md; git diff --quiet || save tick");
            self.note_ticks();
        }

        let mut plan = self.read_plan();
        let index = self.random.below(plan.len());
        match self.random.below(6) {
            0 => plan.insert(index, (self.invent_item(), false)),
            1 => plan[index] = (format!("{}1", plan[index].0), false),
            2 => plan[index].1 = false,
            3 => plan.extend([(self.invent_item(), true), (self.invent_item(), false)]),
            4 => {
                let repeated = self.own.first().cloned().unwrap_or_else(|| self.invent_item());
                let is_alone = self.recorded.len() == 1;
                plan = vec![(self.invent_item(), false), (self.invent_item(), false)];
                plan.extend((!is_alone).then_some((repeated, false)));
                self.forget_everything();
            }
            _ => {}
        }
        self.write_plan(&plan);
    }

    /// Once an item has been ticked in the person's copy, it runs again if it's ever open.
    fn note_ticks(&mut self) {
        for (item, _) in self.read_plan().into_iter().filter(|(_, is_ticked)| *is_ticked) {
            self.done.remove(&item);
        }
    }

    fn forget_everything(&mut self) {
        self.done.clear();
        self.own.clear();
        self.recorded.clear();
    }

    fn invent_item(&mut self) -> String {
        self.item_count += 1;
        format!("I{}v1", self.item_count)
    }

    /// Lists the items, and whether each is ticked.
    fn read_plan(&self) -> Vec<(String, bool)> {
        let text = std::fs::read_to_string(self.project.path("repo/PLAN.md")).unwrap();
        text.lines()
            .map(|line| (line[6..].to_owned(), line.starts_with("- [x]")))
            .collect()
    }

    fn write_plan(&mut self, plan: &[(String, bool)]) {
        let quote =
            |(item, is_ticked): &(String, bool)| format!("'- [{}] {item}' ", if *is_ticked { 'x' } else { ' ' });
        let lines: String = plan.iter().map(quote).collect();
        self.sh(&format!("put PLAN.md {lines}; git diff --quiet || save plan"));
    }

    fn sh(&mut self, script: &str) -> String {
        let output = self.project.start("repo", &format!("{TEAM}{script}")).finish();
        writeln!(self.journal, "$ {script}\n{}{}", output.stderr, output.stdout).unwrap();
        self.expect(output.exit == 0, "the command should succeed");
        output.stdout.trim_end().to_owned()
    }

    #[track_caller]
    fn expect(&self, is_true: bool, what: &str) {
        assert!(is_true, "{}\n{what}", self.journal);
    }
}
