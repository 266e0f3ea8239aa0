//! Locks as answers show them, and the errors for requests that are not granted.

use std::collections::BTreeMap;

use agentcoord::core::agent::Agent;
use agentcoord::core::boxed;
use agentcoord::core::error::Waits;
use agentcoord::core::ids::{Id, Token};
use agentcoord::core::lock::{Acquire, Conflict, Grant, Lock, LockMode, LockPath, PathState, Waiter};
use agentcoord::core::store::Backend;
use agentcoord::escape::excerpt;
use agentcoord::{Error, Store};
use agentcoord_system::quote::shell_quote;
use serde::Serialize;
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Page, Stamp, ago};

/// Roles of agents, by key.
pub(super) type Roles = BTreeMap<String, String>;

pub(super) fn roles(agents: Vec<Agent>) -> Roles {
    agents.into_iter().map(|agent| (agent.key, agent.role)).collect()
}

/// The agent of a holder or a waiter.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Who {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) role: Option<String>,
}

impl Who {
    fn new(id: String, name: String, roles: &Roles) -> Self {
        Self {
            role: roles.get(&id).cloned(),
            id,
            name,
        }
    }
}

/// One holder of a path, and the waiters for the path.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct LockView {
    pub(super) path: String,
    pub(super) mode: LockMode,
    /// None when the path has waiters, but no holder at this moment.
    pub(super) token: Option<u64>,
    pub(super) holder: Option<Who>,
    pub(super) intent: Option<String>,
    pub(super) since: Option<Stamp>,
    pub(super) deadline: Option<Stamp>,
    pub(super) waiters: Vec<WaiterView>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct WaiterView {
    /// False when it waits without taking the path.
    pub(super) takes: bool,
    pub(super) agent: Who,
    pub(super) intent: Option<String>,
    pub(super) since: Stamp,
}

impl WaiterView {
    fn new(waiter: Waiter, roles: &Roles) -> Self {
        let (takes, waiter) = (waiter.takes(), waiter.record);
        let agent = Who::new(waiter.agent, waiter.name, roles);
        Self {
            takes,
            agent,
            intent: waiter.intent,
            since: Stamp(waiter.since),
        }
    }
}

impl LockView {
    /// Returns an entry for each holder of a path, the first with the waiters. Without a holder, the waiters have one
    /// entry.
    pub(super) fn of(path: &LockPath, state: PathState, roles: &Roles) -> Vec<Self> {
        let mut waiters: Vec<_> = state.waiters.into_iter().map(|w| WaiterView::new(w, roles)).collect();
        let mut views: Vec<Self> = state
            .holders
            .into_iter()
            .map(|lock| Self::held(path, lock, std::mem::take(&mut waiters), roles))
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

    /// Returns whether the agent of this name holds the path or waits for it.
    pub(super) fn concerns(&self, name: &str) -> bool {
        self.holder
            .iter()
            .chain(self.waiters.iter().map(|waiter| &waiter.agent))
            .any(|agent| agent.name == name)
    }

    /// Returns its state: held, or only waited for.
    pub(super) fn standing(&self) -> &'static str {
        if self.holder.is_some() { "held" } else { "free" }
    }

    fn held(path: &LockPath, lock: Lock, waiters: Vec<WaiterView>, roles: &Roles) -> Self {
        let Lock {
            record: lock,
            deadline_at,
        } = lock;
        Self {
            path: path.to_string(),
            mode: lock.mode,
            token: Some(lock.token.0),
            holder: Some(Who::new(lock.agent, lock.name, roles)),
            intent: lock.intent,
            since: Some(Stamp(lock.since)),
            deadline: deadline_at.map(Stamp),
            waiters,
        }
    }
}

/// Adds a path to those of which the same is said.
fn add<T>(groups: &mut Vec<(String, Vec<T>)>, said: String, path: T) {
    match groups.iter_mut().find(|(known, _)| *known == said) {
        Some((_, paths)) => paths.push(path),
        None => groups.push((said, vec![path])),
    }
}

/// Describes what a request for paths waits for: only those that others hold, with the holder, its reason, and the place in the
/// queue.
///
/// # Errors
/// When the store cannot be read.
#[boxed]
pub(super) async fn awaited(store: &Store, paths: &[LockPath], session: &Id) -> Result<String, CliError> {
    let mut blocked: Vec<(String, Vec<String>)> = Vec::new();
    for path in paths {
        for (held, state) in store.locks().around(path).await? {
            let ahead = state
                .waiters
                .iter()
                .filter(|waiter| waiter.takes() && waiter.session != *session)
                .count();
            let place = if ahead > 0 {
                format!(", {ahead} ahead of you")
            } else {
                String::new()
            };
            // The locks of the caller are never in its own way.
            let others = state.holders.iter().filter(|lock| lock.session != *session);
            for lock in others {
                let why = lock
                    .intent
                    .as_ref()
                    .map(|why| format!(": {}", excerpt(why)))
                    .unwrap_or_default();
                add(&mut blocked, format!("{}{why}{place}", lock.name), held.to_string());
            }
        }
    }
    // The request can also wait behind others for files that nothing holds at this moment.
    if blocked.is_empty() {
        return Ok(paths.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "));
    }
    let lines = blocked.into_iter().map(|(said, mut paths)| {
        paths.dedup();
        format!("{} ({said})", paths.join(", "))
    });
    Ok(lines.collect::<Vec<_>>().join("; "))
}

/// A grant, as `acquire` and `renew` show it.
#[derive(Clone, Debug, Serialize)]
pub(super) struct GrantView {
    #[serde(skip)]
    pub(super) number: Token,
    pub(super) locks: Vec<GrantedPath>,
    pub(super) token: u64,
    /// The id of the lock, for `release --id`.
    pub(super) id: String,
    /// The same under its older name.
    handle: String,
    pub(super) reacquired: bool,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct GrantedPath {
    pub(super) path: String,
    /// True when there is no file of that name yet.
    pub(super) is_new: bool,
    pub(super) mode: LockMode,
    pub(super) deadline: Option<Stamp>,
}

impl GrantView {
    pub(super) fn new(context: &Context, grant: Grant) -> Self {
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
            handle: grant.number.to_string(),
            reacquired: grant.reacquired,
        }
    }

    /// Prints one line for all paths of which the same is said.
    pub(super) fn table(&self, verb: &str, page: &mut Page) {
        let mut lines: Vec<(String, Vec<&str>)> = Vec::new();
        for lock in &self.locks {
            let what = match (lock.is_new, lock.path.ends_with('/')) {
                (true, true) => Some("new directory".to_owned()),
                (true, false) => Some("new file".to_owned()),
                (_, true) => Some("the directory with everything in it".to_owned()),
                _ => None,
            };
            let until = lock.deadline.map(|at| format!("expires {}", at.ahead()));
            let facts: Vec<String> = what.into_iter().chain(until).collect();
            add(&mut lines, facts.join(", "), &lock.path);
        }
        for (facts, paths) in lines {
            page.line(format!("{verb} {} ({facts})", paths.join(", ")));
        }
    }
}

/// A lock or an older waiter that blocks a request.
#[derive(Clone, Debug, Serialize)]
pub(super) struct ConflictView {
    path: String,
    holder: Who,
    waiting: bool,
    intent: Option<String>,
    since: Stamp,
    deadline: Option<Stamp>,
}

impl ConflictView {
    fn new(conflict: &Conflict, roles: &Roles) -> Self {
        Self {
            path: conflict.path.to_string(),
            holder: Who::new(conflict.agent.clone(), conflict.name.clone(), roles),
            waiting: conflict.waiting,
            intent: conflict.intent.clone(),
            since: Stamp(conflict.since),
            deadline: conflict.deadline_at.map(Stamp),
        }
    }

    /// Returns the path, its holder and the reason.
    pub(super) fn brief(&self) -> String {
        let why = self
            .intent
            .as_ref()
            .map(|why| format!(": {}", excerpt(why)))
            .unwrap_or_default();
        format!("{} ({}{why})", self.path, self.holder.name)
    }
}

/// Returns what blocks some files, one entry for each path.
pub(super) async fn blocking(context: &Context, mut conflicts: Vec<Conflict>) -> Vec<ConflictView> {
    conflicts.dedup_by(|next, first| next.path == first.path);
    // The caller holds a lock by now, so its answer is worth more than the roles of others.
    let agents = match context.store().await {
        Ok(store) if !conflicts.is_empty() => store.agents().list(false).await.unwrap_or_default(),
        _ => Vec::new(),
    };
    let roles = roles(agents);
    conflicts
        .iter()
        .map(|conflict| ConflictView::new(conflict, &roles))
        .collect()
}

/// Returns the grant of a session, or the error that names what blocks it. `paths` are the user's own words, so that
/// the commands in the error work in the same directory.
#[boxed]
pub(super) async fn granted(
    context: &Context,
    session: &Id,
    outcome: Acquire,
    paths: &[String],
) -> Result<Grant, CliError> {
    match outcome {
        Acquire::Granted(grant) => Ok(grant),
        Acquire::Contended { conflicts } => {
            let store = context.store().await?;
            let caller = store
                .session(session)
                .await?
                .map(|session| session.agent)
                .unwrap_or_default();
            Err(contended(
                &conflicts,
                &caller,
                paths,
                &roles(store.agents().list(false).await?),
            ))
        }
        Acquire::Deadlock { cycle } => Err(deadlock(&cycle, paths)),
        Acquire::Queued { .. } | Acquire::Lapsed { .. } | Acquire::Free => {
            let message = format!("timed out waiting for {}", paths.join(", "));
            let error = CliError::new(Exit::Held, "LOCK_HELD", message).retryable();
            let details = json!({"conflicts": [], "paths": paths});
            Err(error
                .details(details)
                .next("show the holder", show(paths))
                .next("wait longer", queue(paths)))
        }
    }
}

/// Returns the error for a wait that would never end. The caller decides what to release first.
fn deadlock(cycle: &[Waits], paths: &[String]) -> CliError {
    let message = Error::Deadlock { cycle: cycle.to_vec() }.to_string();
    CliError::new(Exit::Held, "DEADLOCK", message)
        .details(json!({"cycle": cycle}))
        .next("first commit what you hold", "agentcoord commit -m MESSAGE")
        .next("show the holder", show(paths))
}

fn contended(conflicts: &[Conflict], caller: &str, paths: &[String], roles: &Roles) -> CliError {
    let lines: Vec<String> = conflicts.iter().map(|conflict| sentence(conflict, caller)).collect();
    let details: Vec<_> = conflicts
        .iter()
        .map(|conflict| ConflictView::new(conflict, roles))
        .collect();
    CliError::new(Exit::Held, "LOCK_HELD", lines.join("; "))
        .retryable()
        .details(json!({"conflicts": details}))
        .next(
            "wait until it is free",
            format!("agentcoord locks wait {} --wait 10m", words(paths)),
        )
        .next("wait and lock it", queue(paths))
}

/// Describes what blocks a request of the agent `caller`. That may be another command of the same agent.
fn sentence(conflict: &Conflict, caller: &str) -> String {
    let Conflict { path, name, agent, .. } = conflict;
    // Its own name would not tell the agent why it has to wait.
    let name = if agent == caller {
        format!("another command of {name}")
    } else {
        name.clone()
    };
    let intent = conflict
        .intent
        .as_ref()
        .map(|why| format!(", \"{why}\""))
        .unwrap_or_default();
    let since = ago(Stamp(conflict.since));
    if conflict.waiting {
        return format!("{name} ({agent}{intent}) is ahead in the queue for {path}, queued {since}");
    }
    let until = conflict
        .deadline_at
        .map(|at| format!(", expires {}", Stamp(at).ahead()))
        .unwrap_or_default();
    format!("{path} is locked by {name} ({agent}{intent}), taken {since}{until}")
}

pub(super) fn words(paths: &[String]) -> String {
    paths.iter().map(|path| shell_quote(path)).collect::<Vec<_>>().join(" ")
}

fn queue(paths: &[String]) -> String {
    format!("agentcoord locks acquire {} --wait 10m", words(paths))
}

fn show(paths: &[String]) -> String {
    format!("agentcoord locks show {}", words(paths.get(..1).unwrap_or_default()))
}
