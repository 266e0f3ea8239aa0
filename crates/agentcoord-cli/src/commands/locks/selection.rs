//! Selects some of the caller's locks by path or ID, for `locks release` and `locks renew`.

use std::collections::BTreeMap;

use agentcoord::core::ids::Token;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::internal::Spelling;
use agentcoord::{Error, Noun};
use agentcoord_caller::IfUnknown;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use serde_json::json;

/// Some of the caller's locks.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct LockSelector {
    /// Files, directories or @NAME resources
    #[arg(value_name = "PATH")]
    pub(super) paths: Vec<String>,
    /// Select the lock with this ID (printed by `locks acquire -o id`), including all its paths
    #[arg(long, value_name = "ID")]
    id: Option<u64>,
    /// Select all of this agent's locks
    #[arg(long)]
    pub(super) all: bool,
}

/// A selected lock, and which of its paths are selected. An empty list means all of them.
pub(super) struct SelectedLock {
    pub(super) actor: Actor,
    pub(super) number: Token,
    pub(super) paths: Vec<LockPath>,
    /// The lock, if a hook took it and it wasn't selected by its ID.
    pub(super) automatic: Option<Lock>,
}

/// What a selector has matched.
pub(super) struct Selection {
    pub(super) locks: Vec<SelectedLock>,
    /// The paths that were named, but that the caller doesn't hold.
    missing: Vec<LockPath>,
}

impl SelectedLock {
    fn new(lock: &Lock, paths: Vec<LockPath>) -> Self {
        Self {
            actor: Actor::Session(lock.session.clone()),
            number: lock.number,
            paths,
            automatic: lock.checkout.is_some().then(|| lock.clone()),
        }
    }
}

impl LockSelector {
    /// Calls `act` for each selected lock. If one isn't held, the others are still processed. `past_tense` says
    /// what `act` does, such as "released", for the error message.
    ///
    /// # Errors
    /// `STALE`, listing each path that isn't held, its holder, and the paths that were processed. Other errors from
    /// `act` are passed through.
    pub(super) async fn for_each_lock<T>(
        &self,
        context: &Context,
        selection: Selection,
        past_tense: &str,
        act: impl AsyncFn(&SelectedLock) -> agentcoord::Result<T>,
    ) -> Result<Vec<T>, CliError> {
        let Selection { locks, mut missing } = selection;

        let mut outcomes = Vec::new();
        let mut processed = Vec::new();
        for selected in locks {
            match act(&selected).await {
                Ok(outcome) => {
                    outcomes.push(outcome);
                    processed.extend(selected.paths);
                }
                // The lock has expired or been released since we looked it up. With `--all`, that isn't an error.
                Err(Error::Stale { noun: Noun::Lock, .. }) if self.id.is_none() => {
                    if !self.all {
                        missing.extend(selected.paths);
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }

        if !missing.is_empty() {
            return Err(not_held_error(context, &missing, past_tense, &processed).await?);
        }
        Ok(outcomes)
    }

    /// Looks up the locks that `--id`, `--all` or the paths refer to.
    pub(super) async fn resolve(&self, context: &Context) -> Result<Selection, CliError> {
        let owner = context.invocation().lock_owner(IfUnknown::Fail).await?;
        if let Some(id) = self.id {
            let lock = SelectedLock {
                actor: owner.actor(),
                number: Token(id),
                paths: Vec::new(),
                automatic: None,
            };
            return Ok(Selection {
                locks: vec![lock],
                missing: Vec::new(),
            });
        }

        // A nested command, such as one inside `locks run`, can also use the locks of the owners around it.
        let (owner_path, usable) = owner.usable_locks(&context.store().await?).await?;
        if self.all {
            let own = usable.iter().filter(|lock| lock.owner == owner_path);
            let locks = own.map(|lock| SelectedLock::new(lock, lock.paths.clone())).collect();
            return Ok(Selection {
                locks,
                missing: Vec::new(),
            });
        }
        select_by_path(context, &self.paths, &usable)
    }
}

/// Selects the locks on the paths that the user typed.
///
/// `usable` has the caller's own locks first, followed by each enclosing owner's. A path only selects the locks of the
/// first owner that holds it.
fn select_by_path(context: &Context, words: &[String], usable: &[Lock]) -> Result<Selection, CliError> {
    let spelling = Spelling::of(&context.settings().root);
    let mut selected = BTreeMap::<Token, SelectedLock>::new();
    let mut missing = Vec::new();

    for word in words {
        let typed = context.lock_path(word)?;
        let holdings = find_holdings(usable, &typed, &spelling);
        let Some(&(nearest, _)) = holdings.first() else {
            missing.push(typed);
            continue;
        };

        // An owner can hold a path through several locks.
        for (lock, path) in holdings {
            if lock.owner != nearest.owner {
                continue;
            }
            let entry = selected
                .entry(lock.number)
                .or_insert_with(|| SelectedLock::new(lock, Vec::new()));
            if !entry.paths.contains(path) {
                entry.paths.push(path.clone());
            }
        }
    }

    Ok(Selection {
        locks: selected.into_values().collect(),
        missing,
    })
}

/// Returns each lock on the `typed` path, in order, along with the way that lock spells the path.
fn find_holdings<'a>(locks: &'a [Lock], typed: &LockPath, spelling: &Spelling) -> Vec<(&'a Lock, &'a LockPath)> {
    let mut holdings = Vec::new();
    for lock in locks {
        for path in &lock.paths {
            if spelling.is_same(without_slash(path), without_slash(typed)) {
                holdings.push((lock, path));
            }
        }
    }
    holdings
}

/// A directory may have been created or removed since it was locked, so a trailing `/` doesn't count.
fn without_slash(path: &LockPath) -> &str {
    path.as_str().trim_end_matches('/')
}

/// Builds the error for paths that the caller doesn't hold. It also lists the paths that were processed.
async fn not_held_error(
    context: &Context,
    missing: &[LockPath],
    past_tense: &str,
    processed: &[LockPath],
) -> Result<CliError, CliError> {
    let store = context.store().await?;

    let mut sentences = Vec::new();
    let mut paths = Vec::new();
    for path in missing {
        let state = store.locks().at(path).await?;
        let holder = state.holders.into_iter().next().map(|lock| lock.record.name);
        sentences.push(match &holder {
            Some(name) => format!("{path} is locked by {name}, not by you"),
            None => format!("{path} is not locked"),
        });
        paths.push(json!({"path": path, "holder": holder}));
    }

    let notes = processed.iter().map(|path| format!("{past_tense} {path}")).collect();
    Ok(CliError::new(Exit::Stale, "STALE", sentences.join("; "))
        .details(json!({"noun": "lock", "not_held": paths, past_tense: processed}))
        .notes(notes)
        .next("list your locks", "agentcoord locks --mine"))
}
