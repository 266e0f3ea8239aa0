//! The one answer to "what became of this task?", which every view and command reads.
//!
//! A run's record says what the team did, and git shows what people have done since.
//!
//! 1. **Gather** the [`facts`]: the record, the queue, the [`last_stop`], the [`standing`] of any runner, and git's
//!    [`evidence`] about the [`tips`] of the branches. This never fetches, and changes no ref or record.
//! 2. **[`derive`](mod@derive)** a [`RunState`] from them, in a pure function.
//!
//! If git can't tell whether a task's work is still there, the answer is "changed by hand", not a guess.

mod cache;
mod derive;
mod evidence;
mod facts;
mod last_stop;
mod left_out;
mod rewritten_base;
mod run;
pub(crate) mod standing;
mod task;
mod tips;

use agentcoord_land::LandContext;

pub(crate) use self::cache::EvidenceCache;
pub(crate) use self::derive::derive;
pub(crate) use self::evidence::{Presence, find_presence};
pub(crate) use self::facts::RunFacts;
pub(crate) use self::last_stop::LastStop;
pub use self::left_out::LeftOutItem;
pub(crate) use self::left_out::list_left_out;
pub(crate) use self::rewritten_base::ensure_base_is_intact;
pub use self::run::{Delivery, Ending, NextStep, RunState};
pub use self::task::{Fate, RunTask};
pub(crate) use self::tips::{PushedCopy, Tips, find_upstream};
use crate::error::Result;
use crate::record::RunRecord;

/// Reads a run's state for a command that has brought the `record` up to date, and knows where the branches are.
pub(crate) fn read_state(context: LandContext<'_>, record: &RunRecord, tips: Tips) -> Result<RunState> {
    let mut facts = RunFacts::new(context, record.clone());
    // If there's a runner, it's the caller, or the caller has its own way of dealing with it.
    facts.standing.is_running = false;
    facts.add_evidence(context, tips)?;
    facts.add_checkout(context)?;
    Ok(derive(&facts))
}
