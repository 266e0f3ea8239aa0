//! What has become of a run's tasks, according to its record, the queue and git.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;

use agentcoord::Store;
use agentcoord::core::redact;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord_check::last_lines;
use agentcoord_git::{CommitId, branch_ref};
use agentcoord_plan::{Part, PartKey};
use agentcoord_util::duration::now_millis;
use serde::{Deserialize, Serialize};

use crate::agent::{Caveat, Cost, find_caveats};
use crate::changes::Changes;
use crate::error::Result;
use crate::event::{Stop, TaskName};
use crate::marks::Mark;
use crate::questions::is_waiting_for_answer;
use crate::record::{Effort, Entry, Outcome, RunRecord};
use crate::run::Run;
use crate::threads::Threads;
use crate::waits::is_waiting_for_others;

/// How a run has ended.
#[derive(Debug, Serialize, Deserialize)]
pub struct Summary {
    /// The branch that has the landed work.
    pub target: String,
    /// The branch that the work is meant for.
    pub base: Option<String>,
    /// Whether the run had ended before this command, so that there was nothing to do.
    #[serde(rename = "ended")]
    pub had_ended: bool,
    /// Every task of this run, in the order of the plan.
    pub tasks: Vec<TaskSummary>,
    /// The open parts of the plan that have no task.
    pub left_out: Vec<LeftOutItem>,
    /// The tasks that aren't ticked, but were finished in an earlier run.
    pub earlier: Vec<TaskSummary>,
    /// The titles of the open items that count as done, because they were before this start, or in an earlier run.
    #[serde(default)]
    pub done_earlier: Vec<String>,
    /// The titles of the tasks that do finished work again.
    #[serde(default)]
    pub done_again: Vec<String>,
    /// The tasks that have left the plan with unfinished work.
    pub abandoned: Vec<TaskSummary>,
    /// Why it ended early, if it did.
    pub stopped: Option<Stop>,
    /// What this run has cost.
    #[serde(flatten)]
    pub cost: Cost,
    /// What the target has changed, if any task has landed.
    pub changes: Option<Changes>,
    /// When it ended, as a Unix time in milliseconds.
    pub finished_at: u64,
}

/// A part of the plan that has no task.
#[derive(Debug, Serialize, Deserialize)]
pub struct LeftOutItem {
    /// How it begins.
    pub title: String,
    /// Why it has none.
    pub reason: String,
    /// Whether the plan is unfinished until a person ticks or removes it.
    #[serde(rename = "required")]
    pub is_required: bool,
    /// Whether the plan puts it off, rather than that it needs a person.
    #[serde(default, rename = "deferred")]
    pub is_deferred: bool,
    /// The titles of its open checkboxes, if an agent has left it out.
    #[serde(default)]
    pub open_boxes: Vec<String>,
}

/// What has become of one task.
#[derive(Debug, Serialize, Deserialize)]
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
    /// What the person should know, such as the commands that its agents were refused.
    pub remarks: Vec<String>,
    /// What its agent said when it was done.
    pub summary: Option<String>,
    /// What it has taken.
    #[serde(flatten)]
    pub effort: Effort,
    /// What has landed for it.
    pub changes: Option<Changes>,
    /// What's on its branch, if it hasn't landed.
    pub unlanded: Option<Changes>,
    /// The log that explains its failure.
    pub log: Option<PathBuf>,
    /// The end of that log, if it's a check's or a review's.
    pub output: String,
}

impl TaskSummary {
    /// Lists what its agent has admitted to be unfinished or unverified.
    pub fn list_caveats(&self) -> Vec<Caveat> {
        match (&self.state, &self.summary) {
            (TaskState::Landed { .. }, Some(summary)) => find_caveats(summary),
            // The summary of any other task is the reason for its state, which is shown anyway.
            _ => Vec::new(),
        }
    }
}

/// How far a task has come.
#[derive(Debug, Serialize, Deserialize)]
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

pub(crate) fn list_left_out(record: &RunRecord) -> Vec<LeftOutItem> {
    let describe = |part: &Part| {
        part.left_out.clone().map(|left_out| LeftOutItem {
            title: part.title.clone(),
            reason: left_out.reason,
            is_required: left_out.is_required,
            is_deferred: left_out.is_deferred,
            open_boxes: part.open_boxes.clone(),
        })
    };
    record
        .left_out
        .iter()
        .filter(|part| !part.is_ticked)
        .filter_map(describe)
        .collect()
}

impl Run {
    /// Accounts for the entries of a record, and for any other task that was part of the run.
    pub(crate) async fn summarize(&self, store: &Store, mut record: RunRecord) -> Result<Summary> {
        let team = &self.team;

        // A clone that hasn't joined the workspace may have run another version of the plan in the meantime.
        let marks: BTreeSet<Mark> = record.entries.iter().map(|entry| entry.mark.clone()).collect();
        let removed = self
            .baseline
            .record
            .entries
            .iter()
            .filter(|entry| !marks.contains(&entry.mark) && !record.has_dropped(&entry.mark));
        let removed: Vec<Entry> = removed.cloned().collect();
        record.entries.extend(removed);

        let tip = record.tip.clone().filter(|_| !self.baseline.is_over);
        let tasks = record.copy_outcomes(store, team.refs.git(), tip.as_ref()).await?;
        let branches = team.refs.git().list_refs(&branch_ref("team/"))?;
        let threads = Threads::list(store).await?;
        self.add_loose_tasks(store, &mut record, &tasks).await?;
        let absent = match &tip {
            Some(tip) => team.refs.list_absent(record.list_landed().collect(), tip)?,
            None => Vec::new(),
        };

        // A remote that has just gone away is no reason to withhold the rest.
        let changes = team.measure_run(&record, tip.as_ref()).unwrap_or_default();
        let describe = |entry: &Entry, state: TaskState| -> Result<TaskSummary> {
            let own = team.branch_of(&entry.mark);
            let names = branches.iter().map(|name| name.trim_start_matches("refs/heads/"));
            let branches: Vec<String> = names.filter(|name| name.starts_with(&own)).map(str::to_owned).collect();
            let job = team.read_job(&entry.mark)?;

            let check_log = job.log.filter(|log| entry.has_failed() && log.exists());
            let output = check_log.as_deref().map(last_lines).unwrap_or_default().join("\n");
            let agent_log = Some(team.log_dir().join(format!("{}.log", entry.id)));
            Ok(TaskSummary {
                task: entry.into(),
                state,
                unlanded: team.measure_branch(branches.first(), tip.as_ref())?,
                branches,
                worktree: job.worktree.map(|number| self.pool.root_of(number)),
                remarks: entry.list_remarks(),
                summary: entry.summary().map(str::to_owned),
                effort: entry.effort,
                changes: entry.commit().and_then(|commit| changes.by_commit.get(commit).cloned()),
                log: check_log.or(agent_log.filter(|log| entry.has_failed() && log.exists())),
                output: redact::secrets(&output).to_string(),
            })
        };

        let repeats = record
            .list_items()
            .filter(|entry| entry.repeats.is_some() && !entry.is_earlier && record.find_dropped(entry).is_none());
        let mut summary = Summary {
            target: team.target.clone(),
            base: record.base.clone(),
            had_ended: self.baseline.is_over,
            tasks: Vec::new(),
            left_out: list_left_out(&self.baseline.record),
            earlier: Vec::new(),
            done_earlier: self.baseline.carried_over.clone(),
            done_again: repeats.map(|entry| entry.part.title.clone()).collect(),
            abandoned: Vec::new(),
            stopped: None,
            cost: team.cost.lock().clone(),
            changes: changes.whole.clone(),
            finished_at: now_millis(),
        };
        for entry in record.entries.iter().filter(|entry| entry.is_reported()) {
            let state = match absent.iter().find(|(other, _)| other.mark == entry.mark) {
                Some(&(_, commit)) => TaskState::Missing { commit: commit.clone() },
                None => self.find_state(store, &threads, entry, &tasks).await?,
            };
            let list = if entry.is_earlier {
                &mut summary.earlier
            } else {
                &mut summary.tasks
            };
            list.push(describe(entry, state)?);
        }
        for entry in &record.retired {
            let task = describe(entry, TaskState::Cancelled)?;
            if !task.branches.is_empty() || task.worktree.is_some() {
                summary.abandoned.push(task);
            }
        }
        Ok(summary)
    }

    /// Adds the tasks that someone has given the run's tag, unless they were finished before it started.
    async fn add_loose_tasks(&self, store: &Store, record: &mut RunRecord, tasks: &HashMap<Mark, Task>) -> Result<()> {
        let is_recent = |task: &&Task| task.completed_at.is_none_or(|at| at >= self.team.started_at);
        let mut loose: Vec<&Task> = tasks.values().filter(is_recent).collect();
        let marks: Vec<&Mark> = record
            .entries
            .iter()
            .chain(&record.retired)
            .map(|entry| &entry.mark)
            .collect();
        loose.retain(|task| {
            let mark = Mark::of_task(task);
            mark.is_id_of(task) && !marks.contains(&&mark)
        });
        loose.sort_by_key(|task| task.seq);

        for task in loose {
            let mut entry = Entry::new(Part::named(PartKey::new(&task.key), &task.title), None);
            entry.mark = Mark::of_task(task);
            entry.copy_outcome(store, task).await?;
            record.entries.push(entry);
        }
        Ok(())
    }

    async fn find_state(
        &self,
        store: &Store,
        threads: &Threads,
        entry: &Entry,
        tasks: &HashMap<Mark, Task>,
    ) -> Result<TaskState> {
        Ok(match (entry.outcome.clone(), tasks.get(&entry.mark)) {
            (Some(Outcome::Landed { commit, .. }), _) => TaskState::Landed { commit },
            (Some(Outcome::Unchanged { reason }), _) => TaskState::Unchanged { reason },
            (Some(Outcome::Failed { reason }), _) => TaskState::Failed { reason },
            (Some(Outcome::Cancelled), _) => TaskState::Cancelled,
            (None, None) if self.baseline.unqueued.contains(&entry.mark) => TaskState::Blocked,
            // It has only just been asked for.
            (None, None) if entry.request.is_some() => TaskState::Unfinished,
            (None, None) => TaskState::Lost,
            (None, Some(task)) if task.status == TaskStatus::Blocked || is_waiting_for_others(task, tasks.values()) => {
                TaskState::Blocked
            }
            (None, Some(task)) if is_waiting_for_answer(task) => {
                match threads.read_questions(store, &entry.mark).await?.pop() {
                    Some(question) if question.answer.is_none() => TaskState::Asking {
                        question: question.text,
                        thread: question.thread,
                    },
                    _ => TaskState::Unfinished,
                }
            }
            (None, Some(_)) => TaskState::Unfinished,
        })
    }
}

impl From<&Entry> for TaskName {
    fn from(entry: &Entry) -> Self {
        Self {
            id: entry.id.clone(),
            title: entry.part.title.clone(),
        }
    }
}
