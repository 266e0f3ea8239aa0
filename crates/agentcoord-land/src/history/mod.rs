//! Works out which commits a branch has yet to land, and builds their replacements. Nothing here touches a checkout.

mod landed;
mod lineage;
mod origins;
mod plan;
mod removed;
mod replay;
mod series;
mod sign;
mod squash;
mod undone;

pub(crate) use landed::LandedCommits;
pub use landed::{has_landed, record_merge};
pub(crate) use lineage::Lineage;
pub(crate) use origins::share_commits;
pub use plan::{PlanUpdate, TICK_SUBJECT};
pub(crate) use removed::RemovedCommits;
pub use removed::ensure_nothing_is_restored;
pub(crate) use replay::{Replay, ReplayOptions, Replayed, replay};
pub(crate) use series::Series;
pub use series::find_series_start;
pub(crate) use sign::sign;
pub(crate) use undone::Suspect;
