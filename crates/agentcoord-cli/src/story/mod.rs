//! The history of one task or agent, for `tasks show`, `agents show`, `log` and the dashboard.

mod entry;
mod logs;
mod reader;
mod task;
mod view;

pub(crate) use self::entry::{Entry, Kind, format_cost};
pub(crate) use self::logs::LogFile;
pub(crate) use self::reader::{Story, Subject};
pub(crate) use self::view::StoryView;
