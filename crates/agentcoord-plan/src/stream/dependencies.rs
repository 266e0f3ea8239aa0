//! Checks and resolves the `depends_on` field of JSON lines. Each reference in it is either the key of an earlier line
//! or the id of an existing task.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::Error;
use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::record::KeyRecord;
use agentcoord::core::task::NewTask;

use super::keys::{KeyIndex, LOOKUP_BATCH_KEYS};
use crate::error::PlanError;
use crate::formats::json_lines::ParsedLine;
use crate::invalid_entries::{InvalidEntries, MAX_LISTED_PROBLEMS};

const FIELD: &str = "depends_on";

/// The lines that use each reference.
type LinesByReference = BTreeMap<String, Vec<usize>>;

/// Why a reference doesn't lead to a task.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReferenceError {
    #[error("{FIELD}: `{key}` is the key of line {line}, which must come earlier")]
    DefinedTooLate { key: String, line: usize },

    #[error("{FIELD}: `{0}` is neither the key of an earlier line nor a task ID")]
    Unknown(String),

    #[error("{FIELD}: `{0}` is no longer the key of an earlier line")]
    KeyRemoved(String),

    #[error(
        "{FIELD}: the ID of `{0}` isn't known in advance, because its rerun is \"queue\"; use `tasks add` for these"
    )]
    MayMerge(String),

    #[error(transparent)]
    InvalidId(#[from] Error),
}

/// The references in a file, as collected by the first pass.
#[derive(Debug, Default)]
pub(super) struct References {
    lines: LinesByReference,
    /// The lines that may be merged into an existing task, in order.
    queued_reruns: Vec<usize>,
}

impl References {
    pub(super) fn add(&mut self, line: usize, parsed: ParsedLine) {
        for reference in parsed.references {
            self.lines.entry(reference).or_default().push(line);
        }
        if parsed.task.options().queue_rerun {
            self.queued_reruns.push(line);
        }
    }

    /// Reports the lines whose references lead nowhere, and prepares to resolve the others.
    #[boxed]
    pub(super) async fn check(
        self,
        keys: &KeyIndex,
        store: &Store,
        invalid: &mut InvalidEntries,
    ) -> Result<DependencyResolver, PlanError> {
        let mut referenced_keys = Vec::new();
        let mut task_ids = LinesByReference::new();

        for (reference, lines) in self.lines {
            if let Some(key_line) = keys.find_line(&reference) {
                report_forward_references(&reference, key_line, &lines, invalid);
                if self.queued_reruns.binary_search(&key_line).is_ok() {
                    invalid.add(lines[0], ReferenceError::MayMerge(reference.clone()));
                }
                referenced_keys.push(reference);
            } else if let Ok(id) = IdPrefix::parse(FIELD, &reference) {
                task_ids.entry(id.as_str().to_owned()).or_default().extend(lines);
            } else {
                report_unknown_reference(&reference, &lines, invalid);
            }
        }

        report_missing_tasks(task_ids, store, invalid).await?;
        Ok(DependencyResolver::load(&referenced_keys, store).await?)
    }
}

/// Tasks are created in the order of their lines, so a line can only depend on earlier ones.
fn report_forward_references(key: &str, key_line: usize, lines: &[usize], invalid: &mut InvalidEntries) {
    let error = ReferenceError::DefinedTooLate {
        key: key.to_owned(),
        line: key_line,
    };
    for &line in lines.iter().filter(|&&line| line <= key_line) {
        invalid.add(line, &error);
    }
}

fn report_unknown_reference(reference: &str, lines: &[usize], invalid: &mut InvalidEntries) {
    let error = ReferenceError::Unknown(reference.to_owned());
    for &line in lines {
        invalid.add(line, &error);
    }
}

/// Each lookup only finds one missing task, so this stops once there are more problems than an error can list.
async fn report_missing_tasks(
    mut task_ids: LinesByReference,
    store: &Store,
    invalid: &mut InvalidEntries,
) -> agentcoord::Result<()> {
    while !task_ids.is_empty() && invalid.count() <= MAX_LISTED_PROBLEMS {
        let prefixes = task_ids
            .keys()
            .map(|id| IdPrefix::parse(FIELD, id))
            .collect::<Result<Vec<_>, _>>()?;

        match store.tasks().keys(&prefixes).await {
            Ok(_) => break,
            Err(Error::NotFound { id, .. }) if task_ids.contains_key(&id) => {
                // Ids are looked up in order, so the ones before this exist.
                task_ids = task_ids.split_off(&id);
                let lines = task_ids.remove(&id).unwrap_or_default();
                report_unknown_reference(&id, &lines, invalid);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// A task whose references have been replaced with task ids.
#[derive(Debug)]
pub(super) struct ResolvedTask {
    pub(super) task: NewTask,
    pub(super) depends_on_earlier_line: bool,
}

/// Replaces references with task ids during the second pass.
#[derive(Debug)]
pub(super) struct DependencyResolver {
    /// The task id for each key that's referred to. It's `None` until the second pass reaches the key's line.
    task_ids: BTreeMap<String, Option<String>>,
    /// What those keys have been used for before.
    used_keys: BTreeMap<String, KeyRecord>,
    /// Those whose tasks are unfinished, so that a rerun doesn't free them.
    busy_keys: BTreeSet<String>,
    /// Those whose tasks are stuck behind a dependency, so that a rerun cancels them, and strands their dependents.
    stuck_keys: BTreeSet<String>,
}

impl DependencyResolver {
    async fn load(keys: &[String], store: &Store) -> agentcoord::Result<Self> {
        let mut task_ids = BTreeMap::new();
        let mut used_keys = BTreeMap::new();
        let mut busy_keys = BTreeSet::new();
        let mut stuck_keys = BTreeSet::new();

        for batch in keys.chunks(LOOKUP_BATCH_KEYS) {
            let batch: Vec<&str> = batch.iter().map(String::as_str).collect();
            let records = store.held_task_keys(&batch).await?;

            let holders = Vec::from_iter(records.iter().flatten().map(|record| record.key.clone()));
            for task in store.task_records(&holders).await?.into_iter().flatten() {
                if task.status.is_final() {
                    continue;
                }
                if task.lost.is_some() {
                    stuck_keys.extend(task.key.clone());
                }
                busy_keys.extend(task.key);
            }

            for (key, record) in batch.into_iter().zip(records) {
                task_ids.insert(key.to_owned(), None);
                used_keys.extend(record.map(|record| (key.to_owned(), record)));
            }
        }
        Ok(Self {
            task_ids,
            used_keys,
            busy_keys,
            stuck_keys,
        })
    }

    /// Resolves a line's references, and remembers its task for later lines. Lines must be passed in order.
    pub(super) fn resolve(&mut self, line: ParsedLine) -> Result<ResolvedTask, ReferenceError> {
        let ParsedLine {
            mut task, references, ..
        } = line;

        let depends_on_earlier_line = references.iter().any(|reference| self.task_ids.contains_key(reference));
        let follows_stuck_task = references.iter().any(|reference| self.stuck_keys.contains(reference));
        task.depends_on = references
            .into_iter()
            .map(|reference| self.resolve_reference(reference))
            .collect::<Result<_, _>>()?;

        if let Some(key) = &task.key
            && let Some(task_id) = self.task_ids.get_mut(key)
        {
            let is_busy = self.busy_keys.contains(key);
            let is_stuck = self.stuck_keys.remove(key) || (is_busy && follows_stuck_task);
            if task.options().rerun && is_stuck {
                self.stuck_keys.insert(key.clone());
            }

            let is_freed = task.options().rerun && (is_stuck || !is_busy);
            *task_id = Some(match self.used_keys.remove(key) {
                Some(used) if used.digest == task.digest && !is_freed => used.key,
                _ => task.id.as_str().to_owned(),
            });
        }

        Ok(ResolvedTask {
            task,
            depends_on_earlier_line,
        })
    }

    fn resolve_reference(&self, reference: String) -> Result<String, ReferenceError> {
        match self.task_ids.get(&reference) {
            Some(Some(task_id)) => Ok(task_id.clone()),
            Some(None) => Err(ReferenceError::KeyRemoved(reference)),
            None => Ok(IdPrefix::parse(FIELD, &reference)?.as_str().to_owned()),
        }
    }
}
