//! Selects some of the caller's locks by path or id, for `locks release` and `locks renew`.

use std::collections::BTreeMap;
use std::path::Path;

use agentcoord::core::ids::Token;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::{Error, Noun};
use agentcoord_caller::IfUnknown;
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// Some of the caller's locks.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct LockSelector {
    /// Paths in the worktree, or @names
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    /// The lock's id from `locks acquire -o id`: all paths of that call
    #[arg(long, value_name = "ID", alias = "handle")]
    id: Option<u64>,
    /// All locks of this agent
    #[arg(long)]
    all: bool,
}

/// A selected lock, and the selected ones of its paths; an empty list selects all.
pub(super) struct SelectedLock {
    pub(super) actor: Actor,
    pub(super) number: Token,
    pub(super) paths: Vec<LockPath>,
}

impl LockSelector {
    /// Calls `act` for each selected lock. A lock that is not held does not stop the others.
    ///
    /// # Errors
    /// `STALE` with each path that is not held, its holder, and the paths that were treated; those of `act`.
    pub(super) async fn each<T>(
        &self,
        context: &Context,
        done: &str,
        act: impl AsyncFn(&SelectedLock) -> agentcoord::Result<T>,
    ) -> Result<Vec<T>, CliError> {
        let (locks, mut missing) = self.locks(context).await?;
        let (mut outcomes, mut treated) = (Vec::new(), Vec::new());
        for selected in locks {
            match act(&selected).await {
                Ok(outcome) => {
                    outcomes.push(outcome);
                    treated.extend(selected.paths);
                }
                // The lock has ended since it was looked up. With `--all`, that is no error.
                Err(Error::Stale { noun: Noun::Lock, .. }) if self.id.is_none() => {
                    missing.extend(selected.paths.into_iter().filter(|_| !self.all));
                }
                Err(error) => return Err(error.into()),
            }
        }
        if missing.is_empty() {
            Ok(outcomes)
        } else {
            Err(not_held(context, &missing, done, &treated).await?)
        }
    }

    /// Returns the selected locks, and the paths that the caller does not hold. A path selects the lock of the nearest
    /// owner: the caller, else one above it.
    async fn locks(&self, context: &Context) -> Result<(Vec<SelectedLock>, Vec<LockPath>), CliError> {
        let owner = context.invocation().lock_owner(IfUnknown::Fail).await?;
        if let Some(id) = self.id {
            return Ok((
                vec![SelectedLock {
                    actor: owner.actor(),
                    number: Token(id),
                    paths: Vec::new(),
                }],
                Vec::new(),
            ));
        }
        let (path_of_owner, held) = owner.usable_locks(&context.store().await?).await?;
        let selected = |lock: &Lock, paths| SelectedLock {
            actor: Actor::Session(lock.session.clone()),
            number: lock.number,
            paths,
        };
        if self.all {
            let own = held.iter().filter(|lock| lock.owner == path_of_owner);
            return Ok((own.map(|lock| selected(lock, lock.paths.clone())).collect(), Vec::new()));
        }
        let (mut locks, mut missing) = (BTreeMap::<Token, SelectedLock>::new(), Vec::new());
        for word in &self.paths {
            let typed = context.lock_path(word)?;
            let path = as_now(&context.settings().root, &typed);
            let named = |held: &&LockPath| as_now(&context.settings().root, held) == path;
            let Some(nearest) = held.iter().find(|lock| lock.paths.iter().any(|held| named(&held))) else {
                missing.push(typed);
                continue;
            };
            // One owner can have a path in several locks. The file is free only without all of them.
            for lock in held.iter().filter(|lock| lock.owner == nearest.owner) {
                for path in lock.paths.iter().filter(named) {
                    let paths = &mut locks
                        .entry(lock.number)
                        .or_insert_with(|| selected(lock, Vec::new()))
                        .paths;
                    if !paths.contains(path) {
                        paths.push(path.clone());
                    }
                }
            }
        }
        Ok((locks.into_values().collect(), missing))
    }
}

/// Returns a path as it is compared with one that was locked earlier.
fn as_now(root: &Path, path: &LockPath) -> String {
    // The file may have got a name in the other form of Unicode since it was locked.
    let stored = || agentcoord::lock_path(root, root, path.as_str()).ok();
    let stored = if path.as_str().is_ascii() { None } else { stored() };
    // A directory may have been created or removed since then, so a final `/` does not count.
    stored
        .as_ref()
        .unwrap_or(path)
        .as_str()
        .trim_end_matches('/')
        .to_owned()
}

/// Returns the error for paths that the caller does not hold. It also lists the paths that were `done`.
async fn not_held(
    context: &Context,
    missing: &[LockPath],
    done: &str,
    treated: &[LockPath],
) -> Result<CliError, CliError> {
    let store = context.store().await?;
    let (mut sentences, mut paths) = (Vec::new(), Vec::new());
    for path in missing {
        let holder = store
            .locks()
            .at(path)
            .await?
            .holders
            .into_iter()
            .next()
            .map(|lock| lock.record.name);
        sentences.push(match &holder {
            Some(name) => format!("{path} is locked by {name}, not by you"),
            None => format!("{path} is not locked"),
        });
        paths.push(json!({"path": path, "holder": holder}));
    }
    let error = CliError::new(Exit::Stale, "STALE", sentences.join("; "));
    let notes = treated.iter().map(|path| format!("{done} {path}")).collect();
    let error = error
        .details(json!({"noun": "lock", "not_held": paths, done: treated}))
        .notes(notes);
    Ok(error.next("list your locks", "agentcoord locks --mine"))
}
