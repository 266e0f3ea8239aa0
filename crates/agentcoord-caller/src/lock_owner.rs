//! The owner of the locks that a command takes.
//!
//! Below `run`, `locks run` and `tasks work` the variable [`OWNER`] names the owner. Locks that a command takes there
//! end with the surrounding command, and do not conflict with the locks of that command. Elsewhere the owner is the
//! calling agent. With `--as` for another agent, the owner is that agent.

use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::owner::{Lane, Owner};
use agentcoord::core::store::Backend;
use agentcoord::{Error, Noun, Store};

use super::identity::{self, Unknown};
use crate::context::Context;
use crate::environment::variable;
use crate::error::CliError;
use crate::exit::Exit;

/// Variable with the owner of the locks that commands take here, as `SESSION/LANE/`.
pub(crate) const OWNER: &str = "AGENTCOORD_OWNER";

/// An owner, and the agent that it acts for.
#[derive(Clone, Debug)]
pub(crate) struct LockOwner {
    pub(crate) owner: Owner,
    pub(crate) name: String,
    /// The path of the surrounding command, when that acts for another agent.
    around: Option<String>,
}

/// Returns the owner of the locks that this command takes; none when nothing names one.
///
/// # Errors
/// `STALE` when the variable names a session that has ended, `INVALID` when it names no owner; as [`identity::maybe`].
#[boxed]
pub(crate) async fn maybe(context: &Context, unknown: Unknown) -> Result<Option<LockOwner>, CliError> {
    let around = exported(context).await?;
    let named = context.settings().value("agent");
    let is_named = |owner: &LockOwner, agent: &str| named.is_none_or(|named| named == owner.name || named == agent);
    let around = match around {
        Some((owner, agent, _)) if is_named(&owner, &agent) => {
            context.acts_as(&owner.name);
            return Ok(Some(owner));
        }
        around => around.map(|(_, _, path)| path),
    };
    let caller = identity::maybe(context, unknown).await?;
    Ok(caller.map(|caller| LockOwner {
        owner: caller.session.into(),
        name: caller.name,
        around,
    }))
}

/// As [`maybe`], for commands that need an owner.
///
/// # Errors
/// `NO_AGENT` when nothing names one; as [`maybe`].
#[boxed]
pub(crate) async fn known(context: &Context, unknown: Unknown) -> Result<LockOwner, CliError> {
    if let Some(owner) = maybe(context, unknown).await? {
        return Ok(owner);
    }
    let caller = identity::caller(context, unknown).await?;
    Ok(LockOwner {
        owner: caller.session.into(),
        name: caller.name,
        around: None,
    })
}

/// Returns the owner of the surrounding command, whatever agent this command acts for.
///
/// # Errors
/// `STALE` when that owner has ended.
pub(crate) async fn around(context: &Context) -> Result<Option<Owner>, CliError> {
    Ok(exported(context).await?.map(|(owner, ..)| owner.owner))
}

/// Returns the owner that the variable names in this workspace, with its agent's id and its path.
async fn exported(context: &Context) -> Result<Option<(LockOwner, String, String)>, CliError> {
    let Some(text) = variable(OWNER) else { return Ok(None) };
    let owner: Owner = text.parse().map_err(|error| match error {
        Error::Invalid { given, allowed, .. } => {
            CliError::invalid(format!("{OWNER} is `{given}` (allowed: {allowed}); unset it"))
        }
        error => error.into(),
    })?;
    // A command may use another workspace than the one around it, which has no such session.
    let Some(record) = context.store().await?.session(&owner.session).await? else {
        return Ok(None);
    };
    if record.ended_at.is_some() {
        return Err(ended(&format!("the session {}", owner.session)));
    }
    let path = record.owner(owner.session.as_str()) + owner.lane.as_str();
    Ok(Some((
        LockOwner {
            owner,
            name: record.name,
            around: None,
        },
        record.agent,
        path,
    )))
}

fn ended(what: &str) -> CliError {
    let message = format!("{OWNER} names {what}, which has ended and can lock nothing");
    CliError::new(Exit::Stale, "STALE", message).next("to act as the agent itself", format!("unset {OWNER}"))
}

/// Returns whether a lock belongs to this owner, or to one above or below it.
pub(crate) fn is_related(lock: &Lock, own: &str) -> bool {
    own.starts_with(&lock.owner) || lock.owner.starts_with(own)
}

impl LockOwner {
    pub(crate) fn actor(&self) -> Actor {
        Actor::Session(self.owner.session.clone())
    }

    /// Converts the error of a request of this owner. A stale claim gets an explanation: the variable still names it.
    pub(crate) fn explain(&self, error: Error) -> CliError {
        match error {
            Error::Stale {
                noun: Noun::Task, id, ..
            } if self.owner.lane != Lane::default() => ended(&format!("the claim of task {id}")),
            error => error.into(),
        }
    }

    /// Returns the owner's path, and its locks followed by those of the owners above it, the nearest first.
    ///
    /// # Errors
    /// When the store cannot be read.
    #[boxed]
    pub(crate) async fn locks(&self, store: &Store) -> Result<(String, Vec<Lock>), CliError> {
        let own = &self.owner.session;
        // Redis may be far away, so both reads travel together.
        let (record, mut locks) = tokio::try_join!(biased; store.session(own), store.locks().of_session(own))?;
        let Some(record) = record else {
            return Ok((String::new(), Vec::new()));
        };
        let path = record.owner(own.as_str()) + self.owner.lane.as_str();
        for session in path
            .split('/')
            .filter_map(|part| part.parse::<Id>().ok())
            .filter(|id| id != own)
        {
            locks.extend(store.locks().of_session(&session).await?);
        }
        locks.retain(|lock| path.starts_with(&lock.owner));
        locks.sort_by_key(|lock| std::cmp::Reverse(lock.owner.len()));
        Ok((path, locks))
    }

    /// Refuses to wait for a lock of the surrounding command, which ends only after this one.
    ///
    /// # Errors
    /// `DEADLOCK`.
    #[boxed]
    pub(crate) async fn may_wait_for(&self, store: &Store, paths: &[LockPath]) -> Result<(), CliError> {
        let Some(around) = &self.around else { return Ok(()) };
        for path in paths {
            for (path, state) in store.locks().around(path).await? {
                if let Some(lock) = state.holders.iter().find(|lock| around.starts_with(&lock.owner)) {
                    let message = format!(
                        "{path} is locked by {} for the command that started this one, so {} would wait forever",
                        lock.name, self.name
                    );
                    let error = CliError::new(Exit::Held, "DEADLOCK", message);
                    return Err(error.next("to use the lock of that command", "leave out --as"));
                }
            }
        }
        Ok(())
    }
}
