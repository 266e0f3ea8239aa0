//! Finds the owner of the locks that a command takes.
//!
//! Inside `run`, `locks run` and `tasks work`, the owner is the one exported in [`OWNER`]. Locks taken there are
//! released with the enclosing command, and don't conflict with its own. Everywhere else, and when `--as` names a
//! different agent, the owner is the calling agent.
//!
//! An *owner path* lists an owner's ancestors and then the owner itself, as in `PARENT_SESSION/SESSION/LANE/`. One
//! owner is therefore an ancestor of another if its path is a prefix of the other's.

use std::cmp::Reverse;

use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::owner::{Lane, Owner};
use agentcoord::{Error, Noun};

use crate::agent::IfUnknown;
use crate::error::CallerError;
use crate::invocation::Invocation;
use crate::registration::Caller;
use crate::variables::OWNER;

/// The owner of a command's locks.
#[derive(Clone, Debug)]
pub struct LockOwner {
    /// The session and lane that own the locks.
    pub owner: Owner,
    /// The name of the agent that it acts for.
    pub name: String,
    /// The owner path of the enclosing command, if that acts for a different agent.
    enclosing_path: Option<String>,
}

/// The owner that an enclosing command has exported.
struct ExportedOwner {
    owner: Owner,
    path: String,
    agent_name: String,
    agent_id: String,
}

impl ExportedOwner {
    fn belongs_to(&self, name_or_id: &str) -> bool {
        name_or_id == self.agent_name || name_or_id == self.agent_id
    }
}

impl Invocation {
    /// Finds the owner of the locks that this command takes. A shell that has no name may be given one.
    #[boxed]
    pub async fn lock_owner(&self, if_unknown: IfUnknown) -> Result<LockOwner, CallerError> {
        match self.find_lock_owner(if_unknown).await? {
            Some(owner) => Ok(owner),
            None => Ok(LockOwner::from_caller(self.caller(if_unknown).await?, None)),
        }
    }

    /// Finds the owner of the locks that this command takes, or `None` if nothing names one.
    #[boxed]
    pub async fn find_lock_owner(&self, if_unknown: IfUnknown) -> Result<Option<LockOwner>, CallerError> {
        let named = self.settings().agent();

        let enclosing_path = match self.read_exported_owner().await? {
            Some(exported) if named.is_none_or(|named| exported.belongs_to(named)) => {
                self.record_agent_name(&exported.agent_name);
                return Ok(Some(LockOwner {
                    owner: exported.owner,
                    name: exported.agent_name,
                    enclosing_path: None,
                }));
            }
            // `--as` names a different agent, whose locks can conflict with the enclosing command's.
            Some(exported) => Some(exported.path),
            None => None,
        };

        let caller = self.find_caller(if_unknown).await?;
        Ok(caller.map(|caller| LockOwner::from_caller(caller, enclosing_path)))
    }

    /// Finds the owner of the enclosing command, whichever agent this one acts for.
    pub async fn enclosing_owner(&self) -> Result<Option<Owner>, CallerError> {
        Ok(self.read_exported_owner().await?.map(|exported| exported.owner))
    }

    async fn read_exported_owner(&self) -> Result<Option<ExportedOwner>, CallerError> {
        let Some(text) = self.environment().variable(OWNER) else {
            return Ok(None);
        };
        let owner: Owner = text.parse().map_err(|error| match error {
            Error::Invalid { given, allowed, .. } => CallerError::InvalidOwner { given, allowed },
            error => error.into(),
        })?;

        // The enclosing command may be using a different workspace, in which case its session isn't here.
        let Some(record) = self.store().await?.session(&owner.session).await? else {
            return Ok(None);
        };
        if record.ended_at.is_some() {
            return Err(CallerError::OwnerSessionEnded(owner.session.to_string()));
        }

        let path = record.owner(owner.session.as_str()) + owner.lane.as_str();
        Ok(Some(ExportedOwner {
            owner,
            path,
            agent_name: record.name,
            agent_id: record.agent,
        }))
    }
}

/// Whether `lock` belongs to the owner at `owner_path`, or to one of its ancestors or descendants.
#[must_use]
pub fn is_in_owner_chain(lock: &Lock, owner_path: &str) -> bool {
    owner_path.starts_with(&lock.owner) || lock.owner.starts_with(owner_path)
}

impl LockOwner {
    fn from_caller(caller: Caller, enclosing_path: Option<String>) -> Self {
        Self {
            owner: caller.session.into(),
            name: caller.name,
            enclosing_path,
        }
    }

    /// The owner's session, in the form that requests take.
    #[must_use]
    pub fn actor(&self) -> Actor {
        Actor::Session(self.owner.session.clone())
    }

    /// Converts the error from one of this owner's requests, pointing out if [`OWNER`] still names a lost claim.
    #[must_use]
    pub fn explain_error(&self, error: Error) -> CallerError {
        match error {
            Error::Stale {
                noun: Noun::Task, id, ..
            } if self.owner.lane != Lane::default() => CallerError::OwnerClaimEnded(id),
            error => error.into(),
        }
    }

    /// Returns the owner's path, and the locks that it can use: its own, then its ancestors', closest first.
    #[boxed]
    pub async fn usable_locks(&self, store: &Store) -> Result<(String, Vec<Lock>), Error> {
        // Redis may be far away, so both reads share a round trip.
        let own_session = &self.owner.session;
        let (record, mut locks) =
            tokio::try_join!(biased; store.session(own_session), store.locks().of_session(own_session))?;
        let Some(record) = record else {
            return Ok((String::new(), Vec::new()));
        };

        let path = record.owner(own_session.as_str()) + self.owner.lane.as_str();
        // The parts of the path that aren't session ids are lanes.
        let sessions = path.split('/').filter_map(|part| part.parse::<Id>().ok());
        for ancestor in sessions.filter(|session| session != own_session) {
            locks.extend(store.locks().of_session(&ancestor).await?);
        }

        locks.retain(|lock| path.starts_with(&lock.owner));
        locks.sort_by_key(|lock| Reverse(lock.owner.len()));
        Ok((path, locks))
    }

    /// Fails if the enclosing command holds one of `paths`, because it won't release them until this one exits.
    #[boxed]
    pub async fn check_for_deadlock(&self, store: &Store, paths: &[LockPath]) -> Result<(), CallerError> {
        let Some(enclosing_path) = &self.enclosing_path else {
            return Ok(());
        };

        for wanted in paths {
            for (path, state) in store.locks().around(wanted).await? {
                if let Some(lock) = state
                    .holders
                    .iter()
                    .find(|lock| enclosing_path.starts_with(&lock.owner))
                {
                    return Err(CallerError::WouldDeadlock {
                        path,
                        holder: lock.name.clone(),
                        waiter: self.name.clone(),
                    });
                }
            }
        }
        Ok(())
    }
}
