//! Works out the record of a run that 27a4bb2c began. That release kept none, and marked a task's work with the task's
//! ID and a digest of its title and description.

use std::collections::HashMap;
use std::path::Path;

use agentcoord::Store;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::op::sha256;
use agentcoord::core::store::Backend;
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
        // The short ID and the title for each old mark, where they're known.
        let mut known: Vec<(Mark, Option<String>, String)> = Vec::new();
        for path in state_file::list(job_dir) {
            let id = path.file_stem().and_then(|stem| stem.to_str()).map(str::to_owned);
            let origin = DurableFile::<OldJob>::new(path).read()?.and_then(|job| job.origin);
            known.extend(origin.map(|(mark, _)| (mark, id, String::new())));
        }
        for task in list_tasks(store, &self.tags()[..1], &[]).await? {
            if Mark::of_task(&task).is_id_of(&task) && known.iter().all(|(_, id, _)| id.as_ref() != Some(&task.key)) {
                let description = store.tasks().show(&IdPrefix::from(&task.id)).await?.description;
                let mark = format!("{} {}", task.id, digest_text(&task.title, description.as_deref()));
                known.push((Mark::new(&mark), Some(task.key), task.record.title));
            }
        }

        let scan = |tip: Option<&CommitId>| tip.map_or(Ok(Trailers::default()), |tip| Trailers::scan(git, tip));
        let landed = scan(target)?;
        // Without a base, the trailers could be from an earlier plan, unless the run has left other traces.
        let merged = scan(base.or(target.filter(|_| known.is_empty())))?;
        for mark in landed
            .marks()
            .filter(|mark| mark.as_str().contains(' ') && merged.find(mark).is_none())
        {
            if known.iter().all(|(other, ..)| other != mark) {
                known.push((mark.clone(), None, String::new()));
            }
        }

        let mut items: HashMap<String, Vec<&Part>> = HashMap::new();
        for (item, task) in plan
            .items()
            .iter()
            .rev()
            .filter_map(|item| Some((item, item.task.as_ref()?)))
        {
            items
                .entry(digest_text(&task.title, task.description.as_deref()))
                .or_default()
                .push(item);
        }

        for (mark, id, title) in known {
            let digest = mark.as_str().rsplit(' ').next().unwrap_or_default();
            let item = items.get_mut(digest).and_then(Vec::pop);
            let mut entry = Entry::new(
                item.cloned()
                    .unwrap_or_else(|| Part::named(PartKey::new(mark.as_str()), &title)),
                git.find_head()?,
            );
            entry.mark = id.as_deref().map_or(entry.mark, Mark::new);
            entry.outcome = landed
                .find(&mark)
                .cloned()
                .map(|commit| Outcome::Landed { commit, summary: None });
            self.entries.push(entry);
        }

        let continues = !self.entries.is_empty() && self.entries.iter().all(|entry| entry.part.task.is_some());
        if continues {
            // The importer has split this plan, so no agent has to.
            self.rest = plan.digest_rest(plan.items());
        }
        Ok(continues)
    }
}

fn digest_text(title: &str, description: Option<&str>) -> String {
    sha256(format!("{title}\n{}", description.unwrap_or_default()).as_bytes())[..8].to_owned()
}
