//! Gathers what an agent has to know for its next turn on a job.

use agentcoord::core::task::TaskDetail;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_check::read_log_end;
use agentcoord_git::CommitId;
use agentcoord_util::escape::excerpt;
use serde_json::Value;

use super::{Files, Job, State};
use crate::error::Result;
use crate::marks::Mark;
use crate::record::{Entry, RunRecord};
use crate::run::questions::list_questions;
use crate::tasks::quote;
use crate::team::prompt::{ATTACHMENTS_DIR, Briefing};

const MAX_LOG_BYTES: u64 = 4 << 20;

const LOST_WAIT_ADVICE: &str = "A task that you waited for has been cancelled or edited, so your worktree doesn't have \
    its work. If another task has replaced it, wait for that one. Otherwise do without it, or ask a question.";

impl Job<'_> {
    pub(super) async fn brief(&self, detail: &TaskDetail, target: &CommitId, is_resumed: bool) -> Result<Briefing> {
        let run = self.run;
        let record = &self.record;
        let latest = run.read_record()?;
        // A task that was added to the run by hand has no entry.
        let mut entry = latest.find_entry(&self.mark).cloned().unwrap_or_default();
        entry.add_answers(list_questions(run, &self.mark).await?);

        let mut briefing = Briefing {
            is_resumed,
            dir: self.worktree.root.join(ATTACHMENTS_DIR),
            feedback: record.reminder.iter().chain(&record.feedback).cloned().collect(),
            // The feedback quotes the end of the log, which has to do if the file has been pruned.
            log: record
                .log
                .as_ref()
                .and_then(|log| read_log_end(log, MAX_LOG_BYTES).ok()),
            messages: record.messages.clone(),
            dependencies: self.list_dependencies(detail, &entry).await?,
            decisions: self.describe_decisions(&latest).await?,
            others: self.list_others().await?,
            earlier_commit: find_earlier_commit(&latest, &entry).cloned(),
            was_dropped: latest.find_dropped(&entry).is_some(),
            earlier_work: self.describe_earlier_work(&entry).await?,
            is_follow_up: entry.request.is_some(),
            received: entry.messages,
            answers: entry.answers,
            ..Briefing::from(detail)
        };

        let branch = self.branch(target);
        if self.is_midway() {
            briefing.conflict = branch.show_conflict()?;
        } else if !is_resumed {
            if self.files != Files::Untouched {
                briefing.diff = branch.diff()?;
            }
            briefing.subjects = branch.list_recent_subjects()?;
        }
        if self.state() == State::Waiting && !run.is_wait_fulfilled(&detail.task).await? {
            briefing.feedback.push(LOST_WAIT_ADVICE.to_owned());
            let remark = "its wait ended without the work, because the other task was cancelled or edited";
            run.remark_on(&self.task, &self.mark, vec![remark.to_owned()]).await;
        }
        if !record.marked.is_empty() {
            let files: Vec<String> = record.marked.iter().map(|path| quote(&path.to_string())).collect();
            briefing.feedback.push(format!(
                "The tasks that you waited for are in your worktree, but they conflict with your work in these files. \
                 Keep what both sides intended, remove any conflict markers, and finish your task.\n\n{}",
                files.join("\n")
            ));
        }
        Ok(briefing)
    }

    async fn list_dependencies(&self, detail: &TaskDetail, entry: &Entry) -> Result<Vec<(String, String)>> {
        let mut dependencies = Vec::new();
        for dependency in self.run.connection.dependency_results(detail).await? {
            // A task that has been pruned has neither a title nor a result.
            let title = dependency.title.clone().unwrap_or_default();
            let result: Value = dependency.result().unwrap_or_default();
            dependencies.push((title, read_summary(&result)));
        }
        for task in self.run.list_awaited(&detail.task).await? {
            // One that was cancelled has no result, and nothing to build on.
            if let Some(result) = self.run.show_task(&task.key).await?.result
                && let Ok(result) = result.parse()
            {
                dependencies.push((task.title.clone(), read_summary(&result)));
            }
        }

        // A task doesn't depend on those that were done before it was queued.
        let entries = self.run.baseline.record.entries.iter();
        for other in entries.filter(|other| other.is_done() && entry.part.after.contains(&other.part.key)) {
            if dependencies.iter().all(|(title, _)| *title != other.part.title) {
                dependencies.push((other.part.title.clone(), other.summary().unwrap_or("done").to_owned()));
            }
        }
        Ok(dependencies)
    }

    async fn list_others(&self) -> Result<Vec<String>> {
        let mut tasks = self.run.list_tasks(&[]).await?;
        tasks.retain(|task| Mark::of_task(task) != self.mark);
        tasks.sort_by_key(|task| task.seq);

        let lines = tasks.iter().map(|task| {
            let state = match TaskState::of(task) {
                TaskState::Ready => "not started",
                TaskState::Active => "in progress",
                TaskState::Waiting if task.facts().is_waiting_for_answer() => "waiting for a person",
                TaskState::Scheduled | TaskState::Paused | TaskState::Blocked => "waiting",
                state => state.word(),
            };
            format!("- {} ({state}): {}", task.key, excerpt(&task.title))
        });
        Ok(lines.collect())
    }
}

/// Finds the commit with which the same text, or the work that `entry` repeats, has last landed.
fn find_earlier_commit<'a>(record: &'a RunRecord, entry: &Entry) -> Option<&'a CommitId> {
    let is_same = |old: &&Entry| old.part.key == entry.part.key || entry.repeats.as_ref() == Some(&old.mark);
    record.retired.iter().rev().filter(is_same).find_map(Entry::commit)
}

/// Someone who completes a task by hand can give it any result.
fn read_summary(result: &Value) -> String {
    result["summary"].as_str().unwrap_or("done").to_owned()
}
