//! Shares a machine's build slots among the commands of all repositories.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! A resource that all of a user's repositories compete for, such as the machine's cores, has a name and a number of
//! slots. Those slots are a semaphore in a workspace that belongs to the machine. Everything starts from a
//! [`BuildQueue`], which offers two ways to hold one:
//!
//! - [`BuildQueue::open_build_slots`] holds it in this process. Checks do that.
//! - [`BuildQueue::start_keeper`] starts a [`Keeper`] process that holds it for as long as some other command runs.
//!
//! Commands can be nested, so before joining the queue, look for an [enclosing slot](BuildQueue::enclosing_slot), and
//! while waiting for a lock, [lend](BuildQueue::lend_slots) yours to the lock's holder.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod capacity;
mod error;
mod in_process;
mod keeper;
mod names;
mod nesting;
mod queue;
mod usage;
pub mod variables;
mod workspace;

pub use self::error::BuildQueueError;
pub use self::in_process::{BuildSlots, Slot};
pub use self::keeper::{BuildOwner, Busy, Keeper, KeeperReply, KeptSlot, MAX_HOOK_WAIT, SlotRequest, WatchedCommand};
pub use self::names::{BUILD, SLOT_PREFIX, SlotNameError, find_slot_name};
pub use self::nesting::{HeldSlot, Loan};
pub use self::queue::BuildQueue;
pub use self::usage::{BusySlot, SlotUsage, describe_busy_slots};
