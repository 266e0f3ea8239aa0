//! Shows the history of one task or agent, together with the logs that this machine has.

mod actions;
mod logs;
mod placement;
mod stream;
mod view;

pub use self::actions::label_action;
pub use self::actions::{LatestActions, catch_up, print_action, print_session_command, summarize_action};
pub use self::logs::LogFile;
pub use self::placement::read_run_of;
pub use self::placement::{Placement, list_missing_work};
pub use self::stream::StreamPrinter;
pub use self::stream::format_value;
pub use self::view::StoryView;
