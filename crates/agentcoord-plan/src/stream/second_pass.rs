//! The second pass over JSON lines, which previews or creates their tasks.

use std::fmt::Display;
use std::path::PathBuf;

use agentcoord::backend::{Connection, Store};
use agentcoord::core::boxed;
use agentcoord::core::op::Actor;

use super::dependencies::DependencyResolver;
use super::keys::{LOOKUP_BATCH_KEYS, ReorderedLines, free_finished_keys};
use super::writer::{BatchWriter, TaskIds};
use crate::error::PlanError;
use crate::formats::json_lines::{ParsedLine, parse_line};
use crate::report::{PlannedChange, Preview, Report};
use crate::reporter::{Reporter, Stage};
use crate::source::Source;

/// JSON lines that have passed validation.
#[derive(Debug)]
pub struct ValidLines {
    pub(super) source: Source,
    pub(super) root: PathBuf,
    pub(super) task_count: u64,
    pub(super) resolver: DependencyResolver,
    pub(super) reordered: ReorderedLines,
}

impl ValidLines {
    /// Describes the tasks that would be created, without creating them.
    pub async fn preview(mut self, store: &Store) -> Result<Preview, PlanError> {
        let mut preview = Preview::default();
        let mut batch = Vec::new();

        let mut lines = self.source.lines()?;
        while let Some(line) = lines.next_line()? {
            let parsed = parse_line(&self.root, line).map_err(|error| PlanError::ChangedDuringPreview {
                reason: error.to_string(),
            })?;
            let Some(mut parsed) = parsed else { continue };
            self.reordered.align(line.number, &mut parsed.task);

            batch.push(parsed);
            if batch.len() == LOOKUP_BATCH_KEYS {
                drain_into_preview(store, &mut batch, &mut preview).await?;
            }
        }

        drain_into_preview(store, &mut batch, &mut preview).await?;
        Ok(preview)
    }

    /// Creates the tasks on behalf of `actor`, skipping those that exist already.
    pub async fn apply(
        mut self,
        connection: &Connection,
        actor: &Actor,
        task_ids: TaskIds,
        reporter: &dyn Reporter,
    ) -> Result<Report, PlanError> {
        let file = self.source.name().to_owned();
        let progress = reporter.start_stage(Stage::Writing, self.task_count);
        let mut writer = BatchWriter::new(connection, actor, task_ids, progress);

        let mut lines = self.source.lines()?;
        while let Some(line) = lines.next_line()? {
            let parsed = parse_line(&self.root, line).map_err(|error| file_changed(&file, line.number, error))?;
            let Some(mut parsed) = parsed else { continue };
            self.reordered.align(line.number, &mut parsed.task);

            let resolved = self
                .resolver
                .resolve(parsed)
                .map_err(|error| file_changed(&file, line.number, error))?;

            writer.push(line, resolved);
            if writer.has_full_batch() {
                writer.send_batch().await?;
            }
        }

        writer.finish().await
    }
}

#[boxed]
async fn drain_into_preview(
    store: &Store,
    batch: &mut Vec<ParsedLine>,
    preview: &mut Preview,
) -> agentcoord::Result<()> {
    let keys: Vec<&str> = batch.iter().filter_map(|line| line.task.key.as_deref()).collect();
    let mut existing_tasks = store.held_task_keys(&keys).await?;
    free_finished_keys(store, &mut existing_tasks, |index| batch[index].task.options().rerun).await?;

    for (line, existing) in batch.drain(..).zip(existing_tasks) {
        match existing.filter(|record| record.digest == line.task.digest && !line.task.options().queue_rerun) {
            Some(_) => preview.report.duplicates += 1,
            None => preview.add(PlannedChange::create(line.task.title, line.references)),
        }
    }
    Ok(())
}

/// Every line was valid in the first pass, so an error in the second means that the file has changed.
fn file_changed(file: &str, line: usize, reason: impl Display) -> PlanError {
    PlanError::ChangedDuringImport {
        file: file.to_owned(),
        line,
        reason: reason.to_string(),
    }
}
