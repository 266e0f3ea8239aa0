//! A list of locks, as `locks list` and `me` show it.

use agentcoord::core::lock::{Lock, LockMode, PathState};
use serde::Serialize;

use super::view::{LockTask, LockView, add_task_titles};
use super::worktrees::Worktrees;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::blocked::find_blocks;
use crate::operations::locks::committed::committed_locks;
use crate::operations::locks::conflicts::collect_roles;
use crate::output::grid::RowKind;
use crate::output::text::brief;
use crate::output::{Grid, Label, Page, Render, Tone, Total, ago, items};

/// A list of locks, sorted by path.
#[derive(Debug, Serialize)]
pub struct LockList {
    pub items: Vec<LockView>,
    #[serde(flatten)]
    pub total: Total,
}

impl Render for LockList {
    fn table(&self, page: &mut Page) {
        let is_shown = |lock: &&LockView| !(page.is_terminal() && lock.is_internal());
        let shown: Vec<&LockView> = self.items.iter().filter(is_shown).collect();
        let total = Total::exactly(self.total.number() - (self.items.len() - shown.len()));

        let grid = build_grid(&shown).or_line("nothing is locked");
        page.list(grid, total, "agentcoord locks", None);
    }

    items!(|lock| lock.path.clone());
}

fn build_grid(items: &[&LockView]) -> Grid {
    let mut grid = Grid::new([
        Label::Plain("PATH"),
        Label::Agent("HOLDER"),
        Label::Plain("WORKTREE"),
        Label::Plain("SINCE"),
        Label::Plain("ENDS"),
        Label::Plain("WAITING"),
        Label::Plain("TASK"),
        Label::Plain("INTENT"),
    ])
    .prose(["TASK", "INTENT"])
    .path("PATH");

    for lock in items {
        let mut names = Vec::from_iter(lock.waiter_names().into_iter().map(str::to_owned));
        names.extend(lock.refused.iter().map(|name| format!("{name} (refused)")));
        let cells = [
            lock.path.clone(),
            lock.holder_name().unwrap_or("-").to_owned(),
            lock.worktree_name().unwrap_or_default().to_owned(),
            lock.since.map(ago).unwrap_or_default(),
            lock.deadline.map(|at| at.ahead()).unwrap_or_default(),
            brief(&names),
            lock.task.as_ref().map(LockTask::label).unwrap_or_default(),
            lock.intent.clone().unwrap_or_default(),
        ];
        let tone = if names.is_empty() { Tone::Plain } else { Tone::Warn };
        grid.row(tone, cells).about(RowKind::Lock, &lock.path, lock.state());
    }
    grid
}

/// Leaves out a hook's lock if its owner has also locked the path explicitly, which covers every worktree.
fn hide_covered_locks(mut state: PathState) -> PathState {
    let is_covering = |lock: &&Lock| lock.checkout.is_none() && lock.mode == LockMode::Exclusive;
    let owners: Vec<String> = state
        .holders
        .iter()
        .filter(is_covering)
        .map(|lock| lock.owner.clone())
        .collect();

    state
        .holders
        .retain(|lock| lock.checkout.is_none() || !owners.contains(&lock.owner));
    state
}

impl LockList {
    /// Reads the locks that an agent holds or waits for, or all locks.
    pub async fn read(context: &Context, agent: Option<&str>, limit: usize) -> Result<Self, CliError> {
        let store = context.store().await?;
        let connection = context.connection().await?;
        let committed = committed_locks(context).await?;

        let (paths, agents) = loop {
            let (paths, agents) = tokio::try_join!(biased; store.locks().list(), store.agents().list(false))?;

            // Clean up first, or the list would show committed files and crashed holders. If the cleanup fails, for
            // example on a full disk, the list is still worth showing.
            let has_released = committed.release_listed(&paths).await.unwrap_or(false);
            if !has_released && !connection.evict_ended(&agents).await {
                break (paths, agents);
            }
        };

        let locks = paths.iter().flat_map(|(_, state)| &state.holders);
        let worktrees = Worktrees::find(context.settings(), &agents, locks);
        let blocks = find_blocks(&store, &agents).await?;
        let roles = collect_roles(agents);

        let mut items = Vec::new();
        for (path, state) in paths {
            for mut lock in LockView::for_path(&path, hide_covered_locks(state), &roles, &worktrees) {
                let holder = lock.holder_name().unwrap_or_default();
                let refused = blocks.iter().filter(|(_, block)| block.is_refusal_by(holder, &path));
                lock.refused = refused.map(|(name, _)| name.clone()).collect();
                items.push(lock);
            }
        }

        items.retain(|lock| agent.is_none_or(|name| lock.involves(name)));
        let total = Total::exactly(items.len());
        items.truncate(limit);
        add_task_titles(&store, &mut items).await?;
        Ok(Self { items, total })
    }
}
