//! Follows edits to the plan. The run carries on with the version that it started with, apart from what has left it.

use std::time::Duration;

use agentcoord::core::task::{TaskStatus, WakeTask};
use agentcoord_plan::{Phases, PlanFile};
use agentcoord_util::text::shorten_title;

use crate::error::Result;
use crate::event::Event;
use crate::marks::Mark;
use crate::run::Run;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Run {
    /// Returns whether a task's item has left the plan since the run started.
    pub(super) fn is_withdrawn(&self, mark: &Mark) -> bool {
        let entry = self.baseline.record.list_items().find(|entry| entry.mark == *mark);
        let (Some(entry), Some(original)) = (entry, self.team.work.file()) else {
            return false;
        };
        self.read_plan()
            .is_some_and(|plan| plan.withdraws(&entry.part, original))
    }

    /// A plan that's gone is probably on another branch, and a pipe can't be read twice.
    fn read_plan(&self) -> Option<PlanFile> {
        let root = &self.team.settings.root;
        let name = self
            .team
            .options
            .plan
            .as_ref()
            .filter(|name| root.join(name).is_file())?;
        PlanFile::read(root, name, name, Phases::InOrder).ok()
    }

    pub(super) async fn keep_watching_plan(&self) -> ! {
        let (Some(name), Some(original)) = (&self.team.options.plan, self.team.work.file()) else {
            std::future::pending::<!>().await
        };
        let root = &self.team.settings.root;
        let read_stamp = || {
            let file = root.join(name).metadata().ok()?;
            Some((file.modified().ok()?, file.len()))
        };

        let mut known_stamp = None;
        let mut announced = None;
        loop {
            // The file has to stay the same for a moment, since an editor may empty it before writing it.
            let stamp = read_stamp();
            tokio::time::sleep(POLL_INTERVAL).await;
            if stamp.is_none() || stamp == known_stamp || stamp != read_stamp() {
                continue;
            }
            known_stamp = stamp;

            let old = announced.as_ref().unwrap_or(original);
            let Some(new) = self.read_plan() else { continue };
            if old.digest == original.digest && new.digest != old.digest {
                let text = format!("{name} has changed; start the team again for new and reworded items");
                self.report(Event::Note { text });
            }
            if let Err(error) = self.follow_edit(old, &new).await {
                tracing::warn!("could not follow an edit to the plan: {error}");
            }
            announced = Some(new);
        }
    }

    /// Announces the items that have left the plan, and wakes the tasks of any that are back.
    async fn follow_edit(&self, old: &PlanFile, new: &PlanFile) -> Result<()> {
        let record = self.read_record()?;
        let tasks = record.list_tasks(&self.connection.store().await?).await?;

        for entry in record.list_items().filter(|entry| !entry.is_earlier) {
            let Some(task) = tasks.get(&entry.mark) else { continue };
            if task.facts().is_withheld()
                && !self.is_withdrawn(&entry.mark)
                && let Some(client) = self.borrow_session()
            {
                client.run(WakeTask { key: task.key.clone() }).await?;
            }
            if !new.withdraws(&entry.part, old) {
                continue;
            }

            let fate = match task.status {
                TaskStatus::Completed => "but its work stays",
                status if status.is_final() => continue,
                _ if self.has_job(&entry.mark) => "but it has already started",
                _ => "so it won't start",
            };
            // With `--revert`, the command works even if the task is finished by then.
            let text = format!(
                "you've deleted or reworded \"{}\", {fate}; to drop it: agentcoord tasks cancel {} --revert",
                shorten_title(&entry.part.title),
                task.key
            );
            self.report(Event::Note { text });
        }
        Ok(())
    }
}
