//! Works out the record of a run that 27a4bb2c began. That release kept none, and marked a task's work with the task's
//! ID and a digest of its title and description, separated by a space.

use std::collections::HashMap;
use std::path::Path;

use agentcoord::Store;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::op::sha256;
use agentcoord::state_file::{self, DurableFile};
use agentcoord_git::{CommitId, Git};
use agentcoord_plan::{Part, PartKey, PlanFile};
use serde::Deserialize;

use super::{Entry, Outcome, RunRecord};
use crate::error::Result;
use crate::marks::{Mark, Trailers};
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

        // A task that has been pruned from the queue has only left its trailer on the target.
        let scan = |tip: Option<&CommitId>| tip.map_or(Ok(Trailers::default()), |tip| Trailers::scan(git, tip));
        let landed = scan(target)?;
        let merged = match base {
            Some(_) => scan(base)?,
            // Without a base, the trailers could be from an earlier plan, unless the run has left other traces.
            None if known.is_empty() => scan(target)?,
            None => Trailers::default(),
        };
        for mark in landed.marks() {
            let is_old_format = mark.as_str().contains(' ');
            if is_old_format && merged.find(mark).is_none() && known.iter().all(|old| old.mark != *mark) {
                known.push(OldTask {
                    mark: mark.clone(),
                    id: None,
                    title: String::new(),
                });
            }
        }

        // Items with the same text are taken from the end of each list, so they're added in reverse.
        let mut items: HashMap<String, Vec<&Part>> = HashMap::new();
        for item in plan.items().iter().rev() {
            if let Some(task) = &item.task {
                let digest = digest_text(&task.title, task.description.as_deref());
                items.entry(digest).or_default().push(item);
            }
        }

        for OldTask { mark, id, title } in known {
            let digest = mark
                .as_str()
                .rsplit_once(' ')
                .map_or(mark.as_str(), |(_, digest)| digest);
            let part = match items.get_mut(digest).and_then(Vec::pop) {
                Some(item) => item.clone(),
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

        for task in list_tasks(store, &self.tags()[..1], &[]).await? {
            let has_job = known.iter().any(|old| old.id.as_ref() == Some(&task.key));
            if has_job || !Mark::of_task(&task).is_id_of(&task) {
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

fn digest_text(title: &str, description: Option<&str>) -> String {
    sha256(format!("{title}\n{}", description.unwrap_or_default()).as_bytes())[..8].to_owned()
}
