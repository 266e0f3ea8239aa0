//! A keeper is a process that waits for a slot, and holds it until a command has exited.
//!
//! No coding agent reliably reports the end of every command, so a slot is tied to the command's processes rather than
//! to hook events. [`client`] starts a keeper, [`server`] is what it runs, and [`protocol`] is what they say to each
//! other.

mod client;
mod idle;
mod last_slot;
mod protocol;
mod registry;
mod server;
mod watch;

pub use self::client::{Keeper, KeeperReply, KeptSlot, MAX_HOOK_WAIT};
pub use self::protocol::{BuildOwner, Busy, SlotRequest};
pub use self::watch::WatchedCommand;
