//! Turns: what all repositories of this user share on this machine, such as its cores, has a number of slots. A command that
//! needs one waits for its turn.
//!
//! A slot is an ordinary lock in a workspace of the machine, so fairness and the end of dead processes are those of all locks.
//! A [`keeper`], which is a process of its own, holds it for as long as the command runs.

mod keeper;
mod last;
mod machine;
mod run;
mod slots;
mod standing;
mod watched;

pub(crate) use self::keeper::{Answer, Args as KeeperArgs, Keeper, end, run as keep, take};
pub(crate) use self::machine::{BUILD, LONGEST, context, named, number};
pub(crate) use self::run::run;
pub(crate) use self::standing::{Standing, listed, of as standing};
pub(crate) use self::watched::Watched;
