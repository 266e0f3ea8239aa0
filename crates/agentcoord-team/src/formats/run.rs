//! Reconstructs the record of a run that was started by release 27a4bb2c, which kept no records.
//!
//! That release marked a task's work with `<task ID> <digest of its title and description>`. Those old marks are in the
//! files of unfinished jobs and in the trailers of landed commits, and can be computed for the tasks in the queue. The
//! digest then leads to the item in the plan.

use std::collections::{HashMap, VecDeque};
use std::path::Path;

use agentcoord::backend::Store;
use agentcoord::backend::state_file::{self, DurableFile};
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::op::sha256;
use agentcoord_git::{CommitId, Git};
use agentcoord_plan::{Part, PartKey, PlanFile};
use serde::Deserialize;

use crate::error::Result;
use crate::git::trailers::Trailers;
use crate::marks::Mark;
use crate::record::{Entry, Outcome, RunRecord};
use crate::tasks::list_tasks;

/// The part of a job's file that has its old mark.
#[derive(Deserialize)]
struct OldJob {
    origin: Option<(Mark, u64)>,
}

/// A trace of one task.
struct OldTask {
    mark: Mark,
    /// Its short ID and its title, as far as they're known.
    id: Option<String>,
    title: String,
}

impl RunRecord {
    /// Adds an entry for each task that's in the queue, has unfinished work, or is on `target` but not on `base`.
    /// Returns whether those are all items of `plan`, so that it continues that run.
    pub(crate) async fn upgrade(
        &mut self,
        store: &Store,
        git: &Git,
        job_dir: &Path,
        plan: &PlanFile,
        [base, target]: [Option<&CommitId>; 2],
    ) -> Result<bool> {
        let mut known = self.list_old_tasks(store, job_dir).await?;
        let landed = match target {
            Some(target) => Trailers::scan(git, target)?,
            None => Trailers::default(),
        };
        let pruned = list_pruned_tasks(git, &landed, base, &known)?;
        known.extend(pruned);

        let mut items = group_items_by_digest(plan);
        for OldTask { mark, id, title } in known {
            let item = items.get_mut(extract_digest(&mark)).and_then(VecDeque::pop_front);
            let part = match item {
                Some(item) => item.clone(),
                // The plan doesn't have this text, so the entry gets a part without a task.
                None => Part::named(PartKey::new(mark.as_str()), &title),
            };

            let mut entry = Entry::new(part, git.find_head()?);
            if let Some(id) = id {
                entry.mark = Mark::new(&id);
            }
            if let Some(commit) = landed.find(&mark).cloned() {
                entry.outcome = Some(Outcome::Landed { commit, summary: None });
            }
            self.entries.push(entry);
        }

        let continues = !self.entries.is_empty() && self.entries.iter().all(|entry| entry.part.task.is_some());
        if continues {
            // The importer has split this plan, so no agent has to.
            self.rest = plan.digest_rest(plan.items());
        }
        Ok(continues)
    }

    /// Lists the tasks that have a job's file or are in the queue.
    async fn list_old_tasks(&self, store: &Store, job_dir: &Path) -> Result<Vec<OldTask>> {
        let mut known = Vec::new();
        for path in state_file::list(job_dir) {
            let id = path.file_stem().and_then(|stem| stem.to_str()).map(str::to_owned);
            let job = DurableFile::<OldJob>::new(path).read()?;
            if let Some((mark, _)) = job.and_then(|job| job.origin) {
                let title = String::new();
                known.push(OldTask { mark, id, title });
            }
        }

        for task in list_tasks(store, &[self.claim_tag()], &[]).await? {
            let has_job = known.iter().any(|old| old.id.as_ref() == Some(&task.key));
            // Only later releases tag a task with a mark of its own.
            let has_new_mark = !Mark::of_task(&task).is_id_of(&task);
            if has_job || has_new_mark {
                continue;
            }
            let description = store.tasks().show(&IdPrefix::from(&task.id)).await?.description;
            let digest = digest_text(&task.title, description.as_deref());
            known.push(OldTask {
                mark: Mark::new(&format!("{} {digest}", task.id)),
                id: Some(task.key),
                title: task.record.title,
            });
        }
        Ok(known)
    }
}

/// Lists the tasks that have been pruned from the queue, and have only left their trailers on the target.
fn list_pruned_tasks(git: &Git, landed: &Trailers, base: Option<&CommitId>, known: &[OldTask]) -> Result<Vec<OldTask>> {
    // A trailer that the base has too belongs to an earlier run.
    let merged = match base {
        Some(base) => Trailers::scan(git, base)?,
        // Without a base, any trailer could be from an earlier run, unless this one has left other traces.
        None if known.is_empty() => return Ok(Vec::new()),
        None => Trailers::default(),
    };

    let mut pruned = Vec::new();
    let old_marks = landed.marks().filter(|mark| mark.as_str().contains(' '));
    for mark in old_marks {
        let is_known = known.iter().any(|old| old.mark == *mark);
        if !is_known && merged.find(mark).is_none() {
            pruned.push(OldTask {
                mark: mark.clone(),
                id: None,
                title: String::new(),
            });
        }
    }
    Ok(pruned)
}

/// Groups the plan's items by the digest of their text. Items with the same text stay in the order of the plan.
fn group_items_by_digest(plan: &PlanFile) -> HashMap<String, VecDeque<&Part>> {
    let mut items: HashMap<String, VecDeque<&Part>> = HashMap::new();
    for item in plan.items() {
        if let Some(task) = &item.task {
            let digest = digest_text(&task.title, task.description.as_deref());
            items.entry(digest).or_default().push_back(item);
        }
    }
    items
}

/// Returns the digest at the end of an old mark.
fn extract_digest(mark: &Mark) -> &str {
    match mark.as_str().rsplit_once(' ') {
        Some((_id, digest)) => digest,
        None => mark.as_str(),
    }
}

fn digest_text(title: &str, description: Option<&str>) -> String {
    sha256(format!("{title}\n{}", description.unwrap_or_default()).as_bytes())[..8].to_owned()
}
