//! Compares the plan with the record, and decides which entries stay, which start over and which are retired.

use std::collections::{BTreeSet, HashMap};

use agentcoord::Store;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord_plan::{Part, PartKey};
use agentcoord_util::digest::short_digest;

use super::survey::{Merge, Survey};
use crate::error::{Result, TeamError};
use crate::marks::{Mark, Trailers, is_part_of_run};
use crate::record::{Entry, Outcome, RunRecord};
use crate::tasks::list_open_tasks;
use crate::team::{Team, Work};

const MAX_RETIRED: usize = 500;

/// The record for the coming run.
#[derive(Debug)]
pub(super) struct Revision {
    pub(super) record: RunRecord,
    /// The tasks that the queue already has for it, by mark.
    pub(super) tasks: HashMap<Mark, Task>,
    /// The open entries whose work has landed, but is neither on the target nor merged.
    pub(super) missing: Vec<Entry>,
    /// Whether an agent has yet to split some of the plan.
    pub(super) is_provisional: bool,
    /// Whether the last run has ended, and there's nothing new to do.
    pub(super) is_over: bool,
}

impl Team {
    pub(super) async fn revise(&self, store: &Store, survey: &Survey) -> Result<Revision> {
        let old = &survey.record;
        let (parts, is_provisional) = self.list_parts(survey)?;
        let mut revision = Revision {
            record: RunRecord {
                plan: self.options.plan.clone().or(old.plan.clone()),
                base: survey.base.as_ref().map(|base| base.branch.clone()),
                target: self.target.clone(),
                is_pushed: self.refs.remote.is_some(),
                entries: Vec::new(),
                ..old.clone()
            },
            tasks: survey.tasks.clone(),
            missing: Vec::new(),
            is_over: false,
            is_provisional,
        };

        let (left_out, parts): (Vec<Part>, Vec<Part>) = parts.into_iter().partition(|part| part.left_out.is_some());
        let open: BTreeSet<&PartKey> = parts
            .iter()
            .filter(|part| !part.is_ticked)
            .map(|part| &part.key)
            .collect();
        let is_missing = |entry: &&Entry| survey.missing.contains(&entry.mark) && open.contains(&entry.part.key);
        if self.options.plan.is_some() && !self.options.starts_over {
            revision.missing = old.entries.iter().filter(is_missing).cloned().collect();
        }

        let has_ended = self.has_ended(survey) && revision.missing.is_empty();
        let is_new_plan = self.options.plan.is_some() && is_new_plan(old, &parts, has_ended);
        revision.record.entries = self.revise_entries(old, parts, is_new_plan, &revision.missing)?;
        self.adopt_tasks(store, &mut revision).await?;

        let record = &mut revision.record;
        revision.is_over = has_ended && !is_provisional && record.entries.iter().all(Entry::is_finished);
        if !revision.is_over {
            for entry in &mut record.entries {
                entry.is_earlier |= entry.is_finished() && (has_ended || survey.absent.contains(&entry.mark));
            }
            record
                .entries
                .retain(|entry| !(entry.is_earlier && entry.part.is_ticked));
        }

        let marks: BTreeSet<&Mark> = record.entries.iter().map(|entry| &entry.mark).collect();
        record
            .retired
            .extend(old.entries.iter().filter(|entry| !marks.contains(&entry.mark)).cloned());
        record.retired.drain(..record.retired.len().saturating_sub(MAX_RETIRED));

        if self.options.plan.is_some() {
            record.digest.clone_from(&self.digest);
            record.left_out = left_out;
        }
        if let Some(file) = self.work.file().filter(|_| self.splits_with_agent()) {
            record.rest = file.digest_rest(&record.list_parts());
        }
        Ok(revision)
    }

    /// Refuses a run that has no tasks, or that would have to guess what became of some.
    pub(super) fn ensure_runnable(&self, survey: &Survey, revision: &Revision) -> Result<()> {
        let record = &revision.record;
        if !revision.missing.is_empty() && !self.options.repeats_missing {
            let tip = survey.target.tip.as_ref();
            let trailers = tip.map_or(Ok(Trailers::default()), |tip| Trailers::scan(self.refs.git(), tip))?;
            let commits = revision.missing.iter().filter_map(Entry::commit);
            return Err(TeamError::WorkMissing {
                branch: self.target.clone(),
                titles: revision.missing.iter().map(|entry| entry.part.title.clone()).collect(),
                commit: record.tip.clone().or(revision.missing[0].commit().cloned()),
                reverts: commits
                    .filter_map(|commit| trailers.find_revert(commit).cloned())
                    .collect(),
                has_branch: tip.or(survey.target.local.as_ref()).is_some(),
                remote: self.refs.remote.clone(),
            });
        }

        let is_required = |part: &Part| !part.is_ticked && part.left_out.as_ref().is_some_and(|one| one.is_required);
        if record.entries.is_empty() && !revision.is_provisional && !record.left_out.iter().any(is_required) {
            return Err(TeamError::NoTasks(
                self.options.plan.clone().unwrap_or_else(|| "the queue".to_owned()),
            ));
        }
        Ok(())
    }

    fn has_ended(&self, survey: &Survey) -> bool {
        let record = &survey.record;
        let is_finished = record.entries.iter().all(Entry::is_finished);
        let is_own_branch = survey.base.is_some() && self.target == format!("team/{}", self.name);

        // A target without work counts as merged, even if the run has only just begun.
        match survey.merge {
            Merge::Unmerged => self.options.onto.is_some() && !is_own_branch && is_finished,
            Merge::Edited | Merge::Complete => is_finished || record.list_landed().next().is_some(),
        }
    }

    /// Returns the parts of the plan, and whether some are only the importer's until an agent has been asked.
    fn list_parts(&self, survey: &Survey) -> Result<(Vec<Part>, bool)> {
        let old = &survey.record;
        let tasks = match &self.work {
            Work::Plan { file, .. } => return self.divide(file, old),
            Work::Tasks(tasks) => tasks,
        };

        // Without a plan, or before it's imported, nothing says that an entry is no longer wanted.
        let stays = (self.options.plan.is_none() || tasks.is_empty()) && !self.options.starts_over;
        let is_lost = |entry: &Entry| old.plan.is_none() && !entry.is_done() && !survey.tasks.contains_key(&entry.mark);
        let entries = old.list_items().filter(|entry| stays && !is_lost(entry));
        let mut parts: Vec<Part> = entries.map(|entry| entry.part.clone()).collect();

        let marks: BTreeSet<&Mark> = old.entries.iter().map(|entry| &entry.mark).collect();
        let new = tasks
            .iter()
            .filter(|task| !(stays && marks.contains(&Mark::of_task(task))));
        parts.extend(new.map(|task| Part::named(self.derive_key(task), &task.title)));
        Ok((parts, self.options.plan.is_some() && tasks.is_empty()))
    }

    /// An issue or a JSON line is the same each time it's imported. Any other task exists only once.
    fn derive_key(&self, task: &Task) -> PartKey {
        let id = task.id.as_str();
        let line_key = task
            .record
            .key
            .as_deref()
            .filter(|key| task.issue.is_none() && !key.contains(id));
        PartKey::new(match self.options.plan {
            Some(_) => short_digest([line_key.unwrap_or(id), &task.title]),
            None => short_digest([id, &task.created_at.to_string()]),
        })
    }

    fn revise_entries(
        &self,
        old: &RunRecord,
        parts: Vec<Part>,
        is_new_plan: bool,
        missing: &[Entry],
    ) -> Result<Vec<Entry>> {
        let head = self.refs.git().find_head()?;
        let copy = self.refs.name_copy()?;
        let unticked = self.find_unticked(old, &parts, &copy)?;
        let known: HashMap<&PartKey, &Entry> = old.entries.iter().map(|entry| (&entry.part.key, entry)).collect();

        // Unfinished work may be on top of what's missing, and would bring that back.
        let stays = |entry: &&Entry| match entry.is_finished() {
            _ if self.options.starts_over => false,
            true => !is_new_plan && !unticked.contains(&entry.part.key) && !missing.contains(entry),
            false => missing.is_empty(),
        };

        let mut entries = Vec::new();
        for part in parts {
            let Some(mut entry) = known.get(&part.key).copied().filter(stays).cloned() else {
                entries.extend((!part.is_ticked).then(|| Entry::new(part, head.clone())));
                continue;
            };

            if part.is_ticked && !entry.is_finished() {
                let reason = "it's ticked in the plan".to_owned();
                entry.outcome = Some(Outcome::Unchanged { reason });
            } else if entry.has_failed() && (self.options.retries || is_new_plan) {
                entry.outcome = None;
            }
            entry.ticked_in = entry.ticked_in.or(part.is_ticked.then(|| copy.clone()));
            entries.push(Entry { part, ..entry });
        }
        Ok(entries)
    }

    /// Lists the keys of the open parts that were finished, and then ticked in the person's own copy.
    fn find_unticked(&self, old: &RunRecord, parts: &[Part], copy: &str) -> Result<BTreeSet<PartKey>> {
        let head = self.refs.git().resolve_head()?;
        let open: BTreeSet<&PartKey> = parts
            .iter()
            .filter(|part| !part.is_ticked)
            .map(|part| &part.key)
            .collect();
        let entries = old
            .entries
            .iter()
            .filter(|entry| entry.is_finished() && open.contains(&entry.part.key));
        let entries = entries.filter(|_| self.work.file().is_some());

        let in_history = self.tracked_plan().map(|plan| plan.find_ticked(entries.clone(), &head));
        let mut unticked = in_history.transpose()?.unwrap_or_default();
        let in_place = entries.filter(|entry| entry.ticked_in.as_deref() == Some(copy));
        unticked.extend(in_place.map(|entry| entry.part.key.clone()));
        Ok(unticked)
    }

    /// Gives the entries that have no task yet the ones that were imported or queued for them.
    async fn adopt_tasks(&self, store: &Store, revision: &mut Revision) -> Result<()> {
        let Revision { record, tasks, .. } = revision;
        let mut candidates = match &self.work {
            Work::Tasks(tasks) => tasks.iter().map(|task| (self.derive_key(task), task.clone())).collect(),
            Work::Plan { .. } => self.find_imported_tasks(store, tasks).await?,
        };

        for entry in &mut record.entries {
            let Some(task) = candidates
                .remove(&entry.part.key)
                .filter(|_| !tasks.contains_key(&entry.mark))
            else {
                continue;
            };
            // A task that an earlier release has worked on is marked with its own ID.
            if !is_part_of_run(&task) && self.job_path(&Mark::of_task(&task)).exists() {
                entry.mark = Mark::of_task(&task);
            }
            if entry.outcome.is_none() && task.status == TaskStatus::Completed {
                if self.options.starts_over || self.options.repeats_missing {
                    return Err(TeamError::StillCompleted(task.key));
                }
                entry.is_earlier = true;
            }
            entry.copy_outcome(store, &task).await?;
            tasks.remove(&Mark::of_task(&task));
            tasks.insert(entry.mark.clone(), task);
        }
        Ok(())
    }

    /// Finds the open tasks that `tasks import` has made from the plan's items, by the items' keys.
    async fn find_imported_tasks(&self, store: &Store, own: &HashMap<Mark, Task>) -> Result<HashMap<PartKey, Task>> {
        let mut by_title: HashMap<&String, Vec<&Part>> = HashMap::new();
        for item in self
            .work
            .file()
            .iter()
            .flat_map(|file| file.items())
            .filter(|item| !item.is_ticked)
        {
            by_title.entry(&item.title).or_default().push(item);
        }

        let mut imported = HashMap::new();
        for task in list_open_tasks(store).await? {
            let mark = Mark::of_task(&task);
            let is_free = mark.is_id_of(&task) && !own.contains_key(&mark);
            let Some(items) = by_title.get_mut(&task.title).filter(|_| is_free) else {
                continue;
            };

            // The description ends with the plan's path.
            let description = store.tasks().show(&IdPrefix::from(&task.id)).await?.description;
            let has_text = |item: &&Part| item.task.as_ref().is_some_and(|own| own.description == description);
            if let Some(position) = items.iter().position(has_text) {
                imported.insert(items.remove(position).key.clone(), task);
            }
        }
        Ok(imported)
    }
}

/// Returns whether the plan has been replaced, so that an item which it shares with the last one is new work.
///
/// Before a run has ended, people also reword and remove items. So then most of the plan has to be different.
fn is_new_plan(old: &RunRecord, parts: &[Part], has_ended: bool) -> bool {
    let keys: BTreeSet<&PartKey> = parts.iter().map(|part| &part.key).collect();
    let entries = old.list_items();
    let (kept, gone): (Vec<&Entry>, Vec<&Entry>) = entries.partition(|entry| keys.contains(&entry.part.key));
    if has_ended {
        return !gone.is_empty();
    }

    let kept: BTreeSet<&PartKey> = kept.iter().map(|entry| &entry.part.key).collect();
    let gone = gone.iter().filter(|entry| entry.is_finished()).count();
    let new = parts
        .iter()
        .filter(|part| !part.is_ticked && !kept.contains(&part.key))
        .count();
    gone.min(new) >= kept.len() && gone.max(new) > kept.len()
}
