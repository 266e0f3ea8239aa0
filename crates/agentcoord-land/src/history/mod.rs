//! Works out which commits a branch has yet to land, and builds their replacements. Nothing here touches a checkout.

mod landed;
mod replay;
mod rewritten;
mod series;
mod sign;
mod stale_start;

pub(crate) use landed::LandedCommits;
pub(crate) use replay::{Replay, Replayed, replay};
pub(crate) use rewritten::was_rewritten;
pub(crate) use series::Series;
pub(crate) use sign::sign;
pub(crate) use stale_start::ensure_fresh_start;
