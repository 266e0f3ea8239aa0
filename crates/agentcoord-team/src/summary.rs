//! What has become of a run's tasks, according to the queue and to git.

use std::collections::BTreeSet;
use std::path::PathBuf;

use agentcoord::core::task::{Task, TaskDetail, TaskStatus};
use agentcoord_git::{CommitId, branch_ref};
use serde::Serialize;
use serde_json::Value;

use crate::error::Result;
use crate::event::{Stop, TaskName};
use crate::job::record_file;
use crate::questions::{is_waiting_for_answer, list_questions};
use crate::run::Run;

/// How a run has ended.
#[derive(Debug, Serialize)]
pub struct Summary {
    /// The branch that has the landed work.
    pub target: String,
    /// Every task, in the order of the plan.
    pub tasks: Vec<TaskSummary>,
    /// Why it ended early, if it did.
    pub stopped: Option<Stop>,
    /// What this run has cost in dollars, counting only the agents that say.
    pub cost: Option<f64>,
}

/// What has become of one task.
#[derive(Debug, Serialize)]
pub struct TaskSummary {
    /// Which task.
    #[serde(flatten)]
    pub task: TaskName,
    /// How far it has come.
    #[serde(flatten)]
    pub state: TaskState,
    /// The branches with work of its own that hasn't landed.
    pub branches: Vec<String>,
    /// The worktree with work of its own that couldn't be committed.
    pub worktree: Option<PathBuf>,
}

/// How far a task has come.
#[derive(Debug, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum TaskState {
    /// This commit is on the target.
    Landed { commit: CommitId },
    /// It's done without a change, as its agent or a person has decided.
    Unchanged { reason: String },
    /// It was completed with this commit, but the target doesn't have that.
    Missing { commit: CommitId },
    /// It's waiting for a reply to this thread.
    Asking { question: String, thread: String },
    /// It has been given up.
    Failed { reason: String },
    /// Someone has cancelled it.
    Cancelled,
    /// It's waiting for other tasks.
    Blocked,
    /// It has disappeared from the queue without landing, as when Redis restarts without its data.
    Lost,
    /// The run ended before it.
    Unfinished,
}

impl Run {
    /// Accounts for the tasks that the run has now, and for the open ones that it began with.
    pub(crate) async fn summarize(&self, adopted: Vec<TaskDetail>) -> Result<Summary> {
        let target = self.land_context().fetch_target().or_else(|_| self.find_target())?;
        let branches = self.team.checkout.git.list_refs(&branch_ref("team/"))?;

        let mut tasks = Vec::new();
        for (task, state) in self.list_states(adopted, &target).await? {
            let own = self.branch_of(&task.key);
            let names = branches.iter().map(|name| name.trim_start_matches("refs/heads/"));
            let record = record_file(self, &task.key).read()?.unwrap_or_default();

            tasks.push(TaskSummary {
                task: (&task).into(),
                state,
                branches: names.filter(|name| name.starts_with(&own)).map(str::to_owned).collect(),
                worktree: record.worktree.map(|number| self.pool.root_of(number)),
            });
        }

        Ok(Summary {
            target: self.team.target.clone(),
            tasks,
            stopped: self.stop.borrow().clone().flatten(),
            cost: *self.cost.lock(),
        })
    }

    async fn list_states(&self, mut adopted: Vec<TaskDetail>, target: &CommitId) -> Result<Vec<(Task, TaskState)>> {
        let mut listed = self.list_tasks(&[]).await?;
        let keys = BTreeSet::from_iter(listed.iter().map(|task| &task.key));
        adopted.retain(|TaskDetail { task, .. }| !task.status.is_final() && !keys.contains(&task.key));

        let mut states = Vec::new();
        for detail in adopted {
            // A list isn't a snapshot, so it doesn't prove that a task is gone.
            match self.find_task(&detail.task.key).await {
                Err(error) if error.is_not_found() => {
                    let commit = self.landed.lock().find(&self.team.checkout.git, target, &detail)?;
                    let state = commit.map_or(TaskState::Lost, |commit| TaskState::Landed { commit });
                    states.push((detail.task, state));
                }
                found => listed.push(found?),
            }
        }
        for task in listed {
            let state = self.find_state(&task, target).await?;
            states.push((task, state));
        }

        states.sort_by_key(|(task, _)| task.record.seq);
        Ok(states)
    }

    pub(crate) async fn find_state(&self, task: &Task, target: &CommitId) -> Result<TaskState> {
        Ok(match task.status {
            TaskStatus::Completed => self.find_landing(task, target).await?,
            TaskStatus::Failed | TaskStatus::Dead => TaskState::Failed {
                reason: task.error.clone().unwrap_or_default(),
            },
            TaskStatus::Cancelled => TaskState::Cancelled,
            TaskStatus::Blocked => TaskState::Blocked,
            _ if is_waiting_for_answer(task) => match list_questions(self, task).await?.pop() {
                Some(question) if question.answer.is_none() => TaskState::Asking {
                    question: question.text,
                    thread: question.thread,
                },
                _ => TaskState::Unfinished,
            },
            _ => TaskState::Unfinished,
        })
    }

    async fn find_landing(&self, task: &Task, target: &CommitId) -> Result<TaskState> {
        let git = &self.team.checkout.git;
        let detail = self.show_task(&task.key).await?;
        if let Some(commit) = self.landed.lock().find(git, target, &detail)? {
            return Ok(TaskState::Landed { commit });
        }

        // An agent that was started by hand adds no trailer.
        let result: Value = serde_json::from_str(&detail.result.unwrap_or_default()).unwrap_or_default();

        Ok(match serde_json::from_value::<CommitId>(result["commit"].clone()) {
            Ok(commit) if git.find_commit(commit.as_str())?.is_some() && git.is_ancestor(&commit, target)? => {
                TaskState::Landed { commit }
            }
            Ok(commit) => TaskState::Missing { commit },
            Err(_) => TaskState::Unchanged {
                reason: result["summary"].as_str().unwrap_or("it was marked as done").to_owned(),
            },
        })
    }
}
