//! The order of a plan's items, whatever its format: how phases and nesting make items wait, and what happens when a
//! plan contradicts itself.

mod blocked;
mod cycles;
mod nesting;
mod phases;

pub(crate) use self::blocked::open_waiting_items;
pub(crate) use self::cycles::{find_cycles, resolve_conflicts, set_aside_cycles, sort_topologically};
pub(crate) use self::nesting::{MAX_DEPTH, ancestors, link_nested_items};
pub use self::phases::Phases;
pub(crate) use self::phases::{add_group, order_phases};
