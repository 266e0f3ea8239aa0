//! A scripted agent that works through a plan in its own worktree, the way `agentcoord help agents` teaches.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use agentcoord_team::scripted::Step;
use serde_json::Value;

use super::project::{Reply, Worktree};
use super::tasks::Task;
use crate::Outcome;

const DONE: i32 = 0;
const NOTHING_YET: i32 = 6;
const CHECK_FAILED: i32 = 8;
const CONFLICT: i32 = 12;

/// Longer than any plan takes, so it only expires if another agent has given up with an error.
const MAX_WAIT: &str = "3m";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Flow {
    /// Waits for each branch to land before starting the next task.
    Wait,
    /// Queues each branch and moves on, coming back to it only if it fails.
    NoWait,
}

/// Where an agent's time went.
#[derive(Default)]
pub(super) struct Timesheet {
    pub(super) total: Duration,
    /// Time spent in `land`.
    pub(super) landing: Duration,
    /// Time spent waiting for a task, or for the rest of the plan to finish.
    pub(super) idle: Duration,
}

/// A landing that failed in the background.
struct Failure<'a> {
    task: &'a Task,
    is_conflict: bool,
}

pub(super) struct Agent<'a> {
    worktree: &'a Worktree,
    flow: Flow,
    plan: &'a [Task],
    /// The IDs of all the tasks that it has claimed, by number.
    task_ids: HashMap<usize, String>,
    /// The task that it has claimed but not started.
    next_task: Option<&'a Task>,
    failures: VecDeque<Failure<'a>>,
    branch: String,
    timesheet: Timesheet,
}

impl<'a> Agent<'a> {
    pub(super) fn new(worktree: &'a Worktree, flow: Flow, plan: &'a [Task]) -> Self {
        Self {
            worktree,
            flow,
            plan,
            task_ids: HashMap::new(),
            next_task: None,
            failures: VecDeque::new(),
            branch: String::new(),
            timesheet: Timesheet::default(),
        }
    }

    /// Works until the plan is finished. Failures come first, since other tasks may depend on them.
    pub(super) fn run(mut self) -> Outcome<Timesheet> {
        let start = Instant::now();

        loop {
            if let Some(failure) = self.failures.pop_front() {
                self.rework(&failure)?;
            } else if let Some(task) = self.next_task.take() {
                self.work(task)?;
            } else {
                self.wait_for_task()?;
                if self.flow == Flow::NoWait && !self.has_work() {
                    self.wait_for_landings()?;
                }
                if !self.has_work() {
                    break;
                }
            }
        }

        self.timesheet.total = start.elapsed();
        Ok(self.timesheet)
    }

    fn has_work(&self) -> bool {
        self.next_task.is_some() || !self.failures.is_empty()
    }

    fn work(&mut self, task: &'a Task) -> Outcome<()> {
        self.branch = task.name();

        // If main moves during `git switch --create NAME main`, the branch can get the new commit but the old files.
        let base = self.worktree.git(&["rev-parse", "main"])?;
        self.worktree
            .git(&["switch", "--quiet", "--create", &self.branch, base.trim()])?;

        self.worktree.take_turn(task, Step::Work)?;
        self.submit(task, &["--next"])
    }

    /// Follows the steps that come with a failure. It's only heard of between tasks, so there's no work to set aside.
    fn rework(&mut self, failure: &Failure<'a>) -> Outcome<()> {
        let task = failure.task;
        if self.branch != task.name() {
            self.branch = task.name();
            self.worktree.git(&["switch", "--quiet", &self.branch])?;
        }

        // A conflict only appears in the worktree once `land` runs again.
        if !failure.is_conflict {
            self.worktree.take_turn(task, Step::Fix)?;
        }
        let id = self
            .task_ids
            .get(&task.number)
            .ok_or("heard of another agent's failure")?
            .clone();
        self.submit(task, &["--task", &id])
    }

    /// Runs `land` until the branch has landed or is queued, fixing whatever it reports on the way.
    fn submit(&mut self, task: &Task, flags: &[&str]) -> Outcome<()> {
        let mut flags = flags.to_vec();
        if self.flow == Flow::NoWait {
            flags.push("--no-wait");
        }

        loop {
            let reply = self.land(&flags)?;
            match reply.exit_code {
                CHECK_FAILED => self.worktree.take_turn(task, Step::Fix)?,
                CONFLICT => self.worktree.take_turn(task, Step::Resolve)?,
                _ => return self.accept_task(&reply.data["next"]["task"]),
            }
        }
    }

    /// Claims a task, waiting for one if necessary. Returns without one after a failure, or once none are left.
    fn wait_for_task(&mut self) -> Outcome<()> {
        let start = Instant::now();

        loop {
            self.claim(&[])?;
            if self.has_work() {
                break;
            }

            // The wait can end just as a task becomes ready, and then that task is still pending.
            let reply = self.claim(&["--until-empty", "--wait", MAX_WAIT])?;
            if self.has_work() || reply.data["left"]["pending"].as_u64().unwrap_or(0) == 0 {
                break;
            }
        }

        self.timesheet.idle += start.elapsed();
        Ok(())
    }

    fn claim(&mut self, flags: &[&str]) -> Outcome<Reply> {
        let reply = self.call(&[&["tasks", "claim"], flags].concat(), &[DONE, NOTHING_YET])?;
        self.accept_task(&reply.data["task"])?;
        Ok(reply)
    }

    fn wait_for_landings(&mut self) -> Outcome<()> {
        // An agent that never got a task has no branch.
        if self.task_ids.is_empty() {
            return Ok(());
        }

        let reply = self.land(&[])?;
        if reply.exit_code != DONE {
            self.failures.push_back(Failure {
                task: self.find_task(reply.data["branch"].as_str().unwrap_or_default())?,
                is_conflict: reply.exit_code == CONFLICT,
            });
        }
        Ok(())
    }

    fn land(&mut self, flags: &[&str]) -> Outcome<Reply> {
        let arguments = [&["land"], flags].concat();
        let start = Instant::now();

        // If the benchmark runs in a coding agent's shell, `land` returns after a while even though it's still waiting.
        loop {
            let reply = self.call(&arguments, &[DONE, NOTHING_YET, CHECK_FAILED, CONFLICT])?;
            if reply.exit_code != NOTHING_YET {
                self.timesheet.landing += start.elapsed();
                return Ok(reply);
            }
        }
    }

    /// Runs a command, and reads its notes for news of a failed landing, as a model would.
    fn call(&mut self, arguments: &[&str], expected: &[i32]) -> Outcome<Reply> {
        let reply = self.worktree.agentcoord(arguments, expected)?;

        let notes = reply.stderr.lines().filter_map(|line| line.strip_prefix("note: "));
        for (branch, reason) in notes.filter_map(|note| note.split_once(" didn't land: ")) {
            self.failures.push_back(Failure {
                task: self.find_task(branch)?,
                is_conflict: reason.contains("conflict"),
            });
        }
        Ok(reply)
    }

    /// Remembers the task that a command has claimed, if it claimed one.
    fn accept_task(&mut self, claimed: &Value) -> Outcome<()> {
        if let (Some(id), Some(title)) = (claimed["id"].as_str(), claimed["title"].as_str()) {
            let task = self.find_task(title)?;
            self.task_ids.insert(task.number, id.to_owned());
            self.next_task = Some(task);
        }
        Ok(())
    }

    fn find_task(&self, name: &str) -> Outcome<&'a Task> {
        let task = self.plan.iter().find(|task| task.name() == name);
        Ok(task.ok_or_else(|| format!("the plan has no task called `{name}`"))?)
    }
}
