//! How locks and grants appear in command output.

use agentcoord::backend::Store;
use agentcoord::core::ids::Token;
use agentcoord::core::lock::{Grant, Lock, LockMode, LockPath, PathState, Waiter};
use agentcoord_history::is_internal_lock;
use indexmap::IndexMap;
use serde::Serialize;

use super::worktrees::Worktrees;
use crate::context::Context;
use crate::operations::locks::conflicts::{LockAgent, Roles};
use crate::operations::tasks::titles::read_titles;
use crate::output::text::task_label;
use crate::output::{Page, Stamp};

/// One holder of a path, and the waiters for the path.
#[derive(Clone, Debug, Default, Serialize)]
pub struct LockView {
    pub path: String,
    pub(super) mode: LockMode,
    /// `None` if the path has waiters but no current holder.
    pub(super) token: Option<u64>,
    /// The lock's ID, which stays the same if its holder acquires it again.
    #[serde(skip)]
    pub number: Option<Token>,
    pub holder: Option<LockAgent>,
    /// The root of the one worktree that a hook's lock applies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worktree: Option<String>,
    /// The task whose claim the lock is held under, and will be released with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<LockTask>,
    pub intent: Option<String>,
    pub(super) since: Option<Stamp>,
    pub deadline: Option<Stamp>,
    pub waiters: Vec<WaiterView>,
    /// The agents that it has blocked, and that haven't joined its queue. Only a list of locks has them.
    #[serde(skip)]
    pub refused: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct LockTask {
    id: String,
    title: String,
}

impl LockTask {
    /// Finds the task that a lock is held for. The title is added later.
    ///
    /// An owner path lists nested owners from the outside in, separated by slashes. A claim appears in it as
    /// `TASK:TOKEN`, with the task's ID in hex, as in `SESSION/3fa9c2:17`. If there are several, the innermost counts.
    fn from_owner(owner: &str) -> Option<Self> {
        let claims = owner.rsplit('/').filter_map(|part| part.split_once(':'));
        let id = claims
            .map(|(id, _)| id)
            .find(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))?;

        Some(Self {
            id: id.to_owned(),
            title: String::new(),
        })
    }

    pub fn label(&self) -> String {
        task_label(&self.id, &self.title)
    }
}

/// Fills in the titles of the tasks that these locks are held for.
pub(super) async fn add_task_titles(store: &Store, locks: &mut [LockView]) -> agentcoord::Result<()> {
    let keys = locks.iter().filter_map(|lock| Some(lock.task.as_ref()?.id.clone()));
    let titles = read_titles(store, keys.collect()).await?;

    for task in locks.iter_mut().filter_map(|lock| lock.task.as_mut()) {
        task.title = titles.get(&task.id).cloned().unwrap_or_default();
    }
    Ok(())
}

#[derive(Clone, Debug, Serialize)]
pub struct WaiterView {
    /// False if the agent is only waiting for the path to be free, and won't lock it.
    pub(super) takes: bool,
    pub(super) agent: LockAgent,
    pub(super) intent: Option<String>,
    pub(super) since: Stamp,
}

impl WaiterView {
    fn new(waiter: Waiter, roles: &Roles) -> Self {
        let takes = waiter.acquires();
        let waiter = waiter.record;

        let agent = LockAgent::new(waiter.agent, waiter.name, roles);
        Self {
            takes,
            agent,
            intent: waiter.intent,
            since: Stamp(waiter.since),
        }
    }
}

impl LockView {
    /// Returns whether one of our commands has taken the lock for its own purposes. A person can take the same lock,
    /// for example to pause the merge queue, and then it doesn't count as internal.
    pub(super) fn is_internal(&self) -> bool {
        let is_command = |holder: &LockAgent| holder.role.as_deref() == Some("command");
        is_internal_lock(&self.path) && self.holder.as_ref().is_none_or(is_command)
    }

    /// Returns one entry per holder of a path, with the waiters attached to the first. If there's no holder, the
    /// waiters get an entry of their own.
    pub(super) fn for_path(path: &LockPath, state: PathState, roles: &Roles, worktrees: &Worktrees) -> Vec<Self> {
        let mut waiters: Vec<_> = state
            .waiters
            .into_iter()
            .map(|waiter| WaiterView::new(waiter, roles))
            .collect();

        // The first holder takes the waiters, which leaves an empty list for the others.
        let mut views: Vec<Self> = state
            .holders
            .into_iter()
            .map(|lock| Self::for_holder(path, lock, std::mem::take(&mut waiters), roles, worktrees))
            .collect();

        if views.is_empty() && !waiters.is_empty() {
            views.push(Self {
                path: path.to_string(),
                waiters,
                ..Self::default()
            });
        }
        views
    }

    pub fn holder_name(&self) -> Option<&str> {
        self.holder.as_ref().map(|holder| holder.name.as_str())
    }

    pub fn waiter_names(&self) -> Vec<&str> {
        self.waiters.iter().map(|waiter| waiter.agent.name.as_str()).collect()
    }

    /// Returns whether the named agent holds the path or is waiting for it.
    pub(super) fn involves(&self, name: &str) -> bool {
        self.holder_name() == Some(name) || self.waiter_names().contains(&name)
    }

    /// Returns the last component of the worktree's path, which is the name people know it by.
    pub fn worktree_name(&self) -> Option<&str> {
        self.worktree.as_deref()?.rsplit(['/', '\\']).next()
    }

    /// Returns "held", or "free" if the path only has waiters.
    pub(super) fn state(&self) -> &'static str {
        if self.holder.is_some() { "held" } else { "free" }
    }

    fn for_holder(path: &LockPath, lock: Lock, waiters: Vec<WaiterView>, roles: &Roles, worktrees: &Worktrees) -> Self {
        let worktree = worktrees.root_of(&lock);
        let Lock {
            record: lock,
            deadline_at,
        } = lock;
        Self {
            path: path.to_string(),
            mode: lock.mode,
            token: Some(lock.token.0),
            number: Some(lock.number),
            holder: Some(LockAgent::new(lock.agent, lock.name, roles)),
            worktree,
            task: LockTask::from_owner(&lock.owner),
            intent: lock.intent,
            since: Some(Stamp(lock.since)),
            deadline: deadline_at.map(Stamp),
            waiters,
            refused: Vec::new(),
        }
    }
}

/// A grant, as `acquire` and `renew` show it.
#[derive(Clone, Debug, Serialize)]
pub struct GrantView {
    #[serde(skip)]
    pub number: Token,
    pub locks: Vec<GrantedPath>,
    pub(super) token: u64,
    /// The lock's ID, for `release --id`.
    pub id: String,
    pub reacquired: bool,
}

#[derive(Clone, Debug, Serialize)]
pub struct GrantedPath {
    pub path: String,
    /// True if the file doesn't exist yet.
    pub is_new: bool,
    pub(super) mode: LockMode,
    pub(super) deadline: Option<Stamp>,
}

impl GrantView {
    pub fn new(context: &Context, grant: Grant) -> Self {
        let deadline = grant.deadline_at.map(Stamp);
        let path = |path: &LockPath| {
            let is_file = !path.as_str().starts_with('@');
            let is_new = is_file && context.settings().root.join(path.as_str()).symlink_metadata().is_err();
            GrantedPath {
                path: path.to_string(),
                is_new,
                mode: grant.mode,
                deadline,
            }
        };

        Self {
            number: grant.number,
            locks: grant.paths.iter().map(path).collect(),
            token: grant.token.0,
            id: grant.number.to_string(),
            reacquired: grant.reacquired,
        }
    }

    /// Prints the paths, grouping those with the same details on one line.
    pub fn print(&self, verb: &str, page: &mut Page) {
        let mut lines: IndexMap<String, Vec<&str>> = IndexMap::new();
        for lock in &self.locks {
            let what = match (lock.is_new, lock.path.ends_with('/')) {
                (true, true) => Some("new directory".to_owned()),
                (true, false) => Some("new file".to_owned()),
                (_, true) => Some("the directory and everything in it".to_owned()),
                _ => None,
            };
            let until = lock.deadline.map(|at| format!("expires {}", at.ahead()));
            let facts: Vec<String> = what.into_iter().chain(until).collect();
            lines.entry(facts.join(", ")).or_default().push(&lock.path);
        }

        for (facts, paths) in lines {
            page.line(format!("{verb} {} ({facts})", paths.join(", ")));
        }
    }
}
