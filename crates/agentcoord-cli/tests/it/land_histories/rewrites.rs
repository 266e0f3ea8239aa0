//! Random histories in which a person amends, resets and force-pushes main, and an agent edits main's checkout, while
//! others land. Each commit has a file of its own, so main's files show what has landed.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use super::open_project;
use crate::support::project::{Output, Project, expect_exit};

const AGENTS: [&str; 2] = ["ann", "bob"];
const STEPS: usize = 12;

#[test]
fn only_what_an_agent_means_to_change_lands_on_a_main_that_gets_rewritten() {
    let mut failed = Vec::new();
    for seed in size::seeds(1, 15) {
        let mut story = Story::new(seed);
        if catch_unwind(AssertUnwindSafe(|| story.run())).is_err() {
            failed.push(format!("AGENTCOORD_TEST_SEED={seed}\n{}", story.journal.join("\n")));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

struct Story {
    project: Project,
    random: Random,
    has_remote: bool,
    /// The files that main should have.
    files: BTreeSet<String>,
    /// The files that each agent has yet to land.
    pending: [Vec<String>; 2],
    /// The commits that have been taken off main.
    removed: Vec<String>,
    journal: Vec<String>,
}

impl Story {
    fn new(seed: u64) -> Self {
        let has_remote = seed % 3 == 1;
        let mut project =
            open_project("seq 99 > shared; save shared; git tag start; add_origin; branch ann; branch bob");
        if has_remote {
            project = project.with_variable("AGENTCOORD_LAND_REMOTE", "origin");
        }

        Self {
            files: list_files(&project),
            project,
            random: Random::new(seed),
            has_remote,
            pending: Default::default(),
            removed: Vec::new(),
            journal: Vec::new(),
        }
    }

    fn run(&mut self) {
        for _ in 0..STEPS {
            let agent = self.random.below(AGENTS.len());
            match self.random.below(12) {
                0 | 1 => self.commit_on_main(),
                2..=4 => self.start_work(agent),
                5 | 6 => self.rewrite_main(),
                7 => self.rename_newest_file(agent),
                8 => self.squash_with_soft_reset(agent),
                9 => self.land_beside_an_edit(agent),
                _ => self.land(agent),
            }
        }
        for agent in 0..AGENTS.len() {
            self.land(agent);
        }
    }

    /// Returns the name of a new file, and a script that commits it.
    fn add_file(&self) -> (String, String) {
        let name = format!("file-{}", self.journal.len());
        let script = format!("seq -f '{name} %g' 5 > {name}; save {name}");
        (name, script)
    }

    fn commit_on_main(&mut self) {
        let (name, script) = self.add_file();
        self.sh("repo", &format!("{script}; git push -q origin main"));
        self.files.insert(name);
    }

    /// Commits on top of the latest main, whether that takes a new branch, a rebase or a merge.
    fn start_work(&mut self, agent: usize) {
        let (name, script) = self.add_file();
        let update = match self.random.below(3) {
            _ if self.pending[agent].is_empty() => format!("git switch -qc branch-{name} main"),
            0 if !self.has_removed_commit(agent) => "git rebase -q main".to_owned(),
            1 if !self.has_removed_commit(agent) => "git merge -q --no-edit main".to_owned(),
            _ => "true".to_owned(),
        };
        self.sh(AGENTS[agent], &format!("{update}; {script}"));
        self.pending[agent].push(name);
    }

    fn rewrite_main(&mut self) {
        if self.project.sh("repo", "git rev-list start..main").is_empty() {
            return self.commit_on_main();
        }

        let name = format!("amended-{}", self.journal.len());
        let rewrite = match self.random.below(3) {
            0 => format!("git restore -qSW -s HEAD~ .; put {name} x; git add -A; git commit -q --amend --no-edit"),
            1 if self.has_remote => {
                "git -C ../server branch -f main main~; git fetch -q; git reset -q --hard origin/main".to_owned()
            }
            _ => "git reset -q --hard HEAD~".to_owned(),
        };
        let script = format!(
            "git push -qf origin main; old=$(git rev-parse main); {rewrite}; git push -qf origin main
            git rev-list --no-merges main..$old"
        );
        let removed = self.sh("repo", &script);
        self.removed.extend(removed.lines().map(str::to_owned));
        self.files = list_files(&self.project);
    }

    /// An ordinary change, which mustn't be taken for an undo.
    fn rename_newest_file(&mut self, agent: usize) {
        self.land(agent);
        let newest = self
            .project
            .sh("repo", "git diff --name-only --no-renames --diff-filter=A main~ main");
        let Some(old) = newest.lines().find(|name| name.starts_with("file-")) else {
            return;
        };

        let new = format!("file-{}", self.journal.len());
        let script = format!("git switch -qc branch-{new} main; git mv {old} {new}; save {new}");
        self.sh(AGENTS[agent], &script);
        self.files.remove(old);
        self.pending[agent].push(new);
        self.land(agent);
    }

    /// The squashed commit undoes whatever main has gained since the branch started.
    fn squash_with_soft_reset(&mut self, agent: usize) {
        if self.pending[agent].is_empty() || self.has_removed_commit(agent) {
            return self.start_work(agent);
        }
        self.commit_on_main();

        let tip = self.sh(AGENTS[agent], "git rev-parse HEAD");
        self.expect(agent, 5, "git reset -q --soft main; save squashed; land");
        self.sh(AGENTS[agent], &format!("git reset -q --hard {tip}"));
    }

    /// Lands a change to the top of a file, while an agent on main is editing the bottom.
    fn land_beside_an_edit(&mut self, agent: usize) {
        self.land(agent);
        let number = self.journal.len();
        let edit = format!("agentcoord locks acquire shared; echo bottom-{number} >> shared");
        self.sh("repo", &format!("export AGENTCOORD_AGENT=editor; {edit}"));

        let change = format!("git switch -qc top-{number} main; (echo top-{number}; git show main:shared) > shared");
        let mut landing = self
            .project
            .start(AGENTS[agent], &format!("{change}; save top-{number}; land"));
        landing.read_error_up_to("has uncommitted changes in shared");
        self.sh("repo", &format!("agentcoord --as editor commit -m bottom-{number}"));
        expect_exit(landing, 0);

        let shared = self.sh("repo", "cat shared; git push -q origin main");
        assert!(shared.starts_with(&format!("top-{number}")) && shared.ends_with(&format!("bottom-{number}")));
    }

    /// Only a branch with a removed commit is refused, and the advice gets the agent's own work onto main.
    fn land(&mut self, agent: usize) {
        if self.pending[agent].is_empty() {
            return;
        }

        if self.has_removed_commit(agent) {
            let refusal = self.expect(agent, 5, "land");
            assert_eq!(list_files(&self.project), self.files);
            self.expect(agent, 0, refusal.find_command("git rebase"));
        } else {
            self.expect(agent, 0, "land");
        }

        self.files.extend(self.pending[agent].drain(..));
        assert_eq!(list_files(&self.project), self.files);
        let history = self.sh("repo", "git rev-list main; git -C ../server rev-list main");
        assert_eq!(self.removed.iter().find(|commit| history.contains(*commit)), None);
    }

    fn has_removed_commit(&self, agent: usize) -> bool {
        let history = self.project.sh(AGENTS[agent], "git rev-list HEAD");
        self.removed.iter().any(|commit| history.contains(commit))
    }

    fn sh(&mut self, dir: &str, script: &str) -> String {
        self.journal.push(format!("{dir}$ {script}"));
        self.project.sh(dir, script)
    }

    fn expect(&mut self, agent: usize, exit: i32, script: &str) -> Output {
        self.journal.push(format!("{}$ {script}", AGENTS[agent]));
        self.project.expect(AGENTS[agent], exit, script)
    }
}

fn list_files(project: &Project) -> BTreeSet<String> {
    project.files().split(' ').map(str::to_owned).collect()
}
