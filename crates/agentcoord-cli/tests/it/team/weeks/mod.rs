//! Uses one plan file for weeks, and edits it at any time: during a run, before `land` and after it.
//!
//! The oracle is what the person means. They want each open item built once, and nothing of theirs lost.

mod plan;

use std::collections::BTreeSet;
use std::fmt::Write;

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;
use serde_json::Value;

use self::plan::{Edit, Plan};
use super::fixture::{TEAM, project};
use crate::support::project::{Output, Project};

/// Reads only its prompt. It knows an item by its name, and takes `Tests` for new work if the round has changed.
const SPLITTER: &str = r#"if [ -z "$task" ]; then
    awk 'BEGIN { FS = "[|] " }
        /^- K[0-9]+, .*\(done/ { match($0, /I[0-9]+v[0-9]+|Tests/); finished[substr($0, RSTART, RLENGTH)] = substr($0, 3, index($0, ",") - 3) }
        /^> \+Round/ { delete finished["Tests"] }
        /^[0-9]+[|] - \[.\]/ { count++; name[count] = substr($2, 7); first[count] = last[count] = $1; open[count] = /\[ \]/ }
        /^[0-9]+[|]   -/ { last[count] = $1 }
        END {
            for (i = 1; i <= count; i++) {
                lines = "\"lines\": [[" first[i] ", " last[i] "]]}"
                if (name[i] in finished) done = done (done ? "," : "") "{\"id\": \"" finished[name[i]] "\", " lines
                else if (open[i]) tasks = tasks (tasks ? "," : "") "{\"id\": " i ", \"title\": \"" name[i] "\", " lines
            }
            print "{\"tasks\": [" tasks "], \"done\": [" done "]}"
        }' "$prompt"
    exit
fi
"#;

/// Each turn adds a line to the item's own file. The person's edit, if there's one to make, happens during the first.
const AGENT: &str = r#"item=$(printf %s "$AGENTCOORD_TASK" | grep -oE 'I[0-9]+v[0-9]+|Tests' | head -n 1)
[ ! -e $TOP/stop -o ! -s $TOP/ran ] || exit 77
[ "$(cat base)" = "$(git show main:base)" ] || touch $TOP/outdated
if mv $TOP/edit $TOP/edited 2> /dev/null; then (cd $TOP/repo; sh $TOP/edited); fi
echo $item >> $TOP/ran; echo $item $$ | tee -a $TOP/written >> work-${item%v*}"#;

/// With a remote, the person pushes main before each command, and deletes the target there too.
const PUSH: &str = r#"[ -z "$AGENTCOORD_LAND_REMOTE" ] || git push -q origin main"#;
const DELETE: &str = r#"git branch -qD team/plan; [ -z "$AGENTCOORD_LAND_REMOTE" ] || git push -q origin :team/plan"#;

const MERGES: [&str; 4] = [
    "git merge -q --no-edit team/plan",
    "change base before$$; git merge -q --no-edit team/plan",
    "git merge -q --squash team/plan; git commit -q --allow-empty -m 'Squash it'",
    "change base before$$; git cherry-pick --keep-redundant-commits $(git merge-base main team/plan)..team/plan",
];

/// Shows the plan on disk, in the index and in the last commit, without its ticks, and which branch is checked out.
const SHOW_WORDS: &str = r"git symbolic-ref HEAD; { cat $plan; git show :$plan; git show HEAD:$plan; true; } 2> /dev/null | sed 's/\[x\]/[ ]/'";

#[test]
fn each_open_item_is_built_once_and_no_edit_is_lost() {
    for seed in size::seeds(1, 4) {
        let mut person = Person::new(seed);
        for _ in 0..size::pick(5, 8) {
            person.run_team("");
            person.deal_with_target();
            person.edit_plan();
            if person.random.one_in(2) {
                person.sh("agentcoord store prune --older-than 0s");
            }
        }
        person.move_plan_and_land();
    }
}

struct Person {
    project: Project,
    random: Random,
    journal: String,
    is_split_by_agent: bool,
    is_tracked: bool,
    plan: Plan,
    /// The work that's on the run's branch, and has yet to reach main.
    unmerged: BTreeSet<String>,
    /// Whether the last run did some work and finished, and the plan is still as it was for that.
    is_undisturbed: bool,
}

impl Person {
    fn new(seed: u64) -> Self {
        let mut person = Self {
            project: project(&[], &format!("{SPLITTER}{AGENT}")),
            random: Random::new(seed),
            journal: format!("AGENTCOORD_TEST_SEED={seed}\n"),
            is_split_by_agent: !seed.is_multiple_of(4),
            is_tracked: seed % 3 != 2,
            plan: Plan::default(),
            unmerged: BTreeSet::new(),
            is_undisturbed: false,
        };

        person.sh("change base 0; touch ../written");
        if !person.is_tracked {
            person.sh("git rm -q PLAN.md; save untrack; echo PLAN.md > .git/info/exclude");
        }
        if seed % 5 == 1 {
            person.sh("add_origin");
            person.project = person.project.with_variable("AGENTCOORD_LAND_REMOTE", "origin");
        }
        person.plan.changes_title = !person.is_split_by_agent;
        person.plan.apply(Edit::Replace, &mut person.random);
        let script = person.prepare_edit(&person.plan.clone());
        person.sh(&script);
        person
    }

    fn run_team(&mut self, flag: &str) {
        let wanted = &self.plan.list_work(false) - &self.plan.built;
        self.plan.seen_ticked.extend(self.plan.list_work(true));
        let is_stopped = wanted.len() > 1 && self.random.one_in(4);
        let edited = self.arrange_edit_during_run(!wanted.is_empty());

        self.sh(PUSH);
        let before = self.sh("git status --short --branch; git rev-parse HEAD; cat PLAN.md; : > ../ran");
        let split = if self.is_split_by_agent { "--split agent" } else { "" };
        let agents = if is_stopped {
            "touch ../stop; team"
        } else {
            "rm -f ../stop; team -j 2"
        };
        let output = self.try_sh(&format!("{agents} --json {split} {flag}"));
        let is_all_ticked = self.plan.list_work(false).is_empty();
        let exits: &[i32] = match (is_stopped, &edited) {
            (true, _) => &[1],
            (false, Some(_)) => &[0, 6],
            (false, None) if is_all_ticked => &[0, 3],
            (false, None) => &[0],
        };
        self.expect(
            exits.contains(&output.exit),
            &format!("the exit code should be in {exits:?}"),
        );

        // An item that leaves the plan doesn't start, and neither do the later phases.
        let list_items = |plan: &Plan| &plan.list_work(false) | &plan.list_work(true);
        let has_lost_items = edited
            .as_ref()
            .is_some_and(|new| !list_items(new).is_superset(&list_items(&self.plan)));
        let ran = self.check_what_ran(&output, &wanted, is_stopped || has_lost_items);
        self.is_undisturbed = !ran.is_empty() && !is_stopped && edited.is_none();
        if let Some(edited) = edited.filter(|_| !self.project.path("edit").exists()) {
            self.plan = edited;
        } else {
            let after = self.sh("rm -f ../edit; git status --short --branch; git rev-parse HEAD; cat PLAN.md");
            self.expect(after == before, "the checkout should be untouched");
        }
        self.plan.built.extend(ran.clone());
        self.unmerged.extend(ran);
        self.check_git();
    }

    /// Sometimes leaves an edit for the first agent to carry out on the person's behalf, and returns its result.
    fn arrange_edit_during_run(&mut self, has_work: bool) -> Option<Plan> {
        if !has_work || !self.random.one_in(3) {
            return None;
        }
        let mut edited = self.plan.clone();
        edited.apply(Edit::choose(&mut self.random), &mut self.random);
        std::fs::write(self.project.path("edit"), self.prepare_edit(&edited)).unwrap();
        Some(edited)
    }

    fn check_what_ran(&mut self, output: &Output, wanted: &BTreeSet<String>, is_stopped: bool) -> BTreeSet<String> {
        let names = self.sh("cat ../ran");
        let ran: BTreeSet<String> = names.lines().map(|name| self.plan.work_of(name)).collect();
        self.expect(ran.len() == names.lines().count(), "no item should run twice");
        self.expect(
            is_stopped || ran.is_superset(wanted),
            &format!("{wanted:?} should have run"),
        );
        if output.exit == 3 {
            return ran;
        }

        let summary = output.data();
        let name_all = |titles: Vec<&Value>| -> BTreeSet<String> {
            let names = titles
                .iter()
                .map(|title| title.as_str().unwrap().rsplit(' ').next().unwrap());
            names.map(|name| self.plan.work_of(name)).collect()
        };
        let tasks = summary["tasks"].as_array().unwrap().iter();
        let landed = name_all(
            tasks
                .filter(|task| task["state"] == "landed")
                .map(|task| &task["title"])
                .collect(),
        );
        let announced = name_all(summary["done_again"].as_array().unwrap().iter().collect());

        // The literal split can't tell what an edit means, but it has to say what it repeats.
        let repeated = &ran - wanted;
        let is_excused = !self.is_split_by_agent && announced.is_superset(&repeated);
        self.expect(
            repeated.is_empty() || is_excused,
            &format!("{repeated:?} shouldn't have run"),
        );
        if !ran.is_empty() {
            let is_own = landed.is_superset(&ran) && landed.is_subset(&(&ran | &self.unmerged));
            self.expect(is_own, "the report should count the work of this run");
        }
        ran
    }

    /// Checks that the result has the base, the ticks, and everything that agents have written, exactly once.
    fn check_git(&mut self) {
        let result = if self.unmerged.is_empty() { "main" } else { "team/plan" };
        let found = self.sh(&format!(
            "test ! -e ../outdated; git grep -h '^[IT]' {result} -- 'work-*' | sort"
        ));
        let written = self.sh("sort ../written");
        self.expect(found == written, "each line should have landed once");

        if self.is_undisturbed {
            self.sh("git merge-base --is-ancestor main team/plan");
            if self.is_tracked && self.is_committed() {
                self.sh(r"git show team/plan:PLAN.md | grep -c '\[ \]' | grep -qx 0");
            }
        }
    }

    fn deal_with_target(&mut self) {
        match self.random.below(8) {
            _ if self.unmerged.is_empty() => {}
            0 if self.is_undisturbed => self.delete_target(),
            1 | 2 if self.is_undisturbed && self.is_committed() => self.merge_by_hand(),
            0..=3 => {}
            _ => {
                for _ in 0..self.random.below(3) {
                    self.edit_plan();
                }
                self.land("PLAN.md");
            }
        }

        if self.unmerged.is_empty() && self.random.one_in(2) {
            self.sh("for file in work-*; do echo edited >> $file; done; git add work-*; git commit -qm edit work-*");
        }
        if self.random.one_in(2) {
            self.sh("echo moved$$ > base; git commit -qm moved base");
        }
    }

    fn land(&mut self, file: &str) {
        self.sh(PUSH);
        let show_words = format!("plan={file}; {SHOW_WORDS}");
        let before = self.sh(&show_words);
        let was_committed = self.is_committed();
        let ticked = self.plan.list_work(true);

        let flag = ["", "--squash"][self.random.below(2)];
        let output = self.try_sh(&format!("agentcoord land team/plan {flag}"));
        self.expect(output.exit == 0, "the run should land");
        let after = self.sh(&show_words);
        self.expect(after == before, "only ticks should change");
        if was_committed {
            self.sh(r#"test -z "$(git status --porcelain)""#);
        }

        self.read_plan(file);
        self.expect(self.plan.list_work(true).is_superset(&ticked), "no tick should be lost");
        let finished = &(&self.unmerged & &self.plan.built) - &self.plan.revised;
        let open = &self.plan.list_work(false) & &finished;
        let is_excused = output.stderr.contains("so they stay open") || output.stderr.contains("PLAN.md is gone");
        self.expect(open.is_empty() || is_excused, &format!("{open:?} should be ticked"));

        self.unmerged.clear();
        self.is_undisturbed = false;
        self.check_git();
        self.sh(r#"test -z "$(git branch --list team/plan)""#);
    }

    fn merge_by_hand(&mut self) {
        // A branch with merges in it can't be replayed.
        let is_linear = self.sh("git rev-list --merges main..team/plan").is_empty();
        let merge = MERGES[self.random.below(MERGES.len() - usize::from(!is_linear))];
        self.sh(merge);
        if self.random.one_in(2) {
            self.sh("agentcoord tasks tick PLAN.md");
        }
        if self.random.one_in(2) {
            self.sh(DELETE);
        }
        self.read_plan("PLAN.md");
        self.unmerged.clear();
    }

    fn delete_target(&mut self) {
        self.sh(DELETE);
        self.sh("git grep -h '^[IT]' main -- 'work-*' > ../written || true");
        self.sh("team && exit 1 || test $? = 5");

        self.plan.built = self.plan.list_work(true);
        self.unmerged.clear();
        self.run_team("--fresh");
    }

    fn move_plan_and_land(&mut self) {
        self.run_team("");
        if self.is_tracked && !self.unmerged.is_empty() {
            self.sh("git diff --quiet HEAD || git commit -qam plan; git mv PLAN.md LATER.md; git commit -qm move");
            self.land("LATER.md");
        }
    }

    fn edit_plan(&mut self) {
        self.plan.apply(Edit::choose(&mut self.random), &mut self.random);
        let script = self.prepare_edit(&self.plan.clone());
        self.sh(&script);
        self.is_undisturbed = false;
    }

    /// Returns a script that saves the plan, and may stage or commit it.
    fn prepare_edit(&mut self, plan: &Plan) -> String {
        let then = match self.random.below(5) {
            _ if !self.is_tracked => "true",
            0 | 1 => "true",
            2 => "git add PLAN.md",
            _ => "git add PLAN.md; git commit -q --allow-empty -m plan",
        };
        format!("cat > PLAN.md << END\n{}END\n{then}", plan.text())
    }

    fn is_committed(&mut self) -> bool {
        self.sh("git status --porcelain").is_empty()
    }

    /// Takes in the ticks that a command has made, none of which may claim work that doesn't exist.
    fn read_plan(&mut self, file: &str) {
        self.plan.lines = self.sh(&format!("cat {file}")).lines().map(str::to_owned).collect();
        let ticked = self.plan.list_work(true);
        self.expect(
            ticked.is_subset(&self.plan.built),
            "only finished work should be ticked",
        );
        self.plan.seen_ticked.extend(ticked);
    }

    fn sh(&mut self, script: &str) -> String {
        let output = self.try_sh(script);
        self.expect(output.exit == 0, "the command should succeed");
        output.stdout.trim_end().to_owned()
    }

    fn try_sh(&mut self, script: &str) -> Output {
        let output = Output(self.project.start("repo", &format!("{TEAM}{script}")).finish());
        writeln!(self.journal, "$ {script}\n{}{}", output.stderr, output.stdout).unwrap();
        output
    }

    #[track_caller]
    fn expect(&self, is_true: bool, what: &str) {
        assert!(is_true, "{}\n{what}", self.journal);
    }
}
