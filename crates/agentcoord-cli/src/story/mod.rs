//! The history of one task or agent, for `tasks show`, `agents show`, `log` and the dashboard.

mod entry;
mod logs;
mod reader;
mod task;
mod view;

pub(crate) use self::entry::Entry;
pub(crate) use self::reader::{Story, Subject};
pub(crate) use self::view::StoryView;
#[cfg(feature = "serve")]
pub(crate) use self::{
    entry::{Kind, format_cost},
    logs::LogFile,
};
