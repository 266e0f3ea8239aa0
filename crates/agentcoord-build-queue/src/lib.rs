//! Turns: what all repositories of this user share on this machine, such as its cores, has a number of slots. A command that
//! needs one waits for its turn.
//!
//! The slots of a name are a semaphore in a workspace that belongs to the machine. A check holds its own permit. For any
//! other command, a [`keeper`] process holds it for as long as the command runs.

#[path = "nesting/enclosing.rs"]
mod enclosing;
#[path = "keeper/server.rs"]
mod keeper;
#[path = "keeper/registry.rs"]
mod kept;
#[path = "keeper/last_slot.rs"]
mod last;
#[path = "nesting/lending.rs"]
mod lending;
#[path = "capacity.rs"]
mod machine;
#[path = "../../agentcoord-cli/src/commands/locks/run_in_slot.rs"]
mod run;
#[path = "workspace.rs"]
mod session;
#[path = "usage.rs"]
mod standing;
#[path = "keeper/watch.rs"]
mod watched;

pub(crate) use self::enclosing::enclosing_tokens;
pub(crate) use self::keeper::{Answer, Args as KeeperArgs, Keeper, run as keep};
pub(crate) use self::kept::end;
pub(crate) use self::lending::Loan;
pub(crate) use self::machine::{BUILD, LONGEST, context, named, number};
pub(crate) use self::run::run;
pub(crate) use self::session::MachineSlots;
pub(crate) use self::standing::{Standing, listed, of as standing};
pub(crate) use self::watched::Watched;
