//! The locks on some paths, on their parent directories, and on anything inside them.

use std::collections::BTreeMap;

use agentcoord::core::lock::LockPath;
use serde::Serialize;

use super::view::{LockTask, LockView, add_task_titles};
use super::worktrees::Worktrees;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::agents::{AgentScope, list_agents};
use crate::operations::locks::committed::release_committed;
use crate::operations::locks::conflicts::{LockAgent, collect_roles};
use crate::output::{Label, Page, Render, ago, json};

/// The locks on the paths, on their parent directories, and on anything inside them.
#[derive(Debug, Serialize)]
pub struct View {
    paths: Vec<LockPath>,
    items: Vec<LockView>,
}

impl View {
    /// Lists the locks on the paths themselves, and on their parent directories.
    pub fn list_covering(&self) -> Vec<&LockView> {
        let covering: Vec<LockPath> = self.paths.iter().flat_map(LockPath::covering).collect();
        let is_covering = |lock: &&LockView| covering.iter().any(|path| path.as_str() == lock.path);
        self.items.iter().filter(is_covering).collect()
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if self.items.is_empty() {
            let paths: Vec<&str> = self.paths.iter().map(LockPath::as_str).collect();
            let verb = if paths.len() == 1 { "is" } else { "are" };
            page.line(format!("{} {verb} free", paths.join(", ")));
        }

        for lock in &self.items {
            page.set_state(lock.state());
            page.fields([
                (Label::Subject("path"), Some(lock.path.clone())),
                (
                    Label::Plain("holder"),
                    lock.holder.as_ref().map(|who| format!("{} ({})", who.name, who.id)),
                ),
                (
                    Label::Plain("role"),
                    lock.holder.as_ref().and_then(|who| who.role.clone()),
                ),
                (Label::Plain("worktree"), lock.worktree.clone()),
                (Label::Plain("task"), lock.task.as_ref().map(LockTask::label)),
                (Label::Plain("intent"), lock.intent.clone()),
                (Label::Argument("token"), lock.token.map(|token| token.to_string())),
                (Label::Plain("taken"), lock.since.map(ago)),
                (Label::Plain("ends"), lock.deadline.map(|at| at.ahead())),
            ]);

            for waiter in &lock.waiters {
                let why = waiter.intent.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
                let LockAgent { name, id, .. } = &waiter.agent;
                page.line(format!("waits   {name} ({id}), queued {}{why}", ago(waiter.since)));
            }
        }
    }

    fn ids(&self) -> Vec<String> {
        self.items
            .iter()
            .filter_map(|lock| lock.token.map(|token| token.to_string()))
            .collect()
    }

    fn digest(&self) -> Option<String> {
        let is_own = |lock: &&LockView| self.paths.iter().any(|path| path.as_str() == lock.path);
        let numbers = self.items.iter().filter(is_own).filter_map(|lock| lock.number);
        Some(numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(","))
    }

    fn lines(&self) -> Option<json::Lines> {
        json::lines(&self.items)
    }
}

/// Shows the locks.
///
/// # Errors
/// `INVALID` if an argument isn't a valid path.
pub async fn read_locks(context: &Context, paths: &[String]) -> Result<View, CliError> {
    let paths = context.locked_paths(paths).await?;
    release_committed(context, &paths).await?;

    let agents = list_agents(context, AgentScope::Live).await?;
    let store = context.store().await?;

    // Deduplicate by path, because a directory's lock turns up once for each file inside it.
    let mut around = BTreeMap::new();
    for path in &paths {
        around.extend(store.locks().around(path).await?);
    }

    let locks = around.values().flat_map(|state| &state.holders);
    let worktrees = Worktrees::find(context.settings(), &agents, locks);
    let roles = collect_roles(agents);
    let mut items: Vec<_> = around
        .into_iter()
        .flat_map(|(path, state)| LockView::for_path(&path, state, &roles, &worktrees))
        .collect();

    add_task_titles(&store, &mut items).await?;
    Ok(View { paths, items })
}
