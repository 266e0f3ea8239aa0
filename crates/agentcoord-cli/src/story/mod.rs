//! Shows the history of one task or agent, together with the logs that this machine has.

mod actions;
mod logs;
mod placement;
mod stream;
mod view;

#[cfg(feature = "serve")]
pub(crate) use self::actions::label_action;
pub(crate) use self::actions::{LatestActions, catch_up, print_action, print_session_command, summarize_action};
pub(crate) use self::logs::LogFile;
#[cfg(feature = "serve")]
pub(crate) use self::placement::read_run_of;
pub(crate) use self::placement::{Placement, list_missing_work};
pub(crate) use self::stream::StreamPrinter;
#[cfg(feature = "serve")]
pub(crate) use self::stream::format_value;
pub(crate) use self::view::StoryView;
