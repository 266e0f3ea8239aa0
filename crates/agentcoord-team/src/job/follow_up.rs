//! Tells a follow-up's agent about the work that it's to change.

use std::fmt::Write;

use agentcoord_util::escape::escape_line;

use super::Job;
use crate::error::Result;
use crate::record::{Entry, RunRecord};
use crate::tasks::quote;

impl Job<'_> {
    /// Describes the task that `entry` follows up and its earlier follow-ups, or else all that the run has done.
    pub(super) async fn describe_earlier_work(&self, entry: &Entry) -> Result<String> {
        let Some(request) = &entry.request else {
            return Ok(String::new());
        };
        // The stored record may not have the latest landings yet.
        let mut record = RunRecord::clone(&*self.run.read_record()?);
        let store = self.run.connection.store().await?;
        record.copy_outcomes(&store, self.run.team.refs.git(), None).await?;

        let tasks = match request.about {
            Some(_) => record.list_family(record.find_origin(entry)),
            None => record.entries.iter().filter(|one| !one.is_earlier).collect(),
        };
        let mut text = String::new();
        for task in tasks.into_iter().filter(|task| task.is_done() && task.is_reported()) {
            _ = writeln!(text, "## {}\n", escape_line(&task.part.title));
            if request.about.is_some()
                && let Some(description) = self.find_description(task).await?
            {
                _ = writeln!(text, "It asked for:\n{}\n", quote(&description));
            }
            if let Some(commit) = task.commit() {
                _ = writeln!(text, "It landed as commit {}.\n", commit.short());
            }
            if let Some(summary) = task.summary() {
                _ = writeln!(text, "Its agent said:\n{}\n", quote(summary));
            }
            // The agent may not be allowed to run git.
            if request.is_revert
                && let Some(diff) = self.show_landing(task)?
            {
                _ = writeln!(text, "It changed:\n{}\n", quote(&diff));
            }
        }
        Ok(text)
    }

    /// The queue has the text as it was done. Once that's pruned, today's plan may still have it.
    async fn find_description(&self, entry: &Entry) -> Result<Option<String>> {
        match self.run.show_task(&entry.id).await {
            Ok(detail) => Ok(detail.description),
            Err(error) if error.is_not_found() => {
                let planned = self.run.baseline.record.find_entry(&entry.mark);
                let planned = planned.and_then(|one| one.part.task.as_ref()?.description.clone());
                Ok(planned.or_else(|| Some(entry.request.as_ref()?.text.clone())))
            }
            Err(error) => Err(error),
        }
    }

    fn show_landing(&self, entry: &Entry) -> Result<Option<String>> {
        let refs = &self.run.team.refs;
        let Some(commit) = entry.commit() else { return Ok(None) };
        let start = refs.find_landing_start(entry, commit)?;

        let diff = refs.git().command(["diff", "--no-color", "--no-ext-diff"]);
        let diff = diff.args([&start, commit]).arg("--").run()?;
        Ok(Some(String::from_utf8_lossy(&diff).into_owned()))
    }
}
