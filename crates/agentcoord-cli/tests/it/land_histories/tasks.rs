//! Random histories of agents that work on tasks: they land in the background, follow up, amend, reset, reuse and stack
//! branches, cancel, and have their landings signalled. Each version of a task's work is a file of its own, so main's
//! files show what has landed.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;
use serde_json::Value;

use super::open_project;
use crate::support::project::Project;

const AGENTS: [&str; 2] = ["ann", "bob"];
const STEPS: usize = 12;
/// Seeds that have an older claim, an earlier failure, a reset stacked branch and a reused task branch, respectively.
const KNOWN_HARD: [u64; 4] = [144, 333, 227, 464];

#[test]
fn tasks_are_completed_exactly_when_their_own_work_lands() {
    check_stories(size::seeds(1, 8));
}

#[test]
fn tasks_are_completed_by_their_own_work_in_the_known_hard_stories() {
    check_stories(KNOWN_HARD);
}

fn check_stories(seeds: impl IntoIterator<Item = u64>) {
    let mut failed = Vec::new();
    for seed in seeds {
        let mut story = Story::new(seed);
        if catch_unwind(AssertUnwindSafe(|| story.run())).is_err() {
            failed.push(format!("AGENTCOORD_TEST_SEED={seed}\n{}", story.journal.join("\n")));
        }
        story.resume();
    }
    assert!(
        failed.is_empty(),
        "{} histories failed\n\n{}",
        failed.len(),
        failed.join("\n\n")
    );
}

/// One task, and what its agent has done for it.
#[derive(Debug, Default)]
struct Work {
    agent: &'static str,
    task: String,
    branch: String,
    /// The file that stands for the task's work, in its current version.
    file: String,
    is_broken: bool,
    is_stacked: bool,
    /// The last commit that `land` accepted.
    submitted: Option<String>,
    /// Whether `land` knows that the commits are for this task.
    is_named: bool,
    is_cancelled: bool,
}

struct Story {
    project: Project,
    random: Random,
    /// An earlier release can't start a branch for a task.
    can_bind: bool,
    is_paused: bool,
    works: Vec<Work>,
    /// Tasks that were claimed, but never worked on.
    idle_tasks: Vec<String>,
    /// Old versions, and the work of cancelled tasks.
    forbidden: Vec<String>,
    landed: BTreeSet<String>,
    journal: Vec<String>,
}

impl Story {
    fn new(seed: u64) -> Self {
        let project = open_project("branch ann; branch bob").with_check("! ls broken-*");

        Self {
            can_bind: project.sh("repo", "agentcoord tasks claim --help").contains("--branch"),
            project,
            random: Random::new(seed),
            is_paused: false,
            works: Vec::new(),
            idle_tasks: Vec::new(),
            forbidden: Vec::new(),
            landed: BTreeSet::new(),
            journal: Vec::new(),
        }
    }

    fn run(&mut self) {
        for _ in 0..STEPS {
            let agent = AGENTS[self.random.below(AGENTS.len())];
            let current = self.works.iter().rposition(|work| work.agent == agent);

            match (self.random.below(12), current) {
                (0 | 1, _) if !self.is_paused => self.pause(),
                (0, _) => self.drain(),
                (1 | 2, Some(index)) if self.is_paused => self.amend(index),
                (3 | 4, Some(index)) => self.follow_up(index),
                (5, Some(index)) => self.cancel(index),
                (6, Some(_)) if self.is_paused => self.signal_worker(),
                _ => self.start_task(agent),
            }
        }

        self.drain();
        for agent in AGENTS {
            self.finish(agent);
        }
        self.check_promises();
    }

    fn start_task(&mut self, agent: &'static str) {
        let number = self.works.len();
        let task = self.sh(agent, &format!("agentcoord -q tasks add work-{number} -o id"));
        let mut work = Work {
            agent,
            file: format!("work-{number}"),
            is_broken: self.random.one_in(4),
            ..Work::default()
        };

        let claim = format!("agentcoord -q tasks claim {task}");
        let is_on_own_task = self.works.iter().any(|work| work.agent == agent);
        let base = self.random.pick(&self.works).and_then(|base| base.submitted.clone());
        let start = match (self.random.below(5), base) {
            (0, _) if self.can_bind => format!("{claim} --branch branch-{number}"),
            (1, _) if is_on_own_task => format!("{claim}; git reset -q --hard main"),
            (2, Some(base)) => {
                work.is_stacked = true;
                format!("{claim}; git switch -qc branch-{number} {base}")
            }
            _ => format!("{claim}; git switch -qc branch-{number} $(git rev-parse main)"),
        };
        let shared = if self.random.one_in(2) {
            "put shared same"
        } else {
            "true"
        };
        let broken = if work.is_broken { "put broken-$$ x" } else { "true" };
        let commit = format!("{shared}; {broken}; change {} x; git branch --show-current", work.file);
        work.branch = self.sh(agent, &format!("({start}) > /dev/null; {commit}"));
        work.task = task;

        let may_squash = !work.is_stacked && !self.is_paused && self.random.one_in(4);
        self.works.push(work);
        if may_squash {
            self.squash_after_a_landing(number);
        }
        self.submit(number, true);
    }

    /// Squashes with a soft reset after main has moved, which undoes that move. The agent backs out if it's refused.
    fn squash_after_a_landing(&mut self, index: usize) {
        let agent = self.works[index].agent;
        self.sh(
            "repo",
            &format!("branch side-{index}; cd ../side-{index}; change side-{index} x; land"),
        );
        self.landed.insert(format!("side-{index}"));

        let squash = "tip=$(git rev-parse HEAD); git reset -q --soft main; git commit -qm squashed";
        self.sh(agent, &format!("{squash}; land --json || git reset -q --hard $tip"));
    }

    /// Adds a commit that also repairs the work, perhaps after claiming another task.
    fn follow_up(&mut self, index: usize) {
        let agent = self.works[index].agent;
        // Once an agent has waited for its branch to land, new commits there are for its next task.
        if self.works[index].submitted.is_some() && !self.is_on_main(&self.works[index].file) && self.is_paused {
            let idle = self.sh(
                agent,
                "agentcoord -q tasks claim $(agentcoord -q tasks add idle -o id) -o id",
            );
            self.idle_tasks.push(idle);
        }

        let file = format!("follow-up-{}", self.journal.len());
        self.sh(agent, &format!("rm -f broken-*; change {file} x"));
        self.works[index].is_broken = false;
        self.submit(index, false);

        if let Some(idle) = self.idle_tasks.last().cloned() {
            self.sh(
                agent,
                &format!("agentcoord -q tasks release {idle} > /dev/null 2>&1 || true"),
            );
        }
    }

    fn amend(&mut self, index: usize) {
        let Work { agent, file, .. } = &self.works[index];
        let agent = *agent;
        let old = file.clone();
        let new = format!("{file}-amended");
        let is_in_last_commit = self
            .project
            .sh(agent, "git show --format= --name-only")
            .lines()
            .any(|line| line == old);
        if self.is_on_main(&old) || !is_in_last_commit {
            return;
        }

        self.sh(agent, &format!("git mv {old} {new}; git commit -q --amend -m amended"));
        // Nobody can tell that a version which was never submitted has been superseded.
        if self.works[index].submitted.take().is_some() {
            self.forbidden.push(old);
        }
        self.works[index].file = new;
        self.submit(index, false);
    }

    fn cancel(&mut self, index: usize) {
        let Work { agent, task, file, .. } = &self.works[index];
        let agent = *agent;
        let task = task.clone();
        let file = file.clone();

        let script = match self.random.below(3) {
            0 if self.is_paused && !self.is_on_main(&file) => {
                let work = &self.works[index];
                self.forbidden
                    .extend((work.is_named && work.submitted.is_some()).then_some(file));
                self.works[index].is_cancelled = true;
                self.sh("repo", &format!("agentcoord tasks cancel {task} || true"));
                return;
            }
            1 if self.is_paused => "timeout --preserve-status -s INT 0.3 agentcoord land --json",
            _ => "agentcoord land --cancel --json",
        };

        // Either may withdraw another of the worktree's landings, or land one that had been withdrawn.
        let (_, _, text) = self.land(agent, script);
        for work in self.works.iter_mut().filter(|work| work.agent == agent) {
            work.is_cancelled |= text.contains(&work.branch);
        }
    }

    fn signal_worker(&mut self) {
        let signal = if self.random.one_in(2) { "TERM" } else { "KILL" };
        let workers = r#"pgrep -f 'land-worker --' | while read pid; do
            case $(readlink /proc/$pid/cwd) in "$TOP"/*) echo $pid;; esac; done"#;
        self.sh(
            "repo",
            &format!("for pid in $({workers} | tail -1); do kill -{signal} $pid || true; done"),
        );
    }

    fn submit(&mut self, index: usize, is_first: bool) {
        let Work { agent, task, .. } = &self.works[index];
        let agent = *agent;
        let task = task.clone();
        let wait = match self.random.below(3) {
            0 if self.is_paused => "--wait 0",
            0 => "--wait $PATIENCE",
            _ => "--no-wait",
        };
        let named = if is_first && self.random.one_in(2) {
            format!("--task {task}")
        } else {
            String::new()
        };

        let (exit, data, _) = self.land(agent, &format!("agentcoord land --json {wait} {named}"));
        if exit == 12 {
            self.sh(agent, "git rebase --abort || true");
        }
        let tip = self.project.sh(agent, "git rev-parse HEAD");
        let work = &mut self.works[index];
        let is_about_work = data["branch"] == work.branch.as_str();
        if is_about_work && [0, 6, 8].contains(&exit) && data["state"] != "nothing" {
            work.submitted = Some(tip);
            work.is_named |= !named.is_empty() || data["task"]["id"] == task.as_str();
        }

        let file = work.file.clone();
        if exit == 0 && wait == "--wait $PATIENCE" {
            assert!(self.is_on_main(&file), "`land` succeeded without {file}");
        }
    }

    /// Runs the closing `land`, which may only succeed if nothing is left.
    fn finish(&mut self, agent: &'static str) {
        let (exit, ..) = self.land(
            agent,
            &format!("git switch -qc last-{agent} $(git rev-parse main); land --json"),
        );
        self.drain();

        let is_left = |work: &&Work| work.submitted.is_some() && !work.is_cancelled && !self.is_on_main(&work.file);
        let left = self
            .works
            .iter()
            .filter(|work| work.agent == agent && work.is_named)
            .find(is_left);
        assert!(
            exit != 0 || left.is_none(),
            "the closing `land` succeeded without {left:?}"
        );
    }

    fn check_promises(&mut self) {
        let files: BTreeSet<String> = self.project.files().split(' ').map(str::to_owned).collect();
        assert!(
            self.landed.is_subset(&files),
            "a landing was undone: {:?}",
            &self.landed - &files
        );
        let is_wrong = |file: &&String| self.forbidden.contains(file) || file.starts_with("broken-");
        assert_eq!(files.iter().find(is_wrong), None, "this must not have landed");

        let tasks = self.project.sh("repo", "agentcoord -q tasks --status completed -o id");
        let is_completed = |task: &String| tasks.lines().any(|id| id == task);
        assert!(
            !self.idle_tasks.iter().any(is_completed),
            "a task was completed without any work"
        );

        for work in &self.works {
            let has_landed = files.contains(&work.file);
            assert!(
                has_landed || !is_completed(&work.task),
                "completed without landing: {work:?}"
            );

            if let Some(tip) = work.submitted.as_ref().filter(|_| !has_landed && !work.is_cancelled) {
                let refs = self.project.sh("repo", &format!("git for-each-ref --contains {tip}"));
                assert_ne!(refs, "", "its commits are unreachable: {work:?}");
            }
            // A worker that was killed completes the task once its agent has resumed it.
            let is_due = has_landed && work.is_named && !work.is_cancelled && self.has_finished(work.agent);
            assert!(
                !is_due || is_completed(&work.task),
                "landed without being completed: {work:?}"
            );
        }
        self.landed = files;
    }

    fn has_finished(&self, agent: &str) -> bool {
        self.project.sh(agent, "git branch --show-current").starts_with("last-")
    }

    fn pause(&mut self) {
        self.sh(
            "repo",
            "agentcoord -q --as keeper locks acquire @land/main --wait $PATIENCE",
        );
        self.is_paused = true;
    }

    fn resume(&mut self) {
        if std::mem::take(&mut self.is_paused) {
            self.sh("repo", "agentcoord -q --as keeper locks release @land/main");
        }
        let wait =
            "for lock in .git/agentcoord/land/branches/*/worker.lock; do test ! -e $lock || flock -s $lock true; done";
        self.project.sh("repo", wait);
    }

    fn drain(&mut self) {
        self.resume();
        self.check_promises();
    }

    fn is_on_main(&self, file: &str) -> bool {
        self.project.files().split(' ').any(|name| name == file)
    }

    fn sh(&mut self, dir: &str, script: &str) -> String {
        self.journal.push(format!("{dir}$ {script}"));
        self.project.sh(dir, script)
    }

    /// Runs a script that ends with `land --json`, and returns its exit code, its data and all of its output.
    fn land(&mut self, agent: &str, script: &str) -> (i32, Value, String) {
        let said = self.project.start(agent, script).finish();
        let text = format!("{}{}", said.stdout, said.stderr);
        self.journal
            .push(format!("{agent}$ {script}\n  exit {}: {text}", said.exit));

        assert!(
            [0, 3, 5, 6, 8, 11, 12, 130].contains(&said.exit),
            "`land` failed unexpectedly"
        );
        let data = serde_json::from_str::<Value>(&said.stdout).unwrap_or_default()["data"].take();
        (said.exit, data, text)
    }
}
