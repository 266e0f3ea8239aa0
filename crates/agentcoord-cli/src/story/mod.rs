//! Shows the history of one task or agent, together with the logs that this machine has.

mod logs;
mod placement;
mod steps;
mod view;

pub(crate) use self::logs::LogFile;
pub(crate) use self::placement::read_placement;
#[cfg(feature = "serve")]
pub(crate) use self::placement::{describe_placement, read_run_of};
#[cfg(feature = "serve")]
pub(crate) use self::steps::label_step;
pub(crate) use self::steps::{LatestSteps, catch_up, print_session_command, print_step, summarize_step};
pub(crate) use self::view::StoryView;
