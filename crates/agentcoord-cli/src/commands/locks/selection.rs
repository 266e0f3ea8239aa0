//! Selects some of the caller's locks by path or ID, for `locks release` and `locks renew`.

use std::collections::BTreeMap;

use agentcoord::core::ids::Token;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::{Error, Noun, Spelling};
use agentcoord_caller::IfUnknown;
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// Some of the caller's locks.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct LockSelector {
    /// Files, directories or @NAME resources
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    /// Select the lock with this ID (printed by `locks acquire -o id`), including all its paths
    #[arg(long, value_name = "ID", alias = "handle")]
    id: Option<u64>,
    /// Select all of this agent's locks
    #[arg(long)]
    all: bool,
}

/// A selected lock, and which of its paths are selected. An empty list means all of them.
pub(super) struct SelectedLock {
    pub(super) actor: Actor,
    pub(super) number: Token,
    pub(super) paths: Vec<LockPath>,
}

impl LockSelector {
    /// Calls `act` for each selected lock. If one isn't held, the others are still processed.
    ///
    /// # Errors
    /// `STALE`, listing each path that isn't held, its holder, and the paths that were processed. Other errors from
    /// `act` are passed through.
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
                // The lock has expired or been released since we looked it up. With `--all`, that isn't an error.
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

    /// Returns the selected locks, and the paths that the caller doesn't hold. A path selects the nearest owner's lock:
    /// the caller's own, or failing that, an ancestor's.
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
        let spelling = Spelling::of(&context.settings().root);
        let (mut locks, mut missing) = (BTreeMap::<Token, SelectedLock>::new(), Vec::new());
        for word in &self.paths {
            let typed = context.lock_path(word)?;
            let named = |held: &&LockPath| spelling.is_same(without_slash(held), without_slash(&typed));
            let Some(nearest) = held.iter().find(|lock| lock.paths.iter().any(|held| named(&held))) else {
                missing.push(typed);
                continue;
            };
            // An owner can hold a path through several locks, and the file isn't free until they're all released.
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

/// A directory may have been created or removed since it was locked, so a trailing `/` doesn't count.
fn without_slash(path: &LockPath) -> &str {
    path.as_str().trim_end_matches('/')
}

/// Builds the error for paths that the caller doesn't hold. It also lists the paths that were processed.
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
