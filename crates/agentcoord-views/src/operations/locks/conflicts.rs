//! Explains who is in the way of a lock request, both while it waits and when it's refused.

use std::collections::BTreeMap;

use agentcoord::Error;
use agentcoord::backend::Store;
use agentcoord::core::agent::Agent;
use agentcoord::core::boxed;
use agentcoord::core::error::Waits;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Acquire, Conflict, Grant, LockPath};
use agentcoord_caller::merge_conflicts;
use agentcoord_util::escape::{mention, quote, quote_excerpt, quote_path};
use indexmap::IndexMap;
use serde::Serialize;
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::outcomes::record_lock_refusal;
use crate::output::{Stamp, ago};

/// Agent roles, by agent ID.
pub type Roles = BTreeMap<String, String>;

pub(crate) fn collect_roles(agents: Vec<Agent>) -> Roles {
    agents.into_iter().map(|agent| (agent.key, agent.role)).collect()
}

/// An agent that holds a lock or waits for one.
#[derive(Clone, Debug, Serialize)]
pub struct LockAgent {
    pub id: String,
    pub name: String,
    pub role: Option<String>,
}

impl LockAgent {
    pub fn new(id: String, name: String, roles: &Roles) -> Self {
        let role = roles.get(&id).cloned();
        Self { id, name, role }
    }
}

/// A lock or an earlier waiter that blocks a request.
#[derive(Clone, Debug, Serialize)]
pub struct ConflictView {
    path: String,
    holder: LockAgent,
    waiting: bool,
    intent: Option<String>,
    since: Stamp,
    deadline: Option<Stamp>,
}

impl ConflictView {
    fn new(conflict: &Conflict, roles: &Roles) -> Self {
        Self {
            path: conflict.path.to_string(),
            holder: LockAgent::new(conflict.agent.clone(), conflict.name.clone(), roles),
            waiting: conflict.waiting,
            intent: conflict.intent.clone(),
            since: Stamp(conflict.since),
            deadline: conflict.deadline_at.map(Stamp),
        }
    }

    /// Returns the path, its holder and their reason, on one line.
    pub fn summarize(&self) -> String {
        let reason = format_reason(self.intent.as_deref());
        format!("{} ({}{reason})", mention(&self.path), mention(&self.holder.name))
    }
}

fn format_reason(intent: Option<&str>) -> String {
    intent
        .map(|intent| format!(": {}", quote_excerpt(intent)))
        .unwrap_or_default()
}

/// Returns one view for each blocked path.
pub async fn view_conflicts(context: &Context, mut conflicts: Vec<Conflict>) -> Vec<ConflictView> {
    conflicts.dedup_by(|next, first| next.path == first.path);

    // The caller holds a lock by now, and reporting that matters more than showing other agents' roles.
    let agents = match context.store().await {
        Ok(store) if !conflicts.is_empty() => store.agents().list(false).await.unwrap_or_default(),
        _ => Vec::new(),
    };

    let roles = collect_roles(agents);
    conflicts
        .iter()
        .map(|conflict| ConflictView::new(conflict, &roles))
        .collect()
}

/// Describes what a request for `paths` is waiting for: the paths that others hold, each with its holder, their reason,
/// and our place in the queue.
#[boxed]
pub async fn describe_blockers(store: &Store, paths: &[LockPath], session: &Id) -> Result<String, CliError> {
    let mut paths_by_blocker: IndexMap<String, Vec<String>> = IndexMap::new();

    for path in paths {
        for (held_path, state) in store.locks().around(path).await? {
            let ahead = state
                .waiters
                .iter()
                .filter(|waiter| waiter.acquires() && waiter.session != *session)
                .count();
            let position = if ahead > 0 {
                format!(", {ahead} ahead of you")
            } else {
                String::new()
            };

            // The caller's own locks are never in its way.
            for lock in state.holders.iter().filter(|lock| lock.session != *session) {
                let blocker = format!(
                    "{}{}{position}",
                    mention(&lock.name),
                    format_reason(lock.intent.as_deref())
                );
                paths_by_blocker.entry(blocker).or_default().push(mention(&held_path));
            }
        }
    }

    // A request may also be waiting behind others for files that nobody holds right now.
    if paths_by_blocker.is_empty() {
        return Ok(paths.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "));
    }

    let groups = paths_by_blocker.into_iter().map(|(blocker, mut paths)| {
        paths.dedup();
        format!("{} ({blocker})", paths.join(", "))
    });
    Ok(groups.collect::<Vec<_>>().join("; "))
}

/// Why a lock request wasn't granted.
#[derive(Debug)]
pub enum Refusal {
    Contended {
        conflicts: Vec<Conflict>,
        /// The ID of the agent that made the request.
        requester: String,
        roles: Roles,
    },
    /// The wait would never end, so the caller has to decide what to release first.
    Deadlock(Vec<Waits>),
    TimedOut,
}

/// Returns the grant in `outcome`, or else reads what's needed to explain why there is none.
#[boxed]
pub async fn check_outcome(
    context: &Context,
    session: &Id,
    outcome: Acquire,
) -> Result<Result<Grant, Refusal>, CliError> {
    let refusal = match outcome {
        Acquire::Granted(grant) => return Ok(Ok(grant)),
        Acquire::Contended { mut conflicts } => {
            merge_conflicts(&mut conflicts);
            let store = context.store().await?;
            let requester = store.session(session).await?.map(|session| session.agent);
            Refusal::Contended {
                conflicts,
                requester: requester.unwrap_or_default(),
                roles: collect_roles(store.agents().list(false).await?),
            }
        }
        Acquire::Deadlock { cycle } => Refusal::Deadlock(cycle),
        Acquire::Queued { .. } | Acquire::Lapsed { .. } | Acquire::Free => Refusal::TimedOut,
    };
    Ok(Err(refusal))
}

impl Refusal {
    /// Adds the refusal of a request for `wanted` to the event log.
    pub async fn record(&self, context: &Context, wanted: &[LockPath]) {
        let conflicts = match self {
            Self::Contended { conflicts, .. } => conflicts.as_slice(),
            Self::Deadlock(_) | Self::TimedOut => &[],
        };
        record_lock_refusal(context, wanted, conflicts).await;
    }

    /// Builds the error. `arguments` are the paths as the user typed them, so that the suggested commands work in the
    /// same directory.
    pub fn to_error(&self, arguments: &[String]) -> CliError {
        let quoted = quote_paths(arguments);
        let acquire_command = format!("agentcoord locks acquire {quoted} --wait 10m");
        let show_command = format!(
            "agentcoord locks show {}",
            quote_paths(arguments.get(..1).unwrap_or_default())
        );

        match self {
            Self::Contended {
                conflicts,
                requester,
                roles,
            } => {
                let sentences: Vec<_> = conflicts
                    .iter()
                    .map(|conflict| describe_conflict(conflict, requester))
                    .collect();
                let views: Vec<_> = conflicts
                    .iter()
                    .map(|conflict| ConflictView::new(conflict, roles))
                    .collect();

                CliError::new(Exit::Held, "LOCK_HELD", sentences.join("; "))
                    .retryable()
                    .details(json!({"conflicts": views}))
                    .next(
                        "wait until the lock is free",
                        format!("agentcoord locks wait {quoted} --wait 10m"),
                    )
                    .next("wait and take the lock", acquire_command)
            }
            Self::Deadlock(cycle) => {
                let message = Error::Deadlock { cycle: cycle.clone() }.to_string();
                CliError::new(Exit::Held, "DEADLOCK", message)
                    .details(json!({"cycle": cycle}))
                    .next("commit your locked files first", "agentcoord commit -m MESSAGE")
                    .next("show the holder", show_command)
            }
            Self::TimedOut => {
                let message = format!("timed out waiting for {}", arguments.join(", "));
                CliError::new(Exit::Held, "LOCK_HELD", message)
                    .retryable()
                    .details(json!({"conflicts": [], "paths": arguments}))
                    .next("show the holder", show_command)
                    .next("wait longer", acquire_command)
            }
        }
    }
}

fn describe_conflict(conflict: &Conflict, requester: &str) -> String {
    let Conflict { path, name, agent, .. } = conflict;
    let path = mention(path);
    let name = mention(name);

    // Seeing its own name wouldn't explain to an agent why it has to wait.
    let name = if agent == requester {
        format!("another command run by {name}")
    } else {
        name
    };
    let intent = conflict
        .intent
        .as_ref()
        .map(|intent| format!(", {}", quote(intent)))
        .unwrap_or_default();
    let since = ago(Stamp(conflict.since));

    if conflict.waiting {
        return format!("{name} (agent ID {agent}{intent}) is ahead in the queue for {path}, queued {since}");
    }

    let expiry = conflict
        .deadline_at
        .map(|deadline| format!(", expires {}", Stamp(deadline).ahead()))
        .unwrap_or_default();
    format!("{path} is locked by {name} (agent ID {agent}{intent}), taken {since}{expiry}")
}

/// Joins paths into the arguments of a shell command.
pub fn quote_paths(paths: &[String]) -> String {
    paths
        .iter()
        .map(|path| quote_path(path.as_bytes()))
        .collect::<Vec<_>>()
        .join(" ")
}
